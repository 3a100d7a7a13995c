package simulation

import (
	"net/http"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/site/witness"
)

// These scenarios replace the witness or the standby, and end with a failover.

const removalPath = "/api/link/standby/unpair"

func TestALostWitnessIsReplacedWithoutForce(t *testing.T) {
	Run(t, 1, func(w *World) {
		p := startWitnessedSites(w, oneOrThree(w))
		p.cutWitnessFrom(w.Nodes())
		p.primary.contact().awaitText("/api/problems", "If the witness is permanently lost")
		p.primary.contact().mustSubmit(http.MethodPost, failoverPath+"disable", "{}")
		w.Serve("spare", witnessPort, witness.NewMemory())
		for _, n := range w.Nodes() {
			n.Stop()
			n.Config.Witness = "consul+http://spare" + witnessPort + witnessPath
			n.Start()
			w.AwaitReady()
		}
		p.enableFailover()
		p.wantFailover()
	})
}

func TestTheRecordOfAnotherClusterIsClearedOnlyByForce(t *testing.T) {
	Run(t, 1, func(w *World) {
		p := addLinkedSites(w, 1, 1, 1).withMemoryStore()
		other := p.addThirdSite("c")
		other.Start()
		p.start().enableFailover()
		p.primary.contact().mustRefuse(http.MethodPost, failoverPath+"reset", forced, "understudy failover disable")
		p.standby.killNodes()
		p.primary.killNodes()

		other.mustRefuse(http.MethodPost, failoverPath+"claim", "{}", "understudy failover claim --force")
		other.storeWork(1)
		next := p.pairWithNewStandby(other)
		other.mustRefuse(http.MethodPost, failoverPath+"enable", "{}", "understudy failover claim --force")
		other.mustRefuse(http.MethodPost, failoverPath+"reset", "{}", "understudy failover reset --force")
		other.mustSubmit(http.MethodPost, failoverPath+"reset", forced)
		next.enableFailover()
		next.wantFailover()
	})
}

func TestARemovedStandbyLeavesNothingBehind(t *testing.T) {
	Run(t, 1, func(w *World) {
		ProtectedPair(oneOrThree(w), ByInvitation)(w)
		p := linkedSites{w, w.Sites[0], w.Sites[1]}
		n := p.primary.contact()
		n.mustSubmit(http.MethodPut, linkPolicyPath, linkPolicy(`{"link-confirm":"sync","link-on-loss":"block"}`))
		n.mustRefuse(http.MethodPost, removalPath, "{}", "the standby is connected")
		p.standby.killNodes()
		n.mustSubmit(http.MethodPost, removalPath, "{}") // at once, while the standby still counts as connected
		n.storeWork(1)

		p.standby.Start()
		p.staysStandby(2 * failoverBound)
		p.standby.contact().mustRefuse(http.MethodPost, "/api/link/promote", "", "--force")
		for _, member := range p.primary.Nodes {
			if l := mustGet[api.Link](member, "/api/link"); len(l.Holds) > 0 || l.Failover != nil {
				w.Errorf("%s still has %+v and %+v", member.Name, l.Holds, l.Failover)
			}
		}
		p.standby.killNodes()
		next := p.pairWithNewStandby(n)
		next.enableFailover()
		next.wantFailover()
	})
}

func TestAFormerPrimaryThatIsNotFencedIsRemovedOnlyByForce(t *testing.T) {
	Run(t, 1, func(w *World) {
		p := addLinkedSites(w, 1, 1, 1).start()
		p.primary.killNodes()
		n := p.standby.contact()
		n.mustSubmit(http.MethodPost, forcedPromotionPath, "")
		n.awaitText("/api/problems", api.ProblemSplitBrain)
		n.mustRefuse(http.MethodPost, removalPath, "{}", "understudy standby unpair --force")
		n.mustSubmit(http.MethodPost, removalPath, forced)
		n.Stop()
		n.Start()
		n.awaitServing()
		time.Sleep(noticeTime)
		n.awaitOnlyProblems(api.ProblemPlainPort)
	})
}

func TestAStandbyIsRemovedThroughANodeThatRetainsNoLogForIt(t *testing.T) {
	Run(t, 1, func(w *World) {
		p := addLinkedSites(w, 3, 1, 1).start()
		p.standby.killNodes()
		time.Sleep(noticeTime)
		late := p.primary.AddJoiner()
		late.Start()
		w.Await("the new node is ready", func() error { return w.Operator.Ready(late) })
		late.awaitSubmit(http.MethodPost, removalPath, "{}")
		for _, n := range p.primary.Nodes {
			if holds := mustGet[api.Link](n, "/api/link").Holds; len(holds) > 0 {
				w.Errorf("%s still retains %+v", n.Name, holds)
			}
		}
	})
}

func TestEnablingFailoverAgainLeavesThePairProtected(t *testing.T) {
	Run(t, 1, func(w *World) {
		p := startWitnessedSites(w, 1)
		p.primary.contact().mustSubmit(http.MethodPost, failoverPath+"enable", "{}")
		p.primary.killNodes()
		p.awaitFailover(failoverBound)
	})
}
