package entry

// KindCredit is the kind of Credit.
const KindCredit Kind = 128

// Credit carries an AMQP 1.0 receiver's credit, as the total number of deliveries allowed since the
// channel opened. Unlike an increment, a total is safe to repeat. A channel that never gets a
// Credit has no such limit.
type Credit struct {
	Ref
	Count uint64
	// Drain discards the remaining credit once no message is ready.
	Drain bool
	// Echo requests a reply, which follows the deliveries that the credit allowed. Setting Drain
	// requests one too.
	Echo bool
}

// Kind implements Command.
func (*Credit) Kind() Kind { return KindCredit }

func (x *Credit) code(c *coder) {
	x.Ref.code(c)
	c.u64(&x.Count)
	c.boolean(&x.Drain)
	c.boolean(&x.Echo)
}
