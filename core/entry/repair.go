package entry

// These kinds need feature.MessageRepair.
const (
	KindRemove Kind = iota + 246
	KindDelayEnd
)

// KindTally needs feature.Tallies.
const KindTally Kind = 245

// Tally makes a session's later moves and removals count toward an action, which may take several requests.
// In the reply, Count is the number of messages that all sessions have moved or removed for that action.
type Tally struct {
	Ref
	Action uint64
	Purges bool // the message history reports the removals as a purge
}

// Kind implements Command.
func (*Tally) Kind() Kind { return KindTally }

func (x *Tally) code(c *coder) {
	x.Ref.code(c)
	c.u64(&x.Action)
	c.boolean(&x.Purges)
}

// In the replies to these commands, Messages is 1 if the message was there, and otherwise 0. A vhost
// assigns no number twice, so both commands are safe to repeat.
type (
	// Remove deletes one ready message of a queue, without dead-lettering it.
	Remove struct {
		Ref
		Queue  string
		Number uint64
	}
	// DelayEnd cancels or releases a delayed message that core.View.Holdings has listed. The names
	// decide the permissions, and the command does nothing unless they are the message's.
	DelayEnd struct {
		Ref
		Delay         uint64 // core.Holding.Delay
		Queue         string // set for a delayed retry, and for a dead letter that waits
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
