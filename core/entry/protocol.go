package entry

// Protocol is the protocol of a client, for statistics. The numbers are permanent.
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
