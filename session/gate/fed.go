package gate

import "github.com/understudy-mq/understudy/core"

// index returns the last entry whose effects this node has.
func (g *group) index() uint64 {
	if fed, index, _ := g.g.Feed(); fed {
		return index
	}
	index, _ := g.g.Applied()
	return index
}

// read loads the gate's state and the vhosts' policies from the local replica, or from the summary
// that another node's replica has sent. g.mu is held.
func (g *group) read() {
	g.g.View(func(m *core.View) { // the state machine is not replaced meanwhile
		var s *core.Summary
		g.fed, _, s = g.g.Feed()
		switch g.unknown = g.fed && s == nil; {
		case g.unknown:
			g.confirms = nil
		case g.fed:
			g.link = s.Link
			g.confirms = s.Confirms
		default:
			g.link, g.confirms = m.Link(), m.Confirms()
		}
	})
	g.unmarked = g.visible()
}

// sessionVhost returns the vhost of an effect's session. g.mu is held.
func (g *group) sessionVhost(e *core.Effect) (name string) {
	if fed, _, _ := g.g.Feed(); fed {
		return g.gate.o.VhostOf(g.id, e)
	}
	g.g.View(func(m *core.View) { name = m.SessionVhost(e.Session) })
	return name
}

// fedDeliveries caps how many of a session's deliveries are exempt from the limit on effects that
// wait for the standby. It applies on a node without a replica, which cannot look up the number of
// unsettled deliveries.
const fedDeliveries = 1 << 20

// inFlight returns how many deliveries of a session are not settled. g.mu is held.
func (g *group) inFlight(session uint64, b *heldEffects) (n int) {
	if !g.fed {
		g.g.View(func(m *core.View) { n = m.SessionInFlight(session) })
		return n
	}
	for i := range b.items {
		if isDelivery(&b.items[i].effect) {
			n++
		}
	}
	return min(n, fedDeliveries)
}
