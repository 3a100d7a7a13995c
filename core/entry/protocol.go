package entry

// Protocol is the protocol of a client, for statistics and timeouts. The numbers are permanent.
type Protocol uint8

// The protocols of clients. Protocols is their number.
const (
	ProtocolAMQP091 Protocol = iota
	ProtocolAMQP10
	ProtocolMQTT310
	ProtocolMQTT311
	ProtocolMQTT50
	ProtocolSTOMP
	Protocols
)

// KindSetProtocol needs feature.ProtocolCounters.
const KindSetProtocol = KindBar + 1

// SetProtocol names the protocol of a session's current connection, if that is not AMQP. It has no
// reply.
type SetProtocol struct {
	Ref
	Protocol Protocol
}

// Kind implements Command.
func (*SetProtocol) Kind() Kind { return KindSetProtocol }

func (x *SetProtocol) code(c *coder) {
	x.Ref.code(c)
	c.u8((*uint8)(&x.Protocol))
}
