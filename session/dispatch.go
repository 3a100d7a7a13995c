package session

import (
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/internal/invariant"
)

// Dispatch passes the effects of an apply round to the endpoints. It is called from the group's
// apply goroutine.
func (b *Broker) Dispatch(id uint64, fx *core.Effects) {
	g := b.group(id)
	if g == nil {
		return
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	g.pass(fx.List)
}

// pass gives events to the endpoints, or holds them. g.mu is held.
func (g *group) pass(list []Event) {
	g.dispatch(list)
	g.requestSync()
	if len(g.touched) >= crowdMin && g.writers != nil {
		g.deliverToCrowd()
	}
	for i, s := range g.touched {
		g.deliver(s)
		g.touched[i] = nil
	}
	g.touched = g.touched[:0]
}

// dispatch sorts events by their sessions. g.mu is held.
func (g *group) dispatch(list []Event) {
	var s *Session // the previous event's session, which saves most lookups
	for i := 0; i < len(list); i++ {
		e := &list[i]
		switch e.Kind {
		case core.EffectAttached:
			g.attached(e)
			continue
		case core.EffectTopology:
			g.answered(e)
			continue
		case core.EffectSynced:
			g.releaseUnsynced()
			continue
		case core.EffectNode, core.EffectLink:
			continue
		}
		if e.Session == 0 {
			g.refused(e)
			continue
		}
		if s == nil || s.id != e.Session {
			if s = g.sessions[e.Session]; s == nil {
				if e.Session == core.WillSession && g.o.Published != nil {
					g.o.Published("", e)
				}
				g.ended(e)
				continue
			}
		}
		if e.Kind == core.EffectPublished {
			if g.o.Published != nil {
				g.o.Published(s.connection, e)
			}
			continue
		}
		if e.Kind == core.EffectReply && !e.Unsynced && len(s.unsynced) == 0 && g.holdsRemoval(s, e) { // a held reply passes here again
			continue
		}
		if s.disconnected && e.Kind != core.EffectDetached {
			continue
		}
		if e.Kind == core.EffectDetached {
			g.detached(s, e)
			s = nil
			continue
		}
		if e.Unsynced || len(s.unsynced) > 0 {
			g.holdUnsynced(s, e)
			continue
		}
		if len(s.drainAnswers) > 0 && g.answersDrain(s, e) {
			continue
		}
		if (e.Kind == core.EffectReply || e.Kind == core.EffectRefused) && s.early != nil && g.observe(s, e) {
			continue
		}
		if e.Kind == core.EffectConsumerCancelled {
			s.consumers.remove(e.Channel, e.Name)
		}
		i += g.gather(s, list[i:]) - 1
	}
}

// runMin consecutive deliveries go to their endpoint in a separate call, which saves copying them.
const runMin = 32

// gather collects the first event and the deliveries to the same session that directly follow it.
// It returns their number.
func (g *group) gather(s *Session, list []Event) (n int) {
	for n = 1; n < len(list) && list[n].Kind == core.EffectDelivered && list[n].Session == s.id && !list[n].Unsynced; {
		n++
	}
	if invariant.Enabled {
		invariant.Check(!list[0].Unsynced && len(s.unsynced) == 0, "a client gets an event that must wait for a sync")
		invariant.Check(list[0].Session == s.id || entry.IsProvisional(list[0].Session), "a client gets another session's event")
	}
	if n >= runMin {
		g.deliver(s)
		s.endpoint.Events(list[:n])
		return n
	}
	if len(s.pending) == 0 {
		g.touched = append(g.touched, s)
		s.pending = g.takeSpare()
	}
	s.pending = append(s.pending, list[:n]...)
	return n
}

// Limits on the slices that a group keeps for the next round: their number, and the events in each.
const (
	spareMax       = 64
	spareEventsMax = 8192
)

func (g *group) takeSpare() []Event {
	if n := len(g.spare) - 1; n >= 0 {
		s := g.spare[n]
		g.spare = g.spare[:n]
		return s
	}
	return nil
}

func (g *group) deliver(s *Session) {
	if len(s.pending) == 0 {
		return
	}
	s.endpoint.Events(s.pending)
	g.recyclePending(s)
}

// recyclePending empties a session's pending events, which its endpoint has copied.
func (g *group) recyclePending(s *Session) {
	clear(s.pending) // releases the records
	if len(g.spare) < spareMax && cap(s.pending) <= spareEventsMax {
		g.spare = append(g.spare, s.pending[:0])
	}
	s.pending = nil
}

// detached ends an attachment that the state machine has ended.
func (g *group) detached(s *Session, e *Event) {
	g.deliver(s)
	if e.Command == entry.KindAttach && s.exact == nil { // an exact session has no rival
		s.takenOver.Store(true)
	}
	s.closed(&Error{
		Code:           core.CodeConnectionForced,
		Text:           e.Text,
		Taken:          e.Command == entry.KindAttach,
		Administrative: e.Command == entry.KindSessionClose,
	})
	delete(g.sessions, s.id)
}
