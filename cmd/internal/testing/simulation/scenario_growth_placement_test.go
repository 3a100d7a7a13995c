package simulation

import (
	"errors"
	"fmt"
	"math"
	"net/http"
	"path"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/host/datadir"
)

func TestTwoNodesJoinThreeUnderLoadAndGetTheirShares(t *testing.T) {
	Run(t, 1, func(w *World) {
		s := w.addSiteOfGroups("a", 3, 10)
		founders := s.Nodes
		s.AddJoiner()
		s.AddJoiner()
		s.replaceQuickly()
		for _, n := range founders {
			n.Start()
		}
		w.Await("three nodes are ready", func() error { return w.Operator.Ready(founders...) })
		loads := trickleInto(s.vhostPerGroup(), founders)
		s.Start()
		s.contact().awaitLayout(sharedBy(s.Nodes))
		for _, clients := range loads {
			clients.finishUnbroken()
		}
	})
}

func TestEachOfNNodesAppliesAndLogsThreeNthsOfTheTotal(t *testing.T) {
	const messages, size = 40, 8 << 10
	runCases(t, map[string]int{"three": 3, "five": 5, "seven": 7}, func(w *World, nodes int) {
		s := w.addSiteOfGroups("a", nodes, nodes)
		s.replaceQuickly()
		s.Start()
		w.AwaitReady()
		s.contact().awaitLayout(sharedBy(s.Nodes))
		var publishers []scriptedClient
		for i, vhost := range s.vhostPerGroup() {
			publishers = append(publishers, s.Nodes[i].openClient(vhost))
			publishers[i].declare("classic", "counted")
		}
		before := workOfNodes(s)
		for _, c := range publishers {
			for range messages {
				c.store("counted", strings.Repeat("x", size))
			}
		}
		for i, after := range workOfNodes(s) {
			entries := (after.applied - before[i].applied) / (after.committed - before[i].committed)
			logged := (after.loggedBytes - before[i].loggedBytes) / float64(nodes*messages*size)
			if want := 3 / float64(nodes); !(math.Abs(entries/want-1) <= 0.05 && math.Abs(logged/want-1) <= 0.05) {
				w.Errorf("node %d has applied %.3f of the entries and logged %.3f of the bytes, want %.3f", i+1, entries, logged, want)
			}
		}
	})
}

// nodeWork counts the entries of all data groups, those that one node has applied, and its writes.
type nodeWork struct{ committed, applied, loggedBytes float64 }

func workOfNodes(s *Site) (all []nodeWork) {
	time.Sleep(time.Second) // nodes without a replica hear of the last entries
	s.world.Check(EqualReplicas)
	for _, n := range s.Nodes {
		metrics := n.samples()
		work := nodeWork{loggedBytes: metrics["understudy_log_written_bytes_total"]}
		for _, g := range mustGet[[]api.Group](n, "/api/groups")[1:] {
			work.committed += float64(g.Applied)
			if g.Role != "remote" {
				work.applied += metrics[fmt.Sprintf(`understudy_group_applied{group="%d"}`, g.Group)]
			}
		}
		all = append(all, work)
	}
	return all
}

func TestALostZoneIsReplacedAndItsLeadersReturn(t *testing.T) {
	zoneOf := func(id uint64) string { return []string{"east", "north", "west"}[(id-1)%3] }
	ledFromEast := func(groups []api.Group) error {
		for _, g := range groups {
			zones := map[string]bool{}
			for _, id := range g.Voters {
				zones[zoneOf(id)] = true
			}
			if len(zones) != 3 || zoneOf(g.Leader) != "east" {
				return fmt.Errorf("group %d has the voters %v and the leader %d", g.Group, g.Voters, g.Leader)
			}
		}
		return nil
	}
	Run(t, 1, func(w *World) {
		s := w.addSiteOfGroups("a", 6, 6)
		for _, n := range s.Nodes {
			n.Config.Zone = zoneOf(n.Config.NodeID)
		}
		s.replaceQuickly()
		s.Start()
		w.AwaitReady()
		rest := slices.DeleteFunc(slices.Clone(s.Nodes), func(n *Node) bool { return n.Config.Zone == "east" })
		rest[0].mustSubmit(http.MethodPut, "/api/global-parameters/placement", `{"value":{"default":{"leaders":["east"]}}}`)
		rest[0].awaitLayout(threeAmong(s.Nodes), ledFromEast)
		loads := trickleInto(s.vhostPerGroup(), rest)
		loads[0].AwaitProgress()

		lost := time.Now()
		s.Nodes[0].Kill()
		s.Nodes[3].Kill()
		rest[0].awaitLayout(threeAmong(rest))
		w.wantWithin("the replacement", time.Since(lost), time.Minute)
		s.Start()
		rest[0].awaitLayout(threeAmong(s.Nodes), ledFromEast)
		for _, clients := range loads {
			clients.finishUnbroken()
			w.wantWithin("the slowest confirm", clients.slowestConfirm(), 3*time.Second)
		}
	})
}

// Each round moves a replica, and at some point kills the node that it leaves, the node that
// receives it, or the leader of group 0.
func TestAMoveEndsOrIsCancelledWhicheverNodeIsKilled(t *testing.T) {
	Run(t, 1, func(w *World) {
		s, random := w.addSiteOfGroups("a", 4, 1), w.Random("scenario")
		s.replaceQuickly()
		s.Start()
		w.AwaitReady()
		voters := s.contact().awaitLayout(threeAmong(s.Nodes))[0].Voters
		s.contact().mustSubmit(http.MethodPut, "/api/cluster/balance", `{"on":false}`)
		clients := StartTraffic(w, trickle("orders"))
		for round := range 12 {
			from, to := Pick(random, voters), onlyIn([]uint64{1, 2, 3, 4}, voters)[0]
			victim := []*Node{s.Nodes[from-1], s.Nodes[to-1], s.awaitLeaderOf(0)}[round%3]
			n := victim.neighbour()
			n.awaitSubmit(http.MethodPost, "/api/cluster/moves", fmt.Sprintf(`{"group":1,"from":%d,"to":%d}`, from, to))
			time.Sleep(Between(random, 0, 300*time.Millisecond))
			victim.Kill()
			if round%6 >= 3 { // the move must end without the node
				n.awaitLayout()
			}
			clients.AwaitProgress()
			victim.Start()
			w.AwaitReady()
			if g := n.awaitLayout()[0]; victim == s.Nodes[to-1] && slices.Contains(g.Voters, to) && slices.Contains(g.Learners, from) {
				// The cluster kept the old replica because the node with the new one was down. Remove it now.
				n.awaitSubmit(http.MethodPost, "/api/cluster/moves", fmt.Sprintf(`{"group":1,"from":%d}`, from))
			}
			voters = s.awaitLeaderOf(1).awaitLayout(threeAmong(s.Nodes))[0].Voters
		}
		clients.Finish()
		w.Check(EqualReplicas)
	})
}

// onlyIn returns the ids that are not among the others.
func onlyIn(ids, others []uint64) []uint64 {
	return slices.DeleteFunc(slices.Clone(ids), func(id uint64) bool { return slices.Contains(others, id) })
}

func TestAddedGroupsReachANodeThatWasDownAndAStandby(t *testing.T) {
	Run(t, 1, func(w *World) {
		p := addLinkedSites(w, 3, 3, 1).start()
		down := []*Node{p.primary.Nodes[2], p.standby.Nodes[1]}
		for _, n := range down {
			n.Kill()
		}
		for range 2 { // a repetition adds nothing
			p.primary.contact().awaitSubmit(http.MethodPost, "/api/groups", `{"total":3}`)
		}
		p.standby.contact().mustRefuse(http.MethodPost, "/api/groups", `{"total":4}`, "standby")
		loads := trickleInto(p.primary.vhostPerGroup(), p.primary.Running())
		p.start()
		for _, clients := range loads {
			clients.AwaitProgress()
			clients.Finish()
		}
		for _, n := range down {
			n.awaitLayout(threeAmong(n.Site.Nodes), func(groups []api.Group) error {
				if len(groups) != 3 || slices.ContainsFunc(groups, func(g api.Group) bool { return g.Role == "remote" }) {
					return fmt.Errorf("%s has the groups %+v", n.Name, groups)
				}
				return nil
			})
		}
		p.awaitCaughtUp()
	})
}

func TestAnInvitedStandbyOfFiveNodesHasThreeReplicasOfEachGroup(t *testing.T) {
	Run(t, 1, func(w *World) {
		p := linkedSites{w, w.addSiteOfGroups("a", 1, 5), w.AddSite("b", 5)}
		ByInvitation(w, p.primary, p.standby)
		p.awaitCaughtUp()
		p.standby.Nodes[4].awaitLayout(threeAmong(p.standby.Nodes), func(groups []api.Group) error {
			if !slices.ContainsFunc(groups, func(g api.Group) bool { return slices.Contains(g.Voters, 5) }) {
				return errors.New("node 5 has no replica")
			}
			return nil
		})
		p.awaitCaughtUp()
	})
}

// A snapshot has no stream messages. If a repair ended before their copy, successive repairs could
// discard every replica that has them.
func TestARepairEndsOnlyWhenTheNewReplicaHasTheStreams(t *testing.T) {
	Run(t, 2, func(w *World) {
		s := w.addSiteOfGroups("a", 4, 1)
		s.replaceQuickly()
		s.Start()
		w.AwaitReady()
		clients := Stream(w).(*streamed)
		voters := s.Nodes[0].awaitLayout(threeAmong(s.Nodes))[clients.vhost.Group-1].Voters
		clients.AwaitProgress()
		clients.StopProducers()

		lost := s.Nodes[voters[0]-1]
		lost.Kill()
		rest := slices.DeleteFunc(slices.Clone(s.Nodes), func(n *Node) bool { return n == lost })
		rest[0].awaitLayout(threeAmong(rest))
		for _, id := range voters {
			n := s.Nodes[id-1]
			n.Kill()
			w.Must("remove the stream files", n.disk.RemoveAll(path.Join(n.Config.Data, datadir.StreamsDir)))
		}
		s.Start()
		w.AwaitReady()
		clients.Finish()
	})
}
