package bridge

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/amqp/v091/wire"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/message"
)

const (
	// holdMillis is the consumer timeout that a bridge requests from an Understudy broker: 24 days.
	// Hop cannot list consumers if one has a timeout that exceeds a signed 32-bit number.
	holdMillis = int64(24 * 24 * time.Hour / time.Millisecond)
	// bufferMillis is the expiry of the queue that a shovel binds to its source exchange at another
	// broker: a week without use.
	bufferMillis = int64(7 * 24 * time.Hour / time.Millisecond)
	rebindEvery  = 5 * time.Second
)

// source091 consumes from a queue over AMQP 0-9-1.
type source091 struct {
	client091
	deliveries chan *parcel
	queue, tag string
	window     int  // the prefetch of the next consumer; 0 for the capacity of deliveries
	backlog    int  // the queue's ready messages when the consumer started
	unchanged  bool // as in terminus
	polls      polls
	lastTag    atomic.Uint64 // of the newest delivery
}

// source091 connects to a source and prepares its queue. It does not consume yet.
func (w *world) source091(ctx context.Context, at place, from *terminus, by caller, prefetch int) (*source091, error) {
	s := &source091{deliveries: make(chan *parcel, prefetch), queue: from.queue, unchanged: from.unchanged}
	s.event = s.handle
	if err := w.open091(ctx, at, by, &s.client091); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, handshakeTimeout)
	defer cancel()
	_, err := s.call(ctx, s.main, &wire.ChannelOpen{})
	if err == nil && from.exchange != nil {
		err = s.bind(ctx, from, by)
	} else if err == nil {
		err = s.count(ctx, from)
	}
	if err != nil {
		s.abort()
		return nil, err
	}
	return s, nil
}

// count sets backlog to the queue's length. At an Understudy broker it first requeues the previous
// run's unacknowledged deliveries, which does not count as a failed delivery.
func (s *source091) count(ctx context.Context, from *terminus) (err error) {
	if s.ours {
		_, err = s.call(ctx, s.main, &wire.BasicRecover{Requeue: true})
	}
	if err == nil {
		s.backlog, err = s.ensure(ctx, from)
	}
	return err
}

// bind binds a queue that outlives the connection to the source exchange. In an Understudy that
// is an exclusive queue of the named session; other brokers need a durable one.
func (s *source091) bind(ctx context.Context, from *terminus, by caller) (err error) {
	var reply wire.Method
	if !s.ours {
		name := fmt.Sprintf("%s-%x", by.session.id, digest([]byte(*from.exchange+"\x00"+orEmpty(from.key))))
		reply, err = s.aside(ctx, &wire.QueueDeclare{
			Queue:     name,
			Durable:   true,
			Arguments: message.AppendTable(nil, message.Table{{Key: "x-expires", Value: bufferMillis}}),
		})
	}
	if s.ours || refusedWith(err, amqp.AccessRefused) {
		reply, err = s.call(ctx, s.main, &wire.QueueDeclare{Exclusive: true})
	}
	if err != nil {
		return err
	}
	declared, is := reply.(*wire.QueueDeclareOk)
	if !is {
		return fmt.Errorf("the broker answered queue.declare with %v", reply.ID())
	}
	s.queue = declared.Queue
	s.backlog = int(declared.MessageCount)
	binding := &wire.QueueBind{Queue: s.queue, Exchange: *from.exchange, RoutingKey: orEmpty(from.key)}
	if _, err = s.aside(ctx, binding); err == nil || (refusedWith(err, amqp.NotFound) && s.backlog > 0) {
		go contain(ctx, func() { s.keepBound(binding) })
		return nil
	}
	return err
}

// keepBound repeats a binding, which is lost without notice when its exchange is deleted.
func (s *source091) keepBound(binding *wire.QueueBind) {
	for {
		select {
		case <-s.gone:
			return
		case <-time.After(rebindEvery):
		}
		if _, err := s.aside(context.Background(), binding); err != nil && len(s.deliveries) == 0 {
			s.fail(err)
		}
	}
}

// consume starts the deliveries. Without an offset it returns errStream if the queue is a stream:
// streams refuse a consumer priority, and for other queues 0 is the default.
func (s *source091) consume(ctx context.Context, tag string, arguments amqp.Table, offset any) error {
	s.tag = cmp.Or(tag, "bridge")
	t := fields(arguments)
	if offset != nil {
		t = with(without(t, argumentPriority), message.HeaderOffset, offset)
	} else if _, has := t.Get(argumentPriority); !has {
		t = with(t, argumentPriority, int32(0))
	}
	if _, has := t.Get(argumentTimeout); !has && s.ours && offset == nil {
		t = with(t, argumentTimeout, holdMillis)
	}
	if s.unchanged && s.ours && offset == nil {
		t = slices.Insert(t, 0, message.Field{Key: core.ArgumentMover, Value: true})
	}
	ctx, cancel := context.WithTimeout(ctx, handshakeTimeout)
	defer cancel()
	_, err := s.call(ctx, s.main, &wire.BasicQos{PrefetchCount: uint16(cmp.Or(s.window, cap(s.deliveries)))},
		&wire.BasicConsume{Queue: s.queue, ConsumerTag: s.tag, Arguments: message.AppendTable(nil, t)})
	if offset == nil && refusesPriority(err) {
		return errStream
	}
	return err
}

func refusesPriority(err error) bool {
	return err != nil && strings.Contains(err.Error(), argumentPriority) && strings.Contains(err.Error(), "stream")
}

func (s *source091) handle(m wire.Method, content *parcel) {
	switch m := m.(type) {
	case *wire.BasicDeliver:
		content.exchange = string(m.Exchange)
		content.key = string(m.RoutingKey)
		content.tag = m.DeliveryTag
		content.redelivered = m.Redelivered
		content.arrived = time.Now()
		content.received(s.ours)
		s.lastTag.Store(m.DeliveryTag)
		s.hand(content, s.deliveries)
	case *wire.BasicGetOk:
		s.lastTag.Store(m.DeliveryTag) // before the next poll may start
		s.polls.answered(m.MessageCount)
		s.handle(&wire.BasicDeliver{
			DeliveryTag: m.DeliveryTag, Redelivered: m.Redelivered, Exchange: m.Exchange, RoutingKey: m.RoutingKey,
		}, content)
	case *wire.BasicGetEmpty:
		s.polls.answered(0)
	case *wire.BasicCancel:
		s.fail(errDeleted)
	case *wire.ChannelClose:
		s.fail(refusal091(m.ReplyCode, m.ReplyText))
	}
}

func (s *source091) messages() <-chan *parcel { return s.deliveries }

func (s *source091) countsReturns() bool { return !s.ours }

func (s *source091) settle(m *parcel) {
	s.method(s.main, &wire.BasicAck{DeliveryTag: m.tag, Multiple: true})
}

func (s *source091) ping(ctx context.Context) error {
	_, err := s.call(ctx, s.main, &wire.BasicQos{PrefetchCount: uint16(cap(s.deliveries))})
	return err
}

// leave closes the connection. At an Understudy broker it first requeues the unsettled deliveries,
// because a requeue by the close would count as a failed delivery.
func (s *source091) leave() {
	if s.ours {
		s.method(s.main, &wire.BasicCancel{ConsumerTag: s.tag, NoWait: true})
		s.method(s.main, &wire.BasicRecover{Requeue: true})
	}
	s.client091.leave()
}

// destination091 publishes over AMQP 0-9-1, with confirms.
type destination091 struct {
	client091
	to      *terminus
	user    string // the name with which the bridge has logged in
	learned learned
	outcome chan answer
	isOpen  atomic.Bool // whether the main channel is open
	blocked atomic.Pointer[string]
}

func (w *world) destination091(ctx context.Context, at place, to *terminus, by caller, prefetch int) (*destination091, error) {
	d := &destination091{to: to, outcome: make(chan answer, answersRoom(prefetch))}
	d.event = d.handle
	d.user, _ = at.login(by.user)
	return d, w.open091(ctx, at, by, &d.client091)
}

func (d *destination091) open(ctx context.Context) error {
	if d.isOpen.Swap(false) {
		_, _ = d.call(ctx, d.main, &wire.ChannelClose{ReplyCode: 200}) // if this fails, so does the next call
	}
	discard(d.outcome)
	d.learned = learned{}
	var err error
	if d.to.queue != "" && !d.to.private {
		_, err = d.ensure(ctx, d.to)
	}
	if err == nil {
		_, err = d.call(ctx, d.main, &wire.ChannelOpen{}, &wire.ConfirmSelect{})
	}
	d.isOpen.Store(err == nil)
	return err
}

func (d *destination091) handle(m wire.Method, _ *parcel) {
	var a answer
	switch m := m.(type) {
	case *wire.ConnectionBlocked:
		d.blocked.Store(new("the destination blocks publishers: " + m.Reason))
		return
	case *wire.ConnectionUnblocked:
		d.blocked.Store(nil)
		return
	case *wire.BasicAck:
		a = answerOf(m.DeliveryTag, m.Multiple, nil)
	case *wire.BasicNack:
		if a = answerOf(m.DeliveryTag, m.Multiple, errFull); !d.ours && d.to.takesRejectionAsFinal() {
			a.refusal = nil
		}
	case *wire.BasicReturn:
		a.refusal = fmt.Errorf("%w: no queue for exchange '%s' and key '%s'", errUnroutable, m.Exchange, m.RoutingKey)
	case *wire.ChannelClose:
		d.isOpen.Store(false)
		a.refusal = refusal091(m.ReplyCode, m.ReplyText)
	default:
		return
	}
	if d.isOpen.Load() || a.last == 0 {
		d.answer(d.outcome, a)
	}
}

func answerOf(tag uint64, multiple bool, refusal error) answer {
	if multiple {
		return answer{first: 1, last: tag, refusal: refusal}
	}
	return answer{first: tag, last: tag, refusal: refusal}
}

func (d *destination091) answers() <-chan answer { return d.outcome }

func (d *destination091) obstacle() string { return orEmpty(d.blocked.Load()) }

func (d *destination091) ready() bool { return true }

// blames reports whether a refusal was caused by the message itself.
func (d *destination091) blames(err error) bool {
	refused, is := errors.AsType[*amqp.Error](err)
	if is && d.to.copies && (Missing(err) || Refused(err)) {
		return true // each copy names its own exchange
	}
	return is && (slices.Contains([]int{amqp.PreconditionFailed, amqp.ContentTooLarge, amqp.SyntaxError}, refused.Code) ||
		(refused.Code == amqp.AccessRefused && d.to.key == nil && strings.Contains(refused.Reason, "access to topic")))
}

func (d *destination091) send(m *parcel, mustRoute bool) error {
	out, err := m.as091()
	if err != nil {
		return err
	}
	switch {
	case d.to.unchanged:
		if err := d.addressUnchanged(out); err != nil {
			d.fail(err) // the message is not to blame, and is sent again on the next connection
			return nil
		}
	case d.to.copies:
		if err := d.carryUser(out); err != nil {
			d.fail(err)
			return nil
		}
	case d.to.queue != "":
		out.exchange = ""
		out.key = d.to.queue
	default:
		if d.to.exchange != nil {
			out.exchange = *d.to.exchange
		}
		if d.to.key != nil {
			out.key = *d.to.key
		}
	}
	if d.ours {
		out.properties = message.AddHeader(out.properties, headerDedup, m.id)
	}
	head := wire.AppendHeader(nil, d.main, classBasic, uint64(len(out.body)), out.properties)
	if len(head) > d.frameMax || len(out.key) > 255 || len(out.exchange) > 255 {
		return fmt.Errorf("AMQP 0-9-1 allows a routing key of 255 bytes and, at this broker, properties of %d; the message has %d and %d",
			d.frameMax, len(out.key), len(head))
	}
	publish := &wire.BasicPublish{
		Exchange:   []byte(out.exchange),
		RoutingKey: []byte(out.key),
		Mandatory:  !d.to.private && (mustRoute || d.to.queue != "" || d.to.unchanged || out.exchange == ""),
	}
	pieces := [][]byte{wire.AppendMethod(nil, d.main, publish), head}
	for piece := range slices.Chunk(out.body, d.frameMax-wire.FrameOverhead) {
		around := wire.AppendAroundBody(nil, d.main, len(piece))
		pieces = append(pieces, around[:len(around)-1], piece, around[len(around)-1:])
	}
	d.write(pieces...)
	return nil
}

// consumer091 connects to a source and starts to consume, from offset if the queue is a stream.
func (w *world) consumer091(ctx context.Context, at place, from *terminus, by caller, prefetch int, offset any) (*source091, error) {
	s, err := w.source091(ctx, at, from, by, prefetch)
	if err != nil {
		return nil, err
	}
	if err := s.consume(ctx, from.consumerTag, from.consumerArgs, offset); err != nil {
		s.abort()
		return nil, err
	}
	return s, nil
}
