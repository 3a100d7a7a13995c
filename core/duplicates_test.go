package core_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/coretest"
	"github.com/understudy-mq/understudy/core/entry"
)

const (
	deduplication       = "x-message-deduplication"
	deduplicationHeader = "x-deduplication-header"
)

var duplicateWalks = coretest.NewWalks("duplicates", "./core -run TestDeduplicationBehavesAsTheModel", 1500, 300)

// duplicateModel is the exchange "x", which remembers three keys and feeds the queues "once" and
// "all". Its alternate exchange feeds "spare". "once" deduplicates, and dead-letters into "dead",
// which does too.
type duplicateModel struct {
	cache   []string
	queues  map[string][]string
	unacked []string // the keys of the deliveries from "once"
}

func (m *duplicateModel) enter(queue, key string) {
	holds := slices.Contains(m.queues[queue], key) || (queue == "once" && slices.Contains(m.unacked, key))
	if key == "" || !holds || queue == "all" || queue == "spare" {
		m.queues[queue] = append(m.queues[queue], key)
	}
}

func (m *duplicateModel) publish(exchange, key string) {
	if exchange != "" && slices.Contains(m.cache, key) {
		m.enter("spare", key)
		return
	}
	m.enter("once", key)
	if exchange == "" {
		return
	}
	m.enter("all", key)
	if key != "" {
		m.cache = append(m.cache[max(len(m.cache)-2, 0):], key)
	}
}

// duplicateWalk applies the same random operations to a state machine and to the model.
type duplicateWalk struct {
	duplicateModel
	r       *rand.Rand
	d       *coretest.Driver
	tx      entry.Ref
	pending [][2]string // the exchange and key of each uncommitted publish
	tag     uint64
}

func (w *duplicateWalk) source() *rand.Rand { return w.r }

func newDuplicateWalk(t *testing.T, seed uint64) *duplicateWalk {
	w := &duplicateWalk{r: rand.New(rand.NewPCG(seed, 1)), d: coretest.NewOf(t, core.NewFrugal), tx: ref}
	w.queues = map[string][]string{}
	w.tx.Channel++
	w.d.Audit = (*core.Machine).Audit
	w.d.Control(&entry.NodeUp{Node: 1, Nonce: 7}, &entry.VhostCreate{ID: "v1", Name: "/"})
	w.d.Batch(1, &entry.Attach{Vhost: "/"})
	w.d.Batch(1, &entry.ChannelOpen{Ref: ref}, &entry.ChannelOpen{Ref: w.tx}, &entry.TxSelect{Ref: w.tx},
		&entry.ExchangeDeclare{Ref: ref, Name: "x", Type: deduplication,
			Arguments: table("x-cache-size", int32(3), "alternate-exchange", "amq.fanout")},
		&entry.QueueDeclare{Ref: ref, Name: "once",
			Arguments: table(deduplication, true, "x-dead-letter-exchange", "", "x-dead-letter-routing-key", "dead")},
		&entry.QueueDeclare{Ref: ref, Name: "dead", Arguments: table(deduplication, true)},
		&entry.QueueDeclare{Ref: ref, Name: "all"}, &entry.QueueDeclare{Ref: ref, Name: "spare"},
		bindTo("x", "once", "", nil), bindTo("x", "all", "", nil), bindTo("amq.fanout", "spare", "", nil))
	return w
}

func (w *duplicateWalk) send(on entry.Ref) (exchange, key string) {
	exchange = pick(w, "", "x", "x")
	key = pick(w, "", "a", "b", "c", "d", "e")
	var headers []byte
	if key != "" {
		headers = table(deduplicationHeader, key)
	}
	w.d.Batch(1, &entry.Publish{Ref: on, Record: coretest.Record(exchange, "once", headers, "body")})
	return exchange, key
}

// consume settles the delivery from "once", or else gets one.
func (w *duplicateWalk) consume() {
	if len(w.unacked) == 0 {
		noAck := pick(w, true, false, false)
		for _, e := range only(w.d.Batch(1, &entry.Get{Ref: ref, Queue: "once", NoAck: noAck}), core.EffectGot) {
			w.tag = e.Tag
			if !noAck {
				w.unacked = []string{w.queues["once"][0]}
			}
			w.queues["once"] = w.queues["once"][1:]
		}
		return
	}
	outcome := pick(w, entry.Accepted, entry.Rejected, entry.Released)
	w.d.Batch(1, &entry.Settle{Ref: ref, Outcome: outcome, First: w.tag, Last: w.tag})
	switch outcome {
	case entry.Rejected:
		w.d.Control(w.d.Letters(1)...)
		w.enter("dead", w.unacked[0])
	case entry.Released:
		w.queues["once"] = slices.Concat(w.unacked, w.queues["once"])
	}
	w.unacked = nil
}

func (w *duplicateWalk) step() {
	switch w.r.IntN(20) {
	case 0:
		w.d.Restart()
	case 1:
		w.d.Control(&entry.Tick{})
	case 2:
		w.d.Batch(1, &entry.QueuePurge{Ref: ref, Name: "dead"})
		w.queues["dead"] = nil
	case 3:
		w.d.Batch(1, &entry.TxRollback{Ref: w.tx})
		w.pending = nil
	case 4, 5:
		w.d.Batch(1, &entry.TxCommit{Ref: w.tx})
		for _, p := range w.pending {
			w.publish(p[0], p[1])
		}
		w.pending = nil
	case 6, 7, 8:
		exchange, key := w.send(w.tx)
		w.pending = append(w.pending, [2]string{exchange, key})
	case 9, 10, 11:
		w.publish(w.send(ref))
	default:
		w.consume()
	}
}

func TestDeduplicationBehavesAsTheModel(t *testing.T) {
	duplicateWalks.Run(func(seed uint64, operations int) {
		w := newDuplicateWalk(t, seed)
		for i := range operations {
			w.step()
			for _, q := range coretest.Queues(&w.d.Machine.View, "/") {
				if q.Ready != len(w.queues[q.Name]) {
					t.Fatalf("step %d: %s has %d messages, want %q\n%s", i, q.Name, q.Ready, w.queues[q.Name], duplicateWalks.Again(seed))
				}
			}
		}
	})
}

func TestAStoredDeduplicationArgumentWaitsForTheFeatureLevel(t *testing.T) {
	x := newTenant(t, levelGuards)
	x.queues(1, table(deduplication, true))
	x.do(&entry.QueueDeclare{Ref: ref, Name: nth(1)}, &entry.QueueDeclare{Ref: ref, Name: nth(2), Arguments: table(deduplication, "?")})
	x.control(&entry.PolicySet{Vhost: "/", Name: "p", Pattern: nth(1), ApplyTo: "all", Definition: table(deduplication, true)})
	for _, want := range []string{"2 2 2", "3 3 4"} {
		x.each(6, func(i int) entry.Command { return publishTo("", nth(i%3), table(deduplicationHeader, "k")) })
		if got := fmt.Sprint(x.ready(nth(0)), x.ready(nth(1)), x.ready(nth(2))); got != want {
			t.Errorf("the queues have %s messages, want %s", got, want)
		}
		x.control(&entry.LevelRaise{Level: levelReports})
	}
}

func TestAFragmentAppliesAnOldDeduplicationPolicyAsBefore(t *testing.T) {
	for level, want := range map[uint8]int{levelGuards: 1, levelReports: 0} {
		d := coretest.NewReleased(t)
		d.Control(&entry.LevelRaise{Level: level},
			&entry.FragmentCreate{VhostCreate: entry.VhostCreate{ID: "v1", Name: "/"}, Fragments: entry.FragmentsIn(1, 2)},
			&entry.PolicySet{Vhost: "/", Name: "p", ApplyTo: "all", Definition: table(deduplication, true)})
		if got := len(d.Machine.Policies("/")); got != want {
			t.Errorf("level %d: %d policies, want %d", level, got, want)
		}
	}
}
