package core

import (
	"bytes"
	"slices"

	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/internal/codec"
	"github.com/understudy-mq/understudy/core/internal/settings"
	"github.com/understudy-mq/understudy/core/message"
)

// argumentSessionName labels a server-named queue within its session. A later declare with the same
// label always returns that queue.
const argumentSessionName = "x-session-name"

// naming links a server-named queue to the named session that declared it.
type naming struct {
	Maker   uint64 // the declaring session
	MadeOn  uint16 // the declaring channel
	Claimed uint64 // epoch in which it was last declared
}

func (n *naming) code(c *codec.Coder) {
	c.U64(&n.Maker)
	c.U16(&n.MadeOn)
	c.U64(&n.Claimed)
}

// claimName notes that a channel has declared a server-named queue.
func (q *queue) claimName(cx *context, h *channel) {
	s := h.session
	switch {
	case !s.parks() || !q.Generated || (q.Maker != 0 && q.Maker != s.ID):
		return
	case q.Maker == 0:
		q.Maker = s.ID
		q.MadeOn = h.Number
		at, _ := searchQueue(s.generated, q.ID)
		s.generated = slices.Insert(s.generated, at, q)
	}
	q.Claimed = s.Epoch
	cx.touch(q)
}

// unnamed unlinks a server-named queue from the session that declared it.
func (m *Machine) unnamed(q *queue) {
	if s := m.session[q.Maker]; s != nil {
		at, _ := searchQueue(s.generated, q.ID)
		s.generated = slices.Delete(s.generated, at, at+1)
	}
	q.naming = naming{}
	m.touch(q)
}

// declaredBefore returns the session's server-named queue that a new declare repeats, or nil. That
// is the one with the same x-session-name, or else the only equivalent one that this connection has
// not yet declared.
func (h *channel) declaredBefore(cx *context, x *entry.QueueDeclare) *queue {
	if h.session.vhost.queueByName[x.Name] != nil {
		return nil
	}
	name, _ := message.TableOf(x.Arguments).Get(argumentSessionName)
	var found *queue
	for _, q := range h.session.generated {
		cx.steps += stepsVisit + len(q.Arguments)/rowBytes
		if name != nil {
			cx.steps += len(q.Arguments) + len(x.Arguments)/rowBytes
			if has, _ := message.TableOf(q.Arguments).Get(argumentSessionName); has != nil && settings.SameValue(has, name) {
				return q
			}
			continue
		}
		if q.Claimed == h.session.Epoch || !q.sameAs(h, x) {
			continue
		}
		if found != nil {
			return nil
		}
		found = q
	}
	return found
}

func (q *queue) sameAs(h *channel, x *entry.QueueDeclare) bool {
	return q.MadeOn == h.Number && q.Durable == x.Durable && q.AutoDelete == x.AutoDelete && (q.Owner != 0) == x.Exclusive &&
		bytes.Equal(q.Arguments, x.Arguments)
}
