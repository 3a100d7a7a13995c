package core_test

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/coretest"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/message"
)

var (
	pullWalks  = coretest.NewWalks("pull", "./core -run TestAPullIsExactlyOnce", 6000, 500)
	pullStorms = coretest.NewWalks("pull-storm", "./core -run TestPullsMeetEverythingElse", 2000, 400)

	pulledVhost = core.VhostKey{Name: "/", ID: "v1"}
)

func createFragment(k core.VhostKey, groups ...uint64) entry.Command {
	return &entry.FragmentCreate{VhostCreate: entry.VhostCreate{ID: k.ID, Name: k.Name}, Fragments: entry.FragmentsIn(groups...)}
}

// newFragment returns one of three fragments, with the queue q and a channel.
func newFragment(t coretest.TB) *coretest.Driver {
	d := coretest.New(t)
	d.Audit, d.RequestsTopology = (*core.Machine).Audit, true
	d.Control(&entry.NodeUp{Node: 1, Nonce: 7}, createFragment(pulledVhost, 1, 2, 3))
	d.Batch(1, &entry.Attach{Vhost: "/", User: "u"}, &entry.ChannelOpen{Ref: ref})
	d.Batch(1, &entry.QueueDeclare{Ref: ref, Name: "q"}, &entry.Qos{Ref: ref, Prefetch: 3})
	return d
}

// offerOf returns the command that starts a transfer of messages between two fragments, as a node
// would build it from their present state.
func offerOf(origin, destination *coretest.Driver, from, to uint64, count int) *entry.PullOffer {
	supply := origin.Machine.Supply(pulledVhost, "", 0, 0)
	return &entry.PullOffer{
		Vhost:    supply.Vhost,
		To:       to,
		Received: destination.Machine.Receipt(pulledVhost, from).Received,
		Offers:   supply.Offers[to-1],
		Wants:    entry.AppendWant(nil, entry.Want{Origin: 1, Destination: 1, Count: uint32(count)}),
	}
}

// pullWalk is a randomized test with three fragments. The nodes that transfer messages between them
// crash at any step, and their commands are lost, delayed, reordered and repeated.
type pullWalk struct {
	*testing.T
	seed      uint64
	r         *rand.Rand
	fragments [4]*coretest.Driver // by group
	consuming []uint64            // the groups that have a consumer
	unsettled [4][]uint64
	pending   []proposal

	published, purged int
	seen              map[string]bool
	last              map[byte]string // by origin
}

type proposal struct {
	group    uint64
	commands []entry.Command
}

func (w *pullWalk) Fatalf(format string, args ...any) {
	w.Helper()
	w.T.Fatalf("%s\n%s", fmt.Sprintf(format, args...), pullWalks.Again(w.seed))
}

func TestAPullIsExactlyOnce(t *testing.T) {
	pullWalks.Run(func(seed uint64, operations int) {
		w := &pullWalk{
			T:         t,
			seed:      seed,
			r:         rand.New(rand.NewPCG(seed, 3)),
			consuming: []uint64{1, 2}[:1+seed%2],
			seen:      map[string]bool{},
			last:      map[byte]string{},
		}
		for g := range w.fragments[1:] {
			w.fragments[g+1] = newFragment(w)
		}
		for _, g := range w.consuming {
			w.apply(g, &entry.Consume{Ref: ref, Queue: "q", Tag: "c"})
		}
		for range operations {
			w.step()
		}
		for round := 0; slices.ContainsFunc(w.fragments[1:], func(d *coretest.Driver) bool { return d.Live() > 0 }); round++ {
			w.finish()
			if round > operations {
				w.Fatalf("messages are left in the fragments")
			}
		}
		if len(w.seen)+w.purged != w.published || len(w.seen) < w.published/8 {
			w.Fatalf("of %d messages, %d were consumed and %d purged", w.published, len(w.seen), w.purged)
		}
	})
}

func (w *pullWalk) step() {
	from := 1 + w.r.Uint64N(3)
	to := 1 + (from+w.r.Uint64N(2))%3
	origin, destination := w.fragments[from], w.fragments[to]
	switch n := w.r.IntN(200); {
	case n < 25:
		w.publish(from)
	case n < 50:
		w.settle(from)
	case n < 80: // a fragment without consumers may have had one when it asked
		if slices.Contains(w.consuming, to) || len(w.consuming) > 1 {
			w.pending = append(w.pending, proposal{from, []entry.Command{offerOf(origin, destination, from, to, w.r.IntN(5))}})
		}
	case n < 120:
		commands := origin.Carry(pulledVhost, from, to, destination.Machine.Receipt(pulledVhost, from), 1+w.r.IntN(80))
		for part := range slices.Chunk(commands, 1+w.r.IntN(3)) {
			w.pending = append(w.pending, proposal{to, part})
		}
	case n < 193 && len(w.pending) > 0:
		i := w.r.IntN(len(w.pending))
		if w.r.IntN(8) > 0 {
			w.apply(w.pending[i].group, w.pending[i].commands...)
		}
		if w.r.IntN(4) > 0 {
			w.pending = slices.Delete(w.pending, i, i+1)
		}
	case n == 199:
		q, _ := origin.Machine.Queue("/", "q")
		w.purged += q.Ready
		w.apply(from, &entry.QueuePurge{Ref: ref, Name: "q"})
	case n >= 193:
		origin.Restart()
	}
}

func (w *pullWalk) publish(group uint64) {
	w.published++
	body := fmt.Sprintf("%d-%06d", group, w.published)
	var commands []entry.Command
	for w.r.IntN(4) == 0 && len(body) > 1 {
		commands = append(commands, &entry.Fragment{Ref: ref, Piece: []byte(body[:1])})
		body = body[1:]
	}
	p := message.Properties{}
	if w.r.IntN(2) == 0 { // a TTL makes the queue keep a note for the message
		p.Set, p.Expiration = message.PropExpiration, "1000000"
	}
	w.apply(group, append(commands, &entry.Publish{
		Ref:        ref,
		Fragmented: len(commands) > 0,
		Record:     coretest.RecordWith(&p, "", "q", body),
	})...)
}

func (w *pullWalk) settle(group uint64) {
	if tags := w.unsettled[group]; len(tags) > 0 {
		w.unsettled[group] = tags[1:]
		w.apply(group, &entry.Settle{Ref: ref, First: tags[0], Last: tags[0]})
	}
}

// finish transfers messages once from each fragment to the first, without faults.
func (w *pullWalk) finish() {
	for from := uint64(1); from <= 3; from++ {
		for to := uint64(1); to <= 3; to++ {
			origin, destination := w.fragments[from], w.fragments[to]
			if from != to {
				w.apply(from, offerOf(origin, destination, from, to, 3*int(1/to)))
				w.apply(to, origin.Carry(pulledVhost, from, to, destination.Machine.Receipt(pulledVhost, from), math.MaxInt)...)
			}
		}
		for len(w.unsettled[from]) > 0 {
			w.settle(from)
		}
	}
}

// apply applies commands in a fragment, and checks the deliveries that result.
func (w *pullWalk) apply(group uint64, commands ...entry.Command) {
	d := w.fragments[group]
	for _, e := range d.Batch(1, commands...) {
		if e.Kind != core.EffectDelivered {
			continue
		}
		w.unsettled[group] = append(w.unsettled[group], e.Tag)
		body := ""
		for _, p := range e.Parts {
			body += string(d.Content(p.Loc, p.Size))
		}
		var r message.Record
		if err := message.ParseRecord(d.Content(e.Loc, e.Size), &r); err != nil {
			w.Fatalf("%v", err)
		}
		body += string(r.Body)
		switch {
		case w.seen[body] || e.Redelivered || len(body) != len("1-000000"):
			w.Fatalf("message %q is repeated or damaged", body)
		case len(w.consuming) == 1 && body < w.last[body[0]]:
			w.Fatalf("message %s arrives after %s", body, w.last[body[0]])
		}
		w.seen[body], w.last[body[0]] = true, body
	}
}

// After a forced recovery, or at an asynchronous standby, a fragment may have forgotten transfers
// that the destination has received. Its next messages must not count as already received.
func TestAnOriginThatHasLostEntriesLosesNoFurtherMessage(t *testing.T) {
	destination := newFragment(t)
	for i, origin := range []*coretest.Driver{newFragment(t), newFragment(t)} {
		origin.Batch(1, publish("one"), publish("two"))
		origin.Control(offerOf(origin, destination, 2, 3, 2))
		destination.Control(origin.Carry(pulledVhost, 2, 3, destination.Machine.Receipt(pulledVhost, 2), math.MaxInt)...)
		if q, _ := destination.Machine.Queue("/", "q"); q.Ready != 2*(i+1) || q.Counters.Published != 0 {
			t.Fatalf("after pull %d the destination's queue is %+v", i+1, q)
		}
	}
}

func TestDemandIsTheCreditThatWaits(t *testing.T) {
	other := entry.Ref{Session: 1, Epoch: 1, Channel: 2}
	consume := func(tag string) entry.Command { return &entry.Consume{Ref: ref, Queue: "q", Tag: tag} }
	for name, x := range map[string]struct {
		commands     []entry.Command
		credit, room int
	}{
		"no consumer":     {[]entry.Command{publish("a")}, 0, 0},
		"prefetch":        {[]entry.Command{consume("a"), consume("b"), publish("a")}, 5, 0},
		"channel's limit": {[]entry.Command{&entry.Qos{Ref: ref, Prefetch: 4, Global: true}, consume("a"), consume("b")}, 4, 0},
		"no prefetch":     {[]entry.Command{&entry.ChannelOpen{Ref: other}, &entry.Consume{Ref: other, Queue: "q", Tag: "a"}}, 2000, 0},
		"link credit":     {[]entry.Command{&entry.Credit{Ref: ref, Count: 2}, consume("a"), publish("a")}, 1, 0},
		"backlog":         {[]entry.Command{consume("a"), publish("a"), publish("b"), publish("c"), publish("d")}, 0, 3},
		"paused":          {[]entry.Command{consume("a"), &entry.QueuePause{Ref: ref, Name: "q", Paused: true}}, 0, 0},
	} {
		d := newFragment(t)
		d.Batch(1, x.commands...)
		list, _ := d.Machine.AppendDemands(nil, pulledVhost, []string{"q", "missing"})
		if got := append(list, core.Demand{})[0]; got.Credit != x.credit || got.Room != x.room {
			t.Errorf("%s: the demand is %+v, want credit %d and room %d", name, got, x.credit, x.room)
		}
	}
}

func TestAFragmentKnowsTheAgeOfItsBacklogAfterARestart(t *testing.T) {
	d := newFragment(t)
	d.Audit = nil
	var stamps []int64
	for i := range 400 {
		d.Stamp += int64(150 + i%7*100)
		stamps = append(stamps, d.Stamp)
		d.Batch(1, publish("a"))
	}
	d.Restart()
	for _, want := range stamps {
		got := d.Machine.Supply(pulledVhost, "", 0, 1).Stocks[0].Since
		if allowed := (d.Stamp - want) / 50; max(got-want, want-got) > allowed {
			t.Fatalf("a message of %d is dated %d at %d", want, got, d.Stamp)
		}
		d.Batch(1, &entry.Get{Ref: ref, Queue: "q"})
	}
}

// This test runs the random commands of TestEverythingTogether in fragments that transfer messages
// to themselves. The invariants hold after every entry, and replica and standby agree.
func TestPullsMeetEverythingElse(t *testing.T) {
	carried := 0
	pullStorms.Run(func(seed uint64, operations int) {
		x := &storm{T: t, seed: seed, r: rand.New(rand.NewPCG(seed, 2)), walks: pullStorms, calm: calm{off: true}}
		x.d = coretest.NewOf(x, pick(x, core.New, core.NewFrugal, core.NewNarrow, core.NewSliced(600, 10)))
		x.d.Audit, x.d.RequestsTopology = (*core.Machine).Audit, true
		x.control(createFragment(pulledVhost, 1, 2))
		x.storm(0)
		for range operations {
			x.step()
			if x.coin(30) {
				x.control(createFragment(core.VhostKey{Name: "w", ID: x.fresh("w")}, 1, 2))
			}
			if all := x.d.Machine.Fragments(); x.coin(2) {
				carried += x.pull(pick(x, all...).VhostKey)
			}
		}
		changePlaces(x.d)
	})
	if n := pullStorms.Operations(); n >= 2000 && carried < n/50 {
		t.Errorf("only %d commands have carried a message", carried)
	}
}

// pull takes one step of a transfer between fragments, and returns the number of commands that
// carry message content.
func (x *storm) pull(k core.VhostKey) int {
	m := x.d.Machine
	supply, receipt := m.Supply(k, "", 0, math.MaxInt), m.Receipt(k, 2)
	if commands := x.d.Carry(k, 2, 2, receipt, pick(x, 1, math.MaxInt)); len(commands) > 0 && !x.coin(4) {
		x.entry(uint64(x.one(2)), commands...)
		return len(commands)
	}
	offer := &entry.PullOffer{Vhost: supply.Vhost, To: 2, Received: receipt.Received, Offers: supply.Offers[1]}
	slices.SortFunc(supply.Stocks, func(a, b core.Stock) int { return int(a.Queue) - int(b.Queue) })
	for _, s := range supply.Stocks {
		m.AppendDemands(nil, k, []string{s.Name})
		offer.Wants = entry.AppendWant(offer.Wants, entry.Want{
			Origin:      s.Queue,
			Destination: s.Queue,
			Count:       uint32(x.one(4)),
			Again:       x.coin(3),
		})
	}
	x.control(offer)
	return 0
}
