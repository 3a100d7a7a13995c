package entry

// KindRetainedRead needs feature.ExactTopics.
const KindRetainedRead Kind = 240

// RetainedRead is the control command that supplies the topic of a retained message that
// core.View.KeyedRetained has listed.
type RetainedRead struct {
	Vhost       uint32
	Name, Topic string
}

// Kind implements Command.
func (*RetainedRead) Kind() Kind { return KindRetainedRead }

func (x *RetainedRead) code(c *coder) {
	c.u32(&x.Vhost)
	c.str(&x.Name)
	c.str(&x.Topic)
}

// KindRetainedDelete needs feature.RetainedDeletion.
const KindRetainedDelete = KindRetainedRead + 1

// RetainedDelete deletes a retained message that core.View.Retained has listed, unless it was
// replaced meanwhile. Subscribers get no message. In the reply, Messages is 1 if the message was
// deleted, and otherwise 0.
type RetainedDelete struct {
	Ref
	Exchange, Topic string
	Version         uint64
}

// Kind implements Command.
func (*RetainedDelete) Kind() Kind { return KindRetainedDelete }

func (x *RetainedDelete) code(c *coder) {
	x.Ref.code(c)
	c.str(&x.Exchange)
	c.str(&x.Topic)
	c.u64(&x.Version)
}
