package entry

// KindLetterRead needs feature.LetterHeadersFromLog.
const KindLetterRead = KindModify + 1

// LetterRead supplies the record, without its body, of a dead letter that core.View.Unread has
// listed. Record is empty if it could not be read.
type LetterRead struct {
	Vhost  uint32
	Letter uint64
	Record []byte
}

// Kind implements Command.
func (*LetterRead) Kind() Kind { return KindLetterRead }

func (x *LetterRead) code(c *coder) {
	c.u32(&x.Vhost)
	c.u64(&x.Letter)
	c.bytes(&x.Record)
}
