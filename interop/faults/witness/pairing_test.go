//go:build interop

package witness

import (
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/interop/harness"
)

// invitedPair makes a protected pair with the manual's three commands, and returns how long they
// took. No node has a token or a certificate.
func invitedPair(t *testing.T) (*rig, time.Duration) {
	r, host, nodes := &rig{t: t}, "127.0.0.1", 1
	if *long {
		r.net = newNetwork(t)
		host, nodes = r.net.address(third, 1), *size
	}
	r.store = startEtcd(t, host)
	start := func(p party, args ...string) {
		o := harness.Options{
			Nodes: nodes, Direct: true, NodeArgs: func(n *harness.Node) []string { return []string{"--link", n.Link} },
			Args: append(args, "--link-hold-disk-percent", "100", "--witness", r.store.url, "--witness-token-file", r.file(r.store.token)),
		}
		if r.net != nil {
			o.Wrap = func(*harness.Node) []string { return r.net.enter(p) }
			o.NodeArgs = func(n *harness.Node) []string { return r.place(p, n) }
		}
		r.sites[p] = harness.Start(t, o)
	}
	start(first, "--groups", "3")
	began := time.Now()
	invitation, _, _ := strings.Cut(r.must(first, "link", "invite"), "\n")
	start(second, "--pair-file", r.file(invitation))
	r.enable()
	return r, time.Since(began)
}

func TestCase15ThreeCommandsMakeAProtectedPair(t *testing.T) {
	r, took := invitedPair(t)
	r.within("the pair is protected", took, 60)
	l := r.startLoad("/", "q", false)
	r.awaitProtected()
	r.sites[first].KillAll()
	l.awaitConfirm(second, time.Now())
	l.verify()
	r.restart(first)
	r.await(first, "a standby again", func(s status) bool { return s.Role == "standby" })
	r.awaitProtected()
}

func TestCase14ADrillOnAGigabyteLeavesThePairProtected(t *testing.T) {
	r, _ := invitedPair(t)
	c, _ := r.dial(t.Context(), "/", nil)
	ch, err := c.Channel()
	check(t, err)
	_, err = ch.QueueDeclare("backlog", true, false, false, false, nil)
	check(t, err)
	check(t, ch.Confirm(false))
	body := make([]byte, 64<<10)
	for i := range full(1<<30, 64<<20) / len(body) {
		pending, err := ch.PublishWithDeferredConfirm("", "backlog", false, false, amqp.Publishing{Body: body})
		if check(t, err); i%32 == 31 && !pending.Wait() {
			t.Fatal("the backlog was not confirmed")
		}
	}
	check(t, c.Close())
	l := r.startLoad("/", "q", false)
	r.awaitProtected()
	const exposed = "understudy_link_exposed_seconds_total"
	before, began := r.metric(first, exposed), time.Now()
	report := r.must(second, "link", "drill")
	r.within("the report is written", time.Since(began), 60)
	if !strings.Contains(report, "the witness honours conditional writes") {
		t.Errorf("the witness was not tested:\n%s", report)
	}
	if after := r.metric(first, exposed); after != before || !r.status(first).Failover.Protected {
		t.Errorf("the pair was exposed for %.1f s", after-before)
	}
	l.awaitConfirm(first, time.Now())
	t.Log(report)
}
