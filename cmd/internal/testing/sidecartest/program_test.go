package sidecartest

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/understudy-mq/understudy/amqp/v091/wire"
	"github.com/understudy-mq/understudy/core/message"
)

const (
	moves         = 40
	declaringMove = 14 // it adds the queue "late", and does nothing that an asynchronous promotion cannot repeat
	streamChannel = 3
	lateChannel   = 4
	directQueue   = "amq.rabbitmq.reply-to"
)

// largeSizes are just below the size from which a message travels in pieces, just above it, and far above it.
var largeSizes = []int{520_000, 525_000, 600_000, 1_100_000}

// counting is a text in which no long part occurs twice.
var counting = sync.OnceValue(func() string { return strings.Join(numbers(0, 250_000), " ") })

// filler returns bytes for a message's body. They differ from those of other messages, and from place to place.
func filler(number, size int) string { return " " + counting()[number:number+size-1] }

// hasLargeMessages reports whether a seed's program has them. They are rare, because they take long.
func hasLargeMessages(seed uint64) bool { return seed%11 == 1 }

var queueArguments = map[string][]byte{
	"plain":   nil,
	"short":   table("x-max-length", int32(1), "x-overflow", "reject-publish"),
	"late":    table("x-max-length", int32(2), "x-overflow", "drop-head"),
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
	asksReply  bool // a node may refuse some message at its header

	// These describe the current move.
	c      *client
	number uint16
	h      *channel
	sent   []string
	rest   map[*channel][][]byte // the frames that an incomplete message lacks
}

func pick[T any](r *rand.Rand, from ...T) T { return from[r.IntN(len(from))] }

func (p *program) oneIn(n int) bool { return p.r.IntN(n) == 0 }

// play runs a program, and returns its transcript. around is called for each move, and must call write.
func (s *site) play(address string, seed uint64, around func(move int, write func())) []string {
	p := &program{site: s, r: rand.New(rand.NewPCG(seed, 1)), hasStream: seed%2 == 1, rest: map[*channel][][]byte{}}
	p.queues = []string{"plain", pick(p.r, "short", "grouped", "limited"), pick(p.r, "short", "grouped", "limited")}
	p.groups = []string{"a", "b"}[:1+seed%2]
	s.Logf("-seed %d", seed)
	p.named = seed%3 == 0
	p.large = hasLargeMessages(seed)
	p.prepare(address)
	alarms := p.oneIn(4)
	for move := range moves {
		if alarms && p.oneIn(10) {
			s.setAlarm(!s.alarm.Load())
			p.sent = append(p.sent, fmt.Sprint("alarm ", s.alarm.Load()))
			p.settle()
		}
		p.move(move)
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
	if p.asksReply && len(p.rest) > 0 { // the sidecar holds the header of an incomplete message for up to a second
		time.Sleep(time.Second)
	}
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

func (p *program) move(move int) {
	for _, c := range p.clients {
		c.mu.Lock()
		defer c.mu.Unlock()
	}
	i := pick(p.r, 0, 0, 0, 1)
	if p.alarm.Load() || move == declaringMove { // the withheld frames of two connections would race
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
	if move == declaringMove {
		p.number = lateChannel
	}
	p.h = p.c.channels[p.number]
	p.sent = append(p.sent, fmt.Sprintf("%d.%d", i, p.number))
	defer p.continueMessages()
	switch {
	case move == declaringMove:
		p.declareLate()
	case p.h == nil:
		p.c.openLocked(p.number)
	case p.rest[p.h] != nil:
		p.continueMessages()
		if !p.alarm.Load() && (len(p.rest[p.h]) == 1 || p.oneIn(3)) { // an alarm may or may not block a message that has begun
			p.c.out = append(p.c.out, slices.Concat(p.rest[p.h]...)...)
			delete(p.rest, p.h)
		}
	case p.h.closing:
	case p.h.failed:
		p.send(&wire.ChannelCloseOk{})
		p.c.openLocked(p.number)
	case p.number == streamChannel:
		p.streamMove()
	default:
		p.queueMove()
	}
}

// continueMessages sends a few frames of the connection's incomplete messages in turn, but no last one.
func (p *program) continueMessages() {
	for range p.r.IntN(3) {
		for _, number := range slices.Sorted(maps.Keys(p.c.channels)) {
			if h := p.c.channels[number]; len(p.rest[h]) > 1 {
				p.c.out = append(p.c.out, p.rest[h][0]...)
				p.rest[h] = p.rest[h][1:]
			}
		}
	}
}

// declareLate declares and binds a queue, and fills it. A repeated publish could miss it once it is full.
func (p *program) declareLate() {
	p.c.openLocked(p.number)
	p.h = p.c.channels[p.number]
	p.send(&wire.QueueDeclare{Queue: "late", Durable: true, Arguments: queueArguments["late"]})
	p.send(&wire.QueueBind{Queue: "late", Exchange: "amq.topic", RoutingKey: "late"})
	for range 2 {
		p.publishTo("amq.topic", "late")
	}
	p.queues = append(p.queues, "late")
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
	if len(p.h.consumers) > 0 && p.oneIn(20) && !p.alarm.Load() {
		p.closeChannel()
		return
	}
	for range pick(p.r, 1, 1, 2, 3) {
		pick(p.r, p.publish, p.publish, p.publish, p.consume, p.get, p.request)()
	}
	switch {
	case p.large && p.oneIn(2) && !p.alarm.Load():
		p.beginMessage(pick(p.r, largeSizes...))
	case len(p.h.held) > 0 && !p.oneIn(4):
		p.settleOne()
	case p.h.mode == wire.IDTxSelect && p.oneIn(2):
		p.send(pick[wire.Method](p.r, &wire.TxCommit{}, &wire.TxCommit{}, &wire.TxRollback{}))
	case p.oneIn(12) && !p.alarm.Load():
		p.beginMessage(1)
	case p.oneIn(10) && len(p.h.consumers) == 0 && !p.alarm.Load(): // a close would race with deliveries
		p.closeChannel()
	}
}

func (p *program) closeChannel() {
	p.send(&wire.ChannelClose{})
	p.h.closing = true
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

func (p *program) destination() (exchange, key string) {
	switch {
	case p.routesAll:
	case p.h.replyTo != "":
		key = p.h.replyTo
		p.h.replyTo = ""
		return "", key
	case p.oneIn(6):
		return "amq.fanout", "all"
	}
	return "", p.queue()
}

func (p *program) publish() { p.publishTo(p.destination()) }

// beginMessage sends the start of a message, which later moves continue.
func (p *program) beginMessage(size int) {
	exchange, key := p.destination()
	frames := p.message(exchange, key, size)
	sent := 1 + p.r.IntN(min(3, len(frames)-1))
	p.c.out = append(p.c.out, slices.Concat(frames[:sent]...)...)
	p.rest[p.h] = frames[sent:]
}

func (p *program) publishTo(exchange, key string) {
	size := 1
	if p.large && p.oneIn(8) {
		size = pick(p.r, 70_000, 70_000, 600_000)
	}
	p.c.out = append(p.c.out, slices.Concat(p.message(exchange, key, size)...)...)
}

// message returns the frames of a new message.
func (p *program) message(exchange, key string, size int) [][]byte {
	p.messages++
	body := fmt.Append(nil, "m", p.messages, filler(p.messages, size))
	properties := message.Properties{Set: message.PropHeaders, Headers: table("key", pick(p.r, p.groups...))}
	idle := len(p.h.consumers)+len(p.h.gets) == 0 && p.number < streamChannel // a refusal would race with deliveries
	if _, calls := p.h.consumers[directQueue]; calls || (idle && p.oneIn(40)) {
		properties.Set |= message.PropReplyTo
		properties.ReplyTo = directQueue
		p.asksReply = true
	}
	p.sent = append(p.sent, fmt.Sprintf("publish m%d of %d bytes to %.20s", p.messages, len(body), key))
	m := &wire.BasicPublish{Exchange: []byte(exchange), RoutingKey: []byte(key), Mandatory: !p.oneIn(4)}
	return messageFrames(p.number, m, &properties, body)
}

// messageFrames returns the frames of a publish. The last byte of the body has its own.
func messageFrames(number uint16, m *wire.BasicPublish, properties *message.Properties, body []byte) [][]byte {
	header := wire.AppendHeader(nil, number, 60, uint64(len(body)), message.AppendProperties(nil, properties))
	frames := [][]byte{wire.AppendMethod(nil, number, m), header}
	last := len(body) - 1
	for piece := range slices.Chunk(body[:last], frameBytes-wire.FrameOverhead) {
		frames = append(frames, wire.AppendBody(nil, number, piece))
	}
	return append(frames, wire.AppendBody(nil, number, body[last:]))
}

func (p *program) consume() {
	queue := pick(p.r, p.queue(), p.queue(), p.queue(), directQueue, "own")
	if queue == "late" { // with a consumer, it may keep its excess after an alarm or a cut
		p.get()
		return
	}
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
			c.out = append(c.out, slices.Concat(p.rest[c.channels[number]]...)...)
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
	for _, name := range []string{"plain", "short", "grouped", "limited", "late"} {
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
