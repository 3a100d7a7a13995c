package cli

import (
	"context"
	"fmt"
	"strings"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/interop/internal/harness"
)

// unavailable is rabbitmqctl's exit code for a command that a node cannot carry out.
const unavailable = 69

// ctl runs a command of rabbitmqctl on a node's host.
type ctl struct {
	*testing.T
	*harness.Node
}

func (c ctl) check(line string, code int, text string) error {
	cmd := environment{"UNDERSTUDY_DATA=" + c.Data}.command(c.T, strings.Fields("ctl -q "+line)...)
	out, _ := cmd.CombinedOutput()
	if got := cmd.ProcessState.ExitCode(); got != code || !strings.Contains(string(out), text) {
		return fmt.Errorf("node %d: %s: exit code %d, %q; want %d, %q", c.ID, line, got, out, code, text)
	}
	return nil
}

// prints checks a command's exit code and a part of its output.
func (c ctl) prints(line string, code int, text string) {
	c.Helper()
	must(c.T, c.check(line, code, text))
}

// soonPrints repeats a command until it has the exit code and the output.
func (c ctl) soonPrints(line string, code int, text string) {
	c.Helper()
	must(c.T, harness.Await(harness.Timeout, func(context.Context) error { return c.check(line, code, text) }))
}

func TestCtlActsOnTheWholeClusterAndChecksItsOwnNode(t *testing.T) {
	t.Parallel()
	cluster := harness.Start(t, harness.Options{Nodes: 3, Direct: true})
	one, two := ctl{t, cluster.Node(1)}, ctl{t, cluster.Node(2)}
	one.soonPrints("add_vhost v", 0, "")
	two.soonPrints("set_permissions -p v guest a b c", 0, "")
	one.soonPrints("list_permissions -p v", 0, "guest\ta\tb\tc")
	two.prints("await_online_nodes 3", 0, "")
	two.prints("-n understudy@1 delete_vhost v", unavailable, "this is node 'understudy@2'")
	two.soonPrints("check_if_node_is_quorum_critical", 0, "understudy@2")

	conn, err := amqp.Dial(cluster.Node(3).URL())
	must(t, err)
	defer conn.Close()
	two.soonPrints("list_connections pid", 0, "<understudy@3.")
	two.prints("close_all_connections --global bye", 0, "Closed 0 connections") // the command closes only its own node's connections
	two.soonPrints("close_all_connections bye", 0, "Closed 1 connections")

	cluster.Node(3).Kill9()
	one.soonPrints("cluster_status --formatter json", 0, `"running_nodes":["understudy@1","understudy@2"]`)
	one.soonPrints("check_if_node_is_quorum_critical", unavailable, "no quorum")

	two.Kill9()
	two.prints("ping", unavailable, "no node is running")
	one.soonPrints("check_running", unavailable, "no quorum")
	one.prints("ping", 0, "")
	one.soonPrints("status", 0, "Readiness: no quorum")
}

func TestCtlReadsAStandbyAndChangesItOnlyAfterItsPromotion(t *testing.T) {
	t.Parallel()
	pair := harness.StartPair(t, harness.PairOptions{Direct: true})
	primary, standby := ctl{t, pair.Source.Node(1)}, ctl{t, pair.Standby.Node(1)}
	primary.prints("add_vhost v", 0, "")
	standby.soonPrints("list_vhosts", 0, "\nv\n")
	for _, check := range []string{"ping", "await_startup", "check_running", "check_local_alarms", "check_port_connectivity"} {
		standby.soonPrints(check, 0, "") // a container's health check must not restart a standby
	}
	standby.prints("check_virtual_hosts", unavailable, "standby")
	for _, change := range []string{"add_user u p", "delete_vhost v", `set_policy p . {"max-length":1}`, "trace_on"} {
		standby.prints(change, unavailable, "make changes on the primary")
	}
	must(t, pair.WaitCaughtUp(harness.Timeout))
	_, err := standby.Switchover(t.Context(), 0)
	must(t, err)
	standby.soonPrints("add_vhost new", 0, "")
	primary.soonPrints("add_vhost old", unavailable, "no longer the primary")
}
