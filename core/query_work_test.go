package core_test

import (
	"fmt"
	"math"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/coretest"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/message"
)

// A group applies nothing while a node queries its state machine, so queries must be short. This
// test calls every exported method of Machine in every state that TestWorkIsBounded builds. It
// finds new methods by itself.

// unboundedReads are the methods whose work may grow with the state, each with the reason.
var unboundedReads = map[string]string{
	"Apply": changesState, "Load": changesState, "Loaded": changesState, "ReadLevel": changesState, "SetFloor": changesState,
	"SkipCommands": changesState, "Checkpoint": changesState, "CheckpointSome": changesState, "Exact": changesState,
	"TakeReferences": changesState,

	"Audit": offline, "Recompute": offline, "EachQueued": offline, "Destinations": offline,
	"Idle": offline, "ObserveAfter": offline,
	"Observe": offline, "Observing": offline, "Survey": offline, "Salvage": offline,

	"BindingsFrom": "a session calls it only for a binding that its rules would refuse",

	"Contents":   "the store calls it to move live bodies out of old segments",
	"Listeners":  "it visits only the consumers of the broker's reports",
	"Streams":    "it tests one pointer for each queue, for checkpoints and snapshots",
	"StreamEnds": "it tests one pointer for each queue, while a vhost moves",

	"NamedContents": "a repair calls it only for bodies that no replica of a site can read",

	"Excerpt":       "it stops at the work limit of the command that imports it",
	"Explain":       "it stops at the work limit of one message",
	"SessionPolicy": "it stops at the work limit of one message",
}

const (
	changesState = "it is no read"
	offline      = "only tools call it, on a machine that serves no client"
)

// readArguments are the values that the test passes to the state machine's methods, by parameter
// type. The first string is the vhost's name or id. An int is a limit or a position.
var readArguments = []any{
	"", "k", "q", "x", nth(0), "amq.fanout", "amq.topic",
	uint64(0), uint64(1), uint64(2), uint64(math.MaxUint64), uint16(1), 16, true, false, int64(math.MaxInt64),
	core.VhostKey{Name: "/", ID: "v"}, core.Held{}, core.Held{Queue: "missing"}, core.Held{Session: 1}, core.ReportEvents,
	core.PreviewRequest{Vhost: "/", VhostID: "v", Session: 1, Commands: entry.Append(nil, &entry.QueueDeclare{Name: "q", Passive: true})},
	core.RetainedSearch{Vhost: "/", Exchange: "amq.topic"}, core.RetainedSearch{Vhost: "/", Exchange: "amq.topic", Filter: "+/+/missing"},
	core.RetainedSearch{Vhost: "/", Exchange: "amq.topic", Filter: filterOfKey(longTopic) + "+/missing"},
	core.HoldingSearch{Vhost: "/", Queue: nth(0)}, core.HoldingSearch{Vhost: "/", Queue: nth(0), Numbers: []uint64{1 << 50}},
	core.HoldingSearch{Vhost: "/", Delayed: true, Exchange: "missing"},
	entry.CopyKey{ID: "v"}, core.StreamNext{Queue: 1}, []message.Part{{Loc: 1}},
	entry.Credit{Ref: ref, Count: 100, Drain: true}, []string{nth(0)}, []core.Demand(nil), coretest.Record("x", "k", nil, "x"),
}

// valuesFor returns the arguments to try for a parameter.
func valuesFor(t *testing.T, parameter reflect.Type, isVhost bool) (values []reflect.Value) {
	switch {
	case isVhost:
		return []reflect.Value{reflect.ValueOf("/"), reflect.ValueOf("v")}
	case parameter.Kind() == reflect.Func:
		return []reflect.Value{reflect.MakeFunc(parameter, func([]reflect.Value) []reflect.Value { return nil })}
	case parameter == reflect.TypeFor[[]core.QueueInfo]():
		return []reflect.Value{reflect.Zero(parameter)}
	case parameter.Kind() == reflect.Pointer:
		return []reflect.Value{reflect.New(parameter.Elem())}
	}
	for _, x := range readArguments {
		if reflect.TypeOf(x) == parameter {
			values = append(values, reflect.ValueOf(x))
		}
	}
	if values == nil {
		t.Fatalf("readArguments has no value of type %v", parameter)
	}
	return values
}

// machineRead is a call of a method of the machine.
type machineRead struct {
	method    reflect.Method
	arguments []reflect.Value
}

// allReads returns each method with each combination of arguments.
func allReads(t *testing.T) (reads []machineRead) {
	for method := range reflect.TypeFor[*core.Machine]().Methods() {
		if unboundedReads[method.Name] != "" {
			continue
		}
		combinations, hasVhost := [][]reflect.Value{nil}, false
		for i := 1; i < method.Type.NumIn(); i++ {
			isVhost := !hasVhost && method.Type.In(i).Kind() == reflect.String
			hasVhost = hasVhost || isVhost
			var longer [][]reflect.Value
			for _, value := range valuesFor(t, method.Type.In(i), isVhost) {
				for _, arguments := range combinations {
					longer = append(longer, append(slices.Clip(arguments), value))
				}
			}
			combinations = longer
		}
		for _, arguments := range combinations {
			reads = append(reads, machineRead{method, arguments})
		}
	}
	return reads
}

// cost returns the shortest duration of several calls of a query. A busy host only lengthens some
// of them.
func (r machineRead) cost(m *core.Machine, calls int) time.Duration {
	arguments := append([]reflect.Value{reflect.ValueOf(m)}, r.arguments...)
	return shortest(calls, func() {
		for _, a := range r.arguments {
			if a.Kind() == reflect.Pointer {
				a.Elem().SetZero()
			}
		}
		r.method.Func.Call(arguments)
	})
}

func shortest(calls int, f func()) time.Duration {
	best := time.Duration(math.MaxInt64)
	for range calls {
		began := time.Now()
		f()
		best = min(best, time.Since(began))
	}
	return best
}

// readStates build further large states in which queries are timed. They make no command expensive,
// so TestWorkIsBounded does not have them.
var readStates = map[string]func(t *testing.T, n int) *core.Machine{
	"readers of a stream": func(t *testing.T, n int) *core.Machine {
		x := newTenant(t, entry.Level)
		x.do(&entry.QueueDeclare{Ref: ref, Name: nth(0), Durable: true, Arguments: table("x-queue-type", "stream")})
		x.sessions(n, false, func(r entry.Ref) []entry.Command {
			return []entry.Command{&entry.Qos{Ref: r, Prefetch: 1}, &entry.Consume{Ref: r, Queue: nth(0), Tag: "c"}}
		})
		return x.built()
	},
	"queues of a fragment": func(t *testing.T, n int) *core.Machine {
		x := newFragmentTenant(t, n)
		x.each(n, func(i int) entry.Command { return publishTo("", nth(i), nil) })
		return x.built()
	},
	"consumers of a fragment": func(t *testing.T, n int) *core.Machine {
		x := newFragmentTenant(t, 1)
		x.sessions(2, false, func(r entry.Ref) []entry.Command {
			return []entry.Command{&entry.Qos{Ref: r, Prefetch: 1, Global: true}}
		})
		x.each(n, func(i int) entry.Command {
			return &entry.Consume{Ref: entry.Ref{Session: uint64(2 + i%2), Epoch: 1, Channel: 1}, Queue: nth(0), Tag: nth(i)}
		})
		return x.built()
	},
}

// newFragmentTenant returns a test state machine that holds the first of a vhost's two fragments,
// with the given number of queues.
func newFragmentTenant(t *testing.T, queues int) *tenant {
	x := &tenant{t: t, m: core.New(1), stamp: 1000, effects: map[core.EffectKind]int{}}
	x.control(&entry.LevelRaise{Level: entry.Level}, &entry.NodeUp{Node: 1, Nonce: 7},
		createFragment(core.VhostKey{Name: "/", ID: "v"}, 1, 2))
	x.do(&entry.Attach{Vhost: "/", Key: "k", Expiry: 60}, &entry.ChannelOpen{Ref: ref})
	x.each(queues, func(i int) entry.Command {
		declare := entry.Append(nil, &entry.QueueDeclare{Name: nth(i), Durable: true})
		return &entry.TopologyRequest{Request: uint64(i + 1), VhostID: "v", Command: declare}
	})
	if v, _ := x.m.Vhost("/"); v.Queues != queues {
		t.Fatalf("the fragment has %d queues, want %d", v.Queues, queues)
	}
	return x
}

// built returns the test's state machine, unless a command that was to build its state was refused.
func (x *tenant) built() *core.Machine {
	if len(x.refusals) > 0 {
		x.t.Fatalf("the state was refused: %s", x.refusals[0])
	}
	return x.m
}

// With 16 times the state, no query may take 6 times as long. Queries that are faster than listing
// 128 queues are not compared, because a small state may not fill one page of 16. Both limits are
// ratios of times on the same host, and a query fails only if it grows in three comparisons.
func TestNoReadGrowsWithTheState(t *testing.T) {
	reads := allReads(t)
	reference := newTenant(t, entry.Level)
	reference.queues(128, nil)
	floor := shortest(200, func() { reference.m.Queues("/", &core.Place{}, 128) })
	compare := func(state string, small, large *core.Machine) {
		reported := map[string]bool{}
		for _, r := range reads {
			if reported[r.method.Name] || r.cost(large, 1) < floor || r.cost(large, 5) < floor {
				continue
			}
			grows := func() bool {
				before, after := r.cost(small, 20), r.cost(large, 50)
				return after > 6*before && after > floor
			}
			rounds := 0
			for rounds < 3 && grows() {
				rounds++
			}
			if rounds == 3 {
				reported[r.method.Name] = true
				t.Errorf("%s: %s%v grows with the state: read it in portions", state, r.method.Name, r.printable())
			}
		}
	}
	for _, l := range loads {
		build := func(n int) *core.Machine {
			x := newTenant(t, entry.Level)
			l.build(x, n, rand.New(rand.NewPCG(*workSeed, 0)))
			return x.built()
		}
		n := min(l.limit/160+1, 500)
		compare(l.name, build(n), build(16*n))
	}
	for name, build := range readStates {
		compare(name, build(t, 1024), build(t, 16*1024))
	}
}

func (r machineRead) printable() (list []string) {
	for _, a := range r.arguments {
		list = append(list, fmt.Sprint(a))
	}
	return list
}

func TestEveryUnboundedReadExists(t *testing.T) {
	for name := range unboundedReads {
		if _, exists := reflect.TypeFor[*core.Machine]().MethodByName(name); !exists {
			t.Errorf("unboundedReads lists %s, which the machine does not have", name)
		}
	}
}

func TestExplainingARouteStopsAtTheWorkLimit(t *testing.T) {
	x := newTenant(t, entry.Level)
	x.queues(1, nil)
	arguments := table("note", strings.Repeat("x", 100_000))
	for i := range 10 {
		x.do(bindTo("amq.direct", nth(0), nth(i), arguments))
		way, err := x.built().Explain("/", coretest.Record("amq.direct", nth(0), nil, "x"))
		if i == 0 && (err != nil || len(way.Bindings) != 1) {
			t.Errorf("one binding: %+v, %v", way.Queues, err)
		}
		if i == 9 && (err == nil || !strings.Contains(err.Error(), "work limit")) {
			t.Errorf("a megabyte of arguments: %v", err)
		}
	}
}

// Portions of any size give the result of reading everything at once.
func TestPortionsOfHeldQueuesAndDemandAddUp(t *testing.T) {
	x := newTenant(t, entry.Level)
	x.queues(3, nil)
	for i := range 3 {
		on := entry.Ref{Session: 1, Epoch: 1, Channel: uint16(2 + i)}
		x.do(&entry.ChannelOpen{Ref: on}, &entry.Consume{Ref: on, Queue: nth(i), Tag: "c"})
		x.each(5, func(int) entry.Command { return publishTo("", nth(i), nil) })
	}
	consumers(x, 9, first, func(i int) []byte { return table("x-priority", int32(i-2)) })
	for limit := 1; limit < 20; limit++ {
		var queues []string
		for at := (core.Place{}); !at.Ended(); {
			queues = append(queues, x.m.HeldQueues("/", "", "", "k", &at, limit)...)
		}
		if queues = slices.Compact(queues); !slices.Equal(queues, []string{nth(0), nth(1), nth(2)}) {
			t.Errorf("in portions of %d, the session holds deliveries of %q", limit, queues)
		}
		sum := 0
		for at := (core.Place{}); !at.Ended(); {
			n, _ := x.m.CountDemand("/", nth(0), &at, limit)
			sum += n
		}
		if sum != 8 {
			t.Errorf("in portions of %d, the queue has %d consumers, want 8", limit, sum)
		}
	}
}
