package health

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
)

const haltedState = "halted"

// contactAge returns the seconds since a node of the primary last answered, nil if none ever has.
func (l *Link) contactAge() (age *float64) {
	for _, s := range l.Sources {
		if s.ContactAge != nil && (age == nil || *s.ContactAge < *age) {
			age = s.ContactAge
		}
	}
	return age
}

func (l *Link) connected() bool {
	return slices.ContainsFunc(l.Sources, func(s Source) bool {
		return !s.Refused && s.ContactAge != nil && duration(*s.ContactAge) <= disconnectedAfter
	})
}

// currentPeer returns another node of this standby that keeps up with the primary while this one cannot reach it, or "".
// The report must be clearly newer than the loss of contact, or a dead primary would seem to be a fault of this node.
func (f *Facts) currentPeer() string {
	if !f.Standby || f.Link.standbyState().State != api.ReplicationDisconnected {
		return ""
	}
	age := f.Link.contactAge()
	for _, m := range f.answering() {
		newer := age == nil || duration(*age) > disconnectedAfter+duration(m.Report.Age)+m.Silence+time.Second
		if m.Report.Current && newer {
			return api.NodeName(m.ID)
		}
	}
	return ""
}

// refusing returns a node of the primary that refuses this standby, or nil.
func (l *Link) refusing() *Source {
	if i := slices.IndexFunc(l.Sources, func(s Source) bool { return s.Refused }); i >= 0 {
		return &l.Sources[i]
	}
	return nil
}

// halted returns a group that has stopped replicating permanently, or nil.
func (l *Link) halted() *api.LinkGroup {
	if i := slices.IndexFunc(l.Followers, func(g api.LinkGroup) bool { return g.State == haltedState }); i >= 0 {
		return &l.Followers[i]
	}
	return nil
}

// loss returns at most how many seconds' worth of confirmed messages a failover would lose, or nil
// if that is not known.
func (l *Link) loss() *float64 {
	if l.Divergence.Found() || l.PassedOver {
		return nil
	}
	if l.guarded() && len(l.Automatic.LossyVhosts) == 0 {
		return new(0.0)
	}
	return l.completeAge()
}

// guarded reports whether the primary's synchronous vhosts confirm nothing that this standby does not have.
func (l *Link) guarded() bool {
	a := l.Automatic
	return a != nil && a.Protected && l.heardWithin(a.AfterSeconds)
}

// completeAge returns the seconds since this standby had every committed entry, or nil if that is not known.
func (l *Link) completeAge() (seconds *float64) {
	for _, g := range l.Followers {
		if g.CompleteAge == nil {
			return nil
		}
		if seconds == nil || *g.CompleteAge > *seconds {
			seconds = g.CompleteAge
		}
	}
	return seconds
}

// heardWithin reports whether the primary has answered within a number of seconds. After a longer
// silence than the failover's timeout, the primary may have continued alone since this standby last
// read the witness.
func (l *Link) heardWithin(seconds float64) bool {
	age := l.contactAge()
	return age != nil && *age < seconds
}

// standbyState returns the state of replication as a standby's node sees it.
func (l *Link) standbyState() api.Replication {
	s := api.Replication{Name: l.Primary, Role: api.RolePrimary, ContactAge: l.contactAge()}
	lag := 0.0
	for _, g := range l.Followers {
		lag = max(lag, g.LagSeconds)
		s.LagEntries += g.LagEntries
	}
	switch {
	case l.halted() != nil, l.Divergence.Found(), l.PassedOver:
		s.State = api.ReplicationHalted
	case !l.connected() && l.refusing() != nil:
		s.State = api.ReplicationRefused
	case !l.connected():
		s.State = api.ReplicationDisconnected
	case duration(lag) > laggingAfter:
		s.State = api.ReplicationLagging
		s.LagSeconds = &lag
	case l.loss() == nil:
		s.State = api.ReplicationUnknown
	default:
		s.State = api.ReplicationOK
		s.LagSeconds = &lag
	}
	return s
}

// standbySide reports why a standby does not keep up with its primary.
func standbySide(f *Facts) (found []api.Problem) {
	if !f.Standby {
		return nil
	}
	l := &f.Link
	if s := l.refusing(); s != nil {
		found = append(found, l.refusedBy(s, f.loss()))
	}
	switch s := l.standbyState(); {
	case s.State == api.ReplicationHalted:
		found = append(found, l.haltedReplication())
	case f.currentPeer() != "":
		found = append(found, api.Problem{
			ID: api.ProblemPrimaryUnreachable, Severity: api.Warning, What: "The primary is unreachable from ",
			Why:    l.silence() + " The standby is current, because " + f.currentPeer() + " reaches the primary.",
			Remedy: "Check the firewalls, the routes and the MTU between this node and the primary's link ports.",
		})
	case s.State == api.ReplicationDisconnected:
		next := l.toServe(promote)
		found = append(found, api.Problem{
			ID: api.ProblemPrimaryUnreachable, Severity: api.Critical, What: "The primary is unreachable from ",
			Why: l.silence() + l.consequences(f.loss()), Next: next,
			Remedy: "Start the primary, or repair the network. " +
				"If the primary is permanently lost, make sure that it is stopped, and fail over: " + next.String(),
		})
	case s.State == api.ReplicationLagging && !l.otherHasNoQuorum():
		found = append(found, api.Problem{
			ID: api.ProblemStandbyLagging, Severity: api.Warning,
			What: fmt.Sprintf("The replication lag is %v on ", rounded(*s.LagSeconds)),
			Why:  l.describeLag(s.LagEntries), Remedy: lagRemedy,
		})
	}
	for i := range found {
		found[i].Node = f.name()
		found[i].What += f.name()
	}
	return found
}

// refusedBy describes a node of the primary that refuses this standby.
func (l *Link) refusedBy(s *Source, loss *float64) api.Problem {
	p := api.Problem{
		ID: api.ProblemLinkRefused, Severity: api.Warning, What: "The primary refuses replication to ",
		Why: sentence(s.Address + ": " + s.Error),
	}
	if !l.Paired {
		p.Remedy = "Check --link-token-file, --link-source and the --link-tls settings here against those of the primary. "
	}
	if !l.connected() {
		p.Severity = api.Critical
		p.Why += l.consequences(loss)
		p.Remedy += l.keepRemedy()
		p.Next = l.toServe(promote)
	}
	p.Remedy += "If this standby was removed or replaced at the primary, start its nodes with empty data directories"
	if !l.Declared {
		p.Remedy += " and a new invitation"
	}
	p.Remedy += "."
	return p
}

// haltedReplication describes a standby that cannot continue with its data.
func (l *Link) haltedReplication() api.Problem {
	p := api.Problem{
		ID: api.ProblemLinkHalted, Severity: api.Critical, What: "Replication has halted on ",
		Why:    sentence("The reason: " + DescribeLoss(l.Ahead, l.Divergence)),
		Remedy: "Give the standby a new copy of the data: " + newSnapshotRemedy,
	}
	if l.PassedOver {
		p.Why = "The primary has handed over to another standby, whose messages this one does not receive."
		p.Remedy = "This site follows that one once it serves. If this lasts, start all nodes here, and check that they reach its link port and that it accepts them. " +
			"Otherwise set this site up again with empty data directories, and keep the old ones until it has caught up."
		return p
	}
	g := l.halted()
	if g != nil {
		p.Why = sentence(fmt.Sprintf("Group %d: %s", g.Group, errorOf(g, "its history differs from the primary's")))
	}
	primaryHasAll := l.Divergence.GivenUp || (g != nil && g.Mismatches == 0)
	if !primaryHasAll || !l.connected() {
		p.Next = l.toServe(promote)
		p.Remedy = l.keepRemedy() + "Otherwise give the standby a new copy of the data: " + newSnapshotRemedy
	}
	return p
}

func errorOf(g *api.LinkGroup, otherwise string) string {
	if g.Error == nil {
		return otherwise
	}
	return cmp.Or(*g.Error, otherwise)
}

// silence describes a primary that does not answer.
func (l *Link) silence() string {
	text := "No node of the primary has answered since this node started"
	switch age := l.contactAge(); {
	case len(l.Sources) == 0:
		text = "No --link-source is set"
	case age != nil:
		text = fmt.Sprintf("No node of the primary has answered for %v", rounded(*age))
	}
	if i := slices.IndexFunc(l.Sources, func(s Source) bool { return s.Error != "" }); i >= 0 {
		text += ": " + l.Sources[i].Error
	}
	return sentence(text)
}

// consequences describes what an outage of replication means. The primary cannot be asked, so the
// effect on its confirms is derived from the replicated policies.
func (l *Link) consequences(loss *float64) (text string) {
	if loss != nil && *loss > 0 {
		text = fmt.Sprintf(" A failover now loses at most what the primary confirmed in the last %v.", rounded(*loss+0.5))
	}
	var block, degrade []Policy
	for _, p := range l.Policies {
		if p.Degrade < 0 {
			block = append(block, p)
		} else {
			degrade = append(degrade, p)
		}
	}
	if len(block) > 0 {
		text += " If the primary is running, its confirms are blocked in " + vhosts(block) + "."
	}
	if len(degrade) > 0 {
		text += " If the primary is running, its confirms stop waiting for this standby in " + vhosts(degrade) + "."
	}
	return text
}

// describeLag describes the lag of a connected standby.
func (l *Link) describeLag(entries uint64) string {
	text := fmt.Sprintf("The standby is connected, but lacks %d log entries.", entries)
	if entries == 0 {
		text = "The primary answers, but has not confirmed that the standby is current. It may have lost its quorum."
	}
	if i := slices.IndexFunc(l.Followers, func(g api.LinkGroup) bool { return g.Error != nil }); i >= 0 {
		text += sentence(fmt.Sprintf(" Group %d: %s", l.Followers[i].Group, *l.Followers[i].Error))
	}
	return text
}
