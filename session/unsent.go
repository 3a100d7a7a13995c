package session

import (
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/internal/feature"
)

// Writer is an optional interface of an Endpoint that reports its deliveries with Written. Without it, the no-ack
// deliveries that were written last would return to their queues when the attachment ends.
type Writer interface {
	// FinishWriting returns when all written deliveries are reported. With discard, no further delivery is written.
	FinishWriting(discard bool)
}

// startsNoAck reports whether a command can cause no-ack deliveries.
func startsNoAck(cmd entry.Command) bool {
	switch x := cmd.(type) {
	case *entry.Consume:
		return x.NoAck
	case *entry.Get:
		return x.NoAck
	case *entry.Subscribe:
		return x.BestEffort
	}
	return false
}

// TakesNoAck reports whether the client has asked for no-ack deliveries, and is not a sidecar. It is safe from any goroutine.
func (s *Session) TakesNoAck() bool { return s.takesNoAck.Load() && s.exact == nil }

// ReturnsUnsent reports whether a no-ack delivery that the endpoint does not write returns to its queue. It is
// safe from any goroutine.
func (s *Session) ReturnsUnsent() bool {
	return s.exact == nil && feature.UnsentDeliveriesReturn.In(s.group.o.Level(s.home.Group))
}

// Unsent is the last report about a channel that has ended: no delivery after the tag written reaches the socket. It
// may run concurrently with the command methods. If it fails, the session has ended (Endpoint.Closed).
func (s *Session) Unsent(channel uint16, written uint64) {
	if s.ReturnsUnsent() {
		_ = s.submitRelaxed(entry.Append(nil, &entry.Unsent{Ref: s.ref(channel), Written: written}), 1, false)
	}
}

// FinishBestEffort is a command method of a subscriber session that makes the last report about its no-ack deliveries.
// It must also be called after a takeover, when no Detach is logged.
func (s *Session) FinishBestEffort() {
	if s.takesNoAck.Load() {
		s.finishWriting()
		s.Unsent(entry.ChannelBestEffort, 0)
	}
}

// finishWriting must precede the end of the attachment.
func (s *Session) finishWriting() {
	if w, ok := s.endpoint.(Writer); ok && s.TakesNoAck() {
		w.FinishWriting(s.ReturnsUnsent())
	}
}
