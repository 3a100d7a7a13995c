package wire

import (
	"encoding/binary"
	"errors"
	"fmt"
)

// Types of a frame.
const (
	TypeAMQP = 0
	TypeSASL = 1
)

const headerBytes = 8

// ErrFraming says that octets are no frame: amqp:connection:framing-error.
var ErrFraming = errors.New("framing error")

// Frame is one frame; Body is a view, empty in a sign of life.
type Frame struct {
	Type    byte
	Channel uint16
	Body    []byte
}

// FrameBytes answers how many octets the frame at the start of b takes, 0 while that is not known.
func FrameBytes(b []byte) int {
	if len(b) < 4 {
		return 0
	}
	return int(binary.BigEndian.Uint32(b))
}

// ReadFrame reads a frame of which b is exactly the octets.
func ReadFrame(b []byte) (Frame, error) {
	if len(b) < headerBytes {
		return Frame{}, fmt.Errorf("%w: a frame of %d bytes", ErrFraming, len(b))
	}
	offset := 4 * int(b[4])
	if offset < headerBytes || offset > len(b) {
		return Frame{}, fmt.Errorf("%w: a frame of %d bytes has its data at offset %d", ErrFraming, len(b), offset)
	}
	if b[5] > TypeSASL {
		return Frame{}, fmt.Errorf("%w: a frame of type %d", ErrFraming, b[5])
	}
	return Frame{Type: b[5], Channel: binary.BigEndian.Uint16(b[6:]), Body: b[offset:]}, nil
}

// BeginFrame begins a frame; what it answers for at goes to FinishFrame.
func BeginFrame(dst []byte, kind byte, channel uint16) (_ []byte, at int) {
	return binary.BigEndian.AppendUint16(append(dst, 0, 0, 0, 0, 2, kind), channel), len(dst)
}

// FinishFrame writes the size of a frame, now that all of it is there, but for more octets that the
// caller writes behind it.
func FinishFrame(dst []byte, at, more int) []byte {
	binary.BigEndian.PutUint32(dst[at:], uint32(len(dst)-at+more))
	return dst
}

// AppendFrame encodes a frame with a performative alone.
func AppendFrame(dst []byte, kind byte, channel uint16, x Composite) []byte {
	dst, at := BeginFrame(dst, kind, channel)
	return FinishFrame(Append(dst, x), at, 0)
}
