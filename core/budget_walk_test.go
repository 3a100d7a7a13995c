package core_test

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
)

var (
	workSeed = flag.Uint64("work-seed", 1, "of TestWorkIsBounded; 0 for a new one")
	workFor  = flag.Duration("work-for", 0, "run TestWorkIsBounded with further seeds and larger inputs for so long")
)

// A load is a test workload. It builds a state of size n, and returns a function that sends the
// commands to be measured. Its other parameters are random, from r, and are the same for the sizes
// n and 10 n.
type load struct {
	name  string
	limit int // n in long runs; short ones go up to a tenth of it
	build func(x *tenant, n int, r *rand.Rand) func()
}

func sending(x *tenant, cmds ...entry.Command) func() { return func() { x.do(cmds...) } }

func oneOf[T any](r *rand.Rand, all ...T) T { return all[r.IntN(len(all))] }

func consumers(x *tenant, n int, queue func(i int) string, arguments func(i int) []byte) {
	x.each(n, func(i int) entry.Command {
		return &entry.Consume{Ref: ref, Queue: queue(i), Tag: nth(i), Arguments: arguments(i)}
	})
}

func first(int) string       { return nth(0) }
func noArguments(int) []byte { return nil }

// inFlight has n messages of the first queue delivered to one consumer.
func inFlight(x *tenant, n int) {
	x.do(&entry.Qos{Ref: ref, Prefetch: 1 << 20}, &entry.Consume{Ref: ref, Queue: nth(0), Tag: "c"})
	x.each(n, func(int) entry.Command { return publishTo("", nth(0), nil) })
}

var loads = slices.Concat([]load{
	{"selectors", 5000, func(x *tenant, n int, r *rand.Rand) func() {
		text := oneOf(r, longSum, "s LIKE '%"+strings.Repeat("x", 2000)+"y'",
			"s IN ("+strings.Repeat("'y',", 1000)+"'z')", strings.Repeat("s=a OR ", 500)+"a=s")
		x.queues(1, nil)
		x.each(n, func(i int) entry.Command {
			return bindTo("amq.topic", nth(0), "#", table("x-selector", text, "n", int32(i)))
		})
		long := strings.Repeat("x", 50_000)
		return sending(x, publishTo("amq.topic", "k", table("a", []byte(long), "s", long, "CC", copyKeys(r.IntN(1001), "k"))))
	}},
	{"compiled selectors", 2000, func(x *tenant, n int, r *rand.Rand) func() {
		const s = `{'ident',<<"s">>}`
		term := oneOf(r, `{'like',`+s+`,<<"%`+strings.Repeat("x", 2000)+`y">>,'no_escape'}.`,
			`{'in',`+s+`,[`+strings.Repeat(`1,`, 2000)+`2]}.`,
			strings.Repeat(`{'or',{'<>',`+s+`,`+s+`},`, 90)+`'false'`+strings.Repeat("}", 90)+".")
		bind := func(i int) entry.Command { return bindTo("x", nth(0), nth(i), table(compiledSelector, term)) }
		x.queues(1, nil)
		x.do(&entry.ExchangeDeclare{Ref: ref, Name: "x", Type: jmsTopic})
		x.each(n, bind)
		return sending(x, bind(n), publishTo("x", "k", table("s", strings.Repeat("x", 50_000), "CC", copyKeys(r.IntN(1001), "k"))))
	}},
	{"wildcards", 10_000, func(x *tenant, n int, r *rand.Rand) func() {
		x.queues(1, nil)
		tail := strings.Repeat(oneOf(r, ".#.a", ".*", ".*.#.a"), 30)
		x.each(n, func(i int) entry.Command {
			return bindTo("amq.topic", nth(0),
				"#."+strings.NewReplacer("0", "a.", "1", "*.").Replace(fmt.Sprintf("%014b", i))+"a"+tail, nil)
		})
		key := strings.Repeat("a.", 120)
		return sending(x, publishTo("amq.topic", key+"a", table("CC", copyKeys(r.IntN(400), key))))
	}},
	{"headers", 2000, func(x *tenant, n int, r *rand.Rand) func() {
		x.queues(1, nil)
		value := oneOf[any](r, make([]any, 5000), []byte(strings.Repeat("x", 20_000)))
		x.each(n, func(i int) entry.Command { return bindTo("amq.headers", nth(0), nth(i), table("h", value)) })
		return sending(x, publishTo("amq.headers", "", table("h", value)))
	}},
	{"weights", 20_000, func(x *tenant, n int, r *rand.Rand) func() {
		x.queues(n, nil)
		x.do(&entry.ExchangeDeclare{Ref: ref, Name: "x", Type: "x-consistent-hash"})
		x.each(n, func(i int) entry.Command { return bindTo("x", nth(i), "1000", nil) })
		return sending(x, publishTo("x", nth(r.IntN(100)), nil))
	}},
	{"a ring that changes", 20_000, func(x *tenant, n int, r *rand.Rand) func() {
		x.queues(n, nil)
		x.do(&entry.ExchangeDeclare{Ref: ref, Name: "x", Type: oneOf(r, "x-consistent-hash", "x-modulus-hash")})
		x.each(n, func(i int) entry.Command { return bindTo("x", nth(i), "1", nil) })
		unbind := &entry.QueueUnbind{Binding: entry.Binding{Ref: ref, Source: "x", Destination: nth(0), Key: "1"}}
		return sending(x, unbind, publishTo("x", "k", nil), bindTo("x", nth(0), "1", nil), publishTo("x", "k", nil))
	}},
	{"chain of exchanges", 10_000, func(x *tenant, n int, r *rand.Rand) func() {
		kind := oneOf(r, "direct", "topic", "x-delayed-message")
		cc := copyKeys(r.IntN(1001), "k")
		x.each(n, func(i int) entry.Command {
			return &entry.ExchangeDeclare{
				Ref:       ref,
				Name:      nth(i),
				Type:      kind,
				Arguments: table("alternate-exchange", nth(i+1), "x-delayed-type", "direct"),
			}
		})
		return sending(x, publishTo(nth(0), "k", table("CC", cc)))
	}},
	{"exchanges that delay", 10_000, func(x *tenant, n int, r *rand.Rand) func() {
		x.each(n, func(i int) entry.Command {
			return &entry.ExchangeDeclare{Ref: ref, Name: nth(i), Type: "x-delayed-message", Arguments: table("x-delayed-type", "direct")}
		})
		x.each(n, func(i int) entry.Command {
			return &entry.ExchangeBind{Binding: entry.Binding{Ref: ref, Source: "amq.fanout", Destination: nth(i)}}
		})
		cmd := publishTo("amq.fanout", "", table("x-delay", int32(5), "h", strings.Repeat("x", oneOf(r, 1, 100_000))))
		return func() {
			x.do(cmd)
			x.wait(10)
		}
	}},
	{"scheduled copies", 20_000, func(x *tenant, n int, _ *rand.Rand) func() {
		x.each(n, func(i int) entry.Command {
			return &entry.QueueDeclare{Ref: ref, Name: nth(i), Durable: true, Arguments: table("x-queue-type", "quorum")}
		})
		x.each(n, func(i int) entry.Command { return bindTo("amq.fanout", nth(i), "", nil) })
		return func() {
			x.do(publishTo("amq.fanout", "", table("x-opt-delivery-time", x.stamp+5000)))
			x.wait(6000)
		}
	}},
	{"queues that deduplicate", 20_000, func(x *tenant, n int, _ *rand.Rand) func() {
		x.fanOut(n, table(deduplication, true))
		return sending(x, publishTo("amq.fanout", "", table(deduplicationHeader, "k")))
	}},
	{"deduplication keys", 60_000, func(x *tenant, n int, r *rand.Rand) func() {
		x.queues(1, table(deduplication, true))
		x.do(&entry.ExchangeDeclare{Ref: ref, Name: "x", Type: deduplication, Arguments: table("x-cache-size", int32(n))},
			bindTo("x", nth(0), "", nil))
		if r.IntN(2) == 0 {
			inFlight(x, 0)
		}
		x.each(n, func(i int) entry.Command { return publishTo("x", "", table(deduplicationHeader, nth(i))) })
		return func() {
			x.do(&entry.Settle{Ref: ref, Multiple: true})
			x.do(&entry.ExchangeDelete{Ref: ref, Name: "x"}, &entry.QueueDelete{Ref: ref, Name: nth(0)})
			x.wait(10)
		}
	}},
	{"message groups", 300_000, func(x *tenant, n int, r *rand.Rand) func() {
		x.queues(1, table(groupKey, "header:k", groupInFlight, oneOf(r, i32(1, 5, 1<<20)...), "x-message-ttl", int32(5000)))
		keys := oneOf(r, 1, 1000, 1<<30)
		x.each(n, func(i int) entry.Command { return publishTo("", nth(0), table("k", nth(i%keys))) })
		end := oneOf[entry.Command](r, &entry.QueuePurge{Ref: ref, Name: nth(0)}, &entry.QueueDelete{Ref: ref, Name: nth(0)},
			&entry.Recover{Ref: ref, Requeue: true}, &entry.ChannelClose{Ref: ref})
		return func() {
			inFlight(x, 0)
			x.wait(10)
			x.do(end)
			x.wait(6000)
		}
	}},
	{"keys of message groups", 20_000, func(x *tenant, n int, _ *rand.Rand) func() {
		x.each(n, func(i int) entry.Command {
			return &entry.QueueDeclare{Ref: ref, Name: nth(i), Arguments: table(groupKey, "header:"+nth(i%64))}
		})
		x.each(n, func(i int) entry.Command { return bindTo("amq.fanout", nth(i), "", nil) })
		return sending(x, publishTo("amq.fanout", "", table(nth(0), strings.Repeat("k", 120_000))))
	}},
	{"fan-out", 100_000, func(x *tenant, n int, r *rand.Rand) func() {
		x.fanOut(n, oneOf(r, nil, table("x-message-ttl", int32(0)),
			table("x-max-length", int32(0), "x-dead-letter-exchange", "amq.direct")))
		return sending(x, publishTo("amq.fanout", "", nil))
	}},
	{"large arguments", 2000, func(x *tenant, n int, r *rand.Rand) func() {
		x.fanOut(n, table("x-note", oneOf[any](r, strings.Repeat("x", 120_000), make([]any, 3000))))
		return func() {
			x.do(publishTo("amq.fanout", "", nil))
			x.control(&entry.PolicySet{Vhost: "/", Name: "p", ApplyTo: "all", Definition: table("max-length", int32(5))})
		}
	}},
	{"transaction", 60_000, func(x *tenant, n int, r *rand.Rand) func() {
		x.fanOut(oneOf(r, 1, 3, 1000), oneOf(r, nil, table("x-dead-letter-exchange", "")))
		cmd := publishTo("amq.fanout", "", table("CC", copyKeys(oneOf(r, 0, 1000), strings.Repeat("k", 100))))
		return func() {
			x.do(&entry.TxSelect{Ref: ref})
			for done := 0; done < n && len(x.refusals) == 0; done += 50 {
				x.each(50, func(int) entry.Command { return cmd })
			}
			x.do(&entry.TxCommit{Ref: ref})
		}
	}},
	{"policies times queues", 100_000, func(x *tenant, n int, r *rand.Rand) func() {
		x.queues(n, nil)
		text := oneOf(r, "^q", `^(?!amq\.).*[05]$`, `(?:.?){40}[57]$`)
		return func() {
			for i := range 3 {
				x.control(&entry.PolicySet{
					Vhost:      "/",
					Name:       nth(i),
					Pattern:    text,
					ApplyTo:    "queues",
					Priority:   int64(i),
					Definition: table("max-length", int32(i)),
				})
			}
			x.control(&entry.PolicyDelete{Vhost: "/", Name: nth(2)})
		}
	}},
	{"policies times one name", 100, func(x *tenant, n int, r *rand.Rand) func() {
		name := strings.Repeat("n", 200+r.IntN(55))
		x.do(&entry.QueueDeclare{Ref: ref, Name: name})
		x.control(&entry.PolicySet{Vhost: "/", Name: "all", ApplyTo: "queues", Priority: 1})
		for i := range n {
			x.control(&entry.PolicySet{Vhost: "/", Name: nth(i), Pattern: strings.Repeat("(?:.?){1000}", 4) + "[!?]", ApplyTo: "queues"})
		}
		return func() {
			x.control(&entry.PolicyDelete{Vhost: "/", Name: "all"})
			x.do(&entry.QueueDeclare{Ref: ref, Name: name[1:]})
		}
	}},
	{"consumers", 10_000, func(x *tenant, n int, r *rand.Rand) func() {
		x.queues(1, table("x-single-active-consumer", oneOf(r, true, false)))
		end := oneOf[entry.Command](r, &entry.ChannelClose{Ref: ref}, &entry.QueueDelete{Ref: ref, Name: nth(0)}, &entry.End{Ref: ref})
		consumers(x, n, first, func(i int) []byte { return table("x-priority", int32(i)) })
		return func() {
			x.each(100, func(int) entry.Command { return publishTo("", nth(0), nil) })
			x.do(end)
		}
	}},
	{"credit for a backlog", 300, func(x *tenant, n int, _ *rand.Rand) func() {
		x.fanOut(n, nil)
		x.each(2000, func(int) entry.Command { return publishTo("amq.fanout", "", nil) })
		x.do(&entry.Qos{Ref: ref, Prefetch: 1, Global: true})
		consumers(x, n, nth, noArguments)
		return sending(x, &entry.Qos{Ref: ref, Global: true})
	}},
	{"settlements", 200_000, func(x *tenant, n int, r *rand.Rand) func() {
		x.queues(1, table("x-dead-letter-exchange", "amq.direct"))
		inFlight(x, n)
		all := entry.Settle{Ref: ref, Multiple: true, Outcome: oneOf(r, entry.Accepted, entry.Rejected, entry.Released)}
		x.do(&entry.Cancel{Ref: ref, Tag: "c"}, &entry.Qos{Ref: ref, Prefetch: 1, Global: true})
		return sending(x, oneOf[entry.Command](r, &all, &entry.Modify{
			Settle:  all,
			Remarks: table("x-a", strings.Repeat("x", 200)),
		}, &entry.Recover{Ref: ref, Requeue: true}))
	}},
	{"requeues to the back", 200_000, func(x *tenant, n int, r *rand.Rand) func() {
		x.control(&entry.QuorumRules{RequeueToBack: true, HasLimit: true, Limit: -1, NackCounts: r.IntN(2) == 0})
		x.queues(1, table("x-queue-type", "quorum", "x-message-ttl", int32(1<<30), "x-dead-letter-exchange", "amq.direct"))
		inFlight(x, n)
		x.do(&entry.Cancel{Ref: ref, Tag: "c"})
		return sending(x, &entry.Settle{Ref: ref, Multiple: true, Outcome: entry.Released})
	}},
	{"annotations of consumers", 10_000, func(x *tenant, n int, _ *rand.Rand) func() {
		x.queues(1, table("x-dead-letter-exchange", "amq.direct"))
		inFlight(x, 2*n)
		x.do(&entry.Cancel{Ref: ref, Tag: "c"})
		modify := func(tag int) entry.Command {
			one := entry.Settle{Ref: ref, Outcome: entry.Released, First: uint64(tag), Last: uint64(tag)}
			return &entry.Modify{Settle: one, Remarks: table("x-a", strings.Repeat("x", 2000))}
		}
		return func() {
			x.each(n, func(i int) entry.Command { return modify(1 + i) })
			x.do(&entry.TxSelect{Ref: ref})
			x.each(n, func(i int) entry.Command {
				return &entry.Discharge{Ref: ref, Settled: entry.Append(nil, modify(1+n+i))}
			})
		}
	}},
	{"resume", 100_000, func(x *tenant, n int, _ *rand.Rand) func() {
		x.queues(1, nil)
		inFlight(x, n)
		again := entry.Ref{Session: 1, Epoch: 2, Channel: 1}
		return sending(x, &entry.Detach{Ref: ref}, &entry.Attach{Vhost: "/", Key: "k", Expiry: 60}, &entry.ChannelOpen{Ref: again},
			&entry.Consume{Ref: again, Queue: nth(0), Tag: "c"})
	}},
	{"closing with deliveries", 200_000, func(x *tenant, n int, r *rand.Rand) func() {
		x.queues(1, oneOf(r, nil, table("x-message-ttl", int32(100_000))))
		inFlight(x, n)
		return oneOf(r, sending(x, &entry.ChannelClose{Ref: ref}), sending(x, &entry.End{Ref: ref}),
			sending(x, &entry.Get{Ref: ref, Queue: "missing"}),
			func() { x.control(&entry.SessionClose{Session: 1}) }, func() {
				x.do(&entry.Detach{Ref: ref})
				x.wait(61_000)
			})
	}},
	{"bindings of one queue", 300_000, func(x *tenant, n int, r *rand.Rand) func() {
		x.do(&entry.ExchangeDeclare{Ref: ref, Name: "x", Type: "direct"}, &entry.QueueDeclare{
			Ref:        ref,
			Name:       "q",
			Exclusive:  true,
			AutoDelete: true,
		},
			&entry.Consume{Ref: ref, Queue: "q", Tag: "c"})
		x.each(n, func(i int) entry.Command { return bindTo("x", "q", nth(i), nil) })
		return sending(x, oneOf[entry.Command](r, &entry.ExchangeDelete{Ref: ref, Name: "x"}, &entry.QueueDelete{Ref: ref, Name: "q"},
			&entry.Cancel{Ref: ref, Tag: "c"}, &entry.End{Ref: ref}))
	}},
	{"deletions", 200_000, func(x *tenant, n int, r *rand.Rand) func() {
		x.do(&entry.ExchangeDeclare{Ref: ref, Name: "x", Type: "topic"})
		x.each(n, func(i int) entry.Command { return &entry.QueueDeclare{Ref: ref, Name: nth(i), Exclusive: true} })
		x.each(n, func(i int) entry.Command { return bindTo("x", nth(i), nth(i), nil) })
		return sending(x, oneOf[entry.Command](r, &entry.ExchangeDelete{Ref: ref, Name: "x"}, &entry.End{Ref: ref}))
	}},
	{"ring of dead letters", 1000, func(x *tenant, n int, r *rand.Rand) func() {
		x.fanOut(n, table(oneOf(r, "x-max-length", "x-message-ttl"), int32(0), "x-dead-letter-exchange", "amq.fanout"))
		x.lettersEach = n // routing each dead letter visits all n queues
		return sending(x, publishTo("amq.fanout", "", nil))
	}},
	restoreLoad, repairLoad,
}, fleetLoads, teardownLoads())

// measure returns the work that a workload takes, in steps, and whether any of its commands was
// refused. The workload's vhost also has a fleet of so many devices.
func (l *load) measure(t testing.TB, n, devices int, seed uint64) (steps uint64, refused bool) {
	x := newTenant(t, entry.Level)
	run := l.build(x, n, rand.New(rand.NewPCG(seed, 0)))
	if withoutBystanders[l.name] == "" {
		x.addBystanders(devices)
	}
	if len(x.refusals) > 0 {
		t.Fatalf("%s of %d: the state was refused: %s", l.name, n, x.refusals[0])
	}
	steps = x.withNeighbour(fmt.Sprintf("%s of %d (-work-seed %d)", l.name, n, seed), run)
	// One load closes its channel with this error on purpose.
	x.refusals = slices.DeleteFunc(x.refusals, func(text string) bool { return strings.HasPrefix(text, "no queue 'missing'") })
	for _, text := range x.refusals {
		if !strings.Contains(text, "limit of") && !strings.Contains(text, "Timeout value used") {
			t.Errorf("%s of %d (-work-seed %d): the refusal names no limit: %s", l.name, n, seed, text)
		}
	}
	work := x.m.Work()
	if work.Peak > core.StepsMax || x.entryMax > 2*core.StepsMax {
		t.Errorf("%s of %d (-work-seed %d): a command took %d steps, an entry %d", l.name, n, seed, work.Peak, x.entryMax)
	}
	if x.m.Fingerprint() != x.m.Recompute() {
		t.Errorf("%s of %d (-work-seed %d): the fingerprint is kept up wrongly", l.name, n, seed)
	}
	return steps / uint64(max(x.lettersEach, 1)), len(x.refusals) > 0
}

// eachLoad calls check with every load, its small size and a seed, for as long as -work-for says.
func eachLoad(t *testing.T, check func(l *load, n int, seed uint64)) {
	seed, until := *workSeed, time.Now().Add(*workFor)
	if seed == 0 {
		seed = rand.Uint64()
	}
	for more := true; more && !t.Failed(); seed, more = seed+1, time.Now().Before(until) {
		for i := range loads {
			l := &loads[i]
			n := l.limit / 100
			if *workFor > 0 {
				n = l.limit/20 + int(seed%uint64(l.limit/20+1))
			}
			check(l, n, seed)
		}
	}
}

// TestWorkIsBounded: no command takes more than 50 ms, ten times the input beside ten times the
// devices costs at most 15 times the steps, and the confirms and timers of another vhost are on time.
func TestWorkIsBounded(t *testing.T) {
	eachLoad(t, func(l *load, n int, seed uint64) {
		small, refused := l.measure(t, n, bystanders, seed)
		large, _ := l.measure(t, 10*n, 10*bystanders, seed)
		if large > 15*small && !refused {
			t.Errorf("%s (-work-seed %d): %d steps for %d, and %d for ten times as much", l.name, seed, small, n, large)
		}
	})
}

// BenchmarkStep calibrates the work budget: in no workload should one counted step take much more
// than 10 ns.
func BenchmarkStep(b *testing.B) {
	for i := range loads {
		l := &loads[i]
		b.Run(l.name, func(b *testing.B) {
			var steps uint64
			var took time.Duration
			for seed := uint64(0); b.Loop(); seed++ {
				x := newTenant(b, entry.Level)
				run := l.build(x, l.limit/10, rand.New(rand.NewPCG(seed, 0)))
				before, began := x.m.Work().Steps, processorTime(b)
				run()
				steps, took = steps+x.m.Work().Steps-before, took+processorTime(b)-began
			}
			b.ReportMetric(float64(took)/float64(steps), "cpu-ns/step")
		})
	}
}
