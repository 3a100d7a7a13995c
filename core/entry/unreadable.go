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

// Unsent is the last report about a channel that has ended: its deliveries up to Written have reached the
// socket, and no other will. It is ignored for an open channel. A subscriber's connection always sends it for
// ChannelBestEffort, after its last Written, and it counts if that connection was drained or taken over.
type Unsent struct {
	Ref
	Written uint64
}

// Kind implements Command.
func (*Unsent) Kind() Kind { return KindUnsent }

func (x *Unsent) code(c *coder) {
	x.Ref.code(c)
	c.u64(&x.Written)
}
