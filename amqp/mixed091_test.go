package amqp_test

import (
	"fmt"
	"time"

	wire091 "github.com/understudy-mq/understudy/amqp/v091/wire"
	"github.com/understudy-mq/understudy/core/message"
)

// mixed091 is an AMQP 0-9-1 client. Channel 1 publishes and gets, and every other channel has a
// consumer.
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

// frame reads the next frame of the given type.
func (c *mixed091) frame(kind uint8) (f wire091.Frame) {
	c.t.Helper()
	for f.Type != kind {
		if !c.next(&f) {
			c.t.Fatal("the connection ended")
		}
	}
	return f
}

// until reads frames up to one of the wanted methods, and returns its arguments and its message, if
// any.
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
	routed, taken := x.mixedModel.publish(m, exchange, key, false)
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
	c.gets.came = []arrival{{l, m.DeliveryTag}}
	c.gets.queue = q
	c.gets.noAck = noAck
	c.gets.credit = 1
	if !x.matchOne() {
		x.t.Errorf("what came is not the next:\n  %s", x.nearest(c.gets, c.gets.came[0]))
	}
	if c.gets.came, c.gets.queue, c.gets.credit = nil, nil, 0; int(m.MessageCount) != len(q.ready) {
		x.t.Errorf("%d are said to be left, want %d", m.MessageCount, len(q.ready))
	}
}

func (c *mixed091) consume(x *mixed, channel uint16) {
	q := x.anyQueue()
	limit := x.rng.IntN(5)
	noAck := chance(x.rng, 4)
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

// settle acknowledges or requeues a random delivery, sometimes with multiple.
func (c *mixed091) settle(x *mixed, channel uint16, y *taker) {
	tag := y.held[x.rng.IntN(len(y.held))].id
	multiple := chance(x.rng, 3)
	requeue := chance(x.rng, 2)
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
	y.settles(func(h holding) bool { return h.id == tag || (multiple && h.id < tag) }, func(h holding) {
		if y.credit >= 0 && y.queue != nil {
			y.credit++
		}
		switch {
		case how == "ack":
		case requeue:
			x.giveBack(h, how == "reject")
		default:
			h.failed++
			x.deadLetter(h.from, h.stored, "rejected")
		}
	})
}
