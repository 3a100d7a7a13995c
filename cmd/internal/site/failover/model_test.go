package failover

import (
	"flag"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/core/entry"
)

var long = flag.Bool("long", false, "run the model checks and the simulation at full size")

// The model has no clock and no messages. Instead it keeps the history of every log, register and
// record, and lets a leader decide from any combination of past values, with any timer expired or
// not. That covers deposed leaders, lagging nodes, late proposals and late writes.
//
// Clients are implicit. While a group's guard counter is even, confirms do not wait for the
// standby, so the group is assumed to have confirmed a message. That message is lost if the standby
// was promoted without the entry that next raises the counter.

// Cluster 0 is the first primary, 1 its standby, and 2 is cluster 0 after it has rejoined.
var names = [...]string{"A", "B", "C"}

const (
	modelGroups = 2
	logLength   = 5 // guards in a group's log
)

// history is a list of interned values.
type history string

type table[T comparable] struct {
	values []T
	ids    map[T]int
}

func (t *table[T]) add(h history, v T) history {
	id, ok := t.ids[v]
	if !ok {
		if t.ids == nil {
			t.ids = map[T]int{}
		}
		id = len(t.values)
		t.ids[v] = len(t.values)
		t.values = append(t.values, v)
	}
	return h + history([]byte{byte(id >> 8), byte(id)})
}

func (h history) len() int                { return len(h) / 2 }
func (h history) tail() history           { return h[max(len(h)-2, 0):] }
func (t *table[T]) at(h history, i int) T { return t.values[int(h[2*i])<<8|int(h[2*i+1])] }
func (t *table[T]) last(h history) T      { return t.at(h, h.len()-1) }

func (t *table[T]) all(h history) (list []T) {
	for i := range h.len() {
		list = append(list, t.at(h, i))
	}
	return list
}

type modelCluster struct {
	exists, standby bool
	stopped, fenced bool
	handedOver      bool                 // its standby was promoted by a switchover
	guards          [modelGroups]history // the cluster's own guards, beginning with the zero Guard
	replayed        [modelGroups]uint8   // the last guard of its primary that it has, by index
	states          history
}

type world struct {
	clusters [len(names)]modelCluster
	records  history
	restored bool
}

// rules is the code under test, or a weakened variant of it.
type rules struct {
	decide       func(*Site, *Node, Time) Action
	over         func(g, o entry.Guard) bool
	restore      bool // the witness may be restored from a backup
	privateBeats bool // beats do not carry the record
	unheld       bool // deliveries do not wait for the standby
}

var realRules = rules{decide: Decide, over: entry.Guard.Over}

// scope limits the states that the model checker explores.
type scope struct {
	name               string
	guard, seq         uint64 // the highest guard and sequence number in the search
	settings           uint64 // the highest revision: operators pause, resume, disable and enable
	switchover, rejoin bool
	again              bool // the search begins after a first protection and exposure
	lossOnly           bool // outages are not searched for
}

type model struct {
	rules
	scope
	guards  table[entry.Guard]
	states  table[State]
	records table[Record]
	actions map[modelView][]Action
	revived map[world]bool
}

// modelView is everything that a cluster's decisions can depend on.
type modelView struct {
	index           int
	standby         bool
	guards          [modelGroups]history
	states, records history
	peer            string // the other site's possible notes
}

const modelNow = time.Hour

func (m *model) start() (w world) {
	record := Record{Pair: "pair", Seq: 1, Active: names[0]}
	if m.again {
		record.Guard = 2
	}
	state := State{Settings: Settings{Revision: 1, Pair: "pair", Enabled: true}, Seen: record}
	w.clusters[0], w.clusters[1] = m.newCluster(state, false), m.newCluster(state, true)
	w.records = m.records.add("", record)
	for g := 0; m.again && g < modelGroups; g++ {
		guards := &w.clusters[0].guards[g]
		*guards = m.guards.add(m.guards.add(*guards, entry.Guard{Number: 1, Standby: names[1]}), entry.Guard{Number: 2})
		w.clusters[1].replayed[g] = 2
	}
	return w
}

func (m *model) newCluster(state State, standby bool) modelCluster {
	none := m.guards.add("", entry.Guard{})
	return modelCluster{exists: true, standby: standby, guards: [modelGroups]history{none, none}, states: m.states.add("", state)}
}

// seenGuards returns the guards (entries that set whether confirms wait for the standby) that
// cluster i has applied: its own, or its primary's.
func (w *world) seenGuards(i int) (guards [modelGroups]history) {
	c := &w.clusters[i]
	if !c.standby {
		return c.guards
	}
	for g, n := range c.replayed {
		guards[g] = w.clusters[i-1].guards[g][:2*(n+1)]
	}
	return guards
}

func (m *model) site(w *world, i int) Site {
	c := &w.clusters[i]
	s := Site{
		Cluster: names[i], Standby: c.standby, Generation: uint64(i), State: m.states.last(c.states),
		Stopped: c.stopped, Fenced: c.fenced, Complete: true, Term: 1, Led: modelNow, Proven: modelNow, OnLoss: 4 * time.Second,
	}
	if i > 0 {
		s.Source = names[i-1]
	}
	if c.standby {
		s.Generation--
	}
	for _, h := range w.seenGuards(i) {
		s.Guards = append(s.Guards, m.guards.last(h))
	}
	return s
}

// notes returns every failover message that the other site's leader may have sent to cluster i.
func (m *model) notes(w *world, i int) (notes []Note) {
	add := func(n Note) {
		if !slices.Contains(notes, n) {
			notes = append(notes, n)
		}
	}
	if w.clusters[i].standby {
		for _, st := range m.states.all(w.clusters[i-1].states) {
			add(Note{Settings: st.Settings, Stranded: true})
		}
		return notes
	}
	add(Note{})
	if i+1 == len(names) || !w.clusters[i+1].exists {
		return notes
	}
	peer := &w.clusters[i+1]
	for _, st := range m.states.all(peer.states) {
		add(Note{Cluster: names[i+1], Waiver: st.Waiver})
	}
	data := m.guards.all(w.clusters[i].guards[1])[:peer.replayed[1]+1]
	for _, g := range m.guards.all(w.clusters[i].guards[0])[:peer.replayed[0]+1] {
		if g.Holds() && slices.Contains(data, g) {
			add(Note{Cluster: names[i+1], Replayed: g.Number})
		}
	}
	return notes
}

// timers lists the states of a leader's timers: none has expired, the lease is old, the other site
// is unreachable, and the witness is unreachable too.
var timers = []Node{
	{Leads: 1, Changed: 1, Contact: modelNow, Heard: modelNow, Granted: modelNow, Lease: modelNow},
	{Leads: 1, Changed: 1, Contact: modelNow, Heard: modelNow, Granted: modelNow},
	{Leads: 1, Changed: 1, Contact: modelNow},
	{Leads: 1, Changed: 1},
}

// possible returns every action that a present or former leader of cluster i may decide on.
func (m *model) possible(w *world, i int) []Action {
	c, notes := &w.clusters[i], m.notes(w, i)
	var peer []byte
	for _, n := range notes {
		peer = append(peer, byte(len(n.Cluster)), byte(n.Waiver), byte(n.Replayed), byte(n.Settings.Revision))
		peer = append(peer, m.states.add("", State{Settings: n.Settings})...)
	}
	// A fenced cluster's deposed leaders do not know of the fence.
	view := modelView{i, c.standby, w.seenGuards(i), c.states, w.records, string(peer)}
	if list, ok := m.actions[view]; ok {
		return list
	}
	var list []Action
	s := m.site(w, i)
	s.Stopped, s.Fenced = false, false
	for _, s.Guards[0] = range m.guards.all(view.guards[0]) {
		for _, s.Guards[1] = range m.guards.all(view.guards[1]) {
			for _, s.State = range m.states.all(c.states) {
				list = m.decideAll(list, &s, m.records.all(w.records), notes)
			}
		}
	}
	m.actions[view] = list
	return list
}

func (m *model) decideAll(list []Action, s *Site, records []Record, notes []Note) []Action {
	var n Node
	for _, r := range records {
		if r.Seq < s.State.Seen.Seq {
			continue
		}
		for i := range notes {
			for t := range timers {
				n = timers[t]
				n.Known = r
				n.Peer = notes[i]
				n.PeerAt = modelNow
				n.Offered = notes[i].Settings
				if n.Peer.Cluster != "" {
					n.Steady = 1
				}
				if a := m.decide(s, &n, modelNow); a.Kind != Wait && !slices.Contains(list, a) {
					list = append(list, a)
				}
			}
		}
	}
	return list
}

// apply carries out an action of cluster i. An action that commits an entry in several groups (a
// guard) takes effect in group g alone.
func (m *model) apply(w world, i int, a Action, g int) world {
	c := &w.clusters[i]
	switch a.Kind {
	case Save:
		if a.State.Revision == m.states.last(c.states).Revision+1 {
			c.states = m.states.add(c.states, a.State)
		}
	case Write:
		if a.Record.Seq == m.records.last(w.records).Seq+1 {
			w.records = m.records.add(w.records, a.Record)
		}
	case GuardData, GuardAll:
		if (g > 0 || a.Kind == GuardAll) && !c.fenced && m.over(a.Guard, m.guards.last(c.guards[g])) {
			c.guards[g] = m.guards.add(c.guards[g], a.Guard)
		}
	case FenceSelf:
		c.stopped, c.fenced = true, true
	case PromoteSelf:
		c.standby = false
	}
	return w
}

// next calls visit for every state that the model can reach from w in one step.
func (m *model) next(w world, visit func(next world, i int, step any)) {
	for i, c := range w.clusters {
		if !c.exists {
			continue
		}
		for _, a := range m.possible(&w, i) {
			beyondBounds := a.Guard.Number > m.guard || (a.Kind == Write && a.Record.Seq > m.seq)
			logFull := a.Guard.Number > 0 && max(c.guards[0].len(), c.guards[1].len()) > logLength
			if beyondBounds || logFull || (a.Kind == Save && c.fenced) {
				continue
			}
			visit(m.apply(w, i, a, 1), i, a)
			if a.Kind == GuardAll {
				visit(m.apply(w, i, a, 0), i, a)
			}
		}
		if c.standby {
			m.nextOfStandby(w, i, visit)
		} else if !c.stopped {
			m.nextOfOperator(w, i, visit)
		}
	}
	if m.rejoin && w.clusters[0].fenced && m.records.last(w.records).Generation == 1 && !w.clusters[1].standby && !w.clusters[2].exists {
		// Nothing that the first primary has decided can take effect any more, so its past is dropped.
		x := w
		x.clusters[0] = modelCluster{handedOver: true}
		x.clusters[1].states, x.clusters[1].replayed, x.records = w.clusters[1].states.tail(), [modelGroups]uint8{}, w.records.tail()
		x.clusters[2] = m.newCluster(State{Settings: m.states.last(w.clusters[1].states).Settings}, true)
		visit(x, 2, "rejoins")
	}
	if n := w.records.len() - 2; m.restore && !w.restored && n > 0 {
		x := w
		x.restored, x.records = true, m.records.add(w.records, m.records.at(w.records, n))
		visit(x, 0, "sees the witness restored")
	}
}

func (m *model) nextOfStandby(w world, i int, visit func(world, int, any)) {
	caughtUp := true
	for g, n := range w.clusters[i].replayed {
		if int(n) < w.clusters[i-1].guards[g].len()-1 {
			x := w
			x.clusters[i].replayed[g]++
			caughtUp = false
			visit(x, i, [...]string{"replays the system group", "replays the data group"}[g])
		}
	}
	if m.switchover && caughtUp {
		w.clusters[i].standby = false
		p := &w.clusters[i-1]
		p.stopped = true
		p.fenced = true
		p.handedOver = true
		visit(w, i, "takes over by a switchover")
	}
}

func (m *model) nextOfOperator(w world, i int, visit func(world, int, any)) {
	s := m.site(&w, i)
	if s.State.Settings.Revision >= m.settings {
		return
	}
	for _, change := range []func(*Settings){
		func(set *Settings) { set.Paused = !set.Paused },
		func(set *Settings) { set.Enabled = !set.Enabled },
	} {
		a := save(&s, func(st *State) {
			st.Settings.Revision++
			change(&st.Settings)
		})
		visit(m.apply(w, i, a, 0), i, a)
	}
}

// lost reports whether a promoted cluster lacks a message that its former primary has confirmed.
func (m *model) lost(w *world) bool {
	for i := 1; i < len(names); i++ {
		c, p := &w.clusters[i], &w.clusters[i-1]
		if !c.exists || c.standby || p.handedOver {
			continue
		}
		for g, n := range c.replayed {
			if slices.ContainsFunc(m.guards.all(p.guards[g])[n:], func(g entry.Guard) bool { return !g.Holds() }) {
				return true
			}
		}
	}
	return false
}

// check searches all reachable states. It returns their number, and the first violation with the
// steps that lead to it.
func check(r rules, s scope) (states int, violation string) {
	m := &model{rules: r, scope: s, actions: map[modelView][]Action{}, revived: map[world]bool{}}
	queue := []world{m.start()}
	parent := map[world]int32{queue[0]: -1}
	for at := 0; at < len(queue); at++ {
		w := queue[at]
		if m.lost(&w) {
			violation = "a confirmed message is lost"
		} else if !s.lossOnly {
			violation = m.stuck(w)
		}
		if violation != "" {
			return at, violation + " after:\n" + m.trace(queue, parent, w)
		}
		m.next(w, func(x world, _ int, _ any) {
			if x == w {
				return
			}
			if _, seen := parent[x]; !seen {
				parent[x], queue = int32(at), append(queue, x)
			}
		})
	}
	return len(queue), ""
}

// String prints an action, with only the fields that its kind uses.
func (a Action) String() string {
	switch a.Kind {
	case Save:
		return fmt.Sprintf("saves %+v", a.State)
	case Write:
		return fmt.Sprintf("writes %+v", a.Record)
	case GuardData, GuardAll:
		return fmt.Sprintf("commits %+v in a group", a.Guard)
	case FenceSelf:
		return "fences itself"
	}
	return "promotes itself"
}

func (m *model) trace(queue []world, parent map[world]int32, w world) string {
	var lines []string
	for ; parent[w] >= 0; w = queue[parent[w]] {
		line := ""
		m.next(queue[parent[w]], func(x world, i int, step any) {
			if x == w {
				line = fmt.Sprintf("%s %v", names[i], step)
			}
		})
		lines = append(lines, line)
	}
	slices.Reverse(lines)
	return strings.Join(lines, "\n")
}

func scopes() []scope {
	if *long {
		return []scope{
			{name: "failover", guard: 3, seq: 4},
			{name: "waivers", guard: 4, seq: 3},
			{name: "second protection", guard: 5, seq: 3, again: true},
			{name: "operators", guard: 2, seq: 3, settings: 3},
			{name: "switchover and rejoin", guard: 2, seq: 5, switchover: true, rejoin: true},
		}
	}
	return []scope{
		{name: "failover", guard: 3, seq: 3},
		{name: "operators", guard: 2, seq: 3, settings: 2},
		{name: "switchover and rejoin", guard: 1, seq: 5, switchover: true, rejoin: true},
	}
}

func TestNoReachableStateLosesAMessageOrNeedsAllThreeParties(t *testing.T) {
	for _, s := range scopes() {
		t.Run(s.name, func(t *testing.T) {
			states, violation := check(realRules, s)
			t.Logf("%d states", states)
			if violation != "" {
				t.Fatal(violation)
			}
		})
	}
}
