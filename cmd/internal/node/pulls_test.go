package node

import (
	"bytes"
	"encoding/json"
	"errors"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/cmd/internal/cluster/fragments"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/cmd/internal/monitor/health"
	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/session"
)

// channelIn returns a channel with confirms and the queue q in a fragment.
func channelIn(t *testing.T, n *Node, v session.Fragmented, fragment int) *amqp.Channel {
	t.Helper()
	c, _ := dialJobs(t, n, sessionIn(v, fragment, "s"))
	return channelWithConfirms(t, c)
}

func queueIn(t *testing.T, n *Node, v session.Fragmented, fragment int) core.QueueInfo {
	t.Helper()
	q, err := groups.Queue.Ask(t.Context(), n.groups, v.Fragments.Groups()[fragment], groups.Object{Vhost: v.Name, Name: "q"})
	succeeds(t, err)
	return q.Value
}

func pullCounter(t *testing.T, n *Node, name string) int {
	t.Helper()
	_, text := nodetest.Ask(t, n, "/metrics")
	value, err := strconv.ParseFloat(regexp.MustCompile(`(?m)^` + name + ` (.*)$`).FindStringSubmatch(text)[1], 64)
	succeeds(t, err)
	return int(value)
}

func TestGetsDrainsAndConsumersAtAProxyReachTheMessagesOfAnotherFragment(t *testing.T) {
	simulate(t, func(t *testing.T) {
		replica, proxy, v := jobsAtAProxy(t)
		from, to := channelIn(t, replica, v, 0), channelIn(t, proxy, v, 1)
		sizes := []int{10, 3 << 20, 10, 10, 10, 10, 2 << 20, 10}
		for i, size := range sizes {
			mustConfirm(t, publishBody(t, from, "q", numberedBody(i, size)))
		}
		next := 0
		arrives := func(body []byte) {
			t.Helper()
			if !bytes.Equal(body, numberedBody(next, sizes[next])) {
				t.Fatalf("message %d is %.20q, of %d bytes", next, body, len(body))
			}
			next++
		}
		get := func() (d amqp.Delivery, ok bool) {
			d, ok, err := to.Get("q", true)
			succeeds(t, err)
			return d, ok
		}
		for range 3 {
			var d amqp.Delivery
			eventually(t, "a get has a message", func() (ok bool) {
				d, ok = get()
				return ok
			}) // retried, because a pull times out on a stalled host
			arrives(d.Body)
		}
		if q := queueIn(t, replica, v, 0); q.Ready != 5 {
			t.Errorf("three gets have left %d of 8 messages in the origin", q.Ready)
		}
		for _, body := range consumeAll(t, proxy, v, 1, 2) {
			arrives(body)
		}
		deliveries, err := to.Consume("q", "", true, false, false, false, nil)
		succeeds(t, err)
		for next < len(sizes) {
			arrives(nextDelivery(t, deliveries).Body)
		}
		if _, ok := get(); ok {
			t.Error("a get of an empty queue has a message")
		}
		eventually(t, "the origin lets go", func() bool { return queueIn(t, replica, v, 0).Waiting == 0 })
		origin := queueIn(t, replica, v, 0).Counters
		destination := queueIn(t, replica, v, 1).Counters
		if origin != (core.QueueCounters{Published: 8}) || destination.Published+destination.Redelivered != 0 {
			t.Errorf("the pulls show in the counters: %+v, %+v", origin, destination)
		}
		if pullCounter(t, proxy, "understudy_pulled_messages_total") == 0 {
			t.Error("the proxy has counted no pull")
		}
	})
}

func TestAProblemNamesTheQueuesWhoseTTLIsTooShortForAPull(t *testing.T) {
	simulate(t, func(t *testing.T) {
		n := serving(t, settings(t, 1))
		v := addJobs(t, n)
		from, to := channelIn(t, n, v, 0), channelIn(t, n, v, 1)
		administer(t, n, "PUT", "/api/policies/jobs/p", `{"pattern":"^policy$","definition":{"message-ttl":0}}`)
		now := amqp.Table{"x-message-ttl": int32(0)}
		for _, x := range []struct {
			queue, expiration string
			arguments         amqp.Table
			consumer          *amqp.Channel
		}{
			{"argument", "", now, to}, {"policy", "", nil, to}, {"expiration", "0", nil, to},
			{"long", "2000", nil, to}, {"local", "", now, from}, {"unused", "", now, nil},
		} {
			succeeds(t, errorOf(from.QueueDeclare(x.queue, true, false, false, false, x.arguments)))
			if x.consumer != nil {
				succeeds(t, errorOf(x.consumer.Consume(x.queue, "", true, false, false, false, nil)))
			}
			succeeds(t, from.Publish("", x.queue, false, false, amqp.Publishing{Expiration: x.expiration}))
		}
		reported := func() (queues []string) {
			var seen health.Report
			succeeds(t, json.Unmarshal(n.groups.Peers().Answer(0, []byte(`{"want":"health"}`)), &seen))
			for _, p := range seen.Findings {
				if p.ID == "short-ttl" {
					queues = append(queues, strings.Split(p.What, "'")[1])
				}
			}
			slices.Sort(queues)
			return queues
		}
		time.Sleep(5 * time.Second)
		if got := reported(); !slices.Equal(got, []string{"argument", "expiration", "policy"}) {
			t.Errorf("the reported queues are %q", got)
		}
	})
}

// drainer is the endpoint of a session that takes messages only by AMQP 1.0 drain requests.
type drainer chan session.Event

func (d drainer) Events(list []session.Event) {
	for _, e := range list {
		d <- e
	}
}
func (drainer) Closed(*session.Error) {}
func (drainer) Ending() bool          { return false }

// consumeAll takes count messages as an AMQP 1.0 link does whose credit comes with a drain. go-amqp
// cannot do that: its drains have no credit.
func consumeAll(t *testing.T, n *Node, v session.Fragmented, fragment int, count uint64) (bodies [][]byte) {
	t.Helper()
	events, ref := make(drainer, 64), entry.Ref{Channel: 1}
	s, err := n.broker.Attach(t.Context(), session.Attach{
		Vhost:      "jobs",
		User:       "guest",
		Properties: message.Table{{Key: "x-session-id", Value: sessionIn(v, fragment, "drain")}},
	}, events)
	succeeds(t, err)
	do := func(cmd entry.Addressed) {
		s.Do(cmd)
		succeeds(t, s.Flush())
		for e := <-events; e.Command != cmd.Kind(); e = <-events {
			if e.Kind == core.EffectDelivered {
				var r message.Record
				record, err := n.groups.Content(v.Fragments.Groups()[fragment], e.Loc, e.Size)
				succeeds(t, errors.Join(err, message.ParseRecord(record, &r)))
				bodies = append(bodies, r.Body)
			}
		}
	}
	do(&entry.ChannelOpen{Ref: ref})
	s.Do(&entry.Credit{Ref: ref})
	do(&entry.Consume{Ref: ref, Queue: "q", Tag: "c"})
	for given := uint64(0); uint64(len(bodies)) < count; { // a drain gives up on a stalled host
		given += count - uint64(len(bodies))
		do(&entry.Credit{Ref: ref, Count: given, Drain: true})
		if given > 10*count {
			t.Fatal("drains find no messages")
		}
	}
	return bodies
}

func TestAPullWaitsForASynchronousStandbyAtBothEnds(t *testing.T) {
	simulate(t, func(t *testing.T) {
		from, to := pair(t)
		source, standby := start(t, from), start(t, to)
		ready(t, source, standby)
		v := addJobs(t, source)
		nodetest.Call(t, source, http.MethodPut, "/api/policies/jobs/confirms",
			`{"pattern":".*","apply-to":"vhost","definition":{"link-confirm":"sync","link-max-lag":"10m"}}`, http.StatusCreated)
		eventually(t, "the standby is synchronous", func() bool {
			return source.groups.Link(1).Confirms == entry.GateUp && source.groups.Link(2).Confirms == entry.GateUp
		})
		publisher, consumer := channelIn(t, source, v, 0), channelIn(t, source, v, 1)
		succeeds(t, consumer.Qos(1, 0, false))
		deliveries, err := consumer.Consume("q", "", false, false, false, false, nil)
		succeeds(t, err)
		// without runs change while the standby is away, and waits until a pull of messages between
		// fragments has given up.
		without := func(change func()) {
			follows(t, source, standby)
			stop(t, standby)
			failures := pullCounter(t, source, "understudy_pull_failures_total")
			change()
			eventually(t, "a pull waits in vain", func() bool {
				return pullCounter(t, source, "understudy_pull_failures_total") > failures
			})
		}

		without(func() { publishBody(t, publisher, "q", []byte("first")) })
		if q := queueIn(t, source, v, 1); q.Ready+q.Unacknowledged != 0 {
			t.Fatalf("the destination has a message that the origin's standby lacks: %+v", q)
		}
		standby = start(t, to)
		first := nextDelivery(t, deliveries)
		mustConfirm(t, publishBody(t, publisher, "q", []byte("second")))
		eventually(t, "the origin lets go", func() bool { return queueIn(t, source, v, 0).Waiting == 0 })

		without(func() { succeeds(t, first.Ack(false)) })
		if q := queueIn(t, source, v, 0); q.Ready+q.Waiting != 1 {
			t.Fatalf("the origin has let go of a message that the destination's standby lacks: %+v", q)
		}
		stop(t, source)
		standby = start(t, to)
		ready(t, standby)
		report, err := standby.site.ForcePromote(t.Context())
		succeeds(t, err)
		if !slices.Equal(report.FragmentedVhosts, []string{v.Name}) {
			t.Errorf("the report warns of the pulls of %q", report.FragmentedVhosts)
		}
		deliveries, err = channelIn(t, standby, v, 1).Consume("q", "", false, false, false, false, nil)
		succeeds(t, err)
		for _, want := range []string{"first", "second"} { // the acknowledgement was not replicated
			d := nextDelivery(t, deliveries)
			succeeds(t, d.Ack(false))
			if string(d.Body) != want {
				t.Fatalf("got %q, want %q", d.Body, want)
			}
		}
	})
}

func TestPullsOvertakeANewerBacklogAndOutlastAMoveAndAFragmentThatIsDown(t *testing.T) {
	simulate(t, func(t *testing.T) {
		c := settings(t, 1)
		c.Groups = 3
		n := start(t, c)
		ready(t, n)
		other := joinWithoutReplicas(t, n, 2)
		adminCall(t, n, http.MethodPut, "/api/vhosts/jobs", `{"fragments":3}`, http.StatusCreated)
		registered, _ := n.accounts.Vhost("jobs")
		v := fragments.Of(registered)
		own := channelIn(t, n, v, 0)
		moving := channelIn(t, n, v, 1)
		staying := channelIn(t, n, v, 2)
		send := func(ch *amqp.Channel, bodies ...string) {
			t.Helper()
			for _, body := range bodies {
				mustConfirm(t, publishBody(t, ch, "q", []byte(body)))
			}
		}
		succeeds(t, own.Qos(1, 0, false))
		deliveries, err := own.Consume("q", "", false, false, false, false, nil)
		succeeds(t, err)
		send(own, "held")
		last := nextDelivery(t, deliveries)
		follow := func(bodies ...string) {
			t.Helper()
			for _, want := range bodies {
				succeeds(t, last.Ack(false))
				if last = nextDelivery(t, deliveries); string(last.Body) != want {
					t.Fatalf("got %q, want %q", last.Body, want)
				}
			}
		}

		send(moving, "old")
		later := n.groups.Now(groups.System).Add(1500 * time.Millisecond)
		eventually(t, "the message is a second old", func() bool { return n.groups.Now(groups.System).After(later) })
		if q := queueIn(t, n, v, 1); q.Ready != 1 {
			t.Fatalf("a message was pulled without credit: %+v", q)
		}
		send(own, "new")
		eventually(t, "the older message is pulled", func() bool { return queueIn(t, n, v, 0).Ready == 2 })
		follow("old", "new")

		send(moving, "a", "b", "stranded")
		follow("a")
		moveByRequest(t, v.Fragments.Groups()[1], n, other)
		eventually(t, "the origin is remote", func() bool { return n.groups.Elsewhere(v.Fragments.Groups()[1]) })
		follow("b")
		stop(t, other)
		send(staying, "c")
		follow("c")
		start(t, other.cfg)
		follow("stranded")
	})
}
