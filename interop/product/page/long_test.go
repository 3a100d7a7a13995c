//go:build interop

package page

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/chromedp/chromedp"

	"github.com/understudy-mq/understudy/interop/harness"
)

func TestNobodyIsShutOutInAnyLook(t *testing.T) {
	visitAll(t, func(int) []look { return looks })
}

// TestTheLoginOutlivesItsNodeBehindOneAddress has three nodes behind a proxy, below a path of its own. The node that let the reader in dies:
// the page goes on without a password, and says which node is gone.
func TestTheLoginOutlivesItsNodeBehindOneAddress(t *testing.T) {
	cluster := harness.Start(t, harness.Options{Nodes: 3})
	b := open(t, behindOneAddress(t, cluster))
	b.logIn("guest", "guest")
	b.shows("All is well", "Node 3")
	cluster.Node(1).Kill9()
	b.shows("Node 1 does not answer", "silent")
	b.follow("Queues")
	b.shows("There are no queues yet")
}

// behindOneAddress is where a proxy asks the first node that runs, below a path of its own.
func behindOneAddress(t *testing.T, cluster *harness.Cluster) string {
	t.Helper()
	proxy := httptest.NewServer(http.StripPrefix("/broker", &httputil.ReverseProxy{
		Rewrite: func(r *httputil.ProxyRequest) {
			r.SetURL(&url.URL{Scheme: "http", Host: cluster.Running()[0].Admin})
			r.Out.Host = r.In.Host
		},
	}))
	t.Cleanup(proxy.Close)
	return proxy.URL + "/broker/"
}

// TestOldFiguresSayHowOldTheyAre: a node that hangs is not taken for one that is well.
func TestOldFiguresSayHowOldTheyAre(t *testing.T) {
	node := harness.Start(t, harness.Options{}).Node(1)
	b := open(t, "http://"+node.Admin)
	b.logIn("guest", "guest")
	b.shows("All is well")
	if err := node.Pause(); err != nil {
		t.Fatal(err)
	}
	b.shows("No answer for", "Not known")
	if strings.Contains(b.text(), "All is well") {
		t.Errorf("a node that hangs is said to be well:\n%s", b.text())
	}
	if err := node.Resume(); err != nil {
		t.Fatal(err)
	}
	b.shows("All is well")
	b.await("the end of the warning", func() bool { return !strings.Contains(b.text(), "No answer for") })
}

// TestRowsHoldStillUnderThePointer: the queue that was second becomes first only when the pointer has left the table. Its figures are new
// all the time.
func TestRowsHoldStillUnderThePointer(t *testing.T) {
	node := harness.Start(t, harness.Options{}).Node(1)
	s := &scene{t, node}
	s.put("/api/users/"+escape(nasty), `{"password":"p","tags":""}`)
	s.put("/api/permissions/%2F/"+escape(nasty), `{"configure":".*","write":".*","read":".*"}`)
	ch := s.connect("publisher", amqp.Table{})
	for name, count := range map[string]int{"more": 20, "less": 10} {
		s.declare(ch, name, nil)
		s.publish(ch, name, count)
	}
	b := open(t, "http://"+node.Admin+"/#/queues")
	b.logIn("guest", "guest")
	order := func() string {
		return ask(b, chromedp.Evaluate[string](`[...document.querySelectorAll("tbody tr")].map((r) => r.querySelector(".name")?.innerText + " " + r.querySelector("td").innerText).join(", ")`))
	}
	b.await("the queues", func() bool { return order() == "more 20, less 10" })
	over := func(selector string) {
		at := ask(b, chromedp.Evaluate[[]float64](`(() => { const r = document.querySelector("`+selector+`").getBoundingClientRect(); return [r.x + r.width / 2, r.y + r.height / 2] })()`))
		b.do(chromedp.MouseEvent("mouseMoved", at[0], at[1]))
	}
	over("tbody tr")
	s.publish(ch, "less", 90)
	b.await("new figures in old places", func() bool { return order() == "more 20, less 100" })
	over("h1")
	b.await("new places", func() bool { return order() == "less 100, more 20" })
}

// TestAStandbySaysWhatATakeOverWouldLose on either side.
func TestAStandbySaysWhatATakeOverWouldLose(t *testing.T) {
	pair := harness.StartPair(t, harness.PairOptions{})
	play(t, pair.Source.Node(1))
	if err := pair.WaitCaughtUp(harness.Patience); err != nil {
		t.Fatal(err)
	}
	b := open(t, "http://"+pair.Standby.Node(1).Admin+"/#/cluster")
	b.logIn("guest", "guest")
	b.shows("A take-over now loses at most the last", "1 named session would go on here", "Can be done now")
	b.check("standby", looks)
	source := open(t, "http://"+pair.Source.Node(1).Admin+"/#/cluster")
	source.logIn("guest", "guest")
	source.shows("Read by", "Log kept for")
	source.check("source", looks)
}

// TestDeadLettersGoBackWhereTheyDiedThoughTheNodeIsKilled: 1,000 of three queues are sent back by the page, and the node that does it dies. The page goes on
// at another one; at the end each message is in the queue that it died in, once.
func TestDeadLettersGoBackWhereTheyDiedThoughTheNodeIsKilled(t *testing.T) {
	cluster := harness.Start(t, harness.Options{Nodes: 3})
	node := cluster.Node(3)
	proxy := behindOneAddress(t, cluster)
	conn, err := amqp.Dial(node.URL())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	ch, err := conn.Channel()
	if err != nil {
		t.Fatal(err)
	}
	const all = 1000
	queues := []string{"orders", "bills", "letters"}
	for _, q := range append([]string{"dead"}, queues...) {
		args := amqp.Table{"x-dead-letter-exchange": "", "x-dead-letter-routing-key": "dead"}
		if q == "dead" {
			args = nil
		}
		if _, err := ch.QueueDeclare(q, true, false, false, false, args); err != nil {
			t.Fatal(err)
		}
	}
	for i := range all {
		m := amqp.Publishing{MessageId: fmt.Sprint(i), Body: []byte("x")}
		if err := ch.PublishWithContext(t.Context(), "", queues[i%3], false, false, m); err != nil {
			t.Fatal(err)
		}
	}
	for died := 0; died < all; {
		d, ok, err := ch.Get(queues[died%3], false)
		if err != nil {
			t.Fatal(err)
		}
		if ok {
			if err := d.Reject(false); err != nil {
				t.Fatal(err)
			}
			died++
		}
	}
	b := open(t, proxy+"#/queues/%2F/dead")
	b.logIn("guest", "guest")
	b.shows("Send all back", "334", "333")
	b.follow("Send all back")
	b.do(chromedp.Click(chromedp.CSS(`dialog[open] button.main`)))
	cluster.Node(1).Kill9()
	b.await("the end", func() bool { return strings.Contains(b.text(), "moved") && !strings.Contains(b.text(), "so far") })
	seen := map[string]string{}
	for _, q := range queues {
		for {
			d, ok, err := ch.Get(q, true)
			if err != nil {
				t.Fatal(err)
			}
			if !ok {
				break
			}
			if was, twice := seen[d.MessageId]; twice {
				t.Errorf("message %s is in %s and in %s", d.MessageId, was, q)
			}
			seen[d.MessageId] = q
		}
	}
	for i := range all {
		if id := fmt.Sprint(i); seen[id] != queues[i%3] {
			t.Fatalf("message %s died in %s and is in %q", id, queues[i%3], seen[id])
		}
	}
}

// TestAPlannedTakeOverByThePageLosesNothing: its steps show, and the report.
func TestAPlannedTakeOverByThePageLosesNothing(t *testing.T) {
	pair := harness.StartPair(t, harness.PairOptions{})
	play(t, pair.Source.Node(1))
	if err := pair.WaitCaughtUp(harness.Patience); err != nil {
		t.Fatal(err)
	}
	b := open(t, "http://"+pair.Standby.Node(1).Admin+"/#/cluster")
	b.logIn("guest", "guest")
	b.shows("A take-over now loses at most the last", "Can be done now")
	b.follow("Take over as planned")
	name := ask(b, chromedp.Evaluate[string](`document.querySelector("dialog[open] label").innerText.split(": ").pop().trim()`))
	b.do(chromedp.SendKeys(chromedp.CSS(`dialog[open] input`), "another"), chromedp.Click(chromedp.CSS(`dialog[open] button.main`)))
	b.shows("It is called " + name)
	b.check("takeover", looks)
	b.do(chromedp.SetValue(chromedp.CSS(`dialog[open] input`), name), chromedp.Click(chromedp.CSS(`dialog[open] button.main`)))
	b.shows("Taking over", "Nothing is missing", "as planned")
	b.check("taken", looks)
}

func TestPoliciesAndLimitsAreSetByThePage(t *testing.T) {
	b := open(t, "http://"+harness.Start(t, harness.Options{}).Node(1).Admin+"/#/access/policies")
	b.logIn("guest", "guest")
	answer := func(fields map[string]string) {
		for name, value := range fields {
			b.do(chromedp.SetValue(chromedp.CSS(`dialog[open] [name=`+name+`]`), value))
		}
		b.do(chromedp.Click(chromedp.CSS(`dialog[open] button.main`)))
	}
	b.follow("Add a policy")
	answer(map[string]string{"name": "short", "pattern": "^tmp", "definition": "{max-length: 7}"})
	b.shows("The definition is no JSON")
	answer(map[string]string{"definition": `{"max-length": 7}`})
	b.shows("short", `{"max-length":7}`)
	b.follow("Limits")
	b.follow("Limit a vhost")
	answer(map[string]string{"of": "/", "name": "max-queues", "most": "4321"})
	b.shows("4,321")
	b.follow("Lift")
	answer(nil)
	b.do(chromedp.WaitVisible(chromedp.CSS(`tr.gone`))) // it keeps its place while the focus is in it
}

// TestTheFullestOfAHundredThousandQueuesShowFirst says how long that took. What it does to confirms `make bench` measures (TestLooks).
func TestTheFullestOfAHundredThousandQueuesShowFirst(t *testing.T) {
	node := harness.Start(t, harness.Options{}).Node(1)
	if err := node.DeclareQueues(t.Context(), 100_000); err != nil {
		t.Fatal(err)
	}
	s := play(t, node)
	s.publish(s.connect("publisher", nil), harness.QueueName(77_777), 500)
	b := open(t, "http://"+node.Admin+"/#/access")
	b.logIn("guest", "guest")
	b.shows("Add a user")
	begin := time.Now()
	b.visit("queues")
	b.await("a hundred rows, the fullest first", func() bool {
		rows := ask(b, chromedp.Evaluate[[]string](`[...document.querySelectorAll("tbody tr")].map((r) => r.innerText)`))
		return len(rows) == 100 && strings.Contains(rows[0], harness.QueueName(77_777))
	})
	t.Logf("shown after %v", time.Since(begin))
}
