package cases

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"testing"
)

func streamWith(more table) table {
	arguments := table{"x-queue-type": "stream"}
	maps.Copy(arguments, more)
	return arguments
}

// stream declares a stream and publishes messages one at a time. Each body is the message's offset.
func (c *client) stream(messages uint64, more table) string {
	c.t.Helper()
	s := c.queue(streamWith(more))
	c.confirming()
	for i := range messages {
		c.publish("", s, fmt.Sprint(i))
		c.confirmed(i+1, i+1)
	}
	return s
}

// read begins to read a stream.
func (c *client) read(stream string, prefetch int, offset any) *client {
	c.t.Helper()
	c.call(1, "basic.qos-ok", "basic.qos", 0, prefetch)
	c.call(1, "basic.consume-ok", "basic.consume", stream, "reader", false, false, false, false, table{"x-stream-offset": offset})
	return c
}

// wantOffsets reads the messages from one offset to another.
func (c *client) wantOffsets(first, last int) (e *event) {
	c.t.Helper()
	for i := first; i <= last; i++ {
		if e = c.delivery(fmt.Sprint(i)); fmt.Sprint(e.Properties.Headers["x-stream-offset"]) != fmt.Sprint(i) {
			c.t.Fatalf("message %d has the headers %v", i, e.Properties.Headers)
		}
	}
	return e
}

func TestNServiceBusFindsStreams(t *testing.T) {
	type flag struct{ Name, State string }
	var flags []flag
	must(t, json.Unmarshal(admin(t, "GET", "/api/feature-flags", ""), &flags))
	if !slices.Contains(flags, flag{"stream_queue", "enabled"}) {
		t.Errorf("the feature flags are %v", flags)
	}
	connect(t).stream(0, nil)
}

func TestAStreamIsReadTwice(t *testing.T) {
	s := connect(t).stream(5, table{"x-max-age": "7D"})
	for range 2 {
		c := connect(t).read(s, 10, "first")
		c.send(1, "basic.ack", tag(c.wantOffsets(0, 4)), true)
		c.call(1, "channel.close-ok", "channel.close", 200)
	}
}

func TestStreamReadingBeginsAtEachKindOfOffset(t *testing.T) {
	c := connect(t)
	s := c.stream(20, nil)
	readers := map[*client]int{}
	for offset, first := range map[any]int{"first": 0, "1h": 0, 13: 13, "last": 19, "next": 20} {
		readers[connect(t).read(s, 100, offset)] = first
	}
	c.publish("", s, "20")
	for r, first := range readers {
		r.wantOffsets(first, 20)
	}
}

func TestStreamDeclarationsAreRefusedInRabbitMQsWords(t *testing.T) {
	c, s := connect(t), name(t, "s")
	x := "queue '" + s + "' in vhost '/'"
	const failed = "406 PRECONDITION_FAILED - "
	c.refused(failed+"invalid property 'non-durable' for "+x, "queue.declare", s, false, false, false, false, false, streamWith(nil))
	c.refused(failed+"invalid property 'exclusive-owner' for "+x, "queue.declare", s, false, true, true, false, false, streamWith(nil))
	c.refused(failed+"invalid property 'auto-delete' for "+x, "queue.declare", s, false, true, false, true, false, streamWith(nil))
	c.refused(failed+"Cannot declare a server-named queue for type rabbit_stream_queue",
		"queue.declare", "", false, true, false, false, false, streamWith(nil))
	for key, value := range (table{
		"x-message-ttl": 1, "x-expires": 1000, "x-max-priority": 2, "x-overflow": "drop-head", "x-delivery-limit": 1, "x-max-length": 1,
		"x-dead-letter-exchange": "x", "x-single-active-consumer": true,
	}) {
		c.refused(failed+"invalid arg '"+key+"' for "+x, "queue.declare", s, false,
			true, false, false, false, streamWith(table{key: value}))
	}
}

func TestStreamUsesAreRefusedInRabbitMQsWords(t *testing.T) {
	c := connect(t)
	s := c.stream(1, nil)
	x := "queue '" + s + "' in vhost '/'"
	c.refused("406 PRECONDITION_FAILED - consumer prefetch count is not set for stream "+x, "basic.consume", s, "r")
	limited := func() *client {
		c := connect(t)
		c.call(1, "basic.qos-ok", "basic.qos", 0, 1)
		return c
	}
	limited().refused("406 PRECONDITION_FAILED - invalid arg 'x-priority' for "+x, "basic.consume", s,
		"r", false, false, false, false, table{"x-priority": 1})
	limited().call(1, differs(t, "stream offset of a wrong type"), "basic.consume", s,
		"r", false, false, false, false, table{"x-stream-offset": true})
	const missing = "connection.close 540 NOT_IMPLEMENTED - "
	limited().call(1, missing+"automatic acknowledgement not supported by stream ", "basic.consume", s, "r", false, true)
	connect(t).call(1, missing+"basic.get not supported by stream queues "+x, "basic.get", s, true)
	connect(t).call(1, missing+"queue.purge not supported by stream queues "+x, "queue.purge", s)
	c = limited()
	c.call(1, "basic.qos-ok", "basic.qos", 0, 1, true)
	c.call(1, missing+x+" does not support global qos", "basic.consume", s, "r")
}

func TestAnAckOfManySettlesAStreamAndAQueue(t *testing.T) {
	other := connect(t)
	q, s := other.queue(nil), other.stream(2, nil)
	c := connect(t)
	c.publish("", q, "of the queue")
	c.consume(q, "consumer")
	c.delivery("of the queue")
	c.send(1, "basic.ack", tag(c.read(s, 1, "first").wantOffsets(0, 0)), true)
	c.wantOffsets(1, 1)
	c.call(1, "channel.close-ok", "channel.close", 200)
	other.wantBodies(q)
}

func TestDefinitionsHaveTheStreamAndNoMessages(t *testing.T) {
	from, to := name(t, "from"), name(t, "to")
	makeVhost(t, from)
	makeVhost(t, to)
	limits := table{"x-max-age": "7D", "x-max-length-bytes": 5_000_000}
	s := connectTo(t, from).stream(3, limits)
	admin(t, "POST", "/api/definitions/"+to, string(admin(t, "GET", "/api/definitions/"+from, "")))
	c := connectTo(t, to)
	c.refused("406 PRECONDITION_FAILED - inequivalent arg", "queue.declare", s, false, true, false, false, false, streamWith(nil))
	c.queueNamed(s, streamWith(limits))
	c.publish("", s, "new")
	c.read(s, 1, "first").delivery("new")
}
