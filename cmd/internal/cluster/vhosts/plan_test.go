package vhosts

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
)

const dataGroups = 2

// world has the state machines of a system group and its data groups. Applied commands are durable,
// so a crash is modelled by skipping the rest of a sequence of steps.
type world struct {
	t        testing.TB
	machines [1 + dataGroups]*core.Machine
	index    uint64
	done     []Step // every step that was applied
}

func newWorld(t testing.TB) *world {
	w := &world{t: t}
	for g := range w.machines {
		w.machines[g] = core.New(uint64(g))
	}
	return w
}

func (w *world) apply(s Step) {
	w.t.Helper()
	w.index++
	data := entry.AppendBatch(entry.AppendHeader(nil, int64(w.index)), 0, 0, 0, entry.Append(nil, s.Command))
	if err := w.machines[s.Group].Apply(w.index, data, &core.Effects{}); err != nil {
		w.t.Fatal(err)
	}
	w.done = append(w.done, s)
}

func (w *world) plan() []Step {
	held := map[uint64][]core.HeldVhost{}
	for g := uint64(1); g <= dataGroups; g++ {
		held[g] = w.machines[g].HeldVhosts()
	}
	return Plan(0, w.machines[0].RegisteredVhosts(), held)
}

// settle plans and applies commands until the groups agree on the vhosts.
func (w *world) settle() {
	w.t.Helper()
	for range 10 {
		plan := w.plan()
		if len(plan) == 0 {
			return
		}
		for _, s := range plan {
			w.apply(s)
		}
	}
	w.t.Fatalf("plans do not come to an end: %+v", w.plan())
}

// agreed fails unless the data groups hold exactly the vhosts that the system group has registered.
func (w *world) agreed(what string) string {
	w.t.Helper()
	var registered, held []string
	for _, v := range w.machines[0].RegisteredVhosts() {
		if !v.Deleted {
			for _, group := range v.Groups() {
				registered = append(registered, describe(group, Held(v)))
			}
		}
	}
	for g := range uint64(dataGroups) {
		for _, h := range w.machines[g+1].HeldVhosts() {
			held = append(held, describe(g+1, h))
		}
	}
	slices.Sort(registered)
	slices.Sort(held)
	if !slices.Equal(registered, held) {
		w.t.Fatalf("%s: registered %v, held %v", what, registered, held)
	}
	return strings.Join(held, " ")
}

func describe(group uint64, h core.HeldVhost) string {
	text := fmt.Sprintf("%d {%s %s %s}", group, h.ID, h.Name, h.QueueType)
	if h.Fragments != "" {
		text += fmt.Sprint(h.Fragments.Groups())
	}
	return text
}

func TestAllFragmentsAreCreatedFoundAndDeleted(t *testing.T) {
	fragments := entry.FragmentsIn(2, 1)
	for name, only := range map[string]Step{
		"registered": {0, &entry.FragmentedPut{VhostPut: entry.VhostPut{ID: "id", Name: "a", Group: 2}, Fragments: fragments}},
		"held":       {1, &entry.FragmentCreate{VhostCreate: entry.VhostCreate{ID: "id", Name: "a"}, Fragments: fragments}},
	} {
		w := newWorld(t)
		w.apply(only)
		w.settle()
		if v, _ := w.machines[0].RegisteredVhost("a"); w.agreed(name) != "1 {id a }[2 1] 2 {id a }[2 1]" || v.Group != 2 {
			t.Errorf("only %s: %s, %+v", name, w.agreed(name), v)
		}
		w.apply(Step{0, &entry.VhostBury{ID: "id"}})
		w.settle()
		if w.agreed(name) != "" {
			t.Errorf("left after the deletion: %s", w.agreed(name))
		}
	}
}

// life lists the steps of a node that creates and deletes vhosts. The vhost "a" is deleted and
// created again.
var life = []Step{
	{0, &entry.VhostPut{ID: "a1", Name: "a", Groups: dataGroups}},
	{1, &entry.VhostCreate{ID: "a1", Name: "a"}},
	{0, &entry.VhostPut{ID: "b1", Name: "b", Groups: dataGroups, QueueType: "quorum"}},
	{2, &entry.VhostCreate{ID: "b1", Name: "b", QueueType: "quorum"}},
	{0, &entry.VhostBury{ID: "a1"}},
	{1, &entry.VhostDelete{ID: "a1"}},
	{0, &entry.VhostPut{ID: "a2", Name: "a", Groups: dataGroups}},
	{1, &entry.VhostCreate{ID: "a2", Name: "a"}},
	{0, &entry.VhostPut{ID: "x", Name: "b", Groups: dataGroups}}, // changes the queue type
	{2, &entry.VhostCreate{ID: "b1", Name: "b"}},
	{0, &entry.VhostBury{ID: "b1"}},
	{2, &entry.VhostDelete{ID: "b1"}},
}

// after returns the vhosts that must exist once the first n steps of the test's sequence of
// creations and deletions (life) have begun.
func after(n int) string {
	switch {
	case n == 0:
		return ""
	case n < 3:
		return "1 {a1 a }"
	case n < 5:
		return "1 {a1 a } 2 {b1 b quorum}"
	case n < 7:
		return "2 {b1 b quorum}"
	case n < 9:
		return "1 {a2 a } 2 {b1 b quorum}"
	case n < 11:
		return "1 {a2 a } 2 {b1 b }"
	}
	return "1 {a2 a }"
}

func TestPlansRepairACrashAtEveryPoint(t *testing.T) {
	for n := range len(life) + 1 {
		w := newWorld(t)
		for _, s := range life[:n] {
			w.apply(s)
		}
		w.settle()
		if got := w.agreed(fmt.Sprintf("crash after %d steps", n)); got != after(n) {
			t.Errorf("crash after %d steps: %s, want %s", n, got, after(n))
		}
	}
}

func TestPlansRepairACrashDuringARepair(t *testing.T) {
	for n := range len(life) + 1 {
		for done := 0; ; done++ {
			w := newWorld(t)
			for _, s := range life[:n] {
				w.apply(s)
			}
			plan := w.plan()
			for _, s := range plan[:min(done, len(plan))] {
				w.apply(s)
			}
			w.settle()
			if got := w.agreed("crash while reconciling"); got != after(n) {
				t.Errorf("crash after %d steps and %d of the plan: %s, want %s", n, done, got, after(n))
			}
			if done >= len(plan) {
				break
			}
		}
	}
}

func TestCommandsThatComeLateAndTwiceChangeNothing(t *testing.T) {
	for n := range len(life) + 1 {
		w := newWorld(t)
		for _, s := range life[:n] {
			w.apply(s)
		}
		for _, s := range slices.Clone(w.done) {
			if s.Group != 0 { // the system group's commands are applied exactly once
				w.apply(s)
				w.settle()
			}
		}
		w.settle()
		if got := w.agreed("late"); got != after(n) {
			t.Errorf("after %d steps and all again: %s, want %s", n, got, after(n))
		}
	}
}

func TestAVhostThatTheSystemGroupLostIsRegisteredAgain(t *testing.T) {
	w := newWorld(t)
	for _, s := range []Step{
		{1, &entry.VhostCreate{ID: "lost", Name: "a"}},
		{2, &entry.VhostCreate{ID: "other", Name: "a"}}, // created by a node that did not know the first vhost "a"
		{0, &entry.VhostPut{ID: "b", Name: "b", Group: 2}},
		{0, &entry.VhostBury{ID: "b"}},
		{2, &entry.VhostCreate{ID: "b", Name: "b"}},
	} {
		w.apply(s)
	}
	w.settle()
	if got, want := w.agreed("lost"), "1 {lost a } 2 {other a (other) }"; got != want {
		t.Errorf("%s, want %s", got, want)
	}
}

func TestNoStepIsAboutAGroupWhoseStateIsNotKnown(t *testing.T) {
	w := newWorld(t)
	w.apply(Step{0, &entry.VhostPut{ID: "a", Name: "a", Group: 2}})
	known := w.machines[0].RegisteredVhosts()
	if plan := Plan(0, known, map[uint64][]core.HeldVhost{1: nil}); len(plan) != 0 {
		t.Errorf("plan %+v", plan)
	}
	if plan := Plan(0, known, map[uint64][]core.HeldVhost{2: nil}); len(plan) != 1 || plan[0].Group != 2 {
		t.Errorf("plan %+v", plan)
	}
}

// Two nodes that plan from outdated states, and apply only parts of their plans, still converge.
func TestOutdatedPlansConverge(t *testing.T) {
	for seed := range uint64(300) {
		r := rand.New(rand.NewPCG(seed, 1))
		w := newWorld(t)
		made := 0
		var old []Step
		for range 60 {
			switch r.IntN(5) {
			case 0:
				made++
				w.apply(Step{0, &entry.VhostPut{ID: fmt.Sprint("v", made), Name: fmt.Sprint("n", r.IntN(4)), Groups: dataGroups}})
			case 1:
				w.apply(Step{0, &entry.VhostBury{ID: fmt.Sprint("v", 1+r.IntN(made+1))}})
			case 2:
				old = append(old, w.plan()...)
			default:
				if len(old) > 0 {
					w.apply(old[r.IntN(len(old))])
				}
			}
		}
		w.settle()
		w.agreed(fmt.Sprint("seed ", seed))
		if t.Failed() {
			return
		}
	}
}

func TestAVhostThatHasMovedIsNeverCreatedEmpty(t *testing.T) {
	unrecorded := core.RegisteredVhost{ID: "v", Name: "shop", Group: 1}
	if plan := Plan(0, []core.RegisteredVhost{unrecorded}, map[uint64][]core.HeldVhost{1: nil, 2: {Held(unrecorded)}}); len(plan) > 0 {
		t.Errorf("the plan for a vhost that is in another group is %+v", plan)
	}
	moved := unrecorded
	moved.Relocation.Record = "{}"
	if plan := Plan(0, []core.RegisteredVhost{moved}, map[uint64][]core.HeldVhost{1: nil}); len(plan) > 0 {
		t.Errorf("the plan for a moved vhost without a copy is %+v", plan)
	}
	if plan := Plan(0, []core.RegisteredVhost{moved}, map[uint64][]core.HeldVhost{1: {{ID: "v", Name: "former"}}}); len(plan) != 1 {
		t.Errorf("the plan for a moved vhost with an outdated name is %+v", plan)
	}
}
