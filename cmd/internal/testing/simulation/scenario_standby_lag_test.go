package simulation

import (
	"cmp"
	"fmt"
	"net/http"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/internal/testing/checker"
)

// secondsRange bounds a number of seconds. An age that a node does not report counts as -1.
type secondsRange struct{ low, high float64 }

// wantLag compares the lag of group 1, and the ages of its last contact and of its recovery point,
// at /api/link and in the metrics. It does so several times.
func wantLag(n *Node, when string, lag, ages secondsRange) {
	n.world.t.Helper()
	unknown := new(-1.0)
	for range 5 {
		g, metrics := mustGet[api.Link](n, "/api/link").Groups[1], n.samples()
		compare := func(name string, reported *float64, want secondsRange) {
			metric, found := metrics["understudy_link_"+name+`_seconds{group="1"}`]
			if !found {
				metric = *unknown
			}
			if value := *cmp.Or(reported, unknown); !(min(value, metric) >= want.low && max(value, metric) <= want.high) {
				n.world.Errorf("%s, %s is %v and its metric %v, want %+v", when, name, value, metric, want)
			}
		}
		compare("lag", &g.LagSeconds, lag)
		compare("contact_age", g.ContactAge, ages)
		compare("complete_age", g.CompleteAge, ages)
		time.Sleep(130 * time.Millisecond) // out of step with the heartbeats
	}
}

func TestLagIsSmallWhileTheLinkWorksAndGrowsWhenItIsCutOrThePrimaryIsDead(t *testing.T) {
	unknown, zero := secondsRange{-1, -1}, secondsRange{0, 0}
	small, large := secondsRange{0, 1}, secondsRange{3, 60}
	Run(t, 1, func(w *World) {
		p := addLinkedSites(w, 1, 1, 1).start()
		source, n := p.primary.contact(), p.standby.contact()
		clients := p.startClients()
		wantLag(n, "under load", small, small)
		clients.Finish()
		time.Sleep(noticeTime)
		wantLag(n, "with an idle primary", zero, small)

		heal := p.cutLink()
		source.storeWork(10)
		time.Sleep(noticeTime)
		wantLag(n, "with a cut link", large, large)
		l := mustGet[api.Link](source, "/api/link")
		if len(l.Readers) != 1 || len(l.Holds) != 1 {
			w.Must("find the standby", fmt.Errorf("the primary has the readers %+v and the holds %+v", l.Readers, l.Holds))
		}
		reader := l.Readers[0]
		metric := source.samples()[`understudy_link_reader_behind_entries{group="1",reader="`+reader.Name+`"}`]
		if reader.Positions[1].Behind < 10 || metric < 10 || reader.Idle < large.low {
			w.Errorf("the primary reports the reader %+v, and %v entries in its metric", reader, metric)
		}
		heal()
		time.Sleep(noticeTime)
		wantLag(n, "with a healed link", zero, small)

		source.Kill()
		time.Sleep(noticeTime)
		wantLag(n, "with a dead primary", large, large)
		n.Kill()
		n.Start()
		time.Sleep(noticeTime)
		wantLag(n, "after a restart without the primary", large, unknown)
		n.mustSubmit(http.MethodPost, forcedPromotionPath, "")
		wantLag(n, "after the promotion", zero, unknown)
	})
}

func TestAForcedPromotionLosesNothingFromBeforeItsRecoveryPointWhichIsRecent(t *testing.T) {
	Run(t, 1, func(w *World) {
		p := addLinkedSites(w, oneOrThree(w), oneOrThree(w), 1).start()
		clients := p.startClients()
		time.Sleep(Between(w.Random("scenario"), 0, time.Second))
		p.cutLink()
		cut := time.Now()
		clients.AwaitProgress()
		p.primary.killNodes()
		clients.Stop()
		var report api.Promotion
		w.Must("promote", w.Operator.Call(p.standby.contact(), http.MethodPost, forcedPromotionPath, nil, &report))
		point := time.UnixMilli(*cmp.Or(report.Groups[1].MissingSince, new(int64)))
		w.wantWithin("the time from the recovery point to the cut", cut.Sub(point), time.Second)
		now := clients.History.Now()
		clients.History.LoseWrites(now-checker.Time(time.Since(point)+replyTime), now)
		clients.Finish()
	})
}
