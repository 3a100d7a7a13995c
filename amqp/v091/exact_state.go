package v091

import (
	"github.com/understudy-mq/understudy/amqp/internal/exact"
	"github.com/understudy-mq/understudy/amqp/v091/wire"
	"github.com/understudy-mq/understudy/session"
)

// This file has the state that passes from one connection of an exact session to the next. Another version
// may read it, so fields can only be appended. An offset counts the bytes of the client's input.

// progress says which input the commands in the log complete. The state machine stores it.
type progress struct {
	read    uint64 // the end of the frames that this connection has read
	taken   uint64 // the end of the frames that any connection has read; all but the gaps are complete
	gaps    []gap
	closing bool        // a frame was a connection error
	early   earlyAnswer // the last one, until the client has reported it
	pieces  []keptPieces
}

// gap says that a channel's frames from an offset on are withheld, or belong to an incomplete message.
type gap struct {
	channel uint16
	from    uint64
}

// earlyAnswer is a reply that did not wait for the log. All requests from the offset from up to the offset to
// were answered so, and this reply is for the last.
type earlyAnswer struct {
	from, to uint64
	reply    *session.Event
}

func (p *progress) code(c *exact.Coder) {
	hasEarly := p.early.reply != nil
	c.Numbers(&p.read, &p.taken)
	c.Flags(&p.closing, &hasEarly)
	exact.List(c, &p.gaps, func(g *gap) {
		exact.Small(c, &g.channel)
		c.Numbers(&g.from)
	})
	if hasEarly {
		p.early.code(c)
	}
	c.Tail(func() { exact.List(c, &p.pieces, func(k *keptPieces) { k.code(c) }) })
}

func (a *earlyAnswer) code(c *exact.Coder) {
	if c.Decoding {
		a.reply = new(session.Event)
	}
	e := a.reply
	c.Numbers(&a.from, &a.to)
	exact.Small(c, &e.Kind)
	exact.Small(c, &e.Command)
	exact.Small(c, &e.Channel)
	exact.Small(c, &e.Messages)
	exact.Small(c, &e.Consumers)
	c.Text(&e.Name)
}

// stored returns the offset before which all input is complete.
func (p *progress) stored() uint64 {
	offset := p.read
	for _, g := range p.gaps {
		offset = min(offset, g.from)
	}
	return offset
}

// connectionMemo is the sender's state that the client keeps under key 0.
type connectionMemo struct {
	needed    uint64 // the last effect that the client has seen, and that cannot be redone
	earlyFrom uint64 // of the last earlyAnswer
	topology  uint64 // for entry.Redo
	blocked   bool
	gated     bool // the last submit could not be answered early, as with a synchronous standby
}

func (m *connectionMemo) code(c *exact.Coder) {
	c.Numbers(&m.needed, &m.earlyFrom)
	c.Flags(&m.blocked, &m.gated)
	c.Tail(func() { c.Numbers(&m.topology) })
}

// code codes the sender's state that the client keeps under the channel's number. streams is from
// endpoint.Readers.Save.
func (h *outChannel) code(c *exact.Coder, streams *[]byte) {
	c.Numbers(&h.confirmed, &h.sent)
	c.Flags(&h.muted)
	c.Bytes(streams)
}

// code codes the data of an entry.Echo.
func (w *wanted) code(c *exact.Coder) {
	var method []byte
	if w.method != nil {
		method = w.method.Append(nil)
	}
	exact.Small(c, &w.purpose)
	c.Text(&w.source)
	c.Text(&w.queue)
	c.Bytes(&method)
	if id, args, ok := wire.SplitMethod(method); ok && c.Decoding {
		w.method = wire.New(id)
		c.Failed = w.method == nil || w.method.Decode(args) != nil
	}
}
