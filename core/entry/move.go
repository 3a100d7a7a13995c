package entry

import (
	"encoding/binary"
	"fmt"
)

// Kinds of feature level 2.
const (
	KindMove Kind = iota + KindCredit + 8
	KindQueuePause
)

type (
	// Move has ready messages of a queue enter another one of its vhost, each in one step and with a
	// new number. Those that the queue has no more are passed over, so that the same command may come
	// twice. Its reply says how many have moved, and by Consumers how many the other queue has no room
	// for.
	Move struct {
		Ref
		Queue, To string
		Messages  []byte // a run of AppendMoved
	}
	// QueuePause has a queue hand out nothing, or go on. All else goes on: it takes messages, they
	// expire, deliveries are settled.
	QueuePause struct {
		Ref
		Name   string
		Paused bool
	}
)

// Kind implements Command.
func (*Move) Kind() Kind       { return KindMove }
func (*QueuePause) Kind() Kind { return KindQueuePause }

func (x *Move) code(c *coder) {
	x.Ref.code(c)
	c.str(&x.Queue)
	c.str(&x.To)
	c.bytes(&x.Messages)
}

func (x *QueuePause) code(c *coder) {
	x.Ref.code(c)
	c.str(&x.Name)
	c.boolean(&x.Paused)
}

// AppendMoved adds a message to Move.Messages. head is its record without a body, as far as routing
// and queues go by it: the message is from then on as it was published, but for its deaths. Empty,
// it stays as it is; that is for dead letters alone.
func AppendMoved(dst []byte, number uint64, head []byte) []byte {
	dst = binary.AppendUvarint(dst, number)
	dst = binary.AppendUvarint(dst, uint64(len(head)))
	return append(dst, head...)
}

// NextMoved reads the first message of a run.
func NextMoved(b []byte) (number uint64, head, rest []byte, err error) {
	number, n := binary.Uvarint(b)
	if n > 0 {
		size, m := binary.Uvarint(b[n:])
		if at := n + max(m, 0); m > 0 && size <= uint64(len(b)-at) {
			return number, b[at : at+int(size)], b[at+int(size):], nil
		}
	}
	return 0, nil, nil, fmt.Errorf("%w: invalid list of messages to move", ErrMalformed)
}
