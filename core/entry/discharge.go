package entry

// KindDischarge is of feature level 2.
const KindDischarge = KindCredit + 1

// Discharge commits a transaction of AMQP 1.0: what a transactional channel has gathered, and
// settlements of deliveries that any channels of the session have, or of other sessions that are
// attached to the same node. It is all or nothing: where one delivery is not there any more, or a
// message would reach no queue or be refused by one, it is refused.
type Discharge struct {
	Ref
	Settled []byte // Modify commands, each with its own channel, and its own session where that is another one
}

// Kind implements Command.
func (*Discharge) Kind() Kind { return KindDischarge }

func (x *Discharge) code(c *coder) {
	x.Ref.code(c)
	c.bytes(&x.Settled)
}
