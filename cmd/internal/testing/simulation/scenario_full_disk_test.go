package simulation

import (
	"fmt"
	"net/http"
	"path"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/host/datadir"
	"github.com/understudy-mq/understudy/replication"
)

func TestANodeWithAFullDiskStopsPromptlyAndLosesNothing(t *testing.T) {
	Run(t, 1, func(w *World) {
		s := startSiteOfGroups(w, 3, 1)
		traffic := startTrafficAt(s.Nodes, "", trickle("work"))
		traffic.AwaitProgress()
		n := s.awaitLeaderOf(1)
		makeRoom := n.fillDisk()
		n.awaitText("/api/problems", api.ProblemReadOnly)
		began := time.Now()
		n.Stop()
		w.wantWithin("stopping", time.Since(began), 10*time.Second)
		makeRoom()
		n.Start()
		w.AwaitReady()
		traffic.AwaitProgress()
		traffic.Finish()
		w.Check(EqualReplicas)
	})
}

func TestTheJobsOfANodeWithAFullDiskReturnWhateverItKnowsOfTheLeader(t *testing.T) {
	transfer := func(from, to *Node) {
		// The request times out if the node cannot store its vote.
		_ = from.submit(http.MethodPost, "/api/cluster/transfer-leader", fmt.Sprintf(`{"group":1,"id":%d}`, to.Config.NodeID))
	}
	runCases(t, map[string]func(leader, full, third *Node){
		"it is a candidate": func(leader, full, _ *Node) {
			full.fillDisk()
			transfer(leader, full)
		},
		"it lacks entries when the leader changes": func(leader, full, third *Node) {
			reconnect := partition(leader.world, []string{full.Name}, []string{leader.Name})
			defer reconnect()
			leader.storeWork(1)
			full.fillDisk()
			transfer(leader, third)
			leader.world.Network.Reset(full.Name, leader.Name)
		},
	}, func(w *World, fill func(leader, full, third *Node)) {
		s := startSiteOfGroups(w, 3, 1)
		leader := s.awaitLeaderOf(1)
		others := s.without(leader)
		others[0].holdJob("")
		fill(leader, others[0], others[1])
		nextFrom(w, "the job at another node", others[1].openClient("").subscribe("jobs", false))
	})
}

func TestANodeStartsOnAFullDiskAndAPurgeFreesIt(t *testing.T) {
	RunVariants(t, 2, func(w *World) {
		b := startBacklog(w, "one", "plain", false)
		b.fill(20)
		n := b.site.Nodes[0]
		n.Kill()
		logDir := path.Join(dataDir, datadir.LogDir)
		names, err := n.disk.List(logDir)
		w.Must("list the log", err)
		for _, name := range names {
			if path.Ext(name) == ".spare" { // a released version has used its last one
				w.Must("remove a spare file", n.disk.Remove(path.Join(logDir, name)))
			}
		}
		w.Must("remove the history", n.disk.RemoveAll(path.Join(dataDir, datadir.HistoryDir)))
		n.diskBytes = n.diskUsage().UsedBytes
		n.hiddenQuota = w.seed%2 == 0
		n.Start()
		b.drain(10)
		b.purge()()
		b.pass(limitedBytes / 8)
	})
}

func TestAQuotaThatTheFileSystemHidesDisconnectsNoClient(t *testing.T) {
	Run(t, 1, func(w *World) {
		n := limitNode(w.AddSite("a", 1).Nodes[0])
		n.hiddenQuota = true
		n.TuneRaft = func(o *replication.Options) {
			o.SegmentBytes = limitedBytes / 16
			o.CheckpointBytes = o.SegmentBytes
		}
		n.Start()
		w.AwaitReady()
		b := declareBacklog(n.Site, backlogKinds[0], false)
		b.pass(limitedBytes * 5 / 4)
		refusals := n.disk.Refusals()
		b.pass(limitedBytes)
		if refusals == 0 || n.disk.Refusals() > refusals {
			w.Errorf("the quota has refused %d writes at first, and %d in the end", refusals, n.disk.Refusals())
		}
	})
}

func TestTheStatusForecastsTheDiskAlarm(t *testing.T) {
	Run(t, 1, func(w *World) {
		b := startBacklog(w, "one", "plain", false)
		n := b.site.Nodes[0]
		c := b.client()
		grow := func(until string) {
			for n.shows("/api/problems", true, `"id":"`+until+`"`) != nil {
				b.add(c, burstBytes*3/4)
				time.Sleep(time.Second)
			}
		}
		grow(api.ProblemDiskFilling)
		disk := mustGet[api.Status](n, "/api/status").Nodes[0].Capacity.Disk
		warned := time.Now()
		grow(api.ProblemDisk)
		if disk.Parts[0].Name != datadir.LogDir || disk.Queues[0].Name != b.queues[0] {
			w.Errorf("the disk's use is %+v", disk)
		}
		if took := time.Since(warned).Seconds(); disk.SecondsLeft == nil || took < *disk.SecondsLeft/2 || took > *disk.SecondsLeft*2 {
			w.Errorf("the alarm came %v s after the forecast %+v", took, disk)
		}
	})
}
