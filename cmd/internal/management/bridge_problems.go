package management

import (
	"cmp"
	"fmt"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/bridge"
)

// bridgesHeldUp names bridges that wait for their destination, and those with messages set aside.
func bridgesHeldUp(v *view) (list []api.Problem) {
	for _, s := range v.bridges {
		name := fmt.Sprintf("The %s '%s' of vhost '%s'", s.Component, s.Name, s.Vhost)
		add := func(id, what, why, remedy string) {
			list = append(list, api.Problem{
				ID: id, Severity: api.Warning, Node: v.node, About: s.Component + " " + s.Vhost + "/" + s.Name, What: name + what, Why: why, Remedy: remedy,
			})
		}
		if s.State == bridge.Waiting {
			add(api.ProblemBridgeWaits, " waits for its destination", s.Reason, "Fix what the reason names. The bridge keeps its messages and continues by itself.")
		}
		if a := s.Aside; a.Messages > 0 {
			where := "its vhost"
			if a.URI != "" {
				where += " or at " + a.URI
			}
			add(api.ProblemSetAside, fmt.Sprintf(" has set messages aside (%d)", a.Messages), cmp.Or(a.Reason, "The header x-set-aside-reason of each says why."),
				fmt.Sprintf("Move or purge the messages of the queue '%s' in %s.", a.Queue, where))
		}
	}
	return list
}
