package main

import (
	"bufio"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/tools/console"
)

func failoverCommand() *cobra.Command {
	enable, disable, pause, resume := automaticFailoverCommands()
	cmd := group("failover", "Manage automatic failover to the standby", pause, resume, disable, claimCommand(), resetCommand())
	cmd.Long = `Manage automatic failover to the standby. Without a subcommand, nothing is changed. "understudy standby status" shows
its state.

To fail over by hand after the primary is lost, run "understudy standby plan" against the standby to see the possible loss,
and then "understudy standby promote". If the primary is running, use "understudy standby switchover", which loses nothing.`
	return withByHand(cmd, "witness and failover-after", enable)
}

func automaticFailoverCommands() (enable, disable, pause, resume *cobra.Command) {
	var after, length time.Duration
	var force bool
	var other string
	enable = verb("enable", "Let the standby take over by itself when the primary is lost", cobra.NoArgs,
		func(c *client, _ []string) error {
			return c.changeFailover("enable", api.FailoverChange{AfterSeconds: after.Seconds()})
		})
	enable.Long = `Let the standby take over by itself when the primary is lost. Run it against the primary. Every node of both sites needs
the setting witness, and an unpaired standby needs --link-fence-token-file at the primary. The witness is tested from both
sites first. In a declared deployment, you need this command only after another one has turned automatic failover off.

From then on, a vhost is synchronous unless understudy standby mode or a link-confirm policy says otherwise.
Run it again if the witness has lost its record.`
	enable.Flags().DurationVar(&after, "after", 0,
		"how long the primary must be unreachable before the standby takes over, 3s to 10m (default: the last value, or failover-after)")

	disable = verb("disable", "Turn automatic failover off", cobra.NoArgs, func(c *client, _ []string) error {
		if force {
			if err := c.confirmForce(disable.InOrStdin(), other); err != nil {
				return err
			}
		}
		return c.changeFailover("disable", api.FailoverChange{Force: force})
	})
	forceFlags(disable, &force, &other, "serve without the consent of the standby or the witness; if the standby has taken over, both sites serve clients")

	pause = verb("pause", "Keep the standby from taking over during maintenance", cobra.NoArgs, func(c *client, _ []string) error {
		return c.changeFailover("pause", api.FailoverChange{ForSeconds: length.Seconds()})
	})
	pause.Flags().DurationVar(&length, "for", 0, "end the pause after this time, such as 2h (default: until it is resumed)")

	resume = verb("resume", "End a pause of automatic failover", cobra.NoArgs, func(c *client, _ []string) error {
		return c.changeFailover("resume", api.FailoverChange{})
	})
	return enable, disable, pause, resume
}

func claimCommand() *cobra.Command {
	var cmd *cobra.Command
	var force bool
	var other string
	cmd = verb("claim", "Make this cluster the active site, although the witness names another", cobra.NoArgs,
		func(c *client, _ []string) error {
			if force {
				if err := c.confirmClaim(cmd.InOrStdin(), other); err != nil {
					return err
				}
			}
			return c.changeFailover("claim", api.FailoverChange{Force: force})
		})
	cmd.Long = `Make this cluster the active site, although the witness names another or does not answer. A cluster that was restored,
recovered or formed anew refuses clients in that case, because the other site may be serving them.

Without --force, nothing is changed, and the command states what the witness says. With --force, this cluster serves at
once, and replaces the record as soon as the witness answers. The former pair's standby then never takes over by itself,
and its primary refuses clients once it reads the record. Stop the other site first: until then both sites confirm
messages. Messages that only the other site has are not served here.

With --force it also lets a primary continue that has lost data which its standby has. That standby must then be replaced.`
	forceFlags(cmd, &force, &other, "serve this cluster's data; messages that only the other site has are given up")
	return cmd
}

func resetCommand() *cobra.Command {
	var force bool
	cmd := verb("reset", "Clear the witness's record, for another pair to use its path", cobra.NoArgs, func(c *client, _ []string) error {
		c.Timeout = promoteTimeout
		c.Activity = "waiting for the witness"
		c.stateRisk(force, "clears the record of any cluster. A pair that still uses the record loses its automatic failover, "+
			"and if its primary is running, both sites confirm messages")
		if err := c.Post("/api/link/failover/reset", api.FailoverChange{Force: force}); err != nil {
			return err
		}
		return c.result(struct{}{}, "The witness has no record now.")
	})
	cmd.Long = `Clear the witness's record, so that another pair can use its path. Run it against the primary, while automatic failover is off.

Without --force, the record must name this cluster or its former primary. With --force, any value is cleared. A pair that
still uses the record then loses its automatic failover, and nothing keeps its primary from serving beside this cluster.`
	cmd.Flags().BoolVar(&force, "force", false, "also clear the record of another cluster, whose pair loses its automatic failover")
	return cmd
}

func removeStandbyCommand() *cobra.Command {
	var force bool
	cmd := verb("unpair", "Remove the standby or the former primary permanently", cobra.NoArgs, func(c *client, _ []string) error {
		c.Timeout = promoteTimeout
		c.Activity = "waiting until the standby can no longer take over, and is disconnected"
		c.stateRisk(force, "removes the other site although it is not known to refuse clients. If that site ever serves, "+
			"both sites confirm messages, and this cluster does not get those of the other")
		if err := c.Post("/api/link/standby/unpair", api.StandbyRemoval{Force: force}); err != nil {
			return err
		}
		var l api.Link
		if c.Fetch("/api/link", &l) == nil && len(l.Roster) > 1 {
			return c.result(struct{}{}, "The former primary is removed, and automatic failover is off. The other standbys stay.")
		}
		return c.result(struct{}{}, "This cluster has no standby now, and automatic failover is off.")
	})
	cmd.Long = `Remove the standby or the former primary permanently. Stop it first, and run this against the primary. Automatic failover is
turned off, the other site's keys and all invitations are revoked, confirms stop waiting for it, also in vhosts with a
link-confirm policy, and its log is no longer retained. A standby that uses a token keeps it until you remove it from the file.

Without --force, the command refuses while the other site is connected, could still take over or be promoted without
--force, or is a former primary that is not known to refuse clients.
With --force, nothing can stop that site from serving, so both sites confirm messages if it ever serves.`
	cmd.Flags().BoolVar(&force, "force", false, "also remove a site that may still serve clients; nothing can then stop it")
	return cmd
}

func forceFlags(cmd *cobra.Command, force *bool, other *string, usage string) {
	cmd.Flags().BoolVar(force, "force", false, usage)
	cmd.Flags().StringVar(other, "other-site", "", "name of the other site, or its ID if it has none; --force otherwise asks for it")
}

// stateRisk prints the effect of --force, if that flag is set.
func (c *client) stateRisk(force bool, effect string) {
	if force {
		fmt.Fprintf(c.Progress, "--force %s.\n", effect)
	}
}

// changeFailover changes the setting of automatic failover, and prints the resulting state.
func (c *client) changeFailover(verb string, change api.FailoverChange) error {
	f, err := c.ChangeFailover(verb, change)
	switch {
	case err != nil:
		return err
	case c.json || f == nil:
		return c.result(f, "Automatic failover is off.")
	}
	if p := c.lastingGap(f); p != nil {
		c.printProtection(p, f)
		return nil
	}
	c.printFailover(f)
	return nil
}

// lastingGap returns the protection if that has a gap although the standby would take over, or else nil. The nodes
// need a moment to see the change.
func (c *client) lastingGap(f *api.Failover) (p *api.Protection) {
	const tries, pause = 20, 250 * time.Millisecond
	for try := 0; f.Protected && try < tries; try++ {
		var err error
		if p, err = c.protection(); err != nil || p.Protected {
			return nil
		}
		time.Sleep(pause)
	}
	return p
}

// printFailover prints whether the loss of the primary would lose anything.
func (c *client) printFailover(f *api.Failover) {
	if f.Protected {
		fmt.Fprintln(c.out, "protected: "+console.Cell(f.Summary))
	} else {
		fmt.Fprintf(c.out, "not protected since %s: %s\n", console.Time(f.Since), console.Cell(c.named(f.Summary)))
	}
}

// confirmForce makes the operator confirm --force by giving the other cluster's name, in a flag or
// at a prompt. It returns an error otherwise.
func (c *client) confirmForce(in io.Reader, named string) error {
	var l api.Link
	if err := c.Fetch("/api/link", &l); err != nil || l.Failover == nil {
		return err
	}
	other := l.Failover.Standby
	loss := "messages that are confirmed here from now on are missing there"
	if l.Role == api.RoleStandby {
		other = l.Source
		loss = "messages that it confirmed without this standby are lost"
	}
	warning := fmt.Sprintf("--force overrides automatic failover. If the other site, %s, is running, "+
		"both sites may confirm (split brain), and %s.", other, loss)
	return c.confirmOtherSite(in, named, other, warning)
}

// confirmClaim makes the operator confirm a forced claim by giving the ID of the cluster that the
// witness names. If the witness names none, the function only states the risk.
func (c *client) confirmClaim(in io.Reader, named string) error {
	var l api.Link
	if err := c.Fetch("/api/link", &l); err != nil || l.Contest == nil {
		return err
	}
	other := l.Contest.Active
	if other == "" {
		c.stateRisk(true, "makes this cluster serve, although another site may be active. "+api.ClaimRisk)
		return nil
	}
	warning := fmt.Sprintf("--force takes the active role from cluster %s. %s.", other, api.ClaimRisk)
	if l.Contest.Cause == api.ContestBehind {
		warning = "--force gives up the messages that only the standby has: " + l.Contest.Reason + "."
	}
	return c.confirmOtherSite(in, named, other, warning)
}

// confirmOtherSite returns an error unless the operator names the cluster other, in a flag (named)
// or at a prompt. If no other cluster is known, there is nothing to confirm.
func (c *client) confirmOtherSite(in io.Reader, named, other, warning string) error {
	if other == "" {
		return nil
	}
	if named == "" && isTerminal(in) {
		fmt.Fprintf(c.Progress, "%s\nType that site's name or ID to continue: ", c.named(warning))
		named, _ = bufio.NewReader(in).ReadString('\n') // the end of input is a wrong ID
	}
	if !c.namesCluster(named, other) {
		return fmt.Errorf("nothing was changed: %s To continue, add --other-site %s", c.named(warning), c.named(other))
	}
	return nil
}

// namesCluster reports whether a text is a cluster's ID, or the name that its site has reported.
func (c *client) namesCluster(text, cluster string) bool {
	text = strings.TrimSpace(text)
	if text == "" || text == cluster {
		return text == cluster
	}
	var l api.Link
	return c.Fetch("/api/link", &l) == nil && l.Sites[cluster] == text
}
