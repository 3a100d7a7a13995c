package failover

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/interop/internal/harness"
	"github.com/understudy-mq/understudy/interop/upgrade"
)

// fault is a named failure. do injects it, lets it last and repairs it. It returns the affected
// node (0 for all or none) and a description.
type fault struct {
	name string
	do   func(ctx context.Context, r *round) (victim int, what string, err error)
	// power is set if the fault needs nodes that can simulate a power cut.
	power bool
	lasts time.Duration // the duration, for faults that do not choose one
	// released is set if the nodes start on the previous release and end on this version.
	released bool
	sites    bool // the fault makes the clients move to the standby
}

// faults lists the faults in the order in which the rounds use them.
var faults = []fault{
	{name: "kill-leader", do: killLeader},
	{name: "pause-leader", do: pauseLeader},
	{name: "partition-full", do: partitionFull},
	{name: "kill-follower", do: killFollower},
	{name: "kill-all", do: killAll},
	{name: "partition-one-way", do: partitionOneWay},
	{name: "pause-follower", do: pauseFollower},
	{name: "slow-disk", do: slowDisk},
	{name: "leader-transfer", do: leaderTransfer},
	{name: "hang-leader", do: hangLeader, lasts: 30 * time.Second},
	{name: "hang-follower", do: hangFollower, lasts: 30 * time.Second},
	{name: "power-all", do: powerAll, power: true},
	{name: "power-leader", do: powerLeader, power: true},
	{name: "upgrade", do: roll(3), released: true},
}

// rolled is the rolling upgrade that the short test run uses as its fault "upgrade".
var rolled = fault{name: "upgrade", do: roll(1), released: true}

func named(name string) (fault, bool) {
	for _, f := range faults {
		if f.name == name {
			return f, true
		}
	}
	return fault{}, false
}

func killLeader(ctx context.Context, r *round) (int, string, error) {
	return r.leader, fmt.Sprintf("kill -9 of node %d", r.leader), killAndRestart(ctx, r, r.leader, 4*time.Second)
}

func killFollower(ctx context.Context, r *round) (int, string, error) {
	victim := r.follower()
	return victim, fmt.Sprintf("kill -9 of node %d", victim), killAndRestart(ctx, r, victim, 3*time.Second)
}

func killAndRestart(ctx context.Context, r *round, id int, down time.Duration) error {
	r.begin()
	r.cluster.Node(id).Kill9()
	r.hold(ctx, down+r.upTo(2*time.Second))
	return r.cluster.Node(id).Start()
}

func killAll(ctx context.Context, r *round) (int, string, error) {
	r.begin()
	nodes := r.cluster.Running()
	r.cluster.KillAll()
	r.hold(ctx, r.upTo(2*time.Second))
	for _, n := range nodes {
		if err := n.Start(); err != nil {
			return 0, "", err
		}
	}
	return 0, "kill -9 of all nodes", nil
}

// powerAll kills all nodes and discards their unsynced writes.
func powerAll(ctx context.Context, r *round) (int, string, error) {
	what, err := cutPower(ctx, r, r.cluster.Members())
	return 0, what, err
}

func powerLeader(ctx context.Context, r *round) (int, string, error) {
	what, err := cutPower(ctx, r, []*harness.Node{r.cluster.Node(r.leader)})
	return r.leader, fmt.Sprintf("node %d: %s", r.leader, what), err
}

func cutPower(ctx context.Context, r *round, nodes []*harness.Node) (what string, err error) {
	r.begin()
	loss, err := harness.CutPower(nodes, r.rng)
	if err != nil {
		return "", err
	}
	r.hold(ctx, r.upTo(2*time.Second))
	for _, n := range nodes {
		if err := n.Start(); err != nil {
			return "", err
		}
	}
	return loss.String(), nil
}

func pauseLeader(ctx context.Context, r *round) (int, string, error) {
	return pause(ctx, r, r.leader)
}

func pauseFollower(ctx context.Context, r *round) (int, string, error) {
	return pause(ctx, r, r.follower())
}

func pause(ctx context.Context, r *round, id int) (int, string, error) {
	r.begin()
	if err := r.cluster.Node(id).Pause(); err != nil {
		return id, "", err
	}
	r.hold(ctx, 5*time.Second)
	return id, fmt.Sprintf("node %d stopped for 5 s", id), r.cluster.Node(id).Resume()
}

// partitionFull isolates one node for long enough that it disconnects its clients. Two times in
// three, that node is the leader.
func partitionFull(ctx context.Context, r *round) (int, string, error) {
	victim := r.leader
	if r.rng.IntN(3) == 0 {
		victim = r.follower()
	}
	r.begin()
	r.cluster.Isolate(victim)
	r.hold(ctx, 6*time.Second+r.upTo(2*time.Second))
	r.cluster.Heal()
	return victim, fmt.Sprintf("node %d cut off", victim), nil
}

// partitionOneWay blocks either the leader's outgoing or its incoming traffic.
func partitionOneWay(ctx context.Context, r *round) (int, string, error) {
	victim, what := r.leader, fmt.Sprintf("node %d cannot be heard", r.leader)
	isolated := r.rng.IntN(2) == 0
	if isolated {
		what = fmt.Sprintf("node %d cannot hear", victim)
	}
	r.begin()
	for _, n := range r.cluster.Members() {
		switch {
		case n.ID == victim:
		case isolated:
			r.cluster.CutOneWay(n.ID, victim)
		default:
			r.cluster.CutOneWay(victim, n.ID)
		}
	}
	r.hold(ctx, 6*time.Second+r.upTo(2*time.Second))
	r.cluster.Heal()
	return victim, what, nil
}

// slowDisk delays each sync of one node by 100 ms, for 6 s. A slow follower delays no client, so
// the node's sync metrics must prove that the fault took effect.
func slowDisk(ctx context.Context, r *round) (int, string, error) {
	victim := r.leader
	if r.rng.IntN(2) == 0 {
		victim = r.follower()
	}
	node := r.cluster.Node(victim)
	before, err := syncsOf(ctx, node)
	if err != nil {
		return victim, "", err
	}
	r.begin()
	stop, how, err := node.SlowDisk(100 * time.Millisecond)
	if err != nil {
		return victim, "", err
	}
	r.hold(ctx, 6*time.Second)
	stop()
	after, err := syncsOf(ctx, node)
	if mean := after.meanSince(before); mean > 50*time.Millisecond {
		r.noticed = fmt.Sprintf("%d syncs took %v each", after.count-before.count, mean.Round(time.Millisecond))
	}
	return victim, fmt.Sprintf("node %d: %s", victim, how), err
}

func hangLeader(ctx context.Context, r *round) (int, string, error) {
	return hang(ctx, r, r.leader)
}

func hangFollower(ctx context.Context, r *round) (int, string, error) {
	return hang(ctx, r, r.follower())
}

// hang blocks a node's syncs for a while. The other nodes must keep confirming.
func hang(ctx context.Context, r *round, victim int) (int, string, error) {
	r.begin()
	stop, err := r.cluster.Node(victim).HangDisk()
	if err != nil {
		return victim, "", err
	}
	r.hold(ctx, r.fault.lasts)
	err = harness.Await(harness.Timeout, func(context.Context) error {
		if served := r.load.History.Confirmed() - r.beganCount; served < confirmedMin {
			return fmt.Errorf("only %d messages were confirmed while the disk of node %d hung", served, victim)
		}
		return nil
	})
	if !r.cluster.Node(victim).Running() {
		err = errors.Join(err, fmt.Errorf("the other nodes did not serve before node %d gave up its disk", victim))
	}
	r.healed = r.load.History.Now()
	stop()
	return victim, fmt.Sprintf("the disk of node %d hung for %v", victim, time.Duration(r.healed-r.began).Round(time.Second)), err
}

// syncs holds a node's metrics for the syncs of its log.
type syncs struct {
	count int
	took  time.Duration
}

func (s syncs) meanSince(before syncs) time.Duration {
	return (s.took - before.took) / time.Duration(max(1, s.count-before.count))
}

func syncsOf(ctx context.Context, n *harness.Node) (syncs, error) {
	metrics, err := n.Metrics(ctx)
	const name = "understudy_log_fsync_seconds"
	return syncs{int(metrics[name+"_count"]), time.Duration(metrics[name+"_sum"] * float64(time.Second))}, err
}

func leaderTransfer(ctx context.Context, r *round) (int, string, error) {
	to := r.follower()
	r.begin()
	cmd := exec.CommandContext(ctx, harness.Binary(r.t), "nodes", "transfer-leader", fmt.Sprint(r.group), fmt.Sprint(to),
		"--admin-url", "http://"+r.cluster.Node(r.leader).Admin)
	if out, err := cmd.CombinedOutput(); err != nil {
		return to, "", fmt.Errorf("nodes transfer-leader %d %d: %w: %s", r.group, to, err, out)
	}
	r.hold(ctx, 2*time.Second)
	return 0, fmt.Sprintf("leadership handed to node %d", to), nil
}

// roll returns a fault that upgrades the nodes from a release one at a time, then downgrades as
// many as the argument back says, and upgrades those again.
func roll(back int) func(context.Context, *round) (int, string, error) {
	return func(ctx context.Context, r *round) (int, string, error) {
		old := upgrade.Previous(r.t)
		now := harness.Binary(r.t)
		runs := map[int]string{1: old.Binary(r.t), 2: old.Binary(r.t), 3: old.Binary(r.t)}
		r.begin()
		for _, step := range []struct {
			nodes  int
			binary string
		}{{3, now}, {back, old.Binary(r.t)}, {back, now}} {
			for id := range step.nodes {
				runs[1+id] = step.binary
				if err := errors.Join(r.cluster.Node(1+id).Replace(ctx, step.binary), tellOutdated(r.cluster, runs, now)); err != nil {
					return 0, "", err
				}
			}
		}
		return 0, fmt.Sprintf("3 nodes from %s to this version, %d of them back and forward again", old.Version, back), nil
	}
}

// tellOutdated waits until every node of this version reports exactly the nodes of the release as
// outdated.
func tellOutdated(c *harness.Cluster, runs map[int]string, now string) error {
	for id, binary := range runs {
		if binary != now {
			continue
		}
		if err := harness.Await(harness.Timeout, func(ctx context.Context) error {
			var rows []struct {
				Name     string
				Outdated bool
			}
			if err := c.Node(id).Get(ctx, "/api/nodes", &rows); err != nil {
				return err
			}
			for i, row := range rows {
				if row.Outdated != (runs[1+i] != now) {
					return fmt.Errorf("node %d says of %s that outdated is %v", id, row.Name, row.Outdated)
				}
			}
			return nil
		}); err != nil {
			return err
		}
	}
	return nil
}

// clusterFor starts the nodes that a fault needs.
func clusterFor(t testing.TB, f fault) *harness.Cluster {
	o := harness.Options{Nodes: 3, Cuttable: f.power}
	if f.released {
		o.Binary = upgrade.Previous(t).Binary(t)
	}
	return harness.Start(t, o)
}
