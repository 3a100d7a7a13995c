package gate_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/coretest"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/session/gate"
)

// machine is an in-memory gate.Group.
type machine struct{ *coretest.Driver }

func (m machine) Applied() (index, term uint64)     { return m.Index, 1 }
func (machine) Feed() (bool, uint64, *core.Summary) { return false, 0, nil }

func (m machine) View(f func(*core.View)) { f(&m.Machine.View) }

const (
	dataGroup = 1
	standby   = "standby-1"
)

var ref = entry.Ref{Session: 1, Epoch: 1, Channel: 1}

// rig is a node with one data group, which it leads, and a client with a session in it.
type rig struct {
	rival  string // the standby that could be promoted
	chosen string // the only eligible standby, or "" for any
	t      *testing.T
	data   machine
	system machine
	gate   *gate.Gate
	told   []core.Effect // the effects that reached clients
	now    time.Time
	leads  bool
	gone   bool              // the client has no connection any more
	states []entry.GateState // the state changes of the gate, in order
}

func newRig(t *testing.T, policy ...any) *rig {
	r := &rig{t: t, data: machine{coretest.New(t)}, system: machine{coretest.New(t)}, now: time.Unix(1_700_000_000, 0), leads: true}
	r.start()
	r.apply(r.data.Control(&entry.NodeUp{Node: 1, Nonce: 7}, &entry.VhostCreate{ID: "v1", Name: "/"}))
	r.do(&entry.Attach{Vhost: "/"})
	r.do(&entry.ChannelOpen{Ref: ref}, &entry.QueueDeclare{Ref: ref, Name: "q"}, &entry.ConfirmSelect{Ref: ref})
	if len(policy) > 0 {
		r.policy(policy...)
	}
	return r
}

// start gives the node a new gate, as a restart does.
func (r *rig) start() {
	r.gate = gate.New(gate.Options{
		Groups: map[uint64]gate.Group{dataGroup: r.data}, System: r.system,
		Dispatch: func(_ uint64, fx *core.Effects) { r.told = append(r.told, fx.List...) },
		Leads:    func(uint64) bool { return r.leads },
		Propose: func(_ uint64, cmd entry.Command) error {
			r.apply(r.data.Control(cmd))
			return nil
		},
		Connected:  func(_, _ uint64) bool { return !r.gone },
		Disconnect: func(_, _ uint64, _ string) { r.gone = true },
		Eligible:   func(name string) bool { return r.chosen == "" || r.chosen == name },
		Promotable: func() string { return r.rival },
		Cluster:    func() string { return "" },
		Now:        func() time.Time { return r.now },
		Changed:    func(_ uint64, s entry.GateState, _, _ string) { r.states = append(r.states, s) },
	})
}

func (r *rig) apply(fx []core.Effect) {
	r.gate.Dispatch(dataGroup, &core.Effects{List: fx, Linked: len(only(fx, core.EffectLink)) > 0})
}

func only(fx []core.Effect, kind core.EffectKind) []core.Effect {
	return slices.DeleteFunc(slices.Clone(fx), func(e core.Effect) bool { return e.Kind != kind })
}

func (r *rig) do(cmds ...entry.Command) { r.apply(r.data.Batch(1, cmds...)) }

func (r *rig) publish() {
	r.do(&entry.Publish{Ref: ref, Record: coretest.Record("", "q", nil, "body")})
}

func (r *rig) policy(fields ...any) { r.setPolicy(false, fields...) }

func (r *rig) setPolicy(operator bool, fields ...any) {
	var t message.Table
	for i := 0; i < len(fields); i += 2 {
		t = append(t, message.Field{Key: fields[i].(string), Value: fields[i+1]})
	}
	r.apply(r.data.Control(&entry.PolicySet{
		Vhost:      "/",
		Name:       "p",
		Pattern:    ".*",
		ApplyTo:    "vhost",
		Operator:   operator,
		Definition: message.AppendTable(nil, t),
	}))
}

// pass advances the clock by d, and calls Decide every 100 ms.
func (r *rig) pass(d time.Duration) {
	for ; d > 0; d -= 100 * time.Millisecond {
		r.now = r.now.Add(100 * time.Millisecond)
		r.gate.Decide()
	}
}

// cover reports that a standby has all entries.
func (r *rig) cover(name string) {
	r.gate.Covered(name, 0, r.system.Index)
	r.gate.Covered(name, dataGroup, r.data.Index)
}

// hear returns the kinds of the effects that have reached clients since the last call.
func (r *rig) hear() []core.EffectKind {
	var kinds []core.EffectKind
	for _, e := range r.told {
		if e.Session != 0 {
			kinds = append(kinds, e.Kind)
		}
	}
	r.told = nil
	return kinds
}

func (r *rig) wantHeard(what string, want ...core.EffectKind) {
	r.t.Helper()
	if got := r.hear(); !slices.Equal(got, want) {
		r.t.Errorf("%s: clients heard %v, want %v", what, got, want)
	}
}

func (r *rig) state() entry.GateState { return r.data.Machine.Link().Confirms }

// up makes the standby synchronous.
func (r *rig) up() {
	r.t.Helper()
	r.cover(standby)
	r.pass(100 * time.Millisecond)
	r.cover(standby)
	if r.state() != entry.GateUp {
		r.t.Fatalf("the gate is %d", r.state())
	}
	r.hear()
}

func TestNothingWaitsWithoutAPolicyOrWithoutAStandby(t *testing.T) {
	r := newRig(t)
	r.hear()
	r.publish()
	r.wantHeard("without a policy", core.EffectConfirmed)
	r.policy("link-confirm", "sync")
	r.publish()
	r.pass(time.Minute)
	r.wantHeard("without a standby that ever caught up", core.EffectConfirmed)
	if r.state() != entry.GateOff {
		t.Errorf("the gate is %d", r.state())
	}
}

// Setting a policy again, even by a duplicate command, resets the gate. The next Decide must make
// the standby synchronous again.
func TestTheGateComesUpAgainAfterItsPolicyIsSetAgain(t *testing.T) {
	r := newRig(t, "link-confirm", "sync")
	r.up()
	r.policy("link-confirm", "sync")
	if r.state() != entry.GateOff {
		t.Fatalf("the gate is %d after the policy was set again", r.state())
	}
	r.cover(standby)
	r.pass(100 * time.Millisecond)
	if r.state() != entry.GateUp {
		t.Errorf("the gate is %d at the next poll", r.state())
	}
}

func TestASyncConfirmWaitsForTheStandby(t *testing.T) {
	r := newRig(t, "link-confirm", "sync")
	r.up()
	r.publish()
	r.publish()
	r.wantHeard("before the standby has it")
	r.gate.Covered(standby, dataGroup, r.data.Index-1)
	r.wantHeard("it has the first", core.EffectConfirmed)
	r.gate.Covered("another", dataGroup, r.data.Index)
	r.wantHeard("another standby has the second")
	r.gate.Covered(standby, dataGroup, r.data.Index)
	r.wantHeard("it has the second", core.EffectConfirmed)
}

func TestASyncConfirmWaitsForTheAppliedEntriesOfTheSystemGroup(t *testing.T) {
	r := newRig(t, "link-confirm", "sync")
	r.up()
	r.system.Control(&entry.UserPut{Name: "new"})
	r.publish()
	r.gate.Covered(standby, dataGroup, r.data.Index)
	r.wantHeard("the standby does not know the user yet")
	r.gate.Covered(standby, 0, r.system.Index)
	r.wantHeard("it does", core.EffectConfirmed)
}

func TestEveryPromiseWaitsAndTheOrderOfAChannelStays(t *testing.T) {
	r := newRig(t, "link-confirm", "sync")
	r.up()
	other := ref
	other.Channel = 2
	r.do(&entry.QueueDeclare{Ref: ref, Name: "x"})
	r.do(&entry.Consume{Ref: ref, Queue: "q", Tag: "c"}) // a delivery must not come before its consume-ok
	r.publish()
	r.wantHeard("the standby has nothing")
	r.cover(standby)
	r.wantHeard("the standby has all", core.EffectReply, core.EffectReply, core.EffectConfirmed, core.EffectDelivered)
	r.do(&entry.ChannelOpen{Ref: other})
	r.do(&entry.Publish{Ref: other, Record: coretest.Record("", "q", nil, "body")})
	r.wantHeard("a channel that waits for nothing", core.EffectReply)
}

func TestAVhostThatDoesNotWaitIsNotHeldUp(t *testing.T) {
	r := newRig(t)
	r.apply(r.data.Control(&entry.VhostCreate{ID: "v2", Name: "plain"}, &entry.PolicySet{
		Vhost:      "/",
		Name:       "p",
		Pattern:    "^/$",
		ApplyTo:    "vhost",
		Definition: message.AppendTable(nil, message.Table{{Key: "link-confirm", Value: "sync"}}),
	}))
	r.up()
	r.do(&entry.Attach{Vhost: "plain"})
	r.hear()
	plain := entry.Ref{Session: 2, Epoch: 1, Channel: 1}
	r.publish()
	r.do(&entry.ChannelOpen{Ref: plain})
	r.wantHeard("the other vhost", core.EffectReply)
}

func TestAnAbsentStandbyBlocksOrDegradesAsThePolicySays(t *testing.T) {
	r := newRig(t, "link-confirm", "sync", "link-on-loss", "block")
	r.up()
	r.publish()
	r.pass(10 * time.Minute)
	if r.state() != entry.GateUp {
		t.Errorf("the gate is %d", r.state())
	}
	r.wantHeard("a policy that blocks")

	r = newRig(t, "link-confirm", "sync", "link-on-loss", "degrade(10s)")
	r.up()
	r.publish()
	r.pass(10 * time.Second)
	r.wantHeard("before the time is up")
	r.pass(time.Second)
	if r.state() != entry.GateDegraded {
		t.Fatalf("the gate is %d", r.state())
	}
	r.wantHeard("degraded", core.EffectConfirmed)
	r.publish()
	r.wantHeard("while degraded", core.EffectConfirmed)
	if why := r.data.Machine.Link().ConfirmsWhy; !strings.Contains(why, "10s") {
		t.Errorf("the reason is %q", why)
	}
	r.cover(standby)
	r.pass(100 * time.Millisecond)
	if r.state() != entry.GateUp {
		t.Errorf("the standby is back, and the gate is %d", r.state())
	}
	r.publish()
	r.wantHeard("with the standby back")
	if want := []entry.GateState{entry.GateUp, entry.GateDegraded, entry.GateUp}; !slices.Equal(r.states, want) {
		t.Errorf("changes told of: %v, want %v", r.states, want)
	}
}

func TestAStandbyThatIsIdleIsNotAbsent(t *testing.T) {
	r := newRig(t, "link-confirm", "sync", "link-on-loss", "degrade(10s)")
	r.up()
	r.pass(time.Hour)
	if r.state() != entry.GateUp {
		t.Errorf("nothing was to be replicated, and the gate is %d", r.state())
	}
}

func TestBoundedHoldsConfirmsOnlyWhileTheStandbyIsTooFarBehind(t *testing.T) {
	r := newRig(t, "link-confirm", "bounded", "link-max-lag", "2s")
	r.up()
	r.publish()
	r.wantHeard("bounded", core.EffectConfirmed)
	r.pass(2 * time.Second)
	if s := r.gate.Slow(); len(s) > 0 {
		t.Errorf("slowed early: %v", s)
	}
	r.pass(300 * time.Millisecond)
	if s := r.gate.Slow(); len(s) != 1 || !strings.Contains(s["/"], "2s") {
		t.Errorf("slowed: %v", s)
	}
	r.publish()
	r.wantHeard("too far behind")
	r.gate.Covered(standby, dataGroup, r.data.Index-1)
	r.pass(100 * time.Millisecond)
	r.wantHeard("near enough again", core.EffectConfirmed)
	r.cover(standby)
	if s := r.gate.Slow(); len(s) > 0 {
		t.Errorf("slowed with a standby that has caught up: %v", s)
	}
}

// If the replication delay is close to the lag limit, publishers must not flap between blocked and
// unblocked.
func TestBlockingDoesNotFlapNearTheLagLimit(t *testing.T) {
	const bound, poll = time.Second, 100 * time.Millisecond
	for _, takes := range []time.Duration{bound - poll, bound, bound + poll, bound + 3*poll, 2 * bound} {
		r := newRig(t, "link-confirm", "bounded", "link-max-lag", "1s")
		r.up()
		var applied []uint64 // the applied index at each poll
		slow := false
		changes := 0
		published := 0
		for range int(time.Minute / poll) {
			if !slow {
				r.publish()
				published++
			}
			applied = append(applied, r.data.Index)
			if back := len(applied) - 1 - int(takes/poll); back >= 0 {
				r.gate.Covered(standby, dataGroup, applied[back])
			}
			r.pass(poll)
			if was := slow; was != (len(r.gate.Slow()) > 0) {
				slow = !was
				changes++
			}
		}
		t.Logf("a link that takes %v: publishers were stopped or let go %d times in a minute, %d messages", takes, changes, published)
		if limit := 2*int(time.Minute/bound) + 1; changes > limit {
			t.Errorf("a link that takes %v: publishers were stopped or let go %d times in a minute, want no more than %d",
				takes, changes, limit)
		}
	}
}

func TestConsumersOfABoundedVhostDoNotWait(t *testing.T) {
	r := newRig(t, "link-confirm", "bounded")
	r.up()
	r.publish()
	r.pass(time.Minute)
	r.hear()
	other := entry.Ref{Session: 1, Epoch: 1, Channel: 2}
	r.do(&entry.ChannelOpen{Ref: other}, &entry.Consume{Ref: other, Queue: "q", Tag: "t"})
	r.wantHeard("a consumer", core.EffectReply, core.EffectReply, core.EffectDelivered)
	r.do(&entry.QueueDeclare{Ref: other, Name: "another"}, &entry.Qos{Ref: other})
	r.wantHeard("a declaration, and what follows it")
}

func TestDeletingThePolicyReleasesHeldEffects(t *testing.T) {
	r := newRig(t, "link-confirm", "sync")
	r.up()
	r.publish()
	r.apply(r.data.Control(&entry.PolicyDelete{Vhost: "/", Name: "p"}))
	r.wantHeard("without the policy", core.EffectConfirmed)
	r.publish()
	r.wantHeard("later", core.EffectConfirmed)
	if r.gate.Wants(dataGroup) || r.gate.Wants(0) {
		t.Error("positions are still wanted at once")
	}
}

func TestOnlyTheLeaderDecides(t *testing.T) {
	r := newRig(t, "link-confirm", "sync")
	r.leads = false
	r.cover(standby)
	r.pass(time.Second)
	if r.state() != entry.GateOff {
		t.Errorf("the gate is %d", r.state())
	}
}

func TestManyHeldConfirmsAreMerged(t *testing.T) {
	r := newRig(t, "link-confirm", "sync")
	r.up()
	r.data.Index++ // an entry that the standby lacks
	const n = 10_000
	for range n {
		r.gate.Dispatch(dataGroup, &core.Effects{
			List: []core.Effect{{Kind: core.EffectConfirmed, Session: 1, Epoch: 1, Channel: 1, Count: 1}},
		})
	}
	if got := r.gate.Held(dataGroup); got > 5000 {
		t.Errorf("%d effects wait", got)
	}
	r.cover(standby)
	sum := uint32(0)
	for _, e := range r.told {
		sum += e.Count
	}
	if sum != n {
		t.Errorf("%d of %d publishes are confirmed", sum, n)
	}
}

func TestTheEndOfAnAttachmentDoesNotWait(t *testing.T) {
	r := newRig(t, "link-confirm", "sync")
	r.up()
	r.publish()
	r.apply(r.data.Control(&entry.NodeUp{Node: 1, Nonce: 8}))
	if kinds := fmt.Sprint(r.hear()); kinds != fmt.Sprint([]core.EffectKind{core.EffectDetached}) {
		t.Errorf("heard %v", kinds)
	}
}

func TestANodeThatIsBehindTheStandbyHoldsNothingBack(t *testing.T) {
	r := newRig(t, "link-confirm", "sync")
	r.up()
	r.gate.Covered(standby, dataGroup, r.data.Index+1)
	r.publish()
	r.wantHeard("an entry that the standby has already", core.EffectConfirmed)
}

func TestASnapshotThatIsInstalledChangesTheGateToo(t *testing.T) {
	r := newRig(t)
	r.data.Control(&entry.PolicySet{Vhost: "/", Name: "p", Pattern: ".*", ApplyTo: "vhost",
		Definition: message.AppendTable(nil, message.Table{{Key: "link-confirm", Value: "sync"}})},
		&entry.LinkGate{Standby: standby, State: entry.GateUp}) // its effects were never dispatched here
	r.hear()
	r.publish()
	r.wantHeard("before the poll", core.EffectConfirmed)
	r.gate.Refresh(dataGroup)
	r.publish()
	r.wantHeard("after it")
}

func TestConfirmsWaitForTheChosenStandbyOnceItHasCaughtUp(t *testing.T) {
	r := newRig(t, "link-confirm", "sync")
	for _, step := range []struct{ chosen, current, want string }{
		{"near", "far", ""}, {"near", "near", "near"}, {"far", "near", "near"}, {"far", "far", "far"}, {"", "near", "far"},
	} {
		r.chosen = step.chosen
		r.publish()
		r.cover(step.current)
		r.pass(200 * time.Millisecond)
		if got := r.data.Machine.Link().ConfirmsFor; got != step.want {
			t.Errorf("%+v: confirms wait for %q", step, got)
		}
	}
}

func TestConfirmsAlsoWaitForAnotherStandbyThatCouldBePromoted(t *testing.T) {
	r := newRig(t, "link-confirm", "sync")
	r.cover("near")
	r.pass(200 * time.Millisecond)
	r.hear() // the replies to the setup
	r.rival = "far"
	r.pass(200 * time.Millisecond)
	for _, release := range []func(){func() { r.cover("far") }, func() { r.rival = "" }} {
		r.publish()
		r.cover("near")
		r.wantHeard("with one standby")
		release()
		r.pass(200 * time.Millisecond)
		r.wantHeard("afterwards", core.EffectConfirmed)
	}
}
