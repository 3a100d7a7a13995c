package entry

// These kinds need feature.MessageRepair.
const (
	KindRemove Kind = iota + 246
	KindDelayEnd
)

// In the replies to these commands, Messages is 1 if the message was there, and otherwise 0. A vhost
// assigns no number twice, so both commands are safe to repeat.
type (
	// Remove deletes one ready message of a queue, without dead-lettering it.
	Remove struct {
		Ref
		Queue  string
		Number uint64
	}
	// DelayEnd cancels or releases a delayed message that core.Machine.Holdings has listed. The names
	// decide the permissions, and the command does nothing unless they are the message's.
	DelayEnd struct {
		Ref
		Delay         uint64 // core.Holding.Delay
		Queue         string // set for a delayed retry
		Exchange, Key string // set for a message at a delayed exchange
		Release       bool   // the message is due now; otherwise it is deleted
	}
)

// Kind implements Command.
func (*Remove) Kind() Kind   { return KindRemove }
func (*DelayEnd) Kind() Kind { return KindDelayEnd }

func (x *Remove) code(c *coder) {
	x.Ref.code(c)
	c.str(&x.Queue)
	c.u64(&x.Number)
}

func (x *DelayEnd) code(c *coder) {
	x.Ref.code(c)
	c.u64(&x.Delay)
	c.str(&x.Queue)
	c.str(&x.Exchange)
	c.str(&x.Key)
	c.boolean(&x.Release)
}
