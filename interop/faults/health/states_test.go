package health

import (
	"errors"
	"os"
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/interop/internal/harness"
)

// cause puts the clusters into a bad state. It returns the health that the nodes must report, and a
// function that repairs them.
type cause func(t *testing.T, r *rig) (expectation, func())

type state struct {
	name         string
	cause        cause
	alerts       string // the alerts that must fire, without the prefix Understudy
	noSwitchover bool   // standby plan must not promise a switchover
	quick        bool   // the state is also tested without -long
}

// groups are lists of bad states to test. The lists run concurrently, each on its own clusters.
var groups = []struct {
	name   string
	shape  shape
	states []state
}{
	{"primary", shape{primary: 3, standby: 1}, []state{
		{name: "leader-paused", cause: leaderPaused, alerts: "NodeUnreachable OtherSiteUnhealthy"},
		{name: "quorum-lost", cause: quorumLost, alerts: "QuorumLost", noSwitchover: true, quick: true},
	}},
	{"host", shape{primary: 3, standby: 1, faults: true}, []state{
		{name: "apply-stalled", cause: applyStalled, alerts: "NodeNotServing"},
		{name: "excluded-data-directory", cause: excludedDirectory, alerts: "NodeNotServing"},
	}},
	{"replication", shape{primary: 1, standby: 1}, []state{
		{name: "primary-dead", cause: primaryDead, alerts: "PrimaryUnreachable Down", noSwitchover: true},
		{name: "standby-permanently-gone", cause: standbyGone, alerts: "ReplicationStopped"}, // must be last
	}},
	{"dashboard", shape{primary: 3, standby: 3}, []state{
		{name: "healthy-pair", cause: healthyPair},
	}},
}

// inPrimary expects the same problem on all nodes of the primary, and its report on the standby.
func inPrimary(w want) expectation { return sides(w, want{problem: "primary-unhealthy", says: w.says}) }

func leaderPaused(t *testing.T, r *rig) (expectation, func()) {
	id, _, err := r.primary.WaitLeader(0, harness.Timeout)
	must(t, err)
	victim := r.primary.Node(id)
	must(t, victim.Pause())
	w := want{problem: "node-silent", says: name(victim) + " is unreachable", down: []*harness.Node{victim}}
	return inPrimary(w), func() { must(t, victim.Resume()) }
}

func quorumLost(t *testing.T, r *rig) (expectation, func()) {
	c := r.primary
	c.Node(2).Kill9()
	c.Node(3).Kill9()
	return inPrimary(want{problem: "no-leader", says: "No quorum: 1 of 3", down: c.Members()}), func() { restart(t, c.Node(2), c.Node(3)) }
}

func excludedDirectory(t *testing.T, r *rig) (expectation, func()) {
	victim := r.primary.Node(3)
	victim.Kill9()
	must(t, os.Rename(victim.Data, victim.Data+".current"))
	must(t, os.MkdirAll(victim.Data+"/log", 0o755))
	must(t, os.Link(victim.Data+".current/node.json", victim.Data+"/node.json"))
	must(t, os.WriteFile(victim.Data+"/log/excluded", []byte("1"), 0o644))
	restart(t, victim)
	expect := func(n *harness.Node, ofStandby bool) want {
		if ofStandby {
			return want{problem: "primary-unhealthy", says: name(victim)}
		}
		return want{problem: "node-excluded", says: "its own current data directory", down: []*harness.Node{victim}, noUsers: n == victim}
	}
	return expect, func() {
		victim.Kill9()
		must(t, errors.Join(os.RemoveAll(victim.Data), os.Rename(victim.Data+".current", victim.Data)))
		restart(t, victim)
	}
}

func primaryDead(t *testing.T, r *rig) (expectation, func()) {
	r.primary.KillAll()
	return sides(want{}, want{problem: "primary-unreachable", says: "understudy@1"}), func() { restart(t, r.primary.Members()...) }
}

func applyStalled(t *testing.T, r *rig) (expectation, func()) {
	victim := r.primary.Node(2)
	repair := setFault(t, victim, "stall", "a slow command") // a queue's name would stall the system group too, by its audit record
	must(t, r.primary.Node(1).Put(t.Context(), "/api/queues/%2F/slow", `{"durable":true,"arguments":{"note":"a slow command"}}`))
	return inPrimary(want{problem: "group-stalled", says: "stalled on understudy@2", down: []*harness.Node{victim}}), repair
}

func standbyGone(t *testing.T, r *rig) (expectation, func()) {
	var s status
	must(t, r.primary.Node(1).Get(t.Context(), "/api/status", &s))
	forget := []string{"standby", "forget", s.Replication[0].Name, "--admin-url", "http://" + r.primary.Node(1).Admin}
	if out, code := understudy(t.Context(), t, forget...); code != 1 || !strings.Contains(out, "is connected") {
		t.Errorf("forgetting a connected standby: exit code %d, %s", code, out)
	}
	r.standby.KillAll()
	if r.prometheus != nil {
		r.prometheus.scrape(t, r)
	}
	absent := want{problem: "standby-absent", says: "standby forget --force " + s.Replication[0].Name}
	return sides(absent, want{}), func() { run(t, append(forget, "--force")...) }
}
