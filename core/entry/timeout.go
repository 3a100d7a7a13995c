package entry

// KindConsumerTimeout needs feature.ConsumerTimeoutSetting.
const KindConsumerTimeout Kind = 213

// ConsumerTimeout is the control command that sets a group's acknowledgement timeout, for the
// deliveries whose consumer and queue have none. It also applies to deliveries in flight.
type ConsumerTimeout struct {
	Millis int64 // 0 for no timeout
}

// Kind implements Command.
func (*ConsumerTimeout) Kind() Kind { return KindConsumerTimeout }

func (x *ConsumerTimeout) code(c *coder) { c.i64(&x.Millis) }
