package amqp_test

import (
	"bytes"
	"context"
	"fmt"
	"net"
	"testing"
	"time"

	amqp091 "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/amqp"
	"github.com/understudy-mq/understudy/amqp/v10/wire"
	"github.com/understudy-mq/understudy/core/message/amqp10"
)

// These frame-level tests cover bugs that other brokers and clients have had. Public bug reports
// are cited.

// pipeRaw10 connects over a pipe without a buffer: while the client does not read, the broker
// cannot write.
func pipeRaw10(t *testing.T) *raw10 {
	t.Helper()
	s, _, _ := serve(t, func(o *amqp.Options) {
		o.Endpoint.Authenticate = func(user, _ string, _ net.Addr) (string, error) { return user, nil }
	})
	l := listenInMemory()
	go s.ServePort(context.Background(), l, amqp.Port{Protocol: amqp.AMQP}) //nolint:errcheck // serve waits for it
	return speakRaw10(t, l.dial(), opened()).begin()
}

// await skips flows and dispositions up to a frame of a type.
func await[T any, P interface {
	*T
	wire.Composite
}](c *raw10) *T {
	c.t.Helper()
	x := P(new(T))
	for {
		_, code, list, _ := c.next()
		if code == x.Code() {
			if err := wire.DecodeList(list, x); err != nil {
				c.t.Fatal(err)
			}
			return (*T)(x)
		}
		if code != wire.CodeFlow && code != wire.CodeDisposition {
			c.t.Fatalf("%v came where %v was due: %x", code, x.Code(), list)
		}
	}
}

// fill publishes messages to a queue over 0-9-1.
func fill(t *testing.T, address, queue string, n int) {
	t.Helper()
	ch := channel(t, dial(t, address))
	if _, err := ch.QueueDeclare(queue, true, false, false, false, nil); err != nil {
		t.Fatal(err)
	}
	if err := ch.Confirm(false); err != nil {
		t.Fatal(err)
	}
	var last *amqp091.DeferredConfirmation
	for i := range n {
		var err error
		if last, err = ch.PublishWithDeferredConfirm("", queue, false, false, amqp091.Publishing{Body: fmt.Append(nil, i)}); err != nil {
			t.Fatal(err)
		}
	}
	if ok, err := last.WaitContext(t.Context()); err != nil || !ok {
		t.Fatal(ok, err)
	}
}

// Covers a problem reported in rabbitmq/rabbitmq-server#6292, #15020
func TestAnOutcomeRemovesOrRequeuesItsDelivery(t *testing.T) {
	modified := func(failed, here bool) []byte {
		return terminus(&wire.Modified{DeliveryFailed: failed, UndeliverableHere: here})
	}
	unsettled := func(*raw10) {}
	settle := func(state []byte) func(*raw10) {
		return func(c *raw10) { c.send(0, &wire.Disposition{Receiver: true, First: 0, Settled: true, State: state}) }
	}
	for name, x := range map[string]struct {
		otherwise []byte // the source's default outcome
		do        func(*raw10)
		queue     string // the queue that should have the message afterwards
		failed    uint32
	}{
		"accepted":                                     {nil, settle(terminus(&wire.Accepted{})), "", 0},
		"rejected":                                     {nil, settle(terminus(&wire.Rejected{})), "dead", 1},
		"released":                                     {nil, settle(terminus(&wire.Released{})), "q", 0},
		"modified":                                     {nil, settle(modified(false, false)), "q", 0},
		"modified, failed":                             {nil, settle(modified(true, false)), "q", 1},
		"modified, undeliverable here":                 {nil, settle(modified(false, true)), "dead", 0},
		"modified, both":                               {nil, settle(modified(true, true)), "dead", 1},
		"settled with no word":                         {nil, settle(nil), "q", 0},
		"settled with no word, default modified":       {modified(true, false), settle(nil), "q", 1},
		"not settled":                                  {nil, unsettled, "q", 0},
		"not settled, default modified":                {modified(true, false), unsettled, "q", 1},
		"not settled, default rejected":                {terminus(&wire.Rejected{}), unsettled, "dead", 1},
		"part received, default modified":              {modified(true, false), settle(terminus(&wire.Received{})), "q", 1},
		"not settled, default modified, session ends":  {modified(true, false), func(c *raw10) { c.send(0, &wire.End{}) }, "q", 1},
		"not settled, default modified, client closes": {modified(true, false), func(c *raw10) { c.send(0, &wire.Close{}) }, "q", 1},
	} {
		t.Run(name, func(t *testing.T) {
			_, m, address := serve(t, nil)
			ch := channel(t, dial(t, address))
			declare(t, ch, "dead")
			if _, err := ch.QueueDeclare("q", true, false, false, false, amqp091.Table{
				"x-queue-type":              "quorum",
				"x-dead-letter-exchange":    "",
				"x-dead-letter-routing-key": "dead",
			}); err != nil {
				t.Fatal(err)
			}
			if err := ch.Publish("", "q", false, false, amqp091.Publishing{Body: []byte("x")}); err != nil {
				t.Fatal(err)
			}
			c := connectRaw10(t, address, opened()).begin()
			c.send(0, &wire.Attach{
				Name:     "l",
				Receiver: true,
				Source:   terminus(&wire.Source{Address: address10("q"), DefaultOutcome: x.otherwise}),
				Target:   terminus(&wire.Target{}),
			})
			expect[wire.Attach](c)
			c.credit(0, 0, 1, nil)
			if _, h, _ := c.received(); header10(t, h) != "first true, failed 0" {
				t.Errorf("at first it says %s", header10(t, h))
			}
			x.do(c)
			c.send(0, &wire.Detach{Closed: true})
			after := connectRaw10(t, address, opened()).begin()
			if x.queue == "" {
				waitFor(t, func() bool {
					q, _ := m.look().Queue("/", "q")
					return q.Ready+q.Unacknowledged == 0
				})
				return
			}
			after.consumes(0, x.queue)
			after.credit(0, 0, 1, nil)
			_, h, _ := after.received()
			if got, want := header10(t, h), fmt.Sprintf("first false, failed %d", x.failed); got != want {
				t.Errorf("then it says %s, want %s", got, want)
			}
		})
	}
}

func header10(t *testing.T, h amqp10.Head) string {
	t.Helper()
	list, _ := amqp10.Parse(h.Header)
	return fmt.Sprintf("first %v, failed %v", list.(amqp10.List)[3], list.(amqp10.List)[4])
}

func waitFor(t *testing.T, done func() bool) {
	t.Helper()
	for end := time.Now().Add(timeout); !done(); time.Sleep(time.Millisecond) {
		if time.Now().After(end) {
			t.Fatal("it does not come to be")
		}
	}
}

// Covers a problem reported in rabbitmq/rabbitmq-server#7823, #12391; apache/activemq-artemis
// ART-3065
func TestALinkWithoutATargetRefusesMessagesOneByOne(t *testing.T) {
	for name, x := range map[string]struct {
		to        any
		condition amqp10.Symbol // "" if the message is released
	}{
		"no address":              {nil, "amqp:precondition-failed"},
		"an address that is none": {"/other/x", "amqp:precondition-failed"},
		"an address of no text":   {uint32(7), "amqp:precondition-failed"},
		"no such exchange":        {"/exchanges/none/k", "amqp:not-found"},
		"no such queue":           {"/queues/none", ""},
		"a full queue":            {"/queues/full", "amqp:resource-limit-exceeded"},
	} {
		t.Run(name, func(t *testing.T) {
			_, _, address := serve(t, nil)
			ch := channel(t, dial(t, address))
			declare(t, ch, "q")
			if _, err := ch.QueueDeclare("full", false, false, false, false, amqp091.Table{
				"x-max-length": 0,
				"x-overflow":   "reject-publish",
			}); err != nil {
				t.Fatal(err)
			}
			c := connectRaw10(t, address, opened()).begin()
			c.send(0, &wire.Attach{Name: "l", SenderSettleMode: 2, Source: terminus(&wire.Source{}), Target: terminus(&wire.Target{})})
			expect[wire.Attach](c)
			expect[wire.Flow](c)
			send := func(id uint32, to any, settled bool) {
				p := amqp10.Append(nil, amqp10.Described{Descriptor: uint64(amqp10.SectionProperties), Value: amqp10.List{nil, nil, to}})
				c.transfer(&wire.Transfer{
					DeliveryID:  wire.Some(id),
					DeliveryTag: []byte{9, byte(id)},
					Settled:     settled,
				}, append(p, data10("x")...))
			}
			for id := uint32(0); id < 2200; id += 2 { // refused messages must not use up credit permanently
				send(id, x.to, false)
				d := await[wire.Disposition](c)
				if x.condition == "" {
					if !wire.Is(d.State, wire.CodeReleased) {
						t.Fatalf("it is answered by %+v", d)
					}
				} else {
					var r wire.Rejected
					if err := wire.Decode(d.State, &r); err != nil || d.First != id || errorIn(t, r.Error).Condition != x.condition {
						t.Fatalf("it is answered by %+v, %v", d, err)
					}
					if by, _ := errorIn(t, r.Error).Info.Get("queue"); name == "a full queue" && by != "full" {
						t.Fatalf("it is refused by %v", by)
					}
				}
				send(id+1, "/queues/q", false)
				c.taken(id + 1)
			}
			send(2200, x.to, true)
			if x.condition == "" || name == "a full queue" {
				send(2201, "/queues/q", false)
				c.taken(2201)
				return
			}
			e := errorIn(t, await[wire.Detach](c).Error)
			if tag, _ := e.Info.Get("delivery-tag"); e.Condition != x.condition ||
				!bytes.Equal(tag.(amqp10.Binary), []byte{9, 2200 & 0xff}) {
				t.Errorf("a settled one ends the link with %+v", e)
			}
		})
	}
}

// Covers a problem reported in rabbitmq/rabbitmq-server commit 9d7ebf32a9
func TestAPublisherSettlesAsItsLinkSays(t *testing.T) {
	for _, x := range []struct {
		mode    uint8
		settled bool
		good    bool
	}{{0, false, true}, {0, true, false}, {1, true, true}, {1, false, false}, {2, true, true}, {2, false, true}} {
		c := dialRaw10(t, opened())
		c.publishes(1, "other", 0)
		c.send(0, &wire.Attach{
			Name:             "l",
			SenderSettleMode: x.mode,
			Source:           terminus(&wire.Source{}),
			Target:           terminus(&wire.Target{Address: address10("q")}),
		})
		if a := expect[wire.Attach](c); a.SenderSettleMode != x.mode {
			t.Errorf("mode %d is answered by %d", x.mode, a.SenderSettleMode)
		}
		expect[wire.Flow](c)
		c.transfer(&wire.Transfer{DeliveryID: wire.Some(0), DeliveryTag: []byte{1}, Settled: x.settled}, data10("x"))
		if !x.good {
			if e := errorIn(t, expect[wire.Detach](c).Error); e.Condition != "amqp:invalid-field" {
				t.Errorf("mode %d, settled %v: %+v", x.mode, x.settled, e)
			}
		} else if !x.settled {
			c.accepted(0, 0)
		}
		c.message(1, 1, "x")
		c.accepted(1, 1)
	}
}

// Covers a problem reported in Azure/amqpnetlite#159
func TestNoDetachFollowsAnEnd(t *testing.T) {
	c := dialRaw10(t, opened())
	var burst []byte
	for _, x := range []wire.Composite{
		&wire.Attach{Name: "l", Receiver: true, Source: terminus(&wire.Source{Address: address10("q")}), Target: terminus(&wire.Target{})},
		&wire.End{}, &wire.Begin{IncomingWindow: 10}, &wire.Close{},
	} {
		burst = wire.AppendFrame(burst, wire.TypeAMQP, 0, x)
	}
	c.write(burst)
	_, code, _, _ := c.next()
	if code == wire.CodeAttach {
		_, code, _, _ = c.next()
	}
	if code != wire.CodeEnd {
		t.Errorf("end is answered by %v", code)
	}
	expect[wire.Begin](c)
	if x := expect[wire.Close](c); x.Error != nil {
		t.Errorf("close is answered by %+v", errorIn(t, x.Error))
	}
}

// Covers a problem reported in Azure/amqpnetlite#645
func TestFieldsAreWrittenToTheLast(t *testing.T) {
	c := connectRaw10(t, mustServe(t), opened())
	count := func(want wire.Code, fields int) {
		t.Helper()
		_, code, list, _ := c.next()
		n := int(list[2])
		if list[0] == 0xd0 {
			n = int(list[8])
		}
		if code != want || n != fields {
			t.Errorf("%v with %d fields, want %v with %d", code, n, want, fields)
		}
	}
	count(wire.CodeOpen, 10)
	c.send(0, &wire.Begin{IncomingWindow: 10})
	count(wire.CodeBegin, 8)
	c.send(0, &wire.Attach{
		Name:     "l",
		Receiver: true,
		Source:   terminus(&wire.Source{Address: address10("q")}),
		Target:   terminus(&wire.Target{}),
	})
	count(wire.CodeAttach, 14)
	c.publishes(1, "q", 0)
	c.message(1, 0, "x")
	c.accepted(0, 0)
	c.credit(0, 0, 1, nil)
	count(wire.CodeTransfer, 11)
}

func mustServe(t *testing.T) string {
	t.Helper()
	_, _, address := serve(t, nil)
	return address
}

// Covers a problem reported in rabbitmq/rabbitmq-amqp1.0#31; rabbitmq/rabbitmq-server#2585
func TestTerminiAreTakenAsClientsWriteThem(t *testing.T) {
	list := func(code wire.Code, fields ...any) []byte {
		return amqp10.Append(nil, amqp10.Described{Descriptor: uint64(code), Value: amqp10.List(fields)})
	}
	outcomes := []any{amqp10.Symbol("amqp:accepted:list"), amqp10.Symbol("amqp:rejected:list")}
	for name, x := range map[string]struct {
		receiver       bool
		source, target []byte
	}{
		"outcomes as a list": {true, list(wire.CodeSource, "q", nil, nil, nil, nil, nil, nil, nil, nil, amqp10.List(outcomes)),
			list(wire.CodeTarget)},
		"outcomes as an array": {true, list(wire.CodeSource, "q", nil, nil, nil, nil, nil, nil, nil, nil, amqp10.Array(outcomes)),
			list(wire.CodeTarget)},
		"one outcome": {true, list(wire.CodeSource, "q", nil, nil, nil, nil, nil, nil, nil, nil, outcomes[0]),
			list(wire.CodeTarget)},
		"a target that is not kept": {false, list(wire.CodeSource), list(wire.CodeTarget, "q", uint32(0))},
		"no target of the client's": {true, list(wire.CodeSource, "q"), nil},
	} {
		c := dialRaw10(t, opened())
		c.send(0, &wire.Attach{Name: "l", Receiver: x.receiver, Source: x.source, Target: x.target})
		if a := expect[wire.Attach](c); (x.receiver && a.Source == nil) || (!x.receiver && a.Target == nil) {
			t.Errorf("%s: %+v", name, a)
		}
	}
}

// Covers a problem reported in rabbitmq/rabbitmq-server#14389
func TestOneLinkTooManyIsRefusedAlone(t *testing.T) {
	c := dialRaw10(t, opened())
	attach := func(session uint16, handle uint32) []byte {
		return wire.AppendFrame(nil, wire.TypeAMQP, session, &wire.Attach{Name: fmt.Sprint(session, handle), Handle: handle,
			Source: terminus(&wire.Source{}), Target: terminus(&wire.Target{Address: address10("q")})})
	}
	left := 4095
	for session := uint16(0); left > 0; session++ {
		if session > 0 {
			c.send(session, &wire.Begin{IncomingWindow: 10})
			expect[wire.Begin](c)
		}
		for handle := uint32(0); handle < 1024 && left > 0; handle++ {
			c.write(attach(session, handle))
			expect[wire.Attach](c)
			expect[wire.Flow](c)
			left--
		}
	}
	c.write(attach(3, 1023))
	if a := expect[wire.Attach](c); a.Target != nil || a.Source != nil {
		t.Errorf("one too many is answered by %+v", a)
	}
	if d := expect[wire.Detach](c); errorIn(t, d.Error).Condition != "amqp:resource-limit-exceeded" {
		t.Errorf("it ends by %+v", d)
	}
	c.send(3, &wire.Detach{Handle: 1023, Closed: true})
	c.message(0, 0, "x")
	c.accepted(0, 0)
}
