package node

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/cmd/internal/config"
	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/internal/feature"
	"github.com/understudy-mq/understudy/internal/limits"
)

// subscriber is a client that reads reports from the durable queue "reports".
type subscriber struct {
	*amqp.Channel
	t        *testing.T
	messages <-chan amqp.Delivery
}

func succeeds(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

func declareDurable(t *testing.T, ch *amqp.Channel, name string, arguments amqp.Table) {
	t.Helper()
	_, err := ch.QueueDeclare(name, true, false, false, false, arguments)
	succeeds(t, err)
}

func listenTo(t *testing.T, c *amqp.Connection, exchange string, keys ...string) *subscriber {
	t.Helper()
	l := &subscriber{Channel: channelOf(t, c), t: t}
	declareDurable(t, l.Channel, "reports", nil)
	var err error
	l.messages, err = l.Consume("reports", "consumer", false, false, false, false, nil)
	for _, key := range keys {
		succeeds(t, err, l.QueueBind("reports", key, exchange, false, nil))
	}
	return l
}

func (l *subscriber) next() amqp.Delivery {
	l.t.Helper()
	select {
	case d, ok := <-l.messages:
		if !ok {
			l.t.Fatal("the consumer was closed")
		}
		succeeds(l.t, d.Ack(false))
		return d
	case <-time.After(timeout):
		l.t.Fatal("no report arrives")
		panic("unreachable")
	}
}

// expect reads one event for each "KEY HEADER=VALUE...", in any order, and fails on any other.
func (l *subscriber) expect(wanted ...string) {
	l.t.Helper()
	for len(wanted) > 0 {
		d := l.next()
		at := slices.IndexFunc(wanted, func(text string) bool {
			words := strings.Fields(text)
			return words[0] == d.RoutingKey && !slices.ContainsFunc(words[1:], func(word string) bool {
				name, value, _ := strings.Cut(word, "=")
				return fmt.Sprint(d.Headers[name]) != value
			})
		})
		if at < 0 || strings.Contains(fmt.Sprint(d.Headers), "s3cret") {
			l.t.Fatalf("got %s %v, want %q", d.RoutingKey, d.Headers, wanted)
		}
		wanted = slices.Delete(wanted, at, at+1)
	}
}

func TestEventsDescribeChangesWithoutSecrets(t *testing.T) {
	t.Parallel()
	n, gauge := startGauged(t, settings(t, 1))
	ready(t, n)
	if _, text := ask(t, n, "/api/exchanges"); strings.Contains(text, core.ExchangeEvent) || n.reports.WantsEvents() {
		t.Errorf("the event exchange exists before its first use: %s", text)
	}
	l := listenTo(t, dial(t, n), core.ExchangeEvent, "#")
	l.expect("binding.created source_name=amq.rabbitmq.event destination_name=reports user_who_performed_action=guest")

	c := dial(t, n)
	ch := channelOf(t, c)
	l.expect("user.authentication.success name=guest auth_mechanism=PLAIN peer_host={127,0,0,1}",
		"connection.created user=guest vhost=/ protocol={0,9,1}", "channel.created number=1")
	_, err := ch.QueueDeclare("q", false, false, true, false, amqp.Table{"x-max-length": int32(5)})
	succeeds(t, err, ch.ExchangeDeclare("x", "topic", false, true, false, false, nil), ch.QueueBind("q", "k", "x", false, nil))
	_, err = ch.Consume("q", "tag", false, false, false, false, nil)
	succeeds(t, err, c.Close())
	l.expect(`queue.created name=q exclusive=true type=rabbit_classic_queue arguments=[{<<"x-max-length">>,signedint,5}]`,
		"exchange.created name=x type=topic", "binding.created routing_key=k",
		"consumer.created queue=q consumer_tag=tag ack_required=true",
		"channel.closed consumer_count=1", "consumer.deleted consumer_tag=tag", "binding.deleted source_name=x", "exchange.deleted name=x",
		"queue.deleted name=q user_who_performed_action=rmq-internal", "connection.closed")

	for _, step := range []struct {
		request string
		events  []string
	}{
		{`PUT users/u {"password":"s3cret","tags":"management"}`,
			[]string{"user.created name=u user_who_performed_action=guest", "user.tags.set tags=[management]"}},
		{`PUT users/u {"password":"s3cret2","tags":""}`, []string{"user.password.changed name=u", "user.tags.set tags=[]"}},
		{`PUT permissions/%2F/u {"configure":"c","write":"w","read":"r"}`, []string{"permission.created user=u read=r"}},
		{`PUT user-limits/u/max-channels {"value":3}`, []string{"user.limits.set username=u max-channels=3"}},
		{`PUT policies/%2F/p {"pattern":"^reports$","definition":{"max-length":99}}`,
			[]string{"policy.set name=p", "queue.policy.updated name=reports"}},
		{`DELETE policies/%2F/p `, []string{"policy.cleared name=p", "queue.policy.cleared name=reports"}},
		{`PUT parameters/federation-upstream/%2F/f {"value":{"uri":["amqp://u:s3cret@127.0.0.1:1?heartbeat=5"]}}`,
			[]string{"parameter.set name=f value=map[uri:[amqp://***@127.0.0.1:1?***]]"}},
		{`PUT global-parameters/g {"value":{"db":{"password":"s3cret"},"url":"https://a:b/s3cret c@host?key=s3cret"}}`, []string{"parameter.set component=global"}},
		{`PUT vhosts/%2F {"description":"d"}`, []string{"vhost.updated name=/ description=d"}},
		{`DELETE users/u `, []string{"user.deleted name=u"}},
	} {
		words := strings.SplitN(step.request, " ", 3)
		if status, text := request(t, n, "guest:guest", words[0], "/api/"+words[1], words[2]); status/100 != 2 {
			t.Fatalf("%s: %d %s", step.request, status, text)
		}
		l.expect(step.events...)
	}
	if _, err := dialAs(n, "guest", "s3cret"); err == nil {
		t.Fatal("a wrong password is accepted")
	}
	l.expect("user.authentication.failure name=guest")
	gauge.now.Store(&lowOnDisk)
	l.expect("alarm.set source=disk node=" + n.Name())
	gauge.now.Store(&well)
	l.expect("alarm.cleared source=disk")
}

func TestEachEventIsPublishedOncePerCluster(t *testing.T) {
	simulate(t, func(t *testing.T) {
		nodes := trio(t)
		adminCall(t, nodes[0], "PUT", "/api/vhosts/other", "", 201)
		if vhostOf(t, nodes[0], "other").Group == vhostOf(t, nodes[0], "/").Group {
			t.Fatal("both vhosts are in one group")
		}
		l := listenTo(t, dial(t, nodes[0]), core.ExchangeEvent, "queue.*")
		for _, n := range nodes {
			eventually(t, "the node knows the binding and the vhost", func() bool {
				return n.reports.WantsEvents() && n.accounts.MayEnter("guest", "other")
			})
		}
		// The second round detects duplicates: a node's events keep their order, so a duplicate from the
		// first round would arrive before them.
		for round := range 2 {
			var wanted []string
			for i, n := range nodes {
				for _, vhost := range []string{"/", "other"} {
					name := fmt.Sprintf("q%d.%d", round, i)
					declareDurable(t, channelOf(t, inVhost(t, n, vhost)), name, amqp.Table{"x-expires": 1})
					wanted = append(wanted, "queue.created name="+name+" vhost="+vhost, "queue.deleted name="+name+" vhost="+vhost)
				}
			}
			l.expect(wanted...)
		}
	})
}

func TestTheFirehoseReportsPublishesAndDeliveries(t *testing.T) {
	t.Parallel()
	n := start(t, settings(t, 1))
	ready(t, n)
	l := listenTo(t, dial(t, n), core.ExchangeTrace, "#")
	ch := l.Channel
	declareDurable(t, ch, "q", nil)
	declareDurable(t, ch, "s", amqp.Table{"x-queue-type": "stream"})
	succeeds(t, ch.QueueBind("q", "k", "amq.direct", false, nil))
	send(t, dial(t, n), "off", "not traced")
	adminCall(t, n, "PUT", "/api/vhosts/%2F", `{"tracing":true}`, 204)
	adminCall(t, n, "PUT", "/api/vhosts/%2F", `{"description":"keeps the firehose"}`, 204)
	if _, text := ask(t, n, "/api/definitions"); !vhostOf(t, n, "/").Tracing || !strings.Contains(text, `"tracing":true`) {
		t.Errorf("the firehose is not listed or exported: %s", text)
	}
	body := bytes.Repeat([]byte("0123456789"), 150_000)
	succeeds(t, ch.Publish("amq.direct", "k", false, false, amqp.Publishing{
		Body:     body,
		Priority: 3,
		Headers:  amqp.Table{"BCC": []any{"b"}, "h": "v"},
	}))
	if d := l.next(); d.RoutingKey != "publish.amq.direct" || !bytes.Equal(d.Body, body) ||
		fmt.Sprint(d.Headers["routed_queues"], d.Headers["routing_keys"],
			d.Headers["properties"]) != "[q] [k b] map[headers:map[h:v] priority:3]" {
		t.Fatalf("got %s with %d bytes: %v", d.RoutingKey, len(d.Body), d.Headers)
	}
	for redelivered := range 2 {
		d, _, err := ch.Get("q", false)
		succeeds(t, err, d.Nack(false, true))
		l.expect(fmt.Sprint("deliver.q exchange_name=amq.direct user=guest channel=1 vhost=/ redelivered=", redelivered))
	}
	reader := channelOf(t, dial(t, n))
	succeeds(t, ch.Publish("", "s", false, false, amqp.Publishing{}), reader.Qos(1, 0, false))
	_, err := reader.Consume("s", "", false, false, false, false, amqp.Table{"x-stream-offset": "first"})
	succeeds(t, err)
	l.expect("publish. routed_queues=[s]", "deliver.s redelivered=0")

	// The internal session that publishes the firehose does not count towards the vhost's connection
	// limit, and clients still cannot publish to the firehose's exchange.
	adminCall(t, n, "PUT", "/api/vhost-limits/%2F/max-connections", `{"value":4}`, 204)
	forger := channelOf(t, dial(t, n))
	closed := forger.NotifyClose(make(chan *amqp.Error, 1))
	succeeds(t, forger.Publish(core.ExchangeTrace, "publish.", false, false, amqp.Publishing{}))
	wantReply(t, "publish", <-closed, 403, "ACCESS_REFUSED - cannot publish to internal exchange 'amq.rabbitmq.trace' in vhost '/'")

	adminCall(t, n, "PUT", "/api/vhosts/%2F", `{"tracing":false}`, 204)
	_, _, err = ch.Get("q", true)
	succeeds(t, err)
	adminCall(t, n, "PUT", "/api/vhosts/%2F", `{"tracing":true}`, 204)
	succeeds(t, ch.Publish("amq.topic", "last", false, false, amqp.Publishing{}))
	l.expect("publish.amq.topic routed_queues=[]")
}

func TestReportsContinueAfterARestartAndAPromotionWithoutRepeats(t *testing.T) {
	simulate(t, func(t *testing.T) {
		from, to := pair(t)
		primary, standby := start(t, from), start(t, to)
		ready(t, primary, standby)
		adminCall(t, primary, "PUT", "/api/vhosts/%2F", `{"tracing":true}`, 204)
		l := listenTo(t, dial(t, primary), core.ExchangeEvent, "queue.created")
		succeeds(t, l.QueueBind("reports", "publish.#", core.ExchangeTrace, false, nil))
		act := func(n *Node, name string) {
			eventually(t, "the node knows the binding", n.reports.WantsEvents)
			declareDurable(t, l.Channel, name, nil)
			succeeds(t, l.Publish("", name, false, false, amqp.Publishing{}))
			l.expect("queue.created name="+name, "publish. routed_queues=["+name+"]")
			succeeds(t, l.Close()) // returns once the acknowledgements are applied
		}
		act(primary, "first")
		stop(t, primary)
		primary = start(t, from)
		ready(t, primary)
		l = listenTo(t, dial(t, primary), "")
		act(primary, "restarted")
		follows(t, primary, standby)
		for _, exchange := range []string{core.ExchangeEvent, core.ExchangeTrace} {
			if published, dropped := standby.reports.Counts(exchange); published+dropped > 0 {
				t.Errorf("the standby has published %d and dropped %d reports to %s", published, dropped, exchange)
			}
		}
		stop(t, primary)
		_, err := standby.site.ForcePromote(t.Context())
		succeeds(t, err)
		l = listenTo(t, dial(t, standby), "")
		act(standby, "promoted")
	})
}

func TestTheLogExchangeNeedsItsSettingAndReadPermission(t *testing.T) {
	t.Parallel()
	c := settings(t, 1)
	c.LogExchange = true
	c.LogExchangeLevel = "debug"
	c.EventExchangeVhost = "other"
	n := start(t, c)
	ready(t, n)
	adminCall(t, n, "PUT", "/api/vhosts/other", "", 201)
	newUser(t, n, "limited", ".*", ".*", "^reports$")
	l := listenTo(t, dial(t, n), core.ExchangeLog, "#")
	_, limited := nodetest.ChannelAs(t, n, "limited")
	other := channelOf(t, inVhost(t, n, "other"))
	declareDurable(t, other, "reports", nil)
	succeeds(t, other.QueueBind("reports", "none", core.ExchangeEvent, false, nil))
	wantError(t, limited.QueueBind("reports", "#", core.ExchangeLog, false, nil), "403", "read access")
	wantError(t, other.QueueBind("reports", "#", core.ExchangeLog, false, nil), "404", "--log-exchange")
	wantError(t, channelOf(t, dial(t, n)).QueueBind("reports", "#", core.ExchangeEvent, false, nil), "404", "--event-exchange-vhost")

	// Publishing or delivering a log line must not itself log a line. If it did, the number of
	// unrelated lines would grow with each round.
	const rounds = 100
	others := 0
	for i := range rounds {
		n.log.With("round", i).Warn("probe", "uri", "amqp://u:s3cret@host")
		d := l.next()
		for ; !bytes.Contains(d.Body, []byte("probe")); d = l.next() {
			others++
		}
		if text := string(d.Body); d.RoutingKey != "warning" || d.ContentType != "text/plain" || d.Headers["node"] != n.Name() ||
			!strings.Contains(text, fmt.Sprint("round=", i)) || strings.Contains(text, "s3cret") {
			t.Fatalf("got %s %v: %s", d.RoutingKey, d.Headers, text)
		}
	}
	if others >= rounds {
		t.Errorf("%d probes have caused %d other lines", rounds, others)
	}
}

func TestOnlyMonitorsBindToTheEventExchangeOfTheDefaultVhost(t *testing.T) {
	t.Parallel()
	n := start(t, settings(t, 1))
	ready(t, n)
	newUser(t, n, "tenant", ".*", ".*", ".*")
	channel := func() *amqp.Channel {
		_, ch := nodetest.ChannelAs(t, n, "tenant")
		declareDurable(t, ch, "reports", nil)
		return ch
	}
	wantError(t, channel().QueueBind("reports", "#", core.ExchangeEvent, false, nil), "403", "monitoring tag")
	wantError(t, channel().ExchangeBind("amq.fanout", "#", core.ExchangeEvent, false, nil), "403", "monitoring tag")
	adminCall(t, n, "PUT", "/api/users/tenant", `{"password":"secret","tags":"monitoring"}`, 204)
	succeeds(t, channel().QueueBind("reports", "#", core.ExchangeEvent, false, nil))
}

func TestReadersOfReportsNeedATagOnlyIfTheSettingOrTheClusterOriginDemandsIt(t *testing.T) {
	t.Parallel()
	protected := feature.ProtectedReports.Level()
	for _, c := range []struct {
		readers  string
		levels   []uint64 // the cluster's history; nil for a new cluster
		admitted bool
	}{
		{config.ReadersAuto, nil, true},
		{config.ReadersAuto, []uint64{protected - 1, protected}, true},
		{config.ReadersAuto, []uint64{protected}, false},
		{config.ReadersPermitted, []uint64{protected}, true},
		{config.ReadersTagged, nil, false},
	} {
		t.Run(fmt.Sprintf("%+v", c), func(t *testing.T) {
			cfg := settings(t, 1)
			cfg.LogExchange, cfg.ReportReaders = true, c.readers
			for _, level := range c.levels {
				stop(t, startAtLevel(t, cfg, level))
			}
			n := serving(t, cfg)
			newUser(t, n, "tenant", ".*", ".*", ".*")
			for _, exchange := range []string{core.ExchangeLog, core.ExchangeTrace} {
				_, ch := nodetest.ChannelAs(t, n, "tenant")
				declareDurable(t, ch, "reports", nil)
				err := ch.QueueBind("reports", "#", exchange, false, nil)
				if !c.admitted {
					wantError(t, err, "403", "--report-readers=permitted")
					continue
				}
				succeeds(t, err, errorOf(ch.Consume("reports", "", true, false, false, false, nil)))
			}
		})
	}
}

func TestReportsThatAFullQueueRejectsAreCounted(t *testing.T) {
	t.Parallel()
	n := start(t, settings(t, 1))
	ready(t, n)
	ch := channelOf(t, dial(t, n))
	declareDurable(t, ch, "full", amqp.Table{"x-max-length": 1, "x-overflow": "reject-publish"})
	succeeds(t, ch.QueueBind("full", "queue.created", core.ExchangeEvent, false, nil))
	for _, name := range []string{"a", "b", "c"} {
		declareDurable(t, ch, name, nil)
	}
	eventually(t, "the drops are shown", func() bool {
		_, text := ask(t, n, "/metrics")
		return strings.Contains(text, `understudy_reports_total{exchange="amq.rabbitmq.event",result="dropped"} 2`) &&
			strings.Contains(n.limits.Reached()[limits.Reports].Subject, "queue 'full' is full")
	})
}

func TestDefinitionsRestoreTheFirehoseAndBindingsOfReports(t *testing.T) {
	t.Parallel()
	n := start(t, settings(t, 1))
	ready(t, n)
	const binding = `{"vhost":"/","source":"amq.rabbitmq.%s","destination":"reports","destination_type":"queue","routing_key":"queue.deleted"}`
	file := fmt.Sprintf(`{"vhosts":[{"name":"/","tracing":true}],"queues":[{"vhost":"/","name":"reports","durable":true}],
		"bindings":[`+binding+`,`+binding+`]}`, "event", "log")
	adminCall(t, n, "POST", "/api/definitions", file, 204)
	_, exported := ask(t, n, "/api/definitions")
	adminCall(t, n, "POST", "/api/definitions", exported, 204)
	if !vhostOf(t, n, "/").Tracing || !strings.Contains(exported, `"source":"amq.rabbitmq.log"`) {
		t.Errorf("the export is %s", exported)
	}
	adminCall(t, n, "PUT", "/api/queues/%2F/q", "{}", 201)
	adminCall(t, n, "DELETE", "/api/queues/%2F/q", "", 204)
	listenTo(t, dial(t, n), "").expect("queue.deleted name=q user_who_performed_action=guest")
}
