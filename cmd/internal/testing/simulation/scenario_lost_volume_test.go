package simulation

import (
	"errors"
	"fmt"
	"net/http"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/host/datadir"
	"github.com/understudy-mq/understudy/internal/founding"
)

// grownFromOne returns a site of three nodes, of which only the first is a first member.
func grownFromOne(w *World, join func(s *Site) string) *Site {
	s := w.AddSite("a", 1)
	for range 2 {
		s.AddJoiner().Config.Cluster = s.Nodes[0].Config.Cluster
	}
	s.Nodes[1].Config.Join += "," + s.Nodes[2].AdminURL()
	s.Nodes[0].Config.Join = join(s)
	return s
}

// formations are the ways to configure a cluster of three nodes.
var formations = map[string]func(*World) *Site{
	"listed":     func(w *World) *Site { return w.AddSite("a", 3) },
	"discovered": func(w *World) *Site { return w.addDiscoveringSite(3, byList) },
	"grown":      func(w *World) *Site { return grownFromOne(w, func(*Site) string { return "" }) },
	"grown, joining itself": func(w *World) *Site {
		return grownFromOne(w, func(s *Site) string { return s.Nodes[0].AdminURL() })
	},
	"grown, joining another": func(w *World) *Site {
		return grownFromOne(w, func(s *Site) string { return s.Nodes[1].AdminURL() })
	},
}

func (n *Node) restartEmpty() {
	n.Kill()
	n.replaceDisk()
	n.Start()
}

// bytesBelow returns the size of a file, or of all files in a directory. Missing files count as empty.
func (n *Node) bytesBelow(name string) (total int64) {
	if info, err := n.disk.Stat(name); err == nil && !info.IsDir() {
		return info.Size()
	}
	children, _ := n.disk.List(name)
	for _, child := range children {
		total += n.bytesBelow(name + "/" + child)
	}
	return total
}

func TestVolumesThatAreReplacedAsTheChecksAllowLoseNoStream(t *testing.T) {
	runCases(t, formations, func(w *World, build func(*World) *Site) {
		s := build(w)
		s.Start()
		s.awaitOneCluster()
		s.Nodes[0].openClient("").storeBallast("stream")
		for i, n := range s.Nodes {
			var widen []func()
			for _, other := range s.without(n) {
				w.Network.Host(other.Name).SetSendBuffer(narrowPath / 4)
				widen = append(widen, w.Network.LimitBandwidth(other.Name, n.Name, 8*narrowPath))
			}
			n.restartEmpty()
			at, check := s.Nodes[(i+1)%3], "/health/may-stop"
			if i == 1 { // an orchestrator waits only for the new node
				at, check = n, "/health/ready"
			}
			w.Await("the next volume may be replaced", func() error { return at.shows(check, true) })
			if has := n.bytesBelow(dataDir + "/" + datadir.StreamsDir); has < ballast*narrowPath {
				w.Errorf("%s passes at %s, but %s has only %d bytes of the stream", check, at.Name, n.Name, has)
			}
			for _, end := range widen {
				end()
			}
			s.awaitOneCluster()
		}
		s.Nodes[0].awaitText("/api/queues/%2F/ballast", `"messages":20,`)
	})
}

func TestAnEmptiedMajorityFoundsNothingEvenWhileTheSurvivorIsStopped(t *testing.T) {
	runCases(t, formations, func(w *World, build func(*World) *Site) {
		s := build(w)
		s.Start()
		s.awaitOneCluster()
		emptied, survivor := s.Nodes[:2], s.Nodes[2]
		survivor.storeWork(3)
		emptied[0].Kill()
		emptied[1].Kill()
		original := emptied[1].disk
		for _, n := range emptied {
			n.replaceDisk()
			n.Start()
		}
		survivor.awaitText("/api/problems", "stop this node and run: understudy recover")
		time.Sleep(noticeTime)
		survivor.Stop()
		for _, n := range emptied {
			n.Kill()
			n.Start()
		}
		time.Sleep(2 * founding.Timeout)
		w.Must("the empty nodes wait", errors.Join(emptied[0].shows("/health/ready", false), emptied[1].shows("/health/ready", false)))
		emptied[1].Kill()
		emptied[1].disk = original
		s.Start()
		s.awaitOneCluster()
		emptied[0].awaitWork(3)
	})
}

func TestAnEmptiedMajorityWaitsForALateNodeWithTheData(t *testing.T) {
	Run(t, 1, func(w *World) {
		s := w.AddSite("a", 3)
		s.Start()
		s.awaitOneCluster()
		s.Nodes[2].storeWork(3)
		for _, n := range s.Nodes {
			n.Kill()
		}
		original := s.Nodes[1].disk
		for _, n := range s.Nodes[:2] {
			n.replaceDisk()
			n.Start()
		}
		time.Sleep(10 * time.Minute)
		for _, n := range s.Nodes[:2] {
			w.Must("the empty node waits", n.shows("/health/ready", false, "node 3 has not"))
		}
		s.Nodes[1].Kill()
		s.Nodes[1].disk = original
		s.Start()
		s.awaitOneCluster()
		s.Nodes[0].awaitWork(3)
	})
}

func TestAFirstNodeThatHasFoundedAgainDoesNotStayBesideItsCluster(t *testing.T) {
	runCases(t, map[string]bool{"without messages": false, "with messages": true}, func(w *World, hasMessages bool) {
		s := formations["grown"](w)
		s.Start()
		s.awaitOneCluster()
		first := s.Nodes[0]
		first.storeWork(3)
		for _, n := range s.Nodes[1:] {
			n.Stop()
		}
		first.restartEmpty()
		w.Await("the first node founds a cluster", func() error { return first.shows("/health/ready", true) })
		if hasMessages {
			first.storeWork(1)
		}
		s.Start()
		if hasMessages {
			first.awaitText("/api/problems", api.ProblemSecondCluster)
			w.Must("the node takes no further clients", first.shows("/health/ready", false))
			first.awaitWork(1)
			first.restartEmpty()
		}
		s.served.Clear()
		s.awaitOneCluster()
		first.awaitWork(3)
	})
}

func TestAGroupWhoseOnlyReplicaWasOnAnEmptiedVolumeIsReported(t *testing.T) {
	Run(t, 1, func(w *World) {
		s := startSiteOfGroups(w, 3, 1)
		s.Nodes[0].awaitSubmit(http.MethodPut, "/api/global-parameters/placement", `{"value":{"default":{"replicas":1}}}`)
		var voters []uint64
		w.Await("the group has one replica", func() error {
			g := mustGet[[]api.Group](s.Nodes[0], "/api/groups")[1]
			if voters = g.Voters; len(voters)+len(g.Learners) > 1 {
				return errors.New("it has more")
			}
			return nil
		})
		time.Sleep(noticeTime)
		holder := s.Nodes[voters[0]-1]
		holder.restartEmpty()
		time.Sleep(2 * noticeTime)
		holder.neighbour().awaitText("/api/problems", "--group 1 --force --discard-missing")
	})
}

func TestAFirstNodeThatDNSListsOnlyWhileHealthyServesOnceItIsListed(t *testing.T) {
	Run(t, 1, func(w *World) {
		s := w.addDiscoveringSite(2, byDNS)
		s.Start()
		time.Sleep(time.Second)
		for _, n := range s.Nodes {
			n.published.Store(false)
		}
		for _, n := range s.Nodes {
			w.Await("the node is healthy", func() error { return n.shows("/api/healthchecks/node", true) })
			w.Must("readiness", n.shows("/health/ready", false))
		}
		s.Nodes[1].published.Store(true)
		s.Nodes[0].Kill()
		w.Await("the listed node serves", func() error { return w.Operator.Ready(s.Nodes[1]) })
		s.Nodes[0].Start()
		s.awaitOneCluster()
	})
}

func TestAStandbysNodeWithANewVolumeCanLeadASwitchoverAlsoAfterARejoin(t *testing.T) {
	runCases(t, map[string]Link{"invitation": ByInvitation, "token": ByToken}, func(w *World, link Link) {
		ProtectedPair(3, link)(w)
		empty := func(n *Node) { // keeps the files of the settings
			n.Kill()
			w.Must("empty the volume", n.disk.RemoveAll(dataDir))
			n.Start()
			w.AwaitReady()
		}
		w.Sites[0].contact().storeWork(3)
		empty(w.Sites[0].contact())
		w.AwaitPair()
		for _, next := range []*Site{w.Sites[1], w.Sites[0]} {
			next.served.Clear() // a rejoin begins a new cluster
			next.awaitOneCluster()
			n := next.contact()
			empty(n)
			w.Await("the switchover", func() error { return switchoverCommand(n) })
			w.AwaitPair()
			n.awaitWork(3)
		}
	})
}

func TestAGroupThatIsAddedJustAfterVolumesWereReplacedServes(t *testing.T) {
	runCases(t, map[string]int{"two volumes": 2, "three volumes": 3}, func(w *World, replaced int) {
		s := startSiteOfGroups(w, 3, 1)
		s.Nodes[0].storeWork(3)
		for _, n := range s.Nodes[:replaced] {
			n.restartEmpty()
			w.AwaitReady()
		}
		s.Nodes[0].mustSubmit(http.MethodPost, "/api/groups", `{"total":2}`)
		for _, n := range s.Nodes {
			if d := n.process.started.Load().Groups().Status(2).Durability; !d.LostAt.IsZero() {
				w.Errorf("%s reports a loss in the new group: %+v", n.Name, d)
			}
		}
	})
}

// While a member is away, an emptied node cannot rejoin the system group, and so does not learn of the groups that a rule has added.
func TestNoCheckCountsAnEmptiedNodeBeforeItHasOpenedAnAddedGroup(t *testing.T) {
	Run(t, 1, func(w *World) {
		s := startSiteOfGroups(w, 3, 1)
		s.Nodes[0].mustSubmit(http.MethodPost, "/api/groups", `{"total":2}`)
		s.Nodes[0].storeWork(3)
		emptied := s.Nodes[1]
		emptied.restartEmpty()
		emptied.disk.FailWith(func(op errorfs.Op) error { // the node records a group in this file before it opens the group
			if op.Kind != errorfs.OpCreate || !strings.Contains(op.Path, datadir.IdentityFile) {
				return nil
			}
			if n := emptied.process.started.Load(); n != nil && n.Groups().TryCount() > len(n.Groups().Data()) {
				return syscall.EMFILE
			}
			return nil
		})
		time.Sleep(10 * time.Second)
		const reason = "it is not open yet"
		w.Must("the other nodes stay", s.Nodes[0].shows("/health/may-stop", false, reason))
		w.Must("the probe fails", emptied.shows("/health/ready", false, reason))
		emptied.disk.FailWith(nil)
		w.AwaitReady()
		s.Nodes[0].awaitText("/health/may-stop", "ok")
	})
}

func TestAnEmptiedNodeThatCannotRejoinKeepsNoDeliveries(t *testing.T) {
	Run(t, 1, func(w *World) {
		s := startSiteOfGroups(w, 5, 1)
		vhost := addVhost(w, "ruled", placementRule{Replicas: 5}, api.NewVhost{})
		lost, away, other := s.Nodes[1], s.Nodes[2], s.Nodes[0]
		w.Await("all nodes have the vhost", func() error {
			if voters := mustGet[[]api.Group](other, "/api/groups")[vhost.Group].Voters; len(voters) < len(s.Nodes) {
				return fmt.Errorf("its voters are %v", voters)
			}
			return nil
		})
		c := lost.openClient(vhost.Name)
		c.declare("classic", "q")
		c.store("q", "job")
		nextFrom(w, "the delivery", c.subscribe("q", false))
		away.Kill()
		lost.Kill()
		emptiedVolume(lost, nil)()
		lost.Start()
		other.awaitText("/api/queues/ruled/q", `"messages_ready":1`)
	})
}
