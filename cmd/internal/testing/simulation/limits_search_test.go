package simulation

import (
	"flag"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/cmd/internal/api"
)

var limitsFlag = flag.String("limits", "", `the cases of the search at the disk's limit: "all", or a list such as "one.plain.backup.purge"`)

// limitShapes are one node, three nodes, and one node with a standby.
var limitShapes = []string{"one", "three", "pair"}

// quickLimitCases run without the flag -limits. A case names a shape, a kind and the activities.
var quickLimitCases = []string{
	"one.plain.traffic.restart",
	"three.stream.follower",
	"three.large.follower.move",
	"one.fanout.dead-letter",
	"one.plain.backup.standby",
	"pair.priority.dead-letter",
}

// allLimitCases returns each activity with each kind, and each ordered pair of activities, in each
// shape. The pairs take the kinds in turn, starting at the seed.
func allLimitCases() (cases []string) {
	for _, shape := range limitShapes {
		for _, first := range limitActivities {
			for _, kind := range backlogKinds {
				cases = append(cases, shape+"."+kind.name+"."+first.name)
			}
			for _, second := range limitActivities {
				if kind := backlogKinds[(len(cases)+int(*seedFlag))%len(backlogKinds)]; first.name != second.name {
					cases = append(cases, shape+"."+kind.name+"."+first.name+"."+second.name)
				}
			}
		}
	}
	return cases
}

func TestAFullDiskAllowsEveryActivity(t *testing.T) {
	cases := quickLimitCases
	if *limitsFlag == "all" {
		cases = allLimitCases()
	} else if *limitsFlag != "" {
		cases = strings.Split(*limitsFlag, ",")
	}
	for _, name := range cases {
		t.Run(name, func(t *testing.T) {
			Run(t, 1, func(w *World) { runLimitCase(w, strings.Split(name, ".")) })
		})
	}
}

func runLimitCase(w *World, words []string) {
	b := startBacklog(w, words[0], words[1], slices.Contains(words, "expiry"))
	b.fill(100)
	if percentMin := 75 * b.kind.bytes / (b.kind.bytes + 100); b.percent() < percentMin {
		w.Errorf("publishers are blocked when the waiting bodies take %d %% of the disk, want %d %%", b.percent(), percentMin)
	}
	finish, removing := nothing, false
	for _, name := range words[2:] {
		a := limitActivities[slices.IndexFunc(limitActivities, func(a limitActivity) bool { return a.name == name })]
		if removing && a.removes {
			finish()
			finish = nothing
		}
		if a.removes {
			b.awaitDelays()
		}
		w.Eventf("activity: %s", name)
		finish = inTurn(finish, a.begin(b))
		removing = a.removes
	}
	finish()
	b.verify()
	for _, n := range w.Nodes() {
		if refusals := n.disk.Refusals() - b.excusedRefusals[n]; refusals > 0 {
			w.Errorf("%d writes have found the disk of %s full", refusals, n.Name)
		}
	}
}

// limitNode gives a node a small disk and a link port.
func limitNode(n *Node) *Node {
	n.diskBytes = limitedBytes
	n.Config.DiskFreeMin = n.world.Sites[0].Nodes[0].Config.DiskFreeMin
	n.ServeLink()
	return n
}

// startBacklog starts the nodes of a shape, and declares the queues of a kind.
func startBacklog(w *World, shape, kind string, expires bool) *backlog {
	nodes := 1
	if shape == "three" {
		nodes = 3
	}
	s := w.AddSite("a", nodes)
	if kind == "small" && shape == "pair" {
		// The 10,000 dead letters that pass before an alarm pauses them do not shrink with the simulated disk.
		// They take 2 MB, and a real disk of 2 GiB or more keeps at least 64 MiB free.
		s.Nodes[0].Config.DiskFreeMin = "4MiB"
	}
	for _, n := range s.Nodes {
		limitNode(n).Start()
	}
	w.AwaitReady()
	b := declareBacklog(s, backlogKinds[slices.IndexFunc(backlogKinds, func(k backlogKind) bool { return k.name == kind })], expires)
	if shape == "pair" {
		b.addStandby()()
	}
	return b
}

// verify checks all copies of the backlog, consumes it, and waits until the disks are free again.
func (b *backlog) verify() {
	b.awaitDelays()
	b.AwaitReady()
	b.awaitCounts()
	b.Check(EqualReplicas)
	for _, standby := range b.Sites[1:] {
		linkedSites{b.World, b.site, standby}.awaitCaughtUp()
	}
	b.drainDead()
	b.drain(b.waiting.count())
	if b.kind.stream {
		b.consume("stream", span{0, b.waiting.to}, amqp.Table{"x-stream-offset": "first"})
		b.site.Nodes[0].awaitSubmit(http.MethodDelete, queuePath("stream"), "")
	}
	b.awaitCounts()
	b.awaitFreeDisks()
	b.pass(burstBytes)
}

func (b *backlog) awaitFreeDisks() {
	for _, n := range b.Nodes() {
		b.Await("the disk of "+n.Name+" is free", func() error {
			s := n.ownStatus()
			if s.History == nil || int64(n.diskUsage().UsedBytes)-s.History.Bytes > limitedBytes/4 {
				return fmt.Errorf("its use is %+v", s.Capacity.Disk)
			}
			return nil
		})
	}
}

func TestAnIdlePairFreesTheLogOfPurgedMessages(t *testing.T) {
	Run(t, 1, func(w *World) {
		b := startBacklog(w, "pair", "plain", false)
		b.fill(30)
		time.Sleep(100 * time.Second) // the next write causes a rewind image at once, before any segment is free
		b.purge()()
		b.awaitFreeDisks()
	})
}

func TestAMoveWhoseCopyRaisesAnAlarmFailsAndUnblocksThePublishers(t *testing.T) {
	Run(t, 1, func(w *World) {
		s := w.AddSite("a", 3)
		s.Nodes[0].Config.DiskFreeMin = "6MiB" // the copy's batches do not shrink with the simulated disk
		for _, n := range s.Nodes {
			limitNode(n).Start()
		}
		w.AwaitReady()
		b := declareBacklog(s, backlogKinds[0], false)
		b.fill(50)
		driver := b.site.awaitLeaderOf(0) // it would refuse to fill its own disk
		driver.diskBytes = 4 * limitedBytes
		driver.disk.Limit(int(driver.diskBytes), false)
		b.moveVhost()
		driver.awaitText(vhostMovePath(backlogVhost), "low on disk")
		b.pass(limitedBytes / 4)
		driver.awaitText(vhostMovePath(backlogVhost), `"step":"`+api.VhostMoveFailed)
		b.drain(b.waiting.count())
	})
}

// ownStatus returns the node's row of its status.
func (n *Node) ownStatus() api.NodeStatus {
	status := mustGet[api.Status](n, "/api/status")
	return status.Nodes[slices.IndexFunc(status.Nodes, func(x api.NodeStatus) bool { return x.Name == status.Node })]
}

// This test and runLimitCase keep the sizing in docs/production.md true.
func TestABacklogOfThreeQuartersOfTheDiskIsBackedUpAndBlocksNobody(t *testing.T) {
	Run(t, 1, func(w *World) {
		b := startBacklog(w, "one", "plain", false)
		b.fill(65)
		b.backUp()()
		b.fill(75)
		b.pass(limitedBytes / 4)
		n := b.site.Nodes[0]
		if n.timesLogged("publishers on this node are blocked") > 0 {
			w.Errorf("publishers were blocked")
		}
		n.storeBackedUp()
		b.backups.wantIntact(1)
		n.mustSubmit(http.MethodDelete, "/api/queues/%2F/work", "") // only a vhost that is alone reaches the alarm
		b.fill(100)
		t.Logf("with backups on, the waiting bodies take %d %% of the disk at its alarm", b.percent())
	})
}
