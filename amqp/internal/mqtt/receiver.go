package mqtt

import (
	"github.com/understudy-mq/understudy/amqp/internal/mqtt/wire"
	"github.com/understudy-mq/understudy/session"
)

// receiver turns the client's packets into commands.
type receiver struct {
	*connection
	terms
	session *session.Session // nil before the attach
	intake  session.Intake
	bridge  bool
	topics  map[uint16][]byte // by the client's alias
	encoder encoder

	pings unreadPings

	blocked []byte // a PUBLISH that the Intake withholds, and the packets that must not pass it
	acks    int    // acknowledgements since the last urgent submit
	wakes   bool   // the sender gets a wake at the end of the burst
}

// Start implements endpoint.Receiver. The client speaks first.
func (r *receiver) Start() {}

func (r *receiver) packetLimit() int {
	if r.session == nil {
		return r.opts.MQTT.ConnectBytesMax
	}
	return r.opts.MQTT.PacketBytesMax
}

// FrameSize implements endpoint.Receiver.
func (r *receiver) FrameSize(b []byte) (octets, limit int) {
	octets, _, _ = wire.Size(b)
	return octets, min(octets, r.packetLimit())
}

// MayHoldSecret implements endpoint.Receiver.
func (r *receiver) MayHoldSecret([]byte) bool { return r.session == nil }

// Input implements endpoint.Receiver.
func (r *receiver) Input(b []byte) (taken int) {
	r.pings.leaveSocket()
	for taken < len(b) && !r.Ending() {
		rest := b[taken:]
		size, header, err := wire.Size(rest)
		switch {
		case r.session == nil && wire.TypeOf(rest[0]) != wire.Connect:
			err = wire.Errorf(wire.ProtocolError, "the first packet is not a CONNECT: check the client's protocol, port and TLS setting")
		case err != nil:
		case size > r.packetLimit():
			err = wire.Errorf(wire.TooLarge, "a packet has %d bytes, at most %d are allowed: send less, or raise "+
				"mqtt-connect-bytes-max or mqtt-packet-bytes-max", size, r.packetLimit())
		case size == 0 || size > len(rest):
			return taken
		default:
			err = r.packet(rest[:size], header)
		}
		if err != nil {
			r.fail(err)
		}
		taken += size
	}
	return len(b)
}

// packet processes one packet, whose fixed header has so many bytes.
func (r *receiver) packet(b []byte, header int) *wire.Error {
	in := wire.Reader{Rest: b[header:], Version: r.version}
	switch t := wire.TypeOf(b[0]); t {
	case wire.Connect:
		return r.connect(&in)
	case wire.Publish:
		const qosBits = 6
		if confirmed := b[0]&qosBits != 0; r.blocked != nil || r.intake.Withholds(confirmed) {
			if !confirmed {
				r.Status().NoteUnconfirmed()
			}
			r.withhold(b, r.intake.Closing() && !confirmed)
			return nil
		}
		return r.publish(b[0], &in)
	case wire.Puback, wire.Pubrec, wire.Pubrel, wire.Pubcomp:
		// PUBACK and PUBREC settle a delivery. A PUBREL must not pass a repeat of its PUBLISH, which would
		// then count as a new message.
		if t != wire.Pubcomp && r.blocked != nil {
			r.withhold(b, t != wire.Pubrel)
			return nil
		}
		return r.acknowledge(t, &in)
	case wire.Subscribe:
		return r.subscribe(&in)
	case wire.Unsubscribe:
		return r.unsubscribe(&in)
	case wire.Pingreq:
		r.Outbox().Notify(pong{})
		return in.End()
	case wire.Disconnect:
		if r.blocked != nil { // the client awaits no acknowledgements
			r.intake.AdmitLast(r.release)
		}
		if r.finished { // a withheld packet was refused
			return nil
		}
		return r.disconnect(&in)
	}
	const duplicate = 8 // MQTT 3.1 has this flag on any repeated packet
	if r.version == wire.V31 && b[0]&duplicate != 0 {
		b[0] &^= duplicate
		return r.packet(b, header)
	}
	switch wire.Type(b[0]) {
	case wire.Connack, wire.Suback, wire.Unsuback, wire.Pingresp, wire.Auth:
		return wire.Errorf(wire.ProtocolError, "a client must not send a packet that starts with 0x%02x", b[0])
	}
	return wire.Errorf(wire.Malformed, "a packet starts with 0x%02x, which has a reserved type or invalid flags", b[0])
}

// fail closes the connection with an error.
func (r *receiver) fail(err *wire.Error) {
	r.Status().Closing.Store(true)
	r.Outbox().Notify(err)
	r.finished = true
}

// withhold buffers a packet. With admits it then processes all buffered packets, if the Intake has room
// for them. Pings are still read until the Intake is full.
func (r *receiver) withhold(packet []byte, admits bool) {
	r.blocked = append(r.blocked, packet...)
	r.intake.Withhold(len(packet))
	r.Status().Blocked.Store(true)
	if admits {
		r.intake.Admit(r.release)
	}
}

// release processes the withheld packets as if they had just arrived.
func (r *receiver) release() { r.Input(r.takeBlocked()) }

// FlowChanged implements endpoint.Receiver.
func (r *receiver) FlowChanged() {
	if r.blocked == nil {
		return
	}
	if _, blocked := r.intake.Blocked(); !blocked {
		r.release()
	} else if r.intake.AwaitsRoom() {
		r.intake.Admit(r.release)
	}
}

func (r *receiver) takeBlocked() []byte {
	packets := r.blocked
	r.blocked = nil
	r.intake.Release(len(packets))
	r.Status().Blocked.Store(false)
	return packets
}

// Full implements endpoint.Receiver.
func (r *receiver) Full() bool {
	full := r.intake.Full()
	if !full {
		r.pings.stop()
	}
	return full
}

// Finished implements endpoint.Receiver.
func (r *receiver) Finished() bool { return r.finished }

// Flush implements endpoint.Receiver.
func (r *receiver) Flush() error {
	r.pings.leaveSocket()
	if r.wakes {
		r.wakes = false
		r.Outbox().Notify(wake{})
	}
	if r.session == nil {
		return nil
	}
	if err := r.commands.Flush(); err != nil || r.acks < urgentAcks {
		return err
	}
	r.acks = 0
	return r.session.Flush()
}

// Leave implements endpoint.Receiver. It detaches at once, so that the will does not wait for the
// socket to close.
func (r *receiver) Leave() {
	r.pings.stop()
	r.takeBlocked()
	if r.session != nil {
		r.endDeliveries()
		r.session.Detach()
	}
}
