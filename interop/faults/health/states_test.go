package health

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/cmd/loopback"
	"github.com/understudy-mq/understudy/interop/harness"
)

// cause brings a state about. It returns what the nodes have to show, and the repair.
type cause func(t *testing.T, r *rig) (expectation, func())

type state struct {
	name         string
	cause        cause
	alerts       string // that have to fire, without the prefix Understudy
	noSwitchover bool   // link plan must not promise one
	quick        bool   // it runs without -long
	ownRig       bool   // it changes the roles, so it gets clusters of its own
}

// groups run at the same time, each on one rig.
var groups = []struct {
	name   string
	shape  shape
	states []state
}{
	{"primary", shape{primary: 3, standby: 1}, append(nodeStates(false),
		state{name: "quorum-lost", cause: quorumLost(false), alerts: "QuorumLost", noSwitchover: true, quick: true},
	)},
	{"standby", shape{primary: 1, standby: 3}, append(nodeStates(true),
		state{name: "standby-quorum-lost", cause: quorumLost(true), alerts: "QuorumLost OtherSiteUnhealthy", noSwitchover: true},
	)},
	{"host", shape{primary: 3, standby: 1, faults: true}, []state{
		{name: "partial-partition", cause: partialPartition, alerts: "NodeUnreachable"},
		{name: "apply-stalled", cause: applyStalled, alerts: "NodeNotServing"},
		{name: "clock-skewed", cause: clockSkewed, alerts: "ClockSkew"},
		{name: "stale-data-directory", cause: wrongDirectory(true), alerts: "NodeNotServing"},
		{name: "empty-data-directory", cause: wrongDirectory(false), alerts: "NodeNotServing"},
		{name: "standby-permanently-gone", cause: standbyGone, alerts: "ReplicationStopped"}, // must be last
	}},
	{"work", shape{primary: 3, standby: 1}, []state{
		{name: "bridge-stuck", cause: bridgeStuck, alerts: "BridgeStuck"},
		{name: "bridge-down", cause: bridgeDown, alerts: "BridgeStuck"},
		{name: "backup-stopped", cause: backupStopped, alerts: "BackupStale"},
		{name: "disk-full", cause: diskFull, alerts: "ResourceAlarm"},
		{name: "learner-dead", cause: learnerFault("dead"), alerts: "NodeUnreachable"},
		{name: "learner-frozen", cause: learnerFault("frozen"), alerts: "NodeUnreachable"},
	}},
	{"backup", shape{primary: 1, args: []string{"--backup-age-max", "3600"}}, []state{
		{name: "backup-overdue", cause: backupOverdue, alerts: "BackupStale"},
	}},
	{"replication", shape{primary: 3, standby: 3}, []state{
		{name: "standby-refused", cause: standbyRefused, alerts: "ReplicationStopped", noSwitchover: true, quick: true},
		{name: "standby-absent", cause: siteDead(true), alerts: "ReplicationStopped Down"},
		{name: "primary-dead", cause: siteDead(false), alerts: "PrimaryUnreachable Down", noSwitchover: true},
		{name: "standby-lagging", cause: standbyLagging, alerts: "ReplicationLag", noSwitchover: true},
		{name: "confirms-blocked", cause: confirms("block", "confirms-blocked", "confirms are blocked"), alerts: "ConfirmsBlocked", noSwitchover: true},
		{name: "confirms-degraded", cause: confirms("degrade(2s)", "confirms-degraded", "confirms stop waiting"), alerts: "ConfirmsDegraded", noSwitchover: true},
	}},
	{"failover", shape{primary: 3, standby: 3}, []state{
		{name: "healthy-pair", cause: healthyPair, ownRig: true},
		{name: "fenced", cause: fenced, alerts: "FormerPrimary ReplicationStopped", ownRig: true},
		{name: "fenced-with-unreplicated-messages", cause: lostTail, alerts: "FormerPrimary", ownRig: true},
		{name: "split-brain", cause: splitBrain, alerts: "SplitBrain", ownRig: true},
	}},
}

// site returns one cluster, and the problem with which the other one reports its problems.
func (r *rig) site(standby bool) (c *harness.Cluster, relayed string) {
	if standby {
		return r.standby, "standby-unhealthy"
	}
	return r.primary, "primary-unhealthy"
}

// inSite expects own of one cluster's nodes, and of the other cluster that it reports the same.
func (r *rig) inSite(standby bool, says string, own func(n *harness.Node) want) expectation {
	_, relayed := r.site(standby)
	return func(n *harness.Node, ofStandby bool) want {
		if ofStandby != standby {
			return want{problem: relayed, says: says}
		}
		return own(n)
	}
}

// inPrimary expects the same problem on all nodes of the primary, and its report on the standby.
func (r *rig) inPrimary(w want) expectation {
	return r.inSite(false, w.says, func(*harness.Node) want { return w })
}

// nodeStates are the leader and a follower of one cluster, each dead, frozen and partitioned.
func nodeStates(standby bool) (states []state) {
	for _, role := range []string{"leader", "follower"} {
		for _, fault := range []string{"dead", "frozen", "partitioned"} {
			name := map[bool]string{true: "standby-"}[standby] + role + "-" + fault
			states = append(states, state{name: name, cause: nodeFault(standby, role == "leader", fault), alerts: "NodeUnreachable OtherSiteUnhealthy"})
		}
	}
	return states
}

func nodeFault(standby, leader bool, fault string) cause {
	return func(t *testing.T, r *rig) (expectation, func()) {
		c, _ := r.site(standby)
		victim := withRole(t, c, leader)
		repair := disable(t, c, victim, fault)
		says := name(victim) + " is unreachable"
		return r.inSite(standby, says, func(n *harness.Node) want {
			if n == victim {
				return want{problem: "no-leader", says: "No quorum: 1 of 3", down: c.Members()}
			}
			return want{problem: "node-silent", says: says, down: []*harness.Node{victim}}
		}), repair
	}
}

// disable kills, freezes or partitions a node, and returns the repair.
func disable(t *testing.T, c *harness.Cluster, n *harness.Node, fault string) func() {
	switch fault {
	case "dead":
		n.Kill9()
		return func() { restart(t, n) }
	case "frozen":
		must(t, n.Pause())
		return func() { must(t, n.Resume()) }
	}
	c.Isolate(n.ID)
	return c.Heal
}

func learnerFault(fault string) cause {
	return func(t *testing.T, r *rig) (expectation, func()) {
		learner := r.primary.Node(4)
		if !learner.Running() {
			must(t, r.primary.Node(1).Put(t.Context(), "/api/cluster/balance", `{"on":false}`)) // so that it stays a learner
			must(t, learner.Start("--join", "http://"+r.primary.Node(1).Admin))
			r.await(t, harness.Patience, green)
		}
		return r.inPrimary(want{problem: "node-silent", says: "understudy@4 is unreachable", down: []*harness.Node{learner}}), disable(t, r.primary, learner, fault)
	}
}

func quorumLost(standby bool) cause {
	return func(t *testing.T, r *rig) (expectation, func()) {
		c, _ := r.site(standby)
		c.Node(2).Kill9()
		c.Node(3).Kill9()
		return r.inSite(standby, "No quorum: 1 of 3", func(*harness.Node) want {
			return want{problem: "no-leader", says: "understudy@2 and understudy@3", down: c.Members()}
		}), func() { restart(t, c.Node(2), c.Node(3)) }
	}
}

// partialPartition cuts two nodes from each other. Whether they still serve depends on the leaders.
func partialPartition(_ *testing.T, r *rig) (expectation, func()) {
	r.primary.CutBoth(2, 3)
	return r.inPrimary(want{problem: "partition", says: "between understudy@2 and understudy@3", anyDown: true}), r.primary.Heal
}

func applyStalled(t *testing.T, r *rig) (expectation, func()) {
	victim := r.primary.Node(2)
	repair := setFault(t, victim, "stall", "a-slow-queue")
	must(t, r.primary.Node(1).Put(t.Context(), "/api/queues/%2F/a-slow-queue", `{"durable":true}`))
	return r.inPrimary(want{problem: "group-stalled", says: "stalled on understudy@2", down: []*harness.Node{victim}}), repair
}

func clockSkewed(t *testing.T, r *rig) (expectation, func()) {
	return r.inPrimary(want{problem: "clock-skew", says: "The clock of understudy@3"}), setFault(t, r.primary.Node(3), "clock", "1h")
}

// wrongDirectory starts a node on an older copy of its data directory, or on an empty one.
func wrongDirectory(olderCopy bool) cause {
	return func(t *testing.T, r *rig) (expectation, func()) {
		victim := r.primary.Node(3)
		if olderCopy {
			victim.Kill9()
			must(t, exec.Command("cp", "-a", victim.Data, victim.Data+".older").Run())
			restart(t, victim)
			must(t, publish(t.Context(), r.primary.Node(1), "work", 10))
			r.await(t, harness.Patience, green)
		}
		victim.Kill9()
		must(t, os.Rename(victim.Data, victim.Data+".current"))
		if olderCopy {
			must(t, os.Rename(victim.Data+".older", victim.Data))
		}
		restart(t, victim)
		return r.inSite(false, "understudy@3", func(n *harness.Node) want {
				return want{problem: "node-excluded", says: "its own current data directory", down: []*harness.Node{victim}, noUsers: n == victim && !olderCopy}
			}), func() {
				victim.Kill9()
				must(t, errors.Join(os.RemoveAll(victim.Data), os.Rename(victim.Data+".current", victim.Data)))
				restart(t, victim)
			}
	}
}

func diskFull(t *testing.T, r *rig) (expectation, func()) {
	victim := r.primary.Node(3)
	room, err := victim.FullDisk()
	must(t, err)
	must(t, harness.Await(harness.Patience, func(ctx context.Context) error { // until it needs another log segment
		if err := publish(ctx, r.primary.Node(1), "work", 4<<20); err != nil || victim.Ready(ctx) {
			return errors.Join(errors.New("the node still writes"), err)
		}
		return nil
	}))
	return r.inPrimary(want{problem: "read-only", says: "stopped on understudy@3", down: []*harness.Node{victim}}), room
}

func (r *rig) delete(t *testing.T, path string) {
	_, err := r.primary.Node(1).Do(t.Context(), http.MethodDelete, path, nil)
	must(t, err)
}

func (r *rig) shovel(t *testing.T, name, to, queue string) {
	must(t, r.primary.Node(1).Put(t.Context(), "/api/parameters/shovel/%2F/"+name, fmt.Sprintf(
		`{"value":{"src-uri":"amqp://","src-queue":%q,"dest-uri":%q,"dest-queue":%q,"reconnect-delay":1}}`, name, to, queue)))
}

func bridgeStuck(t *testing.T, r *rig) (expectation, func()) {
	n := r.primary.Node(1)
	for _, queue := range []string{"stuck", "full"} {
		must(t, n.Put(t.Context(), "/api/queues/%2F/"+queue, `{"durable":true}`))
	}
	must(t, n.Put(t.Context(), "/api/policies/%2F/full", `{"pattern":"^full$","definition":{"max-length":1,"overflow":"reject-publish"}}`))
	r.shovel(t, "stuck", "amqp://", "full")
	for range 3 {
		must(t, publish(t.Context(), n, "stuck", 10))
	}
	return sides(want{problem: "bridge-waiting", says: "'stuck'"}, want{}), func() { r.delete(t, "/api/policies/%2F/full") }
}

func bridgeDown(t *testing.T, r *rig) (expectation, func()) {
	r.shovel(t, "down", "amqp://"+loopback.Addresses(t, 1)[0], "work")
	return sides(want{problem: "bridge-down", says: "'down'"}, want{}), func() { r.shovel(t, "down", "amqp://", "work") }
}

func (r *rig) backupArgs(t *testing.T) []string {
	var sources []string
	for _, n := range r.primary.Members() {
		sources = append(sources, n.Link)
	}
	return []string{"backup", "run", "--source", strings.Join(sources, ","), "--link-token-file", r.token, "--to", t.TempDir()}
}

func backupStopped(t *testing.T, r *rig) (expectation, func()) {
	args := r.backupArgs(t)
	follower := exec.CommandContext(t.Context(), harness.Binary(t), append(args, "--follow")...)
	must(t, follower.Start())
	awaitRoute(t, r.primary.Node(1), "/api/cluster", "backup_age_seconds")
	must(t, follower.Process.Kill())
	_ = follower.Wait() // it reports the signal
	return sides(want{problem: "backup-stale", says: "has stopped"}, want{}), func() { run(t, args...) }
}

func backupOverdue(t *testing.T, r *rig) (expectation, func()) {
	return sides(want{problem: "backup-stale", says: "--backup-age-max"}, want{}), func() { run(t, r.backupArgs(t)...) }
}

func standbyRefused(t *testing.T, r *rig) (expectation, func()) {
	write(t, r.token, "a token that nobody knows")
	w := want{problem: "link-refused", says: "--link-token-file"}
	return sides(w, w), func() { write(t, r.token, fenceToken) }
}

func siteDead(standby bool) cause {
	return func(t *testing.T, r *rig) (expectation, func()) {
		c, _ := r.site(standby)
		c.KillAll()
		return sides(
			want{problem: "standby-absent", says: "Start the standby"},
			want{problem: "primary-unreachable", says: "understudy@1, understudy@2 and understudy@3"},
		), func() { restart(t, c.Members()...) }
	}
}

func standbyGone(t *testing.T, r *rig) (expectation, func()) {
	var s status
	must(t, r.primary.Node(1).Get(t.Context(), "/api/status", &s))
	forget := []string{"link", "forget", s.Replication[0].Name, "--admin-url", "http://" + r.primary.Node(2).Admin}
	if out, code := understudy(t.Context(), t, forget...); code != 1 || !strings.Contains(out, "is connected") {
		t.Errorf("forgetting a connected standby: exit code %d, %s", code, out)
	}
	r.standby.KillAll()
	if r.prometheus != nil {
		r.prometheus.scrape(t, r)
	}
	return sides(want{problem: "standby-absent", says: "link forget " + s.Replication[0].Name}, want{}), func() { run(t, forget...) }
}

func standbyLagging(t *testing.T, r *rig) (expectation, func()) {
	r.wan.Store(wanHoldsEntries)
	for range 3 { // a read that is under way gets the first
		must(t, publish(t.Context(), r.primary.Node(1), "work", 10))
	}
	traffic(t, r.primary.Node(1))
	w := want{problem: "standby-lagging", says: "replication lag"}
	return sides(w, w), func() { r.wan.Store(wanUp) }
}

// confirms cuts the link of a primary whose confirms wait for the standby.
func confirms(onLoss, problem, standbySays string) cause {
	return func(t *testing.T, r *rig) (expectation, func()) {
		n := r.primary.Node(1)
		must(t, n.Put(t.Context(), "/api/policies/%2F/sync", fmt.Sprintf(
			`{"pattern":".*","apply-to":"vhost","definition":{"link-confirm":"sync","link-on-loss":%q}}`, onLoss)))
		awaitRoute(t, n, "/metrics", `mode="up"} 1`)
		r.await(t, harness.Patience, green)
		r.wan.Store(wanCut)
		traffic(t, n)
		return sides(want{problem: problem, says: "vhost '/'"}, want{problem: "primary-unreachable", says: standbySays}), func() { r.wan.Store(wanUp) }
	}
}

// rejoin stops the former primary, and makes its first node a standby of the promoted cluster.
func (r *rig) rejoin(t *testing.T) {
	old, promoted := r.primary.Node(1), r.standby.Node(1)
	r.primary.KillAll()
	run(t, "link", "rejoin", "--data", old.Data, "--source", promoted.Link, "--link-token-file", r.fenceTokens)
	old.Without("--cluster")
	must(t, old.Start("--link-seed", "1", "--link-source", promoted.Link, "--link-token-file", r.fenceTokens))
	if r.prometheus != nil {
		r.prometheus.scrape(t, r)
	}
}

func fenced(t *testing.T, r *rig) (expectation, func()) {
	awaitRoute(t, r.standby.Node(1), "/api/link/plan", `"planned":true`)
	run(t, "link", "switchover", "--admin-url", "http://"+r.standby.Node(1).Admin)
	return sides(want{problem: "fenced", says: "link rejoin"}, want{problem: "standby-absent", says: "link rejoin"}), func() { r.rejoin(t) }
}

func lostTail(t *testing.T, r *rig) (expectation, func()) {
	r.wan.Store(wanCut)
	for range 5 {
		must(t, publish(t.Context(), r.primary.Node(1), "work", 10))
	}
	run(t, "link", "promote", "--admin-url", "http://"+r.standby.Node(1).Admin)
	r.wan.Store(wanUp)
	w := want{problem: "lost-tail", says: "link lost-tail"}
	return sides(w, w), func() { r.rejoin(t) }
}

// splitBrain promotes a standby beside its live primary, with a token that cannot fence it.
func splitBrain(t *testing.T, r *rig) (expectation, func()) {
	write(t, r.token, readToken)
	if ok, why := planned(t, r.standby.Node(1)); ok || !strings.Contains(why, "--link-fence-token-file") {
		t.Errorf("link plan with a read token: %v, %s", ok, why)
	}
	run(t, "link", "promote", "--admin-url", "http://"+r.standby.Node(1).Admin)
	w := want{problem: "split-brain", says: "Stop the former primary"}
	return sides(w, w), func() {
		write(t, r.token, fenceToken)
		for _, n := range r.standby.Members() { // each may be the next leader
			awaitRoute(t, n, "/api/link/promotion", `:true}`)
		}
		r.rejoin(t)
	}
}
