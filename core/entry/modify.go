package entry

// KindModify is the kind of Modify.
const KindModify = KindDischarge + 1

// Modify is a Settle that can also annotate or delay the messages, for the modified outcome of AMQP
// 1.0.
type Modify struct {
	Settle
	Until   int64  // requeued messages are not delivered before this time, Unix ms
	Remarks []byte // an encoded table of annotations, which the message keeps in its queue and as a dead letter
}

// Kind implements Command.
func (*Modify) Kind() Kind { return KindModify }

func (x *Modify) code(c *coder) {
	x.Settle.code(c)
	c.i64(&x.Until)
	c.bytes(&x.Remarks)
}
