package v091

import (
	"fmt"

	"github.com/understudy-mq/understudy/amqp/internal/frontend"
	"github.com/understudy-mq/understudy/amqp/v091/wire"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
)

// replyText is "NAME - explanation", the form that applications match on, truncated to a short
// string as RabbitMQ does.
func replyText(code core.Code, explanation string) string {
	text := wire.ReplyName(frontend.ReplyCode(code)) + " - " + explanation
	if len(text) > 255 {
		text = text[:252] + "..."
	}
	return text
}

// methodOf names the method that a command came from, for the class and method ids of a close.
var methodOf = map[entry.Kind]wire.ID{
	entry.KindAttach:          wire.IDConnectionOpen,
	entry.KindChannelOpen:     wire.IDChannelOpen,
	entry.KindChannelClose:    wire.IDChannelClose,
	entry.KindConfirmSelect:   wire.IDConfirmSelect,
	entry.KindQos:             wire.IDBasicQos,
	entry.KindExchangeDeclare: wire.IDExchangeDeclare,
	entry.KindExchangeDelete:  wire.IDExchangeDelete,
	entry.KindExchangeBind:    wire.IDExchangeBind,
	entry.KindExchangeUnbind:  wire.IDExchangeUnbind,
	entry.KindQueueDeclare:    wire.IDQueueDeclare,
	entry.KindQueueDelete:     wire.IDQueueDelete,
	entry.KindQueuePurge:      wire.IDQueuePurge,
	entry.KindQueueBind:       wire.IDQueueBind,
	entry.KindQueueUnbind:     wire.IDQueueUnbind,
	entry.KindConsume:         wire.IDBasicConsume,
	entry.KindCancel:          wire.IDBasicCancel,
	entry.KindGet:             wire.IDBasicGet,
	entry.KindPublish:         wire.IDBasicPublish,
	entry.KindFragment:        wire.IDBasicPublish,
	entry.KindRecover:         wire.IDBasicRecover,
	entry.KindTxSelect:        wire.IDTxSelect,
	entry.KindTxCommit:        wire.IDTxCommit,
	entry.KindTxRollback:      wire.IDTxRollback,
}

// settledBy returns the method (ack, nack or reject) that produces an outcome.
func settledBy(o entry.Outcome) wire.ID {
	switch o {
	case entry.Accepted:
		return wire.IDBasicAck
	case entry.Released, entry.Rejected | entry.ByNack:
		return wire.IDBasicNack
	}
	return wire.IDBasicReject
}

// fault is a client error that the endpoint itself detects. A soft error closes the channel, and a
// hard error the connection.
type fault struct {
	code core.Code
	text string
	id   wire.ID // the method at fault, 0 for none
	hard bool
	// named is set for the refusal of a named session, which is sent after open-ok.
	named bool
	// broken is set if frame boundaries are lost, so that no further frame can be read.
	broken bool
}

func (f *fault) Error() string { return replyText(f.code, f.text) }

func refuse(code core.Code, id wire.ID, format string, args ...any) *fault {
	return &fault{code: code, id: id, text: fmt.Sprintf(format, args...), hard: code.Hard()}
}

func connectionClose(f *fault) *wire.ConnectionClose {
	return &wire.ConnectionClose{
		ReplyCode: frontend.ReplyCode(f.code), ReplyText: f.Error(), ClassID: f.id.Class(), MethodID: f.id.Method(),
	}
}

func channelClose(f *fault) *wire.ChannelClose {
	return &wire.ChannelClose{
		ReplyCode: frontend.ReplyCode(f.code), ReplyText: f.Error(), ClassID: f.id.Class(), MethodID: f.id.Method(),
	}
}
