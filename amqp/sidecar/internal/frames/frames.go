package frames

import (
	"encoding/binary"
	"iter"

	"github.com/understudy-mq/understudy/amqp/v091/wire"
)

// PayloadBytes is more than the payload of any frame that a node sends or accepts.
const PayloadBytes = 192 << 20

// Frame is a frame with its encoding.
type Frame struct {
	wire.Frame
	Raw []byte
}

// Parse reads the frame at the start of b, and reports whether it is complete.
func (f *Frame) Parse(b []byte, payloadMax uint32) (bool, error) {
	n, err := wire.Parse(b, payloadMax, &f.Frame)
	f.Raw = b[:n]
	return n > 0, err
}

// First returns the frame at the start of b, which has been parsed or encoded before.
func First(b []byte) (f Frame) {
	_, _ = f.Parse(b, PayloadBytes)
	return f
}

// Of yields the complete frames at the start of b, with their positions. Each is valid until the next.
func Of(b []byte) iter.Seq2[int, *Frame] {
	return func(yield func(int, *Frame) bool) {
		var f Frame
		for at := 0; ; at += len(f.Raw) {
			if complete, _ := f.Parse(b[at:], PayloadBytes); !complete || !yield(at, &f) {
				return
			}
		}
	}
}

// ID returns the id of a method, and 0 for any other frame.
func (f *Frame) ID() wire.ID {
	if f.Type != wire.FrameMethod {
		return 0
	}
	id, _, _ := wire.SplitMethod(f.Payload)
	return id
}

// Method is ID for a frame on channel 0, and returns 0 for any other.
func (f *Frame) Method() wire.ID {
	if f.Channel != 0 {
		return 0
	}
	return f.ID()
}

// Arguments returns those of a frame whose ID is not 0.
func (f *Frame) Arguments() []byte { return f.Payload[4:] }

// Decode reports whether the frame is a well-formed m on channel 0, and reads it.
func (f *Frame) Decode(m wire.Method) bool {
	return f.Method() == m.ID() && m.Decode(f.Arguments()) == nil
}

// BodySize returns the size that a content header announces.
func (f *Frame) BodySize() uint64 {
	const sizeAt = 4
	if len(f.Payload) < sizeAt+8 {
		return 0
	}
	return binary.BigEndian.Uint64(f.Payload[sizeAt:])
}
