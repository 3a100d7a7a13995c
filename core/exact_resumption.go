package core

import (
	"slices"

	"github.com/understudy-mq/understudy/core/internal/codec"
	"github.com/understudy-mq/understudy/internal/feature"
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
	r.code(&codec.Coder{Buf: e.Record})
	return r
}

func (r *Resumption) code(c *codec.Coder) {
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

// encodeResumption describes a session. promoted says that its client comes from an older generation.
func (m *Machine) encodeResumption(s *session, received uint64, promoted bool) []byte {
	t := s.transcript
	r := Resumption{
		Received: received, Last: t.Last, Progress: t.Progress, AnswersEarly: m.answersEarly(s),
		Leased: t.Leased, Named: s.parks(), Released: t.Released, Number: s.ID,
	}
	if s.parks() && t.Group == m.group {
		r.Number = t.Number
	}
	for _, h := range s.channels {
		if h.Parked || h.Closed {
			continue
		}
		x := ResumedChannel{
			Number: h.Number, Failed: h.Dead, Confirm: h.Confirm, Tx: h.Tx, Uncommitted: len(h.Settled) > 0,
			Prefetch: max(h.Prefetch, h.Limit), LastQueue: h.LastQueue,
		}
		for _, c := range h.consumers {
			if c.Claim {
				continue
			}
			consumer := ResumedConsumer{Tag: c.Tag, Queue: c.queue.Name}
			if promoted && c.queue.stream != nil {
				consumer.SkippedFrom, consumer.SkippedTo = c.queue.stream.lastJump(&m.context)
			}
			x.Consumers = append(x.Consumers, consumer)
		}
		r.Channels = append(r.Channels, x)
	}
	c := codec.Coder{Encoding: true}
	r.code(&c)
	m.steps += len(c.Buf) / 8
	return c.Buf
}

// lastJump returns the offsets that the last promotion has skipped in a stream. A segment lasts at least a
// second, and a session soon expires, so only the newest segments are searched.
func (s *streamState) lastJump(cx *context) (from, to uint64) {
	const searched = 64
	cx.steps += searched
	to = s.First
	for _, x := range slices.Backward(s.closed[max(len(s.closed)-searched, 0):]) {
		if x.Next != to {
			return x.Next, to
		}
		to = x.First
	}
	if to < gapWide && cx.has(feature.KeptOffsets) { // the offsets have never jumped
		return 0, 0
	}
	return to - min(to, gapWide), to
}
