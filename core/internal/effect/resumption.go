package effect

import (
	"github.com/understudy-mq/understudy/core/internal/codec"
)

// Resumption is the state from which a node continues the connection of an exact session.
type Resumption struct {
	Received     uint64 // the effects after this one follow the EffectAttached
	Last         uint64 // the last of those effects
	Progress     []byte // from the last entry.Advance
	AnswersEarly bool   // as in EffectAdvanced
	Channels     []ResumedChannel

	// These are set only for a leased session (entry.AttachLeased).
	Leased   bool
	Named    bool   // it has the requested name
	Released bool   // its lease has ended while it held something
	Number   uint64 // the client's value for entry.AttachExact.Session
}

// ResumedChannel is a channel that its client has not closed.
type ResumedChannel struct {
	Number      uint16
	Failed      bool
	Confirm     bool
	Tx          bool
	Uncommitted bool   // the open transaction has a settlement
	Prefetch    uint32 // the latest count, of either kind
	LastQueue   string
	Consumers   []ResumedConsumer
}

// ResumedConsumer is a consumer of a ResumedChannel.
type ResumedConsumer struct {
	Tag, Queue string
	// The last promotion has skipped a stream's offsets from SkippedFrom up to SkippedTo. Both are 0 if the
	// client knows that promotion.
	SkippedFrom, SkippedTo uint64
}

// Resumption returns the contents of an exact session's EffectAttached.
func (e *Effect) Resumption() *Resumption {
	r := new(Resumption)
	r.Code(&codec.Coder{Buf: e.Record})
	return r
}

// Code encodes or decodes a Resumption.
func (r *Resumption) Code(c *codec.Coder) {
	c.U64(&r.Received)
	c.U64(&r.Last)
	c.Bytes(&r.Progress)
	c.Bool(&r.AnswersEarly)
	codec.Each(c, &r.Channels, func(h *ResumedChannel) {
		c.U16(&h.Number)
		c.Bools(&h.Failed, &h.Confirm, &h.Tx, &h.Uncommitted)
		c.U32(&h.Prefetch)
		c.Text(&h.LastQueue)
		codec.Each(c, &h.Consumers, func(x *ResumedConsumer) {
			c.Text(&x.Tag)
			c.Text(&x.Queue)
			c.U64(&x.SkippedFrom)
			c.U64(&x.SkippedTo)
		})
	})
	if c.Tail(r.Leased) {
		c.Bools(&r.Leased, &r.Named, &r.Released)
		c.U64(&r.Number)
	}
}
