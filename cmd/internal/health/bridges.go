package health

import (
	"cmp"
	"fmt"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/bridge"
)

// failingBridges reports shovels and federation links that are down, wait for their destination or
// have set messages aside. No bridge can run on a cluster that serves no clients.
func failingBridges(f *Facts) (found []api.Problem) {
	if f.role() != api.RolePrimary {
		return nil
	}
	for _, s := range f.Bridges {
		add := func(id, what, why, remedy string) {
			found = append(found, api.Problem{
				ID: id, Severity: api.Warning, Node: f.name(), About: s.Component + " " + s.Vhost + "/" + s.Name,
				What: fmt.Sprintf("The %s '%s' of vhost '%s' %s", s.Component, s.Name, s.Vhost, what), Why: why, Remedy: remedy,
			})
		}
		switch {
		case s.State == bridge.Stopped && s.Component == bridge.ComponentShovel:
			add(api.ProblemBridge, "is down", s.Reason, "Change its definition, or fix the error and run: understudy shovels restart "+s.Name+" --vhost "+s.Vhost)
		case s.State == bridge.Stopped:
			add(api.ProblemBridge, "is down", s.Reason, "Change its upstream.")
		case s.State == bridge.Retrying:
			add(api.ProblemBridge, "is down", s.Reason, "Fix the error above. The bridge retries at least once a minute.")
		case s.State == bridge.Waiting:
			add(api.ProblemBridgeWaits, "waits for its destination", s.Reason, "Fix the error above. The bridge keeps its messages and resumes automatically.")
		}
		if a := s.Aside; a.Messages > 0 {
			where := "its vhost"
			if a.URI != "" {
				where += " or at " + a.URI
			}
			add(api.ProblemSetAside, fmt.Sprintf("has set messages aside (%d)", a.Messages), cmp.Or(a.Reason, "The header x-set-aside-reason of each has the cause."),
				fmt.Sprintf("Move or purge the messages of the queue '%s' in %s.", a.Queue, where))
		}
	}
	return found
}
