package gate

import (
	"context"
	"math"
	"slices"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/internal/facts"
)

// summarized is a group that has applied entry 10, and whose state the test sets directly.
type summarized struct{ summary *core.Summary }

func (*summarized) Applied() (index, term uint64)         { return 10, 1 }
func (*summarized) View(f func(*core.View))               { f(&core.New(1).View) }
func (s *summarized) Feed() (bool, uint64, *core.Summary) { return true, 10, s.summary }

var testNow = time.Unix(1000, 0)

// gateWith returns a gate that is up for the standby "b", and the effects that it passes on. Session 1
// and stream 1 belong to the vhost "/", and session 2 and stream 2 to a vhost without a policy.
func gateWith(policies ...core.Confirm) (*group, *[]core.Effect) {
	var passed []core.Effect
	s := &summarized{&core.Summary{Link: core.Link{Confirms: entry.GateUp, ConfirmsFor: "b"}, Confirms: policies}}
	g := New(Options{
		Groups: map[uint64]Group{1: s}, System: s, Now: func() time.Time { return testNow },
		Dispatch: func(_ uint64, fx *core.Effects) { passed = append(passed, fx.List...) },
		Leads:    func(uint64) bool { return true },
		Cluster:  func() string { return "" },
	}).group(1)
	g.vhosts = map[uint64]string{1: "/", 2: "free"}
	g.owners = g.vhosts
	g.gate.Covered("b", systemGroup, 10)
	return g, &passed
}

var syncPolicy = core.Confirm{Vhost: "/", Mode: core.ConfirmSync, MaxLag: 1000, Degrade: 5000}

func (g *group) lagBy(d time.Duration) { g.samples = []sample{{10, testNow.Add(-d)}} }

func TestAVhostWaitsAccordingToItsPolicyAndTheStandbysLag(t *testing.T) {
	const async, bounded, strict, ms = core.ConfirmAsync, core.ConfirmBounded, core.ConfirmSync, time.Millisecond
	for _, c := range []struct {
		policy, want, others                                  core.ConfirmMode
		lag                                                   time.Duration
		standby, off, degraded, never, guarded, wasLate, news bool
	}{
		{policy: strict, want: strict},
		{policy: strict, standby: true, want: async},
		{policy: strict, off: true, never: true, want: async},
		{policy: strict, degraded: true, want: async},
		{policy: strict, degraded: true, never: true, want: strict},
		{policy: bounded, lag: 1000 * ms, want: async},
		{policy: bounded, lag: 1001 * ms, want: bounded},
		{policy: bounded, wasLate: true, lag: 501 * ms, want: bounded},
		{policy: bounded, guarded: true, lag: 800 * ms, want: async, others: strict},
		{policy: bounded, guarded: true, lag: 801 * ms, want: bounded, others: strict},
		{policy: bounded, guarded: true, news: true, want: strict, others: strict},
		{policy: bounded, news: true, want: async},
	} {
		g, _ := gateWith(core.Confirm{Vhost: "/", Mode: c.policy, MaxLag: 1000, Degrade: map[bool]int64{true: -1}[c.never]})
		switch {
		case c.standby:
			g.link.Role = core.RoleStandby
		case c.off:
			g.link.Confirms = entry.GateOff
		case c.degraded:
			g.link.Confirms = entry.GateDegraded
		case c.guarded:
			g.link.Guard.Number = 1
		}
		g.noteRelaxed(map[bool][]core.Confirm{false: g.confirms}[c.news])
		g.behind["/"] = c.wasLate
		g.lagBy(c.lag)
		g.set(testNow)
		if g.mode("/") != c.want || g.mode("free") != c.others || g.strict.Load() != (max(c.want, c.others) == strict) {
			t.Errorf("%+v: the modes are %v", c, g.modes)
		}
	}
}

func TestTheGateChangesOnlyForItsStatedReasons(t *testing.T) {
	const off, up, degraded, second = entry.GateOff, entry.GateUp, entry.GateDegraded, time.Second
	for _, c := range []struct {
		from, to                  entry.GateState
		lag, silence              time.Duration
		timeouts                  []int64 // of further vhosts
		guarded, standby, unknown bool
	}{
		{from: off, lag: second - 1, to: up},
		{from: off, lag: second, to: off},
		{from: off, silence: silentAfter, to: off},
		{from: off, standby: true, to: off},
		{from: off, unknown: true, to: off},
		{from: up, lag: 5 * second, timeouts: []int64{-1}, to: up},
		{from: up, lag: 5*second + 1, timeouts: []int64{9000}, to: degraded},
		{from: up, lag: 1, timeouts: []int64{0}, to: degraded},
		{from: up, lag: time.Hour, guarded: true, to: up},
		{from: degraded, lag: second - 1, to: up},
		{from: degraded, lag: second, to: degraded},
		{from: degraded, silence: silentAfter, to: degraded},
	} {
		g, _ := gateWith(syncPolicy)
		for _, timeout := range c.timeouts {
			g.confirms = append(g.confirms, core.Confirm{Vhost: "other", Degrade: timeout})
		}
		g.link.Confirms, g.unknown = c.from, c.unknown
		if c.guarded {
			g.link.Guard.Number = 1
		}
		if c.standby {
			g.link.Role = core.RoleStandby
		}
		g.gate.standbys["b"].heard = testNow.Add(-c.silence)
		g.lagBy(c.lag)
		var proposed, want []entry.GateState
		g.gate.o.Propose = func(_ uint64, cmd entry.Command) error {
			proposed = append(proposed, cmd.(*entry.LinkGate).State)
			return nil
		}
		for range 3 { // a proposal that is lost is repeated after a pause
			g.decide(testNow)
			g.decided.at = g.decided.at.Add(-proposalPause / 2)
		}
		if c.to != c.from {
			want = []entry.GateState{c.to, c.to}
		}
		if !slices.Equal(proposed, want) {
			t.Errorf("%+v: the gate proposes %v", c, proposed)
		}
	}
}

func TestTheFirstStandbyByNameThatHasCaughtUpIsChosen(t *testing.T) {
	for _, c := range []struct {
		positions map[string]uint64
		want      string
	}{{map[string]uint64{"a": 7}, ""}, {map[string]uint64{"a": 7, "z": 10}, "z"}, {map[string]uint64{"c": 8, "d": 10, "e": 10}, "c"}} {
		g, _ := gateWith(syncPolicy)
		for name, at := range c.positions {
			g.gate.Covered(name, 1, at)
		}
		g.samples = []sample{{8, testNow.Add(-time.Minute)}, {10, testNow}}
		for range 50 { // the standbys are in a map
			if got, ok := g.candidate(testNow); got != c.want || ok != (c.want != "") || g.gate.present("unknown", testNow) {
				t.Fatalf("%+v: the gate chooses %q", c, got)
			}
		}
	}
}

func TestAnEffectWaitsIfItPromisesSomethingThatTheStandbyLacks(t *testing.T) {
	for _, c := range []struct {
		effect          core.Effect
		bounded, strict bool // whether it waits in each mode
	}{
		{core.Effect{Session: 1, Kind: core.EffectConfirmed}, true, true},
		{core.Effect{Session: 1, Kind: core.EffectDelivered}, false, true},
		{core.Effect{Session: 1, Kind: core.EffectDelivered, Command: entry.KindEnd}, false, true},
		{core.Effect{Session: 1, Kind: core.EffectReply, Command: entry.KindTxCommit}, true, true},
		{core.Effect{Session: 1, Kind: core.EffectReply, Command: entry.KindConsume}, false, true},
		{core.Effect{Session: 1, Kind: core.EffectReply, Command: entry.KindEnd}, false, false},
		{core.Effect{Session: 1, Kind: core.EffectRefused, Exact: true}, false, true},
		{core.Effect{Session: 1, Kind: core.EffectAttached}, false, false},
		{core.Effect{Session: 1, Kind: core.EffectDetached}, false, false},
		{core.Effect{Session: 2, Kind: core.EffectConfirmed}, false, false},
		{core.Effect{Kind: core.EffectNode}, false, false},
	} {
		for mode, waits := range map[core.ConfirmMode]bool{core.ConfirmBounded: c.bounded, core.ConfirmSync: c.strict} {
			g, passed := gateWith(syncPolicy)
			g.modes["/"] = mode
			fx := core.Effects{List: []core.Effect{{Session: 1, Kind: core.EffectRefused}, c.effect}}
			g.gate.Dispatch(1, &fx)
			g.gate.Covered("b", 1, 9)
			held := len(*passed) < 2
			advanced := g.gate.Covered("b", 1, 10) && !g.gate.Covered("b", 1, 10)
			g.gate.Dispatch(1, &fx)
			g.gate.Dispatch(9, &fx) // a group without a gate
			if held != waits || !advanced || len(*passed) != 6 || len(g.held) > 0 {
				t.Errorf("in mode %v, %v is held: %v; in the end %d of 6 have passed", mode, c.effect.Kind, held, len(*passed))
			}
		}
	}
}

func TestAConfirmMergesOnlyWithARecentLastConfirmOfItsChannel(t *testing.T) {
	const confirm, nack = core.EffectConfirmed, core.EffectNacked
	for _, c := range []struct {
		held, behind int
		last, next   core.EffectKind
		merges       bool
	}{
		{mergeAbove + 1, mergeAbove / 2, confirm, confirm, true},
		{mergeAbove + 1, mergeAbove/2 + 1, confirm, confirm, false},
		{mergeAbove, 1, confirm, confirm, false},
		{mergeAbove + 1, 1, nack, confirm, false},
		{mergeAbove + 1, 1, confirm, nack, false},
	} {
		b := heldEffects{items: make([]item, c.held)}
		last := &b.items[c.held-c.behind]
		last.effect = core.Effect{Kind: c.last, Channel: 1}
		if b.merge(&core.Effect{Kind: c.next, Channel: 1, Exact: true}, position{}) {
			t.Errorf("%+v: a confirm of an exact session is merged", c)
		}
		if b.merge(&core.Effect{Kind: c.next, Channel: 1}, position{index: 7}) != c.merges || (last.at.index == 7) != c.merges {
			t.Errorf("%+v: the opposite holds", c)
		}
	}
}

func TestAStreamIsReadableUpToTheStandbysPosition(t *testing.T) {
	g, _ := gateWith(syncPolicy)
	keep := func(index uint64) {
		g.gate.Kept(1, index, []core.Kept{
			{Kind: core.KeptMessage + 1, Stream: 1}, // not a message
			{Kind: core.KeptMessage, Stream: 1, Offset: index}, {Kind: core.KeptMessage, Stream: 2},
		})
	}
	want := func(covered, limit uint64) {
		t.Helper()
		g.gate.Covered("b", 1, covered)
		if got := g.streams.limit(1); got != limit || g.streams.limit(2) != math.MaxUint64 {
			t.Errorf("with the standby at entry %d, the stream is readable below %d, want %d", covered, got, limit)
		}
	}
	keep(11)
	want(10, math.MaxUint64) // without a replica, the readers wait at another node
	g.fed = false
	keep(10)
	g.gate.Kept(9, 11, nil)
	want(10, math.MaxUint64)
	for i := range uint64(marksMax + 2) {
		keep(12 + i)
	}
	g.streams.add(3, "/", mark{at: position{index: 12}})
	want(10, 12)
	want(11, 12)
	want(12, 13)
	want(12+marksMax, 11+marksMax) // the last mark covers the later entries too
	clear(g.modes)
	g.release()
	want(0, math.MaxUint64)
}

func TestAQueryWaitsOnlyInASynchronousVhost(t *testing.T) {
	g, _ := gateWith(syncPolicy)
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	first := g.nextRelease("/", g.visible())
	if g.gate.Await(ended, 1, "/") == nil || g.gate.Await(ended, 1, "free") != nil || g.gate.Await(ended, 9, "/") != nil {
		t.Error("the wrong queries wait")
	}
	g.gate.Covered("b", 1, 10)
	select {
	case <-first:
	default:
		t.Error("the first query is not woken")
	}
	if err := g.gate.Await(ended, 1, "/"); err != nil {
		t.Error("a query waits although the standby has all entries")
	}
	g.g.(*summarized).summary = nil
	g.refresh()
	if g.gate.Await(ended, 1, "free") == nil {
		t.Error("a query does not wait although the policies and the standby are unknown")
	}
}

func TestEachNewPolicyThatAllowsLossWaitsForTheStandby(t *testing.T) {
	g, _ := gateWith()
	summary := g.g.(*summarized).summary
	summary.Link.Guard.Number = 1
	for _, policies := range [][]core.Confirm{nil, {{Vhost: "/", Mode: core.ConfirmBounded}, {Vhost: "free", Mode: core.ConfirmBounded}}} {
		summary.Confirms = policies
		g.refresh()
		if !g.gate.Wants(1) || g.mode("/") != core.ConfirmSync || g.mode("free") != core.ConfirmSync {
			t.Errorf("under automatic failover, the policies %+v give the modes %v", policies, g.modes)
		}
	}
}

func TestAHeldEffectDelaysOnlyItsOwnChannelUnlessTheSessionIsExact(t *testing.T) {
	g, passed := gateWith(syncPolicy)
	g.modes["/"] = core.ConfirmBounded
	g.gate.Dispatch(1, &core.Effects{List: []core.Effect{
		{Session: 1, Channel: 1, Kind: core.EffectConfirmed},
		{Session: 1, Channel: 1, Kind: core.EffectRefused},
		{Session: 1, Channel: 2, Kind: core.EffectRefused},
		{Session: 1, Channel: 3, Kind: core.EffectRefused, Exact: true},
	}})
	if len(*passed) != 1 || (*passed)[0].Channel != 2 {
		t.Errorf("these effects have passed: %+v", *passed)
	}
}

// A promotion counts as lossless only for the confirms since that time.
func TestAnyBreakRestartsTheTimeOfSynchronousReplication(t *testing.T) {
	facts.Table{
		"b b":          "map[/:2s other:2s]",
		"c":            "map[/:0s other:0s]",
		"c b":          "map[/:1s other:1s]",
		"b degraded":   "map[]",
		"degraded b b": "map[/:2s other:2s]",
	}.Check(t, func(situation string) string {
		g, _ := gateWith(syncPolicy, core.Confirm{Vhost: "other", Mode: core.ConfirmSync},
			core.Confirm{Vhost: "free", Mode: core.ConfirmBounded})
		now := testNow
		g.gate.o.Now = func() time.Time { return now }
		for word := range facts.Words(situation) {
			g.link.Confirms, g.link.ConfirmsFor = entry.GateUp, word
			if word == "degraded" {
				g.link.Confirms, g.link.ConfirmsFor = entry.GateDegraded, "b"
			}
			g.set(now)
			now = now.Add(time.Second)
		}
		ages := g.gate.SynchronousFor(1, "b")
		delete(ages, unknownVhost)
		return facts.Result(ages)
	})
}

func TestOnlyAnEligibleStandbyThatIsPresentAndHasCaughtUpReplacesTheSynchronousOne(t *testing.T) {
	facts.Table{
		"c=10": "c", "c=9 d=10": "d", "a=10 c=10": "c", "c=10 silent": "", "c=10 eligible": "",
	}.Check(t, func(situation string) string {
		g, _ := gateWith(syncPolicy)
		x, now := g.gate, testNow
		x.o.Eligible = func(name string) bool { return name > "b" }
		for word, value := range facts.Words(situation) {
			switch word {
			case "silent":
				now = now.Add(silentAfter)
			case "eligible":
				x.o.Eligible = func(name string) bool { return name != "" }
			default:
				x.Covered(word, 1, value.Number())
				x.Covered(word, systemGroup, 10)
			}
		}
		return g.replacement(now)
	})
}

func TestAnEarlyAnswerWaitsForEveryStandbyThatCouldTakeOver(t *testing.T) {
	facts.Table{
		"":                    "true true",
		"off":                 "false false",
		"off guarded":         "true true",
		"off unknown":         "true false",
		"rival=10":            "true true",
		"rival=9":             "true false",
		"rival=10 silent":     "true false",
		"rival=9 guarded":     "true true", // only the guard's standby is promoted without force
		"promotable=b silent": "true true",
	}.Check(t, func(situation string) string {
		g, _ := gateWith(syncPolicy)
		x := g.gate
		x.Covered("b", 1, 10)
		x.Covered("c", systemGroup, 10)
		for word, value := range facts.Words(situation) {
			switch word {
			case "off":
				g.link.Confirms = entry.GateOff
			case "guarded":
				g.link.Guard.Number = 1
			case "unknown":
				g.unknown = true
			case "rival":
				x.Covered("c", 1, value.Number())
				x.o.Promotable = func() string { return "c" }
			case "promotable":
				x.o.Promotable = func() string { return string(value) }
			case "silent":
				x.standbys["c"].heard = testNow.Add(-earlySilence - 1)
			}
		}
		g.rival = g.findRival()
		return facts.Result(x.StandbyHas(1, 10))
	})
}
