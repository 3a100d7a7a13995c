package programs

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/interop/internal/harness"
)

const (
	failoverCount = 2000
	killAfter     = 300 // the number of confirms before a node is killed
	failoverQueue = "failover.q"
)

// Failover runs the program "failover" against three nodes, and permanently kills its node after
// 300 confirms. The program connects to one of AMQP_URLS, or to AMQP_BALANCED if its library
// accepts only one address. It declares the durable queue failover.q, publishes the persistent
// messages 1 to COUNT with confirms, a few at a time, and consumes and acknowledges them with a
// prefetch of about 20. After losing its connection it reconnects by the library's own means,
// resends the unconfirmed messages and continues. It prints
//
//	confirmed N          a confirm came
//	published N again    N is published once more
//	received N [again]   a delivery, with its redelivered flag
//	reconnected          the broker was reached anew
//	done                 all is confirmed and received; it keeps consuming redeliveries, until it is killed
//
// ledger.faults checks the output. In `make interop` the program then runs against proxies, and a standby.
func (c Client) Failover(t *testing.T) {
	t.Helper()
	t.Run("three nodes", func(t *testing.T) {
		cluster := harness.Start(t, harness.Options{Nodes: 3})
		c.failover(t, cluster, newLedger(failoverCount), Addresses(t, cluster), func() { KillAttached(t, cluster) })
	})
	if withProxies {
		t.Run("proxies", func(t *testing.T) { c.failoverAtProxies(t, false) })
		t.Run("standby first", func(t *testing.T) { c.standbyFirst(t, false) })
	}
}

// failoverAtProxies runs the program against two proxies of three nodes. It kills the program's
// proxy, and then the nodes that feed the other proxy: the leader, a follower, and the next leader.
// Those three deaths must not end a connection. If known is set, the broker must deduplicate resent
// messages.
func (c Client) failoverAtProxies(t *testing.T, known bool, env ...string) {
	t.Helper()
	cluster, proxies := harness.StartWithProxies(t, harness.Options{Nodes: 3, Args: []string{"--groups", "1"}}, 2)
	l := newLedger(failoverCount)
	if l.known = known; known {
		nameSessions(t, cluster.Node(1))
	}
	kill := func(afterLeader int) func() {
		return func() {
			for _, n := range cluster.Members() { // restart the node that was killed last
				if !n.Running() {
					if err := errors.Join(n.Start(), n.WaitReady(t.Context())); err != nil {
						t.Fatal(err)
					}
				}
			}
			leader, _, err := cluster.WaitLeader(1, timeout)
			if err != nil {
				t.Fatal(err)
			}
			cluster.Node((leader-1+afterLeader)%3 + 1).Kill9()
		}
	}
	c.failover(t, cluster, l, append(env, addressesOf(t, proxies)...), func() { KillAttached(t, cluster) }, kill(0), kill(1), kill(0))
	for _, n := range proxies {
		if n.Running() && strings.Contains(n.LogTail(1<<20), "out of service") {
			t.Errorf("proxy %d has closed its clients when another node died", n.ID)
		}
	}
}

// standbyFirst gives the program a standby's address before the primary's, and restarts the primary. A library that
// takes one address gets the primary's, as from a balancer with a health check.
func (c Client) standbyFirst(t *testing.T, known bool, env ...string) {
	t.Helper()
	pair := harness.StartPair(t, harness.PairOptions{Direct: true})
	primary, standby := pair.Source.Node(1), pair.Standby.Node(1)
	env = append(env, "AMQP_URL="+standby.URL(), "AMQP_URLS="+standby.URL()+","+primary.URL(), "AMQP_BALANCED="+primary.URL())
	l := newLedger(failoverCount)
	l.known = known
	if known {
		nameSessions(t, primary)
	}
	c.failover(t, pair.Source, l, env, func() {
		primary.Kill9()
		if err := primary.Start(); err != nil {
			t.Fatal(err)
		}
	})
}

// failover runs the client program "failover", and calls the next function of kills after every
// killAfter confirms.
func (c Client) failover(t *testing.T, cluster *harness.Cluster, l *ledger, env []string, kills ...func()) {
	t.Helper()
	p := c.Start(t, env, "failover", fmt.Sprint(l.count))
	for line, done := p.mustLine(), 0; line != "done"; line = p.mustLine() {
		p.noted(l, line)
		if done < len(kills) && len(l.confirmed) >= (done+1)*killAfter {
			kills[done]()
			l.killed = true
			done++
		}
	}
	awaitEmpty(t, cluster, failoverQueue)
	for _, line := range p.saidMeanwhile() {
		p.noted(l, line)
	}
	for _, fault := range l.faults() {
		t.Error(fault)
	}
}

// noted records a line of the client program's output, and fails the test if the line is
// unexpected.
func (p *Program) noted(l *ledger, line string) {
	p.t.Helper()
	if err := l.note(line); err != nil {
		p.t.Fatalf("%v\n%s\n%s", err, p.tail(), p.rest())
	}
}

// Addresses are the variables by which a program learns where the nodes are.
func Addresses(t testing.TB, c *harness.Cluster) []string {
	t.Helper()
	return addressesOf(t, c.Members())
}

func addressesOf(t testing.TB, nodes []*harness.Node) []string {
	t.Helper()
	var urls, targets []string
	for _, n := range nodes {
		urls = append(urls, watched(t, n))
		targets = append(targets, n.AMQP)
	}
	return []string{
		"AMQP_URL=" + urls[0],
		"AMQP_URLS=" + strings.Join(urls, ","),
		"AMQP_BALANCED=" + strings.Replace(nodes[0].URL(), targets[0], Forward(t, "127.0.0.1:0", targets...), 1),
	}
}

// KillAttached kills the node with the most client connections, excluding the given nodes, and
// returns it.
func KillAttached(t testing.TB, c *harness.Cluster, but ...*harness.Node) *harness.Node {
	t.Helper()
	limit, attached := 0, (*harness.Node)(nil)
	for _, n := range c.Running() {
		if own := clients(t, n); own > limit && !slices.Contains(but, n) {
			limit, attached = own, n
		}
	}
	if attached == nil {
		t.Fatal("no node has a client")
	}
	attached.Kill9()
	return attached
}

// clients counts the connections of a node.
func clients(t testing.TB, n *harness.Node) int {
	t.Helper()
	var rows []struct{ Node string }
	if err := harness.Await(timeout, func(ctx context.Context) error { return n.Get(ctx, "/api/connections", &rows) }); err != nil {
		t.Fatal(err)
	}
	own := 0
	for _, r := range rows {
		if r.Node == fmt.Sprintf("understudy@%d", n.ID) {
			own++
		}
	}
	return own
}

// awaitEmpty waits until the queue holds nothing, neither ready nor unacknowledged.
func awaitEmpty(t testing.TB, c *harness.Cluster, queue string) {
	t.Helper()
	if err := harness.Await(timeout, func(ctx context.Context) error {
		q, err := c.Running()[0].Queue(ctx, queue)
		if err == nil && q.Messages != 0 {
			err = fmt.Errorf("queue %s holds %d ready and %d unacknowledged messages", queue, q.Ready, q.Unacked)
		}
		return err
	}); err != nil {
		t.Error(err)
	}
}

// ledger records the output of a failover program.
type ledger struct {
	count                        int
	known                        bool // the broker must deduplicate resent messages
	killed                       bool
	lateConfirms                 int // confirms after the kill
	reconnects                   int
	confirmed, republished, seen map[int]int // counts by message number
	fresh                        map[int]int // deliveries without the redelivered flag
	anew                         map[int]int // repeated deliveries without the redelivered flag
}

func newLedger(count int) *ledger {
	return &ledger{
		count:       count,
		confirmed:   map[int]int{},
		republished: map[int]int{},
		seen:        map[int]int{},
		fresh:       map[int]int{},
		anew:        map[int]int{},
	}
}

// note records a line. It returns an error for an unexpected one.
func (l *ledger) note(line string) error {
	if line == "reconnected" {
		l.reconnects++
		return nil
	}
	words := strings.Fields(line)
	if len(words) < 2 {
		return fmt.Errorf("the program says %q", line)
	}
	n, err := strconv.Atoi(words[1])
	if err != nil || n < 1 || n > l.count {
		return fmt.Errorf("the program says %q", line)
	}
	switch words[0] + strings.Join(words[2:], " ") {
	case "confirmed":
		l.confirmed[n]++
		if l.killed {
			l.lateConfirms++
		}
	case "publishedagain":
		l.republished[n]++
	case "received":
		if l.seen[n] > 0 {
			l.anew[n]++
		}
		l.fresh[n]++
		l.seen[n]++
	case "receivedagain":
		l.seen[n]++
	default:
		return fmt.Errorf("the program says %q", line)
	}
	return nil
}

// faults returns the run's violations: a message that was not confirmed or not received, one that
// was published once and delivered twice without the redelivered flag, or a kill that had no
// effect.
func (l *ledger) faults() []string {
	var faults []string
	for n := 1; n <= l.count; n++ {
		switch {
		case l.confirmed[n] == 0:
			faults = append(faults, fmt.Sprintf("%d was never confirmed", n))
		case l.seen[n] == 0:
			faults = append(faults, fmt.Sprintf("%d was confirmed and is lost", n))
		case l.fresh[n] > 1+l.republished[n]:
			faults = append(faults, fmt.Sprintf("%d came %d times as new and was published %d times", n, l.fresh[n], 1+l.republished[n]))
		case l.known && l.anew[n] > 0:
			faults = append(faults, fmt.Sprintf("%d came as new after it had come: what was published again is in the queue twice", n))
		}
	}
	if !l.killed || l.reconnects == 0 || l.lateConfirms < 100 {
		faults = append(faults,
			fmt.Sprintf("the kill was not felt: killed %v, reconnected %d times, %d confirms after it",
				l.killed, l.reconnects, l.lateConfirms))
	}
	if len(faults) > 10 {
		faults = append(slices.Clip(faults[:10]), fmt.Sprintf("and %d more", len(faults)-10))
	}
	return faults
}
