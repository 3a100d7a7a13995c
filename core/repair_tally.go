package core

import (
	"slices"

	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/internal/codec"
	"github.com/understudy-mq/understudy/internal/feature"
)

// A sessionTally counts what one session has moved or removed for an operator's action. It is replicated, because the
// response to a request can be lost with its node, and the repeated request finds those messages gone.
type sessionTally struct {
	Action, Session uint64
	Count           uint32
	Purges          bool
}

// talliesMax is the number of tallies that a vhost keeps.
const talliesMax = 16

func (t *sessionTally) code(c *codec.Coder) {
	c.U64(&t.Action)
	c.U64(&t.Session)
	c.U32(&t.Count)
	c.Bool(&t.Purges)
}

// applyTally begins a session's tally, which absorbs those of the action's ended sessions.
func (m *Machine) applyTally(x *entry.Tally) {
	h := m.channelOf(&x.Ref)
	if h == nil || !m.has(feature.Tallies) {
		return
	}
	v := h.session.vhost
	own := sessionTally{Action: x.Action, Session: h.session.ID, Purges: x.Purges}
	var others []sessionTally
	var total uint32
	for _, t := range v.Tallies {
		if t.Action == x.Action {
			total += t.Count
		}
		if t.Action == x.Action && (t.Session == own.Session || m.session[t.Session] == nil) {
			own.Count += t.Count
		} else {
			others = append(others, t)
		}
	}
	v.Tallies = append(others[max(len(others)+1-talliesMax, 0):], own)
	m.touch(v)
	if e := m.reply(h, x.Kind(), false); e != nil {
		e.Count = total
	}
}

// tally returns the session's tally, or nil.
func (s *session) tally() *sessionTally {
	for i, t := range slices.Backward(s.vhost.Tallies) {
		if t.Session == s.ID {
			return &s.vhost.Tallies[i]
		}
	}
	return nil
}

// replyRepaired answers a command that has moved or removed some messages, and counts them.
func (m *Machine) replyRepaired(h *channel, kind entry.Kind, name string, done, left int) {
	if t := h.session.tally(); t != nil {
		t.Count += uint32(done)
		m.touch(h.session.vhost)
	}
	m.replyNamed(h, kind, false, name, done, left)
}
