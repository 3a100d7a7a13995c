package health

import (
	"cmp"
	"fmt"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/bridge"
	"github.com/understudy-mq/understudy/cmd/internal/text/safetext"
	"github.com/understudy-mq/understudy/internal/limits"
)

// bridgeProblemsMax limits how many failing bridges are reported one by one, because a node may
// have any number of ended and waiting ones.
const bridgeProblemsMax = 1000

// failingBridges reports shovels and federation links that are down, wait or have set messages
// aside. No bridge can run on a cluster that serves no clients.
func failingBridges(f *Facts) (found []api.Problem) {
	if f.role() != api.RolePrimary {
		return nil
	}
	unlisted := 0
	for _, s := range f.Bridges {
		add := func(id, what, why, remedy string) {
			if len(found) == bridgeProblemsMax {
				unlisted++
				return
			}
			found = append(found, api.Problem{
				ID: id, Severity: api.Warning, Node: f.name(), Vhost: s.Vhost, About: s.Component + " " + s.Vhost + "/" + s.Name,
				What: fmt.Sprintf("The %s '%s' of vhost '%s' %s", s.Component, s.Name, s.Vhost, what), Why: why, Remedy: remedy,
			})
		}
		switch {
		case s.Reason == api.HeldReason:
			add(api.ProblemBridgeWaits, "is held", s.Reason, "Go live if this cluster replaces the original. On a copy, delete the bridge.")
		case s.State == bridge.Stopped && s.Component == bridge.ComponentShovel:
			add(api.ProblemBridge, "is down", s.Reason,
				"Change its definition, or fix the error and run: understudy shovels restart --vhost "+
					safetext.ShellWord(s.Vhost)+" "+safetext.ShellOperand(s.Name))
		case s.State == bridge.Stopped:
			add(api.ProblemBridge, "is down", s.Reason, "Change its upstream.")
		case s.State == bridge.Retrying:
			add(api.ProblemBridge, "is down", s.Reason, "Fix the error above. The bridge retries at least once a minute.")
		case s.Queued():
			why := fmt.Sprintf("The node runs its limit of %s bridges.", limits.Bridges.Value)
			add(api.ProblemBridgeWaits, "waits to start", why, limits.Bridges.Remedy)
		case s.State == bridge.Waiting:
			add(api.ProblemBridgeWaits, "waits for its destination", s.Reason,
				"Fix the error above. The bridge keeps its messages and resumes automatically.")
		}
		if a := s.Aside; a.Messages > 0 {
			where := "its vhost"
			if a.URI != "" {
				where += " or at " + a.URI
			}
			add(api.ProblemSetAside, fmt.Sprintf("has set messages aside (%d)", a.Messages),
				cmp.Or(a.Reason, "The header x-set-aside-reason of each has the cause."),
				fmt.Sprintf("Move or purge the messages of the queue '%s' in %s.", a.Queue, where))
		}
	}
	if unlisted > 0 {
		found = append(found, api.Problem{
			ID: api.ProblemBridge, Severity: api.Warning, Node: f.name(), About: "further bridges",
			What:   fmt.Sprintf("Further problems of bridges are not listed (%d)", unlisted),
			Why:    fmt.Sprintf("A node lists at most %d.", bridgeProblemsMax),
			Remedy: "See the state of every bridge with understudy shovels list, and in /api/federation-links.",
		})
	}
	return found
}
