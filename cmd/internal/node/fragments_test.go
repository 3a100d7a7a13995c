package node

import (
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	amqp10 "github.com/Azure/go-amqp"
	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/fragments"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups/groupstest"
	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/coretest"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/session"
)

// addJobs adds the vhost jobs with two fragments, and waits until all nodes know it.
func addJobs(t *testing.T, nodes ...*Node) session.Fragmented {
	t.Helper()
	adminCall(t, nodes[0], "PUT", "/api/vhosts/jobs", `{"fragments":2}`, 201)
	for _, n := range nodes {
		eventually(t, "the node knows the vhost", func() bool {
			return n.accounts.MayEnter("guest", "jobs") && n.management.HasVhost("jobs")
		})
	}
	v, _ := nodes[0].accounts.Vhost("jobs")
	return fragments.Of(v)
}

// jobsAtAProxy starts a node with the vhost jobs, and a node without replicas.
func jobsAtAProxy(t *testing.T) (full, proxy *Node, v session.Fragmented) {
	t.Helper()
	full = start(t, settings(t, 1))
	ready(t, full)
	proxy = joinWithoutReplicas(t, full, 2)
	return full, proxy, addJobs(t, proxy, full)
}

// sessionIn returns the id of a named session that belongs to a fragment.
func sessionIn(v session.Fragmented, fragment int, prefix string) string {
	for i := 0; ; i++ {
		if id := fmt.Sprint(prefix, i); session.FragmentOfSession(v.Fragments, id) == v.Fragments.Groups()[fragment] {
			return id
		}
	}
}

func dialJobs(t *testing.T, n *Node, id string) (*amqp.Connection, *amqp.Channel) {
	t.Helper()
	c, err := nodetest.DialConfig("amqp://guest:guest@"+address(n, protocolAMQP), amqp.Config{
		Vhost:      "jobs",
		Properties: amqp.Table{"x-session-id": id},
	})
	succeed(t, err)
	t.Cleanup(func() { _ = c.Close() })
	h, err := c.Channel()
	succeed(t, err)
	return c, h
}

func channelOfJobs(t *testing.T, n *Node) *amqp.Channel {
	t.Helper()
	h, err := inVhost(t, n, "jobs").Channel()
	succeed(t, err)
	return h
}

func confirmIn(t *testing.T, h *amqp.Channel, exchange, key string, count int) {
	t.Helper()
	succeed(t, h.Confirm(false))
	for i := range count {
		confirm, err := h.PublishWithDeferredConfirm(exchange, key, true, false, amqp.Publishing{Body: fmt.Append(nil, i)})
		succeed(t, err)
		if !confirm.Wait() {
			t.Fatal("a publish was not confirmed")
		}
	}
}

// topologyIn describes a node's replica of one fragment.
func topologyIn(n *Node, group uint64) string {
	var lines []string
	n.groups.View(group, func(m *core.View) {
		v, _ := m.Vhost("jobs")
		lines = append(lines, fmt.Sprint(m.Policies("jobs"), v.MaxQueues, m.FragmentState(v.ID)))
		for _, q := range coretest.Queues(m, "jobs") {
			lines = append(lines, fmt.Sprint("queue ", q.Name, q.Arguments, q.Policy, q.Created, q.Purged))
		}
		for _, x := range coretest.Exchanges(m, "jobs") {
			lines = append(lines, fmt.Sprint("exchange ", x.Name, x.Type))
		}
		for _, b := range coretest.Bindings(m, "jobs") {
			lines = append(lines, fmt.Sprint("binding ", b))
		}
	})
	slices.Sort(lines)
	return strings.Join(lines, "\n")
}

func TestAFragmentedVhostLooksLikeOneAtANodeWithoutReplicas(t *testing.T) {
	simulate(t, func(t *testing.T) {
		full, proxy, v := jobsAtAProxy(t)
		ids := []string{sessionIn(v, 0, "s"), sessionIn(v, 1, "s")}
		_, first := dialJobs(t, proxy, ids[0])
		last, h := dialJobs(t, proxy, ids[1])
		closed := last.NotifyClose(make(chan *amqp.Error, 1))
		for _, name := range []string{"q", "idle", "other"} {
			_, err := h.QueueDeclare(name, true, false, false, true, nil) // no-wait declarations must keep their order too
			succeed(t, err)
		}
		succeeds(t, h.ExchangeDeclare("x", "fanout", true, false, false, true, nil), h.QueueBind("q", "", "x", true, nil))
		confirmIn(t, h, "x", "", 3)
		confirmIn(t, first, "x", "", 2)
		for _, h := range []*amqp.Channel{first, h} {
			_, err := h.Consume("idle", "", false, false, false, false, nil)
			succeed(t, err)
		}
		if q, err := first.QueueDeclarePassive("q", true, false, false, false, nil); err != nil || q.Messages != 5 {
			t.Errorf("declare-ok: %+v, %v", q, err)
		}
		talk(t, proxy, []exchange{
			{"GET", "/api/vhosts/jobs", "", 200, `"fragments":2`},
			{"GET", "/api/vhosts/jobs", "", 200, `"messages":5,`},
			{"GET", "/api/overview", "", 200, `"queues":3`},
			{"GET", "/api/queues/jobs/q", "", 200, `"messages":5,`},
			{"GET", "/api/queues/jobs/idle", "", 200, `"consumers":2`},
			{"GET", "/api/exchanges/jobs/x", "", 200, `"publish_in":5`},
			{"GET", "/api/queues/jobs/q/messages?from=1&count=3", "", 200, `"place":3`},
			{"GET", "/api/queues/jobs/q/messages", "", 200, `"total":5`},
			{"GET", "/api/sessions/jobs/" + ids[1], "", 200, `"attached"`},
			{"PUT", "/api/policies/jobs/p", `{"pattern":"^q$","definition":{"max-length":100}}`, 201, ""},
			{"PUT", "/api/vhost-limits/jobs/max-queues", `{"value":3}`, 204, ""},
			{"PUT", "/api/queues/jobs/fourth", `{}`, 400, "queue limit"},
			{"POST", "/api/queues/jobs/q/move", `{"to":"other"}`, 200, `"messages":5`},
			{"POST", "/api/queues/jobs/other/move", `{"to":"q"}`, 200, `"messages":5`},
			{"PUT", "/api/vhosts/jobs", `{"description":"kept"}`, 204, ""},
			{"PUT", "/api/vhosts/jobs", `{"fragments":1}`, 409, "cannot be changed"},
			{"PUT", "/api/vhosts/more", `{"fragments":3}`, 409, "understudy groups add 1"},
			{"PUT", "/api/vhosts/more", `{"fragments":65}`, 400, "from 1 to 64"},
			{"PUT", "/api/vhosts/more", `{"fragments":0}`, 400, "from 1 to 64"},
		})
		groups := v.Fragments.Groups()
		if a, b := topologyIn(full, groups[0]), topologyIn(full, groups[1]); a != b || !strings.Contains(a, "^q$") {
			t.Errorf("the fragments have\n%s\nand\n%s", a, b)
		}
		all := proxy.management
		consumers, channels := all.Consumers("jobs", core.Selection{}), all.Channels("jobs", core.Selection{})
		if q, c, h, s := len(queuesOf(proxy, "jobs")), len(consumers), len(channels),
			len(all.Sessions("jobs")); q != 3 || c != 2 || h != 2 || s != 2 {
			t.Errorf("%d queues, %d consumers, %d channels, %d sessions", q, c, h, s)
		}
		pick := api.QueuePick{
			Vhosts: []string{"jobs"},
			By:     "messages",
			Only:   []string{api.OnlyUnconsumed},
			Max:    10,
			Match:  func(string) bool { return true },
		}
		if refs, kept, total := all.PickQueues(pick); kept != 1 || total != 3 || refs[0].Name != "q" {
			t.Errorf("unconsumed: %v of %d", refs, total)
		}
		for _, c := range []struct {
			path, name string
			want       float64
		}{
			{"/metrics", "rabbitmq_queues", 3},
			{"/metrics", "rabbitmq_queue_messages_ready", 5},
			{"/metrics/per-object", "rabbitmq_queue_messages_ready", 5},
			{"/metrics/per-object", "rabbitmq_channel_consumers", 2},
		} {
			if got := metricSum(t, c.path, c.name, full, proxy); got != c.want {
				t.Errorf("%s in %s is %v, want %v", c.name, c.path, got, c.want)
			}
		}
		got, err := all.GetMessages(t.Context(), "guest", "jobs", "q", api.GetMessages{
			Count:    4,
			AckMode:  api.AckRequeue,
			Encoding: api.EncodingAuto,
		})
		if err != nil || len(got) != 4 || got[0].MessageCount != 4 {
			t.Errorf("got %+v, %v", got, err)
		}
		if n, err := first.QueuePurge("q", false); err != nil || n != 5 {
			t.Errorf("purged %d, %v", n, err)
		}
		talk(t, proxy, []exchange{
			{"GET", "/api/queues/jobs/q", "", 200, `"messages":0,`},
			{"DELETE", "/api/sessions/jobs/" + ids[1], "", 204, ""},
		})
		wantClosed(t, closed, "session closed")
		adminCall(t, proxy, "DELETE", "/api/vhosts/jobs", "", 204)
		for _, group := range groups {
			full.groups.View(group, func(m *core.View) {
				if _, held := m.Vhost("jobs"); held {
					t.Errorf("group %d still has its fragment", group)
				}
			})
		}
	})
}

func TestConnectionsAreSpreadAndLimitedOverAllFragments(t *testing.T) {
	t.Parallel()
	n := start(t, settings(t, 1))
	ready(t, n)
	v := addJobs(t, n)
	adminCall(t, n, "PUT", "/api/vhost-limits/jobs/max-connections", `{"value":6}`, 204)
	for range 6 {
		inVhost(t, n, "jobs")
	}
	for group, use := range n.fragments.Use(t.Context(), v, "") {
		if use.Sessions != 3 {
			t.Errorf("group %d has %d of 6 connections", group, use.Sessions)
		}
	}
	if _, err := nodetest.DialVhost(n, "jobs"); err == nil {
		t.Error("a seventh connection was admitted")
	}
	adminCall(t, n, "DELETE", "/api/vhost-limits/jobs/max-connections", "", 204)
	attach := func(fragment int, sole bool) error {
		a := session.Attach{
			Vhost:    "jobs",
			User:     "guest",
			ClientID: "billing",
			Client:   &session.Client{Sole: sole},
			Group:    v.Fragments.Groups()[fragment],
		}
		_, err := n.broker.Attach(t.Context(), a, groupstest.Mute{})
		return err
	}
	succeed(t, attach(0, true))
	wantError(t, attach(1, false), "has this client id")
}

func TestACommandBehindARefusalChangesNoFragment(t *testing.T) {
	t.Parallel()
	n := start(t, settings(t, 1))
	ready(t, n)
	v := addJobs(t, n)
	adminCall(t, n, "PUT", "/api/queues/jobs/q", `{}`, 201)
	s, err := n.broker.Attach(t.Context(), session.Attach{Vhost: "jobs", Own: true, Group: v.Fragments.Groups()[1]}, groupstest.Mute{})
	succeed(t, err)
	ref := entry.Ref{Channel: 1}
	s.Do(&entry.ChannelOpen{Ref: ref})
	s.Do(&entry.Consume{Ref: ref, Queue: "missing", Tag: "c"})
	s.Do(&entry.QueueDelete{Ref: ref, Name: "q"})
	succeed(t, s.Close())
	adminCall(t, n, "GET", "/api/queues/jobs/q", "", 200)

	_, err = channelOfJobs(t, n).QueueDeclare("q", false, false, false, false, nil)
	wantError(t, err, "406", "inequivalent arg 'durable'")
	_, err = channelOfJobs(t, n).QueueDeclarePassive("missing", false, false, false, false, nil)
	wantError(t, err, "404")
}

func TestEveryEntranceRefusesFeaturesThatFragmentsDoNotSupport(t *testing.T) {
	t.Parallel()
	c := settings(t, 1)
	c.EventExchangeVhost = "jobs"
	n := start(t, c)
	ready(t, n)
	v := addJobs(t, n)
	adminCall(t, n, "PUT", "/api/queues/jobs/q", `{}`, 201)
	before := topologyIn(n, v.Fragments.Groups()[0])
	ctx, cancel := context.WithTimeout(t.Context(), timeout)
	defer cancel()
	session10 := func() *amqp10.Session {
		c, err := dial10(ctx, n, "jobs")
		succeed(t, err)
		t.Cleanup(func() { _ = c.Close() })
		s, err := c.NewSession(ctx, nil)
		succeed(t, err)
		return s
	}
	manage := func(name string, body map[string]any) error {
		s, settled := session10(), amqp10.SenderSettleModeSettled
		requests, err := s.NewSender(ctx, "/management", &amqp10.SenderOptions{Name: "pair", SettlementMode: &settled})
		succeed(t, err)
		responses, err := s.NewReceiver(ctx, "/management", &amqp10.ReceiverOptions{Name: "pair", RequestedSenderSettleMode: &settled})
		succeed(t, err)
		request := &amqp10.Message{
			Value:      body,
			Properties: &amqp10.MessageProperties{MessageID: "id", To: new("/queues/" + name), Subject: new("PUT")},
		}
		if err := requests.Send(ctx, request, nil); err != nil {
			return err // the refusal may arrive first
		}
		m, err := responses.Receive(ctx, nil)
		if err == nil && *m.Properties.Subject >= "300" {
			err = fmt.Errorf("%s %v", *m.Properties.Subject, m.Value)
		}
		return err
	}
	for feature, q := range map[string]struct {
		exclusive, autoDelete bool
		arguments             map[string]any
	}{
		"exclusive queues": {exclusive: true}, "auto-delete queues": {autoDelete: true},
		"x-expires":              {arguments: map[string]any{"x-expires": int32(1000)}},
		"single active consumer": {arguments: map[string]any{"x-single-active-consumer": true}},
		"streams":                {arguments: map[string]any{"x-queue-type": "stream"}},
	} {
		reason := "does not support " + feature
		_, err := channelOfJobs(t, n).QueueDeclare("new", true, q.autoDelete, q.exclusive, false, q.arguments)
		wantError(t, err, "540", reason)
		body := map[string]any{"durable": true, "auto_delete": q.autoDelete}
		if q.arguments != nil {
			body["arguments"] = q.arguments
		}
		text, _ := json.Marshal(body)
		if !q.exclusive { // HTTP has no such field
			talk(t, n, []exchange{
				{"PUT", "/api/queues/jobs/new", string(text), 400, reason},
				{"POST", "/api/definitions", `{"queues":[{"vhost":"jobs","name":"new",` + string(text[1:]) + `]}`, 400, reason},
				{"POST", "/api/definitions",
					`{"vhosts":[{"name":"more","fragments":2}],"queues":[{"vhost":"more","name":"new",` +
						string(text[1:]) + `]}`, 400, reason},
			})
		}
		body["exclusive"] = q.exclusive
		wantError(t, manage("new", body), reason)
	}
	for feature, try := range map[string]func(*amqp.Channel) error{
		"server-named queues": func(h *amqp.Channel) error { return errorOf(h.QueueDeclare("", true, false, false, false, nil)) },
		"exclusive consumers": func(h *amqp.Channel) error { return errorOf(h.Consume("q", "", false, true, false, false, nil)) },
		"direct reply-to": func(h *amqp.Channel) error {
			return errorOf(h.Consume("amq.rabbitmq.reply-to", "", true, false, false, false, nil))
		},
		"the event":              func(h *amqp.Channel) error { return h.QueueBind("q", "#", core.ExchangeEvent, false, nil) },
		"the event and log":      func(h *amqp.Channel) error { return h.ExchangeBind("amq.topic", "#", core.ExchangeEvent, false, nil) },
		"if-empty":               func(h *amqp.Channel) error { return errorOf(h.QueueDelete("q", false, true, false)) },
		"if-empty and if-unused": func(h *amqp.Channel) error { return errorOf(h.QueueDelete("q", true, false, false)) },
	} {
		wantError(t, try(channelOfJobs(t, n)), "540", "does not support "+feature)
	}
	wantError(t, errorOf(session10().NewReceiver(ctx, "", &amqp10.ReceiverOptions{DynamicAddress: true})),
		"does not support exclusive queues")
	wantError(t, errorOf(session10().NewReceiver(ctx, "/queues/q", &amqp10.ReceiverOptions{SourceExpiryTimeout: 60})),
		"outlive their connection")
	browser := &amqp10.ReceiverOptions{SourceDistributionMode: amqp10.SourceDistributionModeCopy}
	wantError(t, errorOf(session10().NewReceiver(ctx, "/queues/q", browser)), "does not support browsing")
	expires := `"pattern":".*","definition":{"expires":1000}`
	talk(t, n, []exchange{
		{"DELETE", "/api/queues/jobs/q?if-empty=true", "", 400, "does not support if-empty"},
		{"POST", "/api/bindings/jobs/e/" + core.ExchangeEvent + "/q/q", `{"routing_key":"#"}`, 400, "does not support the event"},
		{"PUT", "/api/policies/jobs/p", "{" + expires + "}", 400, "policy key expires"},
		{"PUT", "/api/operator-policies/jobs/p", "{" + expires + "}", 400, "policy key expires"},
		{"POST", "/api/definitions", `{"policies":[{"vhost":"jobs","name":"p",` + expires + `}]}`, 400, "policy key expires"},
		{"POST", "/api/definitions", `{"vhosts":[{"name":"jobs","fragments":3}]}`, 400, "cannot be changed"},
		{"PUT", "/api/vhosts/jobs", `{"default_queue_type":"stream"}`, 400, "does not support streams"},
		{"GET", "/api/vhosts/more", "", 404, ""},
	})
	for _, group := range v.Fragments.Groups() {
		if after := topologyIn(n, group); after != before {
			t.Errorf("the refusals have left in group %d\n%s", group, after)
		}
	}
	succeed(t, manage("new", map[string]any{"durable": true}))
	if !strings.Contains(topologyIn(n, v.Fragments.Groups()[1]), "queue new") {
		t.Error("the second fragment lacks a queue of AMQP 1.0")
	}
}

func errorOf[T any](_ T, err error) error { return err }

func TestDefinitionsKeepTheFragmentsAndAddTheirGroups(t *testing.T) {
	simulate(t, func(t *testing.T) {
		few := settings(t, 1)
		few.Groups = 1
		from, to := start(t, settings(t, 1)), start(t, few)
		ready(t, from, to)
		addJobs(t, from)
		talk(t, from, []exchange{
			{"PUT", "/api/queues/jobs/q", `{}`, 201, ""},
			{"POST", "/api/bindings/jobs/e/amq.topic/q/q", `{"routing_key":"#"}`, 201, ""},
			{"PUT", "/api/policies/jobs/p", `{"pattern":"^q$","definition":{"max-length":100}}`, 201, ""},
		})
		_, exported := ask(t, from, "/api/definitions")
		for range 2 {
			adminCall(t, to, "POST", "/api/definitions", exported, 204)
		}
		if _, again := ask(t, to, "/api/definitions"); again != exported {
			t.Errorf("exported\n%s\nand after the import\n%s", exported, again)
		}
		if a, b := topologyIn(to, 1), topologyIn(to, 2); a != b || !strings.Contains(a, "binding") {
			t.Errorf("the fragments have\n%s\nand\n%s", a, b)
		}
	})
}

func TestOtherFragmentsWorkAndChangesWaitWhileTheFirstIsDown(t *testing.T) {
	simulate(t, func(t *testing.T) {
		n, joined := start(t, settings(t, 1)), settings(t, 2)
		ready(t, n)
		other := joinWithSettings(t, n, joined)
		v := addJobs(t, n)
		moveByRequest(t, v.Fragments.Groups()[0], n, other)
		adminCall(t, n, "PUT", "/api/queues/jobs/q", `{}`, 201)
		if slices.Contains(n.groups.Status(0).Voters, 2) {
			t.Fatal("the system group needs the second node")
		}
		stop(t, other)
		eventually(t, "the first fragment has no leader", func() bool { return n.groups.Status(v.Fragments.Groups()[0]).Leader == 0 })

		changing, declared := channelOfJobs(t, n), make(chan error, 1)
		go func() { declared <- errorOf(changing.QueueDeclare("new", true, false, false, false, nil)) }()
		h := channelOfJobs(t, n)
		succeed(t, errorOf(h.QueueDeclare("q", true, false, false, false, nil)))
		deliveries, err := h.Consume("q", "", true, false, false, false, nil)
		succeed(t, err)
		confirmIn(t, h, "", "q", 1)
		if d := <-deliveries; string(d.Body) != "0" {
			t.Errorf("delivered %+v", d)
		}
		short, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
		defer cancel()
		wantError(t, errorOf(n.fragments.Change(short, v, "", &entry.QueueDelete{Name: "q"})),
			"fragment 0 of vhost 'jobs' is unavailable", "nothing was changed")
		if len(declared) > 0 {
			t.Fatalf("the change has not waited: %v", <-declared)
		}
		other = start(t, other.cfg)
		succeed(t, <-declared)
		if a, b := topologyIn(other, v.Fragments.Groups()[0]), topologyIn(n, v.Fragments.Groups()[1]); a != b ||
			!strings.Contains(a, "queue new") {
			t.Errorf("the fragments have\n%s\nand\n%s", a, b)
		}
	})
}

// interrupted leaves a topology change in the first fragment only, as a node does that fails right
// after it.
func interrupted(ctx context.Context, n *Node, v session.Fragmented, commands ...entry.Addressed) error {
	return errorOf(n.broker.RequestTopology(ctx, v, "guest", commands))
}

func TestFragmentsAgreeAfterRandomChangesInterruptionsAndARestart(t *testing.T) {
	simulate(t, func(t *testing.T) {
		nodes := trio(t)
		v := addJobs(t, nodes...)
		var clients sync.WaitGroup
		begun := make(chan struct{}, len(nodes))
		for i, n := range nodes {
			c := inVhost(t, n, "jobs")
			r := rand.New(rand.NewPCG(1, uint64(i)))
			staying := nodes[1+i%2]
			clients.Go(func() {
				for k := range 30 {
					if k == 10 {
						begun <- struct{}{}
					}
					if h, err := c.Channel(); err == nil {
						changeAtRandom(t.Context(), r, h, staying, v)
						_ = h.Close()
					}
				}
			})
		}
		<-begun
		stop(t, nodes[0])
		clients.Wait()
		nodes[0] = start(t, nodes[0].cfg)
		ready(t, nodes...)
		// A fragment that has missed more changes than the others retain needs a full repair.
		var many []entry.Addressed
		for i := range 1100 {
			many = append(many, &entry.QueueBind{Binding: entry.Binding{Source: "amq.direct", Destination: "last", Key: fmt.Sprint(i)}})
		}
		succeed(t, interrupted(t.Context(), nodes[0], v, slices.Insert(many, 0, entry.Addressed(&entry.QueueDeclare{Name: "last"}))...))
		for _, n := range nodes {
			eventually(t, "the fragments are equal", func() bool {
				a := topologyIn(nodes[0], v.Fragments.Groups()[0])
				b := topologyIn(n, v.Fragments.Groups()[1])
				time.Sleep(20 * time.Millisecond) // the comparison is costly
				return a == b && strings.Contains(a, "last true 1099")
			})
		}
	})
}

// changeAtRandom ignores errors: many changes are refused, and nodes stop.
func changeAtRandom(ctx context.Context, r *rand.Rand, h *amqp.Channel, n *Node, v session.Fragmented) {
	queue, name := fmt.Sprint("q", r.IntN(4)), fmt.Sprint("x", r.IntN(3))
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	switch r.IntN(10) {
	case 0, 1:
		_, _ = h.QueueDeclare(queue, true, false, false, false, nil)
	case 2:
		_ = h.ExchangeDeclare(name, "topic", true, r.IntN(2) == 0, false, false, nil)
	case 3, 4:
		_ = h.QueueBind(queue, "#", name, false, nil)
	case 5:
		_, _ = h.QueueDelete(queue, false, false, false)
	case 6:
		_ = h.QueueUnbind(queue, "#", name, nil)
	case 7:
		_, _ = h.QueuePurge(queue, false)
	case 8:
		_ = n.management.SetPolicy(ctx, "guest", false, "jobs", "p", api.NewPolicy{
			Pattern:    &queue,
			Definition: map[string]json.RawMessage{"max-length": []byte("9")},
		})
	default:
		_ = interrupted(ctx, n, v, &entry.QueueDelete{Name: queue}, &entry.QueueDeclare{Name: queue, Durable: true})
	}
}

func TestAPromotedStandbyHasAllFragments(t *testing.T) {
	simulate(t, func(t *testing.T) {
		from, to := pair(t)
		source, standby := start(t, from), start(t, to)
		ready(t, source, standby)
		v := addJobs(t, source)
		adminCall(t, source, "PUT", "/api/policies/jobs/sync",
			`{"pattern":".*","apply-to":"vhost","definition":{"link-confirm":"sync"}}`, 201)
		adminCall(t, source, "PUT", "/api/queues/jobs/q", `{}`, 201)
		for i := range 2 {
			_, h := dialJobs(t, source, sessionIn(v, i, "s"))
			confirmIn(t, h, "", "q", 2)
		}
		succeed(t, interrupted(t.Context(), source, v, &entry.QueueDeclare{Name: "late"}))
		follows(t, source, standby)
		stop(t, source)
		succeed(t, errorOf(standby.site.ForcePromote(t.Context())))
		eventually(t, "the change is completed", func() bool {
			return strings.Contains(topologyIn(standby, v.Fragments.Groups()[1]), "queue late")
		})
		_, h := dialJobs(t, standby, sessionIn(v, 1, "s"))
		if n, err := h.QueueDelete("q", false, false, false); n != 4 || err != nil || len(standby.management.Sessions("jobs")) != 2 {
			t.Errorf("deleted %d messages: %v", n, err)
		}
	})
}

// After a promotion or a restore, the second fragment may have changes that the first has lost, or
// be in the middle of a repair towards them.
func TestTheNewestTopologyWinsOverTheFirstFragments(t *testing.T) {
	simulate(t, func(t *testing.T) {
		n := start(t, settings(t, 1))
		ready(t, n)
		v := addJobs(t, n)
		first, second := v.Fragments.Groups()[0], v.Fragments.Groups()[1]
		for step, queue := range []string{"complete", "orphaned"} {
			var from entry.Topology
			n.groups.View(second, func(m *core.View) { from = m.FragmentState(v.ID).Topology })
			to := entry.Topology{Version: from.Version + 5, Step: uint64(step)}
			cmd := &entry.TopologyCopy{
				VhostID: v.ID,
				From:    from,
				To:      to,
				Created: to.Version,
				Command: entry.Append(nil, &entry.QueueDeclare{Name: queue}),
			}
			succeed(t, n.groups.Commit(t.Context(), second, entry.Append(nil, cmd), func() bool {
				return strings.Contains(topologyIn(n, second), queue)
			}))
			succeed(t, channelOfJobs(t, n).QueueBind(queue, "", "amq.fanout", false, nil))
			if a, b := topologyIn(n, first), topologyIn(n, second); a != b {
				t.Fatalf("the fragments have\n%s\nand\n%s", a, b)
			}
		}
	})
}

func TestAChangeOfAllFragmentsIsOneEvent(t *testing.T) {
	t.Parallel()
	n := start(t, settings(t, 1))
	ready(t, n)
	v := addJobs(t, n)
	l := listenTo(t, dial(t, n), core.ExchangeEvent, "queue.*")
	eventually(t, "the node knows the binding", n.reports.WantsEvents)
	_, h := dialJobs(t, n, sessionIn(v, 1, "s"))
	for _, name := range []string{"a", "b"} { // a duplicate would arrive before the next event
		declareDurable(t, h, name, nil)
		l.expect("queue.created vhost=jobs user_who_performed_action=guest name=" + name)
		succeed(t, errorOf(h.QueueDelete(name, false, false, false)))
		l.expect("queue.deleted vhost=jobs name=" + name)
	}
}

func TestAShovelMovesEachMessageOnceThroughAFragmentedVhost(t *testing.T) {
	t.Parallel()
	n := start(t, settings(t, 1))
	ready(t, n)
	v := addJobs(t, n)
	talk(t, n, []exchange{
		{"PUT", "/api/queues/jobs/in", `{}`, 201, ""},
		{"PUT", "/api/parameters/shovel/jobs/s",
			`{"value":{"src-uri":"amqp:///jobs","src-queue":"in","dest-uri":"amqp:///jobs","dest-queue":"out"}}`, 201, ""},
	})
	for i := range 2 {
		_, h := dialJobs(t, n, sessionIn(v, i, "s"))
		confirmIn(t, h, "", "in", 3)
	}
	eventually(t, "the messages of both fragments are moved", func() bool {
		in, _ := n.management.Queue("jobs", "in", api.Ranges{})
		out, _ := n.management.Queue("jobs", "out", api.Ranges{})
		return in.Messages == 0 && out.Messages == 6 && in.Consumers == 1
	})
}
