package driver

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups/groupstest"
	"github.com/understudy-mq/understudy/cmd/internal/site/failover"
	"github.com/understudy-mq/understudy/cmd/internal/site/witness"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/internal/facts"
)

const self = groupstest.ClusterID

var errDown = errors.New("down")

// key is a key of a witness.
type key struct {
	mu       sync.Mutex
	value    []byte
	version  witness.Version
	requests string // "r" for each read, and "w" for each attempt to write

	down, readOnly bool
	unconditional  bool
	conflicts      int // the number of writes that another writer overtakes
}

func (k *key) Get(context.Context) ([]byte, witness.Version, error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.requests += "r"
	if k.down {
		return nil, "", errDown
	}
	return k.value, k.version, nil
}

func (k *key) Swap(_ context.Context, version witness.Version, value []byte) error {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.requests += "w"
	k.conflicts--
	switch {
	case k.down || k.readOnly:
		return errDown
	case (version != k.version && !k.unconditional) || k.conflicts >= 0:
		return witness.ErrConflict
	}
	k.value, k.version = value, version+"+"
	return nil
}

// rig is a Driver whose tasks do not run, on real Raft groups.
type rig struct {
	*Driver
	t       *testing.T
	ctx     context.Context
	cluster *groupstest.Cluster
	other   *Driver // of the second node, if there is one

	key, scratch key
	record       failover.Record // as the situation has written it
	message      envelope        // from the other site
	force        bool
	position     atomic.Uint64 // of the standby "b", in each group
	events       []string
}

// check tries each situation of a table. Situations with the same words about the cluster share one.
func check(t *testing.T, table facts.Table, try func(*rig) string) {
	t.Helper()
	byCluster := map[string]facts.Table{}
	for situation, want := range table {
		shape, _ := divide(situation)
		if byCluster[shape] == nil {
			byCluster[shape] = facts.Table{}
		}
		byCluster[shape][situation] = want
	}
	for _, shape := range slices.Sorted(maps.Keys(byCluster)) {
		size := 1 + strings.Count(shape, "leader") + strings.Count(shape, "follower")
		groupstest.Run(t, size, func(t *testing.T, c *groupstest.Cluster) {
			drivers := startDrivers(t, c, shape)
			byCluster[shape].Check(t, func(situation string) string {
				r := newRig(t, c, drivers)
				_, words := divide(situation)
				r.given(words)
				r.key.requests = ""
				return try(r)
			})
		})
		if t.Failed() {
			return
		}
	}
}

// divide separates the words about the cluster, which stand before a colon, from the others.
func divide(situation string) (shape, words string) {
	at := strings.Index(situation, ":")
	return situation[:max(at, 0)], situation[at+1:]
}

// startDrivers starts a cluster, and returns its drivers, the one under test first.
func startDrivers(t *testing.T, c *groupstest.Cluster, shape string) (drivers []*Driver) {
	for _, n := range c.Nodes {
		d := New(Options{Groups: n.Set, Logger: n.Log})
		t.Cleanup(d.stop)
		drivers = append(drivers, d)
	}
	c.Start()
	if c.Nodes[0].Leads(groups.System) == strings.Contains(shape, "follower") {
		slices.Reverse(drivers)
	}
	for word, v := range facts.Words(shape) {
		for _, id := range []uint64{groupstest.Data, groups.System} {
			shapeGroup(t, c, id, word, v)
		}
	}
	return drivers
}

func shapeGroup(t *testing.T, c *groupstest.Cluster, id uint64, word string, v facts.Value) {
	switch word {
	case "leader", "follower", "own": // a situation that changes its cluster permanently has its own
	case "standby":
		c.MakeStandby(id)
	case "promoted":
		c.MakeStandby(id)
		promotion := &entry.LinkPromote{Cluster: self, Generation: entry.Generation{Number: 1, Cluster: self}}
		groupstest.Must(t, c.Nodes[0].ProposeLocal(id, promotion))
		groupstest.Settle()
	case "released": // failover has been turned off
		c.Apply(id, &entry.LinkGuard{Cluster: self, Guard: entry.Guard{Number: 2, Off: true}})
	case "fenced":
		c.Apply(id, &entry.LinkFence{Cluster: self, Switch: "switch"})
	case "guarded": // all groups, or the listed ones
		if v == "" || slices.Contains(v.Numbers(), id) {
			c.Apply(id, &entry.LinkGuard{Cluster: self, Guard: entry.Guard{Number: 1, Standby: "b"}, Reader: "b"})
		}
	default:
		t.Fatalf("unknown word %q", word)
	}
}

// newRig returns a node that has just started, with an empty witness and failover off.
func newRig(t *testing.T, c *groupstest.Cluster, drivers []*Driver) *rig {
	r := &rig{Driver: drivers[0], other: drivers[len(drivers)-1], t: t, ctx: t.Context(), cluster: c}
	if len(drivers) > 1 {
		groupstest.Settle() // a cancelled request of the last situation may still be on its way
		synctest.Wait()     // orders its reads before the writes below
	}
	for _, d := range drivers {
		o := Options{
			Groups: d.o.Groups, Logger: d.o.Logger,
			ClusterID: func() string { return self },
			Hosts:     func() []string { return []string{"here"} },
			Reader:    func(cluster string) string { return cluster },
			Position:  func(reader string, _ uint64) uint64 { return map[string]uint64{"b": r.position.Load()}[reader] },
			Successor: func() string { return "b" },
			Survey:    func(context.Context) failover.Promotion { return safePromotion() },
			AfterLoss: safePromotion,
			Audit:     func(event, _ string) { r.events = append(r.events, event) },

			SinceCatchingUp: func(string) time.Duration { return math.MaxInt64 },
		}
		*d = Driver{
			o: o, lifetime: d.lifetime, began: time.Now(), process: 7, clients: r, roster: d.roster,
			witness: &witness.Witness{Record: &r.key, Scratch: &r.scratch},
			offered: map[uint64]failover.Time{}, members: map[uint64]failover.Time{}, lent: map[uint64]failover.Time{},
			echoes: map[string]stamp{}, groupPolicies: map[uint64]groupPolicies{},
		}
	}
	r.store(failover.State{})
	for _, d := range drivers {
		d.node = failover.Node{}
		d.refresh()
	}
	return r
}

func (r *rig) CloseAll(string) { r.events = append(r.events, "closed") }

// store commits a state, unless the cluster has it already.
func (r *rig) store(st failover.State) {
	s := r.refresh()
	if st.Revision = s.State.Revision; st != s.State {
		st.Revision++
		groupstest.Must(r.t, r.save(r.t.Context(), &s, st))
		r.refresh()
	}
}

// do runs one step of a task.
func (r *rig) do(take step) {
	s, _ := r.snapshot()
	take(r.ctx, &s)
}

// written describes the witness's record, if the driver has changed it.
func (r *rig) written() string {
	var x failover.Record
	if string(r.key.value) == clearedValue {
		return "cleared"
	}
	changed := json.Unmarshal(r.key.value, &x) == nil && x != r.record
	return facts.If(changed, fmt.Sprintf("wrote(%d %s)", x.Seq, x.Active))
}

// stored describes the cluster's state.
func (r *rig) stored() string {
	st := r.State()
	return facts.Result(facts.If(st.Settings.Enabled, "on"), facts.If(st.Settings.Paused, "paused"), st.Doubt.Cause,
		facts.If(st.Doubt.Automatic, "automatic"), facts.If(st.Claims, "claims"), facts.If(st.Waived > 0, "waived"),
		facts.If(st.Loss.Standby != "", "loss="+st.Loss.Standby), facts.If(st.GivenUp != "", "given-up="+st.GivenUp))
}

// outcome describes the result and the lasting effects of a command.
func (r *rig) outcome(err error) string {
	return facts.Result(r.written(), r.stored(), facts.If(err != nil, "error:", err))
}

// age describes a time that is not "never".
func (r *rig) age(name string, at failover.Time) string {
	return facts.If(at != 0, fmt.Sprint(name, "=", r.now()-at))
}

func safePromotion() failover.Promotion {
	return failover.Promotion{Primary: failover.PrimarySilent, Copy: failover.CopyAwaited}
}
