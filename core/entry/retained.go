package entry

// KindRetainedRead needs feature.ExactTopics.
const KindRetainedRead Kind = 240

// RetainedRead is the control command that supplies the topic of a retained message that
// core.Machine.KeyedRetained has listed.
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
