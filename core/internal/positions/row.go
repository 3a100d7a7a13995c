package positions

import "github.com/understudy-mq/understudy/core/internal/codec"

// The limits of a stream's positions.
const (
	Max       = 4096
	NameBytes = 255
)

// Place is a stream consumer's start: the first message at or after Offset that did not arrive before NotBefore.
type Place struct {
	Offset    uint64
	NotBefore int64 // Unix ms, 0 for any
}

// Row is a position. Its stamps are Unix ms.
type Row struct {
	Vhost, Queue uint32
	Name         string
	Place
	Moved int64 // the stamp of the last change of Place, or of its reader

	// Active is the consumer that has the turn, or 0. If Until is not 0, that consumer is cancelled, and may still
	// acknowledge messages until that stamp.
	Active uint32
	Until  int64

	Missed   uint64 // the messages that were deleted before a reader got them
	MissedAt int64

	// These are set for a position of a session. Reader is its last reader.
	Reader
	EndedBy uint64 // the connection that has ended that reader, or 0 if it was lost
}

// Code encodes or decodes the row.
func (p *Row) Code(c *codec.Coder) {
	c.U32(&p.Vhost)
	c.U32(&p.Queue)
	c.Text(&p.Name)
	c.U64(&p.Offset)
	c.I64(&p.NotBefore)
	c.I64(&p.Moved)
	c.U32(&p.Active)
	c.I64(&p.Until)
	c.U64(&p.Missed)
	c.I64(&p.MissedAt)
	if c.Tail(p.Reader != Reader{}) {
		c.U64(&p.User)
		c.U64(&p.Start)
		c.U64(&p.Filter)
		c.U64(&p.Tag)
		c.Bools(&p.Fixed, &p.Counts)
		c.U64(&p.EndedBy)
	}
}

// Behind returns how many deleted messages precede the first offset of a stream. Offsets jump by gap at a promotion.
func (p *Row) Behind(first, gap uint64) uint64 {
	if p.Offset >= first {
		return 0
	}
	return (first - p.Offset) % gap
}

// Overtake moves the position to the first offset of its stream, and counts the messages that its reader has missed.
func (p *Row) Overtake(first, missed uint64, stamp int64) {
	p.Offset = max(p.Offset, first)
	if missed > 0 {
		p.Missed += missed
		p.MissedAt = stamp
	}
}
