package core_test

import (
	"testing"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/coretest"
	"github.com/understudy-mq/understudy/core/entry"
)

// The longest wait of a neighbour for its confirm and its timer.
const (
	neighbourStepsMax = 25_000_000 // 250 ms
	neighbourTicksMax = 3          // after an election or failover, the neighbour has tasks of its own
)

const (
	neighbourVhost = "neighbour"
	neighbourNode  = 2
)

// neighbour is a client of a second vhost in a tenant's group. Before a Tick it publishes a message
// with a TTL of 1 ms, unless it still waits for the confirm or the expiry of the previous one.
type neighbour struct {
	x    *tenant
	load string // names the tenant's workload in errors
	ref  entry.Ref

	waits     bool
	confirmed bool
	ticks     int    // since the publish
	since     uint64 // the group's steps at the publish
	steps     uint64 // of the neighbour's own entries
}

// addNeighbour adds a neighbour. Call it after the tenant's sessions have attached, because tests
// predict their ids.
func (x *tenant) addNeighbour(load string) {
	x.control(&entry.VhostCreate{ID: neighbourVhost, Name: neighbourVhost})
	x.neighbour = &neighbour{x: x, load: load}
	x.neighbour.connect()
}

func (n *neighbour) connect() {
	n.x.apply(entry.Batch{}, []entry.Command{&entry.NodeUp{Node: neighbourNode, Nonce: uint64(len(n.x.log))}})
	n.ref = entry.Ref{}
	n.send(&entry.Attach{Vhost: neighbourVhost})
}

func (n *neighbour) send(cmds ...entry.Command) {
	before := n.x.m.Work().Steps
	incarnation, _, seq := n.x.m.Incarnation(neighbourNode)
	n.x.apply(entry.Batch{Node: neighbourNode, Incarnation: incarnation, Seq: seq + 1}, cmds)
	n.steps += n.x.m.Work().Steps - before
}

// takes reports whether an effect is for the neighbour, and records it if so.
func (n *neighbour) takes(e *core.Effect) bool {
	if e.Node != neighbourNode {
		return false
	}
	if e.Kind == core.EffectAttached {
		n.ref = entry.Ref{Session: e.Session, Epoch: e.Epoch, Channel: 1}
	}
	n.confirmed = n.confirmed || e.Kind == core.EffectConfirmed
	return true
}

// isConnected reports whether the neighbour's session exists. A failover ends it.
func (n *neighbour) isConnected() bool {
	_, ok := n.x.m.SessionByID(n.ref.Session)
	return ok
}

func (n *neighbour) publish() {
	if n.waits {
		return
	}
	if !n.isConnected() {
		n.connect()
	}
	n.waits = true
	n.confirmed = false
	n.ticks = 0
	n.since = n.x.m.Work().Steps
	n.send(
		&entry.ChannelOpen{Ref: n.ref},
		&entry.ConfirmSelect{Ref: n.ref},
		&entry.QueueDeclare{Ref: n.ref, Name: "q", Durable: true, Arguments: table("x-message-ttl", int32(1))},
		&entry.Publish{Ref: n.ref, Record: coretest.Record("", "q", nil, "")},
		&entry.ChannelClose{Ref: n.ref})
	n.x.stamp++
}

// checkTick fails the test if the neighbour has waited too long.
func (n *neighbour) checkTick() {
	q, _ := n.x.m.Queue(neighbourVhost, "q")
	n.waits = q.Ready > 0 || (!n.confirmed && n.isConnected())
	n.ticks++
	steps := n.x.m.Work().Steps - n.since
	if steps > neighbourStepsMax || (n.waits && n.ticks >= neighbourTicksMax) {
		n.x.t.Fatalf("%s: another vhost has waited for %d Ticks and %d steps; confirmed: %v, messages past their TTL: %d",
			n.load, n.ticks, steps, n.confirmed, q.Ready)
	}
}

// withNeighbour runs a workload beside a neighbour, and returns its work in steps.
func (x *tenant) withNeighbour(load string, run func()) (steps uint64) {
	x.addNeighbour(load)
	before := x.m.Work().Steps - x.neighbour.steps
	run()
	steps = x.m.Work().Steps - x.neighbour.steps - before
	x.tick() // a workload may have needed none
	x.wait(1)
	return steps
}

// expiringTogether gives the tenant more messages with one expiry time than five Ticks can expire.
func expiringTogether(x *tenant) {
	x.queues(1, table("x-message-ttl", int32(1000)))
	publishToFirst(x, 30_000)
}

func TestBackgroundWorkOfOneVhostDoesNotDelayTheTimersOfAnother(t *testing.T) {
	for name, build := range map[string]func(*tenant){
		"messages expire": expiringTogether,
		"queues expire":   func(x *tenant) { x.queues(20_000, table("x-expires", int32(1000))) },
	} {
		x := newTenant(t, entry.Level)
		build(x)
		x.withNeighbour(name, func() { x.wait(2000) })
		if x.ready(nth(0)) != 0 {
			t.Errorf("%s: %d messages are left", name, x.ready(nth(0)))
		}
	}
}

func TestAVhostIsChargedForItsTimers(t *testing.T) {
	x := newTenant(t, entry.Level)
	x.queues(20_000, table("x-expires", int32(1000)))
	x.addNeighbour("queues expire")
	x.stamp += 2000
	for range 3 { // each takes 10 ms of steps, but time stands almost still
		x.tick()
	}
	before := x.m.Work().Deferred
	x.send(&entry.ConfirmSelect{Ref: ref})
	x.tick()
	if got := x.m.Work().Deferred - before; got != 1 {
		t.Errorf("%d commands were deferred, want only that of the vhost with the timers", got)
	}
}

func TestAVhostGetsThePartOfATickThatOthersLeave(t *testing.T) {
	x := newTenant(t, entry.Level)
	expiringTogether(x)
	x.addNeighbour("messages expire")
	x.stamp += 2000
	x.tick()
	if expired := 30_000 - x.ready(nth(0)); expired < 4900 || expired > 5000 {
		t.Errorf("a Tick expired %d messages, want nearly 5,000", expired)
	}
}

func TestALargePurgeDoesNotKeepAnotherVhostFromBeingFreed(t *testing.T) {
	x := newTenant(t, entry.Level)
	x.queues(1, nil)
	publishToFirst(x, 30_000)
	x.control(&entry.VhostCreate{ID: "w", Name: "other"})
	x.send(&entry.QueuePurge{Ref: ref, Name: nth(0)})
	x.apply(entry.Batch{}, []entry.Command{&entry.VhostDelete{ID: "w"}, &entry.Tick{}})
	if live, _ := x.m.Live(0, 1<<40); live == 0 || len(x.m.Copies("w")) > 0 {
		t.Errorf("%d purged messages are left, and the deleted vhost is %+v", live, x.m.Copies("w"))
	}
}
