package wire

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math"
	"math/bits"
	"unicode/utf8"
)

// Version is the protocol level of a CONNECT.
type Version byte

// The supported versions.
const (
	V31 Version = 3 + iota
	V311
	V5
)

// Type is a packet's first byte. For Publish it excludes the flags.
type Type byte

// The types of packet.
const (
	Connect     Type = 0x10
	Connack     Type = 0x20
	Publish     Type = 0x30
	Puback      Type = 0x40
	Pubrec      Type = 0x50
	Pubrel      Type = 0x62
	Pubcomp     Type = 0x70
	Subscribe   Type = 0x82
	Suback      Type = 0x90
	Unsubscribe Type = 0xa2
	Unsuback    Type = 0xb0
	Pingreq     Type = 0xc0
	Pingresp    Type = 0xd0
	Disconnect  Type = 0xe0
	Auth        Type = 0xf0
)

// TypeOf returns the type of a packet that starts with a byte.
func TypeOf(first byte) Type {
	if Type(first&0xf0) == Publish {
		return Publish
	}
	return Type(first)
}

// Reason is a reason code of MQTT 5.0.
type Reason byte

// The reason codes that the broker uses. Those from Unspecified on are failures.
const (
	Success                Reason = 0x00
	NoSubscription         Reason = 0x11
	Unspecified            Reason = 0x80
	Malformed              Reason = 0x81
	ProtocolError          Reason = 0x82
	ImplementationError    Reason = 0x83
	UnsupportedVersion     Reason = 0x84
	InvalidClientID        Reason = 0x85
	BadLogin               Reason = 0x86
	NotAuthorized          Reason = 0x87
	Unavailable            Reason = 0x88
	ShuttingDown           Reason = 0x8b
	BadAuthMethod          Reason = 0x8c
	TakenOver              Reason = 0x8e
	InvalidFilter          Reason = 0x8f
	InvalidTopic           Reason = 0x90
	UnknownPacketID        Reason = 0x92
	ReceiveMaximumExceeded Reason = 0x93
	InvalidAlias           Reason = 0x94
	TooLarge               Reason = 0x95
	QuotaExceeded          Reason = 0x97
	Administrative         Reason = 0x98
	UseAnotherServer       Reason = 0x9c
	ConnectTimeExceeded    Reason = 0xa0
)

// ReturnCode returns the equivalent of a CONNACK's reason code before MQTT 5.0. ok is false if
// those versions close the connection without a CONNACK.
func (r Reason) ReturnCode() (code byte, ok bool) {
	switch r {
	case Malformed, ProtocolError, TooLarge, InvalidTopic:
		return 0, false
	case UnsupportedVersion:
		return 1, true
	case InvalidClientID:
		return 2, true
	case BadLogin:
		return 4, true
	case NotAuthorized, QuotaExceeded:
		return 5, true
	}
	return 3, true
}

// Error is a failure to report to the client.
type Error struct {
	Reason Reason
	Text   string
}

func (e *Error) Error() string { return e.Text }

// Errorf returns an Error with a formatted text.
func Errorf(reason Reason, format string, args ...any) *Error {
	return &Error{reason, fmt.Sprintf(format, args...)}
}

// varintBytes is the longest encoding of a variable byte integer.
const varintBytes = 4

// LargestPacket is the size of the largest packet that the protocol can express.
const LargestPacket = 1<<28 + varintBytes

// Size returns the sizes of the packet at the start of b and of its fixed header. Both are 0 if b
// is too short to tell.
func Size(b []byte) (size, header int, err *Error) {
	if len(b) < 2 {
		return 0, 0, nil
	}
	remaining, n := binary.Uvarint(b[1:min(len(b), 1+varintBytes)])
	switch {
	case n > 0:
		return 1 + n + int(remaining), 1 + n, nil
	case len(b) > varintBytes:
		return 0, 0, Errorf(Malformed, "the packet's length has more than four bytes")
	}
	return 0, 0, nil
}

// VarintSize returns the encoded size of a variable byte integer.
func VarintSize(n int) int { return (bits.Len(uint(n)|1) + 6) / 7 }

// AppendHeader appends a fixed header for so many further bytes.
func AppendHeader(dst []byte, t Type, remaining int) []byte {
	return binary.AppendUvarint(append(dst, byte(t)), uint64(remaining))
}

// AppendBytes appends a string or binary data of at most 65,535 bytes.
func AppendBytes[T ~string | ~[]byte](dst []byte, b T) []byte {
	return append(binary.BigEndian.AppendUint16(dst, uint16(len(b))), b...)
}

// IsText reports whether b can be sent as a string.
func IsText(b []byte) bool {
	return len(b) <= math.MaxUint16 && utf8.Valid(b) && bytes.IndexByte(b, 0) < 0
}

// IsTopic reports whether a string is a valid topic name.
func IsTopic(b []byte) bool {
	return len(b) > 0 && bytes.IndexByte(b, '+') < 0 && bytes.IndexByte(b, '#') < 0
}

// Reader decodes the fields of a packet. After an error it returns zero values.
type Reader struct {
	Rest    []byte
	Version Version
	Err     *Error
}

// Fail records an error, unless there is an earlier one.
func (r *Reader) Fail(reason Reason, format string, args ...any) {
	if r.Err == nil {
		r.Err = Errorf(reason, format, args...)
	}
	r.Rest = nil
}

// End returns the first error, or an error if bytes are left.
func (r *Reader) End() *Error {
	if len(r.Rest) > 0 {
		r.Fail(Malformed, "the packet has %d bytes after its last field", len(r.Rest))
	}
	return r.Err
}

func (r *Reader) take(n int) []byte {
	if n > len(r.Rest) {
		r.Fail(Malformed, "the packet ends within a field")
		return nil
	}
	b := r.Rest[:n:n]
	r.Rest = r.Rest[n:]
	return b
}

// Uint decodes a big-endian integer of width bytes.
func (r *Reader) Uint(width int) (n uint64) {
	for _, b := range r.take(width) {
		n = n<<8 | uint64(b)
	}
	return n
}

// Byte decodes one byte.
func (r *Reader) Byte() byte { return byte(r.Uint(1)) }

// ID decodes a packet id.
func (r *Reader) ID() uint16 {
	id := uint16(r.Uint(2))
	if id == 0 {
		r.Fail(ProtocolError, "the packet id is 0")
	}
	return id
}

func (r *Reader) varint() uint64 {
	n, width := binary.Uvarint(r.Rest[:min(len(r.Rest), varintBytes)])
	if width == 0 {
		r.Fail(Malformed, "a variable byte integer is incomplete or too long")
	}
	r.take(width)
	return n
}

// Bytes decodes binary data.
func (r *Reader) Bytes() []byte { return r.take(int(r.Uint(2))) }

// Text decodes a string.
func (r *Reader) Text() []byte {
	b := r.Bytes()
	if !IsText(b) {
		r.Fail(Malformed, "a string has invalid UTF-8 or a null character")
		return nil
	}
	return b
}
