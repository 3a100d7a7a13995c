package core_test

import (
	"slices"
	"testing"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
)

// live lets time pass under a leader whose Ticks are on time.
func (x *tenant) live(millis int64) {
	for end := x.stamp + millis; x.stamp < end; {
		x.wait(100)
	}
}

func (x *tenant) hasQueue(name string) bool {
	_, there := x.m.Queue("/", name)
	return there
}

func TestRepeatedStallsPostponeATimerOnlyByTheirLength(t *testing.T) {
	x := newTenant(t, entry.Level)
	x.control(&entry.WatchStalls{})
	x.fillQueue("unused", 0, table("x-expires", int32(20_000)))
	served := 0
	for ; x.hasQueue("unused") && served < 100; served += 5 {
		x.wait(60_000)
		x.live(5000)
	}
	if served < 20 || served > 30 {
		t.Errorf("the queue has expired after %d seconds of service", served)
	}
}

func TestAnAbandonedQueueExpiresWhileOtherClientsAreBlocked(t *testing.T) {
	x := newTenant(t, entry.Level)
	x.sessions(1, false, func(r entry.Ref) []entry.Command { return []entry.Command{&entry.Waiting{Ref: r, On: true}} })
	x.fillQueue("abandoned", 3, deadLettersTo("amq.fanout", "x-expires", int32(5000)))
	x.setAlarms(1)
	x.live(5100)
	if x.hasQueue("abandoned") {
		t.Error("the queue still takes the memory that could end the alarm")
	}
}

func TestATickThatIsSlightlyLateDeadLettersBeforeItDeletes(t *testing.T) {
	x := newTenant(t, entry.Level)
	x.fanOut(1, nil)
	x.fillQueue("delay", 3, deadLettersTo("amq.fanout", "x-message-ttl", int32(100), "x-expires", int32(200)))
	x.wait(300)
	x.live(1100)
	if x.ready(nth(0)) != 3 || x.hasQueue("delay") {
		t.Errorf("%d of 3 messages have arrived; the queue remains: %v", x.ready(nth(0)), x.hasQueue("delay"))
	}
}

func TestAnAlarmKeepsNoOverdueMessageInAnExclusiveQueue(t *testing.T) {
	x := newTenantOf(t, core.NewFrugal(1), entry.Level)
	x.fanOut(1, nil)
	x.do(&entry.QueueDeclare{Ref: ref, Name: "own", Exclusive: true, Arguments: deadLettersTo("amq.fanout", "x-message-ttl", int32(100))})
	x.each(20, func(int) entry.Command { return publishTo("", "own", nil) })
	x.setAlarms(1)
	x.live(1000)
	x.do(&entry.End{Ref: ref})
	if n := x.ready(nth(0)); n != 20 {
		t.Errorf("%d of 20 messages have arrived", n)
	}
}

func TestNoTimerOvertakesADeferredCommand(t *testing.T) {
	x := newTenantOf(t, core.NewThrifty(1), entry.Level)
	x.sessions(1, false, func(r entry.Ref) []entry.Command {
		return []entry.Command{&entry.QueueDeclare{Ref: r, Name: "expiring", Arguments: table("x-expires", int32(2000))}}
	})
	x.fillQueue("jobs", 1, table("x-consumer-timeout", int32(1000)))
	x.do(&entry.Get{Ref: ref, Queue: "jobs"})
	x.send(slices.Repeat([]entry.Command{&entry.QueueDeclare{Ref: ref, Name: "load"}}, 4000)...)
	x.send(slices.Repeat([]entry.Command{publishTo("", "jobs", nil)}, 4000)...)
	x.send(&entry.Settle{Ref: ref, First: 1, Last: 1}, &entry.QueueDeclare{Ref: ref, Name: "expiring", Passive: true})
	for range 10 {
		x.stamp += 500
		x.tick()
	}
	early := x.ready("jobs")
	x.wait(0)
	if early == 4000 || x.ready("jobs") != 4000 || len(x.refusals) > 0 {
		t.Errorf("the queue has had %d and then %d messages; refusals: %q", early, x.ready("jobs"), x.refusals)
	}
}

func TestAMovedDeliveryGetsTheConsumerTimeoutOfItsNewGroup(t *testing.T) {
	from, to := started(t), started(t)
	to.Control(&entry.VhostDelete{ID: "v1"}, &entry.ConsumerTimeout{Millis: 5000})
	catchUp(to)
	own := entry.Ref{Session: 2, Epoch: 1, Channel: 1}
	from.Batch(1, publish("job"), &entry.Attach{Vhost: "/", Key: "k", Expiry: 600, KeepInFlight: true},
		&entry.ChannelOpen{Ref: own}, &entry.Get{Ref: own, Queue: "q"})
	relocate(from, to, "")
	e := only(to.Batch(1, &entry.Attach{Vhost: "/", Key: "k", Expiry: 600, KeepInFlight: true}), core.EffectAttached)[0]
	to.Batch(1, &entry.ChannelOpen{Ref: entry.Ref{Session: e.Session, Epoch: e.Epoch, Channel: 1}})
	if wait := to.Machine.NextDeadline() - to.Stamp; wait > 6000 {
		t.Errorf("the delivery is next checked after %d ms", wait)
	}
}

// otherClient attaches a second session, and returns a function that sends its commands.
func (x *tenant) otherClient() func(entry.Addressed) {
	x.sessions(1, false, func(entry.Ref) []entry.Command { return nil })
	return func(command entry.Addressed) {
		command.Address(2, 1)
		x.send(command)
	}
}

func TestABlockedClientKeepsOnlyTheQueuesThatItMayNeed(t *testing.T) {
	for _, c := range []struct {
		ttl                      int32
		messages                 int
		shared, userStays, stays bool
	}{
		{ttl: 1000},
		{ttl: 1000, messages: 1},
		{ttl: 1000, userStays: true, stays: true},
		{ttl: 1000, shared: true, stays: true},
		{ttl: 900_000, messages: 1},
		{ttl: 900_000, messages: 1, userStays: true},
		{ttl: 900_000, messages: 1, shared: true, stays: true},
		{ttl: 900_000, messages: 10_000, shared: true},
	} {
		x := newTenant(t, entry.Level)
		other := x.otherClient()
		x.fillQueue("q", c.messages, deadLettersTo("amq.fanout", "x-message-ttl", c.ttl, "x-expires", int32(5000)))
		if c.shared {
			other(&entry.QueueDeclare{Ref: ref, Name: "q", Passive: true})
			x.do(&entry.QueueDeclare{Ref: ref, Name: "q", Passive: true})
		}
		if !c.userStays {
			x.do(&entry.End{Ref: ref})
		}
		other(&entry.Waiting{On: true})
		x.live(12_000)
		during := x.hasQueue("q")
		other(&entry.Waiting{})
		x.live(6000)
		if during != c.stays || x.hasQueue("q") {
			t.Errorf("%+v: the queue exists during the wait: %v, and after it: %v", c, during, x.hasQueue("q"))
		}
	}
}

func TestSteadyDeadLettersDoNotKeepAnAbandonedQueue(t *testing.T) {
	x := newTenant(t, entry.Level)
	x.control(&entry.WatchStalls{})
	x.fillQueue("q", 0, deadLettersTo("amq.fanout", "x-message-ttl", int32(1000), "x-expires", int32(8000)))
	for range 110 {
		x.do(publishTo("", "q", nil))
		x.wait(100)
	}
	if x.hasQueue("q") {
		t.Error("the queue has not expired")
	}
}

func TestOnlyAConsumersOwnFailureCountsTowardTheDeliveryLimit(t *testing.T) {
	for name, c := range map[string]struct {
		event       func(*tenant)
		ready, held int
	}{
		"hung":                     {event: func(*tenant) {}},
		"node restarted":           {event: func(x *tenant) { x.control(&entry.NodeUp{Node: 1, Nonce: 99}) }, ready: 1},
		"other connection blocked": {event: func(x *tenant) { x.otherClient()(&entry.Waiting{On: true}) }, ready: 1},
		"blocked and hung":         {event: func(x *tenant) { x.do(&entry.Waiting{Ref: ref, On: true, MaySettle: true}) }, ready: 1},
		"blocked":                  {event: func(x *tenant) { x.do(&entry.Waiting{Ref: ref, On: true}) }, held: 1},
	} {
		x := newTenant(t, entry.Level)
		arguments := table("x-queue-type", "quorum", "x-delivery-limit", int32(0), "x-consumer-timeout", int32(2000))
		x.do(&entry.QueueDeclare{Ref: ref, Name: "jobs", Durable: true, Arguments: arguments})
		x.do(publishTo("", "jobs", nil), &entry.Get{Ref: ref, Queue: "jobs"})
		c.event(x)
		x.live(65_000) // beyond the expiry of a detached session
		if q, _ := x.m.Queue("/", "jobs"); q.Ready != c.ready || q.Unacknowledged != c.held {
			t.Errorf("%s: %d jobs are ready, and %d unacknowledged", name, q.Ready, q.Unacknowledged)
		}
	}
}
