package entry

// KindQuorumRules needs feature.OlderQuorumRules.
const KindQuorumRules Kind = 248

// QuorumRules is the control command that selects how the group's quorum queues treat a requeued
// message. The zero value selects the rules of RabbitMQ 4.3, except that a timeout closes the channel.
type QuorumRules struct {
	NackCounts    bool // a client's Released counts as a failed delivery
	RequeueToBack bool // without a delivery limit, a message that a client requeues goes behind the others

	// With HasLimit, Limit replaces the default delivery limit. A negative one means none.
	HasLimit bool
	Limit    int64

	// TimeoutReleases leaves a channel open after an acknowledgement timeout, unless the queue or the
	// consumer has another action.
	TimeoutReleases bool
}

// Kind implements Command.
func (*QuorumRules) Kind() Kind { return KindQuorumRules }

func (x *QuorumRules) code(c *coder) {
	c.boolean(&x.NackCounts)
	c.boolean(&x.RequeueToBack)
	c.boolean(&x.HasLimit)
	c.i64(&x.Limit)
	c.boolean(&x.TimeoutReleases)
}
