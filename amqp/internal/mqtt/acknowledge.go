package mqtt

import (
	"math"

	"github.com/understudy-mq/understudy/amqp/internal/mqtt/wire"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/session"
)

const (
	// lookahead is the number of deliveries that the sender may hold beyond the client's window, so
	// that the next delivery does not wait for the last acknowledgement to be replicated.
	lookahead = 128
	// urgentAcks is the number of acknowledgements that are submitted without a batching delay.
	urgentAcks = lookahead / 4
)

// delivery is a message of QoS 1 or 2 that the client has not finished acknowledging.
type delivery struct {
	entry.Attempt           // zero if this connection has sent only a PUBREL
	awaits        wire.Type // Puback, Pubrec or Pubcomp
	shared        bool
	unrecorded    bool // the next report must have the Attempt
}

// packetID derives a delivery's packet id from its tag, which is replicated. Tags jump by 1<<32 at
// a failover. The ids then skip those that an unreplicated delivery may have used.
func packetID(tag uint64) uint16 {
	const skip = 4096
	return uint16((tag-1+tag>>32*skip)%math.MaxUint16 + 1)
}

// prefetch returns the prefetch of a subscription's consumer. A shared one holds nothing back from
// the other clients.
func (r *receiver) prefetch(x *entry.Subscription) uint32 {
	if x.Shared {
		return uint32(r.window)
	}
	return uint32(r.window + lookahead)
}

// acknowledge processes a PUBACK, PUBREC, PUBREL or PUBCOMP.
func (r *receiver) acknowledge(t wire.Type, in *wire.Reader) *wire.Error {
	id := in.ID()
	reason, _ := in.Outcome(wire.OfAck)
	if err := in.End(); err != nil {
		return err
	}
	ref := entry.Ref{Channel: entry.ChannelReliable}
	failed := reason >= wire.Unspecified
	switch d, known := r.advance(t, id, failed); {
	case t == wire.Pubrel:
		r.commands.Do(&entry.Handshake{Ref: ref, Step: entry.PublishReleased, ID: id})
	case t == wire.Pubrec && !failed && d.awaits == wire.Pubcomp: // a repeat, whose PUBREL must not pass the first one
		r.commands.Do(&entry.Handshake{Ref: ref, Step: entry.DeliveryReceived, ID: id})
	case t == wire.Pubrec && !failed && !known:
		r.Outbox().Notify(strayPubrec(id))
	case !known: // a repeat, or for an earlier connection's delivery, which will be sent again
	case t == wire.Pubcomp:
		r.commands.DoLater(&entry.Handshake{Ref: ref, Step: entry.DeliveryCompleted, ID: id})
	case failed:
		r.commands.Settle(ref.Channel, entry.Rejected, false, d.Tag, d.Tag)
	case t == wire.Pubrec:
		r.commands.Do(&entry.Handshake{Ref: ref, Step: entry.DeliveryReceived, ID: id, Tag: d.Tag})
	default:
		r.commands.Settle(ref.Channel, entry.Accepted, false, d.Tag, d.Tag)
		r.acks++
		if d.shared {
			r.acks = urgentAcks
		}
	}
	return nil
}

// advance records an acknowledgement, and returns the delivery that awaited it.
func (r *receiver) advance(t wire.Type, id uint16, failed bool) (d delivery, known bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	switch d = r.inFlight[id]; {
	case t == wire.Pubrel:
		delete(r.unreleased, id)
	case d.awaits != t:
	case t == wire.Pubrec && !failed:
		received := d
		received.awaits = wire.Pubcomp
		r.inFlight[id] = received
	default:
		delete(r.inFlight, id)
		r.wakes = r.wakes || r.stalled
	}
	return d, d.awaits == t
}

// admit reports whether the client's window has room for a delivery, and its packet id is free. If
// so, the delivery no longer counts as unsent.
func (s *sender) admit(e *session.Event) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	_, used := s.inFlight[packetID(e.Tag)]
	s.stalled = used || len(s.inFlight) >= s.window || s.unsent.final
	if !s.stalled {
		s.unsent.take(e)
	}
	return !s.stalled
}

// track records a delivery before the client can acknowledge it.
func (s *sender) track(id uint16, d delivery) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.inFlight == nil {
		s.inFlight = map[uint16]delivery{}
	}
	s.inFlight[id] = d
	if at := s.unsent.latest(id); at >= 0 {
		s.unsent.writing = s.unsent.writing[:at]
	}
}

// answerHandshake sends the PUBREL or PUBCOMP for the reply to an entry.Handshake.
func (s *sender) answerHandshake(e *session.Event) {
	switch id := uint16(e.Count); {
	case entry.HandshakeStep(e.Messages) == entry.DeliveryReceived:
		s.appendAck(wire.Pubrel, id, nil)
	case e.Code == core.CodeNotFound:
		s.appendAck(wire.Pubcomp, id, &wire.Error{Reason: wire.UnknownPacketID})
	default:
		s.appendAck(wire.Pubcomp, id, nil)
	}
}

// answerStrayPubrec sends a PUBREL, unless the packet id may belong to a delivery. The client would
// forget the id, and take the delivery's repeat for a new message.
func (s *sender) answerStrayPubrec(id uint16) {
	s.mu.Lock()
	_, used := s.inFlight[id]
	s.mu.Unlock()
	if !used && s.history.owed <= 0 {
		s.appendAck(wire.Pubrel, id, &wire.Error{Reason: wire.UnknownPacketID})
	}
}

// release finishes a QoS 2 delivery with a PUBREL, as if the client had sent its PUBREC.
func (s *sender) release(tag uint64) {
	id := packetID(tag)
	s.track(id, delivery{awaits: wire.Pubcomp})
	s.Call(func() {
		s.commands.Do(&entry.Handshake{Ref: entry.Ref{Channel: entry.ChannelReliable}, Step: entry.DeliveryReceived, ID: id, Tag: tag})
	})
}

// appendAck encodes a PUBACK, PUBREC, PUBREL or PUBCOMP. Only MQTT 5.0 can report err.
func (s *sender) appendAck(t wire.Type, id uint16, err *wire.Error) {
	if err == nil || s.version < wire.V5 {
		s.buf = append(s.buf, byte(t), 2, byte(id>>8), byte(id))
		return
	}
	s.appendPacket(t, []byte{byte(id >> 8), byte(id), byte(err.Reason)}, s.explanation(err), nil)
}
