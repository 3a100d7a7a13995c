package gate

import "github.com/understudy-mq/understudy/core"

// FedGroup is an optional interface of a Group whose effects may come from other nodes' replicas.
type FedGroup interface {
	// Feed reports whether the effects currently come from another node. It then returns the last
	// entry whose effects have arrived, and the summary as of that entry, or nil. It may be called
	// within View. Each change other than of the index must be followed by Effects.Linked or Refresh.
	Feed() (fed bool, index uint64, summary *core.Summary)
}

func (g *group) feed() (fed bool, index uint64, summary *core.Summary) {
	if g.source == nil {
		return false, 0, nil
	}
	return g.source.Feed()
}

// index returns the last entry whose effects this node has.
func (g *group) index() uint64 {
	if fed, index, _ := g.feed(); fed {
		return index
	}
	index, _ := g.g.Applied()
	return index
}

// read takes the gate's state and the policies from the source of the effects. g.mu is held.
func (g *group) read() {
	g.g.View(func(m *core.Machine) { // the state machine is not replaced meanwhile
		var s *core.Summary
		g.fed, _, s = g.feed()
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
	if fed, _, _ := g.feed(); fed {
		return g.gate.o.VhostOf(g.id, e)
	}
	g.g.View(func(m *core.Machine) { name = m.SessionVhost(e.Session) })
	return name
}

// fedDeliveries is the maximum number of a session's held deliveries that a node without a replica
// counts as in flight.
const fedDeliveries = 1 << 20

// inFlight returns how many deliveries of a session are not settled. g.mu is held.
func (g *group) inFlight(session uint64, b *backlog) (n int) {
	if !g.fed {
		g.g.View(func(m *core.Machine) { n = m.SessionInFlight(session) })
		return n
	}
	for i := range b.items {
		if isDelivery(&b.items[i].effect) {
			n++
		}
	}
	return min(n, fedDeliveries)
}
