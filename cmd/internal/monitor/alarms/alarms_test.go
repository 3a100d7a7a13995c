package alarms

import (
	"testing"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups/groupstest"
	"github.com/understudy-mq/understudy/cmd/internal/host/alarm"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/internal/diskspace"
)

func TestPublishersAreBlockedByTheirNodesAlarmOrWithoutAHealthyMajority(t *testing.T) {
	up := func(id uint64, a alarm.Alarms) core.NodeInfo {
		return core.NodeInfo{Node: id, Up: true, Alarms: uint8(a)}
	}
	down := core.NodeInfo{Node: 3}
	three := []uint64{1, 2, 3}
	for _, c := range []struct {
		name   string
		own    alarm.Alarms
		voters []uint64
		nodes  []core.NodeInfo
		want   string
	}{
		{"all well", 0, three, []core.NodeInfo{up(1, 0), up(2, 0), up(3, 0)}, ""},
		{"its own", alarm.Memory, three, []core.NodeInfo{up(1, 0), up(2, 0), up(3, 0)}, "low on memory"},
		{"its own, over by now", 0, three, []core.NodeInfo{up(1, alarm.Disk), up(2, 0), up(3, 0)}, ""},
		{"one other's", 0, three, []core.NodeInfo{up(1, 0), up(2, alarm.Disk), up(3, 0)}, ""},
		{"one other's, and the third is down", 0, three, []core.NodeInfo{up(1, 0), up(2, alarm.Disk), down}, "low on disk"},
		{"two others'", 0, three, []core.NodeInfo{up(1, 0), up(2, alarm.Disk), up(3, alarm.Memory)}, "low on memory & low on disk"},
		{"two others' of five", 0, []uint64{1, 2, 3, 4, 5}, []core.NodeInfo{up(1, 0), up(2, 1), up(3, 1), up(4, 0), up(5, 0)}, ""},
		{"a learner's", 0, []uint64{1}, []core.NodeInfo{up(1, 0), up(2, alarm.Disk)}, ""},
		{"one other's of two", 0, []uint64{1, 2}, []core.NodeInfo{up(1, 0), up(2, alarm.Disk)}, "low on disk"},
		{"the others are down, and short of nothing", 0, three, []core.NodeInfo{up(1, 0)}, ""},
		{"no voters are known yet", 0, nil, nil, ""},
	} {
		if got := blockReason(1, c.own, c.voters, c.nodes); got != c.want {
			t.Errorf("%s: %q, want %q", c.name, got, c.want)
		}
	}
}

func TestAlarmsReachTheOtherNodesAndBlockThemWithoutAHealthyMajority(t *testing.T) {
	groupstest.Run(t, 3, func(t *testing.T, c *groupstest.Cluster) {
		c.Start()
		var all []*Service
		for _, n := range c.Nodes {
			s := New(Options{
				Disk:   diskspace.New(diskspace.Options{Gauge: func() (free, total int64) { return 0, 0 }}),
				Groups: n.Set,
				Flow:   n.Broker.Flow(),
				Logger: n.Log,
				Gauges: func() alarm.Reading { return alarm.Reading{MemoryUsed: 100, MemoryTotal: 1000} },
			})
			n.Tasks.Start(s.Task())
			all = append(all, s)
		}
		limit := func(s *Service, bytes uint64, want ...bool) {
			t.Helper()
			s.Edit(func(l *alarm.Limits) { l.MemoryFixed = bytes })
			time.Sleep(2 * alarmAgain)
			for i, n := range c.Nodes {
				n.Set.View(groupstest.Data, func(m *core.View) {
					if got := m.Nodes()[i].Alarms; got != uint8(all[i].Own()) {
						t.Errorf("the data group has the alarms %b of node %d, want %b", got, i+1, all[i].Own())
					}
				})
				reason := n.Broker.Flow().All()
				inGroup := all[i].BlockedIn(groupstest.Data)
				if (reason != "") != want[i] || inGroup != reason {
					t.Errorf("node %d is blocked for %q, and in the group for %q; want %v", i+1, reason, inGroup, want[i])
				}
			}
		}
		limit(all[0], 50, true, false, false)
		limit(all[1], 50, true, true, true)
		limit(all[0], 500, false, true, false)
	})
}
