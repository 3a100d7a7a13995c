package standby

import (
	"fmt"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/core"
)

// silentSeconds is for how long no node of a source may answer until it counts as silent.
const silentSeconds = 10

// shortID is how much of a cluster's id people are shown who gave it no name.
const shortID = 8

// LinkPlan implements admin.Link.
func (s *Site) LinkPlan() api.LinkPlan {
	l := s.Link()
	p := planOf(&l)
	running, err := s.takeover.state()
	if p.Running = running; err != nil {
		p.Error = err.Error()
	}
	return p
}

// planOf says what a standby can do by how its link stands.
func planOf(l *api.Link) api.LinkPlan {
	p := api.LinkPlan{Role: l.Role, Missing: []string{}, Groups: []api.LinkLoss{}, Switch: l.Switch}
	if l.Role != core.RoleStandby.String() {
		p.Missing = append(p.Missing, "This cluster is no standby.")
		return p
	}
	p.Source = l.Source[:min(len(l.Source), shortID)]
	for _, s := range l.Sources {
		if s.ContactAge != nil && (p.Silent == nil || *s.ContactAge < *p.Silent) {
			p.Silent = s.ContactAge
		}
	}
	known := len(l.Groups) > 0
	for _, g := range l.Groups {
		p.Groups = append(p.Groups, api.LinkLoss{Group: g.Group, State: g.State, LagEntries: g.LagEntries, Seconds: g.CompleteAge})
		if known = known && g.CompleteAge != nil; known && (p.Loss == nil || *g.CompleteAge > *p.Loss) {
			p.Loss = g.CompleteAge
		}
		switch {
		case g.State == "halted" && g.Error != nil:
			p.Missing = append(p.Missing, fmt.Sprintf("Group %d does not follow its source: %s", g.Group, *g.Error))
		case g.State == "halted" || g.State == "seeding":
			p.Missing = append(p.Missing, fmt.Sprintf("Group %d is %s.", g.Group, g.State))
		}
	}
	if !known {
		p.Loss = nil
	}
	switch {
	case p.Silent == nil:
		p.Missing = append(p.Missing, "No node of the source has answered this node yet.")
	case *p.Silent > silentSeconds:
		p.Missing = append(p.Missing, fmt.Sprintf("No node of the source has answered for %.0f seconds.", *p.Silent))
	}
	p.Planned = len(p.Missing) == 0
	return p
}
