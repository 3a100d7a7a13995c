package entry

// KindDischarge is the kind of Discharge.
const KindDischarge = KindCredit + 1

// Discharge commits an AMQP 1.0 transaction: the pending work of a transactional channel, and
// settlements on any channel of this session or of others at the same node. It is refused as a
// whole if a delivery no longer exists, or a message is unroutable or rejected by a queue.
type Discharge struct {
	Ref
	Settled []byte // encoded Modify commands; each names its channel, and its session if that differs
}

// Kind implements Command.
func (*Discharge) Kind() Kind { return KindDischarge }

func (x *Discharge) code(c *coder) {
	x.Ref.code(c)
	c.bytes(&x.Settled)
}
