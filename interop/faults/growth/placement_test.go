//go:build interop

package growth

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/interop/internal/harness"
	"github.com/understudy-mq/understudy/interop/upgrade"
)

// shared checks that nodes 1 to n have even shares of the replicas and the leaders, within 1.
func shared(n int) func([]harness.Group) error {
	return func(groups []harness.Group) error {
		var ids []int
		replicas, leaders := map[int]float64{}, map[int]float64{}
		for _, g := range groups {
			for _, id := range g.Voters {
				replicas[id]++
			}
			leaders[int(g.Leader)]++
		}
		share := float64(len(groups)) / float64(n)
		for id := 1; id <= n; id++ {
			if ids = append(ids, id); math.Abs(replicas[id]-3*share) > 1 || math.Abs(leaders[id]-share) > 1 {
				return fmt.Errorf("by node, the replicas are %v and the leaders %v", replicas, leaders)
			}
		}
		return threeAmong(ids...)(groups)
	}
}

func TestDataOfAnEarlierReleaseMovesOnlyWhenAsked(t *testing.T) {
	all := upgrade.Releases(t)
	old := all[slices.IndexFunc(all, func(r upgrade.Release) bool { return r.Version == "0.2.0" })].Binary(t)
	c := harness.Start(t, harness.Options{Nodes: 5, Direct: true, Binary: old, Args: []string{"--groups", "5"}})
	c.KillAll()
	for _, n := range c.Members() {
		n.SetBinary(harness.Binary(t))
		must(t, n.Start())
	}
	must(t, c.WaitReady(harness.Timeout))
	o := operator{t, c.Node(1)}
	loads := loadVhosts(t, 3, c.Members()...)
	staysPut := func() {
		t.Helper()
		for end := time.Now().Add(4 * time.Second); time.Now().Before(end); loads.advance() { // the planner runs each second
			groups, err := o.node.Groups(t.Context())
			must(t, err)
			for _, g := range groups {
				if len(g.Voters) != 5 || len(g.Learners) > 0 {
					t.Fatalf("group %d has the voters %v and the learners %v", g.Group, g.Voters, g.Learners)
				}
			}
		}
	}
	staysPut()
	if plan := o.run("groups plan"); !strings.Contains(plan, "balancing is off") || !strings.Contains(plan, "remove the replica") {
		t.Errorf("the plan is:\n%s", plan)
	}
	o.run("groups balance on")
	o.settle(3*harness.Timeout, shared(5))
	loads.finish()
}

func TestReplaceTakesADeadNodesPlaceWithEitherSettingOfBalancing(t *testing.T) {
	for _, balance := range []string{"on", "off"} {
		t.Run(balance, func(t *testing.T) {
			c := harness.Start(t, harness.Options{Nodes: 3, Spare: 1, Direct: true, Args: []string{"--groups", "2"}})
			o, loads := operator{t, c.Node(1)}, loadVhosts(t, 2, c.Node(1))
			o.run("groups balance %s", balance)
			c.Node(2).Kill9()
			o.isRefused("nodes delete 3", "no quorum")
			replaced := make(chan error, 1)
			command := "nodes replace 2 4=" + c.Node(4).Peer
			go func() {
				_, err := o.try(command)
				replaced <- err
			}()
			must(t, errors.Join(c.Join(t.Context(), 4), <-replaced))
			o.run("%s", command)
			o.settle(harness.Timeout, threeAmong(1, 3, 4))
			c.Node(3).Kill9()
			loads.finish()
		})
	}
}

func TestTheCommandLineAddsGroupsAndMovesReplicas(t *testing.T) {
	p := harness.StartPair(t, harness.PairOptions{Nodes: 3, StandbyNodes: 1, Direct: true, Args: []string{"--groups", "1"}})
	o := operator{t, p.Source.Node(1)}
	for _, command := range []string{"groups add 2", "groups add --total 3"} {
		if out := o.run("%s", command); !strings.Contains(out, "has 3 groups") {
			t.Errorf("%s prints %s", command, out)
		}
	}
	operator{t, p.Standby.Node(1)}.isRefused("groups add", "standby")
	o.run("groups balance off")
	o.settle(harness.Timeout, threeAmong(1, 2, 3))
	o.run("groups move 1 --from 3")
	o.run("groups move 1 --to 3 --no-wait")
	o.settle(harness.Timeout, threeAmong(1, 2, 3))
}
