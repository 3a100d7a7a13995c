package main

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/tools/console"
)

// promoteTimeout is how long a promotion is waited for.
const promoteTimeout = 3 * time.Minute

func standbyCommand() *cobra.Command {
	cmd := group("standby", "Check, test and promote a standby cluster at another site",
		replicationStatusCommand(), linkPlan(), drillCommand(), promoteCommand(), switchoverCommand(),
		cancelSwitchover(), rejoinCommand(), lostTailCommand(), alias("delete", forgetCommand()))
	return withByHand(cmd, "sites and replication-mode", inviteCommand(), modeCommand(), removeStandbyCommand())
}

func replicationStatusCommand() *cobra.Command {
	return withVerbose(verb("status", "Show the state of replication as one node sees it, on the primary or the standby",
		cobra.NoArgs, linkStatus))
}

func promoteCommand() *cobra.Command {
	var cmd *cobra.Command
	force := false
	other := ""
	cmd = verb("promote", "Fail over: make this standby the primary, without its former primary", cobra.NoArgs,
		func(c *client, _ []string) error {
			c.AtStandby = true
			if force {
				if err := c.confirmForcedPromotion(cmd.InOrStdin(), other); err != nil {
					return err
				}
				return c.promote("/api/link/promote?force=true", nil)
			}
			return c.promote("/api/link/promote", nil)
		})
	cmd.Long = `Make this standby the primary, permanently. Use it when the primary is lost. If the primary is running, use
understudy standby switchover, which loses nothing.

Without --force, it refuses while the primary answers, and whenever this standby cannot be sure that it has every
confirmed message. With --force, those that it lacks are lost, and a primary that still runs may confirm too.

Run it against any node of the standby; repeating it is safe. It returns once clients are served, and reports what may be
missing. The former primary is made to refuse clients as soon as it is reachable.

With --force it also makes a former primary serve again, after the cluster that replaced it is permanently lost. It first
states what that loses, as understudy standby plan does.`
	forceFlags(cmd, &force, &other,
		"promote although that is not known to be safe, or make a former primary serve again; confirmed messages may be lost")
	cmd.Flags().Bool("yes", false, "has no effect")
	return cmd
}

func forgetCommand() *cobra.Command {
	var force bool
	cmd := verb("forget NAME", "Stop retaining the log for a standby or backup that is permanently gone", cobra.ExactArgs(1),
		func(c *client, args []string) error {
			path := "/api/link/readers/" + url.PathEscape(args[0])
			if force {
				path += "?force=true"
			}
			c.stateRisk(force, "also forgets a standby for which confirms wait. If it is ever promoted, both sites may confirm messages")
			return c.Delete(path)
		})
	cmd.Long = `Stop retaining the log for a standby, a backup or a former primary that is permanently gone, and end its problems.
Run it on the primary, with a name from understudy problems or understudy standby status --verbose. If the reader returns,
it may need a new copy of the data.`
	cmd.Flags().BoolVar(&force, "force", false, "also forget a standby for which confirms wait; if it is promoted, both sites may confirm")
	return cmd
}

func switchoverCommand() *cobra.Command {
	var drain float64
	cmd := verb("switchover", "Make this standby the primary in a planned switchover, which loses nothing", cobra.NoArgs,
		func(c *client, _ []string) error {
			c.AtStandby = true
			s := api.Switchover{DrainSeconds: drain}
			if err := s.Check(); err != nil {
				return console.Usagef("--drain-timeout: %w", err)
			}
			return c.promote("/api/link/switchover", s)
		})
	cmd.Long = `Make this standby the primary without loss. The primary stops delivering, gives consumers --drain-timeout seconds to
acknowledge, closes its clients and refuses new ones. Publishers continue until the close. The standby then promotes itself.
Unless the sites are paired, the standby's --link-token-file must match the primary's --link-fence-token-file;
understudy standby plan checks that.

If the switchover cannot complete, or this command is interrupted, it is cancelled and the primary resumes, unless the
standby has already begun its promotion.`
	cmd.Flags().Float64Var(&drain, "drain-timeout",
		5, fmt.Sprintf("seconds to wait for acknowledgements from consumers, %d at most", api.DrainSecondsMax))
	return cmd
}

// promote asks for a promotion and shows the report.
func (c *client) promote(path string, body any) error {
	c.Timeout = promoteTimeout
	c.Activity = "waiting until this cluster is promoted and serves clients; understudy standby status shows the step"
	b, err := c.Do(http.MethodPost, path, body)
	if err != nil {
		return err
	}
	if c.json {
		_, err = c.out.Write(b)
		return err
	}
	var p api.Promotion
	if err := json.Unmarshal(b, &p); err != nil {
		return fmt.Errorf("the answer from %s is not a report of a promotion: check --admin-url", c.URL)
	}
	return c.promotionTable(p)
}

func (c *client) promotionTable(p api.Promotion) error {
	if p.Kind == api.PromotionRevived {
		return c.printRevival(p)
	}
	fmt.Fprintf(c.out, "site %s was promoted (%s); its primary was %s\n", c.site(p.Cluster), p.Kind, c.site(p.Source))
	if warning := p.PullWarning(); warning != "" {
		defer fmt.Fprintf(c.out, "\n%s\n", warning)
	}
	fmt.Fprintf(c.out, "sessions attached at the promotion: %d\n\n", p.SessionsLive)
	if p.NothingCanMissing {
		_, err := fmt.Fprintln(c.out, "nothing is missing")
		return err
	}
	rows := make([][]any, len(p.Groups))
	for i, g := range p.Groups {
		missing := "not known: no contact"
		switch {
		case p.Incomplete != "":
			missing = "not known: " + p.Incomplete
		case g.MissingSince != nil:
			missing = "confirmed after " + console.Time(*g.MissingSince)
		case g.Position.Stamp > 0:
			missing = "confirmed after " + console.Time(g.Position.Stamp)
		}
		rows[i] = []any{g.Group, g.LagEntries, missing}
	}
	return table(c.out, []string{"GROUP", "KNOWN MISSING", "MAY BE MISSING"}, rows)
}

func linkStatus(c *client, _ []string) error {
	var l api.Link
	if printed, err := c.get("/api/link", &l); err != nil || printed {
		return err
	}
	s, err := c.Verdict()
	if err != nil {
		return err
	}
	if i := slices.IndexFunc(s.Replication, func(r api.Replication) bool { return r.Role == api.RolePrimary }); i >= 0 && !c.verbose {
		l.Source = cmp.Or(s.Replication[i].Site, s.Replication[i].Name, l.Source) // the name that the plan and the problems use
	}
	protection, err := c.protection()
	if err != nil {
		return err
	}
	c.printProtection(protection, l.Failover)
	fmt.Fprint(c.out, l.Role)
	if c.verbose {
		fmt.Fprintf(c.out, ", generation %d", max(l.Generation, l.SourceGeneration))
	}
	step := ""
	if l.Switch != nil {
		words := map[string]string{"fencing": "closing the primary's clients", "fenced": "the primary has stopped serving"}
		step = cmp.Or(words[l.Switch.Step], l.Switch.Step)
	}
	primary := map[bool]string{true: "primary", false: "former primary"}[l.Role == api.RoleStandby]
	for _, part := range []struct{ label, text string }{
		{primary, l.Source}, {"switchover", step}, {"serves no clients", l.FencedReason},
		{"SPLIT BRAIN SUSPECTED", l.SplitBrainReason}, {"upgrade held back by", l.Level.HeldBy},
	} {
		if part.text != "" {
			fmt.Fprintf(c.out, "; %s: %s", part.label, c.named(part.text))
		}
	}
	fmt.Fprintln(c.out)
	if l.Role != api.RoleStandby && len(l.Readers)+len(l.Holds) == 0 {
		fmt.Fprintln(c.out, "no standby has connected since this node started, and no log is retained for one")
	}
	printReplication(c, &s)
	c.printCost(protection)
	c.printLastBackup(protection.BackupAge)
	c.printVerdict(&s)
	if err := printSites(c, l.Roster); err != nil {
		return err
	}
	if !c.verbose {
		return replicationSummary(c, &l)
	}
	for _, show := range []func(*client, api.Link) error{linkGroupTable, linkSourceTable, linkReaderTable, linkHoldTable} {
		if err := show(c, l); err != nil {
			return err
		}
	}
	return nil
}

func printReplication(c *client, s *api.Status) {
	for _, r := range s.Replication {
		lag := "unknown"
		if r.LagSeconds != nil {
			lag = seconds(r.LagSeconds) + " s"
		}
		direction := map[bool]string{true: "from", false: "to"}[r.Role == api.RolePrimary]
		name := cmp.Or(r.Site, r.Name, "the primary")
		if r.Site != "" && c.verbose {
			name = fmt.Sprintf("%s (%s)", r.Site, r.Name) // standby forget takes the second name
		}
		fmt.Fprintf(c.out, "replication %s %s: %s, lag %s\n", direction, console.Cell(name), r.State, lag)
	}
}

func linkGroupTable(c *client, l api.Link) error {
	rows := make([][]any, len(l.Groups))
	for i, g := range l.Groups {
		reason := ""
		if g.Error != nil {
			reason = *g.Error
		}
		rows[i] = []any{
			g.Group, g.State, g.Position.Index, g.Position.Term, g.LagEntries, seconds(&g.LagSeconds),
			seconds(g.ContactAge), seconds(g.CompleteAge), reason,
		}
	}
	return section(c, []string{
		"GROUP", "STATE", "INDEX", "TERM", "LAG", "LAG SECONDS", "CONTACT AGE", "RECOVERY POINT AGE", "REASON",
	}, rows)
}

func linkSourceTable(c *client, l api.Link) error {
	rows := make([][]any, len(l.Sources))
	for i, s := range l.Sources {
		held := ""
		if s.Hold != nil {
			held = s.Hold.State
		}
		rows[i] = []any{s.Address, s.Role, seconds(s.ContactAge), s.Fenced, held, s.Error}
	}
	return section(c, []string{"PRIMARY NODE", "ROLE", "CONTACT AGE", "FENCED", "LOG RETENTION", "ERROR"}, rows)
}

func linkReaderTable(c *client, l api.Link) error {
	rows := make([][]any, len(l.Readers))
	for i, r := range l.Readers {
		behind := make([]string, len(r.Positions))
		for j, p := range r.Positions {
			behind[j] = strconv.FormatUint(p.Group, 10) + ":" + strconv.FormatUint(p.Behind, 10)
		}
		rows[i] = []any{r.Name, seconds(&r.Idle), strings.Join(behind, " ")}
	}
	return section(c, []string{"READER", "IDLE SECONDS", "ENTRIES BEHIND BY GROUP"}, rows)
}

func linkHoldTable(c *client, l api.Link) error {
	rows := make([][]any, len(l.Holds))
	for i, h := range l.Holds {
		rows[i] = []any{h.Name, h.State, h.Holding, h.Held, h.Left, h.Reason}
	}
	return section(c, []string{"LOG RETAINED FOR", "STATE", "RETAINING", "BYTES RETAINED", "BYTES LEFT", "REASON"}, rows)
}

func linkPlan() *cobra.Command {
	return withVerbose(verb("plan", "Show whether a switchover is possible now, and what a failover would lose", cobra.NoArgs,
		func(c *client, _ []string) error {
			c.AtStandby = true
			var p api.LinkPlan
			if printed, err := c.get("/api/link/plan", &p); err != nil || printed {
				return err
			}
			s, err := c.Verdict()
			if err != nil {
				return err
			}
			protection, err := c.protection()
			if err != nil {
				return err
			}
			c.printProtection(protection, p.Failover)
			printPlan(c, &p)
			if p.Loss != nil && slices.ContainsFunc(protection.Vhosts, isUnbounded) {
				fmt.Fprintln(c.out, "  That does not bound the loss in fragmented vhosts, whose older messages may be on their way between fragments.")
			}
			c.printCost(protection)
			c.printLastBackup(protection.BackupAge)
			c.printVerdict(&s)
			if !c.verbose {
				return lossSummary(c, &p)
			}
			return section(c, []string{"GROUP", "STATE", "KNOWN MISSING", "LOSS SECONDS"}, rowsOf(p.Groups, func(g api.LinkLoss) []any {
				return []any{g.Group, g.State, g.LagEntries, seconds(g.Seconds)}
			}))
		}))
}

func isUnbounded(v api.VhostLoss) bool { return v.Fragmented && v.Loss == nil }

func printPlan(c *client, p *api.LinkPlan) {
	if p.Planned {
		fmt.Fprintf(c.out, "switchover from %s: can be done, and loses nothing\n", console.Cell(cmp.Or(p.SourceSite, p.Source)))
	} else {
		fmt.Fprintln(c.out, "switchover: cannot be done")
	}
	for _, text := range p.Missing {
		fmt.Fprintln(c.out, "  "+console.Cell(c.named(text)))
	}
	switch {
	case p.Fenced:
		fmt.Fprintf(c.out, "serving again, by standby promote --force:\n  %s\n  %s\n",
			c.named(revivalLoss(p.GivesUp)), recoveryPoint(p.CompleteUntil))
	case p.Role != api.RoleStandby:
	case p.Loss == nil && p.CompleteUntil != nil:
		fmt.Fprintln(c.out, "failover: loses at most what the primary confirmed after "+console.Time(*p.CompleteUntil))
	case p.Loss == nil:
		fmt.Fprintln(c.out, "failover: the possible loss is not known")
	case *p.Loss == 0:
		fmt.Fprintln(c.out, "failover: loses nothing that was confirmed")
	default:
		fmt.Fprintf(c.out, "failover: loses at most what the primary confirmed in the last %.1f seconds\n", *p.Loss)
	}
}

func cancelSwitchover() *cobra.Command {
	return verb("cancel", "Cancel a switchover in progress; the primary resumes", cobra.NoArgs,
		func(c *client, _ []string) error { return c.Delete("/api/link/switchover") })
}
