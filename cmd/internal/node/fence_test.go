package node

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/link/source"
	"github.com/understudy-mq/understudy/link/wire"
)

// fenceAt returns the fence that a standby would send if it were promoted at n's current log
// positions.
func fenceAt(t *testing.T, n *Node) wire.Fence {
	t.Helper()
	f := wire.Fence{Cluster: n.ClusterID(), Generation: entry.Generation{Number: 1, Cluster: "another"}}
	for _, g := range n.groups.All() {
		at, term := local(n, g).State.Applied()
		p := entry.Position{Index: at, Term: term}
		r, err := local(n, g).Raft().ReadLink(p.Index, p.Term, 0, 1) // returns the hash at that position
		if err != nil {
			t.Fatal(err)
		}
		p.Hash = r.Hash
		f.Cuts = append(f.Cuts, wire.Position{Group: g, Position: p})
	}
	return f
}

// A cluster accepts a fence only if the promotion's log positions are in its own history.
func TestAFenceThatDoesNotFitThisClustersHistoryFencesNothing(t *testing.T) {
	simulate(t, func(t *testing.T) {
		from, _ := pair(t)
		n := start(t, from)
		ready(t, n)
		c := dial(t, n)
		send(t, c, "work", "before")
		other := fenceAt(t, n)
		other.Cluster = "a-third"
		if a, err := n.site.Switch().Fence(t.Context(), other); err != nil || a.Fenced ||
			a.Cluster != n.ClusterID() || n.site.Link().SplitBrain {
			t.Errorf("a fence for another cluster: %+v, %v", a, err)
		}
		for name, c := range map[string]struct {
			change func(*wire.Fence)
			reason string
			doubt  bool // both clusters may be serving
		}{
			"of no cluster":           {func(f *wire.Fence) { f.Cluster = "" }, "it is cluster", false},
			"of no later generation":  {func(f *wire.Fence) { f.Generation = entry.Generation{} }, "generation", true},
			"without a group":         {func(f *wire.Fence) { f.Cuts = f.Cuts[1:] }, "no cut of group 0", true},
			"with another history":    {func(f *wire.Fence) { f.Cuts[1].Hash++ }, "not in this cluster's log", true},
			"with another term":       {func(f *wire.Fence) { f.Cuts[1].Term++ }, "not in this cluster's log", true},
			"beyond what is here":     {func(f *wire.Fence) { f.Cuts[1].Index += 1000 }, "has not reached the cut", true},
			"with cuts and no places": {func(f *wire.Fence) { f.Cuts = []wire.Position{{}, {}} }, "", true},
		} {
			f := fenceAt(t, n)
			before := n.site.Link()
			c.change(&f)
			a, err := n.site.Switch().Fence(t.Context(), f)
			if err == nil || a.Fenced || !strings.Contains(err.Error(), c.reason) {
				t.Errorf("%s: %+v, %v", name, a, err)
			}
			now := n.site.Link()
			suspected := now.SplitBrain && strings.Contains(now.SplitBrainReason, c.reason)
			changed := now.SplitBrainReason != before.SplitBrainReason
			if now.Fenced || (c.doubt && !suspected) || (!c.doubt && changed) {
				t.Errorf("%s: fenced %v, two clusters suspected %v", name, n.site.Link().Fenced, n.site.Link().SplitBrain)
			}
		}
		send(t, c, "work", "after")
		if a, err := n.site.Switch().Fence(t.Context(), fenceAt(t, n)); err != nil || !a.Fenced || n.site.Link().SplitBrain {
			t.Errorf("a fence that fits: %+v, %v", a, err)
		}
	})
}

func TestADrainThatIsNotForThisClusterIsRefusedAndNothingWaits(t *testing.T) {
	simulate(t, func(t *testing.T) {
		from, to := pair(t)
		n, standby := start(t, from), start(t, to)
		ready(t, n, standby)
		follows(t, n, standby)
		for name, c := range map[string]struct {
			node *Node
			d    wire.Drain
		}{
			"of another cluster": {n, wire.Drain{Cluster: "a-third", Switch: "s"}},
			"of no cluster":      {n, wire.Drain{Switch: "s"}},
			"of no switch":       {n, wire.Drain{Cluster: n.ClusterID()}},
			"of a standby":       {standby, wire.Drain{Cluster: standby.ClusterID(), Switch: "s"}},
		} {
			h := c.node.site.Switch()
			if _, err := h.Drain(context.Background(), c.d); !errors.Is(err, source.ErrConflict) {
				t.Errorf("%s: %v", name, err)
			}
			if c.node.groups.Link(groups.System).Fence.Drain != 0 {
				t.Errorf("%s: it drains", name)
			}
		}
		send(t, dial(t, n), "work", "after")
	})
}

// Two switchovers are requested at once, on two nodes. They must not each fence a part of the
// groups.
func TestOfTwoSwitchesTheOneThatHasFencedTheSystemGroupFencesTheOthers(t *testing.T) {
	simulate(t, func(t *testing.T) {
		from, _ := pair(t)
		n := start(t, from)
		ready(t, n)
		h := n.site.Switch()
		first := &entry.LinkFence{Cluster: n.ClusterID(), Switch: "first"}
		if err := n.groups.System().Raft().ControlLocal(entry.Append(nil, first)); err != nil {
			t.Fatal(err)
		}
		eventually(t, "the system group is fenced", func() bool { return n.groups.Link(groups.System).Fence.Fenced })
		if a, err := h.Drain(t.Context(), wire.Drain{Cluster: n.ClusterID(), Switch: "second"}); !errors.Is(err, source.ErrConflict) {
			t.Errorf("the second switch: %+v, %v", a, err)
		}
		for _, g := range n.groups.Data() {
			if fence := n.groups.Link(g).Fence; fence.Fenced {
				t.Errorf("group %d is fenced for the switch %s", g, fence.Switch)
			}
		}
		if a, err := h.Drain(t.Context(), wire.Drain{Cluster: n.ClusterID(), Switch: "first"}); err != nil ||
			len(a.Fences) != len(n.groups.All()) {
			t.Errorf("the first switch: %+v, %v", a, err)
		}
		for _, g := range n.groups.All() {
			if fence := n.groups.Link(g).Fence; fence.Switch != "first" {
				t.Errorf("group %d is fenced for the switch %q", g, fence.Switch)
			}
		}
		if s := n.site.Link().Switch; s == nil || *s != (api.LinkSwitch{ID: "first", Step: "fenced"}) {
			t.Errorf("it says of the switch: %+v", s)
		}
	})
}

func TestOnlyOneOfTwoStandbysTakesOver(t *testing.T) {
	for _, command := range []string{"switchover", "promote"} {
		t.Run(command, func(t *testing.T) {
			simulate(t, func(t *testing.T) {
				from, to := pair(t)
				_, third := pair(t)
				third.LinkSource = from.Link
				n, chosen := start(t, from), start(t, to)
				ready(t, n, chosen)
				nodetest.Eventually(t, "the first standby is the successor", func() bool { return len(chosen.site.Roster()) == 2 })
				other := start(t, third)
				ready(t, other)
				follows(t, n, chosen)
				follows(t, n, other)
				nodetest.Call(t, chosen, "POST", "/api/link/"+command+"?force=true", "{}", 200)
				time.Sleep(5 * time.Second)
				nodetest.Call(t, other, "POST", "/api/link/switchover", "{}", 409)
				nodetest.Call(t, other, "POST", "/api/link/promote", "", 409)
				if !other.groups.IsStandby() || !other.site.Facts().PassedOver || !n.groups.Fenced() {
					t.Errorf("the other standby: %+v", other.site.Link())
				}
				nodetest.Call(t, other, "POST", "/api/link/promote?force=true", "", 200)
			})
		})
	}
}
