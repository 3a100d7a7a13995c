package core_test

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/coretest"
	"github.com/understudy-mq/understudy/core/entry"
)

const pausedBacklog = 300

func (x *tenant) setAlarms(alarms uint8) {
	x.control(&entry.NodeAlarm{Node: 1, Incarnation: 1, Alarms: alarms})
}

func (x *tenant) setPolicy(definition ...any) { x.control(policyOfQueue("work", definition...)...) }

func (x *tenant) fillWork(arguments []byte) { x.fillQueue("work", pausedBacklog, arguments) }

// growths each make a backlog that the broker itself sends to amq.fanout within ten seconds.
var growths = map[string]func(*tenant){
	"a TTL": func(x *tenant) { x.fillWork(deadLettersTo("amq.fanout", "x-message-ttl", int32(5000))) },
	"a TTL and groups": func(x *tenant) {
		x.fillWork(deadLettersTo("amq.fanout", "x-message-ttl", int32(5000), "x-message-group-key", "routing-key"))
	},
	"a length limit": func(x *tenant) {
		x.fillWork(deadLettersTo("amq.fanout"))
		x.setPolicy("max-length", int32(0))
	},
	"letters that must be read": func(x *tenant) {
		x.fillWork(nil)
		x.setPolicy("max-length-bytes", int32(0), "dead-letter-exchange", "amq.fanout")
	},
	"letters that have waited for a route": func(x *tenant) {
		x.fillWork(deadLettersTo("amq.topic", "x-message-ttl", int32(0), "x-queue-type", "quorum",
			"x-overflow", "reject-publish", "x-dead-letter-strategy", "at-least-once"))
		x.do(&entry.ExchangeBind{Binding: entry.Binding{Ref: ref, Source: "amq.topic", Destination: "amq.fanout", Key: "#"}})
	},
	"a delay": func(x *tenant) {
		declareDelayed(x)
		x.do(&entry.ExchangeBind{Binding: entry.Binding{Ref: ref, Source: "later", Destination: "amq.fanout"}})
		x.each(pausedBacklog, func(int) entry.Command { return publishTo("later", "", table("x-delay", int32(5000))) })
	},
}

// grownUnderAlarm returns a state in which a growth has begun during a memory alarm.
func grownUnderAlarm(t *testing.T, level uint8, growth string, copies int) *tenant {
	x := newTenantOf(t, core.NewPausing(1), level)
	x.fanOut(copies, nil)
	x.setAlarms(1)
	growths[growth](x)
	x.wait(10_000)
	if err := x.m.Audit(); err != nil || len(x.refusals) > 0 {
		t.Fatal(err, x.refusals)
	}
	return x
}

func TestGrowthPausesDuringAMemoryAlarmUntilItEndsOrConsumersMakeRoom(t *testing.T) {
	const copies = 3
	ends := map[string]func(*tenant){
		"the alarm ends": func(x *tenant) { x.setAlarms(0) },
		"the node fails": func(x *tenant) { x.control(&entry.NodeDown{Node: 1, Incarnation: 1}) },
		"failover":       (*tenant).promote,
		"consumers": func(x *tenant) {
			x.each(copies, func(i int) entry.Command { return &entry.Consume{Ref: ref, Queue: nth(i), Tag: nth(i)} })
		},
	}
	for growth := range growths {
		for name, end := range ends {
			t.Run(growth+", "+name, func(t *testing.T) {
				x := grownUnderAlarm(t, entry.Level, growth, copies)
				var rows rowLog
				rows.checkpoint(x.m)
				x.m = loadRows(t, rows.rows(), core.NewPausing(1), func() {})
				x.wait(1000)
				if n := x.ready(nth(0)); n == 0 || n > pausedBacklog/5 {
					t.Fatalf("%d messages have arrived during the alarm", n)
				}
				end(x)
				for range 30 {
					x.wait(1000)
				}
				if q, _ := x.m.Queue("/", nth(0)); q.Ready+q.Unacknowledged != pausedBacklog {
					t.Errorf("%d and %d messages have arrived, want %d", q.Ready, q.Unacknowledged, pausedBacklog)
				}
			})
		}
	}
}

func TestAConsumerGetsOnlyLiveMessagesFromAQueueWhoseDeadLettersArePaused(t *testing.T) {
	for _, growth := range []string{"a TTL", "a TTL and groups"} {
		for copies := 1; copies <= 2; copies++ {
			t.Run(fmt.Sprint(growth, copies), func(t *testing.T) {
				x := grownUnderAlarm(t, entry.Level, growth, copies)
				if q, _ := x.m.Queue("/", "work"); !q.LettersPaused {
					t.Error("the listing does not show the pause")
				}
				x.do(publishTo("", "work", nil), &entry.Consume{Ref: ref, Queue: "work", Tag: "c"})
				if got := x.effects[core.EffectDelivered]; got != 2-copies {
					t.Errorf("%d deliveries during the alarm", got)
				}
				x.setAlarms(0)
				x.wait(1000)
				if got := x.effects[core.EffectDelivered]; got != 1 || x.ready(nth(0)) != pausedBacklog {
					t.Errorf("%d deliveries and %d dead letters", got, x.ready(nth(0)))
				}
			})
		}
	}
}

func TestALengthLimitMakesNoMoreDeadLettersThanTheLeaderHasRead(t *testing.T) {
	x := newTenantOf(t, core.NewPausing(1), entry.Level)
	x.fanOut(1, nil)
	peak := 0
	x.check = func() { peak = max(peak, len(x.m.Unread(pausedBacklog))) }
	growths["letters that must be read"](x)
	if peak > 10 || x.ready(nth(0)) != pausedBacklog {
		t.Errorf("%d dead letters have waited at once, and %d have arrived", peak, x.ready(nth(0)))
	}
}

var alarmedStorms = coretest.NewWalks("alarmed", "./core -run TestAlarmsMeetEverythingElse", 3000, 500)

func TestAlarmsMeetEverythingElse(t *testing.T) {
	alarmedStorms.Run(func(seed uint64, operations int) {
		x := newStorm(t, seed)
		x.walks = alarmedStorms
		x.run(operations)
	})
}

func TestOnlyADiskAlarmPausesDeadLettersToAStream(t *testing.T) {
	for alarms, pauses := range map[uint8]bool{1: false, 2: true} {
		x := newTenantOf(t, core.NewPausing(1), entry.Level)
		x.do(&entry.QueueDeclare{Ref: ref, Name: "archive", Durable: true, Arguments: table("x-queue-type", "stream")})
		x.setAlarms(alarms)
		x.fillWork(deadLettersTo("", "x-dead-letter-routing-key", "archive", "x-message-ttl", int32(5000)))
		x.wait(10_000)
		if q, _ := x.m.Queue("/", "work"); (q.Ready > pausedBacklog/2) != pauses || len(x.refusals) > 0 {
			t.Errorf("with the alarms %b, %d messages are left (refusals: %v)", alarms, q.Ready, x.refusals)
		}
	}
}

func TestATimeoutReleasesAlsoTheOlderDeliveriesThatAnAlarmHasGivenMoreTime(t *testing.T) {
	x := newTenantOf(t, core.NewPausing(1), entry.Level)
	x.fillQueue("work", 1, table("x-consumer-timeout", int32(5000), "x-consumer-timeout-action", "release"))
	x.setAlarms(1)
	x.do(&entry.Consume{Ref: ref, Queue: "work", Tag: "stuck"})
	x.wait(2000)
	x.setAlarms(0)
	x.wait(1000)
	x.do(publishTo("", "work", nil))
	for range 8 {
		x.wait(1000)
	}
	if q, _ := x.m.Queue("/", "work"); q.Ready != 2 || q.Unacknowledged != 0 {
		t.Errorf("%d messages are ready and %d unacknowledged, want both released", q.Ready, q.Unacknowledged)
	}
}

// Alarms give a consumer's deliveries different deadlines. Releasing only some would reorder the queue.
func TestATimeoutReleasesAllDeliveriesOfAConsumerUnderAnyScheduleOfAlarms(t *testing.T) {
	for seed := range uint64(200) {
		random := rand.New(rand.NewPCG(seed, 0))
		x := newTenantOf(t, core.NewPausing(1), entry.Level)
		x.fillQueue("work", 1, table("x-consumer-timeout", int32(5000), "x-consumer-timeout-action", "release"))
		x.do(&entry.Consume{Ref: ref, Queue: "work", Tag: "stuck"})
		for step := range 20 {
			x.setAlarms(uint8(random.IntN(3)))
			x.wait(random.Int64N(2000))
			x.setAlarms(0)
			x.wait(random.Int64N(2000))
			x.do(publishTo("", "work", nil))
			x.wait(random.Int64N(7000))
			if q, _ := x.m.Queue("/", "work"); q.Ready != 0 && q.Unacknowledged != 0 {
				t.Fatalf("seed %d, step %d: the consumer keeps %d messages and has lost %d", seed, step, q.Unacknowledged, q.Ready)
			}
		}
		x.wait(120_000)
		if q, _ := x.m.Queue("/", "work"); q.Ready != 21 {
			t.Fatalf("seed %d: %d of 21 messages are ready in the end", seed, q.Ready)
		}
	}
}
