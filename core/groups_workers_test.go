package core_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/coretest"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/message"
)

// These tests check the result for an application whose workers follow docs/message-groups.md.

var (
	orderWalks = coretest.NewWalks("group-order", "./core -run TestWorkersFinishEachGroupInOrder", 6000, 150)
	shareWalks = coretest.NewWalks("group-share", "./core -run TestNewWorkersGetTheirShareOfTheGroups", 1500, 100)
)

const workerTimeoutMillis = 60_000

type groupJob struct {
	key                 int
	isPoison, isHandled bool
}

type jobDelivery struct {
	job int
	tag uint64
}

// groupWorker handles its deliveries in order. It knows nothing of the other workers.
type groupWorker struct {
	ref      entry.Ref
	session  string // "" for an anonymous session
	prefetch uint32 // 0 if it uses basic.get
	inbox    []jobDelivery
	requeued map[int][]int // for each key, the jobs of which one must return before the key continues
	handled  int
}

// groupApplication is a queue with message groups, its jobs and its workers.
type groupApplication struct {
	*storm
	publisher groupWorker
	workers   []*groupWorker
	jobs      []groupJob
	move      relocation
}

func newGroupApplication(t *testing.T, walks *coretest.Walks, seed uint64) *groupApplication {
	x := &storm{T: t, seed: seed, r: rand.New(rand.NewPCG(seed, 3)), walks: walks}
	x.d = coretest.New(x)
	a := &groupApplication{storm: x, move: relocation{from: x.d, to: x.d, origin: entry.CopyKey{ID: "v1"}}}
	a.apply(0, &entry.NodeUp{Node: 1, Nonce: 7}, &entry.VhostCreate{ID: "v1", Name: "/"})
	a.connect(&a.publisher)
	return a
}

func (a *groupApplication) declare(inFlight int, arguments ...any) {
	arguments = append(arguments, "x-queue-type", "quorum", groupKey, "header:k", groupInFlight, int32(inFlight))
	a.apply(1, &entry.QueueDeclare{Ref: a.publisher.ref, Name: "q", Durable: true, Arguments: table(arguments...)})
}

// apply applies commands, and passes their deliveries to the workers.
func (a *groupApplication) apply(node uint64, cmds ...entry.Command) []core.Effect {
	effects := a.applyLogged(node, cmds...)
	for _, e := range effects {
		if e.Kind != core.EffectDelivered && e.Kind != core.EffectGot {
			continue
		}
		var r message.Record
		if err := message.ParseRecord(a.d.Content(e.Loc, e.Size), &r); err != nil {
			a.Fatal(err)
		}
		job, _ := strconv.Atoi(string(r.Body))
		w := a.workers[slices.IndexFunc(a.workers, func(w *groupWorker) bool { return w.ref.Session == e.Session })]
		w.inbox = append(w.inbox, jobDelivery{job, e.Tag})
	}
	return effects
}

func (a *groupApplication) publish(job groupJob) {
	record := coretest.Record("", "q", table("k", nth(job.key)), strconv.Itoa(len(a.jobs)))
	a.jobs = append(a.jobs, job)
	a.apply(1, &entry.Publish{Ref: a.publisher.ref, Record: record})
}

func (a *groupApplication) addWorker(session string, prefetch uint32) {
	w := &groupWorker{session: session, prefetch: prefetch}
	a.workers = append(a.workers, w)
	a.connect(w)
}

// connect starts a new process of a worker.
func (a *groupApplication) connect(w *groupWorker) {
	attach := &entry.Attach{Vhost: "/", User: "u", Key: w.session, Expiry: 3600, Process: a.fresh("process")}
	e := only(a.apply(1, attach), core.EffectAttached)[0]
	w.ref = entry.Ref{Session: e.Session, Epoch: e.Epoch, Channel: 1}
	a.open(w)
}

func (a *groupApplication) open(w *groupWorker) {
	w.inbox = nil
	w.requeued = map[int][]int{}
	a.apply(1, &entry.ChannelOpen{Ref: w.ref})
	a.consume(w)
}

func (a *groupApplication) consume(w *groupWorker) {
	if w.prefetch > 0 {
		a.apply(1, &entry.Qos{Ref: w.ref, Prefetch: w.prefetch}, &entry.Consume{Ref: w.ref, Queue: "q", Tag: "c"})
	}
}

func (a *groupApplication) crash(w *groupWorker) {
	a.apply(1, &entry.Detach{Ref: w.ref})
	a.connect(w)
}

// work lets a worker take its next delivery. It uses the outcome requeue for a job that it cannot finish.
func (a *groupApplication) work(w *groupWorker, fails bool, requeue entry.Outcome) {
	if w.prefetch == 0 {
		a.apply(1, &entry.Get{Ref: w.ref, Queue: "q"}, &entry.Get{Ref: w.ref, Queue: "q"})
	}
	if len(w.inbox) == 0 {
		return
	}
	d := w.inbox[0]
	w.inbox = w.inbox[1:]
	job := &a.jobs[d.job]
	if slices.Contains(w.requeued[job.key], d.job) {
		delete(w.requeued, job.key)
	}
	if fails || job.isPoison || len(w.requeued[job.key]) > 0 {
		w.requeued[job.key] = append(w.requeued[job.key], d.job)
		a.apply(1, &entry.Settle{Ref: w.ref, First: d.tag, Last: d.tag, Outcome: requeue})
		return
	}
	isDue := func(x groupJob) bool { return x.key == job.key && !x.isPoison && !x.isHandled }
	if due := slices.IndexFunc(a.jobs, isDue); due != d.job {
		a.Fatalf("job %d was finished, but job %d is the next one of its group", d.job, due)
	}
	job.isHandled = true
	w.handled++
	a.apply(1, &entry.Settle{Ref: w.ref, First: d.tag, Last: d.tag, Outcome: entry.Accepted})
}

func (a *groupApplication) pass(millis int64) {
	a.d.Stamp += millis
	a.apply(0, &entry.Tick{})
}

// interrupt makes the broker take deliveries back, or rebuild its state.
func (a *groupApplication) interrupt(w *groupWorker) {
	switch a.one(8) {
	case 0, 1:
		a.crash(w)
	case 2:
		a.apply(1, &entry.ChannelClose{Ref: w.ref})
		a.open(w)
	case 3:
		w.inbox = nil
		a.apply(1, &entry.Recover{Ref: w.ref, Requeue: true})
	case 4:
		a.apply(1, &entry.Cancel{Ref: w.ref, Tag: "c"})
		a.consume(w)
	case 5:
		a.pass(2 * workerTimeoutMillis)
		for _, each := range a.workers {
			a.crash(each)
		}
	case 6:
		a.moveWithRestarts(&a.move, a.apply)
		a.connect(&a.publisher)
		for _, each := range a.workers {
			each.ref = entry.Ref{} // the move has changed the sessions' ids
		}
		for _, each := range a.workers {
			a.connect(each)
		}
	default:
		a.d.Restart()
	}
}

// finish repeats a worker's step until the queue is empty, and checks that no job is missing.
func (a *groupApplication) finish(step func(*groupWorker)) {
	for range 100 * len(a.jobs) {
		if q, _ := a.d.Machine.Queue("/", "q"); q.Ready+q.Unacknowledged+q.Waiting == 0 {
			break
		}
		for _, w := range a.workers {
			step(w)
		}
		a.pass(1000)
	}
	if job := slices.IndexFunc(a.jobs, func(x groupJob) bool { return !x.isPoison && !x.isHandled }); job >= 0 {
		a.Fatalf("job %d was never finished", job)
	}
}

func TestWorkersFinishEachGroupInOrder(t *testing.T) {
	orderWalks.Run(func(seed uint64, operations int) {
		a := newGroupApplication(t, orderWalks, seed)
		a.d.Audit = (*core.Machine).Audit
		a.apply(0, &entry.QuorumRules{RequeueToBack: a.coin(2), NackCounts: a.coin(2), HasLimit: true, Limit: -1})
		a.declare(pick(a, 1, 2, 5, 20), "x-delayed-retry-type", pick(a, "disabled", "failed", "all"), "x-delayed-retry-min", int32(10),
			"x-consumer-timeout", int32(workerTimeoutMillis), "x-consumer-timeout-action", pick(a, "close", "release"))
		for i := range 1 + a.one(3) {
			a.addWorker(pick(a, "", nth(i)), pick(a, uint32(0), 3, 10, 50))
		}
		for range operations {
			switch w, n := pick(a, a.workers...), a.one(100); {
			case n < 35:
				a.publish(groupJob{key: pick(a, 0, 0, 1, 2)})
			case n < 85:
				a.work(w, a.coin(6), pick(a, entry.Released, entry.Modified))
			case n < 93:
				a.pass(10)
			default:
				a.interrupt(w)
			}
		}
		a.finish(func(w *groupWorker) { a.work(w, false, entry.Released) })
	})
}

func TestOnlyTheFailingMessageOfAGroupReachesTheDeliveryLimit(t *testing.T) {
	for _, limit := range []int32{2, 3, 20} {
		for _, x := range []struct {
			session string
			crashes bool
		}{{"", false}, {"", true}, {"named", true}} {
			t.Run(fmt.Sprint(limit, x), func(t *testing.T) {
				a := newGroupApplication(t, orderWalks, 1)
				a.declare(5, "x-delivery-limit", limit)
				for i := range 12 {
					a.publish(groupJob{isPoison: i == 2})
				}
				a.addWorker(x.session, 10)
				a.finish(func(w *groupWorker) {
					if x.crashes && len(w.inbox) > 0 && a.jobs[w.inbox[0].job].isPoison {
						a.crash(w)
					} else {
						a.work(w, false, entry.Modified)
					}
				})
			})
		}
	}
}

// One worker has all groups when the others join. All are equally fast, and each finished job is
// replaced by one of the same key, so that no group runs dry.
func TestNewWorkersGetTheirShareOfTheGroups(t *testing.T) {
	shareWalks.Run(func(seed uint64, rounds int) {
		a := newGroupApplication(t, shareWalks, seed)
		workers, inFlight, prefetch := pick(a, 2, 4, 11), pick(a, 1, 2, 5), pick(a, uint32(3), 20, 250)
		keys := workers + a.one(workers)
		a.declare(inFlight)
		a.addWorker("", prefetch)
		for i := range keys * pick(a, 2, 10) {
			a.publish(groupJob{key: i % keys})
		}
		prefetched := len(a.workers[0].inbox)
		for range workers - 1 {
			a.addWorker("", prefetch)
		}
		for round := range prefetched + rounds {
			for _, w := range a.workers {
				if len(w.inbox) > 0 {
					a.publish(a.jobs[w.inbox[0].job])
					a.work(w, false, entry.Released)
				}
			}
			if round == prefetched/2 {
				a.d.Restart()
			}
		}
		for i, w := range a.workers {
			if w.handled < rounds*2/3 {
				a.Fatalf("worker %d of %d had work in %d of %d rounds, with %d keys", i, workers, w.handled, rounds, keys)
			}
		}
	})
}
