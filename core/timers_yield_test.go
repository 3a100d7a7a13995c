package core_test

import (
	"testing"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
)

// timedWork each prepare a number of messages under a name, and return any commands that start the work.
// The broker then sends them to the exchange of that name, after the time millis if the work has one.
var timedWork = map[string]func(x *tenant, name string, messages int, millis int32) []entry.Command{
	"expiry": func(x *tenant, name string, messages int, millis int32) []entry.Command {
		x.fillQueue(name, messages, deadLettersTo(name, "x-message-ttl", millis))
		return nil
	},
	"expiry with reads": func(x *tenant, name string, messages int, millis int32) []entry.Command {
		x.fillQueue(name, messages, table("x-message-ttl", millis))
		return policyOfQueue(name, "dead-letter-exchange", name)
	},
	"overflow": func(x *tenant, name string, messages int, _ int32) []entry.Command {
		x.fillQueue(name, messages, deadLettersTo(name))
		return policyOfQueue(name, "max-length", int32(0))
	},
	"overflow with reads": func(x *tenant, name string, messages int, _ int32) []entry.Command {
		x.fillQueue(name, messages, nil)
		return policyOfQueue(name, "max-length", int32(0), "dead-letter-exchange", name)
	},
	"delay": func(x *tenant, name string, messages int, millis int32) []entry.Command {
		declareDelayed(x)
		x.do(&entry.ExchangeBind{Binding: entry.Binding{Ref: ref, Source: "later", Destination: name}})
		x.each(messages, func(int) entry.Command { return publishTo("later", "", table("x-delay", millis)) })
		return nil
	},
}

func (x *tenant) fillQueue(name string, messages int, arguments []byte) {
	x.do(&entry.QueueDeclare{Ref: ref, Name: name, Arguments: arguments})
	x.each(messages, func(int) entry.Command { return publishTo("", name, nil) })
}

func policyOfQueue(name string, definition ...any) []entry.Command {
	return []entry.Command{
		&entry.PolicySet{Vhost: "/", Name: name[:1], Pattern: "^" + name + "$", ApplyTo: "queues", Definition: table(definition...)},
	}
}

func (x *tenant) prepareTimedWork(kind, name string, messages int, millis int32) []entry.Command {
	x.do(&entry.ExchangeDeclare{Ref: ref, Name: name, Type: "fanout"},
		&entry.QueueDeclare{Ref: ref, Name: name + "-out"}, bindTo(name, name+"-out", "", nil))
	return timedWork[kind](x, name, messages, millis)
}

func TestALargeBacklogDoesNotStarveTheOtherTimersOfItsVhost(t *testing.T) {
	const many, few = 3000, 20
	for large := range timedWork {
		for small := range timedWork {
			if large == "delay" && small == "delay" { // delays end in the order of their times
				continue
			}
			t.Run(large+", "+small, func(t *testing.T) {
				x := newTenantOf(t, core.NewPausing(1), entry.Level)
				start := x.prepareTimedWork(large, "large", many, 5000)
				start = append(start, x.prepareTimedWork(small, "small", few, 6000)...)
				before := 0
				x.check = func() {
					if x.ready("small-out") < few {
						before = x.ready("large-out")
					}
				}
				x.apply(entry.Batch{}, start)
				x.wait(10_000)
				if before > many/2 || x.ready("large-out") != many || x.ready("small-out") != few {
					t.Errorf("%d and %d messages have arrived, and the few have waited for %d",
						x.ready("large-out"), x.ready("small-out"), before)
				}
			})
		}
	}
}

func TestNoTickIsDueWhileAQueueAwaitsReads(t *testing.T) {
	for _, kind := range []string{"expiry with reads", "overflow with reads"} {
		x := newTenantOf(t, core.NewPausing(1), entry.Level)
		x.apply(entry.Batch{}, x.prepareTimedWork(kind, "large", 100, 5000))
		x.stamp += 10_000
		x.tick()
		if due := x.m.NextDeadline(); due <= x.stamp {
			t.Errorf("%s: a Tick is due at %d, and the time is %d", kind, due, x.stamp)
		}
	}
}
