package core_test

import (
	"fmt"
	"math"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/coretest"
	"github.com/understudy-mq/understudy/core/entry"
)

func TestABindingIsEvaluatedOncePerMessageAtEveryLevel(t *testing.T) {
	for _, level := range []uint8{2, entry.Level} {
		x := newTenant(t, level)
		x.queues(1, nil)
		x.do(bindTo("amq.topic", nth(0), "#", table("x-selector", longSum+" OR b=1")))
		cmd := publishTo("amq.topic", "k", table("a", make([]byte, 100_000), "b", int32(1), "CC", copyKeys(1000, "k")))
		if allocs := testing.AllocsPerRun(1, func() { x.do(cmd) }); allocs > 20_000 ||
			x.ready(nth(0)) != 2 || x.m.Work().Peak > core.StepsMax/4 {
			t.Errorf("level %d: %.0f allocations, %d steps, %d messages", level, allocs, x.m.Work().Peak, x.ready(nth(0)))
		}
	}
}

// costly binds the queue q0 to amq.topic so that no message can be routed within budget.
func costly(x *tenant) {
	x.each(400, func(i int) entry.Command {
		return bindTo("amq.topic", nth(0), "#", table("x-selector", longSum, "n", int32(i)))
	})
	x.do(bindTo("amq.topic", nth(0), "#", nil))
}

func TestAPublishOverBudgetIsRefusedWholeAndOnlyFromItsLevelOn(t *testing.T) {
	x := newTenant(t, 2)
	x.queues(1, nil)
	costly(x)
	x.do(publishTo("amq.topic", "k", nil))
	x.control(&entry.LevelRaise{Level: levelGuards})
	x.do(&entry.Fragment{Ref: ref, Piece: []byte("piece")}, publishTo("amq.topic", "k", nil))
	x.refusedWith("exchange 'amq.topic'", "work limit of 2500000 steps")
	if live, _ := x.m.Live(0, 1<<40); x.ready(nth(0)) != 1 || live != 1 {
		t.Errorf("%d messages and %d references, want only the one of level 2", x.ready(nth(0)), live)
	}
}

func TestMessagesThatCannotBeRoutedWithinBudgetWait(t *testing.T) {
	x := newTenant(t, entry.Level)
	x.queues(1, nil)
	costly(x)
	x.do(&entry.QueueDeclare{Ref: ref, Name: "short", Arguments: table("x-max-length", int32(0), "x-dead-letter-exchange", "amq.topic")},
		&entry.ExchangeDeclare{Ref: ref, Name: "later", Type: "x-delayed-message", Arguments: table("x-delayed-type", "fanout")},
		&entry.ExchangeBind{Binding: entry.Binding{Ref: ref, Source: "later", Destination: "amq.topic"}},
		publishTo("", "short", nil), publishTo("later", "", table("x-delay", int32(5))))
	x.wait(10)
	if held := x.m.Work().Held; held.Count != 2 || !strings.Contains(held.Text, "work limit") || x.ready(nth(0)) != 0 {
		t.Fatalf("held %+v, %d arrived", held, x.ready(nth(0)))
	}
	x.each(400, func(i int) entry.Command {
		return &entry.QueueUnbind{
			Binding: bindTo("amq.topic", nth(0), "#", table("x-selector", longSum, "n", int32(i))).(*entry.QueueBind).Binding,
		}
	})
	x.wait(20_000)
	if x.ready(nth(0)) != 2 {
		t.Errorf("%d arrived after the bindings were removed, want 2", x.ready(nth(0)))
	}
}

func TestRingsOfDeadLettersEndAndAreReported(t *testing.T) {
	for _, dies := range [][]any{{"x-max-length", int32(0)}, {"x-message-ttl", int32(1)}} {
		for _, n := range []int{20, 300} {
			x := newTenant(t, entry.Level)
			x.fanOut(n, table(append(dies, "x-dead-letter-exchange", "amq.fanout")...))
			x.do(&entry.QueueDeclare{Ref: ref, Name: "audit"}, bindTo("amq.fanout", "audit", "", nil), publishTo("amq.fanout", "", nil))
			for range 10 {
				x.wait(2)
			}
			work := x.m.Work()
			if x.m.NextDeadline() != 0 || work.Steps > core.StepsMax ||
				!strings.Contains(work.Dropped.Text, "limit of 4096 copies") || x.ready("audit") <= n {
				t.Errorf("%d with %s: %+v, %d audited", n, dies[0], work, x.ready("audit"))
			}
		}
	}
}

func TestRealisticWorkloadsAreWithinBudget(t *testing.T) {
	x := newTenant(t, entry.Level)
	x.fanOut(10_000, table("x-dead-letter-exchange", ""))
	consumers(x, 9000, func(i int) string { return nth(i + 1000) }, noArguments)
	x.each(20, func(int) entry.Command { return publishTo("amq.fanout", "", nil) })
	x.do(bindTo("amq.direct", nth(0), "orders", nil), bindTo("amq.direct", nth(1), "orders", nil), &entry.TxSelect{Ref: ref})
	x.each(1<<16, func(int) entry.Command { return publishTo("amq.direct", "orders", nil) })
	x.do(&entry.TxCommit{Ref: ref})
	if len(x.refusals) > 0 || x.ready(nth(1)) != 20+1<<16 || x.effects[core.EffectDelivered] != 20*9000 || x.m.Work().Peak > core.StepsMax {
		t.Errorf("refusals %q, %d ready, %d delivered, %+v", x.refusals, x.ready(nth(1)), x.effects[core.EffectDelivered], x.m.Work())
	}
}

func TestATransactionIsRefusedBeforeItsRowOutgrowsASnapshotFrame(t *testing.T) {
	for _, c := range []struct {
		queues, publishes int
		headers           []byte
	}{{1000, 20_000, nil}, {1, 300, table("CC", copyKeys(1000, strings.Repeat("k", 120)))}} {
		x := newTenant(t, entry.Level)
		x.fanOut(c.queues, table("x-dead-letter-exchange", ""))
		x.do(&entry.TxSelect{Ref: ref})
		cmd := publishTo("amq.fanout", "", c.headers)
		x.each(c.publishes, func(int) entry.Command { return cmd })
		x.refusedWith("transaction is too large", "limit of")
		if live, _ := x.m.Live(0, 1<<40); live != 0 || x.ready(nth(0)) != 0 {
			t.Errorf("%d references and %d messages are left", live, x.ready(nth(0)))
		}
	}
}

func TestAnEntryDoesNotPayForTheTransactionBeforeIt(t *testing.T) {
	x := newTenant(t, 2)
	x.queues(1, nil)
	x.do(&entry.TxSelect{Ref: ref})
	x.each(20_000, func(int) entry.Command { return publishTo("", nth(0), nil) })
	x.control(&entry.LevelRaise{Level: levelGuards})
	before := x.m.Work().Steps
	x.do(publishTo("", nth(0), nil))
	if steps := x.m.Work().Steps - before; steps > 500 || x.m.Fingerprint() != x.m.Recompute() {
		t.Errorf("%d steps, fingerprint %x of %x", steps, x.m.Fingerprint(), x.m.Recompute())
	}
}

func TestAnOversizedPatternIsRefusedAndAnOldOneKeepsItsMeaning(t *testing.T) {
	huge := &entry.PolicySet{
		Vhost:      "/",
		Name:       "p",
		Pattern:    strings.Repeat("(?:.?){1000}", 6) + "!",
		ApplyTo:    "queues",
		Definition: table("max-length", int32(1)),
	}
	if err := core.CheckPolicy(huge); err == nil || !strings.Contains(err.Error(), "limit is 10000") {
		t.Errorf("CheckPolicy: %v", err)
	}
	d := coretest.NewReleased(t)
	d.Control(&entry.LevelRaise{Level: 2}, &entry.NodeUp{Node: 1, Nonce: 7}, &entry.VhostCreate{ID: "v", Name: "/"}, huge)
	d.Batch(1, &entry.Attach{Vhost: "/"}, &entry.ChannelOpen{Ref: ref}, &entry.QueueDeclare{Ref: ref, Name: "q!"})
	huge.Name, huge.Priority = "later", 1
	d.Control(&entry.LevelRaise{Level: levelGuards}, huge)
	d.Restart()
	if q, _ := d.Machine.Queue("/", "q!"); q.Policy != "p" || len(d.Machine.Policies("/")) != 1 {
		t.Errorf("the queue has policy %q, of %v", q.Policy, d.Machine.Policies("/"))
	}
}

func TestTheInitialOffsetOfAStreamLeavesRoom(t *testing.T) {
	x := newTenant(t, entry.Level)
	for i, offset := range []int64{1 << 62, math.MaxInt64} {
		x.do(&entry.QueueDeclare{
			Ref:       ref,
			Name:      nth(i),
			Durable:   true,
			Arguments: table("x-queue-type", "stream", "x-stream-initial-offset", offset),
		})
	}
	x.refusedWith("x-stream-initial-offset", "q1", "limit of 4611686018427387904")
}

func TestPipelinedWorkOfOneVhostDoesNotHoldUpAnother(t *testing.T) {
	x := newTenant(t, entry.Level)
	x.fanOut(2000, nil)
	other := entry.Ref{Session: 2, Epoch: 1, Channel: 1}
	x.control(&entry.VhostCreate{ID: "w", Name: "other"})
	x.do(&entry.Attach{Vhost: "other"}, &entry.ChannelOpen{Ref: other}, &entry.ConfirmSelect{Ref: other})
	x.send(append(slices.Repeat([]entry.Command{publishTo("amq.fanout", "", nil)}, 500), &entry.Publish{
		Ref:    other,
		Record: coretest.Record("", "", nil, ""),
	})...)
	if x.effects[core.EffectConfirmed] != 1 || x.ready(nth(0)) == 500 {
		t.Errorf("%d confirms for the other vhost, %d messages of the busy one", x.effects[core.EffectConfirmed], x.ready(nth(0)))
	}
	x.wait(0)
	if x.ready(nth(0)) != 500 || x.entryMax > core.StepsMax {
		t.Errorf("%d messages in the end, an entry took %d steps", x.ready(nth(0)), x.entryMax)
	}
}

// With a tiny work budget per entry, nearly all work is deferred or continues in Ticks.
// Restarts in between change nothing, each session's messages arrive once and in order, and every
// queue and exchange ends with the right policy.
func TestWorkInSlicesHasTheSameResult(t *testing.T) {
	for seed := range uint64(12) {
		r := rand.New(rand.NewPCG(seed, 0))
		d := coretest.NewOf(t, core.NewThrifty)
		d.Audit = (*core.Machine).Audit
		d.Control(&entry.NodeUp{Node: 1, Nonce: 7}, &entry.VhostCreate{ID: "v", Name: "/"})
		refs := []entry.Ref{ref, {Session: 2, Epoch: 1, Channel: 1}}
		d.Batch(1, &entry.Attach{Vhost: "/"}, &entry.Attach{Vhost: "/"}, &entry.ChannelOpen{Ref: refs[0]}, &entry.ChannelOpen{Ref: refs[1]},
			&entry.QueueDeclare{Ref: refs[0], Name: "in0"}, &entry.QueueDeclare{Ref: refs[1], Name: "in1"})
		policies, sent := map[string]*entry.PolicySet{}, [2]int{}
		for range 150 {
			s, name := r.IntN(2), nth(r.IntN(4))
			switch r.IntN(8) {
			case 0:
				policies[name] = &entry.PolicySet{Vhost: "/", Name: name, Pattern: oneOf(r, "1", "[2-5]$", "^q", "7"), ApplyTo: "all",
					Priority: int64(r.IntN(3)), Definition: table("max-length", int32(1000+r.IntN(9)))}
				d.Control(policies[name])
			case 1:
				delete(policies, name)
				d.Control(&entry.PolicyDelete{Vhost: "/", Name: name})
			case 2:
				d.Restart()
			case 3, 4:
				d.Stamp++
				d.Control(&entry.Tick{})
			default:
				sent[s]++
				d.Batch(1, &entry.QueueDeclare{Ref: refs[s], Name: nth(r.IntN(40))},
					&entry.QueueDelete{Ref: refs[s], Name: nth(r.IntN(120))},
					&entry.ExchangeDeclare{Ref: refs[s], Name: nth(r.IntN(20)), Type: "direct"},
					&entry.Publish{Ref: refs[s], Record: coretest.Record("", fmt.Sprint("in", s), nil, strings.Repeat("x", sent[s]))})
			}
		}
		catchUp(d)
		if d.Live() != sent[0]+sent[1] {
			t.Fatalf("seed %d: %d references to %v messages", seed, d.Live(), sent)
		}
		for _, q := range coretest.Queues(&d.Machine.View, "/") {
			if want := bestPolicy(policies, q.Name); q.Policy != want {
				t.Errorf("seed %d: %s has policy %q, want %q", seed, q.Name, q.Policy, want)
			}
		}
		for _, x := range coretest.Exchanges(&d.Machine.View, "/") {
			if want := bestPolicy(policies, x.Name); x.Policy != want && x.Name != "" {
				t.Errorf("seed %d: exchange %s has policy %q, want %q", seed, x.Name, x.Policy, want)
			}
		}
		for s, n := range sent {
			got := only(append(d.Batch(1, &entry.Consume{Ref: refs[s], Queue: fmt.Sprint("in", s)}), catchUp(d)...), core.EffectDelivered)
			if len(got) != n || !slices.IsSortedFunc(got, func(a, b core.Effect) int { return int(a.Size) - int(b.Size) }) {
				t.Errorf("seed %d: %d of %d messages, or out of order", seed, len(got), n)
			}
		}
	}
}

func bestPolicy(policies map[string]*entry.PolicySet, name string) string {
	best := &entry.PolicySet{Priority: -1}
	for _, p := range policies {
		if regexp.MustCompile(p.Pattern).MatchString(name) &&
			(p.Priority > best.Priority || (p.Priority == best.Priority && p.Name < best.Name)) {
			best = p
		}
	}
	return best.Name
}

func TestALongSettlementContinuesAfterARestart(t *testing.T) {
	const n = 5000
	d := coretest.NewOf(t, core.NewThrifty)
	d.Control(&entry.NodeUp{Node: 1, Nonce: 7}, &entry.VhostCreate{ID: "v", Name: "/"})
	d.Batch(1, &entry.Attach{Vhost: "/"}, &entry.ChannelOpen{Ref: ref}, &entry.QueueDeclare{Ref: ref, Name: "q"},
		&entry.Qos{Ref: ref, Prefetch: n}, &entry.Consume{Ref: ref, Queue: "q"})
	d.Batch(1, slices.Repeat([]entry.Command{publish("x")}, n)...)
	catchUp(d)
	d.Stamp += 1000
	d.Batch(1, &entry.Settle{Ref: ref, Multiple: true, Last: n - 1}, &entry.Settle{Ref: ref, First: n, Last: n})
	if d.Live() <= 1 {
		t.Fatal("it was settled at once")
	}
	d.Restart()
	if refused := only(catchUp(d), core.EffectRefused); len(refused) > 0 || d.Live() != 0 {
		t.Errorf("%d deliveries are left, refused %v", d.Live(), refused)
	}
}

func TestALongConnectionNameIsNotMatchedWithoutLimit(t *testing.T) {
	x := newTenant(t, entry.Level)
	x.control(&entry.PolicySet{Vhost: "/", Name: "p", Pattern: "(?:.?){1000}[!?]", ApplyTo: "connections"})
	if p := x.m.SessionPolicy("/", "u", "short!"); p.Policy != "p" || p.Session != "" {
		t.Errorf("a short name: %+v", p)
	}
	if p := x.m.SessionPolicy("/", "u", strings.Repeat("n", 100_000)); p.Session != core.SessionOverBudget {
		t.Errorf("a long name: %+v", p)
	}
}
