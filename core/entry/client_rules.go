package entry

// KindClientRules needs feature.ClientRules.
const KindClientRules Kind = 214

// ClientRules is the control command with RabbitMQ's switches for applications that cannot be changed.
type ClientRules struct {
	Prefetch      uint32 // of a new AMQP 0-9-1 or STOMP channel, until its client sets one
	RelaxedChecks bool   // a declare of a classic queue can match an existing quorum queue
}

// Kind implements Command.
func (*ClientRules) Kind() Kind { return KindClientRules }

func (x *ClientRules) code(c *coder) {
	c.u32(&x.Prefetch)
	c.boolean(&x.RelaxedChecks)
}
