package simulation

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/host/datadir"
	"github.com/understudy-mq/understudy/cmd/internal/tools/losttail"
)

// These scenarios are about a primary that returns with an older copy of its volumes.

// lostJobs is the number of confirmed messages that the older copy lacks.
const lostJobs = 40

// returnToOlderCopy confirms messages after taking a copy of the primary's disks, calls meanwhile, and
// then leaves the primary stopped with that copy.
func (p linkedSites) returnToOlderCopy(meanwhile func()) {
	p.primary.contact().storeWork(0)
	time.Sleep(10 * time.Second) // the log retention is saved
	var restore []func()
	for _, n := range p.primary.Nodes {
		older := n.disk.Restart()
		restore = append(restore, func() { n.disk = older })
	}
	meanwhile()
	p.primary.contact().storeWork(lostJobs)
	p.awaitCaughtUp()
	p.primary.killNodes()
	for _, f := range restore {
		f()
	}
}

func (n *Node) awaitJobs(count int) {
	n.world.t.Helper()
	n.awaitText("/api/queues/%2F/work", fmt.Sprintf(`"messages":%d,`, count))
}

// countExports makes the site's nodes export their unreplicated messages from their next start on, and
// returns the highest number that one has exported.
func (s *Site) countExports() *atomic.Int64 {
	var count atomic.Int64
	for _, n := range s.Nodes {
		n.Export = func(dir *datadir.Dir, cuts map[uint64]uint64, to io.Writer, advanced func()) ([]uint64, error) {
			var text strings.Builder
			examined, err := losttail.Export(dir, cuts, io.MultiWriter(to, &text), advanced)
			count.Store(max(count.Load(), int64(strings.Count(text.String(), `"command":"Publish"`))))
			return examined, err
		}
	}
	return &count
}

func (n *Node) awaitRejoined() {
	n.world.t.Helper()
	n.awaitSubmit(http.MethodPost, "/api/link/rejoin", "")
	n.awaitText("/api/link/rejoin", `"state":"done"`)
}

func TestAPrimaryThatHasLostEntriesStopsAndNeitherCopyIsLost(t *testing.T) {
	runCases(t, map[string]int{"still behind": 3, "past the standby": 2 * lostJobs}, func(w *World, alone int) {
		p := addLinkedSites(w, oneOrThree(w), oneOrThree(w), 1).start()
		exported := p.primary.countExports()
		p.returnToOlderCopy(func() {})
		heal := p.cutLink()
		p.primary.Start()
		p.primary.contact().awaitServing()
		p.primary.contact().storeWork(alone - 1)
		heal()
		p.standby.contact().awaitText("/api/problems", api.ProblemStandbyAhead)
		p.standby.contact().mustRefuse(http.MethodPost, switchoverPath, "{}", "has lost log entries")
		heal = p.cutLink()
		p.primary.killNodes()
		p.primary.Start()
		p.primary.contact().awaitHeldBackBy(api.ProblemStandbyAhead, "has lost log entries")
		heal()
		p.primary.contact().followNext().awaitJobs(lostJobs)
		p.standby.contact().awaitRejoined()
		if got := exported.Load(); got != int64(alone) {
			w.Errorf("%d of the primary's %d own messages were exported", got, alone)
		}
	})
}

func TestAStandbyThatIsAheadReleasesNoConfirm(t *testing.T) {
	Run(t, 1, func(w *World) {
		p := addLinkedSites(w, 1, 1, 1)
		n := p.primary.Nodes[0]
		n.Config.LinkServeTokenFile = n.WriteFile("reading-token", LinkToken) // such a standby cannot stop its primary
		n.Config.LinkFenceTokenFile = ""
		p.start()
		n.mustSubmit(http.MethodPut, linkPolicyPath, linkPolicy(`{"link-confirm":"sync"}`))
		p.returnToOlderCopy(func() {})
		n.Start()
		n.awaitText("/api/problems", "The standby has more")
		c := n.openClient("")
		defer hangUp(c.conn)
		select {
		case <-c.send("work", "a job").Done():
			w.Errorf("a publish was answered without the standby")
		case <-time.After(5 * time.Second):
		}
	})
}

func TestAnOperatorCanGiveUpTheEntriesThatOnlyTheStandbyHas(t *testing.T) {
	Run(t, 1, func(w *World) {
		p := addLinkedSites(w, oneOrThree(w), 1, 1).start()
		p.returnToOlderCopy(func() {})
		p.primary.Start()
		n := p.primary.contact()
		n.awaitText("/api/problems", "failover claim --force")
		n.mustRefuse(http.MethodPost, failoverPath+"claim", "{}", "The standby has more")
		n.mustSubmit(http.MethodPost, failoverPath+"claim", forced)
		p.standby.contact().awaitText("/api/problems", "Give the standby a new copy of the data")
		n.awaitServing()
	})
}

func TestAnOlderCopyOfAReplacedPrimaryIsFenced(t *testing.T) {
	Run(t, 1, func(w *World) {
		p := addLinkedSites(w, oneOrThree(w), 1, 1).start()
		p.returnToOlderCopy(func() {})
		p.standby.contact().mustSubmit(http.MethodPost, forcedPromotionPath, "")
		p.primary.Start()
		p.standby.contact().awaitRejoined()
	})
}

func TestTheWitnessStopsAPrimaryThatHasLostItsGuard(t *testing.T) {
	Run(t, 1, func(w *World) {
		p := addLinkedSites(w, oneOrThree(w), 1, 1).withMemoryStore().start()
		p.returnToOlderCopy(p.enableFailover)
		p.standby.killNodes()
		p.primary.Start()
		p.primary.contact().awaitHeldBackBy(api.ProblemStandbyAhead, "record shows")
	})
}
