package simulation

import (
	"fmt"
	"net/http"
	"slices"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
)

// awaitOnlyProblems waits until the node reports exactly these problems.
func (n *Node) awaitOnlyProblems(want ...string) {
	n.world.t.Helper()
	n.world.Await(fmt.Sprintf("%s reports the problems %v", n.Name, want), func() error {
		s := mustGet[api.Status](n, "/api/status")
		same := slices.EqualFunc(s.Problems, want, func(p api.Problem, id string) bool { return p.ID == id })
		if !same || (len(want) == 0 && s.Verdict != api.VerdictOK) {
			return fmt.Errorf("it reports %s: %+v", s.Verdict, s.Problems)
		}
		return nil
	})
}

func TestHealthKnowsEachGroupsQuorumProxiesRulesAndDrains(t *testing.T) {
	Run(t, 1, func(w *World) {
		s := startSiteOfGroups(w, 5, 2)
		proxy := s.joinProxy()
		s.acceptPlainPorts()
		s.createVhost("second", "")
		groups := proxy.awaitLayout(threeAmong(s.Nodes[:5]))
		proxy.awaitOnlyProblems()
		if replicas, leaders := s.sumOf("understudy_node_replicas"), s.sumOf("understudy_node_leaders"); replicas != 6 || leaders != 2 {
			w.Errorf("the metrics count %v replicas and %v leaders", replicas, leaders)
		}

		proxy.mustSubmit(http.MethodPut, "/api/global-parameters/placement", `{"value":{"default":{"leaders":["nowhere"]}}}`)
		proxy.awaitOnlyProblems(api.ProblemRuleUnmet)
		proxy.mustSubmit(http.MethodPut, "/api/global-parameters/placement", `{"value":{}}`)

		// Two voters of group 2 are not in group 1, which has the default vhost.
		ofSecond := onlyIn(groups[1].Voters, groups[0].Voters)
		ofFirst := onlyIn(groups[0].Voters, groups[1].Voters)
		lost, needed := s.Nodes[ofSecond[0]-1], s.Nodes[ofSecond[1]-1]
		lost.Kill()
		proxy.awaitOnlyProblems(api.ProblemNodeSilent)
		for n, mayStop := range map[*Node]bool{needed: false, s.Nodes[ofFirst[0]-1]: true, proxy: true} {
			w.Await(n.Name+" knows whether it may stop", func() error { return n.shows("/health/may-stop", mayStop) })
		}
		needed.Kill()
		for _, n := range s.Running() {
			n.awaitOnlyProblems("group-without-quorum")
			w.Must("connect to the vhost of group 1", n.admitsClient())
		}
		s.Start()
		proxy.awaitOnlyProblems()

		proxy.mustSubmit(http.MethodPost, memberPath(lost)+"/drain", "")
		w.Await("the node is drained", func() error { return lost.shows("/health/ready", false) })
		proxy.awaitOnlyProblems()
		lost.awaitOnlyProblems()
	})
}

func TestANodeThatLagsDoesNotReportARunningDrainAsEnded(t *testing.T) {
	Run(t, 1, func(w *World) {
		s := startSiteOfGroups(w, 5, 1)
		s.Nodes[0].awaitLayout(threeAmong(s.Nodes))
		lagging, path := s.Nodes[4], memberPath(s.Nodes[3])+"/drain"
		reconnect := partition(w, []string{lagging.Name}, peersOf(lagging))
		s.Nodes[0].awaitSubmit(http.MethodPost, path, "")
		w.Must("the drain's state is unknown", lagging.shows(path, false))
		reconnect()
		lagging.awaitText(path, `"draining":true`)
	})
}

// sumOf returns the sum of a metric over the site's running nodes.
func (s *Site) sumOf(metric string) (sum float64) {
	for _, n := range s.Running() {
		sum += n.samples()[metric]
	}
	return sum
}

// The final check of this test allows only the writes within memoryLoss before the crash to be
// lost.
func TestTheMemoryClassLosesOnlyItsLastWritesWhenAllHostsCrash(t *testing.T) {
	Run(t, 1, func(w *World) {
		s, random := startSiteOfGroups(w, 3, 1), w.Random("scenario")
		clients := startTrafficIn(w, addVhost(w, "memory", placementRule{Sync: "memory"}, api.NewVhost{}), QueueOptions())
		for range 3 {
			clients.AwaitProgress()
			time.Sleep(Between(random, time.Second, 2*time.Second))
			for _, n := range s.Nodes {
				n.Crash()
			}
			s.Start()
			w.AwaitReady()
			s.contact().awaitText("/api/status", api.ProblemWritesLost)
		}
		clients.Finish()
	})
}

func TestTheSecondAndThirdNodeAreAProblemUntilTheyArePromoted(t *testing.T) {
	Run(t, 1, func(w *World) {
		s := startSiteOfGroups(w, 1, 1)
		s.acceptPlainPorts()
		for range 2 {
			s.AddJoiner().Start()
			w.AwaitReady()
		}
		for _, id := range []string{"2", "3"} {
			s.contact().awaitText("/api/problems", "nodes promote "+id)
			s.contact().awaitSubmit(http.MethodPost, "/api/cluster/members/"+id+"/promote", "")
		}
		s.contact().awaitOnlyProblems()
	})
}
