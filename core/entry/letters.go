package entry

// KindLetterRead is of feature level 2.
const KindLetterRead = KindModify + 1

// LetterRead says what the machine has asked for (core.Machine.Unread): the record of a dead
// letter, without its body. It is empty where the record cannot be read.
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
