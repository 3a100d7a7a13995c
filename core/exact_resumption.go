package core

import (
	"slices"

	"github.com/understudy-mq/understudy/core/internal/codec"
	"github.com/understudy-mq/understudy/internal/feature"
)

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
	r.Code(&c)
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
