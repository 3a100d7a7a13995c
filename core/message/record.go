package message

import (
	"encoding/binary"
	"errors"
	"math/bits"
)

// Loc is a record's location in this node's log: the Raft index of its entry (40 bits) and the
// offset in the entry's data (24 bits). It is never part of the replicated state.
type Loc uint64

// NewLoc makes a Loc.
func NewLoc(index uint64, offset int) Loc { return Loc(index<<24 | uint64(offset)) }

// Index is the raft index of the entry.
func (l Loc) Index() uint64 { return uint64(l) >> 24 }

// Offset is the place in the entry's data, in bytes.
func (l Loc) Offset() int { return int(l & (1<<24 - 1)) }

// Form tells the protocol that a record's properties and body are written in.
type Form uint8

// The forms. Every form has AMQP 0-9-1 properties in wire format: the flags and property list of a
// content header. For an AMQP 1.0 message they are derived from its sections, so that routing and
// listings read one format. The original sections are kept for 1.0 consumers.
const (
	FormAMQP091 Form = 1
	// FormData is an AMQP 1.0 message whose body is a single data section, without a footer. Body is
	// the data, and Sections all bytes before it. Concatenated, they are the original message.
	FormData Form = 2
	// FormSections is an AMQP 1.0 message with a footer, or whose body is not a single data section.
	// Sections and Body concatenated are the original message; only parsing Sections shows which part
	// each has.
	FormSections Form = 3
)

// ErrRecord means that a record cannot be decoded.
var ErrRecord = errors.New("malformed message record")

// Record is a message's content. Byte fields are views.
type Record struct {
	Form       Form
	Exchange   []byte // at most 255 bytes
	RoutingKey []byte // at most 255 bytes
	Properties []byte
	Sections   []byte // the AMQP 1.0 sections before the body; empty in FormAMQP091
	BodySize   uint64 // of the whole body, earlier pieces included
	Body       []byte // the whole body, or the last piece of a large one
}

// AppendRecord encodes a record without its body. The caller appends the body, or the last piece of
// a large one.
func AppendRecord(dst []byte, r *Record) []byte {
	dst = append(dst, byte(r.Form), byte(len(r.Exchange)))
	dst = append(dst, r.Exchange...)
	dst = append(dst, byte(len(r.RoutingKey)))
	dst = append(dst, r.RoutingKey...)
	dst = binary.AppendUvarint(dst, uint64(len(r.Properties)))
	dst = append(dst, r.Properties...)
	if r.Form > FormAMQP091 {
		dst = binary.AppendUvarint(dst, uint64(len(r.Sections)))
		dst = append(dst, r.Sections...)
	}
	return binary.AppendUvarint(dst, r.BodySize)
}

// RecordBytes returns the length of the encoded record, including r.Body.
func RecordBytes(r *Record) int {
	sections := 0
	if r.Form > FormAMQP091 {
		sections = uvarintBytes(uint64(len(r.Sections))) + len(r.Sections)
	}
	return sections + 3 + len(r.Exchange) + len(r.RoutingKey) + uvarintBytes(uint64(len(r.Properties))) + len(r.Properties) +
		uvarintBytes(r.BodySize) + len(r.Body)
}

func uvarintBytes(v uint64) int { return (bits.Len64(v|1) + 6) / 7 }

// ParseRecord reads a record; r's fields are views into b.
func ParseRecord(b []byte, r *Record) error {
	if len(b) < 2 {
		return ErrRecord
	}
	r.Form = Form(b[0])
	b = b[1:]
	var ok bool
	if r.Exchange, b, ok = short(b); !ok {
		return ErrRecord
	}
	if r.RoutingKey, b, ok = short(b); !ok {
		return ErrRecord
	}
	if r.Properties, b, ok = long(b); !ok {
		return ErrRecord
	}
	if r.Sections = nil; r.Form > FormAMQP091 {
		if r.Sections, b, ok = long(b); !ok {
			return ErrRecord
		}
	}
	size, w := binary.Uvarint(b)
	if w <= 0 {
		return ErrRecord
	}
	r.BodySize = size
	r.Body = b[w:]
	return nil
}

func long(b []byte) (s, rest []byte, ok bool) {
	if len(b) > 0 && b[0] < 0x80 {
		return short(b)
	}
	n, w := binary.Uvarint(b)
	if w <= 0 || n > uint64(len(b)-w) {
		return nil, nil, false
	}
	return b[w : w+int(n)], b[w+int(n):], true
}

func short(b []byte) (s, rest []byte, ok bool) {
	if len(b) == 0 || len(b)-1 < int(b[0]) {
		return nil, nil, false
	}
	n := 1 + int(b[0])
	return b[1:n], b[n:], true
}

// Part locates one part of a large message body that is stored in several parts.
type Part struct {
	Loc  Loc
	Size uint32 // bytes
}

// Numbered is a record with its offset in a stream.
type Numbered struct {
	Offset uint64
	Record []byte
	// Skipped is 0, unless a reader with filter keys has skipped this many consecutive messages, of which the last has
	// Offset. There is then no Record.
	Skipped uint64
}

// HeaderOffset is the header that carries a message's offset in its stream.
const HeaderOffset = "x-stream-offset"

// HeaderReceived is the header with the time at which the broker received a message, in Unix
// milliseconds.
const HeaderReceived = "timestamp_in_ms"

// ErrStreamOver is returned to the readers of a deleted stream.
var ErrStreamOver = errors.New("the stream was deleted")
