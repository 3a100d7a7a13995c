package management

import (
	"slices"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/replication"
)

func TestSkewNamesTheNodesThatNoMajorityConfirms(t *testing.T) {
	const day = 24 * time.Hour
	for name, c := range map[string]struct {
		ahead   []time.Duration // of node 1's clock
		cluster time.Duration
		want    []uint64 // 0 stands for the cluster's time
	}{
		"all agree":            {ahead: []time.Duration{0, time.Second, -time.Second}},
		"another is ahead":     {ahead: []time.Duration{0, 0, day}, want: []uint64{3}},
		"this one is ahead":    {ahead: []time.Duration{0, -day, -day}, cluster: -day, want: []uint64{1}},
		"two are up, and vary": {ahead: []time.Duration{0, day}, want: []uint64{1, 2}},
		"alone":                {ahead: []time.Duration{0}},
		"the cluster is ahead": {ahead: []time.Duration{0, 0, 0}, cluster: day, want: []uint64{0}},
	} {
		v := &view{cluster: api.Cluster{Node: 1}, clocks: clockView{nodes: map[uint64]replication.Clock{}, voters: []uint64{1, 2, 3}, cluster: c.cluster}}
		for i, d := range c.ahead {
			v.clocks.nodes[uint64(i+1)] = replication.Clock{Ahead: d}
		}
		got := append(skewedClocks(v), driftedTime(v)...)
		if !slices.EqualFunc(got, c.want, func(p api.Problem, id uint64) bool {
			return id == 0 && p.ID == api.ProblemClusterTime || p.ID == api.ProblemClockSkew && p.Node == api.NodeName(id)
		}) {
			t.Errorf("%s: %+v, want %v", name, got, c.want)
		}
	}
}

func TestAClockThatIsAheadHidesNoProblem(t *testing.T) {
	now := time.Now()
	told := []api.Problem{{ID: api.ProblemNoLeader, Since: now.Add(time.Hour - time.Minute).UnixMilli()}, {ID: api.ProblemDisk, Since: now.Add(time.Hour + time.Second).UnixMilli()}}
	if got := together(now, [][]api.Problem{onOwnClock(told, replication.Clock{Ahead: time.Hour})}); len(got) != 2 {
		t.Errorf("%+v, want both", got)
	}
}

func TestAnOlderReleasesClockIsNeverOverestimatedForAWrongOwnClock(t *testing.T) {
	sampled := time.UnixMilli(1_700_000_000_000)
	for own, want := range map[time.Duration]time.Duration{3 * time.Second: 3 * time.Second, time.Hour: 0, -time.Hour: 0} {
		if got := estimate(sampled, sampled.Add(own)).Sub(sampled); got != want {
			t.Errorf("own clock %v after the sample: %v, want %v", own, got, want)
		}
	}
}

func TestARecordedAddressThatMayNotLeadToTheNodeIsAProblem(t *testing.T) {
	for _, c := range []struct {
		recorded, listen, advertised string
		problem                      bool
	}{
		{"10.0.0.1:7400", "10.0.0.1:7400", "", false},
		{"10.0.0.1:7400", ":7400", "", false},
		{"one:7400", "10.0.0.1:7400", "", false},
		{"proxy:9000", "10.0.0.1:7400", "proxy:9000", false},
		{"10.0.0.1:7400", "10.0.0.1:7410", "", true},
		{"10.0.0.1:7400", "10.0.0.9:7400", "", true},
		{"127.0.0.1:7400", "0.0.0.0:7400", "", true},
	} {
		v := &view{listen: c.listen, advertised: c.advertised, cluster: api.Cluster{Node: 1, Members: []api.Member{{ID: 1, Address: c.recorded}, {ID: 2, Address: "10.0.0.2:7400"}}}}
		if got := misaddressedNode(v); len(got) > 0 != c.problem {
			t.Errorf("%+v: %+v", c, got)
		}
	}
}
