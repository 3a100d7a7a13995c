package node

import "github.com/understudy-mq/understudy/core"

// logOverruns warns of dead letters and delayed messages that have met the work limit since the last
// call: no client is told of those. seen has the counters of that call, by group.
func (n *Node) logOverruns(seen map[uint64]core.Work) {
	for _, g := range n.groups.All() {
		var now core.Work
		n.groups.View(g, func(m *core.Machine) { now = m.Work() })
		warn := func(text string, now, before core.Overrun) {
			if now.Count > before.Count {
				n.log.Warn(text, "group", g, "count", now.Count-before.Count, "reason", now.Text)
			}
		}
		warn("messages are held back at the work limit", now.Held, seen[g].Held)
		warn("copies of dead letters were dropped at the work limit", now.Dropped, seen[g].Dropped)
		seen[g] = now
	}
}
