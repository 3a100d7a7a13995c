package v091

import (
	"strings"
	"unicode/utf8"

	"github.com/understudy-mq/understudy/amqp/v091/wire"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/session"
)

// topology handles the methods that declare, bind and consume.
func (r *receiver) topology(ch *channel, m wire.Method) *fault {
	ref := entry.Ref{Channel: ch.number}
	switch m := m.(type) {
	case *wire.ExchangeDeclare:
		return r.checked(m.ID(), m.Arguments, &entry.ExchangeDeclare{
			Ref: ref, Name: m.Exchange, Type: m.Type, Passive: m.Passive, Durable: m.Durable, AutoDelete: m.AutoDelete,
			Internal: m.Internal, NoWait: m.NoWait, Arguments: m.Arguments,
		})
	case *wire.ExchangeDelete:
		r.session.Do(&entry.ExchangeDelete{Ref: ref, Name: m.Exchange, IfUnused: m.IfUnused, NoWait: m.NoWait})
		return nil
	case *wire.ExchangeBind:
		return r.checked(m.ID(), m.Arguments, &entry.ExchangeBind{Binding: entry.Binding{
			Ref: ref, Destination: m.Destination, Source: m.Source, Key: m.RoutingKey, NoWait: m.NoWait, Arguments: m.Arguments,
		}})
	case *wire.ExchangeUnbind:
		return r.checked(m.ID(), m.Arguments, &entry.ExchangeUnbind{Binding: entry.Binding{
			Ref: ref, Destination: m.Destination, Source: m.Source, Key: m.RoutingKey, NoWait: m.NoWait, Arguments: m.Arguments,
		}})
	case *wire.QueueDeclare:
		return r.queueDeclare(ch, m)
	}
	return r.ofQueue(ch, m)
}

// checked encodes a command if its arguments are a valid field table.
func (r *receiver) checked(id wire.ID, arguments []byte, cmd entry.Addressed) *fault {
	if fault := checkTable(id, arguments); fault != nil {
		return fault
	}
	r.session.Do(cmd)
	return nil
}

// queueDeclare handles queue.declare. It generates the name of a server-named queue, because the
// state machine has no randomness.
func (r *receiver) queueDeclare(ch *channel, m *wire.QueueDeclare) *fault {
	m.Queue = session.CleanName(m.Queue) // cleaned here, because the channel remembers the name and an empty one is replaced
	if m.Queue == directQueue {          // the pseudo-queue always exists, whatever the declare's flags
		if !m.NoWait {
			r.answer(ch, &wire.QueueDeclareOk{Queue: directQueue, ConsumerCount: 1})
		}
		return nil
	}
	if m.Queue == sessionQueue && m.Passive {
		if !m.NoWait {
			r.askStatus(ch, wanted{purpose: wantCounts})
		}
		return nil
	}
	if r.awaits(ch, m) {
		return nil
	}
	if fault := checkTable(m.ID(), m.Arguments); fault != nil {
		return fault
	}
	generated := m.Queue == "" && !m.Passive
	if generated {
		m.Queue = namePrefix(m.Arguments) + "-" + r.random()
	}
	cmd := &entry.QueueDeclare{
		Ref: entry.Ref{Channel: ch.number}, Name: m.Queue, Passive: m.Passive, Durable: m.Durable, Exclusive: m.Exclusive,
		AutoDelete: m.AutoDelete, NoWait: m.NoWait, Generated: generated, Arguments: m.Arguments,
	}
	ch.lastQueue = m.Queue
	ch.unnamed = generated
	if r.grant.Named && r.exact == nil {
		r.expectName(cmd)
	}
	r.session.Do(cmd)
	if r.grant.Named && r.exact != nil && generated {
		r.echoName(ch.number)
	}
	return nil
}

// namePrefixMax is RabbitMQ's limit for x-name-prefix, in bytes.
const namePrefixMax = 64

// namePrefix returns the start of a server-named queue's name. A prefix that is too long or reserved is
// not used, because released versions accept every value. The reply has the queue's true name.
func namePrefix(arguments []byte) string {
	table, _ := message.ParseTable(arguments) // the caller has checked them
	value, _ := table.Get("x-name-prefix")
	prefix, _ := value.(string)
	prefix = strings.NewReplacer("\r", "", "\n", "").Replace(prefix)
	if prefix == "" || len(prefix) > namePrefixMax || strings.HasPrefix(prefix, "amq.") || !utf8.ValidString(prefix) {
		return "amq.gen"
	}
	return prefix
}

// expectName arranges to read the queue's name from the reply to a named session's declare. A
// server-named queue may already exist under an earlier name.
func (r *receiver) expectName(cmd *entry.QueueDeclare) {
	want := wantNothing
	switch {
	case cmd.Generated && cmd.NoWait:
		want = wantNameQuietly
		cmd.NoWait = false
	case cmd.Generated:
		want = wantName
	case cmd.NoWait:
		return
	}
	r.shared.answers.expect(cmd.Channel, wanted{purpose: want})
}

// queueOf returns pointers to a method's queue name and routing key, or nil for a field that the
// method lacks.
func queueOf(m wire.Method) (queue, key *string) {
	switch m := m.(type) {
	case *wire.QueueBind:
		return &m.Queue, &m.RoutingKey
	case *wire.QueueUnbind:
		return &m.Queue, &m.RoutingKey
	case *wire.QueuePurge:
		return &m.Queue, nil
	case *wire.QueueDelete:
		return &m.Queue, nil
	case *wire.BasicGet:
		return &m.Queue, nil
	case *wire.BasicConsume:
		return &m.Queue, nil
	}
	return nil, nil
}

// expand replaces an empty queue name with the channel's last declared queue. If the routing key is
// empty too, it gets the same name.
func (ch *channel) expand(id wire.ID, queue, key *string) *fault {
	if ch.lastQueue == "" {
		return refuse(core.CodeNotFound, id, "no previously declared queue")
	}
	*queue = ch.lastQueue
	if key != nil && *key == "" {
		*key = ch.lastQueue
	}
	return nil
}

// ofQueue handles the methods that name a queue, or leave it empty for the one declared last on the
// channel.
func (r *receiver) ofQueue(ch *channel, m wire.Method) *fault {
	if queue, key := queueOf(m); queue != nil && *queue == "" {
		if r.awaitsName(ch, m) {
			return nil
		}
		if fault := ch.expand(m.ID(), queue, key); fault != nil {
			return fault
		}
	}
	ref := entry.Ref{Channel: ch.number}
	switch m := m.(type) {
	case *wire.QueueBind:
		return r.bind(ch, m)
	case *wire.QueueUnbind:
		if m.Queue == directQueue {
			return refuse(core.CodeAccessRefused, m.ID(), "cannot bind or unbind to a volatile (direct reply-to) queue")
		}
		return r.checked(m.ID(), m.Arguments, &entry.QueueUnbind{Binding: entry.Binding{
			Ref: ref, Destination: m.Queue, Source: m.Exchange, Key: m.RoutingKey, Arguments: m.Arguments,
		}})
	case *wire.QueuePurge:
		r.session.Do(&entry.QueuePurge{Ref: ref, Name: m.Queue, NoWait: m.NoWait})
	case *wire.QueueDelete:
		r.session.Do(&entry.QueueDelete{Ref: ref, Name: m.Queue, IfUnused: m.IfUnused, IfEmpty: m.IfEmpty, NoWait: m.NoWait})
	case *wire.BasicGet:
		if m.Queue == sessionQueue {
			return r.getStatus(ch, m)
		}
		r.session.Do(&entry.Get{Ref: ref, Queue: m.Queue, NoAck: m.NoAck})
	case *wire.BasicConsume:
		return r.consume(ch, m)
	case *wire.BasicCancel:
		if m.ConsumerTag == ch.replies.tag {
			ch.replies = replies{}
		}
		r.readers.Cancel(ch.number, m.ConsumerTag, r.session)
		r.session.Do(&entry.Cancel{Ref: ref, Tag: m.ConsumerTag, NoWait: m.NoWait})
	default:
		return refuse(core.CodeCommandInvalid, m.ID(), "unimplemented method")
	}
	return nil
}

func (r *receiver) bind(ch *channel, m *wire.QueueBind) *fault {
	m.Queue, m.Exchange = session.CleanName(m.Queue), session.CleanName(m.Exchange) // announcements need the cleaned names
	if m.Queue == directQueue {
		return refuse(core.CodeAccessRefused, m.ID(), "cannot bind or unbind to a volatile (direct reply-to) queue")
	}
	if session.Announces(m.Exchange) {
		return r.bindAnnouncements(ch, m)
	}
	if !m.NoWait && r.exact == nil {
		r.shared.answers.expect(ch.number, wanted{purpose: wantBound})
	}
	return r.checked(m.ID(), m.Arguments, &entry.QueueBind{Binding: entry.Binding{
		Ref:         entry.Ref{Channel: ch.number},
		Destination: m.Queue,
		Source:      m.Exchange,
		Key:         m.RoutingKey,
		NoWait:      m.NoWait,
		Arguments:   m.Arguments,
	}})
}

func (r *receiver) consume(ch *channel, m *wire.BasicConsume) *fault {
	if fault := checkTable(m.ID(), m.Arguments); fault != nil {
		return fault
	}
	if fault := checkConsumeArguments(m); fault != nil {
		return fault
	}
	if m.ConsumerTag == "" {
		m.ConsumerTag = "amq.ctag-" + r.random()
	}
	if m.Queue == directQueue {
		return r.consumeReplies(ch, m)
	}
	r.session.Do(&entry.Consume{
		Ref: entry.Ref{Channel: ch.number}, Queue: m.Queue, Tag: m.ConsumerTag, NoLocal: m.NoLocal, NoAck: m.NoAck,
		Exclusive: m.Exclusive, NoWait: m.NoWait, Arguments: m.Arguments,
	})
	return nil
}
