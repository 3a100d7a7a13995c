package core_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/coretest"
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

func TestNoQueueOrSubscriberExpiresWhileClientsMayBeHindered(t *testing.T) {
	for name, hinder := range map[string]func(*tenant){
		"memory alarm":   func(x *tenant) { x.setAlarms(1) },
		"disk alarm":     func(x *tenant) { x.setAlarms(2) },
		"blocked client": func(x *tenant) { x.do(&entry.Waiting{Ref: ref, On: true}) },
		"silent node":    func(x *tenant) { x.control(&entry.NodeDown{Node: 1, Incarnation: 1}) },
	} {
		x := newTenant(t, entry.Level)
		x.control(&entry.WatchStalls{})
		x.do(&entry.Attach{Vhost: "/", Key: entry.SubscriberPrefix + "device", Expiry: 8})
		device := x.attached
		x.do(&entry.SubscriberOpen{Ref: device}, &entry.QueueDeclare{Ref: device, Name: "device", Exclusive: true},
			&entry.QueueDeclare{Ref: device, Name: "shared", Arguments: table("x-expires", int32(8000))}, &entry.Detach{Ref: device})
		hinder(x)
		x.live(120_000)
		x.setAlarms(0)
		x.do(&entry.Waiting{Ref: ref})
		for _, want := range []bool{true, false} {
			x.live(6000)
			if x.hasQueue("device") != want || x.hasQueue("shared") != want {
				t.Errorf("%s: the session exists: %v, and the queue: %v, want %v", name, x.hasQueue("device"), x.hasQueue("shared"), want)
			}
		}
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

func TestPausedDeadLettersOutliveTheirQueueAndStayPaused(t *testing.T) {
	ends := []entry.Command{&entry.End{Ref: ref}, &entry.QueueDelete{Ref: ref, Name: "own"}, &entry.Cancel{Ref: ref, Tag: "c"}}
	for _, end := range ends {
		x := newTenantOf(t, core.NewFrugal(1), entry.Level)
		x.fanOut(3, nil)
		arguments := deadLettersTo("amq.fanout", "x-message-ttl", int32(100))
		x.do(&entry.QueueDeclare{Ref: ref, Name: "own", Exclusive: true, AutoDelete: true, Arguments: arguments})
		x.each(200, func(int) entry.Command { return publishTo("", "own", nil) })
		x.setAlarms(1)
		x.live(1000)
		x.do(&entry.Consume{Ref: ref, Queue: "own", Tag: "c"}, end)
		during := x.ready(nth(0))
		x.setAlarms(0)
		x.live(1100)
		if n := x.ready(nth(0)); during > 50 || n != 200 || x.hasQueue("own") {
			t.Errorf("%T: %d of 200 messages have arrived, %d of them in the alarm", end, n, during)
		}
	}
}

func TestAQueueOutlastsItsAtLeastOnceDeadLetters(t *testing.T) {
	x := newTenant(t, entry.Level)
	x.do(&entry.QueueDeclare{Ref: ref, Name: "q", Durable: true, Arguments: deadLettersTo("amq.fanout", "x-message-ttl", int32(100),
		"x-expires", int32(2000), "x-queue-type", "quorum", "x-dead-letter-strategy", "at-least-once")}, publishTo("", "q", nil))
	x.live(5000)
	x.fanOut(1, nil)
	x.live(12_000)
	if x.ready(nth(0)) != 1 || x.hasQueue("q") {
		t.Errorf("%d messages have arrived; the queue remains: %v", x.ready(nth(0)), x.hasQueue("q"))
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
		"blocked and hung": {ready: 1, event: func(x *tenant) {
			x.setAlarms(1)
			x.do(&entry.Waiting{Ref: ref, On: true})
		}},
		"lost":               {event: func(x *tenant) { x.do(&entry.Detach{Ref: ref}) }},
		"lost while blocked": {event: func(x *tenant) { x.do(&entry.Waiting{Ref: ref, On: true}, &entry.Detach{Ref: ref}) }, ready: 1},
		"lost in a stall": {ready: 1, event: func(x *tenant) {
			x.control(&entry.WatchStalls{})
			x.stamp += 10_000
			x.do(&entry.Detach{Ref: ref})
		}},
		"awaits a standby": {event: func(x *tenant) { x.do(&entry.Waiting{Ref: ref, On: true}) }, held: 1},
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

func TestOverdueMessagesOfSeveralQueuesArriveInTheOrderOfTheirDeadlines(t *testing.T) {
	x := newTenant(t, entry.Level)
	x.control(&entry.WatchStalls{})
	x.fanOut(1, nil)
	for _, name := range []string{"a", "b", "c", "a", "b", "a"} {
		x.fillQueue(name, 1, deadLettersTo("amq.fanout", "x-message-ttl", int32(2000)))
		x.wait(100)
	}
	x.wait(10_000)
	list, _, _ := x.m.Messages("/", nth(0), 0, 10)
	var entries []uint64
	for _, m := range list {
		entries = append(entries, m.Loc.Index())
	}
	if len(entries) != 6 || !slices.IsSorted(entries) {
		t.Errorf("the messages are from the entries %v", entries)
	}
}

func TestOverdueMessagesKeepNoPublishOutOfAPausedQueue(t *testing.T) {
	x := newTenantOf(t, core.NewFrugal(1), entry.Level)
	x.control(&entry.WatchStalls{})
	x.fanOut(1, nil)
	x.setAlarms(1)
	for range 50 {
		x.fillQueue("retry", 1, deadLettersTo("amq.fanout", "x-message-ttl", int32(200),
			"x-max-length", int32(5), "x-overflow", "reject-publish"))
		x.wait(100)
	}
	x.setAlarms(0)
	x.live(2000)
	if n := x.ready(nth(0)); n != 50 {
		t.Errorf("%d of 50 messages have arrived", n)
	}
}

func TestOnlyALargeBacklogExpiresInALongAlarm(t *testing.T) {
	x := newTenantOf(t, core.NewPausing(1), entry.Level)
	x.control(&entry.WatchStalls{})
	x.fanOut(1, nil)
	x.fillQueue("small", 100, table("x-expires", int32(8000)))
	x.fillQueue("large", 10_000, table("x-expires", int32(8000)))
	x.fillQueue("stage", 11_000, deadLettersTo("amq.fanout", "x-message-ttl", int32(4000), "x-expires", int32(8000)))
	x.setAlarms(2)
	for _, want := range []bool{true, false} {
		x.live(40_000)
		if x.hasQueue("large") != want || x.ready("small") != 100 || x.ready("stage") < 10_000 {
			t.Errorf("at %d, the queues have %d, %d and %d messages", x.stamp, x.ready("small"), x.ready("large"), x.ready("stage"))
		}
	}
}

func TestTheEndOfAnUnrelatedQueueRemovesNoLaterMessage(t *testing.T) {
	for _, end := range []entry.Addressed{&entry.QueueDelete{Ref: ref, Name: "q"}, &entry.QueuePurge{Ref: ref, Name: "q"}} {
		x := newLimitedTenant(t, 10, "drop-head")
		other := x.otherClient()
		x.fillQueue("q", 1, nil)
		x.delayJobs(5)
		x.stamp += 10_000
		other(end)
		x.do(&entry.QueueDeclare{Ref: ref, Name: "q"}, publishTo("", "q", nil))
		if n := x.ready("q"); n != 1 {
			t.Errorf("%T: the queue has %d messages", end, n)
		}
	}
}

// Each pair of commands has the same result as on a broker that is on time, although the first one waits.
func TestACommandThatWaitsForOverdueMessagesUndoesNoLaterOne(t *testing.T) {
	binding := entry.Binding{Ref: ref, Source: "out", Destination: "result"}
	onward := entry.Binding{Ref: ref, Source: "amq.direct", Destination: "out"}
	job := func(exchange, key string) entry.Command { return publishTo(exchange, key, nil) }
	for name, c := range map[string]struct {
		first       entry.Addressed
		later, last entry.Command
		queue       string
		want        int
	}{
		"purge": {first: &entry.QueuePurge{Ref: ref, Name: "delay"}, later: job("", "delay"), queue: "delay", want: 1},
		"requeue": {
			first: &entry.QueuePurge{Ref: ref, Name: "delay"},
			later: &entry.Settle{Ref: ref, Outcome: entry.Released, First: 1, Last: 1}, queue: "result", want: 6,
		},
		"unbind": {
			first: &entry.QueueUnbind{Binding: binding},
			later: &entry.QueueBind{Binding: binding}, last: job("out", ""), queue: "result", want: 6,
		},
		"unbind of an exchange": {
			first: &entry.ExchangeUnbind{Binding: onward},
			later: &entry.ExchangeBind{Binding: onward}, last: job("amq.direct", ""), queue: "result", want: 6,
		},
		"deletion of an exchange": {
			first: &entry.ExchangeDelete{Ref: ref, Name: "out"},
			later: &entry.ExchangeDeclare{Ref: ref, Name: "out", Type: "fanout"}, last: job("out", ""), queue: "result", want: 5,
		},
		"deletion of a queue": {
			first: &entry.QueueDelete{Ref: ref, Name: "empty", IfEmpty: true},
			later: &entry.QueueDeclare{Ref: ref, Name: "empty"}, last: job("", "empty"), queue: "empty", want: 1,
		},
	} {
		d := started(t)
		other := entry.Ref{Session: 2, Epoch: 1, Channel: 1}
		d.Control(&entry.WatchStalls{})
		d.Batch(1, &entry.Attach{Vhost: "/"}, &entry.ChannelOpen{Ref: other},
			&entry.ExchangeDeclare{Ref: ref, Name: "out", Type: "fanout"}, &entry.QueueDeclare{Ref: ref, Name: "empty"},
			&entry.QueueDeclare{Ref: ref, Name: "result"}, &entry.QueueBind{Binding: binding}, &entry.ExchangeBind{Binding: onward},
			&entry.QueueDeclare{Ref: ref, Name: "delay", Arguments: deadLettersTo("out", "x-message-ttl", int32(2000))})
		d.Batch(1, append(slices.Repeat([]entry.Command{job("", "delay")}, 6), &entry.Get{Ref: ref, Queue: "delay"})...)
		d.Stamp += 10_000
		c.first.Address(other.Session, other.Epoch)
		d.Batch(1, c.first)
		d.Restart()
		d.Batch(1, c.later)
		d.Control(&entry.Tick{})
		catchUp(d)
		if c.last != nil {
			refusals := only(d.Batch(1, c.last), core.EffectRefused)
			if len(refusals) > 0 {
				t.Errorf("%s: %s", name, refusals[0].Text)
			}
		}
		if q, _ := d.Machine.Queue("/", c.queue); q.Ready != c.want {
			t.Errorf("%s: the queue %s has %d messages, want %d", name, c.queue, q.Ready, c.want)
		}
	}
}

func TestManyAbandonedQueuesDoNotOutlastALongAlarm(t *testing.T) {
	const queues = 100
	large := &entry.Publish{Ref: ref, Record: coretest.Record("amq.fanout", "", nil, strings.Repeat("x", 100_000))}
	for name, abandon := range map[string]func(*tenant, string){
		"queues": func(x *tenant, queue string) { x.fillQueue(queue, 0, table("x-expires", int32(8000))) },
		"subscribers": func(x *tenant, queue string) {
			x.do(&entry.Attach{Vhost: "/", Key: entry.SubscriberPrefix + queue, Expiry: 8})
			device := x.attached
			x.do(&entry.SubscriberOpen{Ref: device}, &entry.QueueDeclare{Ref: device, Name: queue, Exclusive: true},
				&entry.QueueBind{Binding: entry.Binding{Ref: device, Source: "amq.fanout", Destination: queue}}, &entry.Detach{Ref: device})
		},
	} {
		x := newTenant(t, entry.Level)
		x.control(&entry.WatchStalls{})
		for i := range queues {
			abandon(x, nth(i))
			if name == "queues" {
				x.do(bindTo("amq.fanout", nth(i), "", nil))
			}
		}
		x.do(slices.Repeat([]entry.Command{large}, 10)...)
		x.fillQueue("mailbox", 3, table("x-expires", int32(8000)))
		x.setAlarms(2)
		x.live(100_000)
		left := 0
		for i := range queues {
			left += x.ready(nth(i)) / 10
		}
		if err := x.m.Audit(); err != nil || left != 16 || x.ready("mailbox") != 3 {
			t.Errorf("%s: %d queues of 1 MB are left, and %d messages in the mailbox: %v", name, left, x.ready("mailbox"), err)
		}
	}
}
