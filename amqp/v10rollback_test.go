package amqp_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/amqp/v10/wire"
	"github.com/understudy-mq/understudy/core/message/amqp10"
)

// Covers a problem reported in apache/artemis#5306
func TestARefusedMessageUndoesItsTransaction(t *testing.T) {
	properties := amqp10.Append(nil, amqp10.Described{
		Descriptor: uint64(amqp10.SectionProperties),
		Value:      amqp10.List{nil, nil, "/exchanges/none"},
	})
	big := data10(strings.Repeat("x", 600<<10))
	for name, refused := range map[string]func(*raw10, wire.Transfer){
		"to nowhere": func(c *raw10, x wire.Transfer) { c.transfer(&x, append(properties, data10("x")...)) },
		"aborted": func(c *raw10, x wire.Transfer) {
			x.More = true
			for ; len(big) > 60000; big = big[60000:] {
				c.transfer(&x, big[:60000])
			}
			c.transfer(&wire.Transfer{Handle: x.Handle, Aborted: true}, nil)
		},
	} {
		t.Run(name, func(t *testing.T) {
			_, m, address := serve(t, nil)
			c := connectRaw10(t, address, opened()).begin()
			c.coordinates(0)
			c.publishes(1, "q", 0)
			c.send(0, &wire.Attach{Name: "any", Handle: 2, Source: terminus(&wire.Source{}), Target: terminus(&wire.Target{})})
			expect[wire.Attach](c)
			expect[wire.Flow](c)
			id := c.declare(0, 0)
			state := terminus(&wire.TransactionalState{TransactionID: id})
			c.transfer(&wire.Transfer{Handle: 1, DeliveryID: wire.Some(1), DeliveryTag: []byte{1}, State: state}, data10("x"))
			expect[wire.Disposition](c)
			refused(c, wire.Transfer{Handle: 2, DeliveryID: wire.Some(2), DeliveryTag: []byte{2}, State: state})
			if name == "to nowhere" {
				if d := expect[wire.Disposition](c); !wire.Is(d.State, wire.CodeRejected) {
					t.Errorf("it is answered by %+v", d)
				}
			}
			var x wire.Rejected
			if d := c.control(0, 3, &wire.Discharge{TransactionID: id}); wire.Decode(d.State, &x) != nil ||
				errorIn(t, x.Error).Condition != "amqp:transaction:rollback" {
				t.Errorf("the commit is answered by %+v", d)
			}
			if q, _ := m.look().Queue("/", "q"); q.Ready != 0 {
				t.Error("half of the transaction happened")
			}
		})
	}
}

func TestAnIncompleteMessageUndoesItsTransaction(t *testing.T) {
	_, m, address := serve(t, nil)
	c := connectRaw10(t, address, opened()).begin()
	c.coordinates(0)
	c.publishes(1, "q", 0)
	id := c.declare(0, 0)
	big := data10(strings.Repeat("x", 600<<10))
	state := terminus(&wire.TransactionalState{TransactionID: id})
	x := &wire.Transfer{Handle: 1, DeliveryID: wire.Some(1), DeliveryTag: []byte{1}, State: state, More: true}
	c.transfer(x, big[:100])
	var outcome wire.Rejected
	if d := c.control(0, 2, &wire.Discharge{TransactionID: id}); wire.Decode(d.State, &outcome) != nil ||
		errorIn(t, outcome.Error).Condition != "amqp:transaction:rollback" {
		t.Errorf("the commit is answered by %+v", d)
	}

	next := c.declare(0, 3) // it may get the first transaction's channel
	for big = big[100:]; len(big) > 60000; big = big[60000:] {
		c.transfer(x, big[:60000])
	}
	x.More = false
	c.transfer(x, big)
	expect[wire.Disposition](c)
	if d := c.control(0, 4, &wire.Discharge{TransactionID: next}); !wire.Is(d.State, wire.CodeAccepted) {
		t.Errorf("the next commit is answered by %+v", d)
	}
	if q, _ := m.look().Queue("/", "q"); q.Ready != 0 {
		t.Error("the next transaction has published the message")
	}
}

// Covers a problem reported in apache/artemis#2803; ART-2458
func TestARollbackReturnsDeliveriesInTheirOrder(t *testing.T) {
	_, _, address := serve(t, nil)
	fill(t, address, "q", 5)
	c := connectRaw10(t, address, opened()).begin()
	c.coordinates(0)
	c.consumes(1, "q")
	id := c.declare(0, 0)
	for round := range uint32(2) {
		c.credit(1, 5*round, 5, nil)
		for i := range 5 {
			if _, body := c.delivery(); body != fmt.Sprint(i) {
				t.Errorf("%q came in round %d, want %d", body, round, i)
			}
		}
		if round == 0 {
			for _, i := range []uint32{3, 0, 4, 1, 2} {
				c.send(0, &wire.Disposition{
					Receiver: true,
					First:    i,
					Settled:  true,
					State:    terminus(&wire.TransactionalState{TransactionID: id, Outcome: terminus(&wire.Accepted{})}),
				})
			}
			c.control(0, 1, &wire.Discharge{TransactionID: id, Fail: true})
		}
	}
}

func TestATransactionSettlesNoDeliveryOfALaterLink(t *testing.T) {
	_, m, address := serve(t, nil)
	fill(t, address, "q", 1)
	c := connectRaw10(t, address, opened()).begin()
	c.coordinates(0)
	id := c.declare(0, 0)
	c.consumes(1, "q")
	c.credit(1, 0, 1, nil)
	c.delivery()
	accepts := terminus(&wire.TransactionalState{TransactionID: id, Outcome: terminus(&wire.Accepted{})})
	c.send(0, &wire.Disposition{Receiver: true, Settled: true, State: accepts})
	c.send(0, &wire.Detach{Handle: 1, Closed: true})
	expect[wire.Detach](c)
	c.consumes(1, "q") // the same name gives it the same channel
	c.credit(1, 0, 1, nil)
	c.delivery()
	if d := c.control(0, 1, &wire.Discharge{TransactionID: id}); !wire.Is(d.State, wire.CodeRejected) {
		t.Errorf("the commit is answered by %+v", d)
	}
	c.send(0, &wire.Detach{Handle: 1, Closed: true})
	expect[wire.Detach](c)
	if q, _ := m.look().Queue("/", "q"); q.Ready != 1 {
		t.Error("the commit has removed a delivery that the client has not settled")
	}
}
