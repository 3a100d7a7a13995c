package standby

import (
	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/cmd/internal/site/siterepair"
	"github.com/understudy-mq/understudy/internal/task"
	"github.com/understudy-mq/understudy/link"
)

// startRepairs lets this site and the others repair each other's messages.
func (s *Site) startRepairs(tasks *task.Runner) {
	o := siterepair.Options{Groups: s.groups, Primary: s.sharedHistory, Sources: func() []link.SourceNode { return nil }}
	o.HasStandby = func() bool { return len(s.source.Contacts().Readiness) > 0 }
	if s.follow != nil {
		o.Sources = s.follow.Sources
		o.Call = s.follow.Call
	}
	service := siterepair.New(o)
	service.AddRoutes(s.source)
	s.repairs.Store(service)
	if s.follow != nil {
		tasks.Start(service.Task())
	}
}

// sharedHistory implements siterepair.Options.Primary.
func (s *Site) sharedHistory() string {
	if _, d := s.divergence(); d.Found() {
		return ""
	}
	if !s.groups.IsStandby() {
		return s.o.Node.ClusterID()
	}
	for _, g := range s.linkGroups() {
		if g.State == string(link.Halted) || g.CompleteAge == nil { // only a group that has caught up has compared its history
			return ""
		}
	}
	return s.groups.Link(groups.System).Source
}
