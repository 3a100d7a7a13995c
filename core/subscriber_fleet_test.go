package core_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/coretest"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/internal/topic"
)

// device returns the reference of the i-th subscriber session that attachDevices creates.
func device(i int) entry.Ref {
	return entry.Ref{Session: uint64(2 + i), Epoch: 1, Channel: entry.ChannelReliable}
}

func deviceName(i int) string { return fmt.Sprintf("d%06d", i) }

// deviceSubscribes subscribes a device to a filter, with its queue for QoS 0 or for QoS 1.
func deviceSubscribes(i int, filter string, bestEffort bool) *entry.Subscribe {
	sub := entry.Subscription{
		Name: filter, Exchange: "amq.topic", Queue: deviceQueue(i, bestEffort), Key: topic.Key(filter),
		BestEffort: bestEffort,
	}
	return &entry.Subscribe{Ref: device(i), Subscription: sub, Prefetch: 10}
}

func deviceQueue(i int, bestEffort bool) string { return fmt.Sprint(deviceName(i), " ", bestEffort) }

// attachDevices opens n subscriber sessions, and sends the commands that the callback returns for
// each.
func attachDevices(x *tenant, n int, then func(i int) []entry.Command) {
	const each = 100 // small batches avoid deferral, which would reorder the attaches
	for first := 0; first < n; first += each {
		var cmds []entry.Command
		for i := first; i < min(first+each, n); i++ {
			attach := &entry.Attach{Vhost: "/", Key: entry.SubscriberPrefix + deviceName(i), Expiry: 86_400}
			cmds = slices.Concat(cmds, []entry.Command{attach, &entry.SubscriberOpen{Ref: device(i)}}, then(i))
		}
		x.do(cmds...)
		x.wait(100)
	}
}

func twoQueues(i int) []entry.Command {
	return []entry.Command{
		deviceSubscribes(i, deviceName(i)+"/config", true),
		deviceSubscribes(i, deviceName(i)+"/command", false),
		deviceSubscribes(i, "all", false),
	}
}

func TestADeviceCostsTheSameInAFleetOfTenTimesTheSize(t *testing.T) {
	fleet := func(n int) *tenant {
		x := newTenant(t, entry.Level)
		attachDevices(x, n, twoQueues)
		return x
	}
	small, large := fleet(300), fleet(3000)
	for _, c := range []struct {
		name string
		cmd  entry.Command
	}{
		{"end", &entry.End{Ref: device(0)}},
		{"clean reconnect", &entry.Attach{Vhost: "/", Key: entry.SubscriberPrefix + deviceName(1), Expect: entry.ExpectNew}},
		{"detach", &entry.Detach{Ref: device(2)}},
		{"subscribe", deviceSubscribes(3, "new", false)},
		{"unsubscribe", &entry.Unsubscribe{Ref: device(4), Name: "all"}},
		{"queue deleted", &entry.QueueDelete{Ref: device(5), Name: deviceQueue(5, true)}},
	} {
		if few, many := small.stepsOf(c.cmd), large.stepsOf(c.cmd); many > few+few/20 {
			t.Errorf("%s: %d steps among 300 devices, and %d among 3,000", c.name, few, many)
		}
	}
	if got := len(coretest.Queues(&large.m.View, "/")); got != 2*3000-5 || len(large.refusals) > 0 {
		t.Errorf("%d queues are listed; refusals %q", got, large.refusals)
	}
}

func TestAnUnsubscribeCostsTheSameAmongTenTimesTheSubscriptions(t *testing.T) {
	steps := func(n int) uint64 {
		x := newTenant(t, entry.Level)
		attachDevices(x, 1, twoQueues)
		x.each(n, func(i int) entry.Command { return deviceSubscribes(0, nth(i), false) })
		x.wait(1000)
		return x.stepsOf(&entry.Unsubscribe{Ref: device(0), Name: nth(0)})
	}
	if few, many := steps(300), steps(3000); many > few+few/20 {
		t.Errorf("%d steps among 300 subscriptions, and %d among 3,000", few, many)
	}
}

func TestABindingStaysUntilItsLastSubscriptionEnds(t *testing.T) {
	topics := []string{"a.b", "a/b", "a", "b"} // the first two have the same binding
	for _, order := range [][]string{{"a.b", "a/b"}, {"a/b", "a.b"}} {
		x := newTenant(t, entry.Level)
		attachDevices(x, 1, func(int) (cmds []entry.Command) {
			for _, name := range topics {
				cmds = append(cmds, deviceSubscribes(0, name, false))
			}
			return cmds
		})
		for i, name := range order {
			x.do(&entry.Unsubscribe{Ref: device(0), Name: name})
			if got := len(coretest.Bindings(&x.m.View, "/")); got != 3-i {
				t.Errorf("%d bindings after the end of %q, want %d", got, order[:i+1], 3-i)
			}
		}
	}
}

// The fleet needs more steps than the work limit for routing alone. With -work-for, it has the real
// limit and nearly as many subscriptions as a vhost can have.
func TestNoFleetIsTooLargeForABroadcast(t *testing.T) {
	n, create := 400, core.NewFanningOut
	if *workFor > 0 {
		n, create = 160_000, core.New
	}
	x := newTenantOf(t, create(1), entry.Level)
	attachDevices(x, n, func(i int) []entry.Command {
		narrow := deviceSubscribes(i, "acme.example/+/#", false)
		narrow.Options = entry.OptionNarrow
		return []entry.Command{deviceSubscribes(i, "all/+/now", i%2 == 0), narrow, deviceSubscribes(i, "+/"+deviceName(i)+"/#", false)}
	})
	for name, cmd := range map[string]entry.Command{
		"plain topic":      &entry.Publish{Ref: device(0), Record: topicRecord("all/notice/now", "x")},
		"level with a dot": &entry.Publish{Ref: device(0), Record: topicRecord("all/v1.2/now", "x")},
		"narrow filter":    &entry.Publish{Ref: device(0), Record: topicRecord("acme.example/firmware/of/a/long/product/name", "x")},
		"AMQP":             publishTo("amq.topic", "all.notice.now", nil),
	} {
		clear(x.effects)
		x.do(cmd)
		if got := x.effects[core.EffectDelivered]; got != n || len(x.refusals) > 0 {
			t.Fatalf("%s: %d of %d devices got the message; refusals %q", name, got, n, x.refusals)
		}
	}
}

// The cost of routing is part of the replicated state, so it must not depend on the order in which a
// subscription and its binding were added or loaded.
func TestASubscriptionsNewBindingIsRoutedAsCheaplyAsItsFirst(t *testing.T) {
	x := newTenant(t, entry.Level)
	attachDevices(x, 1, func(int) []entry.Command { return []entry.Command{deviceSubscribes(0, "a/b", false)} })
	miss := &entry.Publish{Ref: device(0), Record: topicRecord("a.b", "x")}
	first := x.stepsOf(miss)
	b := entry.Binding{Ref: device(0), Source: "amq.topic", Destination: deviceQueue(0, false), Key: "a.b"}
	x.do(&entry.QueueUnbind{Binding: b}, &entry.QueueBind{Binding: b})
	if again := x.stepsOf(miss); again != first || x.effects[core.EffectDelivered] > 0 || len(x.refusals) > 0 {
		t.Errorf("%d steps with the first binding, and %d with the new one; refusals %q", first, again, x.refusals)
	}
}

func TestAMemberCostsTheSameInASharedSubscriptionOfTenTimesTheSize(t *testing.T) {
	const name = "$share/workers/jobs"
	group := func(n int) *tenant {
		x := newTenant(t, entry.Level)
		attachDevices(x, n, func(i int) []entry.Command {
			sub := entry.Subscription{Name: name, Exchange: "amq.topic", Queue: "shared", Key: "jobs", Shared: true}
			return []entry.Command{&entry.Subscribe{Ref: device(i), Subscription: sub}, deviceSubscribes(i, deviceName(i), false)}
		})
		return x
	}
	small, large := group(300), group(3000)
	resumed := device(12)
	resumed.Epoch++
	for _, c := range []struct {
		name string
		cmds []entry.Command
	}{
		{"unsubscribe", []entry.Command{&entry.Unsubscribe{Ref: device(10), Name: name}}},
		{"end", []entry.Command{&entry.End{Ref: device(11)}}},
		{"resume", []entry.Command{
			&entry.Detach{Ref: device(12)}, attachSubscriber(deviceName(12)), &entry.SubscriberOpen{Ref: resumed},
			&entry.Consume{Ref: resumed, Queue: "shared", Tag: "shared"},
		}},
	} {
		if few, many := small.stepsOf(c.cmds...), large.stepsOf(c.cmds...); many > few+few/20 {
			t.Errorf("%s: %d steps among 300 members, and %d among 3,000", c.name, few, many)
		}
	}
	listed := len(large.m.Consumers("/", new(core.Place), 1<<20))
	if q, _ := large.m.Queue("/", "shared"); q.Consumers != 3000-2 || listed != 2*3000-3 || len(large.refusals) > 0 {
		t.Errorf("%d members are left, and %d consumers are listed; refusals %q", q.Consumers, listed, large.refusals)
	}
}
