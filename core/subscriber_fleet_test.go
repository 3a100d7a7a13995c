package core_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/core/coretest"
	"github.com/understudy-mq/understudy/core/entry"
)

// device returns the reference of the i-th subscriber session that attachDevices creates.
func device(i int) entry.Ref {
	return entry.Ref{Session: uint64(2 + i), Epoch: 1, Channel: entry.ChannelReliable}
}

func deviceName(i int) string { return fmt.Sprintf("d%06d", i) }

// deviceSubscribes subscribes a device to a topic, with its queue for QoS 0 or for QoS 1.
func deviceSubscribes(i int, topic string, bestEffort bool) *entry.Subscribe {
	sub := entry.Subscription{
		Name: topic, Exchange: "amq.topic", Queue: deviceQueue(i, bestEffort), Key: strings.ReplaceAll(topic, "/", "."),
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
	if got := len(coretest.Queues(large.m, "/")); got != 2*3000-5 || len(large.refusals) > 0 {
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
			for _, topic := range topics {
				cmds = append(cmds, deviceSubscribes(0, topic, false))
			}
			return cmds
		})
		for i, topic := range order {
			x.do(&entry.Unsubscribe{Ref: device(0), Name: topic})
			if got := len(coretest.Bindings(x.m, "/")); got != 3-i {
				t.Errorf("%d bindings after the end of %q, want %d", got, order[:i+1], 3-i)
			}
		}
	}
}
