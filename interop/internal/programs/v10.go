package programs

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/interop/internal/harness"
)

// transcript10 is what program "basics" of a client of AMQP 1.0 prints, a line per step:
//
//   - declares the queues basics.q and basics.dead, by /management or by a link to the bare name; a policy makes the one the
//     other's dead letter queue
//   - sends 100 durable messages, bodies 1 to 100, and counts what was accepted; then one to amq.topic, which no queue takes
//   - receives with a credit of 10 until it holds 10; accepts seven, releases the eighth, has the ninth fail (modified), rejects
//     the tenth, then accepts the rest
//   - receives the dead letter and reads its x-opt-deaths
//   - sends and receives a message with header, properties and application properties; sends it to basics.over091 as well,
//     whence a client of AMQP 0-9-1 sends it on to basics.q
//   - sends and receives 5 MiB
//   - receives from basics.gone, and sends that name to basics.delete, where the other client deletes the queue of that name
//   - receives from a queue that is not there
//   - closes
var transcript10 = []string{
	"declared",
	"accepted: 100 of 100",
	"unrouted: released",
	"credit 10: 10 in hand",
	"drained: 100 distinct, again: 8,9 failed=0,1",
	"dead: 10, rejected from basics.q",
	"properties: durable=true priority=5 ttl=60000 id=msg user=guest subject=news reply=/queues/reply correlation=corr type=text/plain encoding=utf-8 created=1700000000 group=team",
	"application: s=text i=-7 l=1099511627776 b=true d=1.5 t=1700000000 x=00ff v=null",
	"over 0-9-1: durable=true priority=5 ttl=60000 id=msg user=guest subject=null reply=/queues/reply correlation=corr type=text/plain encoding=utf-8 created=1700000000 group=team",
	"application: s=text i=-7 l=1099511627776 b=true d=1.5 t=1700000000 x=00ff v=null",
	"large: 5242880 bytes, the same",
	"deleted: amqp:resource-deleted",
	"missing: amqp:not-found",
	"closed",
}

// Basics10 runs the program "basics" of an AMQP 1.0 client and compares its output with the
// expected lines. missing names the properties that the library cannot write or read, which the
// program leaves out.
func (c Client) Basics10(t *testing.T, missing ...string) {
	t.Helper()
	node := harness.StartNode(t, harness.Options{})
	c.basics10(t, node, node.URL(), missing)
}

// ThroughCutSidecar10 runs the programs "basics" and "failover" behind harness.BehindCutSidecar. They must print what they
// would without a fault. missing is as for Basics10.
func (c Client) ThroughCutSidecar10(t *testing.T, missing ...string) {
	t.Helper()
	node := harness.Start(t, harness.Options{}).Node(1)
	url := harness.BehindCutSidecar(t, node).URL()
	c.basics10(t, node, url, missing)

	const count = 300
	nameSessions(t, node)
	l := newLedger(count)
	p := c.Start(t, []string{"AMQP_URL=" + url, "AMQP_URLS=" + url, "AMQP_BALANCED=" + url, sessionName}, "failover", fmt.Sprint(count))
	for line := p.mustLine(); line != "done"; line = p.mustLine() {
		p.noted(l, line)
	}
	if l.reconnects > 0 || len(l.republished) > 0 {
		t.Errorf("the program has reconnected %d times, and published %d messages again", l.reconnects, len(l.republished))
	}
	for n := 1; n <= count; n++ {
		if l.confirmed[n] != 1 || l.seen[n] != 1 || l.fresh[n] != 1 {
			t.Fatalf("%d was confirmed %d times and came %d times, %d of them as new", n, l.confirmed[n], l.seen[n], l.fresh[n])
		}
	}
}

// basics10 runs the program "basics" with a URL that leads to the node.
func (c Client) basics10(t *testing.T, node *harness.Node, url string, missing []string) {
	t.Helper()
	if err := node.Put(t.Context(), "/api/policies/%2F/basics",
		`{"pattern":"^basics.q$","definition":{"dead-letter-exchange":"","dead-letter-routing-key":"basics.dead"}}`); err != nil {
		t.Fatal(err)
	}
	assist(t, node)
	c.Prints(t, url, "basics", without(transcript10, missing)...)
}

// assist starts the AMQP 0-9-1 client with which the program exchanges messages. It ends with the
// test.
func assist(t *testing.T, n *harness.Node) {
	t.Helper()
	conn := connectTo(t, n)
	ch, err := conn.Channel()
	if err != nil {
		t.Fatal(err)
	}
	each := func(queue string, do func(amqp.Delivery) error) {
		if _, err := ch.QueueDeclare(queue, true, false, false, false, nil); err != nil {
			t.Fatal(err)
		}
		deliveries, err := ch.Consume(queue, "", true, false, false, false, nil)
		if err != nil {
			t.Fatal(err)
		}
		go func() {
			for d := range deliveries {
				if err := do(d); err != nil {
					t.Errorf("%s: %v", queue, err)
				}
			}
		}()
	}
	each("basics.over091", func(d amqp.Delivery) error {
		return ch.Publish("", "basics.q", true, false, amqp.Publishing{
			Headers:         d.Headers,
			ContentType:     d.ContentType,
			ContentEncoding: d.ContentEncoding,
			DeliveryMode:    d.DeliveryMode,
			Priority:        d.Priority,
			CorrelationId:   d.CorrelationId,
			ReplyTo:         d.ReplyTo,
			Expiration:      d.Expiration,
			MessageId:       d.MessageId,
			Timestamp:       d.Timestamp,
			Type:            d.Type,
			UserId:          d.UserId,
			AppId:           d.AppId,
			Body:            d.Body,
		})
	})
	each("basics.delete", func(d amqp.Delivery) error {
		_, err := ch.QueueDelete(string(d.Body), false, false, false)
		return err
	})
}

// Failover10 kills the node of an AMQP 1.0 client that publishes and consumes, on three nodes and
// on one node that restarts. The node's last frames are discarded, so the client resends messages
// that are already enqueued, and gets redeliveries of messages that it never saw. A delivery counts
// as redelivered if first-acquirer is false.
func (c Client) Failover10(t *testing.T) {
	t.Helper()
	c.failovers10(t, false)
}

// SessionFailover10 kills the node of an AMQP 1.0 client that works in a named session, where
// resent messages must not be delivered twice. The program either puts AMQP_SESSION into its open
// frame's properties and sets x-opt-dedup-id, or uses AMQP_SESSION as its container-id, for which a
// policy creates a session that deduplicates by message-id.
func (c Client) SessionFailover10(t *testing.T) {
	t.Helper()
	c.failovers10(t, true, sessionName)
}

// sessionName is the environment variable that gives a program its session id.
const sessionName = "AMQP_SESSION=interop"

// nameSessions sets the policy that gives a session to programs that request none.
func nameSessions(t *testing.T, n *harness.Node) {
	t.Helper()
	if err := n.Put(t.Context(), "/api/policies/%2F/interop",
		`{"pattern":"^interop$","apply-to":"connections","definition":{"session":"client-id","session-dedup":"message-id"}}`); err != nil {
		t.Fatal(err)
	}
}

// TakeOver10 runs an AMQP 1.0 client in a named session against a primary and its standby; the
// program has the addresses of both. It runs once with a failover and once with a switchover.
func (c Client) TakeOver10(t *testing.T) {
	t.Helper()
	for name, take := range map[string]func(*testing.T, *harness.Pair, *loss){"promotion": promote10, "switchover": switch10} {
		t.Run(name, func(t *testing.T) {
			pair := harness.StartPair(t, harness.PairOptions{Nodes: takeOverNodes, Args: []string{"--groups", "2"}})
			lost := &loss{}
			l := newLedger(failoverCount)
			l.known = true
			nameSessions(t, pair.Source.Node(1))
			env := behind(t, slices.Concat(pair.Source.Members(), pair.Standby.Members()), lost)
			c.failover(t, pair.Standby, l, append(env, sessionName), func() { take(t, pair, lost) })
		})
	}
}

// promote10 discards the primary's last frames to its clients, waits until the standby has caught
// up, kills the primary and promotes the standby.
func promote10(t *testing.T, pair *harness.Pair, lost *loss) {
	t.Helper()
	lost.all(t)
	if err := pair.WaitCaughtUp(timeout); err != nil {
		t.Fatal(err)
	}
	pair.Source.KillAll()
	if _, err := pair.Standby.Node(1).Promote(t.Context(), "promote"); err != nil {
		t.Fatal(err)
	}
	lost.begun.Store(false)
}

// switch10 performs a switchover under load.
func switch10(t *testing.T, pair *harness.Pair, _ *loss) {
	t.Helper()
	if _, err := pair.Standby.Node(1).Switchover(t.Context(), time.Second); err != nil {
		t.Fatal(err)
	}
}

func (c Client) failovers10(t *testing.T, known bool, env ...string) {
	t.Helper()
	for name, nodes := range map[string]int{"one node": 1, "three nodes": 3} {
		t.Run(name, func(t *testing.T) {
			cluster := harness.Start(t, harness.Options{Nodes: nodes})
			lost := &loss{}
			l := newLedger(failoverCount)
			l.known = known
			nameSessions(t, cluster.Node(1))
			c.failover(t, cluster, l, append(env, behind(t, cluster.Members(), lost)...), func() {
				lost.all(t)
				if dead := KillAttached(t, cluster); nodes == 1 {
					if err := dead.Start(); err != nil {
						t.Fatal(err)
					}
				}
				lost.begun.Store(false)
			})
		})
	}
	if withProxies {
		t.Run("proxies", func(t *testing.T) { c.failoverAtProxies(t, known, env...) })
		t.Run("standby first", func(t *testing.T) { c.standbyFirst(t, known, env...) })
	}
}

// behind returns the environment variables that point a program at the nodes, through proxies that
// can discard the nodes' output.
func behind(t *testing.T, members []*harness.Node, lost *loss) []string {
	t.Helper()
	url := func(nodes ...string) string {
		return "amqp://guest:guest@" + forwardUntil(t, lost, "127.0.0.1:0", nodes...) + "/"
	}
	var urls, targets []string
	for _, n := range members {
		urls = append(urls, url(n.AMQP))
		targets = append(targets, n.AMQP)
	}
	return []string{"AMQP_URL=" + urls[0], "AMQP_URLS=" + strings.Join(urls, ","), "AMQP_BALANCED=" + url(targets...)}
}

// all starts discarding the nodes' output, and waits until the traffic stalls.
func (l *loss) all(t *testing.T) {
	t.Helper()
	l.begun.Store(true)
	before := int64(0)
	if err := harness.Await(timeout, func(context.Context) error {
		now := l.writes.Load()
		if now > 0 && now == before {
			return nil
		}
		before = now
		return errors.New("nodes go on talking")
	}); err != nil {
		t.Fatal(err)
	}
}
