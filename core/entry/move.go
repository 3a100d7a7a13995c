package entry

import (
	"encoding/binary"
	"fmt"
)

// The kinds of Move and QueuePause.
const (
	KindMove Kind = iota + KindCredit + 8
	KindQueuePause
)

type (
	// Move transfers ready messages and waiting dead letters to another queue of the vhost, each atomically and with a
	// new number. Messages that have left the queue are skipped, so the command is safe to repeat. In the
	// reply, Messages counts those moved, and Consumers those for which the destination had no room.
	Move struct {
		Ref
		Queue, To string
		Messages  []byte // built with AppendMoved
	}
	// QueuePause suspends or resumes a queue's deliveries. Publishing, expiry and settlement continue.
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

// AppendMoved adds a message to Move.Messages. head is the routing part of its record
// (core.MessageInfo.HeadFor), which restores the message as it was published, apart from its dead-letter
// history. Only a dead letter may have an empty head, which leaves it unchanged.
func AppendMoved(dst []byte, number uint64, head []byte) []byte {
	dst = binary.AppendUvarint(dst, number)
	dst = binary.AppendUvarint(dst, uint64(len(head)))
	return append(dst, head...)
}

// NextMoved decodes the first message of Move.Messages.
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
