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

// ErrFraming means that a frame is malformed (amqp:connection:framing-error).
var ErrFraming = errors.New("framing error")

// Frame is one frame. Body points into the input, and is empty in a heartbeat.
type Frame struct {
	Type    byte
	Channel uint16
	Body    []byte
}

// FrameBytes returns how many octets the frame at the start of b takes, 0 while that is not known.
func FrameBytes(b []byte) int {
	if len(b) < 4 {
		return 0
	}
	return int(binary.BigEndian.Uint32(b))
}

// ReadFrame parses b, which must be exactly one frame.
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

// BeginFrame appends a frame header. Pass the returned offset at to FinishFrame.
func BeginFrame(dst []byte, kind byte, channel uint16) (_ []byte, at int) {
	return binary.BigEndian.AppendUint16(append(dst, 0, 0, 0, 0, 2, kind), channel), len(dst)
}

// FinishFrame sets the size of the frame that starts at offset at. more is the number of payload
// bytes that the caller writes after dst.
func FinishFrame(dst []byte, at, more int) []byte {
	binary.BigEndian.PutUint32(dst[at:], uint32(len(dst)-at+more))
	return dst
}

// AppendFrame encodes a frame with a performative and no payload.
func AppendFrame(dst []byte, kind byte, channel uint16, x Composite) []byte {
	dst, at := BeginFrame(dst, kind, channel)
	return FinishFrame(Append(dst, x), at, 0)
}
