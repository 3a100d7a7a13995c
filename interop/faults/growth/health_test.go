//go:build interop

package growth

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/interop/harness"
)

// awaitProblems waits until a node reports exactly these problems, and says ok if there is none.
func awaitProblems(t *testing.T, n *harness.Node, want ...string) {
	t.Helper()
	must(t, harness.Await(2*harness.Patience, func(ctx context.Context) error {
		var s struct {
			Verdict, Summary string
			Problems         []struct{ ID string }
		}
		err := n.Get(ctx, "/api/status", &s)
		var got []string
		for _, p := range s.Problems {
			got = append(got, p.ID)
		}
		if slices.Sort(got); err != nil || !slices.Equal(got, want) || len(want) == 0 && s.Verdict != "ok" {
			time.Sleep(200 * time.Millisecond) // each question goes to all nodes
			return fmt.Errorf("node %d says %+v (%v), want the problems %v", n.ID, s, err, want)
		}
		return nil
	}))
}

func TestHealthKnowsEachGroupsQuorumProxiesRulesAndDrains(t *testing.T) {
	c, ctx := harness.Start(t, harness.Options{Nodes: 5, Spare: 1, Direct: true, Args: []string{"--groups", "2"}}), t.Context()
	must(t, c.JoinProxy(ctx, 6))
	proxy := c.Node(6)
	must(t, harness.MakeVhost("http://"+proxy.Admin, "second"))
	var groups map[uint64]harness.Group
	must(t, harness.Await(2*harness.Patience, func(ctx context.Context) (err error) {
		var p struct{ Moves, Plan []any }
		if err = proxy.Get(ctx, "/api/cluster/placement", &p); err == nil {
			groups, err = proxy.Groups(ctx)
		}
		if err == nil && (len(p.Moves)+len(p.Plan) > 0 || len(groups[1].Voters)+len(groups[2].Voters) != 6) {
			err = fmt.Errorf("the placement is %v", p)
		}
		return err
	}))
	awaitProblems(t, proxy)

	sums := map[string]float64{}
	for _, n := range c.Running() {
		metrics, err := n.Metrics(ctx)
		must(t, err)
		for name, value := range metrics {
			name, _, _ = strings.Cut(name, "{")
			sums[name] += value
		}
	}
	if sums["understudy_node_replicas"] != 6 || sums["understudy_node_leaders"] != 2 || sums["understudy_group_apply_seconds_total"] <= 0 {
		t.Errorf("the nodes have %v replicas and %v leaders, and have applied for %v s",
			sums["understudy_node_replicas"], sums["understudy_node_leaders"], sums["understudy_group_apply_seconds_total"])
	}

	must(t, proxy.Put(ctx, "/api/global-parameters/placement", `{"value": {"default": {"leaders": ["nowhere"]}}}`))
	awaitProblems(t, proxy, "rule-unmet")
	must(t, proxy.Put(ctx, "/api/global-parameters/placement", `{"value": {}}`))

	// Two voters of group 2 are not in group 1, which has the vhost "/".
	own := slices.DeleteFunc(slices.Clone(groups[2].Voters), func(id int) bool { return slices.Contains(groups[1].Voters, id) })
	others := slices.DeleteFunc(groups[1].Voters, func(id int) bool { return slices.Contains(groups[2].Voters, id) })
	c.Node(own[0]).Kill9()
	awaitProblems(t, proxy, "node-silent")
	for id, want := range map[int]bool{own[1]: false, others[0]: true, proxy.ID: true} {
		must(t, harness.Await(harness.Patience, func(ctx context.Context) error {
			if _, err := c.Node(id).Do(ctx, http.MethodGet, "/health/may-stop", nil); (err == nil) != want {
				return fmt.Errorf("with node %d down, node %d may stop: %v, want %v", own[0], id, err, want)
			}
			return nil
		}))
	}

	c.Node(own[1]).Kill9()
	for _, n := range c.Running() {
		awaitProblems(t, n, "group-without-quorum")
		conn, err := amqp.Dial(n.URL())
		if err != nil {
			t.Errorf("node %d does not serve the vhost of group 1: %v", n.ID, err)
			continue
		}
		must(t, conn.Close())
	}
	must(t, c.Node(own[0]).Start())
	must(t, c.Node(own[1]).Start())
	awaitProblems(t, proxy)

	_, err := proxy.Do(ctx, http.MethodPost, fmt.Sprintf("/api/cluster/members/%d/drain", own[0]), nil)
	must(t, err)
	must(t, harness.Await(2*harness.Patience, func(ctx context.Context) error {
		if c.Node(own[0]).Ready(ctx) {
			return fmt.Errorf("node %d is not drained", own[0])
		}
		return nil
	}))
	awaitProblems(t, proxy)
	awaitProblems(t, c.Node(own[0]))
}
