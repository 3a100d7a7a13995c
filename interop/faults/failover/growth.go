package failover

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/interop/internal/harness"
)

// The grown topology is a primary of seven nodes and two proxies whose groups keep moving, with a
// standby of three nodes and automatic failover.

const (
	grownNodes, grownProxies, grownGroups = 7, 2, 4
	// failoverAfter is the delay before an automatic failover. It outlasts every fault but the loss of
	// the site.
	failoverAfter = 30 * time.Second
)

// grownFaults are the faults for the cluster of seven nodes and two proxies. The loss of the whole
// primary follows them.
func grownFaults() []fault {
	list := slices.DeleteFunc(slices.Clone(faults), func(f fault) bool {
		return f.power || f.released || f.name == "leader-transfer" // the moves transfer leaders
	})
	return slices.Insert(list, 1, killProxy, killStandby)
}

var (
	killProxy = fault{name: "kill-proxy", do: func(ctx context.Context, r *round) (int, string, error) {
		victim := grownNodes + 1 + r.rng.IntN(grownProxies)
		err := killAndRestart(ctx, r, victim, 3*time.Second)
		if err == nil && r.load.Breaks() == r.beganBreaks {
			err = errors.New("the proxy had no client")
		}
		return victim, fmt.Sprintf("kill -9 of proxy %d", victim), err
	}}
	killStandby = fault{name: "kill-standby", do: func(ctx context.Context, r *round) (int, string, error) {
		leader, _, err := r.sites.Standby.WaitLeader(r.group, harness.Timeout)
		if err != nil {
			return 0, "", err
		}
		victim := r.sites.Standby.Node(leader)
		r.begin()
		victim.Kill9()
		r.hold(ctx, 4*time.Second)
		next, _, err := r.sites.Standby.WaitLeader(r.group, harness.Timeout)
		r.noticed = fmt.Sprintf("the standby's leader %d -> %d", leader, next)
		return 0, fmt.Sprintf("kill -9 of the standby's node %d", leader), errors.Join(err, victim.Start())
	}}
	// loseSite leaves the primary's nodes dead, and the round continues at the standby.
	loseSite = fault{name: "lose-site", sites: true, do: func(_ context.Context, r *round) (int, string, error) {
		r.begin()
		r.cluster.KillAll()
		r.load.History.LoseSite()
		r.mixed.History.LoseSite()
		r.cluster = r.sites.Standby
		return 0, "kill -9 of the primary", harness.Await(harness.Timeout, func(ctx context.Context) error {
			var p harness.Promotion
			if err := r.cluster.Node(1).Get(ctx, "/api/link/promotion", &p); err != nil || p.Kind != "automatic" {
				time.Sleep(time.Second / 4)
				return errors.Join(err, fmt.Errorf("the standby has not taken over: %+v", p))
			}
			return nil
		})
	}}
)

// startGrown starts a primary of seven nodes and two proxies with its standby, and waits until it
// is protected.
func startGrown(t testing.TB) *harness.Pair {
	witness, _ := harness.StartWitness(t)
	p := harness.StartPair(t, harness.PairOptions{
		Nodes: grownNodes, SourceSpare: grownProxies, StandbyNodes: 3, Fronts: true,
		Args: append(witness, "--groups", fmt.Sprint(grownGroups)),
	})
	err := p.Source.StopBalancing(t.Context())
	for id := grownNodes + 1; id <= grownNodes+grownProxies && err == nil; id++ {
		err = p.Source.JoinProxy(t.Context(), id)
	}
	if err == nil {
		err = p.Protect(failoverAfter)
	}
	if err != nil {
		t.Fatal(err)
	}
	return p
}

// urls returns the addresses of the cluster's running nodes, in the order of their ids.
func urls(c *harness.Cluster) (list []string) {
	for _, n := range c.Running() {
		list = append(list, n.URL())
	}
	return list
}

// moving moves replicas, one after the other, while a round lasts.
type moving struct {
	cancel func()
	ended  sync.WaitGroup
	moves  atomic.Int64 // the number of moves that were seen to finish
}

// startMoving keeps moving replicas between nodes: those of the group under load, and every third
// time another group's.
func startMoving(c *harness.Cluster, busy, seed uint64) *moving {
	ctx, cancel := context.WithCancel(context.Background())
	m := &moving{cancel: cancel}
	rng := rand.New(rand.NewPCG(seed, 2))
	m.ended.Go(func() {
		for i := 1; ctx.Err() == nil; i++ {
			group := busy
			if i%3 == 0 {
				group = 1 + rng.Uint64N(grownGroups)
			}
			if moveOnce(ctx, c, group, rng) == nil {
				m.moves.Add(1)
			} else {
				time.Sleep(time.Second / 2) // the fault may forbid the move
			}
		}
	})
	return m
}

func moveOnce(ctx context.Context, c *harness.Cluster, group uint64, rng *rand.Rand) error {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	to := 1 + rng.IntN(grownNodes)
	groups, err := c.Node(to).Groups(ctx)
	for g := groups[group]; err == nil && slices.Contains(g.Voters, to); {
		to = to%grownNodes + 1
	}
	if voters := groups[group].Voters; len(voters) > 0 {
		return c.Move(ctx, group, voters[rng.IntN(len(voters))], to)
	}
	return errors.Join(err, errors.New("the group's voters are not known"))
}

// awaitNext waits until one more move of a replica has finished.
func (m *moving) awaitNext() error {
	before := m.moves.Load()
	return harness.Await(harness.Timeout, func(context.Context) error {
		if m.moves.Load() == before {
			return errors.New("no group moves")
		}
		return nil
	})
}

// stop stops moving replicas, and returns the number of finished moves. m may be nil.
func (m *moving) stop() int {
	if m == nil {
		return 0
	}
	m.cancel()
	m.ended.Wait()
	return int(m.moves.Load())
}

// evaluateSites checks that the standby is an equal, protected copy.
func (r *round) evaluateSites() error {
	if r.sites == nil || r.fault.sites {
		return nil
	}
	return errors.Join(r.sites.WaitEqual(harness.Timeout), r.sites.WaitProtected(3*harness.Timeout))
}
