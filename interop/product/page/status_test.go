package page

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/understudy-mq/understudy/interop/internal/harness"
)

// green returns the text of the elements that are drawn in the colour of "good": those that match a
// selector, and their descendants.
func (b *tab) green(selector string) []string {
	b.t.Helper()
	return ask(b, chromedp.Evaluate[[]string](fmt.Sprintf(`(() => {
		const hex = getComputedStyle(document.documentElement).getPropertyValue("--good").trim();
		const good = "rgb(" + [1, 3, 5].map((i) => parseInt(hex.slice(i, i + 2), 16)).join(", ") + ")";
		return [...document.querySelectorAll(":is(%[1]s), :is(%[1]s) *")]
			.filter((e) => ["color", "backgroundColor", "borderLeftColor"].some((p) => getComputedStyle(e)[p] === good)).map((e) => e.innerText);
	})()`, selector)))
}

// notGreen fails the test if anything within a selector is green, or if the page says all is well.
func (b *tab) notGreen(state, selector string) {
	b.t.Helper()
	if green := b.green(selector); len(green) > 0 || strings.Contains(b.text(), "All is well") {
		b.t.Errorf("%s: green are %q; the page shows:\n%s", state, green, b.text())
	}
}

// awaitGreen waits for the healthy banner. It also proves that the tests can detect green elements.
func (b *tab) awaitGreen() {
	b.t.Helper()
	b.await("a green banner", func() bool { return len(b.green(".banner")) > 0 })
}

// role returns the cluster's role, such as standby, as the web UI's header shows it.
func (b *tab) role() string {
	b.t.Helper()
	return ask(b, chromedp.Text(chromedp.CSS(`.top .role`)))
}

func TestTheUIIsNotGreenWithoutQuorumOrWithoutItsNode(t *testing.T) {
	t.Parallel()
	cluster := harness.Start(t, harness.Options{Nodes: 3})
	var undecided atomic.Bool // the proxy then replaces the verdict with "unknown"
	proxy := &httputil.ReverseProxy{Rewrite: func(r *httputil.ProxyRequest) {
		r.SetURL(&url.URL{Scheme: "http", Host: cluster.Node(1).Admin})
		r.Out.Host = r.In.Host
	}}
	var unreachable atomic.Bool
	front := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case unreachable.Load():
			panic(http.ErrAbortHandler)
		case undecided.Load() && r.URL.Path == "/api/status":
			fmt.Fprint(w, `{"verdict":"unknown","summary":"x","role":"primary","quorum":{"tolerates":-1},"nodes":[],"replication":[],"problems":[],"unknown":["Not decided yet"],
				"failover":{"protected":false,"summary":"Not protected","witness":{"url":"etcd","state":"unreachable"}}}`)
		default:
			proxy.ServeHTTP(w, r)
		}
	}))
	t.Cleanup(front.Close)
	b := open(t, front.URL+"/#/cluster")
	b.logIn("guest", "guest")
	b.awaitGreen()
	b.shows("Tolerates 1 node failure")

	undecided.Store(true)
	b.shows("Status unknown", "Not decided yet", "Not protected", "Witness", "This site", "Other site")
	b.check("sites", oneAppearance(0))
	b.notGreen("an unknown verdict", "body")
	undecided.Store(false)
	b.awaitGreen()

	unreachable.Store(true)
	b.shows("Status unknown", "The node is unreachable")
	b.notGreen("without the node", "body")
	b.check("unreachable", oneAppearance(0))
	unreachable.Store(false)

	cluster.Node(2).Kill9()
	cluster.Node(3).Kill9()
	for i, place := range []string{"cluster", "", "problems"} {
		b.visit(place)
		b.shows("No quorum", "What to do")
		b.await("a red banner", func() bool { return ask(b, chromedp.Evaluate[bool](`!!document.querySelector(".banner.bad")`)) })
		b.notGreen("without quorum", "body")
		b.check("no-quorum-"+place, oneAppearance(i))
	}
}

func TestAStandbyIsNotGreenWhenItsPrimaryIsDead(t *testing.T) {
	t.Parallel()
	pair := harness.StartPair(t, harness.PairOptions{SourceArgs: []string{"--site-name", "west"}})
	b := open(t, "http://"+pair.Source.Node(1).Admin)
	b.logIn("guest", "guest")
	b.shows("Replication lag", "replicating")
	if role := b.role(); role != "Primary" {
		t.Errorf("the primary's header says %q", role)
	}
	b.do(chromedp.Navigate("http://" + pair.Standby.Node(1).Admin + "/#/queues"))
	b.logIn("guest", "guest")
	b.shows("There are no queues.")
	if role := b.role(); role != "Standby" || strings.Contains(b.text(), "Add queue") {
		t.Errorf("the standby's header says %q; the page shows:\n%s", role, b.text())
	}
	b.visit("")
	b.awaitGreen()

	pair.Source.KillAll()
	for i, place := range []string{"", "cluster"} {
		b.visit(place)
		b.shows("disconnected", "What to do")
		// The standby's own node is still running, and may say so.
		const verdicts = ".top, .banner, .status, [aria-labelledby=replication]"
		b.await("no panel is green", func() bool { return len(b.green(verdicts)) == 0 }) // each has its own request
		b.notGreen("without the primary", verdicts)
		b.check("no-primary-"+place, oneAppearance(i))
	}
	b.shows("Not possible")
	b.await("the primary counts as lost", func() bool { return !strings.Contains(b.text(), "The primary is still running") })
	b.press("", "Fail over")
	b.shows("Type the primary's name to confirm")
	b.fill("confirm", ask(b, chromedp.Evaluate[string](`document.querySelector("dialog[open] label").innerText.split(": ").pop()`)))
	b.check("dialog-fail-over", oneAppearance(0))
	b.confirm()
	b.shows("Last failover", "Messages may be missing")
	b.await("the new role", func() bool { return b.role() == "Primary" })
	b.shows("west (former primary)")
	b.visit("")
	b.shows("This cluster became the primary by")
	if utc := regexp.MustCompile(`\dT\d.*Z`).FindString(b.text()); utc != "" {
		t.Errorf("the overview has a raw time: %s", utc)
	}
}
