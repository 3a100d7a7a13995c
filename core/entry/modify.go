package entry

// KindModify is of feature level 2.
const KindModify = KindDischarge + 1

// Modify is a Settle by a client that has something to say of the message, as AMQP 1.0's outcome
// modified can.
type Modify struct {
	Settle
	Until   int64  // stamp before which what returns to its queue is not there for anybody
	Remarks []byte // a table (package message) that the message has from now on in its queue, and where it goes as a dead letter
}

// Kind implements Command.
func (*Modify) Kind() Kind { return KindModify }

func (x *Modify) code(c *coder) {
	x.Settle.code(c)
	c.i64(&x.Until)
	c.bytes(&x.Remarks)
}
