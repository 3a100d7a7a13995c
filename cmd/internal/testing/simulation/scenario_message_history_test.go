package simulation

import (
	"encoding/base64"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/config"
	"github.com/understudy-mq/understudy/internal/testing/checker"
)

// find searches a vhost's message history at the node.
func (n *Node) find(vhost, query string) api.MessageHistory {
	n.world.t.Helper()
	return mustGet[api.MessageHistory](n, "/api/message-history/"+vhost+"?"+query)
}

// timelines returns the history of all messages of the load, which it reads in pages.
func (t *Traffic) timelines(at *Node) map[checker.ID]api.FoundMessage {
	all := map[checker.ID]api.FoundMessage{}
	for after := ""; ; {
		page := at.find(t.vhost.Name, "bodies=true&limit=150"+after)
		for _, m := range page.Messages {
			body, _ := base64.StdEncoding.DecodeString(m.Message.Payload)
			id, ok := checker.BodyID(body)
			if _, twice := all[id]; twice || !ok {
				t.world.Errorf("%s finds a damaged or repeated message: %+v", at.Name, m)
			}
			all[id] = m
		}
		if len(page.Gaps) > 0 {
			t.world.Errorf("%s reports gaps: %q", at.Name, page.Gaps)
		}
		if after = "&after=" + page.Next; page.Next == "" {
			return all
		}
	}
}

// checkTimelines compares the history with the ledger of a finished load, and returns the number of
// events of each kind. unreplicated is how many deliveries of a message a failover may have
// forgotten.
func (t *Traffic) checkTimelines(at *Node, unreplicated int) (total map[string]int) {
	received := map[checker.ID]int{}
	for _, c := range t.History.Consumers {
		for _, d := range c.Deliveries {
			received[d.ID]++
		}
	}
	all := t.timelines(at)
	total = map[string]int{}
	began := time.Now().Add(-time.Duration(t.History.Now()))
	for _, p := range t.History.Producers {
		for _, a := range p.Attempts {
			m := all[a.ID]
			delete(all, a.ID)
			n := map[string]int{}
			for _, e := range m.Events {
				if e.Queue == "" || e.Queue == a.Queue {
					n[e.Kind]++
					total[e.Kind]++
				}
			}
			agrees := n["enqueued"] == 0
			if a.Outcome == checker.Confirmed || received[a.ID] > 0 {
				agrees = n["published"] == 1 && n["enqueued"] == 1 && n["acknowledged"] == 1 && len(m.Now)+len(m.Notes) == 0 &&
					n["delivered"] == 1+n["requeued"] && n["delivered"]+unreplicated >= received[a.ID] && n["left"] == n["arrived"] &&
					m.Events[0].Time >= began.Add(time.Duration(a.At)-time.Second).UnixMilli()
			}
			if !agrees {
				t.world.Errorf("/%s: the clients saw %+v and %d deliveries, but %s finds %+v", t.vhost.Name, a, received[a.ID], at.Name, m)
				return total
			}
		}
	}
	if len(all) > 0 || total["acknowledged"] == 0 {
		t.world.Errorf("%s finds %d messages that no client has published, and the events %v", at.Name, len(all), total)
	}
	return total
}

func moveAndWait(at *Node, t *Traffic, to string) {
	at.awaitSubmit(http.MethodPost, vhostMovePath(t.vhost.Name), to)
	at.world.Await("the move has ended", func() error {
		if v := mustGet[api.Vhost](at, "/api/vhosts/"+t.vhost.Name); v.Move == nil || v.Move.Running() {
			return fmt.Errorf("it is %+v", v.Move)
		}
		return nil
	})
	t.AwaitProgress()
}

func TestTheMessageHistoryAgreesWithTheLedgerAcrossLeadersMovesAndFragments(t *testing.T) {
	Run(t, 2, func(w *World) {
		Cluster(3)(w)
		proxy := w.Sites[0].AddJoiner()
		proxy.Config.Role = config.RoleProxy
		proxy.Start()
		w.AwaitReady()
		plain := PlainQueues(w).(*Traffic)
		plain.AwaitProgress()
		moveAndWait(proxy, plain, fmt.Sprintf(`{"to_group":%d}`, plain.vhost.Group%2+1))
		wide := FragmentedQueues(w).(*Traffic)
		for _, n := range w.Nodes()[:3] { // every leader changes
			n.Kill()
			plain.AwaitProgress()
			wide.AwaitProgress()
			n.Start()
			w.AwaitReady()
		}
		plain.vhost.Fragments = 2
		moveAndWait(proxy, plain, `{"fragments":2}`)
		for _, traffic := range []*Traffic{plain, wide} {
			traffic.Finish()
			for _, at := range []*Node{proxy, w.Nodes()[1]} {
				if total := traffic.checkTimelines(at, 0); total["arrived"] == 0 {
					w.Errorf("no message of /%s has changed its group: %v", traffic.vhost.Name, total)
				}
			}
		}
		for range 6 {
			proxy.openClient("fragmented").store("kept", "purged")
		}
		proxy.mustSubmit(http.MethodDelete, "/api/queues/fragmented/kept/contents", "")
		purged := proxy.find("fragmented", "outcome=purged").Messages
		if len(purged) != 6 ||
			slices.ContainsFunc(purged, func(m api.FoundMessage) bool { return m.Events[len(m.Events)-1].User != user }) {
			w.Errorf("the purged messages are %+v", purged)
		}
	})
}

func TestTheMessageHistoryAgreesWithTheLedgerAfterAFailover(t *testing.T) {
	Run(t, 1, func(w *World) {
		ProtectedPair(3, ByToken)(w)
		standby := w.Sites[1].Nodes[0]
		traffic := PlainQueues(w).(*Traffic)
		w.AwaitProtected(w.Sites[0])
		traffic.AwaitProgress()
		if h := standby.find("plain", "bodies=true"); len(h.Messages) == 0 || len(h.Gaps) != 1 || !strings.Contains(h.Gaps[0], "standby") {
			w.Errorf("the standby finds %+v", h)
		}
		for _, n := range w.Sites[0].Nodes {
			n.Kill()
		}
		time.Sleep(100 * time.Millisecond) // the clients receive the replies that are under way
		traffic.History.LoseSite()
		w.Await("the standby takes over", func() error { return w.Operator.Get(standby, "/health/active", nil) })
		traffic.AwaitProgress()
		traffic.Finish()
		traffic.checkTimelines(standby, 1)
	})
}

// Each restart begins a log segment, which lets a small log pass through the window.
func TestTheHistoryWindowKeepsTruncatedLogWithinItsLimits(t *testing.T) {
	Run(t, 1, func(w *World) {
		n := w.AddSite("a", 1).Nodes[0]
		restart := func(hours float64, bytes int64) {
			n.Stop()
			n.Config.HistoryHours = hours
			n.Config.HistoryBytes = bytes
			n.Start()
			w.AwaitReady()
		}
		want := func(when string, messages int, complete bool) {
			t.Helper()
			if h := n.find("%2F", "outcome=purged&since=10m"); len(h.Messages) != messages || h.Complete != complete {
				w.Errorf("%s the search finds %+v", when, h)
			}
		}
		purgeOne := func() {
			c := n.openClient("")
			c.declare("classic", "q")
			c.store("q", "body")
			n.mustSubmit(http.MethodDelete, "/api/queues/%2F/q/contents", "")
			time.Sleep(35 * time.Second) // a checkpoint
		}
		segments := func() float64 { return n.samples()["understudy_log_segments"] }
		n.Start()
		w.AwaitReady()
		for range 8 {
			restart(0.2, 4<<30)
			purgeOne()
		}
		if groups := mustGet[[]api.Group](n, "/api/groups"); groups[1].FirstIndex == 1 {
			w.Errorf("the log is not truncated: %+v", groups)
		}
		want("after restarts", 8, true)
		if h := n.find("%2F", "outcome=purged&since=50s"); len(h.Messages) != 1 || !h.Complete {
			w.Errorf("from a saved state the search finds %+v", h)
		}
		all := segments()
		restart(0.2, 10<<20)
		want("in a window that is smaller than a preallocated segment", 8, true)
		restart(0.2, 24<<10)
		purgeOne()
		if h := n.find("%2F", "outcome=purged&since=10m"); h.Complete || len(h.Messages) == 0 || segments() >= all {
			w.Errorf("with a small window there are %v of %v segments, and the search finds %+v", segments(), all, h)
		}
		restart(0.01, 4<<30)
		time.Sleep(2 * time.Minute)
		want("after the window's time", 0, false)
		if segments() > 6 {
			w.Errorf("%v segments outlast the window's time", segments())
		}
		states := func() int {
			names, _ := n.disk.List(n.Config.Data + "/history")
			return len(slices.DeleteFunc(names, func(name string) bool { return name == "window.json" || name == "ids" }))
		}
		before := states()
		floor := n.Config.DiskFreeMin
		n.Config.DiskFreeMin = "1000TB"
		restart(1, 4<<30)
		time.Sleep(5 * time.Second)
		if before < 1 || states() > 0 {
			w.Errorf("%d of %d saved states remain on a full disk", states(), before)
		}
		n.Config.DiskFreeMin = floor
		restart(0, 4<<30)
		time.Sleep(5 * time.Second)
		n.mustRefuse(http.MethodGet, "/api/message-history/%2F", "", "history is off")
	})
}
