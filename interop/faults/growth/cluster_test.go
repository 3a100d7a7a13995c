package growth

import (
	"context"
	"encoding/json"
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/internal/testing/checker"
	"github.com/understudy-mq/understudy/internal/testing/load"
	"github.com/understudy-mq/understudy/interop/internal/harness"
)

// operator administers a cluster through one node, with the command line.
type operator struct {
	t    *testing.T
	node *harness.Node
}

// try runs a subcommand, and returns its standard output. An error has its standard error.
func (o operator) try(command string) (string, error) {
	ctx, cancel := context.WithTimeout(o.t.Context(), 2*harness.Timeout)
	defer cancel()
	var complaint strings.Builder
	cmd := exec.CommandContext(ctx, harness.Binary(o.t), append(strings.Fields(command), "--admin-url", "http://"+o.node.Admin)...)
	cmd.Stderr = &complaint
	out, err := cmd.Output()
	if err != nil {
		return string(out), fmt.Errorf("%s: %w: %s", command, err, complaint.String())
	}
	return string(out), nil
}

func (o operator) run(format string, args ...any) string {
	o.t.Helper()
	out, err := o.try(fmt.Sprintf(format, args...))
	must(o.t, err)
	return out
}

func (o operator) isRefused(command, reason string) {
	o.t.Helper()
	if _, err := o.try(command); err == nil || !strings.Contains(err.Error(), reason) {
		o.t.Fatalf("%s: got %v, want a refusal with %q", command, err, reason)
	}
}

// settle waits until no move runs or is planned, and the data groups pass check.
func (o operator) settle(timeout time.Duration, check func(groups []harness.Group) error) {
	o.t.Helper()
	err := harness.Await(timeout, func(ctx context.Context) error {
		time.Sleep(200 * time.Millisecond) // each poll queries all nodes
		var p struct {
			Balance     bool
			Moves, Plan []json.RawMessage
		}
		var groups []harness.Group
		if err := o.node.Get(ctx, "/api/cluster/placement", &p); err != nil {
			return err
		}
		if len(p.Moves) > 0 || (p.Balance && len(p.Plan) > 0) {
			return fmt.Errorf("running: %s; planned: %s", p.Moves, p.Plan)
		}
		if err := o.node.Get(ctx, "/api/groups", &groups); err != nil {
			return err
		}
		return check(groups[1:])
	})
	if err != nil {
		o.t.Fatalf("%v\n%s%s", err, o.run("groups list"), o.run("groups plan"))
	}
}

// threeAmong checks that each group has a leader, and three voters among the nodes.
func threeAmong(nodes ...int) func([]harness.Group) error {
	return func(groups []harness.Group) error {
		for _, g := range groups {
			outside := slices.ContainsFunc(g.Voters, func(id int) bool { return !slices.Contains(nodes, id) })
			if outside || len(g.Voters) != 3 || len(g.Learners) > 0 || g.Leader == 0 {
				return fmt.Errorf("group %d has the voters %v, the learners %v and the leader %d", g.Group, g.Voters, g.Learners, g.Leader)
			}
		}
		return nil
	}
}

// vhostLoads are loads on several vhosts.
type vhostLoads struct {
	t   *testing.T
	all []*load.Load
}

// loadVhosts starts a load on "/" and on further vhosts, which go to the other groups in turn.
func loadVhosts(t *testing.T, vhosts int, nodes ...*harness.Node) vhostLoads {
	t.Helper()
	l := vhostLoads{t: t}
	for i := range vhosts {
		name := ""
		if i > 0 {
			name = fmt.Sprint("v", i)
			must(t, harness.MakeVhost("http://"+nodes[0].Admin, name))
		}
		o := load.Options{
			Rate: 20, Bytes: 128, Seed: *seed + uint64(i), Heartbeat: 10 * time.Second,
			Queues: []load.Queue{{Name: "ordered", Producers: 1, Consumers: 1}},
		}
		for j := range nodes {
			o.URLs = append(o.URLs, nodes[(i+j)%len(nodes)].URL()+name)
		}
		one, err := load.Start(t.Context(), o)
		must(t, err)
		t.Cleanup(one.Stop)
		l.all = append(l.all, one)
	}
	l.advance()
	return l
}

// advance waits until each load has had further messages confirmed and delivered.
func (l vhostLoads) advance() {
	l.t.Helper()
	var confirmed, delivered []int64
	for _, one := range l.all {
		confirmed, delivered = append(confirmed, one.History.Confirmed()), append(delivered, one.History.Delivered())
	}
	harness.Eventually(l.t, func(context.Context) error {
		for i, one := range l.all {
			if one.History.Confirmed() < confirmed[i]+3 || one.History.Delivered() < delivered[i]+3 {
				return fmt.Errorf("the load on vhost %d stands still", i)
			}
		}
		return nil
	})
}

// finish ends the loads, and checks their histories.
func (l vhostLoads) finish() {
	l.t.Helper()
	l.advance()
	ctx, cancel := context.WithTimeout(l.t.Context(), harness.Timeout)
	defer cancel()
	for _, one := range l.all {
		one.StopProducers()
	}
	for i, one := range l.all {
		must(l.t, one.WaitEmpty(ctx))
		one.StopConsumers()
		must(l.t, one.Drain(ctx))
		if report := checker.Check(one.History, one.Single); !report.OK() {
			l.t.Errorf("vhost %d: %v\n%s", i, report, strings.Join(report.Examples, "\n"))
		}
	}
}
