package losttail

import (
	"slices"
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/config"
	"github.com/understudy-mq/understudy/cmd/internal/host/datadir"
	"github.com/understudy-mq/understudy/cmd/internal/node"
	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest"
	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest/launch"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/replication"
)

// Group 1 moves to the second node after the last entry that the standby has applied, and group 2
// stays on the first.
func TestTheTailSaysWhichGroupsANodeCannotExamine(t *testing.T) {
	t.Parallel()
	start := func(c config.Config) *node.Node {
		n := launch.Node(t, c)
		nodetest.Ready(t, n)
		return n
	}
	a, b := nodetest.Settings(t, 1), nodetest.Settings(t, 2)
	first := start(a)
	cuts := map[uint64]uint64{0: first.Groups().Status(0).Applied, 1: first.Groups().Status(1).Applied}
	nodetest.Call(t, first, "PUT", "/api/cluster/balance", `{"on":false}`, 204)
	if err := first.Groups().Node().Change(t.Context(), 0, replication.Add, 2, b.Peer); err != nil {
		t.Fatal(err)
	}
	b.Join = "http://" + nodetest.Address(first, "http")
	second := start(b)
	nodetest.Eventually(t, "group 1 has moved", func() bool {
		nodetest.Request(t, second, "guest:guest", "POST", "/api/cluster/moves", `{"group":1,"from":1,"to":2}`)
		return first.Groups().Status(1).Remote
	})
	nodetest.Stop(t, second)
	nodetest.Stop(t, first)

	for data, want := range map[string]struct {
		examined       []uint64
		warning, fault string
	}{a.Data: {[]uint64{0, 2}, "", "groups [1]"}, b.Data: {nil, "of group 1 were not examined", "groups [2]"}} {
		dir, err := datadir.OpenUsed(datadir.ReadOnly(nil), data, datadir.Program{Version: "test", Level: entry.Level})
		if err != nil {
			t.Fatal(err)
		}
		defer dir.Close()
		tail, err := newTail(dir, cuts)
		if err != nil {
			t.Fatal(err)
		}
		var warnings strings.Builder
		err = tail.ReportUnexamined(&warnings)
		if !slices.Equal(tail.examined(), want.examined) || !strings.Contains(warnings.String(), want.warning) ||
			err == nil || !strings.Contains(err.Error(), want.fault) {
			t.Errorf("%s: examined %v, warned %q, failed with %v", data, tail.examined(), &warnings, err)
		}
		if err := tail.findOutcomes(); err != nil {
			t.Errorf("%s: %v", data, err)
		}
	}
}

func TestEntriesNewerThanTheCutAreUnreplicatedWhateverTheirIndex(t *testing.T) {
	t.Parallel()
	c := nodetest.Settings(t, 1)
	n := launch.Node(t, c)
	nodetest.Ready(t, n)
	status := n.Groups().Status(0)
	nodetest.Stop(t, n)
	dir, err := datadir.OpenUsed(datadir.ReadOnly(nil), c.Data, datadir.Program{Version: "test", Level: entry.Level})
	if err != nil {
		t.Fatal(err)
	}
	defer dir.Close()
	for end, lowered := range map[api.LinkPosition]bool{
		{Term: status.Term}:           false,
		{Term: status.Term - 1}:       true,
		{Term: status.Term, Stamp: 1}: true,
	} {
		tail, err := newTail(dir, map[uint64]uint64{0: status.Applied})
		if err == nil {
			err = tail.lowerCuts([]api.PromotionGroup{{Position: end}})
		}
		if err != nil || (tail.cuts[0] < status.Applied) != lowered {
			t.Errorf("with the standby at %+v, the cuts are %v (error: %v)", end, tail.cuts, err)
		}
	}
}
