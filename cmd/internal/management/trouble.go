package management

import (
	"fmt"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/internal/panics"
)

// panicShownFor is how long a panic stays a problem.
const panicShownFor = 24 * time.Hour

func recentPanics(v *view) (list []api.Problem) {
	for scope, s := range v.panics {
		if scope == panics.Apply || v.now.Sub(s.Last) > panicShownFor { // a stopped group is a problem of its own
			continue
		}
		list = append(list, api.Problem{
			ID: api.ProblemPanic, Severity: api.Warning, Node: v.node, About: string(scope),
			What:   fmt.Sprintf("%s has recovered from a panic (%s)", v.node, scope),
			Why:    fmt.Sprintf("%d since the node started, the last at %s: %s", s.Count, s.Last.UTC().Format(time.RFC3339), s.Value),
			Remedy: `This is a bug in Understudy. Report it with the stack: search the node's log for "recovered from a panic".`,
		})
	}
	return list
}
