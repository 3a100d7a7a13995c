package core_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/coretest"
	"github.com/understudy-mq/understudy/core/entry"
)

// bystander is the session on node 2 that watches the teardown of session 1.
var bystander = entry.Ref{Session: 2, Epoch: 1, Channel: 1}

// crowded has session 1 with 60 of the 70 messages of "work" in flight, and with 12 exclusive
// queues. The queues "work" and q0 and the auto-delete exchange "x" have many bindings.
func crowded(t *testing.T, machine func(uint64) *core.Machine, attach entry.Attach) *coretest.Driver {
	d := coretest.NewOf(t, machine)
	d.Control(&entry.NodeUp{Node: 1, Nonce: 7}, &entry.NodeUp{Node: 2, Nonce: 8}, &entry.VhostCreate{ID: "v", Name: "/"})
	attach.Vhost = "/"
	cmds := []entry.Command{&attach, &entry.ChannelOpen{Ref: ref}, &entry.Qos{Ref: ref, Prefetch: 60},
		&entry.QueueDeclare{Ref: ref, Name: "work", Durable: true}, &entry.ExchangeDeclare{
			Ref:        ref,
			Name:       "x",
			Type:       "direct",
			AutoDelete: true,
		},
		&entry.QueueDeclare{Ref: ref, Name: "auto", AutoDelete: true}, &entry.Consume{Ref: ref, Queue: "auto", Tag: "auto"},
		&entry.QueueDeclare{
			Ref:       ref,
			Name:      "idle",
			Arguments: table("x-expires", int32(50_000)),
		}, &entry.Consume{Ref: ref, Queue: "work", Tag: "c"}}
	for i := range 12 {
		cmds = append(cmds, &entry.QueueDeclare{Ref: ref, Name: nth(i), Exclusive: true}, bindTo("x", "work", nth(i), nil),
			bindTo("x", nth(0), nth(i), nil), bindTo("amq.direct", "auto", nth(i), nil), bindTo("amq.direct", "idle", nth(i), nil),
			&entry.ExchangeBind{Binding: entry.Binding{Ref: ref, Source: "amq.topic", Destination: "x", Key: nth(i)}})
	}
	for i := range 70 {
		cmds = append(cmds, &entry.Publish{Ref: ref, Record: coretest.Record("", "work", nil, strings.Repeat("x", i))})
	}
	d.Batch(1, cmds...)
	catchUp(d)
	d.Stamp += 1000
	d.Batch(2, &entry.Attach{Vhost: "/"}, &entry.ChannelOpen{Ref: bystander}, &entry.Qos{Ref: bystander, Prefetch: 1000})
	d.Audit = (*core.Machine).Audit
	d.Stamp += 1000
	return d
}

// outcomeOf finishes all deferred work, with a restart before every other Tick. It describes the
// deliveries to the session that is not torn down, and the state that is left.
func outcomeOf(d *coretest.Driver, effects []core.Effect) (lines []string, ticks int) {
	for due := d.Machine.NextDeadline(); due != 0 && due <= d.Stamp; due = d.Machine.NextDeadline() {
		ticks++
		if ticks%2 == 0 {
			d.Restart()
		}
		effects = append(effects, d.Control(&entry.Tick{})...)
	}
	for _, e := range only(effects, core.EffectDelivered) {
		lines = append(lines, fmt.Sprint("delivered ", e.Session, e.Size, e.Redelivered))
	}
	for _, q := range coretest.Queues(&d.Machine.View, "/") {
		lines = append(lines, fmt.Sprint("queue ", q.Name, q.Ready))
	}
	return append(lines, fmt.Sprint(len(coretest.Exchanges(&d.Machine.View, "/")), len(coretest.Bindings(&d.Machine.View, "/")),
		len(coretest.Sessions(&d.Machine.View, "/")), len(coretest.Consumers(&d.Machine.View, "/")), d.Live())), ticks
}

func TestATeardownInSlicesHasTheResultOfOneAtOnce(t *testing.T) {
	type step = func(*coretest.Driver) []core.Effect
	client := func(cmds ...entry.Command) step {
		return func(d *coretest.Driver) []core.Effect { return d.Batch(1, cmds...) }
	}
	control := func(millis int64, cmd entry.Command) step {
		return func(d *coretest.Driver) []core.Effect {
			d.Stamp += millis
			return d.Control(cmd)
		}
	}
	crash := control(0, &entry.NodeDown{Node: 1, Incarnation: 1})
	named := entry.Attach{Key: "k", Expiry: 5}
	for name, c := range map[string]struct {
		attach entry.Attach
		steps  []step
	}{
		"close":            {steps: []step{client(&entry.ChannelClose{Ref: ref}, &entry.ChannelOpen{Ref: ref})}},
		"close, crash":     {named, []step{client(&entry.ChannelClose{Ref: ref}), crash}},
		"channel error":    {steps: []step{client(&entry.Get{Ref: ref, Queue: "missing"})}},
		"connection error": {steps: []step{client(&entry.ChannelOpen{Ref: ref})}},
		"end":              {named, []step{client(&entry.End{Ref: ref})}},
		"end, crash":       {named, []step{client(&entry.End{Ref: ref}), crash}},
		"lost":             {steps: []step{client(&entry.Detach{Ref: ref})}},
		"crash":            {steps: []step{crash}},
		"operator":         {steps: []step{control(0, &entry.SessionClose{Session: 1})}},
		"session expiry":   {named, []step{client(&entry.Detach{Ref: ref}), control(6000, &entry.Tick{})}},
		"queue expiry":     {steps: []step{control(60_000, &entry.Tick{})}},
		"auto-delete":      {steps: []step{client(&entry.Cancel{Ref: ref, Tag: "auto"})}},
		"queue, declare again": {
			steps: []step{client(&entry.QueueDelete{Ref: ref, Name: nth(0)}, &entry.QueueDeclare{Ref: ref, Name: nth(0)})},
		},
		"exchange, crash": {named, []step{client(&entry.ExchangeDelete{Ref: ref, Name: "x"}), crash}},
	} {
		t.Run(name, func(t *testing.T) {
			run := func(machine func(uint64) *core.Machine) ([]string, int) {
				d := crowded(t, machine, c.attach)
				var effects []core.Effect
				for _, step := range c.steps {
					effects = append(effects, step(d)...)
				}
				return outcomeOf(d, append(effects, d.Batch(2, &entry.Consume{Ref: bystander, Queue: "work"})...))
			}
			want, _ := run(core.New)
			if got, ticks := run(core.NewSlicing); !slices.Equal(got, want) || ticks < 2 {
				t.Errorf("after %d Ticks:\n%q\nwant\n%q", ticks, got, want)
			}
		})
	}
}

func TestAWaitingConsumerGetsNothingUntilAllDeliveriesHaveReturned(t *testing.T) {
	d := crowded(t, core.NewSlicing, entry.Attach{})
	d.Batch(2, &entry.Consume{Ref: bystander, Queue: "work"})
	d.Batch(1, &entry.ChannelClose{Ref: ref})
	var got []core.Effect
	for ticks := 0; len(got) == 0 && ticks < 100; ticks++ {
		got = only(d.Control(&entry.Tick{}), core.EffectDelivered)
	}
	if len(got) != 60 || !slices.IsSortedFunc(got, func(a, b core.Effect) int { return int(a.Size) - int(b.Size) }) {
		t.Errorf("%d of 60 messages came together, or they are out of order", len(got))
	}
}

func TestATeardownIsSlicedOnlyFromItsLevelOn(t *testing.T) {
	for level, want := range map[uint8]int{2: 20_000, levelGuards: 0} {
		x := newTenant(t, level)
		x.queues(1, nil)
		inFlight(x, 20_000)
		x.wait(1000)
		x.send(&entry.ChannelClose{Ref: ref})
		if x.ready(nth(0)) != want {
			t.Errorf("level %d: %d messages returned at once, want %d", level, x.ready(nth(0)), want)
		}
	}
}
