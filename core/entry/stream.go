package entry

// KindStreamTruncate needs feature.Erasure.
const KindStreamTruncate Kind = 252

// StreamTruncate removes a stream's messages with offsets below Before, which must not be beyond the stream's end.
// In the reply, Messages is their number.
type StreamTruncate struct {
	Ref
	Name   string
	Before uint64
}

// Kind implements Command.
func (*StreamTruncate) Kind() Kind { return KindStreamTruncate }

func (x *StreamTruncate) code(c *coder) {
	x.Ref.code(c)
	c.str(&x.Name)
	c.u64(&x.Before)
}
