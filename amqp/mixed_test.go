package amqp_test

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	wire091 "github.com/understudy-mq/understudy/amqp/v091/wire"
	"github.com/understudy-mq/understudy/amqp/v10/wire"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/core/message/amqp10"
)

// go test ./amqp -run Mixed -args [-walks=N] [-seed=S]
var (
	mixedWalks = flag.Int("walks", 10, "random walks over both protocols")
	mixedSeed  = flag.Uint64("seed", 0, "seed of the first walk, 0 for one from the clock; later walks count on from it")
)

const mixedSteps = 150

// Clients of both protocols do anything to the same queues, one step at a time. Behind each, all that each has got is compared with what
// the model says, and so is what the queues have.
func TestMixedProtocolsAgreeWithTheModel(t *testing.T) {
	first := *mixedSeed
	if first == 0 {
		first = uint64(time.Now().UnixNano() % 1_000_000_000)
	}
	for seed := first; seed < first+uint64(*mixedWalks) && !t.Failed(); seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			x := newMixed(t, seed)
			defer func() {
				if t.Failed() {
					t.Logf("replay: go test ./amqp -run Mixed -args -walks=1 -seed=%d\nthe last steps:\n%s", seed, strings.Join(x.steps[max(0, len(x.steps)-12):], "\n"))
				}
			}()
			for x.step = 1; x.step <= mixedSteps && !t.Failed(); x.step++ {
				x.next()
			}
		})
	}
}

// mixed is a walk: a broker, its model, and clients of either protocol.
type mixed struct {
	*mixedModel
	t       *testing.T
	rng     *rand.Rand
	memory  *memory
	address string
	clients []mixedClient
	steps   []string
}

// mixedClient is a connection. Its idle queue has it as a consumer for as long as its session lives.
type mixedClient interface {
	act(x *mixed)
	barrier()
	leave(abruptly bool)
	idle() string
	its() []*taker
}

func newMixed(t *testing.T, seed uint64) *mixed {
	_, m, address := serve(t, nil)
	x := &mixed{mixedModel: &mixedModel{now: 4_000_000_000_000, queues: mixedQueues()}, t: t, rng: rand.New(rand.NewPCG(seed, 1)), memory: m, address: address}
	m.mu.Lock()
	m.clock = x.now
	m.mu.Unlock()
	m.control(t, &entry.LevelRaise{Level: entry.Level})
	c := dialRaw(t, address)
	for _, e := range exchanges {
		var arguments message.Table
		if e.kind == "x-delayed-message" {
			arguments = message.Table{{Key: "x-delayed-type", Value: "direct"}}
		}
		c.send(1, &wire091.ExchangeDeclare{Exchange: e.name, Type: e.kind, Arguments: message.AppendTable(nil, arguments)})
		c.await(wire091.IDExchangeDeclareOk)
	}
	for _, q := range x.queues {
		c.send(1, &wire091.QueueDeclare{Queue: q.name, Durable: true, Arguments: message.AppendTable(nil, q.arguments)})
		c.await(wire091.IDQueueDeclareOk)
	}
	for _, b := range bindings {
		c.send(1, &wire091.QueueBind{Queue: b.queue, Exchange: b.exchange, RoutingKey: b.key, Arguments: message.AppendTable(nil, b.headers)})
		c.await(wire091.IDQueueBindOk)
	}
	for i := range 4 {
		x.clients = append(x.clients, x.connect(i, i%2 == 0))
	}
	return x
}

func (x *mixed) connect(number int, v10 bool) mixedClient {
	idle := fmt.Sprintf("idle %d %d", number, x.step)
	if v10 {
		return newMixed10(x, idle)
	}
	return newMixed091(x, idle)
}

// did notes a step, for whom it fails.
func (x *mixed) did(format string, args ...any) {
	x.steps = append(x.steps, fmt.Sprintf("%d: ", x.step)+fmt.Sprintf(format, args...))
}

func (x *mixed) next() {
	switch n := x.rng.IntN(40); n {
	case 0:
		x.reconnect()
	case 1, 2:
		x.now += int64(pick(x.rng, 500, 1500, 3000))
		x.did("it is %d", x.now%1_000_000)
		x.memory.mu.Lock()
		x.memory.clock = x.now
		x.memory.mu.Unlock()
	default:
		x.clients[x.rng.IntN(len(x.clients))].act(x)
	}
	x.hear()
	x.compare()
}

// hear has the broker do all that is due, and compares what came of it.
func (x *mixed) hear() {
	for _, c := range x.clients { // all that they have sent is done
		c.barrier()
	}
	x.memory.control(x.t, &entry.Tick{})
	for _, c := range x.clients { // and all that comes of it is there
		c.barrier()
	}
	x.arrive()
	if err := x.match(); err != nil {
		x.t.Error(err)
	}
}

func (x *mixed) reconnect() {
	at, abruptly := x.rng.IntN(len(x.clients)), chance(x.rng, 2)
	c := x.clients[at]
	x.did("client %d leaves, abruptly %v", at, abruptly)
	c.leave(abruptly)
	waitFor(x.t, func() bool { q, _ := x.memory.look().Queue("/", c.idle()); return q.Consumers == 0 })
	for _, y := range c.its() {
		x.release(y, true)
		x.drop(y)
	}
	x.clients[at] = x.connect(at, chance(x.rng, 2))
}

// compare looks at what the queues have.
func (x *mixed) compare() {
	for _, q := range x.queues {
		held, consumers := 0, 0
		for _, y := range x.takers {
			if y.queue == q {
				consumers++
			}
			for _, h := range y.held {
				if h.from == q {
					held++
				}
			}
		}
		is, _ := x.memory.look().Queue("/", q.name)
		if is.Ready != len(q.ready) || is.Unacknowledged != held || is.Consumers != consumers {
			x.t.Errorf("%s has %d ready, %d unacknowledged and %d consumers, want %d, %d and %d", q.name, is.Ready, is.Unacknowledged, is.Consumers, len(q.ready), held, consumers)
		}
	}
}

func (x *mixed) anyQueue() *mixedQueue { return x.queues[x.rng.IntN(len(x.queues))] }

// destination is an exchange and a key; of the default exchange most keys are queues.
func (x *mixed) destination() (exchange, key string) {
	if chance(x.rng, 2) {
		if chance(x.rng, 8) {
			return "", "nowhere"
		}
		return "", x.anyQueue().name
	}
	return pick(x.rng, "amq.direct", "amq.fanout", "amq.topic", "amq.headers", "later", "later", "hashed", "spread", "any"), pick(x.rng, keys...)
}

// settles takes some of what a taker holds.
func (x *taker) settles(which func(holding) bool, do func(holding)) {
	held := x.held
	x.held = nil
	for _, h := range held {
		if which(h) {
			do(h)
		} else {
			x.held = append(x.held, h)
		}
	}
}

// mixed091 is a client of AMQP 0-9-1. Channel 1 publishes and gets, each other has a consumer.
type mixed091 struct {
	*rawClient
	name     string
	gets     *taker
	takers   map[uint16]*taker
	outcomes []wire091.ID
	returned []look
}

func newMixed091(x *mixed, idle string) *mixed091 {
	c := &mixed091{rawClient: dialRaw(x.t, x.address), name: idle, gets: &taker{name: "gets of " + idle}, takers: map[uint16]*taker{}}
	_ = c.nc.SetDeadline(time.Now().Add(timeout))
	c.send(1, &wire091.ConfirmSelect{})
	c.until(wire091.IDConfirmSelectOk)
	c.send(1, &wire091.QueueDeclare{Queue: idle})
	c.until(wire091.IDQueueDeclareOk)
	c.send(1, &wire091.BasicConsume{Queue: idle, ConsumerTag: "idle"})
	c.until(wire091.IDBasicConsumeOk)
	x.takers = append(x.takers, c.gets)
	return c
}

func (c *mixed091) idle() string { return c.name }

func (c *mixed091) its() []*taker {
	all := []*taker{c.gets}
	for channel := range uint16(10) {
		if y := c.takers[channel]; y != nil {
			all = append(all, y)
		}
	}
	return all
}

func (c *mixed091) leave(abruptly bool) {
	if !abruptly {
		c.send(0, &wire091.ConnectionClose{ReplyCode: 200})
		c.until(wire091.IDConnectionCloseOk)
	}
	_ = c.nc.Close()
}

func (c *mixed091) barrier() {
	c.send(1, &wire091.ExchangeDeclare{Exchange: "amq.direct", Type: "direct", Passive: true})
	c.until(wire091.IDExchangeDeclareOk)
}

// frame reads the next one of a type.
func (c *mixed091) frame(kind uint8) (f wire091.Frame) {
	c.t.Helper()
	for f.Type != kind {
		if !c.next(&f) {
			c.t.Fatal("the connection ended")
		}
	}
	return f
}

// until reads up to a method, and answers its arguments and what it brings.
func (c *mixed091) until(want ...wire091.ID) (id wire091.ID, args []byte, l look) {
	c.t.Helper()
	for {
		f := c.frame(wire091.FrameMethod)
		id, args, _ = wire091.SplitMethod(append([]byte(nil), f.Payload...))
		channel := f.Channel
		if id.HasContent() {
			l = c.content()
		}
		switch id {
		case wire091.IDBasicDeliver:
			var m wire091.BasicDeliver
			_ = m.Decode(args)
			l["redelivered"], l["exchange"], l["routing-key"] = fmt.Sprint(m.Redelivered), string(m.Exchange), string(m.RoutingKey)
			c.takers[channel].came = append(c.takers[channel].came, arrival{l, m.DeliveryTag})
			continue
		case wire091.IDBasicReturn:
			var m wire091.BasicReturn
			_ = m.Decode(args)
			l["exchange"], l["routing-key"] = string(m.Exchange), string(m.RoutingKey)
			c.returned = append(c.returned, l)
			continue
		case wire091.IDBasicAck, wire091.IDBasicNack:
			c.outcomes = append(c.outcomes, id)
		}
		for _, w := range want {
			if id == w {
				return id, args, l
			}
		}
		if id != wire091.IDBasicAck && id != wire091.IDBasicNack {
			c.t.Fatalf("%s came, want %s: %q", id, want, args)
		}
	}
}

func (c *mixed091) content() look {
	c.t.Helper()
	var h wire091.ContentHeader
	if err := h.Decode(append([]byte(nil), c.frame(wire091.FrameHeader).Payload...)); err != nil {
		c.t.Fatal(err)
	}
	var body []byte
	for uint64(len(body)) < h.BodySize {
		body = append(body, c.frame(wire091.FrameBody).Payload...)
	}
	l, err := seen091(h.Properties, body)
	if err != nil {
		c.t.Fatal(err)
	}
	return l
}

func (c *mixed091) act(x *mixed) {
	channel := uint16(2 + x.rng.IntN(3))
	y := c.takers[channel]
	switch n := x.rng.IntN(12); {
	case n < 5:
		c.publish(x)
	case n < 7:
		c.get(x)
	case n == 7 && len(c.gets.held) > 0:
		c.settle(x, 1, c.gets)
	case y == nil:
		c.consume(x, channel)
	case n == 8 && y.queue != nil:
		x.did("%s cancels", y.name)
		c.send(channel, &wire091.BasicCancel{ConsumerTag: "c"})
		c.until(wire091.IDBasicCancelOk)
		y.queue = nil
	case n == 9:
		x.did("%s closes its channel", y.name)
		c.send(channel, &wire091.ChannelClose{ReplyCode: 200})
		c.until(wire091.IDChannelCloseOk)
		x.release(y, true)
		x.drop(y)
		delete(c.takers, channel)
	case len(y.held) > 0:
		c.settle(x, channel, y)
	default:
		c.publish(x)
	}
}

func (c *mixed091) publish(x *mixed) {
	m := make091(x.rng, x.step)
	exchange, key := x.destination()
	mandatory := chance(x.rng, 2)
	x.did("%s publishes to %q with %q, mandatory %v: %.500v", c.name, exchange, key, mandatory, m.over091())
	b := wire091.AppendMethod(nil, 1, &wire091.BasicPublish{Exchange: []byte(exchange), RoutingKey: []byte(key), Mandatory: mandatory})
	b = wire091.AppendHeader(b, 1, 60, uint64(len(m.body)), message.AppendProperties(nil, &m.p))
	c.outcomes, c.returned = nil, nil
	c.write(wire091.AppendBody(b, 1, []byte(m.body)))
	got, _, _ := c.until(wire091.IDBasicAck, wire091.IDBasicNack)
	routed, taken := x.mixedModel.publish(m, exchange, key)
	if want := map[bool]wire091.ID{true: wire091.IDBasicAck, false: wire091.IDBasicNack}[taken]; got != want {
		x.t.Errorf("the publish is answered by %s, want %s", got, want)
	}
	if want := mandatory && !routed; len(c.returned) > 0 != want {
		x.t.Errorf("the message is returned: %v, want %v", len(c.returned) > 0, want)
	} else if want {
		l := m.over091()
		l["exchange"], l["routing-key"] = exchange, key
		if d := c.returned[0].unlike(l); d != "" {
			x.t.Errorf("the message is returned with %s", d)
		}
	}
}

func (c *mixed091) get(x *mixed) {
	q, noAck := x.anyQueue(), chance(x.rng, 3)
	x.did("%s gets from %s, without acknowledgement %v", c.name, q.name, noAck)
	c.send(1, &wire091.BasicGet{Queue: q.name, NoAck: noAck})
	id, args, l := c.until(wire091.IDBasicGetOk, wire091.IDBasicGetEmpty)
	x.expire(q)
	if id == wire091.IDBasicGetEmpty {
		if len(q.ready) > 0 {
			x.t.Errorf("%s is said to be empty, and has %d", q.name, len(q.ready))
		}
		return
	}
	var m wire091.BasicGetOk
	_ = m.Decode(args)
	l["redelivered"], l["exchange"], l["routing-key"] = fmt.Sprint(m.Redelivered), string(m.Exchange), string(m.RoutingKey)
	c.gets.came, c.gets.queue, c.gets.noAck, c.gets.credit = []arrival{{l, m.DeliveryTag}}, q, noAck, 1
	if !x.matchOne() {
		x.t.Errorf("what came is not the next:\n  %s", x.nearest(c.gets, c.gets.came[0]))
	}
	if c.gets.came, c.gets.queue, c.gets.credit = nil, nil, 0; int(m.MessageCount) != len(q.ready) {
		x.t.Errorf("%d are said to be left, want %d", m.MessageCount, len(q.ready))
	}
}

func (c *mixed091) consume(x *mixed, channel uint16) {
	q, limit, noAck := x.anyQueue(), x.rng.IntN(5), chance(x.rng, 4)
	y := &taker{name: fmt.Sprintf("%s/%d", c.name, channel), queue: q, credit: limit, noAck: noAck}
	if limit == 0 || noAck {
		y.credit = -1
	}
	x.did("%s consumes from %s, prefetch %d, without acknowledgement %v", y.name, q.name, limit, noAck)
	c.takers[channel] = y
	x.takers = append(x.takers, y)
	c.send(channel, &wire091.ChannelOpen{})
	c.until(wire091.IDChannelOpenOk)
	c.send(channel, &wire091.BasicQos{PrefetchCount: uint16(limit)})
	c.until(wire091.IDBasicQosOk)
	c.send(channel, &wire091.BasicConsume{Queue: q.name, ConsumerTag: "c", NoAck: noAck})
	c.until(wire091.IDBasicConsumeOk)
}

// settle acknowledges or gives back one delivery, or all up to it.
func (c *mixed091) settle(x *mixed, channel uint16, y *taker) {
	tag, multiple, requeue := y.held[x.rng.IntN(len(y.held))].id, chance(x.rng, 3), chance(x.rng, 2)
	how := pick(x.rng, "ack", "nack", "reject")
	multiple = multiple && how != "reject"
	x.did("%s says %s of %d, multiple %v, requeue %v", y.name, how, tag, multiple, requeue)
	var m wire091.Method
	switch how {
	case "ack":
		m = &wire091.BasicAck{DeliveryTag: tag, Multiple: multiple}
	case "nack":
		m = &wire091.BasicNack{DeliveryTag: tag, Multiple: multiple, Requeue: requeue}
	default:
		m = &wire091.BasicReject{DeliveryTag: tag, Requeue: requeue}
	}
	c.send(channel, m)
	y.settles(func(h holding) bool { return h.id == tag || multiple && h.id < tag }, func(h holding) {
		if y.credit >= 0 && y.queue != nil {
			y.credit++
		}
		switch {
		case how == "ack":
		case requeue:
			x.giveBack(h, how == "reject")
		default:
			x.deadLetter(h.from, h.stored, "rejected")
		}
	})
}

// mixed10 is a client of AMQP 1.0. Link 0 has its idle queue, link 1 no target, and each from 2 on a consumer.
type mixed10 struct {
	*raw10
	name      string
	takers    map[uint32]*taker
	counts    map[uint32]uint32
	sent      uint32
	transfers uint32
	outcomes  map[uint32]wire.Code
}

const linkToAny, linkToOne = 1, 99

func newMixed10(x *mixed, idle string) *mixed10 {
	c := &mixed10{raw10: connectRaw10(x.t, x.address, opened()).begin(), name: idle, takers: map[uint32]*taker{}, counts: map[uint32]uint32{}, outcomes: map[uint32]wire.Code{}}
	c.consumes(0, idle)
	c.send(0, &wire.Attach{Name: "any", Handle: linkToAny, SenderSettleMode: 2, Source: terminus(&wire.Source{}), Target: terminus(&wire.Target{})})
	expect[wire.Attach](c.raw10)
	expect[wire.Flow](c.raw10)
	return c
}

func (c *mixed10) idle() string { return c.name }

func (c *mixed10) its() (all []*taker) {
	for handle := range uint32(10) {
		if y := c.takers[handle]; y != nil {
			all = append(all, y)
		}
	}
	return all
}

func (c *mixed10) leave(abruptly bool) {
	if !abruptly {
		c.send(0, &wire.Close{})
		c.until(&wire.Close{}, nil)
	}
	_ = c.nc.Close()
}

func (c *mixed10) flow(handle, credit uint32, drain, echo bool) {
	c.send(0, &wire.Flow{NextIncomingID: wire.Some(c.transfers), IncomingWindow: 1000, Handle: wire.Some(handle), DeliveryCount: wire.Some(c.counts[handle]),
		LinkCredit: wire.Some(credit), Drain: drain, Echo: echo})
}

func (c *mixed10) barrier() {
	c.flow(0, 0, false, true)
	var f wire.Flow
	c.until(&f, func() bool { return f.Handle == wire.Some(0) })
}

// until reads frames into x up to one that is meant.
func (c *mixed10) until(x wire.Composite, meant func() bool) {
	c.t.Helper()
	for {
		_, code, list, payload := c.next()
		switch code {
		case wire.CodeTransfer:
			c.receive(list, payload)
			continue
		case wire.CodeDisposition:
			var d wire.Disposition
			_ = wire.DecodeList(list, &d)
			state, _, _, _ := wire.Split(d.State)
			for id := d.First; id <= d.Last.Or(d.First); id++ {
				c.outcomes[id] = state
			}
		}
		if code == x.Code() {
			if err := wire.DecodeList(list, x); err != nil {
				c.t.Fatal(err)
			}
			if meant == nil || meant() {
				return
			}
		} else if code != wire.CodeFlow && code != wire.CodeDisposition {
			c.t.Fatalf("%v came where %v was due: %q", code, x.Code(), list)
		}
	}
}

func (c *mixed10) receive(list, payload []byte) {
	c.t.Helper()
	var first wire.Transfer
	if err := wire.DecodeList(list, &first); err != nil {
		c.t.Fatal(err)
	}
	whole := append([]byte(nil), payload...)
	c.transfers++
	for more := first.More; more; c.transfers++ {
		_, code, list, payload := c.next()
		var x wire.Transfer
		if code != wire.CodeTransfer || wire.DecodeList(list, &x) != nil {
			c.t.Fatalf("%v came in the midst of a message", code)
		}
		more, whole = x.More, append(whole, payload...)
	}
	var h amqp10.Head
	if err := amqp10.ParseHead(whole, &h); err != nil {
		c.t.Fatal(err)
	}
	l, err := seen10(&h, whole)
	if err != nil {
		c.t.Fatal(err)
	}
	y := c.takers[first.Handle]
	if c.counts[first.Handle]++; first.Settled != y.noAck {
		c.t.Errorf("%s gets a delivery that is settled: %v", y.name, first.Settled)
	}
	y.came = append(y.came, arrival{l, uint64(first.DeliveryID.Value)})
}

func (c *mixed10) act(x *mixed) {
	handle := uint32(2 + x.rng.IntN(3))
	y := c.takers[handle]
	switch n := x.rng.IntN(12); {
	case n < 4:
		c.publish(x)
	case y == nil:
		c.consume(x, handle)
	case n == 4:
		x.did("%s detaches", y.name)
		c.send(0, &wire.Detach{Handle: handle, Closed: true})
		c.until(&wire.Detach{}, nil)
		x.release(y, false)
		x.drop(y)
		delete(c.takers, handle)
		delete(c.counts, handle)
	case n < 7:
		y.credit = x.rng.IntN(5)
		x.did("%s gives credit for %d", y.name, y.credit)
		c.flow(handle, uint32(y.credit), false, false)
	case n == 7:
		c.drain(x, handle, y)
	case len(y.held) > 0:
		c.settle(x, y)
	default:
		c.publish(x)
	}
}

// drain has what there is come at once, and the rest of the credit given up.
func (c *mixed10) drain(x *mixed, handle uint32, y *taker) {
	y.credit = 1 + x.rng.IntN(4)
	x.did("%s drains %d", y.name, y.credit)
	end := c.counts[handle] + uint32(y.credit)
	c.flow(handle, uint32(y.credit), true, false)
	var f wire.Flow
	c.until(&f, func() bool { return f.Handle == wire.Some(handle) && f.Drain })
	if f.LinkCredit.Or(9) != 0 || f.DeliveryCount.Or(0) != end {
		x.t.Errorf("the drain ends with %+v, want the count %d", f, end)
	}
	c.counts[handle] = end
	x.hear()
	y.credit = 0
}

func (c *mixed10) consume(x *mixed, handle uint32) {
	q, settled := x.anyQueue(), chance(x.rng, 4)
	y := &taker{name: fmt.Sprintf("%s/%d", c.name, handle), v10: true, queue: q, noAck: settled}
	x.did("%s attaches to %s, settled %v", y.name, q.name, settled)
	c.takers[handle] = y
	x.takers = append(x.takers, y)
	c.send(0, &wire.Attach{Name: y.name, Handle: handle, Receiver: true, SenderSettleMode: map[bool]uint8{true: 1, false: 0}[settled],
		Source: terminus(&wire.Source{Address: address10("/queues/" + q.name)}), Target: terminus(&wire.Target{})})
	c.until(&wire.Attach{}, nil)
}

func (c *mixed10) publish(x *mixed) {
	exchange, key := x.destination()
	address := "/exchanges/" + exchange + "/" + key
	if exchange == "" {
		address = "/queues/" + key
	}
	handle, to := uint32(linkToAny), address
	if key != "nowhere" && chance(x.rng, 2) {
		handle, to = linkToOne, ""
		c.send(0, &wire.Attach{Name: "one", Handle: handle, SenderSettleMode: 2, Source: terminus(&wire.Source{}), Target: terminus(&wire.Target{Address: address10(address)})})
		c.until(&wire.Attach{}, nil)
		var f wire.Flow
		c.until(&f, func() bool { return f.Handle == wire.Some(handle) })
	}
	m := make10(x.rng, x.step, to)
	settled, id := chance(x.rng, 6), c.sent
	x.did("%s publishes to %s over link %d, settled %v: %.500v", c.name, address, handle, settled, m.over091())
	c.sent++
	c.transfer(&wire.Transfer{Handle: handle, DeliveryID: wire.Some(id), DeliveryTag: []byte{1}, Settled: settled}, m.encoded(x.rng))
	routed, taken := x.mixedModel.publish(m, exchange, key)
	if !settled {
		want := wire.CodeAccepted
		switch {
		case !taken:
			want = wire.CodeRejected
		case !routed:
			want = wire.CodeReleased
		}
		c.until(&wire.Disposition{}, nil)
		if c.outcomes[id] != want {
			x.t.Errorf("the message is answered by %v, want %v", c.outcomes[id], want)
		}
	}
	if handle == linkToOne {
		c.send(0, &wire.Detach{Handle: handle, Closed: true})
		c.until(&wire.Detach{}, nil)
	}
}

// settle gives a range of deliveries an outcome, whatever link of the session they came by.
func (c *mixed10) settle(x *mixed, y *taker) {
	first := y.held[x.rng.IntN(len(y.held))].id
	last := first + uint64(x.rng.IntN(3))
	var state wire.Composite
	var modified wire.Modified
	remarks := look{}
	how := pick(x.rng, "accepted", "accepted", "rejected", "released", "modified")
	switch how {
	case "accepted":
		state = &wire.Accepted{}
	case "rejected":
		state = &wire.Rejected{}
	case "released":
		state = &wire.Released{}
	default:
		modified.DeliveryFailed, modified.UndeliverableHere = chance(x.rng, 2), chance(x.rng, 3)
		if chance(x.rng, 2) {
			said := amqp10.Map{{Key: amqp10.Symbol("x-seen"), Value: fmt.Sprintf("in step %d", x.step)}, {Key: amqp10.Symbol("x-n"), Value: int32(x.step)}}
			modified.MessageAnnotations = amqp10.Append(nil, said)
			remarks["x-seen"], remarks["x-n"] = shown(said[0].Value), shown(said[1].Value)
		}
		state = &modified
	}
	if how != "accepted" && x.awaited(c, first, last) {
		last = first // each comes again as soon as it is back
	}
	x.did("%s says %s %+v of %d to %d", y.name, how, modified, first, last)
	c.send(0, &wire.Disposition{Receiver: true, First: uint32(first), Last: wire.Some(uint32(last)), Settled: true, State: terminus(state)})
	for _, y := range c.its() {
		y.settles(func(h holding) bool { return h.id >= first && h.id <= last }, func(h holding) {
			for key, value := range remarks {
				h.remarks[key] = value
			}
			switch {
			case how == "accepted":
			case how == "rejected" || modified.UndeliverableHere:
				x.deadLetter(h.from, h.stored, "rejected")
			default:
				x.giveBack(h, modified.DeliveryFailed)
			}
		})
	}
}

// awaited says whether somebody has credit for a queue that one of these deliveries is from.
func (x *mixed) awaited(c *mixed10, first, last uint64) bool {
	for _, y := range c.its() {
		for _, h := range y.held {
			for _, z := range x.takers {
				if h.id >= first && h.id <= last && z.queue == h.from && z.credit != 0 {
					return true
				}
			}
		}
	}
	return false
}
