package amqp_test

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/amqp"
	"github.com/understudy-mq/understudy/amqp/endpoint"
	wire091 "github.com/understudy-mq/understudy/amqp/v091/wire"
	"github.com/understudy-mq/understudy/amqp/v10/wire"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/message/amqp10"
	"github.com/understudy-mq/understudy/session"
)

// These tests cover further bugs that other brokers and clients have had.

// repeating is a session that submits each credit command twice, as a node does if it loses the
// leader before the reply.
type repeating struct{ endpoint.Session }

func (s repeating) Do(cmd entry.Addressed) {
	if x, ok := cmd.(*entry.Credit); ok && !x.Echo && !x.Drain {
		again := *x
		s.Session.Do(&again)
	}
	s.Session.Do(cmd)
}

// losing is an endpoint that drops the event of one delivery.
type losing struct {
	session.Endpoint
	tag uint64
}

func (e losing) Events(events []session.Event) {
	e.Endpoint.Events(slices.DeleteFunc(events, func(x session.Event) bool { return x.Kind == core.EffectDelivered && x.Tag == e.tag }))
}

// Covers a problem reported in rabbitmq/rabbitmq-server#11841, #15883
func TestCountsOfALinkAgreeWhateverWasLost(t *testing.T) {
	for _, lost := range []uint64{0, 2} {
		_, _, address := serve(t, func(o *amqp.Options) {
			attach := o.Endpoint.Attach
			o.Endpoint.Attach = func(ctx context.Context, a session.Attach, e session.Endpoint) (endpoint.Session, error) {
				s, err := attach(ctx, a, losing{e, lost})
				return repeating{s}, err
			}
		})
		fill(t, address, "q", 10)
		c := connectRaw10(t, address, opened()).begin()
		c.consumes(0, "q")
		take := func(want ...int) {
			t.Helper()
			for _, i := range want {
				if _, body := c.delivery(); body != fmt.Sprint(i) {
					t.Errorf("%q came, want %d", body, i)
				}
			}
		}
		c.credit(0, 0, 3, nil)
		if lost == 0 {
			take(0, 1, 2)
		} else {
			take(0, 2)
		}
		c.credit(0, 0, 3, func(f *wire.Flow) { f.Echo = true }) // the client's own count is behind
		if f := expect[wire.Flow](c); f.DeliveryCount.Or(9) != 3 || f.LinkCredit.Or(9) != 0 {
			t.Errorf("the counts are %+v", f)
		}
		c.credit(0, 3, 2, nil)
		take(3, 4)
	}
}

// Covers a problem reported in apache/activemq-artemis ART-1934, Azure/amqpnetlite#218
func TestFramesAreAsLongAsTheirReceiverTakes(t *testing.T) {
	_, _, address := serve(t, nil)
	big := strings.Repeat("x", 300_000)
	for _, limit := range []uint32{512, 1 << 18} {
		c := connectRaw10(t, address, &wire.Open{ContainerID: "raw", MaxFrameSize: limit}).begin()
		c.publishes(0, "q", 0)
		for b := data10(big); len(b) > 0; b = b[min(len(b), 130_000):] { // frames up to the broker's limit, regardless of the client's
			c.transfer(&wire.Transfer{DeliveryID: wire.Some(0), DeliveryTag: []byte{1}, More: len(b) > 130_000}, b[:min(len(b), 130_000)])
		}
		c.accepted(0, 0)
		c.consumes(1, "q")
		c.credit(1, 0, 1, nil)
		for more := true; more; {
			size, code, list, _ := c.next()
			var x wire.Transfer
			if code != wire.CodeTransfer || wire.DecodeList(list, &x) != nil || size > int(min(limit, 131_072)) {
				t.Fatalf("a frame of %d octets with %v to a client that takes %d", size, code, limit)
			}
			if more = x.More; limit == 512 && x.DeliveryID.Set { // the client's window is 1000 frames
				c.send(0, &wire.Flow{NextIncomingID: wire.Some(0), IncomingWindow: 1 << 20})
			}
		}
		c.send(0, &wire.Disposition{Receiver: true, First: 0, Settled: true, State: terminus(&wire.Accepted{})})
		c.send(0, &wire.Close{})
		expect[wire.Close](c)
	}
}

// Covers a problem reported in vcabbage/amqp#161
func TestBigMessagesOfALinkDoNotInterleave(t *testing.T) {
	_, _, address := serve(t, nil)
	c := connectRaw10(t, address, &wire.Open{ContainerID: "raw", MaxFrameSize: 512}).begin()
	for handle, queue := range []string{"p", "q"} {
		c.publishes(uint32(handle), queue, 0)
		c.consumes(uint32(handle)+2, queue)
	}
	for id := range uint32(6) {
		c.message(id%2, id, strings.Repeat(fmt.Sprint(id), 3000))
		c.accepted(id, id)
	}
	for handle := range uint32(2) {
		c.credit(handle+2, 0, 3, nil)
	}
	under, next := map[uint32]uint32{}, uint32(0) // deliveries that have begun, by link
	for left := 6; left > 0; {
		_, code, list, _ := c.next()
		var x wire.Transfer
		if code != wire.CodeTransfer || wire.DecodeList(list, &x) != nil {
			t.Fatalf("%v came", code)
		}
		if _, begun := under[x.Handle]; x.DeliveryID.Set == begun || (x.DeliveryID.Set && x.DeliveryID.Value != next) {
			t.Fatalf("in the midst of %v comes %+v, want delivery %d", under, x, next)
		}
		if x.DeliveryID.Set {
			under[x.Handle] = next
			next++
		}
		if !x.More {
			delete(under, x.Handle)
			left--
		}
	}
}

// Covers a problem reported in apache/activemq-nms-amqp#20
func TestASenderThatWaitsForOneOutcomeGetsIt(t *testing.T) {
	c := dialRaw10(t, opened())
	c.publishes(0, "q", 0)
	for id := range uint32(20) {
		c.transfer(&wire.Transfer{DeliveryID: wire.Some(id), DeliveryTag: []byte{1}, Batchable: true, Settled: id%3 == 1}, data10("x"))
		if id%3 != 1 { // no disposition's range may include a pre-settled transfer
			if d := expect[wire.Disposition](c); d.First != id || d.Last.Or(id) != id || !wire.Is(d.State, wire.CodeAccepted) {
				t.Fatalf("transfer %d is answered by %+v", id, d)
			}
		}
	}
}

// Covers a problem reported in apache/activemq-artemis ART-795, rabbitmq/rabbitmq-server#13231
func TestOtherConnectionsCanSendToADynamicQueue(t *testing.T) {
	for name, end := range map[string]func(*raw10){
		"link closed":     func(c *raw10) { c.send(0, &wire.Detach{Handle: 0, Closed: true}) },
		"session ended":   func(c *raw10) { c.send(0, &wire.End{}) },
		"connection lost": func(c *raw10) { _ = c.nc.Close() },
	} {
		t.Run(name, func(t *testing.T) {
			_, m, address := serve(t, nil)
			c := connectRaw10(t, address, opened()).begin()
			c.send(0, &wire.Attach{
				Name:     "replies",
				Receiver: true,
				Source:   terminus(&wire.Source{Dynamic: true}),
				Target:   terminus(&wire.Target{}),
			})
			var source wire.Source
			if err := wire.Decode(expect[wire.Attach](c).Source, &source); err != nil {
				t.Fatal(err)
			}
			value, _ := amqp10.Parse(source.Address)
			to := value.(string)
			c.credit(0, 0, 2, nil)
			other := connectRaw10(t, address, opened()).begin()
			other.publishes(0, to, 0)
			other.message(0, 0, "by its address")
			other.accepted(0, 0)
			other.send(0, &wire.Attach{Name: "any", Handle: 1, Source: terminus(&wire.Source{}), Target: terminus(&wire.Target{})})
			expect[wire.Attach](other)
			expect[wire.Flow](other)
			other.transfer(&wire.Transfer{
				Handle:      1,
				DeliveryID:  wire.Some(1),
				DeliveryTag: []byte{1},
			}, append(sections10(amqp10.SectionProperties, amqp10.List{nil, nil, to}), data10("by 'to'")...))
			other.accepted(1, 1)
			for _, want := range []string{"by its address", "by 'to'"} {
				if _, body := c.delivery(); body != want {
					t.Errorf("%q came, want %q", body, want)
				}
			}
			end(c)
			waitFor(t, func() bool {
				_, there := m.look().Queue("/", strings.TrimPrefix(to, "/queues/"))
				return !there
			})
		})
	}
}

// Covers a problem reported in rabbitmq/rabbitmq-server#10623
func TestAnEmptyTableOfHeadersStays(t *testing.T) {
	_, _, address := serve(t, nil)
	c := dialRaw(t, address)
	c.send(1, &wire091.QueueDeclare{Queue: "q"})
	c.await(wire091.IDQueueDeclareOk)
	properties := []byte{0x20, 0, 0, 0, 0, 0} // only the headers property, with an empty table
	c.write(wire091.AppendHeader(wire091.AppendMethod(nil, 1, &wire091.BasicPublish{RoutingKey: []byte("q")}), 1, 60, 0, properties))
	c.send(1, &wire091.BasicGet{Queue: "q", NoAck: true})
	c.await(wire091.IDBasicGetOk)
	var f wire091.Frame
	if !c.next(&f) || f.Type != wire091.FrameHeader || !bytes.HasSuffix(f.Payload, properties) {
		t.Errorf("%+v came behind the message's method", f)
	}
}

// Covers a problem reported in amqp/rhea#354
func TestAClientThatIsRefusedForEverCostsNothing(t *testing.T) {
	c := dialRaw10(t, opened())
	c.publishes(1, "q", 0)
	for i := range 10_000 { // more attaches than a connection's link limit
		if i%50 == 49 { // avoids the delay after many consecutive refusals
			c.publishes(2, "r", 0)
			c.send(0, &wire.Detach{Handle: 2, Closed: true})
			expect[wire.Detach](c)
		}
		c.send(0, &wire.Attach{
			Name:     "l",
			Receiver: true,
			Source:   terminus(&wire.Source{Address: address10("/queues/none")}),
			Target:   terminus(&wire.Target{}),
		})
		if a := expect[wire.Attach](c); a.Source != nil {
			t.Fatalf("attempt %d is answered by %+v", i, a)
		}
		if d := expect[wire.Detach](c); errorIn(t, d.Error).Condition != "amqp:not-found" {
			t.Fatalf("attempt %d ends by %+v", i, d)
		}
		c.send(0, &wire.Detach{Handle: 0, Closed: true})
	}
	c.message(1, 0, "x")
	c.accepted(0, 0)
}

func TestRepeatedRefusalsAreDelayed(t *testing.T) {
	c := dialRaw10(t, opened())
	c.publishes(1, "q", 0)
	refuse := func(n int) time.Duration {
		began := time.Now()
		for range n {
			c.send(0, &wire.Attach{
				Name:     "l",
				Receiver: true,
				Source:   terminus(&wire.Source{Address: address10("/queues/none")}),
				Target:   terminus(&wire.Target{}),
			})
			expect[wire.Attach](c)
			expect[wire.Detach](c)
			c.send(0, &wire.Detach{Handle: 0, Closed: true})
		}
		return time.Since(began)
	}
	refuse(100)
	if d := refuse(3); d < 300*time.Millisecond {
		t.Errorf("three more refusals took %v", d)
	}
	c.send(0, &wire.Attach{
		Name:     "l",
		Receiver: true,
		Source:   terminus(&wire.Source{Address: address10("/queues/none")}),
		Target:   terminus(&wire.Target{}),
	})
	c.message(1, 0, "x") // other links are not delayed
	c.accepted(0, 0)
	expect[wire.Attach](c)
	expect[wire.Detach](c)
}
