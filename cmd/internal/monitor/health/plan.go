package health

import (
	"fmt"

	"github.com/understudy-mq/understudy/cmd/internal/api"
)

// shortID is the length to which the id of a cluster without a name is truncated.
const shortID = 8

// Plan returns whether a standby can take over by a switchover now, and what a failover would lose.
// probe is the result of trying the credentials of a switchover at the primary.
func Plan(f *Facts, probe error) api.LinkPlan {
	s, l := f.Service(), &f.Link
	p := api.LinkPlan{Missing: []string{}, Groups: []api.LinkLoss{}, Failover: l.Automatic}
	if !f.Standby {
		p.Missing = append(p.Missing, "This cluster is not a standby.")
		return p
	}
	p.Source, p.Silent, p.Loss = l.Primary[:min(len(l.Primary), shortID)], l.contactAge(), f.loss()
	p.SourceSite = f.siteOf(l.Primary)
	p.Incomplete = f.incomplete()
	p.Refused = l.refusing() != nil
	for _, g := range l.Followers {
		p.Groups = append(p.Groups, api.LinkLoss{Group: g.Group, State: g.State, LagEntries: g.LagEntries, Seconds: g.CompleteAge})
	}
	if !s.Ready {
		p.Missing = append(p.Missing, sentence("This standby is not ready: "+s.Reason))
	}
	if why := blocker(f, probe); why != "" {
		p.Missing = append(p.Missing, why)
	}
	p.Planned = len(p.Missing) == 0
	return p
}

// blocker returns the first reason why replication does not allow a switchover. It does so at once,
// without the delay after which health problems are reported.
func blocker(f *Facts, probe error) string {
	l := &f.Link
	if p := f.halt(); p != nil {
		return "Replication has halted. " + p.Why
	}
	if why := f.incomplete(); why != "" {
		return sentence("This standby could not serve all messages: " + why)
	}
	switch s, t := l.standbyState(), l.alert(); {
	case s.State == api.ReplicationRefused:
		return sentence("The primary refuses replication: " + l.refusing().Error)
	case s.State == api.ReplicationDisconnected:
		return l.silence()
	case probe != nil:
		return sentence("The primary would not accept a switchover: " + probe.Error())
	case t != nil && (aboutQuorum(t.ID) || t.ID == api.ProblemFenced):
		return sentence("The primary reports: " + t.What)
	case s.State == api.ReplicationLagging:
		return fmt.Sprintf("The replication lag is %v. %s", rounded(*s.LagSeconds), l.describeLag(s.LagEntries))
	case s.State == api.ReplicationUnknown:
		return "The standby has not caught up with the primary yet."
	}
	return ""
}
