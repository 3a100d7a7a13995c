package health

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/text/safetext"
	"github.com/understudy-mq/understudy/core"
)

// roomLeftPercent is the threshold for a health problem: less than this percentage of the space for
// log retention is free.
const roomLeftPercent = 10

const lagRemedy = "Check the bandwidth between the sites, and the disks and load of the standby's nodes."

// standbys returns the standbys of a primary. If there are none, it returns the former primaries,
// which are expected to become standbys.
func (l *Link) standbys() []*Reader {
	byKind := map[ReaderKind][]*Reader{}
	for i := range l.Readers {
		r := &l.Readers[i]
		byKind[r.Kind] = append(byKind[r.Kind], r)
	}
	if len(byKind[KindStandby]) > 0 {
		return byKind[KindStandby]
	}
	return byKind[KindFormerPrimary]
}

// Connected reports whether the standby or backup has sent a request recently.
func (r *Reader) Connected() bool {
	return r.Kind != KindFormerPrimary && duration(r.Silent) <= disconnectedAfter
}

func (l *Link) readerState(r *Reader) api.Replication {
	s := api.Replication{
		Name:       r.Name,
		Role:       api.RoleStandby,
		State:      api.ReplicationOK,
		LagEntries: r.Lag.Entries,
		ContactAge: new(r.Silent),
	}
	switch {
	case !r.Connected() && l.Refused != "":
		s.State = api.ReplicationRefused
	case !r.Connected():
		s.State = api.ReplicationDisconnected
	case r.Lag.Age > laggingAfter:
		s.State = api.ReplicationLagging
	}
	if r.Connected() {
		s.LagSeconds = new(r.Lag.Age.Seconds())
	}
	return s
}

// primarySide reports the states of a primary's standbys.
func primarySide(f *Facts) (found []api.Problem) {
	if f.role() != api.RolePrimary {
		return nil
	}
	l := &f.Link
	if l.Refused != "" {
		found = append(found, refusedStandby(l))
	}
	for _, r := range l.standbys() {
		hold, expiring := expiringRetention(f, r)
		if expiring {
			found = append(found, hold)
		}
		switch {
		case !r.Connected() && expiring:
		case r.Kind == KindFormerPrimary:
			found = append(found, formerPrimary(l, r))
		case !r.Connected():
			found = append(found, absentStandby(r.Name, r))
		case r.Lag.Age > laggingAfter && !l.otherHasNoQuorum():
			found = append(found, laggingStandby(r))
		}
	}
	return slices.Concat(found, confirms(l), overlookedVhosts(l))
}

func overlookedVhosts(l *Link) []api.Problem {
	if len(l.Overlooked) == 0 {
		return nil
	}
	policies := make([]Policy, len(l.Overlooked))
	for i, name := range l.Overlooked {
		policies[i].Vhost = name
	}
	return []api.Problem{{
		ID: api.ProblemAsyncVhosts, Severity: api.Warning, What: "Replication is asynchronous in " + vhosts(policies),
		Why: "The link-confirm policy of the vhost '/' matches other vhosts' names, but a policy applies only to its own vhost. " +
			"A failover can lose their confirmed messages.",
		Remedy: "If that is intended, change the policy's pattern to ^/$. " +
			"Otherwise protect all vhosts: understudy standby mode sync",
	}}
}

func refusedStandby(l *Link) api.Problem {
	p := api.Problem{
		ID: api.ProblemLinkRefused, Severity: api.Warning, What: "A standby or backup at " + l.Refused + " is refused",
		Why:    "Its replication token is missing or wrong.",
		Remedy: "Put a token from this cluster's --link-serve-token-file or --link-fence-token-file into its --link-token-file.",
	}
	if l.Declared {
		p.Why = "Its credentials are missing or wrong."
		p.Remedy = "If it is a site, give it this deployment's sites and their secret. Otherwise correct its credentials, or stop it."
	}
	return p
}

// absentStandby describes a standby that is not connected; r is nil if nothing is retained for it.
func absentStandby(name string, r *Reader) api.Problem {
	p := api.Problem{
		ID: api.ProblemStandbyAbsent, Severity: api.Warning, About: name, What: "The standby is not connected",
		Why: name + " is not connected.",
		Remedy: "Start the standby, or repair its path to the link port. If it has been promoted, stop this cluster. " +
			"If the standby is permanently gone, run: understudy standby forget --force " + safetext.ShellOperand(name),
	}
	if r != nil {
		p.Why = fmt.Sprintf("%s has not called for %v.", name, rounded(r.Silent))
	}
	return p
}

func laggingStandby(r *Reader) api.Problem {
	return api.Problem{
		ID:       api.ProblemStandbyLagging,
		Severity: api.Warning,
		About:    r.Name,
		What:     fmt.Sprintf("The replication lag is %v", r.Lag.Age.Round(time.Second)),
		Why:      fmt.Sprintf("%s is connected, but lacks %d log entries.", r.Name, r.Lag.Entries),
		Remedy:   lagRemedy,
	}
}

// formerPrimary describes a former primary that has not returned as a standby.
func formerPrimary(l *Link, r *Reader) api.Problem {
	forget := "If the former primary is permanently gone, run: understudy standby forget " + safetext.ShellOperand(r.Name)
	if l.Failover == nil {
		return api.Problem{
			ID:       api.ProblemStandbyAbsent,
			Severity: api.Warning,
			About:    r.Name,
			What:     "The former primary has not rejoined as a standby",
			Why:      "Until it does, this cluster has no standby.",
			Next:     l.rejoinCommand(),
			Remedy: "Start it; without automatic failover, then run here: understudy standby rejoin. " + forget +
				". If it has ended the pairing with this site, set it up again with empty data directories",
		}
	}
	return api.Problem{
		ID: api.ProblemLostTail, Severity: api.Warning, About: r.Name, What: "The former primary may have unreplicated messages",
		Why: strings.TrimSpace("This cluster was promoted without a switchover, and has no standby now. " +
			recoveryPoint(l.Failover) + " " + l.Failover.PullWarning()),
		Remedy: "Recover them with understudy standby lost-tail, then run here: understudy standby rejoin. " + forget,
	}
}

func recoveryPoint(p *api.Promotion) string {
	point := p.At
	for _, g := range p.Groups {
		if g.MissingSince == nil {
			return "The recovery point is not known."
		}
		point = min(point, *g.MissingSince)
	}
	return "Messages confirmed after " + time.UnixMilli(point).UTC().Format(time.RFC3339) + " may be missing."
}

func expiringRetention(f *Facts, r *Reader) (p api.Problem, found bool) {
	p = api.Problem{ID: api.ProblemHold, Severity: api.Warning, Node: f.name(), About: r.Name, Remedy: absentStandby(r.Name, r).Remedy}
	switch {
	case !r.Holding:
		p.Severity, p.What = api.Critical, "The log is no longer retained for the standby on "+f.name()
		p.Why = fmt.Sprintf("%s may need a new copy of the data: %s.", r.Name, cmp.Or(r.Reason, "entries that it needs are gone"))
	case duration(r.Silent) > f.Link.Retention/2:
		p.What = "The standby is not connected, and log retention is running out on " + f.name()
		p.Why = fmt.Sprintf("%s has not called for %v. The log is retained for %v (--link-hold-seconds).",
			r.Name, rounded(r.Silent), f.Link.Retention)
	case r.Left >= 0 && r.Left < (r.Held+r.Left)/100*roomLeftPercent:
		p.What = "Disk space for log retention is running out on " + f.name()
		p.Why = fmt.Sprintf("The node retains %s for %s, and has room for %s more (--link-hold-disk-percent).",
			size(r.Held), r.Name, size(r.Left))
	default:
		return p, false
	}
	if r.Connected() {
		p.Remedy = "Free disk space or raise --link-hold-disk-percent. If the standby has halted, give it a new copy of the data."
	}
	return p, true
}

// confirms reports vhosts whose confirms are blocked by a standby, and those whose confirms should
// wait for a standby and do not. Each problem states what is wrong with the standby, so that is not
// reported separately.
func confirms(l *Link) (found []api.Problem) {
	var blocked, degraded []Policy
	for _, p := range l.Policies {
		switch {
		case p.Standby == "" || (p.Degraded && p.Degrade >= 0):
			degraded = append(degraded, p)
		case l.blocks(p):
			blocked = append(blocked, p)
		}
	}
	if len(blocked) > 0 {
		found = append(found, blockedConfirms(l, blocked))
	}
	if len(degraded) > 0 {
		cause := l.cause(degraded[0].Standby)
		found = append(found, api.Problem{
			ID: api.ProblemConfirmsDegraded, Severity: api.Warning, What: "Confirms do not wait for a standby in " + vhosts(degraded),
			Why: "Despite the replication mode, a failover now can lose confirmed messages. " + cause.Why, Remedy: cause.Remedy,
		})
	}
	return found
}

func blockedConfirms(l *Link, blocked []Policy) api.Problem {
	cause := l.cause(blocked[0].Standby)
	p := api.Problem{
		ID: api.ProblemConfirmsBlocked, Severity: api.Critical, What: "Confirms are blocked in " + vhosts(blocked),
		Why: "The replication mode makes them wait for the standby. " + cause.Why,
		Remedy: sentence(cause.Remedy) + " Once the standby is forgotten, confirms continue, unless you have chosen their mode. " +
			"Then change that mode, which understudy standby mode shows.",
	}
	if l.Automatic != nil && slices.ContainsFunc(blocked, func(p Policy) bool { return p.Degrade >= 0 }) {
		p.Why = "With automatic failover they wait for the standby, until the witness has recorded that it may not take over. " + cause.Why
		p.Next = l.withoutStandby()
		p.Remedy = "Bring back the standby or the witness. " +
			"Only if " + blocked[0].Standby + " is certainly down: " + p.Next.String()
	}
	return p
}

func (l *Link) reader(name string) *Reader {
	if i := slices.IndexFunc(l.Readers, func(r Reader) bool { return r.Name == name }); i >= 0 {
		return &l.Readers[i]
	}
	return nil
}

func (l *Link) blocks(p Policy) bool {
	limit := laggingAfter
	if p.Mode == core.ConfirmBounded {
		limit = max(limit, time.Duration(p.MaxLag)*time.Millisecond)
	}
	r := l.reader(p.Standby)
	return r == nil || !r.Connected() || r.Lag.Age > limit || l.absentSuccessor() != nil
}

// absentSuccessor returns the disconnected standby that keeps confirms from relying on another one, or nil.
func (l *Link) absentSuccessor() *Reader {
	i := slices.IndexFunc(l.Readers, func(r Reader) bool { return r.Promotable && !r.Connected() })
	if i < 0 || l.Automatic != nil {
		return nil
	}
	return &l.Readers[i]
}

// cause describes why a standby does not keep up; name is empty if none has ever caught up.
func (l *Link) cause(name string) api.Problem {
	r := l.reader(name)
	allowed := slices.DeleteFunc(l.standbys(), func(r *Reader) bool { return r.Excluded })
	if r == nil && len(allowed) == 0 && len(l.standbys()) > 0 {
		return api.Problem{
			Why:    "No standby is at one of the sites that the replication mode names.",
			Remedy: "Set up a standby at such a site, or set the mode again with other names in --sites.",
		}
	}
	if absent := l.absentSuccessor(); absent != nil {
		r, name = absent, absent.Name
	} else if name == "" && len(allowed) > 0 {
		r, name = allowed[0], allowed[0].Name
	}
	switch {
	case r != nil && r.Connected():
		return laggingStandby(r)
	case l.Refused != "":
		p := refusedStandby(l)
		p.Why = p.What + ". " + p.Why
		return p
	case name == "":
		return api.Problem{Why: "No standby has connected.", Remedy: "Set up a standby, or change the replication mode."}
	case r != nil && r.Kind == KindFormerPrimary:
		return api.Problem{
			Why:    "The former primary has not rejoined as a standby.",
			Remedy: "Start it, then run here: understudy standby rejoin",
		}
	}
	return absentStandby(name, r)
}

func vhosts(policies []Policy) string {
	var names []string
	for _, p := range policies {
		names = append(names, "'"+p.Vhost+"'")
	}
	slices.Sort(names)
	return counted("vhost", names)
}
