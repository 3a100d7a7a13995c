package health

import (
	"testing"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/placement"
)

// grown makes the cluster five nodes and the proxy 6. Group 1 is on the nodes 1 to 3, and group 2
// on the nodes 3 to 5.
func grown(f *Facts) {
	for id := uint64(4); id <= 6; id++ {
		f.Members = append(f.Members, Member{
			ID:     id,
			Voter:  id < 6,
			Proxy:  id == 6,
			Report: &Report{Version: "0.3.0", Silence: map[uint64]float64{}},
		})
	}
	f.Groups = []Group{
		{ID: 0, Leader: 2, Voters: []uint64{1, 2, 3, 4, 5}},
		{ID: 1, Leader: 1, Voters: []uint64{1, 2, 3}},
		{ID: 2, Leader: 3, Voters: []uint64{3, 4, 5}, Remote: true},
	}
}

// placed fills in the replica planner's input from the members and groups in f.
func placed(f *Facts) {
	for _, m := range f.Members {
		n := placement.Node{ID: m.ID, Weight: 1, Draining: m.Draining, Down: m.Silence}
		if m.Proxy {
			n.Weight = 0
		}
		f.Placement.Nodes = append(f.Placement.Nodes, n)
	}
	for _, g := range f.Groups {
		f.Placement.Groups = append(f.Placement.Groups, placement.Group{ID: g.ID, Leader: g.Leader, Voters: g.Voters})
	}
}

func secondGroup(leader uint64, voters ...uint64) func(*Facts) {
	return func(f *Facts) { f.Groups[2].Leader, f.Groups[2].Voters = leader, voters }
}

func single(f *Facts) { f.Groups[2].Single = true }

func draining(ids ...uint64) func(*Facts) {
	return func(f *Facts) {
		for _, id := range ids {
			f.Members[id-1].Draining = true
		}
	}
}

func moving(age time.Duration) func(*Facts) {
	return func(f *Facts) {
		f.Placement.Running = []api.ReplicaMove{
			{Group: 2, Kind: "swap", From: 4, To: 1, Step: "copying", Since: start.Add(-age).UnixMilli()},
		}
	}
}

func movedVhost(name, step string, age time.Duration, missing ...uint64) func(*Facts) {
	return func(f *Facts) {
		move := &api.VhostMove{Step: step, Since: start.Add(-age).UnixMilli()}
		f.Placement.Vhosts = []MovedVhost{{Name: name, Move: move, Missing: missing}}
	}
}

func lostAt(ago time.Duration) func(*Facts) {
	return func(f *Facts) { f.Groups[1].LostAt = start.Add(-ago) }
}

var placementStates = []state{
	{"node-silent", "It is a proxy, so no quorum", changes{grown, dead(6), placed}},
	{"group-without-quorum!", "group 2 understudy@4 and understudy@5 are down",
		changes{grown, dead(4, 5), secondGroup(0, 3, 4, 5), placed}},
	{"group-without-quorum! node-silent", "understudy@4 is down", changes{grown, dead(4, 6), secondGroup(0, 4), single}},
	{"group-without-quorum!", "understudy@4 is down", changes{grown, dead(4), secondGroup(0)}},
	{"group-without-quorum!", "needs all its replicas", changes{grown, dead(3), func(f *Facts) {
		f.Groups[1].Leader = 0
		f.Groups[1].Doubtful = true
		f.NotReady = "node is not registered in group 1"
	}}},
	{"no-leader!", "A quorum is reachable", changes{grown, dead(4), secondGroup(0, 3, 4, 5)}},
	{"no-leader!", "No quorum: 2 of 5", changes{grown, dead(3, 4, 5), leaderless, secondGroup(0, 3, 4, 5), placed}},
	{"replica-behind!", "lacks 5 B", changes{func(f *Facts) { f.Groups[1].Incoming.Lacking = 5 }}},
	{"replica-behind", "It has 7 B so far", changes{func(f *Facts) { f.Groups[1].Incoming.Received = 7 }}},
	{"replica-incomplete", "7 messages", changes{copying}},
	{"too-few-replicas", "groups plan", changes{grown, secondGroup(3, 3, 4), placed}},
	{"too-few-replicas", "balance on", changes{grown, secondGroup(3, 3), placed, func(f *Facts) { f.Placement.Manual = true }}},
	{"rule-unmet", "no node in zone x", changes{grown, placed, func(f *Facts) {
		f.Placement.Rules, _ = placement.Parse([]byte(`{"default": {"leaders": ["x"]}}`))
	}}},
	{"rule-unmet", "must be an object", changes{func(f *Facts) { f.Placement.RulesError = "placement: must be an object" }}},
	{"two-nodes", "third node", changes{func(f *Facts) { f.Members = f.Members[:2] }}},
	{"node-not-promoted", "nodes promote 3", changes{func(f *Facts) { f.Members[2].Voter = false }}},
	{"move-stuck", "1h0m0s ago, and its step is copying (group 2: move a replica from node 4 to node 1", changes{grown, moving(time.Hour)}},
	{"move-stuck", "vhosts move 'my shop' --cancel", changes{movedVhost("my shop", api.VhostMoveCopying, time.Hour)}},
	{"vhost-data-missing!", "vhosts delete shop", changes{movedVhost("shop", api.VhostMoveFailed, time.Hour, 2)}},
	{"drain-blocked drain-blocked drain-blocked", "only 2 can hold replicas", changes{grown, draining(3, 4, 5), placed}},
	{"recent-writes-lost", "Group 1 may have lost", changes{on(2, lostAt(time.Hour)), on(3, lostAt(time.Minute))}},
	{"primary-unhealthy!", "its group-without-quorum", changes{asStandby, behind, alert(api.ProblemGroupQuorum)}},
}

func TestPlannedChangesAndProxiesAreNoProblem(t *testing.T) {
	for name, c := range map[string]changes{
		"a proxy":          {grown, placed},
		"a single copy":    {grown, secondGroup(4, 4), single},
		"a move":           {grown, moving(time.Minute), draining(4), placed},
		"a vhost's move":   {grown, movedVhost("shop", api.VhostMoveCopying, time.Minute)},
		"an old loss":      {grown, lostAt(25 * time.Hour)},
		"a drained node":   {grown, draining(6), placed, func(f *Facts) { f.Members[5].Report.NotReady = "node is drained" }},
		"that node's view": {grown, draining(6), placed, func(f *Facts) { f.Self, f.NotReady = 6, "node is drained" }},
	} {
		if v := after(time.Minute, changed(healthy(), c)); v.Verdict != api.VerdictOK || v.Quorum.Voters != 5 || v.Quorum.Tolerates != 1 {
			t.Errorf("%s: %+v", name, v.Status)
		}
	}
}

func TestTheWeakestGroupDecidesHowManyNodesMayFail(t *testing.T) {
	for _, c := range []struct {
		changes changes
		want    api.Quorum
	}{
		{nil, api.Quorum{Voters: 5, Reachable: 5, Tolerates: 1, Weakest: 1}},
		{changes{dead(6)}, api.Quorum{Voters: 5, Reachable: 5, Tolerates: 1, Weakest: 1}},
		{changes{dead(5)}, api.Quorum{Voters: 5, Reachable: 4, Tolerates: 0, Weakest: 2}},
		{changes{dead(2, 5)}, api.Quorum{Voters: 5, Reachable: 3, Tolerates: 0}},
		{changes{dead(4, 5)}, api.Quorum{Voters: 5, Reachable: 3, Tolerates: -1, Weakest: 2}},
		{changes{dead(4), secondGroup(0, 4), single}, api.Quorum{Voters: 5, Reachable: 4, Tolerates: -1, Weakest: 2}},
		{changes{func(f *Facts) { f.Groups[1].Doubtful = true }}, api.Quorum{Voters: 5, Reachable: 5, Tolerates: 0, Weakest: 1}},
		{changes{secondGroup(0)}, api.Quorum{Voters: 5, Reachable: 5, Tolerates: 0, Weakest: 2}},
		{changes{copying}, api.Quorum{Voters: 5, Reachable: 5, Tolerates: 0, Weakest: 1}},
	} {
		if got := changed(changed(healthy(), changes{grown}), c.changes).Service().Quorum; got != c.want {
			t.Errorf("got %+v, want %+v", got, c.want)
		}
	}
}

func copying(f *Facts) {
	f.IncompleteReplicas = []api.IncompleteReplica{{Group: 1, Reason: "7 messages of streams are still to be copied"}}
}
