package entry

// KindCredit is the first kind of feature level 2.
const KindCredit Kind = 128

// Credit says how many deliveries the consumers of a channel may have been given in all, counted
// from its opening: as AMQP 1.0's receivers grant them. A count, unlike a sum, may come twice. A
// channel that was never sent one has no such limit.
type Credit struct {
	Ref
	Count uint64
	// Drain gives up what of the credit is left once nothing is ready for it.
	Drain bool
	// Echo asks for the reply, as Drain does: it comes behind the deliveries that the credit has
	// caused.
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
