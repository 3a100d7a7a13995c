package v091

import (
	"bytes"
	"fmt"

	"github.com/understudy-mq/understudy/amqp/v091/wire"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/message"
)

// directQueue is the pseudo-queue of RabbitMQ's direct reply-to. A client that consumes from it may
// publish requests with it as their reply-to, and receives the replies. Here it stands for an
// exclusive queue with an unguessable name, which is deleted with its consumer. Requests carry that
// name, which lets other clients only publish to it. A named session's queue has the same name on
// every connection, and keeps replies while the session is detached.

const directQueue = "amq.rabbitmq.reply-to"

// directExpiry is the lifetime, in milliseconds, of a reply queue that never gets its consumer.
const directExpiry = 60_000

// Limits on the replies that are kept for a named session, which may be detached. The oldest are
// dropped first.
const (
	directLength = 10_000
	directBytes  = 16 << 20
)

// replies is a channel's state for RabbitMQ's direct reply-to feature.
type replies struct {
	queue string // name of the reply queue; "" for none
	tag   string // tag of the reply consumer
}

// consumeReplies begins direct reply-to on a channel.
func (r *receiver) consumeReplies(ch *channel, m *wire.BasicConsume) *fault {
	switch {
	case !m.NoAck:
		return refuse(core.CodePreconditionFailed, m.ID(), "reply consumer cannot acknowledge")
	case ch.replies.queue != "":
		return refuse(core.CodePreconditionFailed, m.ID(), "reply consumer already set")
	}
	ch.replies = replies{queue: directQueue + "." + r.random(), tag: m.ConsumerTag}
	arguments := message.Table{{Key: "x-expires", Value: int32(directExpiry)}}
	if r.grant.Named {
		// The queue keeps its name across connections, because pending requests carry it.
		ch.replies.queue = fmt.Sprintf("%s.%s.%d", directQueue, r.grant.Address, ch.number)
		arguments = message.Table{{Key: "x-max-length", Value: int32(directLength)}, {Key: "x-max-length-bytes", Value: int32(directBytes)}}
	}
	ref := entry.Ref{Channel: ch.number}
	r.session.Do(&entry.QueueDeclare{Ref: ref, Name: ch.replies.queue, Exclusive: true, AutoDelete: true, NoWait: true, Generated: true,
		Arguments: message.AppendTable(nil, arguments)})
	r.session.Do(&entry.Consume{Ref: ref, Queue: ch.replies.queue, Tag: m.ConsumerTag, NoAck: true, NoWait: m.NoWait})
	return nil
}

// direct reports, without parsing, whether a message's reply-to property may name the pseudo-queue
// of direct reply-to.
func direct(properties []byte) bool {
	return message.HasAny(properties, message.PropReplyTo) && bytes.Contains(properties, []byte("\x15"+directQueue))
}

// nameReplies returns a request's properties with directQueue replaced by the name of the channel's
// reply queue.
func (ch *channel) nameReplies(properties []byte) ([]byte, *fault) {
	p, err := message.ParseProperties(properties)
	if err != nil || p.ReplyTo != directQueue {
		return properties, nil
	}
	if ch.replies.queue == "" {
		return nil, refuse(core.CodePreconditionFailed, wire.IDBasicPublish, "fast reply consumer does not exist")
	}
	p.ReplyTo = ch.replies.queue
	return message.AppendProperties(nil, &p), nil
}
