package entry

import "encoding/binary"

// KindBrowse needs feature.ClientIdentity.
const KindBrowse Kind = 150

// Browse asks for a page of a queue's ready messages in delivery order, and changes nothing. The
// answer is a core.EffectBrowsed for each message and then a reply.
type Browse struct {
	Ref
	Queue string
	After Cursor
	Count uint32 // 0 only checks that the queue can be browsed
}

// Kind implements Command.
func (*Browse) Kind() Kind { return KindBrowse }

func (x *Browse) code(c *coder) {
	x.Ref.code(c)
	c.str(&x.Queue)
	c.bytes((*[]byte)(&x.After))
	c.u32(&x.Count)
}

// Cursor holds the number of the last message that a browser has seen in each lane of a queue, in
// eight bytes a lane. The empty cursor is the start of the queue.
type Cursor []byte

// Last returns the number of the last message seen in a lane, or 0.
func (c Cursor) Last(lane int) uint64 {
	if len(c) < 8*(lane+1) {
		return 0
	}
	return binary.BigEndian.Uint64(c[8*lane:])
}

// Advance records a message as the last one seen in its lane.
func (c *Cursor) Advance(lane int, number uint64) {
	*c = append(*c, make([]byte, max(8*(lane+1)-len(*c), 0))...)
	binary.BigEndian.PutUint64((*c)[8*lane:], number)
}
