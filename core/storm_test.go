package core_test

import (
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/coretest"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/message"
)

var (
	storms     = coretest.NewWalks("storm", "./core -run TestEverythingTogether", 20_000, 400)
	stormPairs = flag.Bool("storm-pairs", false, "print how often what was at work together in one queue")
)

const timeoutAction = "x-consumer-timeout-action"

// TestEverythingTogether sends random commands for all features to one state machine. It has no
// model, and checks invariants instead. View.Audit recounts the state after each entry.
// coretest.Driver compares the state machine, which restarts, with a replica that does not, and
// with a standby. The types calm and inquest check every message and dead letter. Some runs add a
// side table, whose rows must follow their messages and stay invisible to clients.
func TestEverythingTogether(t *testing.T) {
	together, seen := &core.Together{}, inquests{}
	witnesses := 0
	storms.Run(func(seed uint64, operations int) {
		x := newStorm(t, seed)
		x.calm.seen = &seen
		if *stormPairs {
			x.d.Audit = together.Audit
		}
		x.run(operations)
		witnesses += x.witnesses
	})
	if n := storms.Operations(); n >= 20_000 && (seen.letters < n/100 || seen.unknown > seen.letters/20 ||
		min(seen.destinations, seen.deaths, 2*seen.ordered) < seen.letters/10) {
		t.Errorf("too little was looked at: %+v", seen)
	}
	if storms.Operations() >= 20_000 && witnesses == 0 {
		t.Error("no side table but the machine's own was looked at")
	}
	if *stormPairs {
		fmt.Printf("%v\ninquests: %+v\n", together, seen)
	}
}

// storm is one random run of TestEverythingTogether.
type storm struct {
	*testing.T
	walks *coretest.Walks
	seed  uint64
	r     *rand.Rand
	d     *coretest.Driver
	calm  calm
	log   []string
	made  int // counter for unique names, ids and bodies

	plain     *core.Machine // a state machine for comparison, without the extra side table or without tracing
	witnesses int           // number of messages whose witness rows were checked
	extended  bool          // the state machine has the extra side table
}

func newStorm(t *testing.T, seed uint64) *storm {
	x := &storm{T: t, walks: storms, seed: seed, r: rand.New(rand.NewPCG(seed, 2))}
	make := pick(x, core.New, core.NewFrugal, core.NewNarrow)
	x.d = coretest.NewOf(x, make)
	x.d.Audit = (*core.Machine).Audit
	switch x.one(8) {
	case 0, 1:
		x.witnessed(make)
	case 2, 3:
		x.plain = core.Untraced(make)(1)
		x.alike(nil) // the entry that raised the level
	}
	watchEvents(x, x.d)
	x.calm = calm{
		t:       x,
		d:       x.d,
		taken:   map[published]int64{},
		records: map[message.Loc]taken{},
		entered: map[published]message.Loc{},
		seen:    &inquests{},
	}
	return x
}

// witnessed gives the machines one more side table.
func (x *storm) witnessed(make func(uint64) *core.Machine) {
	x.plain, x.d = make(1), coretest.NewOf(x, core.Witnessed(make))
	x.extended = true
	x.alike(nil) // the entry that raised the level
	x.d.Audit = func(m *core.Machine) error {
		n, err := core.AuditWitnesses(m)
		x.witnesses += n
		return errors.Join(err, m.Audit())
	}
}

// alike checks that the comparison state machine produces the same client-visible effects for the
// current entry.
func (x *storm) alike(effects []core.Effect) []core.Effect {
	if x.plain == nil {
		return effects
	}
	fx := core.Effects{}
	if err := x.plain.Apply(x.d.Index, x.d.Data, &fx); err != nil {
		x.Fatal(err)
	}
	if plain, all := seenByClients(fx.List), seenByClients(effects); !reflect.DeepEqual(plain, all) {
		x.Fatalf("entry %d: the effects are\n%+v and on the plain machine\n%+v", x.d.Index, all, plain)
	}
	return effects
}

// seenByClients returns the effects without their trace steps.
func seenByClients(effects []core.Effect) (seen []core.Effect) {
	for _, e := range effects {
		if e.Kind == core.EffectPublished {
			continue
		}
		if e.Extra != nil {
			extra := *e.Extra
			if e.Extra, extra.Step = &extra, nil; reflect.DeepEqual(extra, core.Extra{}) {
				e.Extra = nil
			}
		}
		seen = append(seen, e)
	}
	return seen
}

func (x *storm) source() *rand.Rand { return x.r }

// Fatalf fails the test with the last steps and the command line that repeats the run.
func (x *storm) Fatalf(format string, args ...any) {
	x.Helper()
	x.T.Fatalf("%s\n%s\n%s", strings.Join(x.log[max(0, len(x.log)-60):], "\n"), fmt.Sprintf(format, args...), x.walks.Again(x.seed))
}

// Fatal is Fatalf for coretest.
func (x *storm) Fatal(args ...any) {
	x.Helper()
	x.Fatalf("%s", fmt.Sprint(args...))
}

func (x *storm) run(steps int) {
	x.storm(steps)
	changePlaces(x.d)
}

func (x *storm) storm(steps int) {
	x.control(&entry.NodeUp{Node: 1, Nonce: 7}, &entry.NodeUp{Node: 2, Nonce: 7}, &entry.VhostCreate{ID: "v1", Name: "/"})
	x.entry(1, &entry.Attach{Vhost: "/", User: "u"})
	ref := entry.Ref{Session: 1, Epoch: 1, Channel: 3}
	for range 6 {
		x.entry(1, &entry.ChannelClose{Ref: ref}, &entry.ChannelOpen{Ref: ref}, x.declareQueue(ref), x.declareExchange(ref))
		x.entry(1, &entry.ChannelClose{Ref: ref}, &entry.ChannelOpen{Ref: ref}, x.deadLettering(ref, x.queue()))
	}
	for range 2 {
		x.entry(1, &entry.ChannelClose{Ref: ref}, &entry.ChannelOpen{Ref: ref}, x.sink(ref))
	}
	for range steps {
		x.step()
	}
}

func (x *storm) one(n int) int { return x.r.IntN(n) }

func (x *storm) coin(n int) bool { return x.r.IntN(n) == 0 }

func (x *storm) fresh(prefix string) string {
	x.made++
	return fmt.Sprint(prefix, x.made)
}

func (x *storm) control(cmds ...entry.Command) { x.entry(0, cmds...) }

// entry applies a node's commands as one entry, followed by any due work. Node 0 means control
// commands.
func (x *storm) entry(node uint64, cmds ...entry.Command) {
	for _, c := range cmds {
		if a, ok := c.(*entry.Attach); ok {
			a.Connection = "client -> node" // a name of this form enables channel events
		}
		x.log = append(x.log, fmt.Sprintf("%d: node %d %T %+v", x.d.Stamp, node, c, c))
	}
	x.calm.before(node, cmds)
	var effects []core.Effect
	switch class, _ := x.d.Machine.Relaxes(); {
	case node == 0:
		effects = x.d.Control(cmds...)
	case class && x.d.Index%4 > 0:
		effects = x.d.Relaxed(node, cmds...)
	default:
		effects = x.d.Batch(node, cmds...)
	}
	for i := range effects {
		x.log = append(x.log, "    "+coretest.Format(&effects[i]))
	}
	x.calm.after(x.alike(effects))
	x.letters()
	x.ticks()
}

// letters plays the leader's node, which reads the records of dead letters.
func (x *storm) letters() {
	for cmds := x.d.Letters(1); len(cmds) > 0 && !x.coin(8); cmds = x.d.Letters(1) {
		x.log = append(x.log, fmt.Sprintf("%d: %T %+v", x.d.Stamp, cmds[0], cmds[0]))
		x.calm.before(0, cmds)
		x.calm.after(x.alike(x.d.Control(cmds...)))
	}
}

// ticks applies the due Ticks, but sometimes stops early, like a slow leader.
func (x *storm) ticks() {
	for due := x.d.Machine.NextDeadline(); due != 0 && due <= x.d.Stamp && !x.coin(8); due = x.d.Machine.NextDeadline() {
		if x.coin(20) {
			x.restart()
		}
		x.log = append(x.log, fmt.Sprintf("%d: tick", x.d.Stamp))
		x.calm.before(0, []entry.Command{&entry.Tick{}})
		x.calm.after(x.alike(x.d.Control(&entry.Tick{})))
	}
}

func (x *storm) wait() {
	end := x.d.Stamp + pick(x, int64(1), 10, 20, 50, 300, 1000, 6000, 31_000, 61_000, 700_000)
	for x.d.Stamp < end {
		at := end
		if due := x.d.Machine.NextDeadline(); due != 0 && !x.coin(10) { // otherwise simulate a late Tick
			at = max(x.d.Stamp, min(end, due))
		}
		if at == x.d.Stamp {
			at = x.d.Stamp + 1
		}
		x.d.Stamp = at
		x.ticks()
	}
}

func (x *storm) restart() {
	if x.coin(3) {
		x.d.CheckpointSome(x.d.Machine.Changed() >> (len(x.log) % 3)) // all, half or a quarter
		return
	}
	x.log = append(x.log, "restart")
	x.d.Restart()
}

// step performs one random action.
func (x *storm) step() {
	if x.seed%2 == 0 && len(x.log)%3 == 0 {
		x.d.Checkpoint() // packs rows, which the replica never does
	}
	if x.walks == alarmedStorms && x.coin(20) {
		incarnation, _, _ := x.d.Machine.Incarnation(1)
		x.control(&entry.NodeAlarm{Node: 1, Incarnation: incarnation, Alarms: pick(x, uint8(0), 1, 1, 3)})
	}
	type step struct {
		weight int
		do     func()
	}
	steps := []step{
		{4, x.attach},
		{3, x.leave},
		{6, x.wait},
		{3, x.restart},
		{1, x.node},
		{1, x.leader},
		{1, x.relax},
		{1, x.vhost},
		{4, x.policy},
		{1, x.fence},
		{1, x.stale},
		{3, x.resume},
		{6, x.reject},
		{4, x.repair},
		{12, x.topology},
		{80, x.client},
	}
	all := 0
	for _, s := range steps {
		all += s.weight
	}
	n := x.one(all)
	for _, s := range steps {
		n -= s.weight
		if n < 0 {
			s.do()
			return
		}
	}
}

// sessions returns all sessions, or only the attached ones.
func (x *storm) sessions(attached bool) []core.SessionInfo {
	var all []core.SessionInfo
	for _, v := range x.d.Machine.Vhosts() {
		all = append(all, coretest.Sessions(&x.d.Machine.View, v.Name)...)
	}
	return slices.DeleteFunc(all, func(s core.SessionInfo) bool { return attached && s.Node == 0 })
}

// client has one client do something on an open channel of its own.
func (x *storm) client() {
	all := x.sessions(true)
	if len(all) == 0 {
		x.attach()
		return
	}
	s := pick(x, all...)
	ref := entry.Ref{Session: s.ID, Epoch: s.Epoch, Channel: uint16(1 + x.one(2))}
	look, failed := core.LookAt(x.d.Machine, s.ID, ref.Channel)
	switch {
	case failed:
		x.entry(s.Node, &entry.Detach{Ref: ref})
		return
	case look.There && look.Dead:
		x.entry(s.Node, &entry.ChannelClose{Ref: ref, Reply: x.coin(2)}, &entry.ChannelOpen{Ref: ref})
		return
	case !look.There:
		x.entry(s.Node, &entry.ChannelOpen{Ref: ref})
		return
	}
	cmds := x.command(ref, &look)
	for x.coin(4) { // several in one batch
		cmds = append(cmds, x.command(ref, &look)...)
	}
	x.entry(s.Node, cmds...)
}

// topology has a client change exchanges, queues or bindings.
func (x *storm) topology() {
	all := x.sessions(true)
	if len(all) == 0 {
		return
	}
	s := pick(x, all...)
	ref := entry.Ref{Session: s.ID, Epoch: s.Epoch, Channel: 3}
	x.entry(s.Node, &entry.ChannelClose{Ref: ref, Reply: true}, &entry.ChannelOpen{Ref: ref}, x.change(ref))
}
