package amqp_test

import (
	"testing"

	"github.com/understudy-mq/understudy/amqp/v10/wire"
	"github.com/understudy-mq/understudy/core/message/amqp10"
)

// coordinates attaches a link to the coordinator of transactions.
func (c *raw10) coordinates(handle uint32) {
	c.t.Helper()
	c.send(0, &wire.Attach{Name: "transactions", Handle: handle, Source: terminus(&wire.Source{}), Target: terminus(&wire.Coordinator{})})
	if a := expect[wire.Attach](c); !wire.Is(a.Target, wire.CodeCoordinator) {
		c.t.Fatalf("attach is answered by %+v", a)
	}
	expect[wire.Flow](c)
}

// control sends a request to the coordinator, and returns its outcome.
func (c *raw10) control(handle, id uint32, request wire.Composite) *wire.Disposition {
	c.t.Helper()
	value, err := amqp10.Parse(wire.Append(nil, request))
	if err != nil {
		c.t.Fatal(err)
	}
	c.transfer(&wire.Transfer{Handle: handle, DeliveryID: wire.Some(id), DeliveryTag: []byte{1}},
		amqp10.Append(nil, amqp10.Described{Descriptor: uint64(amqp10.SectionValue), Value: value}))
	d := expect[wire.Disposition](c)
	if d.First != id || !d.Settled {
		c.t.Errorf("request %d is answered by %+v", id, d)
	}
	return d
}

func (c *raw10) declare(handle, id uint32) []byte {
	c.t.Helper()
	var x wire.Declared
	if err := wire.Decode(c.control(handle, id, &wire.Declare{}).State, &x); err != nil {
		c.t.Fatal(err)
	}
	return append([]byte(nil), x.TransactionID...)
}

func TestATransactionIsSeenWholeOrNotAtAll(t *testing.T) {
	_, m, address := serve(t, nil)
	left := func(queue string, want int) {
		t.Helper()
		if q, _ := m.look().Queue("/", queue); q.Ready+q.Unacknowledged != want {
			t.Errorf("%s has %d messages, want %d", queue, q.Ready+q.Unacknowledged, want)
		}
	}
	c := connectRaw10(t, address, opened()).begin()
	c.coordinates(0)
	c.publishes(1, "in", 0)
	c.publishes(2, "out", 0)
	c.consumes(3, "in")
	id := uint32(0)
	next := func() uint32 {
		id++
		return id - 1
	}
	for range 2 {
		n := next()
		c.message(1, n, "x")
		c.accepted(n, n)
	}
	// Each transaction consumes the available messages from one queue, and sends as many to the other.
	had := uint32(0)
	work := func(transaction []byte, deliveries int) {
		t.Helper()
		c.credit(3, had, uint32(deliveries), nil)
		had += uint32(deliveries)
		state := terminus(&wire.TransactionalState{TransactionID: transaction, Outcome: terminus(&wire.Accepted{})})
		var came []uint32
		for range deliveries {
			x, _ := c.delivery()
			came = append(came, x.DeliveryID.Value)
		}
		for _, delivery := range came {
			c.send(0, &wire.Disposition{Receiver: true, First: delivery, Settled: true, State: state})
			n := next()
			c.transfer(&wire.Transfer{Handle: 2, DeliveryID: wire.Some(n), DeliveryTag: []byte{2}, State: state}, data10("y"))
			var told wire.TransactionalState
			if d := expect[wire.Disposition](c); d.First != n || wire.Decode(d.State, &told) != nil ||
				!wire.Is(told.Outcome, wire.CodeAccepted) {
				t.Fatalf("a message in a transaction is answered by %+v", d)
			}
		}
		left("out", 0)
		left("in", 2)
	}
	given := c.declare(0, next())
	work(given, 2)
	if d := c.control(0, next(), &wire.Discharge{TransactionID: given, Fail: true}); !wire.Is(d.State, wire.CodeAccepted) {
		t.Errorf("a rollback is answered by %+v", d)
	}
	left("out", 0)
	left("in", 2)
	kept := c.declare(0, next())
	work(kept, 2)
	if d := c.control(0, next(), &wire.Discharge{TransactionID: kept}); !wire.Is(d.State, wire.CodeAccepted) {
		t.Errorf("a commit is answered by %+v", d)
	}
	left("out", 2)
	left("in", 0)
}

func TestRolledBackSettlementsAreRedeliveredInOrder(t *testing.T) {
	for name, credit := range map[string]uint32{"with credit": 8, "without": 4} {
		t.Run(name, func(t *testing.T) {
			c := dialRaw10(t, opened())
			c.coordinates(0)
			c.publishes(1, "q", 0)
			bodies := []string{"a", "b", "c", "d"}
			for id, body := range bodies {
				c.message(1, uint32(id), body)
			}
			c.accepted(0, 3)
			c.consumes(2, "q")
			c.credit(2, 0, credit, nil)
			for range bodies {
				c.delivery()
			}
			id := c.declare(0, 4)
			for _, delivery := range []uint32{2, 0, 1} {
				c.send(0, &wire.Disposition{
					Receiver: true,
					First:    delivery,
					Settled:  true,
					State:    terminus(&wire.TransactionalState{TransactionID: id, Outcome: terminus(&wire.Accepted{})}),
				})
			}
			if d := c.control(0, 5, &wire.Discharge{TransactionID: id, Fail: true}); !wire.Is(d.State, wire.CodeAccepted) {
				t.Errorf("a rollback is answered by %+v", d)
			}
			c.credit(2, 4, 4, nil)
			for _, want := range bodies[:3] {
				if _, got := c.delivery(); got != want {
					t.Errorf("%q came again, want %q", got, want)
				}
			}
			c.credit(2, 7, 1, func(f *wire.Flow) { f.Drain = true })
			if f := expect[wire.Flow](c); !f.Drain || f.DeliveryCount.Or(0) != 8 {
				t.Errorf("behind them comes %+v, want nothing", f)
			}
		})
	}
}

func TestAMessageThatReachesNoQueueUndoesItsTransaction(t *testing.T) {
	_, m, address := serve(t, nil)
	c := connectRaw10(t, address, opened()).begin()
	c.coordinates(0)
	c.publishes(1, "q", 0)
	c.send(0, &wire.Attach{
		Name:   "nowhere",
		Handle: 2,
		Source: terminus(&wire.Source{}),
		Target: terminus(&wire.Target{Address: address10("/exchanges/amq.direct/none")}),
	})
	expect[wire.Attach](c)
	expect[wire.Flow](c)
	id := c.declare(0, 0)
	state := terminus(&wire.TransactionalState{TransactionID: id})
	for n := range uint32(2) {
		c.transfer(&wire.Transfer{Handle: 1 + n, DeliveryID: wire.Some(1 + n), DeliveryTag: []byte{2}, State: state}, data10("y"))
		expect[wire.Disposition](c)
	}
	d := c.control(0, 3, &wire.Discharge{TransactionID: id})
	var x wire.Rejected
	if err := wire.Decode(d.State, &x); err != nil || errorIn(t, x.Error).Condition != "amqp:transaction:rollback" {
		t.Errorf("the commit is answered by %+v, %v", d, err)
	}
	if q, _ := m.look().Queue("/", "q"); q.Ready != 0 {
		t.Error("half of the transaction happened")
	}
	c.transfer(&wire.Transfer{Handle: 1, DeliveryID: wire.Some(4), DeliveryTag: []byte{2}, State: state}, data10("y"))
	if d := expect[wire.Detach](c); errorIn(t, d.Error).Condition != "amqp:transaction:unknown-id" {
		t.Errorf("a message behind the transaction's end is answered by %+v", d)
	}
}
