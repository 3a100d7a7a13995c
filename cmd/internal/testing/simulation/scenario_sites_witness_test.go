package simulation

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/placement"
)

// busyPair builds a protected pair whose sites have the given sizes, with a light load.
func busyPair(w *World, primaryNodes, standbyNodes int) (primary, standby *Site, clients *Traffic) {
	protectedSites(w, primaryNodes, standbyNodes, ByToken)
	return w.Sites[0], w.Sites[1], queuesIn(w, api.Vhost{})
}

// coordinator returns the leader of a site's system group, which acts for the site.
func (s *Site) coordinator() (leader *Node) {
	s.world.Await("site "+s.Name+" has a leader", func() error {
		for _, v := range s.views() {
			if v.groups[placement.SystemGroup].Role == "leader" {
				leader = v.node
				return nil
			}
		}
		return fmt.Errorf("no node leads group %d", placement.SystemGroup)
	})
	return leader
}

func (t *Traffic) checkNoneWasClosed() {
	if closed := t.Breaks(); closed > 0 {
		t.world.Errorf("%d connections of clients have ended", closed)
	}
}

// witnessProblem returns the text of the node's problem witness-silent, or "".
func (n *Node) witnessProblem() (text string) {
	var status api.Status
	n.world.Must("read the status", n.world.Operator.Get(n, "/api/status", &status))
	for _, p := range status.Problems {
		if p.ID == api.ProblemWitnessSilent {
			text += p.What + ". " + p.Why
		}
	}
	return text
}

func TestAWitnessThatRefusesWritesEndsTheProtectionAndNotTheService(t *testing.T) {
	Run(t, 1, func(w *World) {
		primary, standby, clients := busyPair(w, 1, 1)
		repair := MakeWitnessReadOnly(w, nil)
		time.Sleep(statusDelay)
		if slices.ContainsFunc(w.Nodes(), (*Node).saysProtected) {
			w.Errorf("the pair is called protected")
		}
		time.Sleep(20 * time.Second)
		for _, n := range w.Nodes() {
			if text := n.witnessProblem(); !strings.Contains(text, "permission") {
				w.Errorf("%s does not name the missing permission: %q", n.Name, text)
			}
		}
		time.Sleep(10 * time.Second)
		standby.Nodes[0].Kill()
		time.Sleep(noticeTime)
		clients.AwaitProgress()
		repair()
		standby.Start()
		w.AwaitProtected(primary)
		clients.Finish()
	})
}

func TestAHealthyPairRarelyChangesTheWitness(t *testing.T) {
	Run(t, 1, func(w *World) {
		ProtectedPair(1, ByToken)(w)
		before := w.Witness.revision()
		time.Sleep(70 * time.Second)
		if writes := w.Witness.revision() - before; writes < 1 || writes > 4 {
			w.Errorf("the witness has stored %d writes, want about one from each site", writes)
		}
	})
}

func TestAStandbyTakesOverThroughAPeersPathToTheWitness(t *testing.T) {
	Run(t, 1, func(w *World) {
		primary, standby, clients := busyPair(w, 1, 3)
		leader := standby.coordinator()
		partition(w, []string{leader.Name}, []string{WitnessName})
		time.Sleep(statusDelay + noticeTime)
		for _, n := range standby.Nodes {
			if text := n.witnessProblem(); strings.Contains(text, api.NodeName(n.Config.NodeID)) != (n == leader) {
				w.Errorf("only %s has lost the witness, but %s reports %q", leader.Name, n.Name, text)
			}
		}
		primary.Nodes[0].Kill()
		w.AwaitTakeover(standby)
		clients.AwaitProgress()
		clients.Finish()
	})
}

func TestAPrimaryContinuesThroughAPeersPathToTheWitness(t *testing.T) {
	Run(t, 1, func(w *World) {
		primary, standby, clients := busyPair(w, 3, 1)
		partition(w, []string{primary.coordinator().Name}, []string{WitnessName})
		time.Sleep(noticeTime)
		standby.Nodes[0].Kill()
		time.Sleep(noticeTime)
		clients.AwaitProgress()
		clients.checkNoneWasClosed()
		clients.Finish()
	})
}

func TestAPrimaryThatHasLongLackedTheWitnessOutlivesItsStandby(t *testing.T) {
	Run(t, 1, func(w *World) {
		primary, standby, clients := busyPair(w, 1, 1)
		mayStop := func() error { return w.Operator.Get(standby.Nodes[0], "/health/may-stop", nil) }
		partition(w, Names(primary.Nodes), []string{WitnessName})
		time.Sleep(statusDelay)
		if err := mayStop(); err == nil || !strings.Contains(err.Error(), "witness") {
			w.Errorf("the primary depends on the standby, whose may-stop returns the error %v", err)
		}
		time.Sleep(30 * time.Second)
		w.Must("may-stop after the waiver", mayStop())
		standby.Nodes[0].Kill()
		time.Sleep(noticeTime)
		clients.AwaitProgress()
		clients.Finish()
	})
}
