package cases

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/interop/internal/harness"
	"github.com/understudy-mq/understudy/interop/internal/rawclient"
)

// filled declares a queue and publishes the bodies to it.
func (c *client) filled(bodies ...string) string {
	c.t.Helper()
	q := c.queue(nil)
	for _, b := range bodies {
		c.publish("", q, b)
	}
	c.routed()
	return q
}

func numbers(from, to int) (bodies []string) {
	for i := from; i <= to; i++ {
		bodies = append(bodies, fmt.Sprint(i))
	}
	return bodies
}

func TestAckOfTagZero(t *testing.T) {
	c := connect(t)
	q := c.queue(nil)
	c.send(1, "basic.ack", 0, true)
	c.ready(q)
	c.call(1, "tx.select-ok", "tx.select")
	c.send(1, "basic.ack", 0, true)
	c.call(1, "tx.commit-ok", "tx.commit")
	c.refused("406 PRECONDITION_FAILED - unknown delivery tag 0", "basic.ack", 0, false)
}

func TestNackTellsMultipleFromRequeue(t *testing.T) {
	c := connect(t)
	q := c.filled("1", "2", "3", "4")
	for range 3 {
		c.get(q, false)
	}
	c.send(1, "basic.nack", 2, false, true)
	c.awaitReady(q, 2)
	c.send(1, "basic.nack", 3, true, false)
	c.awaitReady(q, 2)
	c.call(1, "channel.close-ok", "channel.close", 200)
	c.open(1)
	c.wantBodies(q, "2", "4")
}

func TestRequeuedMessagesReturnToTheirPlaces(t *testing.T) {
	c := connect(t)
	q := c.filled("a", "b", "c")
	c.send(1, "basic.nack", tag(c.get(q, false)), false, true)
	c.awaitReady(q, 3)
	if e := c.get(q, true); string(e.Body) != "a" || !redelivered(e) {
		t.Fatalf("got %s, redelivered %v", e, redelivered(e))
	}
	c.wantBodies(q, "b", "c")
}

func TestMessagesThatComeBackOneByOneInAnyOrderAreInOrderAgain(t *testing.T) {
	c := connect(t)
	q := c.filled(numbers(1, 6)...)
	for range 5 {
		c.get(q, false)
	}
	for _, tag := range []int{4, 2, 5, 1, 3} {
		c.send(1, "basic.nack", tag, false, true)
	}
	c.awaitReady(q, 6)
	c.wantBodies(q, numbers(1, 6)...)
}

func TestUnackedMessagesOfALostConnectionReturnInOrder(t *testing.T) {
	c, lost := connect(t), connect(t)
	q := c.filled(numbers(1, 8)...)
	lost.call(1, "basic.qos-ok", "basic.qos", 0, 5)
	lost.consume(q, "t")
	for _, body := range numbers(1, 5) {
		lost.delivery(body)
	}
	must(t, lost.Close())
	c.awaitReady(q, 8)
	for i, body := range numbers(1, 8) {
		if e := c.get(q, true); string(e.Body) != body || redelivered(e) != (i < 5) {
			t.Fatalf("message %d: got %s, redelivered %v", i, e, redelivered(e))
		}
	}
}

func TestRecoverTakesBackWhateverIsUnacked(t *testing.T) {
	c := connect(t)
	q := c.filled("1", "2", "3", "4")
	c.call(1, "basic.qos-ok", "basic.qos", 0, 1)
	c.consume(q, "cancelled")
	c.delivery("1")
	c.call(1, "basic.cancel-ok", "basic.cancel", "cancelled")
	c.get(q, false)
	c.consume(q, "live")
	c.delivery("3")
	c.send(1, "basic.recover", true)
	c.wantSet("basic.recover-ok", `basic.deliver live 4 true  `+q+` "1"`)
	c.awaitReady(q, 3)
	c.refused("406 PRECONDITION_FAILED - unknown delivery tag 2", "basic.ack", 2)
	c.awaitReady(q, 4)
	for i, body := range numbers(1, 4) {
		if e := c.get(q, true); string(e.Body) != body || redelivered(e) != (i < 3) {
			t.Fatalf("got %s, redelivered %v", e, redelivered(e))
		}
	}
}

func TestUnackedMessagesOutliveTheirConsumer(t *testing.T) {
	c := connect(t)
	q := c.filled("1", "2", "3")
	c.call(1, "basic.qos-ok", "basic.qos", 0, 2)
	c.consume(q, "t")
	c.delivery("1")
	c.delivery("2")
	c.call(1, "basic.cancel-ok t", "basic.cancel", "t")
	c.awaitReady(q, 1)
	c.send(1, "basic.ack", 1, false)
	c.call(1, "channel.close-ok", "channel.close", 200)
	c.open(1)
	c.wantBodies(q, "2", "3")
}

func TestPrefetchHoldsForConsumersToCome(t *testing.T) {
	c := connect(t)
	a, b := c.filled(numbers(1, 9)...), c.filled(numbers(1, 9)...)
	c.call(1, "basic.qos-ok", "basic.qos", 0, 2)
	c.consume(a, "A")
	c.delivery("1")
	c.delivery("2")
	c.call(1, "basic.qos-ok", "basic.qos", 0, 5)
	c.consume(b, "B")
	for _, body := range numbers(1, 5) {
		c.delivery(body)
	}
	c.awaitReady(a, 7)
	c.awaitReady(b, 4)
	c.call(1, "basic.cancel-ok A", "basic.cancel", "A")
	c.consume(a, "again")
	for _, body := range numbers(3, 7) {
		c.delivery(body)
	}
	c.awaitReady(a, 2)
}

func TestWindowOfAChannelIsSharedAndMayShrink(t *testing.T) {
	c := connect(t)
	q := c.filled(numbers(1, 9)...)
	c.call(1, "basic.qos-ok", "basic.qos", 0, 3, true)
	c.consume(q, "a")
	for _, body := range numbers(1, 3) {
		c.delivery(body)
	}
	c.consume(q, "b")
	c.awaitReady(q, 6)
	if e := c.get(q, false); string(e.Body) != "4" {
		t.Fatalf("got %s", e)
	}
	c.call(1, "basic.qos-ok", "basic.qos", 0, 1, true)
	c.send(1, "basic.ack", 2, true)
	c.awaitReady(q, 5)
	c.send(1, "basic.ack", 3)
	c.delivery("5")
	c.awaitReady(q, 4)
}

func TestDeletedQueueCancelsItsConsumers(t *testing.T) {
	asks := connectAs(t, rawclient.Handshake{Properties: table{"capabilities": table{"consumer_cancel_notify": true}}})
	silent := connect(t)
	q := asks.queue(nil)
	asks.consume(q, "told")
	silent.consume(q, "untold")
	asks.open(2)
	asks.send(2, "queue.delete", q)
	asks.wantSet("queue.delete-ok 0", "basic.cancel told true")
	silent.call(1, "basic.cancel-ok untold", "basic.cancel", "untold")
	asks.call(1, "basic.cancel-ok told", "basic.cancel", "told")
}

func TestExclusiveConsumptionEndsWithItsConnection(t *testing.T) {
	c, first := connect(t), connect(t)
	q := c.queue(nil)
	first.call(1, "basic.consume-ok t", "basic.consume", q, "t", false, false, true)
	c.refused("403 ACCESS_REFUSED - queue '"+q+"' in vhost '/' in exclusive use", "basic.consume", q, "u", false, false, true)
	must(t, first.Close())
	c.awaitConsumers(q, 0)
	c.call(1, "basic.consume-ok u", "basic.consume", q, "u", false, false, true)
}

// awaitConsumers waits until a queue has the given number of consumers.
func (c *client) awaitConsumers(queue string, n uint64) {
	c.t.Helper()
	harness.Eventually(c.t, func(context.Context) error {
		if got := c.call(1, "queue.declare-ok", "queue.declare", queue, true).Number(2); got != n {
			return fmt.Errorf("queue %s has %d consumers, want %d", queue, got, n)
		}
		return nil
	})
}

func TestSingleActiveConsumerIsReplacedWhenItGoes(t *testing.T) {
	c, other := connect(t), connect(t)
	q := c.queue(table{"x-single-active-consumer": true})
	c.consume(q, "a")
	other.consume(q, "b")
	c.publish("", q, "1")
	c.send(1, "basic.nack", tag(c.delivery("1")), false, true)
	held := c.delivery("1")
	c.call(1, "basic.cancel-ok a", "basic.cancel", "a")
	c.send(1, "basic.nack", tag(held), false, true)
	if e := other.delivery("1"); !redelivered(e) {
		t.Fatalf("got %s", e)
	}
	c.consume(q, "a")
	c.publish("", q, "2")
	other.delivery("2")
	must(t, other.Close())
	c.delivery("1")
	c.delivery("2")
}

func TestConsumerOfHigherPriorityMakesNoSecondActiveOne(t *testing.T) {
	c, other := connect(t), connect(t)
	q := c.queue(table{"x-single-active-consumer": true})
	c.consume(q, "first")
	other.call(1, "basic.consume-ok higher", "basic.consume", q, "higher", false, false, false, false, table{"x-priority": 10})
	c.publish("", q, "1")
	c.publish("", q, "2")
	c.delivery("1")
	c.delivery("2")
	other.ready(q) // the round trip shows that this consumer received nothing
	c.call(1, "basic.cancel-ok first", "basic.cancel", "first")
	c.publish("", q, "3")
	other.delivery("3")
}

func TestMessagesOfAConsumerThatRequeuesAndCancelsAtOnceAreThere(t *testing.T) {
	c := connect(t)
	for _, kind := range []string{"classic", "quorum"} {
		q := c.queue(table{"x-queue-type": kind})
		for _, body := range numbers(1, 3) {
			c.publishWith("", q, props{DeliveryMode: 2}, body)
		}
		c.call(1, "basic.qos-ok", "basic.qos", 0, 3)
		c.consume(q, kind)
		var last uint64
		for _, body := range numbers(1, 3) {
			last = tag(c.delivery(body))
		}
		requeues := rawclient.AppendCall(nil, 1, "basic.nack", last, true, true)
		c.write(rawclient.AppendCall(requeues, 1, "basic.cancel", kind)) // in one packet
		for e := c.next(); e.Name != "basic.cancel-ok"; e = c.next() {
			if e.Name != "basic.deliver" { // requeued messages may be redelivered before the cancel takes effect
				t.Fatalf("got %s", e)
			}
		}
		c.send(1, "basic.nack", 0, true, true)
		c.awaitReady(q, 3)
		bodies := c.bodies(q)
		slices.Sort(bodies)
		if !slices.Equal(bodies, numbers(1, 3)) {
			t.Fatalf("%s: got %q", kind, bodies)
		}
	}
}

func TestAutoDeleteQueueGoesWithItsLastConsumerOnly(t *testing.T) {
	c := connect(t)
	q := name(t, "q")
	c.call(1, "queue.declare-ok", "queue.declare", q, false, false, false, true)
	c.ready(q)
	c.get(q, true)
	c.ready(q)
	c.consume(q, "t")
	c.consume(q, "u")
	c.call(1, "basic.cancel-ok", "basic.cancel", "t")
	c.ready(q)
	c.call(1, "basic.cancel-ok", "basic.cancel", "u")
	c.awaitGone(q)
}

// awaitGone waits until a queue is deleted.
func (c *client) awaitGone(queue string) {
	c.t.Helper()
	harness.Eventually(c.t, func(context.Context) error {
		c.send(1, "queue.declare", queue, true)
		e := c.next()
		if e.Name != "channel.close" || e.Number(0) != 404 {
			return fmt.Errorf("%s came for queue %s", e, queue)
		}
		c.reopen(1)
		return nil
	})
}

func TestExclusiveQueueIsLockedUntilItsConnectionIsGone(t *testing.T) {
	c, owner := connect(t), connect(t)
	q := name(t, "q")
	owner.call(1, "queue.declare-ok", "queue.declare", q, false, false, true)
	text := "405 RESOURCE_LOCKED - cannot obtain exclusive access to locked queue '" + q + "' in vhost '/'"
	c.refused(text, "queue.declare", q, false, false, true)
	c.refused(text, "basic.consume", q, "t")
	c.refused(text, "queue.delete", q)
	must(t, owner.Close())
	harness.Eventually(c.t, func(context.Context) error {
		c.send(1, "queue.declare", q, false, false, true)
		e := c.next()
		if e.Name == "channel.close" && e.Number(0) == 405 {
			c.reopen(1)
			return fmt.Errorf("still %s", e)
		}
		return nil
	})
}

func TestExclusiveQueueIsFreedWhenItsClientMissesHeartbeats(t *testing.T) {
	c, owner := connect(t), connectAs(t, rawclient.Handshake{Heartbeat: 1}) // the owner keeps its socket open, but sends no heartbeats
	q := name(t, "q")
	owner.call(1, "queue.declare-ok", "queue.declare", q, false, false, true)
	c.refused("405 RESOURCE_LOCKED", "queue.declare", q, false, false, true)
	harness.Eventually(t, func(context.Context) error {
		c.send(1, "queue.declare", q, false, false, true)
		e := c.next()
		if e.Name == "queue.declare-ok" {
			return nil
		}
		c.reopen(1)
		return fmt.Errorf("%s came", e)
	})
}

func TestTagsOfAnotherChannelAreUnknown(t *testing.T) {
	c := connect(t)
	q := c.filled("m")
	c.get(q, false)
	must(t, c.Close())
	again := connect(t)
	again.refused("406 PRECONDITION_FAILED - unknown delivery tag 1", "basic.ack", 1)
}

func TestConsumerTags(t *testing.T) {
	c := connect(t)
	q := c.queue(nil)
	c.open(2)
	c.consume(q, "t")
	c.call(2, "basic.consume-ok t", "basic.consume", q, "t")
	c.call(1, "basic.consume-ok amq.ctag-", "basic.consume", q, "")
	c.send(1, "basic.consume", q, "", false, false, false, true) // no-wait
	c.call(1, "basic.cancel-ok unknown", "basic.cancel", "unknown")
	c.awaitConsumers(q, 4)
	c.call(1, "connection.close 530 NOT_ALLOWED - attempt to reuse consumer tag 't'", "basic.consume", q, "t")
}

func TestGetRacesWithQueueDelete(t *testing.T) {
	c, deletes := connect(t), connect(t)
	q := c.queue(nil)
	const gets = 50
	var b []byte
	for range gets {
		b = rawclient.AppendCall(b, 1, "basic.get", q)
	}
	c.write(b)
	deletes.call(1, "queue.delete-ok", "queue.delete", q)
	for range gets {
		if e := c.next(); e.Name == "channel.close" && e.Number(0) == 404 {
			return
		} else if e.Name != "basic.get-empty" {
			t.Fatalf("got %s", e)
		}
	}
}

// As documented, a reject and the end of a channel or connection raise the delivery count, and a
// nack does not. Only quorum queues and queues with a delivery limit keep the count.
func TestDeliveryCountIsReported(t *testing.T) {
	c := connect(t)
	q := c.queue(table{"x-queue-type": "quorum"})
	c.publish("", q, "m")
	c.routed()
	var counts []string
	see := func(from *client) (tag uint64) {
		e := from.get(q, false)
		counts = append(counts, fmt.Sprint(e.Properties.Headers["x-delivery-count"]))
		return e.Number(0)
	}
	c.send(1, "basic.reject", see(c), true)
	c.awaitReady(q, 1)
	c.send(1, "basic.nack", see(c), false, true)
	c.awaitReady(q, 1)
	lost := connect(t)
	see(lost)
	must(t, lost.Close())
	c.awaitReady(q, 1)
	see(c)
	if got, want := strings.Join(counts, " "), differs(t, "what counts as a failed delivery"); got != want {
		t.Fatalf("x-delivery-count: got %s, want %s", got, want)
	}
}

func TestClosedChannelGivesBackAndCounts(t *testing.T) {
	c := connect(t)
	q := c.queue(table{"x-queue-type": "quorum"})
	c.publishWith("", q, props{DeliveryMode: 2}, "m")
	c.routed()
	var counts []string
	for i := range 3 {
		e := c.get(q, false)
		if redelivered(e) != (i > 0) {
			t.Fatalf("get %d: %s", i, e)
		}
		counts = append(counts, fmt.Sprint(e.Properties.Headers["x-delivery-count"]))
		c.call(1, "channel.close-ok", "channel.close", 200)
		c.open(1)
		c.awaitReady(q, 1)
	}
	if got, want := strings.Join(counts, " "), "<nil> 1 2"; got != want {
		t.Fatalf("x-delivery-count: got %s, want %s", got, want)
	}
}

func TestQueueWithoutALimitDoesNotCount(t *testing.T) {
	c := connect(t)
	q := c.filled("m")
	c.send(1, "basic.reject", tag(c.get(q, false)), true)
	c.awaitReady(q, 1)
	if e := c.get(q, false); e.Properties.HasHeaders {
		t.Fatalf("headers %v", e.Properties.Headers)
	}
}

func TestGetTellsHowManyAreLeft(t *testing.T) {
	c := connect(t)
	q := c.filled("1", "2", "3")
	for left := 2; left >= 0; left-- {
		if e := c.get(q, true); e.Number(4) != uint64(left) {
			t.Fatalf("got %s, want %d left", e, left)
		}
	}
	c.call(1, "basic.get-empty", "basic.get", q)
}

func TestNothingIsDeliveredAfterCancelOk(t *testing.T) {
	c, fills := connect(t), connect(t)
	q := c.queue(nil)
	c.consume(q, "t")
	for range 200 {
		fills.publish("", q, "m")
	}
	c.send(1, "basic.cancel", "t")
	for e := c.next(); e.Name != "basic.cancel-ok"; e = c.next() {
		if e.Name != "basic.deliver" {
			t.Fatalf("got %s", e)
		}
	}
	fills.routed()
	c.call(1, "basic.qos-ok", "basic.qos", 0, 1)
	c.ready(q)
}

func TestConsumerOfAClientThatWentAtOnceIsGone(t *testing.T) {
	c := connect(t)
	q := c.queue(nil)
	for range 5 {
		ghost := connect(t)
		ghost.send(1, "basic.consume", q, "ghost")
		must(t, ghost.Close())
	}
	c.consume(q, "t")
	c.awaitConsumers(q, 1)
	for _, body := range numbers(1, 10) {
		c.publish("", q, body)
	}
	// A busy broker may read a ghost's request only now, and then requeues that consumer's messages in any order.
	for missing := numbers(1, 10); len(missing) > 0; {
		body := string(c.want("basic.deliver").Body)
		missing = slices.DeleteFunc(missing, func(x string) bool { return x == body })
	}
}

func TestReadyConsumersTakeTurns(t *testing.T) {
	c := connect(t)
	q := c.queue(nil)
	c.call(1, "basic.qos-ok", "basic.qos", 0, 1)
	for _, tag := range []string{"a", "b", "c"} {
		c.consume(q, tag)
	}
	for _, body := range numbers(1, 300) {
		c.publish("", q, body)
	}
	turns := map[string]int{}
	for range 300 {
		e := c.want("basic.deliver")
		turns[e.Text(0)]++
		c.send(1, "basic.ack", tag(e))
	}
	for tag, n := range turns {
		if n < 70 || n > 130 {
			t.Fatalf("consumer %s had %d of 300: %v", tag, n, turns)
		}
	}
}
