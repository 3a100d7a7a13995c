package entry

// Unreadable reports that the node ends a connection because it cannot read the message of delivery Tag. It
// precedes the Detach, or with End set the End, and has that command's effect. But no delivery counts as
// failed, and the channel's no-ack deliveries from Tag on return to their queues.
type Unreadable struct {
	Ref
	Tag uint64
	End bool
}

// Kind implements Command.
func (*Unreadable) Kind() Kind { return KindUnreadable }

func (x *Unreadable) code(c *coder) {
	x.Ref.code(c)
	c.u64(&x.Tag)
	c.boolean(&x.End)
}
