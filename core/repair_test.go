package core_test

import (
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/coretest"
	"github.com/understudy-mq/understudy/core/entry"
)

// holdings returns the whole result of a search, which it reads in portions.
func holdings(m *core.Machine, search core.HoldingSearch, limit int) (all []core.Holding) {
	for ok := true; ok && !search.From.Ended; {
		var list []core.Holding
		list, search.From, ok = m.Holdings(search, limit)
		all = append(all, list...)
	}
	return all
}

func delayEndOf(r entry.Ref, x *core.Holding, release bool) *entry.DelayEnd {
	return &entry.DelayEnd{Ref: r, Delay: x.Delay, Queue: x.Queue, Exchange: x.Exchange, Key: x.Key, Release: release}
}

// repair has a client remove, cancel or release a message in any state, and sometimes repeat that.
func (x *storm) repair() {
	all := x.sessions(true)
	if len(all) == 0 {
		return
	}
	s := pick(x, all...)
	search := pick(x, core.HoldingSearch{Vhost: s.Vhost, Delayed: true}, core.HoldingSearch{Vhost: s.Vhost, Queue: x.queue()})
	list := holdings(x.d.Machine, search, 1+x.one(3))
	if whole := holdings(x.d.Machine, search, 1000); len(whole) != len(list) {
		x.Fatalf("%+v finds %d messages in small portions, and %d in large ones", search, len(list), len(whole))
	}
	if len(list) == 0 {
		return
	}
	r := entry.Ref{Session: s.ID, Epoch: s.Epoch, Channel: 3}
	x.entry(s.Node, &entry.ChannelClose{Ref: r}, &entry.ChannelOpen{Ref: r})
	chosen := pick(x, list...)
	var cmd entry.Command = &entry.Remove{Ref: r, Queue: chosen.Queue, Number: chosen.Number}
	if chosen.Delay != 0 && !x.coin(8) {
		cmd = delayEndOf(r, &chosen, x.coin(2))
	}
	for range 1 + x.one(2) {
		x.entry(s.Node, cmd)
	}
}

var declareLater = &entry.ExchangeDeclare{Ref: ref, Name: "later", Type: "x-delayed-message", Arguments: table("x-delayed-type", "fanout")}

// backlogs gives the first queue n messages, and delays n more.
func backlogs(x *tenant, n int) {
	x.queues(1, table("x-message-ttl", int32(math.MaxInt32)))
	x.do(declareLater, bindTo("later", nth(0), "", nil))
	for _, cmd := range []entry.Command{publishTo("", nth(0), nil), publishTo("later", "k", table("x-delay", int32(math.MaxInt32)))} {
		x.each(n, func(int) entry.Command { return cmd })
	}
}

// repairsOf returns commands that remove, cancel and release the messages of backlogs at an index.
func repairsOf(i int) []entry.Command {
	at := uint64(i)
	return []entry.Command{
		&entry.Remove{Ref: ref, Queue: nth(0), Number: at},
		&entry.DelayEnd{Ref: ref, Delay: at, Exchange: "later", Key: "k"},
		&entry.DelayEnd{Ref: ref, Delay: at + 1, Exchange: "later", Key: "k", Release: true},
	}
}

var repairLoad = load{"repairs of single messages", 200_000, func(x *tenant, n int, _ *rand.Rand) func() {
	backlogs(x, n)
	return func() {
		for i := n - 1; i > n/2; i -= 2 {
			x.send(repairsOf(i)...)
		}
		x.wait(1)
	}
}}

// The steps do not depend on the number of messages, so they also hold for a million. A step is about
// 10 ns, and other clients may wait 250 ms.
func TestARepairInTheMiddleOfABacklogTakesConstantWork(t *testing.T) {
	var steps []uint64
	for _, n := range []int{100, 50_000} {
		x := newTenant(t, entry.Level)
		backlogs(x, n)
		x.wait(10_000) // until the vhost is within its share of work again
		steps = append(steps, x.stepsOf(repairsOf(n/2)...))
		if v, _ := x.m.Vhost("/"); x.ready(nth(0)) != n || v.Delayed != n-2 || len(x.refusals) > 0 {
			t.Fatalf("of %d, %d are ready and %d delayed: %q", n, x.ready(nth(0)), v.Delayed, x.refusals)
		}
	}
	if steps[1] > steps[0]+100 || steps[1] > 5000 {
		t.Errorf("the repairs took %d steps among 100 messages, and %d among 50,000", steps[0], steps[1])
	}
}

// newRepairDriver returns a state whose queue has a message in flight, one that waits for a retry, and
// three ready ones. Two more wait at a delayed exchange.
func newRepairDriver(t *testing.T) *coretest.Driver {
	d := coretest.New(t)
	d.Audit = (*core.Machine).Audit
	d.Control(&entry.NodeUp{Node: 1, Nonce: 7}, &entry.VhostCreate{ID: "v", Name: "/"})
	d.Batch(1, &entry.Attach{Vhost: "/"}, &entry.ChannelOpen{Ref: ref}, declareLater,
		&entry.QueueDeclare{Ref: ref, Name: "q", Durable: true, Arguments: table(
			"x-queue-type", "quorum", "x-delayed-retry-type", "all", "x-delayed-retry-min", int32(60_000))},
		bindTo("later", "q", "", nil))
	d.Batch(1, slices.Repeat([]entry.Command{publishTo("", "q", nil)}, 5)...)
	d.Batch(1, slices.Repeat([]entry.Command{publishTo("later", "k", table("x-delay", int32(60_000)))}, 2)...)
	d.Batch(1, &entry.Get{Ref: ref, Queue: "q"}, &entry.Get{Ref: ref, Queue: "q"},
		&entry.Settle{Ref: ref, Outcome: entry.Modified, First: 2, Last: 2})
	return d
}

func TestARepairHitsOnlyTheMessageThatItNames(t *testing.T) {
	d := newRepairDriver(t)
	before := core.Copies(d.Machine)
	for _, c := range []struct {
		cmd  entry.Command
		hits uint32
	}{
		{&entry.Remove{Ref: ref, Queue: "q", Number: 1}, 0}, // in flight
		{&entry.Remove{Ref: ref, Queue: "q", Number: 2}, 0}, // delayed
		{&entry.Remove{Ref: ref, Queue: "q", Number: 4}, 1},
		{&entry.Remove{Ref: ref, Queue: "q", Number: 4}, 0},
		{&entry.DelayEnd{Ref: ref, Delay: 1, Queue: "q"}, 0}, // the names decide the permissions, so they must match
		{&entry.DelayEnd{Ref: ref, Delay: 1, Exchange: "other", Key: "k"}, 0},
		{&entry.DelayEnd{Ref: ref, Delay: 1, Exchange: "later", Key: "other"}, 0},
		{&entry.DelayEnd{Ref: ref, Delay: 3}, 0},
		{&entry.DelayEnd{Ref: ref, Delay: 1, Exchange: "later", Key: "k"}, 1},
		{&entry.DelayEnd{Ref: ref, Delay: 1, Exchange: "later", Key: "k"}, 0},
		{&entry.DelayEnd{Ref: ref, Delay: 3, Queue: "q"}, 1},
	} {
		if effects := d.Batch(1, c.cmd); len(effects) != 1 || effects[0].Kind == core.EffectRefused || effects[0].Messages != c.hits {
			t.Fatalf("%+v: %+v, want %d", c.cmd, effects, c.hits)
		}
		d.Restart()
	}
	maps.DeleteFunc(before, func(at core.CopyOf, _ core.Copy) bool { return at.Number == 2 || at.Number == 4 })
	if now := core.Copies(d.Machine); !maps.Equal(now, before) || d.Live() != 4 {
		t.Fatalf("%d references are left, and the queue has %+v, want %+v", d.Live(), now, before)
	}
	d.Batch(1, &entry.DelayEnd{Ref: ref, Delay: 2, Exchange: "later", Key: "k", Release: true})
	catchUp(d)
	if q, _ := d.Machine.Queue("/", "q"); q.Ready != 3 {
		t.Errorf("%d messages are ready after the release, want 3", q.Ready)
	}
}

// handlesOf returns the handles of the messages of newRepairDriver.
func handlesOf(m *core.Machine) (all []string) {
	for _, search := range []core.HoldingSearch{{Vhost: "/", Queue: "q"}, {Vhost: "/", Delayed: true}} {
		for _, x := range holdings(m, search, 2) {
			all = append(all, m.Handles("/").Of(x.Queue, x.Number, nil))
		}
	}
	slices.Sort(all)
	return slices.Compact(all)
}

func TestAHandleLastsThroughAFailoverAndFitsNoOtherHistory(t *testing.T) {
	d := newRepairDriver(t)
	before := handlesOf(d.Machine)
	d.Promote()
	if now := handlesOf(d.Machine); len(before) != 7 || !slices.Equal(now, before) {
		t.Errorf("the handles were %q, and are %q after a failover", before, now)
	}
	seen := map[string]bool{}
	for _, cluster := range []string{"restored once", "restored again"} {
		x := newTenant(t, entry.Level)
		x.apply(entry.Batch{}, []entry.Command{&entry.LinkAttach{Source: "primary", Fingerprint: x.m.Fingerprint()}})
		x.apply(entry.Batch{}, []entry.Command{&entry.LinkPromote{Generation: entry.Generation{Number: 1, Cluster: cluster}}})
		h := x.m.Handles("/")
		for _, handle := range []string{h.Of("q", 1<<40+1, nil), h.Of("r", 1<<40+1, nil), h.Of("q", 1<<40+1, []byte("x"))} {
			if number, ok := core.NumberOfHandle(handle); !ok || number != 1<<40+1 || seen[handle] {
				t.Errorf("%s: the handle %s has the number %d, or names two messages", cluster, handle, number)
			}
			seen[handle] = true
		}
	}
	for _, text := range []string{"", "7", "m7", "m7.00", "x7.0011223344556677", "m07.0011223344556677", "m7.0011223344556677 "} {
		if _, ok := core.NumberOfHandle(text); ok {
			t.Errorf("%q passes for a handle", text)
		}
	}
}

// The commands that cancel or remove messages act on the results of these searches.
func TestASearchFindsOnlyTheDelayedMessagesThatItNames(t *testing.T) {
	d := newRepairDriver(t)
	d.Batch(1, &entry.QueueDeclare{Ref: ref, Name: "dying", Arguments: table("x-dead-letter-exchange", "amq.headers")},
		bindTo("amq.headers", "q", "", table("a", "b")), publishTo("", "dying", table("a", "b")), &entry.Get{Ref: ref, Queue: "dying"})
	d.Batch(1, &entry.Settle{Ref: ref, Outcome: entry.Rejected, First: 3, Last: 3})
	for _, c := range []struct {
		search core.HoldingSearch
		delays []uint64 // 1 and 2 are at the exchange, 3 is the retry, and 4 the dead letter
	}{
		{core.HoldingSearch{Delayed: true}, []uint64{1, 2, 3}},
		{core.HoldingSearch{Delayed: true, Exchange: "later"}, []uint64{1, 2}},
		{core.HoldingSearch{Delayed: true, Exchange: "amq.direct"}, nil},
		{core.HoldingSearch{Delayed: true, Queue: "q"}, []uint64{3}},
		{core.HoldingSearch{Delayed: true, Queue: "dying"}, nil},
		{core.HoldingSearch{Delayed: true, Numbers: []uint64{2}}, []uint64{3}},
		{core.HoldingSearch{Delayed: true, Numbers: []uint64{1}}, nil},
		{core.HoldingSearch{Queue: "dying"}, []uint64{4}},
	} {
		c.search.Vhost = "/"
		var delays []uint64
		for _, x := range holdings(d.Machine, c.search, 100) {
			delays = append(delays, x.Delay)
		}
		if !slices.Equal(slices.Compact(delays), c.delays) {
			t.Errorf("%+v finds the delays %v, want %v", c.search, delays, c.delays)
		}
	}
}
