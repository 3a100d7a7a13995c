package standby

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/link"
	"github.com/understudy-mq/understudy/replication"
)

// Link returns the replication status of this node and its cluster.
func (s *Site) Link() api.Link {
	first := s.groups.Link(groups.System)
	l := api.Link{
		Role: s.role(), Cluster: s.o.Node.ClusterID(), Generation: first.Generation.Number, GenerationCluster: first.Generation.Cluster,
		Source: first.Source, Fenced: s.groups.Fenced(),
		Groups: s.linkGroups(), Sources: s.linkSources(), Readers: s.linkReaders(), Holds: []api.LinkHold{},
	}
	if l.Role == api.RoleStandby {
		l.SourceGeneration = first.SourceGeneration.Number
	}
	if l.Fenced {
		l.FencedReason = first.Fence.Reason()
	}
	l.SplitBrain, l.SplitBrainReason = s.splitBrain()
	l.Level = s.o.Levels.Status()
	l.Switch = s.planned()
	l.Failover = s.failover.Status()
	l.Contest = s.failover.Contest()
	l.Sites = s.siteNames()
	l.Roster = s.Roster()
	for _, h := range s.groups.Node().Holds() {
		l.Holds = append(l.Holds, linkHold(h))
	}
	return l
}

// siteNames returns the names that other clusters have reported, by cluster id.
func (s *Site) siteNames() map[string]string {
	names := map[string]string{}
	for _, x := range s.Sites().Sites { // a lost site reports nothing
		names[x.Cluster] = x.Name
	}
	delete(names, s.o.Node.ClusterID())
	if s.follow != nil {
		for _, n := range s.follow.Sources() {
			names[n.Cluster] = cmp.Or(n.Site, names[n.Cluster])
		}
	}
	if s.source != nil {
		for reader, name := range s.source.Contacts().Sites {
			names[strings.TrimPrefix(reader, ReaderName(""))] = name
		}
	}
	maps.DeleteFunc(names, func(_, name string) bool { return name == "" })
	return names
}

// role returns primary, standby or promoted. A cluster counts as a standby even before it has
// reached its primary.
func (s *Site) role() string {
	if s.groups.IsStandby() {
		return core.RoleStandby.String()
	}
	return s.groups.Link(groups.System).Role.String()
}

func linkHold(h replication.Hold) api.LinkHold {
	return api.LinkHold{
		Name:    h.Name,
		State:   string(h.State),
		Holding: h.Holding,
		Reason:  h.Reason,
		Silent:  h.Silent,
		Held:    h.Held,
		Left:    h.Left,
		Level:   h.Level,
	}
}

// planned returns the current or last switchover. A primary derives it from the log entries that
// fenced it, a standby from its copies of those entries and its own decision.
func (s *Site) planned() *api.LinkSwitch {
	first := s.groups.Link(groups.System)
	now := api.LinkSwitch{}
	fenced := 0
	for _, g := range s.groups.All() {
		l := s.groups.Link(g)
		fence := l.Fence
		if l.Role == core.RoleStandby {
			fence = l.SourceFence
		}
		if fence.Switch != "" {
			now.ID = fence.Switch
		}
		if fence.Switch != "" && fence.Fenced {
			fenced++
		}
	}
	checked := first.Switch != "" && (now.ID == "" || now.ID == first.Switch)
	switch {
	case checked && first.SwitchState == core.SwitchCancelled:
		now = api.LinkSwitch{ID: first.Switch, Step: "cancelled"}
	case checked:
		now = api.LinkSwitch{ID: first.Switch, Step: "accepted"}
	case now.ID == "":
		return nil
	case fenced == len(s.groups.All()):
		now.Step = "fenced"
	case fenced > 0:
		now.Step = "fencing"
	default:
		now.Step = "draining"
	}
	return &now
}

// splitBrain reports whether two clusters may be serving, and why.
func (s *Site) splitBrain() (bool, string) {
	first := s.groups.Link(groups.System)
	if first.Fence.Fenced {
		return false, "" // this cluster serves no client
	}
	if why := s.rivalry(); why != "" {
		return true, why
	}
	if why := s.switchover.suspected.Load(); why != nil {
		return true, "another cluster claims to have been promoted in this one's place: " + *why
	}
	if s.source != nil && !s.groups.IsStandby() {
		if host := s.source.Contacts().Unfenced; host != "" {
			return true, "the standby at " + host + " was promoted, and its token may not fence this cluster"
		}
	}
	if s.conductor != nil && first.Role == core.RolePromoted && !first.Revived() && s.groups.Leads(groups.System) && !s.sourceIsFenced() &&
		!s.failover.Dismissed() && !s.failover.Automatic() { // after an automatic failover, the former primary cannot confirm publishes
		return true, "the former primary has not confirmed that it refuses clients"
	}
	other := s.switchover.otherPrimary.Load()
	if other != nil && time.Since(other.at) < rivalMemory && !s.HasConnectedStandbyAt(other.site) {
		return true, "site " + other.site + " serves clients too"
	}
	return false, ""
}

// sourceIsFenced reports whether a node of the former primary has confirmed the fence, its site has rejoined, or other
// clusters answer at all of its addresses.
func (s *Site) sourceIsFenced() bool {
	own := s.groups.Link(groups.System)
	if p, _ := s.roster.Read().Promotion(own.Source, own.SourceGeneration); p.Rejoined || len(s.reports.get().FencesDelivered) > 0 {
		return true
	}
	fences := s.conductor.Fences()
	replaced := 0
	for _, d := range fences {
		if d.Replaced {
			replaced++
		}
	}
	return replaced > 0 && replaced >= len(s.follow.Sources())
}

func (s *Site) linkGroups() []api.LinkGroup {
	rows := []api.LinkGroup{}
	if s.follow == nil {
		return rows
	}
	follows := s.groups.IsStandby()
	for _, f := range s.follow.Followers() {
		row := api.LinkGroup{
			Group:      f.Group,
			Role:       s.groups.Link(f.Group).Role.String(),
			State:      string(f.State),
			SourceNode: f.Source,
			Mismatches: f.Mismatches,
			Position:   linkPosition(f),
			LagEntries: f.Lag.Entries,
			LagSeconds: f.Lag.Seconds,
			ContactAge: age(f.Lag.ContactAge),
		}
		if f.Error != "" {
			row.Error = &f.Error
		}
		if !follows { // there is no primary to lag behind
			row.LagEntries = 0
			row.LagSeconds = 0
			row.ContactAge = nil
		} else if at := f.Lag.CaughtUp; !at.IsZero() {
			row.CompleteAge = age(time.Since(at).Seconds())
		}
		rows = append(rows, row)
	}
	return rows
}

// linkPosition converts the position of a standby's group to the API's type.
func linkPosition(f link.Follower) api.LinkPosition {
	return api.LinkPosition{Index: f.Position.Index, Term: f.Position.Term, Stamp: f.Stamp, Hash: fmt.Sprintf("%016x", f.Position.Hash)}
}

// age converts a time since the last contact for the API. It returns nil for a negative value,
// which means that there was no contact.
func age(seconds float64) *float64 {
	if seconds < 0 {
		return nil
	}
	return &seconds
}

func (s *Site) linkSources() []api.LinkSource {
	rows := []api.LinkSource{}
	if s.follow == nil {
		return rows
	}
	fences := s.conductor.Fences()
	for _, node := range s.follow.Sources() {
		if d, told := fences[node.Address]; told { // since the promotion, only fence requests are sent to this node
			node.Fenced = d.Fenced
			node.Error = d.Error
		}
		row := api.LinkSource{Address: node.Address, Role: node.Role, Fenced: node.Fenced, Error: node.Error}
		if !node.Answered.IsZero() {
			row.ContactAge = age(time.Since(node.Answered).Seconds())
		}
		if h := node.Hold; h != nil {
			row.Hold = &api.LinkHold{
				Name:    ReaderName(s.o.Node.ClusterID()),
				State:   h.State,
				Holding: h.Holding,
				Reason:  h.Reason,
				Held:    h.Held,
				Left:    h.Left,
				Level:   s.o.Levels.MembersLevel(),
			}
		}
		rows = append(rows, row)
	}
	return rows
}

func (s *Site) linkReaders() []api.LinkReader {
	rows := []api.LinkReader{}
	if s.source == nil {
		return rows
	}
	for _, r := range s.source.Readers() {
		row := api.LinkReader{Name: r.Name, Standby: r.Standby, Idle: time.Since(r.Seen).Seconds(), Positions: []api.ReaderPosition{}}
		for g, p := range r.Positions {
			applied := s.groups.Status(g).Applied
			row.Positions = append(row.Positions, api.ReaderPosition{Group: g, Index: p.Index, Behind: applied - min(p.Index, applied)})
		}
		slices.SortFunc(row.Positions, func(a, b api.ReaderPosition) int { return cmp.Compare(a.Group, b.Group) })
		rows = append(rows, row)
	}
	slices.SortFunc(rows, func(a, b api.LinkReader) int { return cmp.Compare(a.Name, b.Name) })
	return rows
}
