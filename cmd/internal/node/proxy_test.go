package node

import (
	"bytes"
	"context"
	"fmt"
	"strconv"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups/groupstest"
	"github.com/understudy-mq/understudy/cmd/internal/config"
	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/session"
)

// longLag keeps publishers from being blocked while a test's standby is away.
var longLag = message.Field{Key: "link-max-lag", Value: "10m"}

// withProxy starts a node with the replicas, and one without.
func withProxy(t *testing.T, c config.Config) (replica, proxy *Node) {
	t.Helper()
	replica = start(t, c)
	ready(t, replica)
	return replica, joinWithoutReplicas(t, replica, 2)
}

func nextDelivery(t *testing.T, from <-chan amqp.Delivery) amqp.Delivery {
	t.Helper()
	select {
	case d, ok := <-from:
		if !ok {
			t.Fatal("the consumer has ended")
		}
		return d
	case <-time.After(timeout):
		t.Fatal("no message arrives")
		panic("unreachable")
	}
}

func publishBody(t *testing.T, ch *amqp.Channel, queue string, body []byte) *amqp.DeferredConfirmation {
	t.Helper()
	c, err := ch.PublishWithDeferredConfirm("", queue, true, false, amqp.Publishing{Body: body})
	succeeds(t, err)
	return c
}

// numberedBody returns a body of about size bytes that differs for each number.
func numberedBody(i, size int) []byte {
	word := fmt.Appendf(nil, "%7d ", i)
	return bytes.Repeat(word, size/len(word)+1)
}

func consumeStream(t *testing.T, n *Node, name string) <-chan amqp.Delivery {
	t.Helper()
	ch := channelOf(t, dial(t, n))
	succeeds(t, ch.Qos(3, 0, false))
	deliveries, err := ch.Consume(name, "", false, false, false, false, amqp.Table{"x-stream-offset": "first"})
	succeeds(t, err)
	return deliveries
}

func TestConfirmsAndStreamsAtAProxyWaitForASynchronousStandby(t *testing.T) {
	simulate(t, func(t *testing.T) {
		from, to := pair(t)
		source, proxy := withProxy(t, from)
		standby := start(t, to)
		ready(t, standby)
		early := confirming(t, proxy) // this proxy learns of the policy from the leader's feed
		confirmPolicy(t, source, message.Field{Key: "link-confirm", Value: "sync"}, longLag)
		eventually(t, "the standby is synchronous", func() bool { return source.gateState() == entry.GateUp })
		late := joinWithoutReplicas(t, source, 3) // this proxy learns of the policy when its first client connects
		nodes := []*Node{proxy, late}
		channels := []*amqp.Channel{early, confirming(t, late)}
		declareDurable(t, early, "s", streamArguments)
		reader := consumeStream(t, proxy, "s")
		mustConfirm(t, publishBody(t, early, "s", []byte("before")))
		nextDelivery(t, reader)

		stop(t, standby)
		var confirms []*amqp.DeferredConfirmation
		for i, n := range nodes {
			confirms = append(confirms, publishBody(t, channels[i], "s", []byte("after")))
			eventually(t, "the confirm waits at "+n.Name(), func() bool { return n.gate.Held(home(n)) > 0 })
		}
		ctx, cancel := context.WithTimeout(t.Context(), 300*time.Millisecond)
		defer cancel()
		if proxy.remoteGate.AwaitStandby(ctx, home(proxy), firstVhost) == nil || confirms[0].Acked() || confirms[1].Acked() {
			t.Fatal("a message that the standby lacks is visible")
		}
		select {
		case <-reader:
			t.Fatal("a reader has got a message that the standby lacks")
		default:
		}
		returns := early.NotifyReturn(make(chan amqp.Return, 1))
		large := numberedBody(0, 1300<<10)
		publishBody(t, early, "nowhere", large)
		eventually(t, "the replica keeps the fragments of a held return", func() (pinned bool) {
			effects{Node: source}.Pinned(home(source), func(message.Loc, uint32) { pinned = true })
			return pinned
		})
		start(t, to)
		if r := <-returns; !bytes.Equal(r.Body, large) {
			t.Errorf("the returned message has %d bytes", len(r.Body))
		}
		for _, c := range confirms {
			mustConfirm(t, c)
			nextDelivery(t, reader)
		}
		succeeds(t, proxy.remoteGate.AwaitStandby(t.Context(), home(proxy), firstVhost))
	})
}

func TestAnIdleProxyKnowsTheLagAndIsFenced(t *testing.T) {
	simulate(t, func(t *testing.T) {
		from, to := pair(t)
		source, proxy := withProxy(t, from)
		standby := start(t, to)
		ready(t, standby)
		confirmPolicy(t, source, message.Field{Key: "link-confirm", Value: "bounded"}, message.Field{Key: "link-max-lag", Value: "300ms"})
		eventually(t, "the standby is synchronous", func() bool { return source.gateState() == entry.GateUp })
		idle, busy := confirming(t, proxy), confirming(t, source)
		follows(t, source, standby)
		stop(t, standby)
		succeeds(t, busy.ExchangeDeclare("x", "direct", true, false, false, true, nil))
		eventually(t, "the proxy blocks publishers", func() bool {
			_, blocked := proxy.broker.Flow().Blocked(firstVhost)
			return blocked
		})

		closed := idle.NotifyClose(make(chan *amqp.Error, 1))
		succeeds(t, source.groups.ProposeLocal(home(source), &entry.LinkFence{
			Cluster: source.ClusterID(),
			Switch:  "s",
			Hosts:   "elsewhere:5672",
		}))
		nodetest.WantClosed(t, closed, "connect to elsewhere:5672")
	})
}

func TestAProxyServesObjectsThatOnlyAnEarlierVersionCouldDeclare(t *testing.T) {
	simulate(t, func(t *testing.T) {
		replica, proxy := withProxy(t, settings(t, 1))
		s, err := replica.broker.Attach(t.Context(), session.Attach{Vhost: firstVhost, Own: true}, groupstest.Mute{})
		succeeds(t, err)
		s.Do(&entry.ChannelOpen{Ref: entry.Ref{Channel: 1}})
		s.DoValidated(&entry.QueueDeclare{Ref: entry.Ref{Channel: 1}, Name: "old\x01", Durable: true})
		succeeds(t, s.Close())
		ch := channelOf(t, dial(t, proxy))
		declareDurable(t, ch, "old\x01", nil)
		_, err = ch.QueueDeclare("new\x01", true, false, false, false, nil)
		nodetest.WantReply(t, "a new queue", err, amqp.PreconditionFailed,
			`PRECONDITION_FAILED - invalid queue name "new\x01": control characters and invalid UTF-8 are not allowed`)
	})
}

func TestHeldConfirmsStayHeldWhileTheirNodeGainsAndLosesTheReplica(t *testing.T) {
	simulate(t, func(t *testing.T) {
		from, to := pair(t)
		source, other := withProxy(t, from)
		standby := start(t, to)
		ready(t, standby)
		confirmPolicy(t, source, message.Field{Key: "link-confirm", Value: "sync"}, longLag)
		eventually(t, "the standby is synchronous", func() bool { return source.gateState() == entry.GateUp })
		nodes := []*Node{source, other}
		channels := []*amqp.Channel{confirming(t, source), confirming(t, other)}
		group := home(source)
		stop(t, standby)
		for round := range 3 {
			for i, n := range nodes {
				publish(t, channels[i])
				eventually(t, "every confirm waits at "+n.Name(), func() bool { return n.gate.Held(group) == round+1 })
			}
			if round < 2 {
				moveReplica(t, group, nodes[round], nodes[1-round])
			}
		}
	})
}

func TestAProxyServesABacklogWhileAReplicaDies(t *testing.T) {
	simulate(t, func(t *testing.T) {
		nodes := trio(t)
		proxy := joinWithoutReplicas(t, nodes[0], 4)
		ch := confirming(t, proxy)
		size := func(i int) int { return map[bool]int{false: 500, true: 1300 << 10}[i%100 == 1] } // some span several commands
		const count = 300
		var last *amqp.DeferredConfirmation
		for i := range count {
			last = publishBody(t, ch, "q", numberedBody(i, size(i)))
		}
		mustConfirm(t, last)
		returns := ch.NotifyReturn(make(chan amqp.Return, 1))
		mustConfirm(t, publishBody(t, ch, "nowhere", numberedBody(1, size(1))))
		if r := <-returns; !bytes.Equal(r.Body, numberedBody(1, size(1))) {
			t.Errorf("the returned message has %d bytes", len(r.Body))
		}
		want := func(i int, d amqp.Delivery) {
			t.Helper()
			if !bytes.Equal(d.Body, numberedBody(i, size(i))) || d.Redelivered {
				t.Fatalf("got %.8q with %d bytes, want message %d", d.Body, len(d.Body), i)
			}
		}
		for i := range 2 {
			d, _, err := ch.Get("q", true)
			succeeds(t, err)
			want(i, d)
		}
		succeeds(t, ch.Qos(50, 0, false))
		deliveries, err := ch.Consume("q", "", false, false, false, false, nil)
		succeeds(t, err)
		for i := 2; i < count; i++ {
			d := nextDelivery(t, deliveries)
			want(i, d)
			if i == 60 {
				stop(t, nodes[4%len(nodes)]) // the proxy prefers this replica, unless it is the leader
			}
			succeeds(t, d.Ack(false))
		}
	})
}

func TestAStreamsReaderContinuesWhileItsNodeGainsAndLosesTheReplica(t *testing.T) {
	simulate(t, func(t *testing.T) {
		first, second := withProxy(t, settings(t, 1))
		nodes := []*Node{first, second}
		group := home(first)
		ch := confirming(t, second)
		declareDurable(t, ch, "s", streamArguments)
		size := func(i int) int { return map[bool]int{false: 10, true: 8<<20 + 1000}[i == 2] } // more than one response carries
		readers := []<-chan amqp.Delivery{consumeStream(t, first, "s"), consumeStream(t, second, "s")}
		published, read := 0, 0
		for round := range 3 {
			for range 20 {
				mustConfirm(t, publishBody(t, ch, "s", numberedBody(published, size(published))))
				published++
			}
			for ; read < published-10+5*round; read++ { // the readers lag, then catch up
				for _, reader := range readers {
					d := nextDelivery(t, reader)
					succeeds(t, d.Ack(false))
					if !bytes.Equal(d.Body, numberedBody(read, size(read))) {
						t.Fatalf("round %d: got %.8q with %d bytes, want message %d", round, d.Body, len(d.Body), read)
					}
				}
			}
			if round < 2 {
				moveReplica(t, group, nodes[round], nodes[1-round])
			}
		}
		if d := nextDelivery(t, consumeStream(t, second, "s")); !bytes.Equal(d.Body, numberedBody(0, size(0))) {
			t.Errorf("after two moves the stream begins with %.8q", d.Body)
		}
	})
}

func TestAProxyReportsEachEventAndTapOnce(t *testing.T) {
	simulate(t, func(t *testing.T) {
		replica, proxy := withProxy(t, settings(t, 1))
		l := listenTo(t, dial(t, replica), core.ExchangeEvent, "queue.*", "connection.created")
		eventually(t, "a proxy without clients knows the binding", proxy.reports.WantsEvents)
		ch := channelOf(t, dial(t, proxy))
		l.expect("connection.created node=" + proxy.Name())
		for i := range 2 { // a duplicate would arrive before the next event
			name := "q" + strconv.Itoa(i)
			declareDurable(t, ch, name, nil)
			l.expect("queue.created name=" + name)
		}
		adminCall(t, replica, "PUT", "/api/vhosts/%2F", `{"tracing":true}`, 204)
		for _, n := range []*Node{replica, proxy} {
			eventually(t, "the firehose is on", func() bool { return n.reports.Traces(firstVhost) })
		}
		for _, key := range []string{"publish.*", "deliver.q0"} {
			succeeds(t, l.QueueBind("reports", key, core.ExchangeTrace, false, nil))
		}
		for range 2 {
			succeeds(t, ch.Publish("", "q0", false, false, amqp.Publishing{Body: []byte("body")}))
			l.expect("publish. node=" + proxy.Name())
			_, _, err := ch.Get("q0", true)
			succeeds(t, err)
			l.expect("deliver.q0 node=" + proxy.Name())
		}
	})
}

func TestAProxyAppliesSessionPoliciesAndTopicPermissions(t *testing.T) {
	simulate(t, func(t *testing.T) {
		replica, proxy := withProxy(t, settings(t, 1))
		admin := channelOf(t, dial(t, replica))
		nodetest.NewUser(t, replica, "u", ".*", ".*", ".*")
		adminCall(t, replica, "PUT", "/api/topic-permissions/%2F/u", `{"exchange":"x","write":"^allowed$","read":".*"}`, 201)
		succeeds(t, admin.ExchangeDeclare("x", "direct", true, false, false, false, nil))
		if p, err := proxy.lookups.SessionPolicy(firstVhost, "u", "app"); err != nil || p.Policy != "" {
			t.Errorf("the session policy is %+v: %v", p, err)
		}
		nodetest.NewUser(t, replica, "later", ".*", ".*", ".*")
		eventually(t, "the proxy has the permissions", func() bool { return proxy.accounts.MayEnter("later", firstVhost) })
		_, ch := nodetest.ChannelAs(t, proxy, "u")
		succeeds(t, ch.Confirm(false))
		forbidden := func() bool {
			c, err := ch.PublishWithDeferredConfirm("x", "other", false, false, amqp.Publishing{})
			return err != nil || !c.Wait()
		}
		if forbidden() {
			t.Fatal("a topic permission applies to a direct exchange")
		}
		adminCall(t, replica, "PUT", "/api/policies/%2F/p",
			`{"pattern":"app","apply-to":"connections","definition":{"session":"connection-name"}}`, 201)
		if forbidden() { // it also waits for the feed
			t.Fatal("a topic permission applies to a direct exchange")
		}
		if p, err := proxy.lookups.SessionPolicy(firstVhost, "u", "app"); err != nil || p.Policy != "p" {
			t.Errorf("the session policy is %+v: %v", p, err)
		}
		succeeds(t, admin.ExchangeDelete("x", false, false),
			admin.ExchangeDeclare("x", "topic", true, false, false, false, nil), ch.Qos(1, 0, false))
		if !forbidden() {
			t.Error("the proxy has kept the type of a deleted exchange")
		}
	})
}
