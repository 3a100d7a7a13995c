package wire

import "encoding/binary"

// Message is the content of a PUBLISH, or a will.
type Message struct {
	QoS               byte
	Retain, Duplicate bool
	ID                uint16 // 0 at QoS 0
	Topic             []byte
	Properties        Properties
	Payload           []byte
}

// The flags in the first byte of a PUBLISH.
const (
	flagRetain    = 1
	qosShift      = 1
	flagDuplicate = 8
)

// Publish decodes a PUBLISH that starts with the byte first. The topic may be empty.
func (r *Reader) Publish(first byte, m *Message) {
	*m = Message{QoS: first >> qosShift & 3, Retain: first&flagRetain != 0, Duplicate: first&flagDuplicate != 0, Topic: r.Text()}
	if m.QoS > 2 {
		r.Fail(Malformed, "a PUBLISH has QoS 3")
	}
	if m.QoS > 0 {
		m.ID = r.ID()
	}
	m.Properties = r.Properties(OfMessage | 1<<Alias)
	m.Payload = r.take(len(r.Rest))
}

func (m *Message) remaining(v Version, payloadBytes int) int {
	return 2 + len(m.Topic) + 2*int(min(m.QoS, 1)) + m.Properties.Size(v) + payloadBytes
}

// Size returns the size of the PUBLISH with a payload of so many bytes.
func (m *Message) Size(v Version, payloadBytes int) int {
	n := m.remaining(v, payloadBytes)
	return 1 + VarintSize(n) + n
}

// AppendHead appends a PUBLISH without its payload, which the caller appends.
func (m *Message) AppendHead(dst []byte, v Version, payloadBytes int) []byte {
	first := Publish | Type(m.QoS<<qosShift)
	if m.Retain {
		first |= flagRetain
	}
	if m.Duplicate {
		first |= flagDuplicate
	}
	dst = AppendBytes(AppendHeader(dst, first, m.remaining(v, payloadBytes)), m.Topic)
	if m.QoS > 0 {
		dst = binary.BigEndian.AppendUint16(dst, m.ID)
	}
	return m.Properties.Append(dst, v)
}

// Outcome decodes the optional reason code and properties that end an acknowledgement or a
// DISCONNECT.
func (r *Reader) Outcome(allowed PropertySet) (reason Reason, list Properties) {
	if r.Version == V5 && len(r.Rest) > 0 {
		reason = Reason(r.Byte())
	}
	if len(r.Rest) > 0 {
		list = r.Properties(allowed)
	}
	return reason, list
}
