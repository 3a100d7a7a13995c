package management

import (
	"fmt"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/core"
)

// overrunLasts is how long the last overrun is a problem. A message that is held is tried again
// within an hour, so it stays one.
const overrunLasts = 65 * time.Minute

// work returns the work counters of this node's groups.
func (c *Cluster) work() map[uint64]core.Work {
	all := map[uint64]core.Work{}
	for _, g := range c.groups.All() {
		c.groups.TryView(g, func(m *core.Machine) { all[g] = m.Work() })
	}
	return all
}

// overruns reports dead letters and delayed messages that were over the work limit: no client receives an error for those.
func overruns(v *view) (list []api.Problem) {
	for group, w := range v.work {
		for _, x := range []struct {
			core.Overrun
			verb string
		}{{w.Held, "held back"}, {w.Dropped, "dropped"}} {
			if x.Count == 0 || v.now.Sub(time.UnixMilli(x.Stamp)) > overrunLasts {
				continue
			}
			list = append(list, api.Problem{
				ID: api.ProblemWorkLimit, Severity: api.Warning, About: fmt.Sprintf("group %d, %s", group, x.verb),
				What:   fmt.Sprintf("Messages were %s at the work limit in group %d, %d times", x.verb, group, x.Count),
				Why:    "The last time, " + x.Text + ".",
				Remedy: "Change the bindings of that exchange. Held messages are then delivered automatically.",
			})
		}
	}
	return list
}
