package main

import (
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/cmd/internal/api"
)

func TestTheStatusNamesTheSitesAndTheLongestHistory(t *testing.T) {
	var out strings.Builder
	printStatus(&client{out: &out}, &api.Cluster{ID: "c"}, &api.Protection{}, &api.Status{
		Site:        "london",
		Replication: []api.Replication{{Name: "standby-1", Site: "paris", Role: api.RoleStandby}},
		Nodes: []api.NodeStatus{
			{History: &api.HistoryReach{Seconds: 5, WindowSeconds: 3600, Cause: api.HistoryCutBySnapshot}},
			{},
			{History: &api.HistoryReach{Seconds: 90, WindowSeconds: 3600, Cause: api.HistoryCutByDisk, Remedy: "Enlarge the disk."}},
		},
	})
	for _, want := range []string{"site london, node 0", "to paris: ", "reaches back 1m30s of 1h0m0s. Enlarge the disk."} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("%q is missing in:\n%s", want, &out)
		}
	}
}
