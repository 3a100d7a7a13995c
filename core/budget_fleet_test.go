package core_test

import (
	"fmt"
	"maps"
	"math/rand/v2"

	"github.com/understudy-mq/understudy/core/coretest"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/internal/topic"
)

// A fleet multiplies three populations: each of its devices has a session, three filters in two
// queues, and five retained messages. It has an exchange of its own, so it changes no other routing.
type fleet struct {
	x    *tenant
	name string
}

// bystanders is the number of devices that share the vhost with the small size of every load.
const bystanders = 30

// withoutBystanders are the loads whose work is a product with the vhost's queues, each with the reason.
var withoutBystanders = map[string]string{
	"policies times one name": "every queue's name is matched against every policy, within the work limit for one name",
}

// addBystanders starts a fleet, whose effects the tenant does not count.
func (x *tenant) addBystanders(devices int) {
	own := maps.Clone(x.effects)
	newFleet(x, "bystanders", devices).start(devices)
	x.effects = own
}

// newFleet declares a fleet's exchange and retains the messages of n devices.
func newFleet(x *tenant, name string, n int) fleet {
	f := fleet{x, name}
	x.do(attachSubscriber(name))
	own := x.attached
	x.do(&entry.SubscriberOpen{Ref: own}, &entry.ExchangeDeclare{Ref: own, Name: name, Type: "topic"})
	x.each(5*n, func(i int) entry.Command {
		key := fmt.Sprintf("site.s%d.%s.k%d", i/5%4, deviceName(i/5), i%5)
		return &entry.Publish{Ref: own, Retain: true, Record: coretest.Record(name, key, nil, "x")}
	})
	return f
}

// start connects n devices with clean sessions, and subscribes them.
func (f fleet) start(n int) {
	for i := range n {
		id := f.name + " " + deviceName(i)
		f.x.do(&entry.Attach{Vhost: "/", Key: entry.SubscriberPrefix + id, Expiry: 86_400, Expect: entry.ExpectNew})
		cmds := []entry.Command{&entry.SubscriberOpen{Ref: f.x.attached}}
		for k, filter := range []string{"site/+/%s/k0", "+/+/%s/+", "commands/%s/#"} {
			filter = fmt.Sprintf(filter, deviceName(i))
			sub := entry.Subscription{Name: filter, Exchange: f.name, Key: topic.Key(filter)}
			sub.BestEffort = k < 2 // so the retained messages need no acknowledgement
			sub.Queue = fmt.Sprint(id, sub.BestEffort)
			cmds = append(cmds, &entry.Subscribe{Ref: f.x.attached, Subscription: sub, Prefetch: 10})
		}
		f.x.do(cmds...)
		f.x.wait(1)
	}
}

var fleetLoads = []load{
	{"start of a fleet", 10_000, func(x *tenant, n int, _ *rand.Rand) func() {
		f := newFleet(x, "fleet", n)
		return func() { f.start(n) }
	}},
	{"clean reconnects of a fleet", 20_000, func(x *tenant, n int, _ *rand.Rand) func() {
		f := newFleet(x, "fleet", 0)
		f.start(n)
		return func() { f.start(n) }
	}},
	{"filters that seek through all retained messages", 20_000, func(x *tenant, n int, _ *rand.Rand) func() {
		attachSubscribers(x, 1)
		x.each(n, func(i int) entry.Command { return retainTopic(nth(i)+"/state", "x") })
		var cmds []entry.Command
		for i := range 100 {
			cmds = append(cmds, &entry.Subscribe{Ref: firstSubscriber, Subscription: subscriptionOf("+/" + nth(i))})
		}
		return sending(x, cmds...)
	}},
}
