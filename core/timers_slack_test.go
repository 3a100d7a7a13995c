package core_test

import (
	"testing"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
)

// newLimitedTenant binds the queue q0, which has a length limit, to amq.fanout.
func newLimitedTenant(t *testing.T, limit int32, overflow string) *tenant {
	x := newTenantOf(t, core.NewPausing(1), entry.Level)
	x.control(&entry.WatchStalls{})
	x.fanOut(1, table("x-max-length", limit, "x-overflow", overflow))
	return x
}

// delayJobs publishes messages that reach amq.fanout after two seconds.
func (x *tenant) delayJobs(n int) {
	x.fillQueue("delay", n, deadLettersTo("amq.fanout", "x-message-ttl", int32(2000)))
}

func TestSlackKeepsNoBacklogInAnAlarm(t *testing.T) {
	for _, overflow := range []string{"drop-head", "reject-publish"} {
		x := newLimitedTenant(t, 10, overflow)
		x.do(&entry.Consume{Ref: ref, Queue: "q0", Tag: "c"})
		x.delayJobs(5000)
		x.setAlarms(2)
		x.do(&entry.Waiting{Ref: ref, On: true})
		x.live(5000)
		if x.ready("delay") != 0 || x.ready("q0") != 1010 {
			t.Errorf("%s: the source has %d messages, and the destination %d", overflow, x.ready("delay"), x.ready("q0"))
		}
	}
}

func TestAnAlarmLimitsTheSlackOfAQueueWithoutConsumers(t *testing.T) {
	x := newLimitedTenant(t, 10, "drop-head")
	x.delayJobs(5000)
	x.setAlarms(2)
	x.wait(12_000)
	for _, want := range []int{1010, 10} {
		x.live(200_000)
		if n := x.ready("q0"); n != want {
			t.Errorf("the queue has %d messages, want %d", n, want)
		}
	}
}

func TestALimitDropsNothingWhileTheBrokerKeepsTheConsumerAway(t *testing.T) {
	for name, event := range map[string]func(*tenant, func(entry.Addressed)){
		"drain": func(x *tenant, consumer func(entry.Addressed)) {
			consumer(&entry.Drain{Pause: entry.PauseAll})
			x.live(20_000)
			x.delayJobs(50)
			x.each(50, func(int) entry.Command { return publishTo("", "q0", nil) })
			x.live(3000)
		},
		"stall": func(x *tenant, _ func(entry.Addressed)) {
			x.delayJobs(100)
			x.wait(12_000)
		},
	} {
		x := newLimitedTenant(t, 10, "drop-head")
		consumer := x.otherClient()
		consumer(&entry.Consume{Ref: ref, Queue: "q0", Tag: "c"})
		event(x, consumer)
		consumer(&entry.Detach{})
		for _, want := range []int{100, 10} {
			x.live(200_000)
			if n := x.ready("q0"); n != want {
				t.Errorf("%s: the queue has %d messages, want %d", name, n, want)
			}
		}
	}
}

func TestSlackLastsWhileItsQueueBecomesShorter(t *testing.T) {
	x := newLimitedTenant(t, 100, "drop-head")
	x.each(90, func(int) entry.Command { return publishTo("", "q0", nil) })
	x.delayJobs(80)
	x.wait(12_000)
	for range 40 {
		x.live(10_000)
		x.do(&entry.Get{Ref: ref, Queue: "q0"})
	}
	if n := x.ready("q0"); n != 130 {
		t.Errorf("the queue has %d of 130 messages", n)
	}
}

func TestADeadLetterStaysLateAtADelayedExchange(t *testing.T) {
	x := newLimitedTenant(t, 10, "drop-head")
	x.do(&entry.ExchangeDeclare{Ref: ref, Name: "later", Type: "x-delayed-message", Arguments: table("x-delayed-type", "fanout")},
		bindTo("later", "q0", "", nil))
	x.fillQueue("delay", 0, deadLettersTo("later", "x-message-ttl", int32(2000)))
	x.each(30, func(int) entry.Command { return publishTo("", "delay", table("x-delay", int32(6000))) })
	x.wait(12_000)
	x.live(7000)
	if n := x.ready("q0"); n != 30 {
		t.Errorf("%d of 30 messages have arrived", n)
	}
}
