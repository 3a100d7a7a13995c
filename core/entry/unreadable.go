package entry

// Unreadable reports that the node ends a connection because it cannot read a message. It
// precedes the Detach, or with End set the End, and has that command's effect. But no delivery counts as
// failed, and the session's no-ack deliveries that no Written has covered return to their queues.
type Unreadable struct {
	Ref
	End bool
}

// Kind implements Command.
func (*Unreadable) Kind() Kind { return KindUnreadable }

func (x *Unreadable) code(c *coder) {
	x.Ref.code(c)
	c.boolean(&x.End)
}
