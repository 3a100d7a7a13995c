package simulation

import (
	"net/http"
	"syscall"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/internal/testing/pagecache"
	"github.com/understudy-mq/understudy/replication/durable"
)

// withoutNode is the health status expected of primary and standby while one node is unreachable.
func (p linkedSites) withoutNode(lost *Node) shownBy {
	says := memberName(lost) + " is unreachable"
	peers := shown{problem: api.ProblemNodeSilent, says: says, alert: "NodeUnreachable", down: []*Node{lost}}
	itself := shown{problem: api.ProblemNoLeader, says: "No quorum: 1 of 3", alert: "QuorumLost", down: lost.Site.Nodes}
	return p.relayed(lost.Site, peers, says).except(lost, itself)
}

// showsDeadAndSilent checks the reported status after two failures of a node: one that resets its
// connections, and one that leaves them unanswered.
func (p linkedSites) showsDeadAndSilent(choose func() *Node) {
	for _, lose := range []func(*Node){(*Node).Kill, (*Node).PowerOff} {
		n := choose()
		lose(n)
		p.showsUntil(p.withoutNode(n), n.Start)
	}
}

func TestBothSitesShowALostNodeAndALostQuorum(t *testing.T) {
	runCases(t, map[string]int{"primary": 0, "standby": 1}, func(w *World, site int) {
		sizes := []int{1, 1}
		sizes[site] = 3
		p := addLinkedSites(w, sizes[0], sizes[1], 1).startHealthy()
		s := w.Sites[site]
		leader := func() *Node { return s.awaitLeaderOf(0) }
		follower := func() *Node { return leader().neighbour() }
		for _, choose := range []func() *Node{leader, follower} {
			p.showsDeadAndSilent(choose)
			n := choose()
			w.showsUntil(p.withoutNode(n), partition(w, []string{n.Name}, peersOf(n)))
		}
		s.Nodes[1].Kill()
		s.Nodes[2].Kill()
		alone := shown{problem: api.ProblemNoLeader, says: "understudy@2 and understudy@3", alert: "QuorumLost", down: s.Nodes}
		w.showsUntil(p.relayed(s, alone, "No quorum: 1 of 3"), p.withoutSwitchover(s.Start))
	})
}

func TestBothSitesShowALostLearner(t *testing.T) {
	Run(t, 1, func(w *World) {
		p := addLinkedSites(w, oneOrThree(w), 1, 1).startHealthy()
		p.primary.contact().mustSubmit(http.MethodPut, "/api/cluster/balance", `{"on":false}`) // keeps the new node a learner
		p.primary.contact().mustSubmit(http.MethodPut, "/api/global-parameters/accepted-warnings",
			`{"value":["port-without-tls","node-not-promoted"]}`)
		learner := p.primary.AddJoiner()
		learner.Start()
		w.awaitShown(allWell)
		p.showsDeadAndSilent(func() *Node { return learner })
	})
}

func TestBothSitesShowAPartialPartitionAWrongClockAndAFullDisk(t *testing.T) {
	Run(t, 1, func(w *World) {
		p := addLinkedSites(w, 3, 1, 1).startHealthy()
		n := p.primary.Nodes[2]
		inPrimary := func(state shown) shownBy { return p.relayed(p.primary, state, state.says) }

		// Whether the two nodes that cannot reach each other still serve clients depends on which nodes
		// lead the groups.
		split := shown{
			problem: api.ProblemPartition,
			says:    "between understudy@2 and understudy@3",
			alert:   "NodeUnreachable",
			anyDown: true,
		}
		w.showsUntil(inPrimary(split), partition(w, []string{"a2"}, []string{"a3"}))

		n.clockOffset.Store(int64(time.Hour))
		skewed := shown{problem: "clock-skew", says: "The clock of understudy@3", alert: "ClockSkew"}
		w.showsUntil(inPrimary(skewed), func() { n.clockOffset.Store(0) })

		n.failCalls(syscall.ENOSPC, errorfs.OpCreate, errorfs.OpFilePreallocate, errorfs.OpFileWrite, errorfs.OpFileWriteAt)
		p.primary.contact().storeWork(1)
		full := shown{problem: api.ProblemReadOnly, says: "stopped on understudy@3", alert: "ResourceAlarm", down: []*Node{n}}
		w.showsUntil(inPrimary(full), func() { n.disk.FailWith(nil) })
	})
}

func TestBothSitesShowAnExcludedDataDirectoryAndAStaleOrEmptyOneHeals(t *testing.T) {
	Run(t, 1, func(w *World) {
		p := addLinkedSites(w, 3, 1, 1)
		n := p.primary.Nodes[2]
		restartOn := func(disk *pagecache.Disk) (former *pagecache.Disk) {
			n.Kill()
			former = n.disk
			n.disk = disk
			n.Start()
			return former
		}
		empty := n.disk.Restart()
		p.startHealthy()
		n.Stop() // with a checkpoint, from which the stale copy knows the users
		stale := restartOn(n.disk.Restart())
		p.primary.contact().storeWork(1)
		w.awaitShown(allWell)

		for _, wrong := range []*pagecache.Disk{stale, empty} {
			restartOn(wrong.Restart())
			w.awaitShown(allWell)

			identity, err := durable.Read(n.disk, dataDir+"/node.json", 1<<10)
			w.Must("read the identity", err)
			w.Must("make the directory", durable.MakeDir(wrong, dataDir+"/log", 0o755))
			w.Must("copy the identity", durable.Replace(wrong, dataDir+"/node.json", identity))
			w.Must("record an earlier exclusion", durable.Replace(wrong, dataDir+"/log/excluded", []byte("1")))
			current := restartOn(wrong)
			state := shown{
				problem: api.ProblemNodeExcluded,
				says:    "its own current data directory",
				alert:   "NodeNotServing",
				down:    []*Node{n},
			}
			own := state
			own.noUsers = wrong == empty
			w.showsUntil(p.relayed(p.primary, state, memberName(n)).except(n, own), func() { restartOn(current) })
		}
	})
}
