package entry

// KindProgress needs feature.Streams.
const KindProgress = KindLetterRead + 1

// Progress records that the stream consumer Tag has settled all messages before Offset. Its node
// submits it periodically, so that a named session's consumer can resume there on any node.
type Progress struct {
	Ref
	Tag    string
	Offset uint64
}

// Kind implements Command.
func (*Progress) Kind() Kind { return KindProgress }

func (x *Progress) code(c *coder) {
	x.Ref.code(c)
	c.str(&x.Tag)
	c.u64(&x.Offset)
}

// These kinds need feature.StreamPositions.
const (
	KindReaderNote  Kind = 253
	KindPositionSet Kind = 254
)

// ReaderNote says what a stream's consumer has done since its last note.
type ReaderNote struct {
	Ref
	Tag                                string
	Delivered, DeliveredNoAck, Settled uint32
	Missed                             uint64 // messages that were deleted before it got to them

	// Turn and Queue, from the consumer's EffectReading, replace Tag, because a cancelled consumer's tag can be reused.
	// Offset is then as in Progress, and Last passes the turn on.
	Turn, Queue uint32
	Offset      uint64
	Last        bool
}

// Kind implements Command.
func (*ReaderNote) Kind() Kind { return KindReaderNote }

func (x *ReaderNote) code(c *coder) {
	x.Ref.code(c)
	c.str(&x.Tag)
	c.u32(&x.Delivered)
	c.u32(&x.DeliveredNoAck)
	c.u32(&x.Settled)
	c.u64(&x.Missed)
	c.u32(&x.Turn)
	c.u32(&x.Queue)
	c.u64(&x.Offset)
	c.boolean(&x.Last)
}

// PositionSet creates, moves or deletes a position of a stream. It is refused while a reader uses that position.
type PositionSet struct {
	Ref
	Stream, Name string
	Offset       uint64
	Delete       bool
}

// Kind implements Command.
func (*PositionSet) Kind() Kind { return KindPositionSet }

func (x *PositionSet) code(c *coder) {
	x.Ref.code(c)
	c.str(&x.Stream)
	c.str(&x.Name)
	c.u64(&x.Offset)
	c.boolean(&x.Delete)
}
