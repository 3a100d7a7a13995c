package bridge

import (
	"testing"

	"github.com/understudy-mq/understudy/amqp/v091/wire"
	wire10 "github.com/understudy-mq/understudy/amqp/v10/wire"
)

func TestAnotherBrokersRejectionAtAnExchangeIsFinalUnlessTheSourceAwaitsConfirms(t *testing.T) {
	for _, c := range []struct {
		presettled, ours, toQueue, final bool
	}{{true, false, false, true}, {false, false, false, false}, {true, true, false, false}, {true, false, true, false}} {
		to := terminus{presettled: c.presettled, address: "/exchanges/x"}
		if c.toQueue {
			to.queue = "q"
			to.address = "/queues/q"
		}
		outcome := make(chan answer, 1)
		d := &destination091{to: &to, outcome: outcome}
		d.socket = &socket{}
		d.ours = c.ours
		d.isOpen.Store(true)
		d.handle(&wire.BasicNack{DeliveryTag: 1}, nil)
		if a := <-outcome; (a.refusal == nil) != c.final {
			t.Errorf("AMQP 0-9-1, %+v: the refusal is %v", c, a.refusal)
		}

		to.protocol = amqp10
		d10 := &destination10{to: &to, outcome: outcome, sent: 1, nextID: 1}
		d10.socket = &socket{}
		d10.ours = c.ours
		d10.disposed(&wire10.Disposition{Receiver: true, Settled: true, State: wire10.Append(nil, &wire10.Rejected{})})
		if a := <-outcome; (a.refusal == nil) != c.final {
			t.Errorf("AMQP 1.0, %+v: the refusal is %v", c, a.refusal)
		}
	}
}
