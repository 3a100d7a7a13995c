package sidecartest

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/understudy-mq/understudy/amqp/v091/wire"
	"github.com/understudy-mq/understudy/core/message"
)

const (
	moves         = 40
	streamChannel = 3
	directQueue   = "amq.rabbitmq.reply-to"
)

var queueArguments = map[string][]byte{
	"plain":   nil,
	"short":   table("x-max-length", int32(1), "x-overflow", "reject-publish"),
	"grouped": table("x-message-group-key", "header:key"),
	"limited": table("x-queue-type", "quorum", "x-delivery-limit", int32(1),
		"x-dead-letter-exchange", "", "x-dead-letter-routing-key", "plain"),
	"stream": table("x-queue-type", "stream"),
}

// program is a random conversation of two connections. Each move is one write, and depends only on the seed and
// on the replies so far. It avoids what a broker may answer in several ways: a queue has one consumer, and a move
// has one settlement.
type program struct {
	*site
	r          *rand.Rand
	queues     []string // without the stream
	groups     []string
	hasStream  bool
	named      bool
	clients    [2]*client
	transcript []string
	messages   int
	large      bool

	// These describe the current move.
	c      *client
	number uint16
	h      *channel
	sent   []string
	rest   map[*channel][]byte // the end of an incomplete message
}

func pick[T any](r *rand.Rand, from ...T) T { return from[r.IntN(len(from))] }

func (p *program) oneIn(n int) bool { return p.r.IntN(n) == 0 }

// play runs a program, and returns its transcript. around is called for each move, and must call write.
func (s *site) play(address string, seed uint64, around func(move int, write func())) []string {
	p := &program{site: s, r: rand.New(rand.NewPCG(seed, 1)), hasStream: seed%2 == 1, rest: map[*channel][]byte{}}
	p.queues = []string{"plain", pick(p.r, "short", "grouped", "limited"), pick(p.r, "short", "grouped", "limited")}
	p.groups = []string{"a", "b"}[:1+seed%2]
	s.Logf("-seed %d", seed)
	p.named = seed%3 == 0
	p.large = p.oneIn(12)
	p.prepare(address)
	alarms := p.oneIn(4)
	for move := range moves {
		if alarms && p.oneIn(10) && len(p.rest) == 0 { // an alarm blocks an incomplete message only if it is resent
			s.setAlarm(!s.alarm.Load())
			p.sent = append(p.sent, fmt.Sprint("alarm ", s.alarm.Load()))
			p.settle()
		}
		p.move()
		around(move, p.c.flush)
		p.settle()
	}
	s.setAlarm(false)
	p.settle()
	p.end()
	return append(p.transcript, s.removeQueues())
}

func (p *program) prepare(address string) {
	for i := range p.clients {
		var properties []any
		if p.named {
			properties = []any{"x-session-id", fmt.Sprint("client ", i), "x-session-expiry", int32(0)}
		}
		p.clients[i] = p.newClient(address, properties...)
	}
	p.c = p.clients[0]
	p.c.open(1)
	for _, name := range slices.Sorted(maps.Keys(queueArguments)) {
		if slices.Contains(p.queues, name) || (name == "stream" && p.hasStream) {
			p.c.send(1, &wire.QueueDeclare{Queue: name, Durable: true, Arguments: queueArguments[name], NoWait: true})
		}
	}
	p.c.flush()
	p.settle()
}

// settle waits until nothing more happens, and records the move.
func (p *program) settle() {
	p.awaitQuiet()
	heard := p.clients[0].take() + strings.ReplaceAll(p.clients[1].take(), "<", "<<")
	p.transcript = append(p.transcript, strings.Join(p.sent, "; ")+"\n"+heard)
	p.sent = nil
}

func (s *site) awaitQuiet() {
	idle := 30 * time.Millisecond
	if s.standby != nil {
		idle = 300 * time.Millisecond
	}
	time.Sleep(idle)
	for began := time.Now(); !s.relay.quiet(idle) || s.sidecar.Stats().Waiting > 0; time.Sleep(idle) {
		if time.Since(began) > 2*time.Minute {
			s.Fatalf("the sidecar makes no progress: %+v\n%s", s.sidecar.Stats(), s.relay.lastFrames())
		}
	}
}

func (p *program) send(m wire.Method) {
	p.c.send(p.number, m)
	p.sent = append(p.sent, fmt.Sprintf("%v %.60s", m.ID(), fmt.Sprint(m)))
}

func (p *program) move() {
	for _, c := range p.clients {
		c.mu.Lock()
		defer c.mu.Unlock()
	}
	i := pick(p.r, 0, 0, 0, 1)
	if p.alarm.Load() { // the withheld frames of two connections would race
		i = 0
	}
	p.c = p.clients[i]
	p.number = 1
	if i == 0 {
		p.number = pick[uint16](p.r, 1, 2, 2)
	}
	if i == 0 && p.hasStream && p.oneIn(3) {
		p.number = streamChannel
	}
	p.h = p.c.channels[p.number]
	p.sent = append(p.sent, fmt.Sprintf("%d.%d", i, p.number))
	switch {
	case p.h == nil:
		p.c.open(p.number)
	case p.rest[p.h] != nil:
		p.c.out = p.rest[p.h]
		delete(p.rest, p.h)
	case p.h.closing:
	case p.h.failed:
		p.send(&wire.ChannelCloseOk{})
		p.c.open(p.number)
	case p.number == streamChannel:
		p.streamMove()
	default:
		p.queueMove()
	}
}

func (p *program) queueMove() {
	if p.h.mode == 0 && p.oneIn(2) {
		m := pick[wire.Method](p.r, &wire.ConfirmSelect{}, &wire.ConfirmSelect{NoWait: true}, &wire.TxSelect{})
		p.h.mode = m.ID()
		p.send(m)
		if p.oneIn(2) {
			return
		}
	}
	for range pick(p.r, 1, 1, 2, 3) {
		pick(p.r, p.publish, p.publish, p.publish, p.consume, p.get, p.request)()
	}
	switch {
	case len(p.h.held) > 0 && !p.oneIn(4):
		p.settleOne()
	case p.h.mode == wire.IDTxSelect && p.oneIn(2):
		p.send(pick[wire.Method](p.r, &wire.TxCommit{}, &wire.TxCommit{}, &wire.TxRollback{}))
	case p.oneIn(12) && !p.alarm.Load():
		p.publish()
		last := len(p.c.out) - (1 + wire.FrameOverhead)
		p.rest[p.h] = slices.Clone(p.c.out[last:])
		p.c.out = p.c.out[:last]
	case p.oneIn(10):
		p.send(&wire.ChannelClose{})
		p.h.closing = true
	}
}

func (p *program) streamMove() {
	_, reads := p.h.consumers["stream"]
	switch {
	case !reads:
		p.send(&wire.BasicQos{PrefetchCount: pick[uint16](p.r, 1, 2, 3)})
		p.send(&wire.BasicConsume{Queue: "stream", ConsumerTag: "stream", Arguments: table("x-stream-offset", "first")})
		p.h.consumers["stream"] = true
	case len(p.h.held) > 0 && p.oneIn(2):
		p.settleOne()
	case p.alarm.Load(): // the requests below would race with the stream's deliveries
	case p.oneIn(8):
		p.send(&wire.BasicCancel{ConsumerTag: "stream"})
	case p.oneIn(3):
		p.get()
	default:
		for range 3 {
			p.publishTo("", "stream")
		}
	}
}

func (p *program) queue() string { return pick(p.r, p.queues...) }

func (p *program) publish() {
	switch {
	case p.h.replyTo != "":
		p.publishTo("", p.h.replyTo)
		p.h.replyTo = ""
	case p.oneIn(6):
		p.publishTo("amq.fanout", "all")
	default:
		p.publishTo("", p.queue())
	}
}

func (p *program) publishTo(exchange, key string) {
	p.messages++
	body := fmt.Appendf(nil, "m%d", p.messages)
	if p.large && p.oneIn(8) {
		body = append(body, strings.Repeat(" ", pick(p.r, 70_000, 70_000, 600_000))...)
	}
	properties := message.Properties{Set: message.PropHeaders, Headers: table("key", pick(p.r, p.groups...))}
	if _, calls := p.h.consumers[directQueue]; calls || (p.oneIn(80) && p.number != streamChannel) {
		properties.Set |= message.PropReplyTo
		properties.ReplyTo = directQueue
	}
	c := p.c
	c.send(p.number, &wire.BasicPublish{Exchange: []byte(exchange), RoutingKey: []byte(key), Mandatory: !p.oneIn(4)})
	c.out = wire.AppendHeader(c.out, p.number, 60, uint64(len(body)+1), message.AppendProperties(nil, &properties))
	for piece := range slices.Chunk(body, frameBytes-wire.FrameOverhead) {
		c.out = wire.AppendBody(c.out, p.number, piece)
	}
	c.out = wire.AppendBody(c.out, p.number, []byte(" "))
	p.sent = append(p.sent, fmt.Sprintf("publish m%d to %.20s", p.messages, key))
}

func (p *program) consume() {
	queue := pick(p.r, p.queue(), p.queue(), p.queue(), directQueue, "own")
	for _, c := range p.clients {
		for _, h := range c.channels {
			if _, taken := h.consumers[queue]; taken {
				if h == p.h && p.oneIn(3) {
					p.send(&wire.BasicCancel{ConsumerTag: queue})
				}
				return
			}
		}
	}
	m := &wire.BasicConsume{Queue: queue, ConsumerTag: queue, NoAck: queue == directQueue || p.oneIn(3)}
	if queue == "own" {
		m.Queue = ""
		p.send(&wire.QueueDeclare{Exclusive: true, AutoDelete: true})
		p.send(&wire.QueueBind{Exchange: "amq.fanout"})
	}
	p.send(&wire.BasicQos{PrefetchCount: pick[uint16](p.r, 0, 1, 2)})
	p.send(m)
	p.h.consumers[queue] = !m.NoAck
}

func (p *program) get() {
	m := &wire.BasicGet{Queue: p.queue(), NoAck: p.oneIn(3)}
	p.h.gets = append(p.h.gets, !m.NoAck)
	p.send(m)
}

func (p *program) request() {
	queue := p.queue()
	declare := &wire.QueueDeclare{Queue: queue, Durable: true, Arguments: queueArguments[queue]}
	m := pick[wire.Method](p.r, declare, &wire.QueueDeclare{Queue: queue, Passive: true}, &wire.QueueDeclare{Queue: directQueue},
		&wire.QueuePurge{Queue: queue}, &wire.QueuePurge{}, &wire.QueueDelete{Queue: queue}, &wire.ChannelFlow{Active: true},
		&wire.ExchangeDeclare{Exchange: pick(p.r, "amq.direct", "missing"), Passive: true}, &wire.BasicQos{PrefetchCount: 2})
	p.send(m)
	if m.ID() == wire.IDQueueDelete {
		p.send(declare)
	}
}

func (p *program) settleOne() {
	at := p.r.IntN(len(p.h.held))
	tag := p.h.held[at]
	multiple := p.oneIn(3)
	from := at
	if multiple {
		from = 0
	}
	p.h.held = slices.Delete(p.h.held, from, at+1)
	requeue := !p.oneIn(3)
	m := pick[wire.Method](p.r, &wire.BasicAck{DeliveryTag: tag, Multiple: multiple},
		&wire.BasicNack{DeliveryTag: tag, Multiple: multiple, Requeue: requeue})
	if !multiple && p.oneIn(3) {
		m = &wire.BasicReject{DeliveryTag: tag, Requeue: requeue}
	}
	p.c.send(p.number, m)
	p.sent = append(p.sent, fmt.Sprintf("%v of held %d to %d", m.ID(), from, at))
}

// end closes each connection in order, by an error of either layer of the broker, or by its socket.
func (p *program) end() {
	for _, c := range p.clients {
		p.c = c
		p.number = 9
		if c.isBlocked() {
			p.Error("the connection is blocked after the alarm")
		}
		for _, number := range slices.Sorted(maps.Keys(c.channels)) {
			c.out = append(c.out, p.rest[c.channels[number]]...)
		}
		c.open(p.number)
		c.flush()
		p.settle()
		switch p.r.IntN(5) {
		case 0:
			p.send(&wire.ChannelFlow{})
		case 1:
			p.send(&wire.ExchangeDeclare{Exchange: "x", Type: "fanout", NoWait: true})
			p.send(&wire.BasicRecover{})
		case 2:
			c.mu.Lock()
			c.ended = true
			c.mu.Unlock()
			_ = c.Close()
		default:
			c.send(0, &wire.ConnectionClose{})
		}
		c.flush()
		p.awaitQuiet()
		p.awaitSessions(slices.Index(p.clients[:], c) ^ 1)
		p.settle()
		_ = c.Close()
	}
}

// removeQueues describes the queues' messages, and deletes the queues.
func (s *site) removeQueues() string {
	c := s.newClient(s.direct())
	defer c.Close()
	c.open(1)
	c.send(1, &wire.QueueDelete{Queue: "stream"})
	for _, name := range []string{"plain", "short", "grouped", "limited"} {
		c.send(1, &wire.QueueDeclare{Queue: name, Durable: true, Arguments: queueArguments[name]})
		c.send(1, &wire.BasicConsume{Queue: name, ConsumerTag: name, NoAck: true})
		c.flush()
		s.awaitQuiet()
		c.send(1, &wire.QueueDelete{Queue: name})
	}
	c.flush()
	s.awaitQuiet()
	return "the final queues\n" + c.take()
}
