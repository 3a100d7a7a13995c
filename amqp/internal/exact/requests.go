package exact

import "github.com/understudy-mq/understudy/amqp/v091/wire"

// NoteID is the method id of a Note.
const NoteID = wire.ID(class<<16 | uint32(KindNote))

// HasReply reports whether a broker answers a client's method. Both sides of the protocol must agree on that.
func HasReply(id wire.ID, args []byte) bool {
	switch id {
	case wire.IDBasicPublish, wire.IDBasicAck:
		return false
	case wire.IDChannelOpen, wire.IDChannelClose, wire.IDChannelFlow, wire.IDAccessRequest, wire.IDConnectionUpdateSecret,
		wire.IDQueueUnbind, wire.IDBasicQos, wire.IDBasicGet, wire.IDBasicRecover, wire.IDTxSelect, wire.IDTxCommit, wire.IDTxRollback:
		return true
	}
	if isCommand(id) {
		return len(args) > 0 && args[0]&1 != 0
	}
	m := wire.New(id)
	return m != nil && m.Decode(args) == nil && waits(m)
}

// waits reports whether a method has the flag no-wait, and leaves it unset.
func waits(m wire.Method) bool {
	switch m := m.(type) {
	case *wire.ExchangeDeclare:
		return !m.NoWait
	case *wire.ExchangeDelete:
		return !m.NoWait
	case *wire.ExchangeBind:
		return !m.NoWait
	case *wire.ExchangeUnbind:
		return !m.NoWait
	case *wire.QueueDeclare:
		return !m.NoWait
	case *wire.QueueBind:
		return !m.NoWait
	case *wire.QueuePurge:
		return !m.NoWait
	case *wire.QueueDelete:
		return !m.NoWait
	case *wire.BasicConsume:
		return !m.NoWait
	case *wire.BasicCancel:
		return !m.NoWait
	case *wire.ConfirmSelect:
		return !m.NoWait
	}
	return false
}

// IsReply reports whether a broker's method answers a request.
func IsReply(id wire.ID) bool {
	switch id {
	case wire.IDBasicDeliver, wire.IDBasicAck, wire.IDBasicNack, wire.IDBasicReturn, wire.IDBasicCancel, wire.IDChannelClose,
		wire.IDConnectionBlocked, wire.IDConnectionUnblocked, KindEvent.ID(), KindDelivery.ID():
		return false
	}
	return true
}
