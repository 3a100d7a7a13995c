package amqp_test

import (
	"testing"

	"github.com/understudy-mq/understudy/amqp"
	"github.com/understudy-mq/understudy/amqp/v10/wire"
	"github.com/understudy-mq/understudy/session"
)

func TestAnAlarmClosesTheWindowOfSessionsThatPublish(t *testing.T) {
	flow := new(session.Flow)
	_, _, address := serve(t, func(o *amqp.Options) { o.Endpoint.Flow = flow })
	publisher := connectRaw10(t, address, opened()).begin()
	consumer := connectRaw10(t, address, opened()).begin()
	publisher.publishes(0, "q", 0)
	consumer.consumes(0, "other")
	publisher.message(0, 0, "before")
	publisher.accepted(0, 0)
	window := func(c *raw10, when string, next uint32, open bool) {
		t.Helper()
		if f := expect[wire.Flow](c); f.NextIncomingID.Value != next || (f.IncomingWindow > 0) != open {
			t.Fatalf("%s: a window of %d from transfer %d, want open %v from %d",
				when, f.IncomingWindow, f.NextIncomingID.Value, open, next)
		}
	}

	flow.SetAll("low on disk")
	window(publisher, "at the alarm", 1, false)
	publisher.message(0, 1, "already in flight")
	window(publisher, "after a late transfer", 2, false)
	publisher.accepted(1, 1)
	consumer.send(0, &wire.Flow{IncomingWindow: 1000, Echo: true})
	window(consumer, "without a publisher", 0, true)

	flow.SetAll("")
	window(publisher, "after the alarm", 2, true)
}
