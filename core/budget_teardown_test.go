package core_test

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/coretest"
	"github.com/understudy-mq/understudy/core/entry"
)

// A population is a test case: a state with n objects of one kind, and the events, such as a
// deletion, that affect all of them at once.
type population struct {
	name   string
	max    int // n in long runs of TestWorkIsBounded
	quick  int // an n at which the first event would exceed the budget if it were not sliced or limited
	build  func(x *tenant, n int)
	events []event
}

type event struct {
	name string
	do   func(x *tenant)
}

func client(name string, cmds ...entry.Command) event {
	return event{name, func(x *tenant) { x.do(cmds...) }}
}

func operation(name string, cmds ...entry.Command) event {
	return event{name, func(x *tenant) { x.control(cmds...) }}
}

func connectionError(of entry.Ref) event {
	return client("connection error", &entry.Refuse{Ref: of, Code: uint8(core.CodeNotAllowed), Text: "over a limit of the endpoint"})
}

func after(name string, millis int64, cmds ...entry.Command) event {
	return event{name, func(x *tenant) {
		x.do(cmds...)
		x.wait(millis)
	}}
}

// Session 1 is a named session, and resumed refers to it after a reconnect. Session 2 is anonymous
// in some test cases.
var (
	resumed      = entry.Ref{Session: 1, Epoch: 2, Channel: 1}
	resumedOther = entry.Ref{Session: 1, Epoch: 2, Channel: 2}
	anonymous    = entry.Ref{Session: 2, Epoch: 1, Channel: 1}
	takeOver     = &entry.Attach{Vhost: "/", Key: "k", Expiry: 60}

	nodeDown     = operation("node down", &entry.NodeDown{Node: 1, Incarnation: 1})
	nodeRestart  = operation("node restart", &entry.NodeUp{Node: 1, Nonce: 8})
	vhostDeleted = operation("vhost deleted", &entry.VhostDelete{ID: "v"})
	newLeader    = event{"new leader after an outage", func(x *tenant) {
		x.stamp += 2 * 24 * 3_600_000
		x.control(&entry.LeaderUp{Node: 1, Term: 2})
	}}
	failover       = event{"promotion", (*tenant).promote}
	replaced       = client("replaced", &entry.Attach{Vhost: "/", Key: "k", Expect: entry.ExpectNew})
	unfenced       = operation("switchover cancelled", &entry.LinkFence{Switch: "s"}, &entry.LinkFenceCancel{Switch: "s"})
	shorterTimeout = operation("shorter timeout", &entry.PolicySet{
		Vhost:      "/",
		Name:       "p",
		ApplyTo:    "queues",
		Definition: table("consumer-timeout", int32(60_000)),
	})
	queueDeleted = client("queue deleted", &entry.QueueDelete{Ref: ref, Name: nth(0)})
)

// retrying are the arguments of a queue in which a requeue is expensive: the message is delayed.
var retrying = table("x-queue-type", "quorum", "x-delayed-retry-type", "all", "x-delayed-retry-min", int32(3_600_000))

func quorumQueue(x *tenant, arguments []byte) {
	x.do(&entry.QueueDeclare{Ref: ref, Name: nth(0), Durable: true, Arguments: arguments})
}

func publishToFirst(x *tenant, n int) {
	cmd := publishTo("", nth(0), nil)
	x.each(n, func(int) entry.Command { return cmd })
}

func anonymousInFlight(x *tenant, n int, consumerArguments []byte) {
	x.sessions(1, false, func(r entry.Ref) []entry.Command {
		return []entry.Command{
			&entry.Qos{Ref: r, Prefetch: 1 << 30}, &entry.Consume{Ref: r, Queue: nth(0), Tag: "c", Arguments: consumerArguments},
		}
	})
	publishToFirst(x, n)
}

// manyConsumers gives a session n consumers of the first queue, on channels from 2 on.
func manyConsumers(x *tenant, of entry.Ref, n int) {
	on := func(i int) entry.Ref {
		of.Channel = uint16(2 + i)
		return of
	}
	const each = 5000
	x.each(n/each+1, func(i int) entry.Command { return &entry.ChannelOpen{Ref: on(i)} })
	x.each(n, func(i int) entry.Command { return &entry.Consume{Ref: on(i / each), Queue: nth(0), Tag: nth(i)} })
}

func nothingMore(entry.Ref) []entry.Command { return nil }

var populations = []population{
	retainedPopulation, willPopulation, subscriptionPopulation, connectedPopulation, parkedPopulation,
	transcriptPopulation, exactConsumersPopulation, leasedPopulation(false), leasedPopulation(true),
	{"deliveries of a named session", core.InFlightMax, 30_000, func(x *tenant, n int) {
		quorumQueue(x, retrying)
		inFlight(x, n)
	}, []event{
		after("given up", 31_000, takeOver), replaced, vhostDeleted, failover, nodeDown,
		client("unreadable", &entry.AttachOwned{AttachClient: entry.AttachClient{Attach: *takeOver}, Unreadable: nth(0) + "\n"}),
		client("adopted", takeOver, &entry.ChannelOpen{Ref: resumed}, &entry.Consume{Ref: resumed, Queue: nth(0), Tag: "c"}),
		client("moved", takeOver, &entry.ChannelOpen{Ref: resumedOther}, &entry.Consume{Ref: resumedOther, Queue: nth(0)}),
		client("adopted without acks", takeOver, &entry.ChannelOpen{Ref: resumed},
			&entry.Consume{Ref: resumed, Queue: nth(0), NoAck: true}),
		client("cancelled while owed", takeOver, &entry.ChannelOpen{Ref: resumed}, &entry.Qos{Ref: resumed, Prefetch: 1},
			&entry.Consume{Ref: resumed, Queue: nth(0), Tag: "c"}, &entry.Cancel{Ref: resumed, Tag: "c"}),
		client("recovered", &entry.Attach{Vhost: "/", Key: "k", Expiry: 60, KeepInFlight: true}, &entry.ChannelOpen{Ref: resumed},
			&entry.Consume{Ref: resumed, Queue: nth(0), Tag: "c"}, &entry.Recover{Ref: resumed}),
	}},
	{"unwritten deliveries without acks", core.InFlightMax, 30_000, unwritten, []event{
		client("unreadable", &entry.Unreadable{Ref: ref}), client("unreadable at the end", &entry.Unreadable{Ref: ref, End: true}),
	}},
	{"unwritten deliveries of an anonymous session", 500_000, 30_000, func(x *tenant, n int) {
		x.sessions(1, false, nothingMore)
		unwrittenTo(x, anonymous, n)
	}, []event{client("unreadable", &entry.Unreadable{Ref: anonymous, End: true})}},
	{"deliveries at their delivery limit", core.InFlightMax, 30_000, func(x *tenant, n int) {
		quorumQueue(x, table("x-queue-type", "quorum", "x-delivery-limit", int32(0), "x-dead-letter-exchange", "amq.direct"))
		inFlight(x, n)
	}, []event{client("new process", &entry.Attach{Vhost: "/", Key: "k", Expiry: 60, Process: "new"})}},
	{"settlements of a transaction", core.TransactedMax, 30_000, func(x *tenant, n int) {
		quorumQueue(x, retrying)
		inFlight(x, n)
		x.do(&entry.TxSelect{Ref: ref}, &entry.Settle{Ref: ref, Multiple: true, Outcome: entry.Released})
	}, []event{
		client("commit", &entry.TxCommit{Ref: ref}), client("rollback", &entry.TxRollback{Ref: ref}),
		client("takeover", takeOver), client("close", &entry.ChannelClose{Ref: ref}), nodeDown,
	}},
	{"settlements of a discharge", 65_000, 30_000, func(x *tenant, n int) {
		quorumQueue(x, retrying)
		anonymousInFlight(x, n, nil)
		x.do(&entry.TxSelect{Ref: ref})
	}, []event{{"commit", func(x *tenant) {
		var list []byte
		for tag := range uint64(x.effects[core.EffectDelivered]) {
			list = entry.Append(list, &entry.Modify{
				Settle: entry.Settle{Ref: anonymous, Outcome: entry.Released, First: tag + 1, Last: tag + 1},
			})
		}
		x.do(&entry.Discharge{Ref: ref, Settled: list})
	}}}},
	{"deliveries of an anonymous session", 500_000, 30_000, func(x *tenant, n int) {
		quorumQueue(x, retrying)
		anonymousInFlight(x, n, nil)
	}, []event{
		failover, vhostDeleted, nodeDown, connectionError(anonymous),
		client("status", &entry.SessionStatus{Ref: anonymous}), after("late", 3_600_000),
	}},
	{"deliveries that a timeout releases", 500_000, 30_000, func(x *tenant, n int) {
		quorumQueue(x, retrying)
		anonymousInFlight(x, n, table(timeoutAction, "release"))
	}, []event{after("late", 3_600_000)}},
	{"consumers that a timeout cancels", 300_000, 30_000, func(x *tenant, n int) {
		x.queues(1, table(timeoutAction, "release"))
		x.sessions(1, false, nothingMore)
		manyConsumers(x, anonymous, n)
		publishToFirst(x, n)
	}, []event{after("late", 3_600_000)}},
	{"deliveries that are not late", 2_000_000, 1_300_000, func(x *tenant, n int) {
		x.queues(1, nil)
		anonymousInFlight(x, n, table("x-consumer-timeout", int32(7_200_000)))
	}, []event{after("search", 3_600_000)}},
	{"consumers of an anonymous session", 300_000, 30_000, func(x *tenant, n int) {
		x.queues(1, table("x-single-active-consumer", true))
		x.sessions(1, false, nothingMore)
		manyConsumers(x, anonymous, n)
	}, []event{queueDeleted, connectionError(anonymous), vhostDeleted, nodeDown}},
	{"consumers of a named session", core.SessionConsumersMax, core.SessionConsumersMax, func(x *tenant, n int) {
		x.queues(1, nil)
		manyConsumers(x, ref, n)
	}, []event{after("given up", 31_000, takeOver), connectionError(ref), replaced, nodeDown}},
	{"delayed messages", 500_000, 30_000, delayedMessages, []event{
		queueDeleted, client("purge", &entry.QueuePurge{Ref: ref, Name: nth(0)}), vhostDeleted, vhostMoved,
	}},
	{"messages with a TTL", 3_000_000, 0, func(x *tenant, n int) {
		x.queues(1, table("x-message-ttl", int32(3_600_000)))
		publishToFirst(x, n)
	}, []event{queueDeleted, vhostDeleted, vhostMoved}},
	{"anonymous sessions", 200_000, 40_000, func(x *tenant, n int) {
		x.queues(1, nil)
		inFlight(x, 1)
		x.sessions(n, false, nothingMore)
	}, []event{nodeDown, nodeRestart, unfenced, shorterTimeout, failover, vhostDeleted, vhostMoved}},
	{"named sessions", 200_000, 0, func(x *tenant, n int) {
		x.sessions(n, true, func(r entry.Ref) []entry.Command { return []entry.Command{&entry.Detach{Ref: r}} })
	}, []event{newLeader, failover, vhostDeleted, vhostMoved}},
	{"transient queues", 300_000, 0, func(x *tenant, n int) { x.queues(n, nil) }, []event{
		nodeRestart, {"new leader", func(x *tenant) {
			nodeRestart.do(x)
			newLeader.do(x)
		}},
	}},
	{"drained queues", 200_000, 0, func(x *tenant, n int) {
		x.queues(n, nil)
		x.sessions(n/100, false, func(r entry.Ref) (cmds []entry.Command) {
			for i := range 100 {
				cmds = append(cmds, &entry.Consume{Ref: r, Queue: nth(int(r.Session-2)*100 + i), Tag: nth(i)})
			}
			return cmds
		})
		x.control(&entry.LinkDrain{Switch: "s", Millis: 3_600_000})
		x.each(n, func(i int) entry.Command { return publishTo("", nth(i), nil) })
	}, []event{operation("drain cancelled", &entry.LinkFenceCancel{Switch: "s"})}},
	{"chain of auto-delete exchanges", 200_000, 20_000, func(x *tenant, n int) {
		autoDeleteExchanges(x, n, func(i int) string { return nth(max(i-1, 0)) })
	}, []event{client("deleted", &entry.ExchangeDelete{Ref: ref, Name: nth(0)}), vhostDeleted, vhostMoved}},
	{"bindings to an auto-delete exchange", 200_000, 20_000, func(x *tenant, n int) {
		autoDeleteExchanges(x, n, first)
		x.queues(1, nil)
		x.do(bindTo(nth(0), nth(0), "", nil))
	}, []event{queueDeleted, vhostDeleted, vhostMoved}},
}

// delayedMessages makes n messages wait for a retry.
func delayedMessages(x *tenant, n int) {
	quorumQueue(x, retrying)
	anonymousInFlight(x, n, nil)
	x.do(&entry.End{Ref: anonymous})
}

// vhostMoved moves the test's vhost to a new copy in the same state machine.
var vhostMoved = event{"vhost moved", func(x *tenant) {
	origin, target := entry.CopyKey{ID: "v"}, entry.CopyKey{ID: "v", Copy: 1}
	step := func(k entry.CopyKey, phase entry.CopyPhase) {
		x.control(&entry.CopyStep{CopyKey: k, Move: 1, Phase: phase, Name: "/"})
	}
	step(target, entry.CopyArriving)
	step(origin, entry.CopyPaused)
	for part := (core.Excerpt{Found: true}); part.Found && !part.Last() && part.Obstacle == ""; {
		at := x.m.Copies("v")[1]
		part = x.m.Excerpt(core.ExcerptRequest{CopyKey: origin, From: at.Imported, Move: 1, Bindings: at.Bindings})
		var commands []entry.Command
		for _, c := range part.Contents {
			commands = append(commands, &entry.CopyContent{Vhost: at.Vhost, Copy: 1, Origin: uint64(c.Loc), Content: make([]byte, c.Size)})
		}
		x.control(append(commands, &entry.CopyState{CopyKey: target, From: at.Imported, To: part.Next, State: part.State})...)
	}
	step(origin, entry.CopyDiscarded)
	step(target, entry.CopyServing)
}}

// autoDeleteExchanges declares n exchanges, and binds each but the first to another one.
func autoDeleteExchanges(x *tenant, n int, destination func(i int) string) {
	x.each(n, func(i int) entry.Command {
		return &entry.ExchangeDeclare{Ref: ref, Name: nth(i), Type: "fanout", AutoDelete: true}
	})
	x.each(n-1, func(i int) entry.Command {
		return &entry.ExchangeBind{Binding: entry.Binding{Ref: ref, Source: nth(i + 1), Destination: destination(i + 1)}}
	})
}

// teardownLoads returns this file's test cases as workloads for TestWorkIsBounded. Each builds many
// objects, and measures a randomly chosen event that affects them all.
func teardownLoads() (list []load) {
	for _, c := range populations {
		list = append(list, load{c.name, c.max, func(x *tenant, n int, r *rand.Rand) func() {
			c.build(x, n)
			return func() { oneOf(r, c.events...).do(x) }
		}})
	}
	return list
}

// The short run of TestWorkIsBounded has teardowns that fit into one command's work budget. This
// test builds each kind of state too large for that, and applies its first teardown event. With
// -work-for it applies all of them, at full size.
func TestEventsThatConcernManyObjectsStayWithinBudget(t *testing.T) {
	for _, c := range populations {
		n, events := c.quick, c.events[:min(c.quick, 1)]
		if *workFor > 0 {
			n, events = c.max, c.events
		}
		for _, e := range events {
			x := newTenant(t, entry.Level)
			c.build(x, n)
			x.withNeighbour(fmt.Sprintf("%d %s, %s", n, c.name, e.name), func() { e.do(x) })
			if peak := x.m.Work().Peak; peak > core.StepsMax || len(core.Tasks(x.m)) > 0 {
				t.Errorf("%d %s, %s: a command took %d steps; tasks left: %v", n, c.name, e.name, peak, core.Tasks(x.m))
			}
		}
	}
}

func TestAMoveStopsAndStartsAllDelaysAtOnce(t *testing.T) {
	steps := func(level uint8, delayed int) uint64 {
		x := newTenant(t, level)
		delayedMessages(x, delayed)
		x.do(&entry.End{Ref: ref}) // the named session would expire before the delays end
		due, before := x.m.NextDeadline(), x.m.Work().Steps
		x.control(&entry.CopyStep{CopyKey: entry.CopyKey{ID: "v"}, Move: 1, Phase: entry.CopyPaused})
		if at := x.m.NextDeadline(); at != 0 {
			t.Errorf("level %d: the paused vhost has a deadline at %d", level, at)
		}
		x.control(&entry.CopyStep{CopyKey: entry.CopyKey{ID: "v"}, Move: 1, Phase: entry.CopyServing})
		if at := x.m.NextDeadline(); at != due || at == 0 {
			t.Errorf("level %d: the next deadline is %d after the pause, and was %d", level, at, due)
		}
		return x.m.Work().Steps - before
	}
	// Level 4 is released, so its cost must stay.
	for level, each := range map[uint8]uint64{4: 20, entry.Level: 0} {
		if more := steps(level, 1010) - steps(level, 10); more != 1000*each {
			t.Errorf("level %d: 1,000 more delayed messages take %d more steps, want %d", level, more, 1000*each)
		}
	}
}

// summary describes what clients and operators can see of the test's vhost.
func (x *tenant) summary() string {
	live, _ := x.m.Live(0, 1<<40)
	text := fmt.Sprintln(live, "messages; refusals", x.refusals, "; effects", x.effects[core.EffectDelivered],
		x.effects[core.EffectConsumerCancelled],
		x.effects[core.EffectDetached], "; exchanges", len(coretest.Exchanges(&x.m.View, "/")), "; consumers",
		len(coretest.Consumers(&x.m.View, "/")))
	for _, q := range coretest.Queues(&x.m.View, "/") {
		text += fmt.Sprintln("queue", q.Name, q.Ready, q.Unacknowledged)
	}
	for _, s := range coretest.Sessions(&x.m.View, "/") {
		text += fmt.Sprintln("session", s.ID, s.Epoch, s.Attached, s.InFlight)
	}
	return text
}

func TestEveryTaskHasTheResultOfWorkAtOnce(t *testing.T) {
	kinds := map[int]bool{}
	for _, c := range populations {
		for _, e := range c.events {
			run := func(m *core.Machine) string {
				x := newTenantOf(t, m, entry.Level)
				c.build(x, 100)
				x.check = func() {
					for _, kind := range core.Tasks(m) {
						kinds[kind] = true
					}
					if err := m.Audit(); err != nil {
						t.Fatalf("%s, %s: %v", c.name, e.name, err)
					}
				}
				e.do(x)
				return x.summary()
			}
			if got, want := run(core.NewSliced(150, core.InFlightMax)(1)), run(core.New(1)); got != want {
				t.Errorf("%s, %s: in slices\n%swant\n%s", c.name, e.name, got, want)
			}
		}
	}
	if len(kinds) != core.TaskKinds {
		t.Errorf("only these of %d kinds of task occurred: %v", core.TaskKinds, kinds)
	}
}
