//go:build interop

package page

import (
	"context"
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

	"github.com/understudy-mq/understudy/interop/internal/harness"
)

func TestEveryPageIsAccessibleInEveryAppearance(t *testing.T) {
	visitAll(t, func(int) []appearance { return appearances })
}

func TestEveryActionIsAccessibleInEveryAppearance(t *testing.T) {
	operate(t, appearances).everything()
}

// Three nodes are behind a reverse proxy with a path prefix. The node at which the user logged in
// dies. The web UI must continue without a new login, and show which node is down.
func TestTheLoginOutlivesItsNodeBehindOneAddress(t *testing.T) {
	cluster := harness.Start(t, harness.Options{Nodes: 3})
	b := open(t, behindOneAddress(t, cluster))
	b.logIn("guest", "guest")
	b.shows("All is well", "Node 3")
	cluster.Node(1).Kill9()
	b.shows("Tolerates no node failure", "unreachable")
	b.follow("Queues")
	b.shows("There are no queues yet")
}

func TestThePageWorksBelowTheNodesPathPrefix(t *testing.T) {
	node := harness.StartNode(t, harness.Options{Args: []string{"--admin-path-prefix=/ops/rabbitmq"}})
	play(t, node)
	b := open(t, "http://"+node.Admin)
	b.logIn("guest", "guest")
	b.follow("Queues")
	b.shows("billing")
	b.visit("queues/%2F/billing")
	b.shows("billing-worker")
	const outside = `performance.getEntriesByType("resource").map((r) => r.name).filter((u) => !u.includes("/ops/rabbitmq/")).join()`
	if urls := ask(b, chromedp.Evaluate[string](outside)); urls != "" {
		t.Errorf("requests without the prefix: %s", urls)
	}
}

// behindOneAddress returns the URL of a reverse proxy with a path prefix, which forwards to the
// first running node.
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

// The web UI must not show a hung node as healthy.
func TestOldFiguresSayHowOldTheyAre(t *testing.T) {
	node := harness.Start(t, harness.Options{}).Node(1)
	b := open(t, "http://"+node.Admin)
	b.logIn("guest", "guest")
	b.shows("All is well")
	if err := node.Pause(); err != nil {
		t.Fatal(err)
	}
	b.shows("The data on this page is from", "Status unknown")
	b.notGreen("a node that hangs", "body")
	if strings.Contains(b.text(), "All is well") {
		t.Errorf("a node that hangs is said to be well:\n%s", b.text())
	}
	if err := node.Resume(); err != nil {
		t.Fatal(err)
	}
	b.shows("All is well")
	b.await("the end of the warning", func() bool { return !strings.Contains(b.text(), "The data on this page is from") })
}

// A table's rows are reordered only after the pointer has left the table. Their figures are updated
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
		return ask(b, chromedp.Evaluate[string](`[...document.querySelectorAll("tbody tr")].map((r) => r.querySelector(".name")?.innerText + " " + r.querySelector("td.number")?.innerText).join(", ")`))
	}
	b.await("the queues", func() bool { return order() == "more 20, less 10" })
	over := func(selector string) {
		at := ask(b, chromedp.Evaluate[[]float64](`(() => { const r = document.querySelector("`+selector+
			`").getBoundingClientRect(); return [r.x + r.width / 2, r.y + r.height / 2] })()`))
		b.do(chromedp.MouseEvent("mouseMoved", at[0], at[1]))
	}
	over("tbody tr")
	s.publish(ch, "less", 90)
	b.await("new figures in old places", func() bool { return order() == "more 20, less 100" })
	over("h1")
	b.await("new places", func() bool { return order() == "less 100, more 20" })
}

// The web UI of both sites shows what a failover would lose.
func TestAStandbyShowsThePossibleLossOfAFailover(t *testing.T) {
	pair := harness.StartPair(t, harness.PairOptions{})
	play(t, pair.Source.Node(1))
	if err := pair.WaitCaughtUp(harness.Timeout); err != nil {
		t.Fatal(err)
	}
	b := open(t, "http://"+pair.Standby.Node(1).Admin+"/#/cluster")
	b.logIn("guest", "guest")
	b.shows("Messages that the primary confirmed in the last", "Recovery point", "Possible now")
	b.check("standby", appearances)
	source := open(t, "http://"+pair.Source.Node(1).Admin+"/#/cluster")
	source.logIn("guest", "guest")
	source.shows("replicating", "Log retention on this node")
	source.check("source", appearances)
}

// The web UI returns 1,000 dead letters to three queues, and the node that does the work is killed.
// The UI continues at another node. Each message must end in its original queue, once.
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
	b.shows("This returns 1,000 dead letters")
	b.confirm()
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

// The web UI shows the steps of the switchover, and its report.
func TestASwitchoverFromTheUILosesNothing(t *testing.T) {
	pair := harness.StartPair(t, harness.PairOptions{})
	play(t, pair.Source.Node(1))
	if err := pair.WaitCaughtUp(harness.Timeout); err != nil {
		t.Fatal(err)
	}
	b := open(t, "http://"+pair.Standby.Node(1).Admin+"/#/cluster")
	b.logIn("guest", "guest")
	b.shows("Possible now")
	b.press("", "Switch over")
	name := ask(b, chromedp.Evaluate[string](`document.querySelector("dialog[open] label").innerText.split(": ").pop().trim()`))
	b.fill("confirm", "another")
	b.refused("Type " + name)
	b.check("takeover", appearances)
	b.fill("confirm", name)
	b.confirm()
	b.shows("Last switchover", "No message was lost")
	b.await("the new role", func() bool { return b.role() == "Primary" })
	b.check("taken", appearances)
}

func TestPoliciesAndLimitsAreSetByThePage(t *testing.T) {
	o := operate(t, appearances)
	o.visit("limits")
	o.press("", "Set vhost limit")
	o.fill("name", "max-queues", "value", "4321")
	o.submit()
	o.has("/api/vhost-limits", `"max-queues":4321`)
	o.press("4,321", "Remove")
	o.submit()
	o.has("/api/vhost-limits", `[]`)
	o.policies()
}

// The test also checks that the form for a new user does not overwrite an existing one.
func TestAdministratorsManageUsersAndVhostsInTheUI(t *testing.T) {
	o := operate(t, appearances)
	o.visit("vhosts")
	o.press("", "Add vhost")
	o.fill("name", "shop", "type", "quorum")
	o.submit()
	o.has("/api/vhosts/shop", `"default_queue_type":"quorum"`)
	o.visit("users")
	o.press("", "Add user")
	o.fill("name", "guest", "password", "secret")
	o.refused("already exists")
	o.fill("name", "ann")
	o.submit()
	o.press("ann", "Edit")
	o.do(chromedp.Click(chromedp.CSS(`dialog[open] [value=monitoring]`)))
	o.submit()
	o.has("/api/users/ann", `"tags":["monitoring"]`)
	o.visit("permissions")
	o.press("", "Set permissions")
	o.fill("user", "ann", "vhost", "shop")
	o.submit()
	conn, err := amqp.Dial("amqp://ann:secret@" + o.scene.node.AMQP + "/shop") // the edit has kept the password
	if err != nil {
		t.Fatal(err)
	}
	_ = conn.Close()
	o.press("ann", "Revoke")
	o.submit()
	o.gone("/api/permissions/shop/ann")
	o.visit("vhosts")
	o.press("shop", "Delete")
	o.fill("confirm", "shoop")
	o.refused("does not match")
	o.fill("confirm", "shop")
	o.submit()
	o.gone("/api/vhosts/shop")
	o.visit("cluster")
	o.press("", "Rename cluster")
	o.fill("name", "prod-eu")
	o.submit()
	o.has("/api/cluster-name", "prod-eu")
}

// TestAStuckQueueIsMarkedAndADeadLetterQueueIsNoWarning takes the minute after which a delivery
// counts as stuck.
func TestAStuckQueueIsMarkedAndADeadLetterQueueIsNoWarning(t *testing.T) {
	node := harness.Start(t, harness.Options{}).Node(1)
	s := play(t, node)
	ch := s.connect("publisher", nil)
	s.declare(ch, "dead", nil)
	s.declare(ch, "full", amqp.Table{"x-max-length": 0, "x-dead-letter-exchange": "", "x-dead-letter-routing-key": "dead"})
	s.publish(ch, "full", 1)
	b := open(t, "http://"+node.Admin+"/#/queues")
	b.logIn("guest", "guest")
	b.shows("dead dead letters")
	if err := harness.Await(2*timeout, func(ctx context.Context) error {
		if list, err := node.Do(ctx, "GET", "/api/queues?only=unacked-long", nil); err != nil ||
			!strings.Contains(string(list), "billing") {
			return fmt.Errorf("billing is not stuck yet: %v", err)
		}
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	b.shows("billing stuck")
	b.check("queues-stuck", appearances)
	b.follow("billing")
	b.shows("Its consumer may be stuck", "Close connection")
	b.check("queue-stuck", appearances)
}

// The test logs how long the list takes to appear. interop/bench measures the effect of such
// listings on confirms.
func TestTheFullestOfAHundredThousandQueuesShowFirst(t *testing.T) {
	node := harness.Start(t, harness.Options{}).Node(1)
	if err := node.DeclareQueues(t.Context(), 100_000); err != nil {
		t.Fatal(err)
	}
	s := play(t, node)
	s.publish(s.connect("publisher", nil), harness.QueueName(77_777), 500)
	b := open(t, "http://"+node.Admin+"/#/users")
	b.logIn("guest", "guest")
	b.shows("Add user")
	begin := time.Now()
	b.visit("queues")
	b.await("a hundred rows, the fullest first", func() bool {
		rows := ask(b, chromedp.Evaluate[[]string](`[...document.querySelectorAll("tbody tr")].map((r) => r.innerText)`))
		return len(rows) == 100 && strings.Contains(rows[0], harness.QueueName(77_777))
	})
	t.Logf("shown after %v", time.Since(begin))
}
