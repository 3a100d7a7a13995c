package simulation

import (
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/host/datadir"
)

func TestARejoinReplacesItsFirstNodeOnlyIfThatMakesNoProgress(t *testing.T) {
	runCases(t, map[string]bool{"slow": true, "stuck": false}, func(w *World, advances bool) {
		p := addLinkedSites(w, 3, 1, 1).withMemoryStore().start().protect()
		p.primary.killNodes()
		w.Await("the standby admits clients", p.standby.contact().admitsClient)
		var begun atomic.Bool
		for _, n := range p.primary.Nodes {
			n.Export = func(_ *datadir.Dir, _ map[uint64]uint64, _ io.Writer, advanced func()) ([]uint64, error) {
				for seconds, first := 0, !begun.Swap(true); first && seconds < 80; seconds++ {
					time.Sleep(time.Second)
					if advances {
						advanced()
					}
				}
				return []uint64{1}, nil
			}
		}
		p.primary.Start()
		n := p.standby.contact()
		n.awaitText("/api/link/rejoin", `"state":"`+api.RejoinRunning)
		before := mustGet[api.Rejoin](n, "/api/link/rejoin")
		time.Sleep(70 * time.Second)
		after := mustGet[api.Rejoin](n, "/api/link/rejoin")
		if (after.Standby == before.Standby) != advances || strings.Contains(after.Reason, "examining") != advances {
			w.Errorf("the rejoin was %+v, and is %+v", before, after)
		}
		p.awaitRejoin()
	})
}

func TestABriefLapseOfTheLeaseClosesNoClient(t *testing.T) {
	Run(t, 1, func(w *World) {
		p := startWitnessedSites(w, 1)
		clients := p.startClients()
		heal := p.isolatePrimary()
		for anyActive(p.primary.Nodes) {
			time.Sleep(10 * time.Millisecond)
		}
		time.Sleep(100 * time.Millisecond)
		heal()
		p.staysStandby(noticeTime)
		clients.finishUnbroken()
	})
}

func TestOnlyAFailoverThatMayLoseConfirmsReportsLostMessages(t *testing.T) {
	runCases(t, map[string]bool{"lossless": false, "bounded": true}, func(w *World, lossy bool) {
		p := addLinkedSites(w, 1, 1, 1).withMemoryStore()
		former := p.primary.Nodes[0]
		former.Export = func(_ *datadir.Dir, _ map[uint64]uint64, to io.Writer, _ func()) ([]uint64, error) {
			_, err := io.WriteString(to, "{}\n")
			return []uint64{1}, err
		}
		p.start()
		if lossy {
			former.awaitSubmit("PUT", linkPolicyPath, linkPolicy(`{"link-confirm":"bounded"}`))
		}
		p.protect()
		heal := p.isolatePrimary()
		w.Await("the standby admits clients", p.standby.contact().admitsClient)
		heal()
		p.awaitRejoin()
		time.Sleep(noticeTime)
		if _, text, err := former.getText("/api/problems"); err != nil || strings.Contains(text, "lost-tail") != lossy {
			w.Errorf("the problems are %s (error: %v)", text, err)
		}
		w.Must("read the generation", former.shows("/api/link", true, `"source_generation":1`))
		w.Must("read the plan", former.shows("/api/link/plan", true, "this site takes over"))
	})
}

func TestAFailedExportIsReported(t *testing.T) {
	Run(t, 1, func(w *World) {
		p := addLinkedSites(w, 1, 1, 1)
		former := p.primary.Nodes[0]
		former.Export = func(*datadir.Dir, map[uint64]uint64, io.Writer, func()) ([]uint64, error) {
			return nil, io.ErrUnexpectedEOF
		}
		p.start().standby.contact().mustSubmit(http.MethodPost, forcedPromotionPath, "")
		p.standby.contact().awaitRejoined()
		former.awaitText("/api/problems", "/former/")
	})
}

func TestConfirmsThatFailoverBlocksAreNotBlamedOnAPolicy(t *testing.T) {
	Run(t, 1, func(w *World) {
		p := startWitnessedSites(w, 1)
		p.isolatePrimary()
		n := p.primary.contact()
		n.awaitText("/api/problems", api.ProblemConfirmsBlocked)
		if _, text, _ := n.getText("/api/problems"); strings.Contains(text, "policy") || !strings.Contains(text, "failover disable") {
			w.Errorf("the problems are %s", text)
		}
	})
}

func TestASwitchoverRightAfterARejoinKeepsFailoverEnabled(t *testing.T) {
	Run(t, 1, func(w *World) {
		p := startWitnessedSites(w, 1)
		w.Await("the first switchover is done", func() error { return switchoverCommand(p.standby.contact()) })
		switchBack := request(http.MethodPost, switchoverPath, api.Switchover{})
		for began := time.Now(); switchBack(p.primary.contact()) != nil && time.Since(began) < Timeout; {
			time.Sleep(time.Millisecond)
		}
		linkedSites{w, p.standby, p.primary}.awaitRejoin()
	})
}
