package amqp_test

import (
	"fmt"

	"github.com/understudy-mq/understudy/amqp/v10/wire"
	"github.com/understudy-mq/understudy/core/message/amqp10"
)

// mixed10 is the AMQP 1.0 client of the randomized test. Link 0 consumes from a queue that stays
// empty, link 1 is a sender without a target, and the further links are consumers.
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
	c := &mixed10{
		raw10:    connectRaw10(x.t, x.address, opened()).begin(),
		name:     idle,
		takers:   map[uint32]*taker{},
		counts:   map[uint32]uint32{},
		outcomes: map[uint32]wire.Code{},
	}
	c.consumes(0, idle)
	c.send(0, &wire.Attach{
		Name:             "any",
		Handle:           linkToAny,
		SenderSettleMode: 2,
		Source:           terminus(&wire.Source{}),
		Target:           terminus(&wire.Target{}),
	})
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
	c.send(0, &wire.Flow{
		NextIncomingID: wire.Some(c.transfers),
		IncomingWindow: 1000,
		Handle:         wire.Some(handle),
		DeliveryCount:  wire.Some(c.counts[handle]),
		LinkCredit:     wire.Some(credit),
		Drain:          drain,
		Echo:           echo,
	})
}

func (c *mixed10) barrier() {
	c.flow(0, 0, false, true)
	var f wire.Flow
	c.until(&f, func() bool { return f.Handle == wire.Some(0) })
}

// until reads frames, and decodes those of x's type into x, until the callback meant returns true.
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
	c.counts[first.Handle]++
	if first.Settled != y.noAck {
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

// drain grants credit with the drain flag, so that the broker sends the available messages and
// discards the remaining credit.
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
		c.send(0, &wire.Attach{
			Name:             "one",
			Handle:           handle,
			SenderSettleMode: 2,
			Source:           terminus(&wire.Source{}),
			Target:           terminus(&wire.Target{Address: address10(address)}),
		})
		c.until(&wire.Attach{}, nil)
		var f wire.Flow
		c.until(&f, func() bool { return f.Handle == wire.Some(handle) })
	}
	m := make10(x.rng, x.step, to)
	settled, id := chance(x.rng, 6), c.sent
	x.did("%s publishes to %s over link %d, settled %v: %.500v", c.name, address, handle, settled, m.over091())
	c.sent++
	c.transfer(&wire.Transfer{Handle: handle, DeliveryID: wire.Some(id), DeliveryTag: []byte{1}, Settled: settled}, m.encoded(x.rng))
	routed, taken := x.mixedModel.publish(m, exchange, key, settled)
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

// settle gives a range of deliveries an outcome. The range may span several links.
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
			said := amqp10.Map{
				{Key: amqp10.Symbol("x-seen"), Value: fmt.Sprintf("in step %d", x.step)},
				{Key: amqp10.Symbol("x-n"), Value: int32(x.step)},
			}
			modified.MessageAnnotations = amqp10.Append(nil, said)
			remarks["x-seen"], remarks["x-n"] = shown(said[0].Value), shown(said[1].Value)
		}
		state = &modified
	}
	if how != "accepted" && x.awaited(c, first, last) {
		last = first // only one delivery, because a requeued message is redelivered immediately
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
				if how == "rejected" || modified.DeliveryFailed {
					h.failed++
				}
				x.deadLetter(h.from, h.stored, "rejected")
			default:
				x.giveBack(h, modified.DeliveryFailed)
			}
		})
	}
}

// awaited reports whether a consumer has credit for the queue of any delivery from first to last.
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
