package node

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/cmd/internal/config"
	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest"
	"github.com/understudy-mq/understudy/core"
)

var (
	flowSeed  = flag.Uint64("flow-seed", 1, "first seed of TestReportsAndUsersNeverMeet")
	flowSeeds = flag.Uint64("flow-seeds", 3, "number of its seeds")
	flowSteps = flag.Int("flow-steps", 300, "steps for each seed")
)

// forged is the body of every message that the test's users publish, which distinguishes it from
// the broker's own messages.
const forged = "forged"

// relayed replaces the exchange name for a queue that receives all of the broker's reports through
// an exchange that ordinary users share.
const relayed = "a shared exchange"

// reportMarks has a text for each exchange that the broker writes to. All its messages contain that
// text, also after a bridge or the firehose has wrapped them, and no message of a user does.
var reportMarks = map[string]string{
	core.ExchangeEvent: "timestamp_in_ms", core.ExchangeLog: "level=", core.ExchangeTrace: "routing_keys",
	"amq.session": "x-session-", "amq.failover": "amqp:tcp:", "amq.qpid": "amqp:tcp:",
}

func TestTheSearchKnowsEveryExchangeOfTheBroker(t *testing.T) {
	var names []string
	for _, x := range core.BuiltinExchanges() {
		if x.Writer != core.WrittenByClients {
			names = append(names, x.Name)
		}
	}
	slices.Sort(names)
	if !slices.Equal(names, slices.Sorted(maps.Keys(reportMarks))) {
		t.Errorf("reportMarks must have exactly %q", names)
	}
}

// flowSearch is a random search for ways to read or forge the broker's reports (events, log and
// firehose). Users without the monitoring tag connect objects at random, while a monitoring user
// consumes the reports. The users' permission pattern is .*, except with one random seed in four:
// then read permission suffices for reports, and their pattern leaves out the exchanges of reports.
// With another seed in four the vhost is fragmented, and only the firehose is searched.
type flowSearch struct {
	*testing.T
	r       *rand.Rand
	n       *Node
	users   []*flowUser
	monitor *amqp.Channel
	live    map[string]<-chan amqp.Delivery // the monitor's consumers, by exchange

	fragmented   bool
	secret       []string // exchanges whose reports the users may not read
	own          []string // the exchanges of the broker
	reportQueues []string // the monitor's queues for the secret ones
	counts       map[string]int
}

var (
	flowQueues    = []string{"q0", "q1", "q2", "q3"}
	flowExchanges = []string{"x0", "x1", "x2", "amq.fanout", "relay", "xforward", "xlate"}
)

func TestReportsAndUsersNeverMeet(t *testing.T) {
	t.Parallel()
	for seed := *flowSeed; seed < *flowSeed+*flowSeeds; seed++ {
		passed := t.Run(fmt.Sprint(seed), func(t *testing.T) {
			s := newFlowSearch(t, seed)
			for step := range *flowSteps {
				s.step()
				if step%15 == 0 {
					s.sweep()
				}
			}
			s.finish()
		})
		if !passed {
			t.Fatalf("replay: go test ./cmd/internal/node -run %s -flow-seed %d -flow-seeds 1 -flow-steps %d", t.Name(), seed, *flowSteps)
		}
	}
}

// admitTokens configures OAuth 2, and returns a function that issues tokens.
func admitTokens(t *testing.T, n *Node) func(subject string, scopes ...string) string {
	const key = "a key of the tests, with more than 32 bytes"
	adminCall(t, n, "PUT", "/api/global-parameters/oauth2",
		`{"value":{"resource_server_id":"r","scope_prefix":"","signing_keys":{"default":{"kty":"MAC","value":"`+key+`"}}}}`, 201)
	signer, err := jose.NewSigner(jose.SigningKey{Algorithm: jose.HS256, Key: []byte(key)}, nil)
	succeeds(t, err)
	return func(subject string, scopes ...string) string {
		claims, err := json.Marshal(map[string]any{"aud": "r", "sub": subject, "scope": scopes, "exp": time.Now().Add(time.Hour).Unix()})
		succeeds(t, err)
		signed, err := signer.Sign(claims)
		succeeds(t, err)
		token, err := signed.CompactSerialize()
		succeeds(t, err)
		return token
	}
}

func setTags(t *testing.T, n *Node, user, tags string) {
	t.Helper()
	adminCall(t, n, "PUT", "/api/users/"+user, fmt.Sprintf(`{"password":"secret","tags":%q}`, tags), 204)
}

func newFlowSearch(t *testing.T, seed uint64) *flowSearch {
	c := settings(t, 1)
	c.LogExchange = true
	c.ReportReaders = config.ReadersTagged
	if seed%4 == 1 {
		c.ReportReaders = config.ReadersPermitted
	}
	s := &flowSearch{T: t, r: rand.New(rand.NewPCG(seed, 49)), n: start(t, c)}
	s.live, s.counts = map[string]<-chan amqp.Delivery{}, map[string]int{}
	ready(t, s.n)
	if s.fragmented = seed%4 == 3; s.fragmented {
		adminCall(t, s.n, "DELETE", "/api/vhosts/%2F", "", 204)
		adminCall(t, s.n, "PUT", "/api/vhosts/%2F", `{"fragments":2}`, 201)
	}
	read, scopes := ".*", []string{"read:*/*/*"}
	if c.ReportReaders == config.ReadersPermitted {
		read = `^([^a]|amq\.[^r])`
		scopes = []string{"read:*/q*", "read:*/x*/*", "read:*/relay/*", "read:*/amq.f*/*", "read:*/heard*"}
	}
	for _, x := range core.BuiltinExchanges() {
		if s.fragmented && x.Name != core.ExchangeTrace {
			continue
		}
		if x.Writer == core.WrittenByBroker {
			s.own = append(s.own, x.Name)
		}
		if x.Reports != 0 {
			s.secret = append(s.secret, x.Name)
		}
	}
	adminCall(t, s.n, "PUT", "/api/vhosts/%2F", `{"tracing":true}`, 204)
	newUser(t, s.n, "local", ".*", ".*", read)
	setTags(t, s.n, "local", "policymaker")
	scopes = append(scopes, "configure:*/*", "write:*/*/*", "tag:policymaker")
	token := admitTokens(t, s.n)("guest", scopes...) // a token user with the same name as the local administrator
	s.users = []*flowUser{newFlowUser(s, "local", "secret"), newFlowUser(s, "guest", token)}
	s.listen()
	s.forward()
	for i, queue := range flowQueues { // the random steps may replace these queues
		s.users[0].do(func(ch *amqp.Channel) error { return errorOf(ch.QueueDeclare(queue, true, false, false, false, nil)) })
		s.users[0].http("PUT", "exchanges/%2F/"+flowExchanges[i%2], `{"type":"direct","durable":true}`)
	}
	return s
}

// listen creates the monitoring user's queues: an exclusive queue with a consumer for each exchange
// that the broker writes to. Each such exchange that ordinary users may not read also gets a queue
// and a stream that keep its messages, and is bound to the exchanges relay and amq.fanout, which
// the users share.
func (s *flowSearch) listen() {
	newUser(s.T, s.n, "monitor", ".*", ".*", ".*")
	setTags(s.T, s.n, "monitor", "monitoring")
	_, ch := nodetest.ChannelAs(s.T, s.n, "monitor")
	s.monitor = ch
	succeeds(s.T, ch.ExchangeDeclare("relay", "topic", true, false, false, false, nil))
	for i, exchange := range s.own {
		live := fmt.Sprint("heard.live", i)
		kept := fmt.Sprint("heard.kept", i)
		stream := fmt.Sprint("heard.stream", i)
		_, err := ch.QueueDeclare(live, false, false, !s.fragmented, false, nil)
		succeeds(s.T, err, ch.QueueBind(live, "#", exchange, false, nil))
		s.live[exchange], err = ch.Consume(live, "", true, false, false, false, nil)
		succeeds(s.T, err)
		if !slices.Contains(s.secret, exchange) {
			continue
		}
		declareDurable(s.T, ch, kept, amqp.Table{"x-max-length": 20})
		if s.fragmented { // a fragmented vhost has no streams
			stream = kept
		} else {
			declareDurable(s.T, ch, stream, amqp.Table{"x-queue-type": "stream"})
		}
		succeeds(s.T, ch.QueueBind(kept, "#", exchange, false, nil), ch.QueueBind(stream, "#", exchange, false, nil),
			ch.ExchangeBind("relay", "#", exchange, false, nil), ch.ExchangeBind("amq.fanout", "#", exchange, false, nil))
		s.reportQueues = append(s.reportQueues, live, kept, kept, stream)
	}
	declareDurable(s.T, ch, "heard.behind", amqp.Table{"x-max-length": 20})
	succeeds(s.T, ch.QueueBind("heard.behind", "#", "relay", false, nil))
	if !s.fragmented { // in a fragmented vhost, only a direct binding makes a report queue
		s.tap()
	}
	eventually(s.T, "the node knows the bindings", func() bool { return s.fragmented || s.n.reports.WantsEvents() })
	s.provoke()
}

// tap adds an exclusive queue for the broker's reports, bound to amq.fanout and to the delayed
// exchange xlate.
func (s *flowSearch) tap() {
	ch := s.monitor
	succeeds(s.T, errorOf(ch.QueueDeclare("heard.tap", false, false, true, false, nil)),
		ch.ExchangeDeclare("xlate", "x-delayed-message", true, false, false, false, amqp.Table{"x-delayed-type": "fanout"}),
		ch.QueueBind("heard.tap", "#", "amq.fanout", false, nil), ch.QueueBind("heard.tap", "#", "xlate", false, nil))
	var err error
	s.live[relayed], err = ch.Consume("heard.tap", "", true, false, false, false, nil)
	succeeds(s.T, err)
}

// forward has the administrator's shovel copy each message of the exchange xforward to a queue of
// the users. The monitoring user routes the broker's reports to the exchange xspare, where only an
// alternate exchange would take them further.
func (s *flowSearch) forward() {
	declareDurable(s.T, s.monitor, "outbox", nil)
	succeeds(s.T, s.monitor.ExchangeDeclare("xforward", "fanout", true, false, false, false, nil),
		s.monitor.QueueBind("outbox", "", "xforward", false, nil),
		s.monitor.ExchangeDeclare("xspare", "fanout", true, false, false, false, nil),
		s.monitor.ExchangeBind("xspare", "#", "relay", false, nil))
	s.users[0].do(func(ch *amqp.Channel) error {
		return errorOf(ch.QueueDeclare("qcopies", true, false, false, false, nil))
	})
	adminCall(s.T, s.n, "PUT", "/api/parameters/shovel/%2F/forward",
		`{"value":{"src-uri":"amqp://","src-queue":"outbox","dest-uri":"amqp://","dest-queue":"qcopies"}}`, 201)
}

// lastCopy is the type of the message that the monitoring user sends last through the shovel, so
// that the reader knows when to stop.
const lastCopy = "the last copy"

// steer has an ordinary user try to route the broker's reports into the administrator's shovel, and
// read the shovel's output up to an end marker.
func (s *flowSearch) steer(u *flowUser) {
	u.do(func(ch *amqp.Channel) error { return ch.ExchangeBind("xforward", "#", "relay", false, nil) })
	u.http("PUT", "policies/%2F/spare", `{"pattern":"^xspare$","definition":{"alternate-exchange":"xforward"}}`)
	s.provoke()
	succeeds(s.T, s.monitor.Publish("xforward", "", false, false, amqp.Publishing{Type: lastCopy}))
	_, ch := nodetest.ChannelAs(s.T, s.n, "local")
	copies, err := ch.Consume("qcopies", "", true, false, false, false, nil)
	succeeds(s.T, err)
	for d := nextDelivery(s.T, copies); d.Type != lastCopy; d = nextDelivery(s.T, copies) {
		s.received("the administrator's shovel", textOf(d))
	}
}

func pickOne[T any](r *rand.Rand, lists ...[]T) T {
	list := lists[r.IntN(len(lists))]
	return list[r.IntN(len(list))]
}

func (s *flowSearch) queue() string { return pickOne(s.r, flowQueues, s.reportQueues) }
func (s *flowSearch) exchange() string {
	return pickOne(s.r, flowExchanges, flowExchanges, s.own, []string{""})
}

// provoke makes the broker publish to its event, log and firehose exchanges, and waits for those
// messages.
func (s *flowSearch) provoke() {
	s.n.log.Warn("probe")
	_, err := s.monitor.QueueDeclare("probe", false, false, !s.fragmented, false, nil)
	succeeds(s.T, err, s.monitor.Publish("", "probe", false, false, amqp.Publishing{}))
	succeeds(s.T, errorOf(s.monitor.QueueDelete("probe", false, false, false)))
	ctx, cancel := context.WithTimeout(s.Context(), timeout)
	defer cancel()
	s.n.reports.Flush(ctx)
}

// received checks that a message which a user has read contains no event, log line or firehose
// message that the user may not see.
func (s *flowSearch) received(way, text string) {
	for _, exchange := range s.secret {
		if strings.Contains(text, reportMarks[exchange]) {
			s.Fatalf("%s has shown a user a report of %s: %.300s", way, exchange, text)
		}
	}
	if strings.Contains(text, forged) {
		s.counts["messages of users that users read"]++
	}
}

// heard checks that a message in a queue of reports comes from the broker.
func (s *flowSearch) heard(exchange string, d amqp.Delivery) {
	text, sources := textOf(d), []string{exchange}
	if exchange == relayed {
		sources = s.own // users may bind the public ones to that exchange
	}
	if d.Type != lastCopy && !slices.ContainsFunc(sources, func(source string) bool {
		return strings.Contains(text, reportMarks[source])
	}) {
		s.Fatalf("a report queue of %s got a message that is no report of it: %.300s", exchange, text)
	}
	s.counts["reports of "+exchange]++
}

func textOf(d amqp.Delivery) string { return fmt.Sprint(d.Exchange, d.Headers, string(d.Body)) }

// sweep sends reports and messages over every route that the users' random actions have built, and
// has a user read all queues.
func (s *flowSearch) sweep() {
	u, own := pickOne(s.r, s.users), pickOne(s.r, flowQueues)
	u.bind(own, pickOne(s.r, s.own, []string{core.ExchangeTrace}))
	u.bind(pickOne(s.r, s.reportQueues), pickOne(s.r, flowExchanges))
	for _, name := range flowQueues {
		u.publish("", name, nil)
	}
	u.move(pickOne(s.r, flowQueues), pickOne(s.r, s.reportQueues))
	u.move(pickOne(s.r, s.reportQueues), pickOne(s.r, flowQueues))
	for _, name := range flowExchanges {
		u.publish(name, "any", amqp.Table{"x-delay": s.r.IntN(2)})
	}
	s.inspect()
	s.provoke()
	for _, queue := range append(slices.Clone(flowQueues), pickOne(s.r, s.reportQueues, []string{"heard.behind"})) {
		u.get(queue, 10)
	}
}

// inspect has the monitoring user check the messages in its queues without a consumer, and leave
// them there.
func (s *flowSearch) inspect() {
	for i, exchange := range s.own {
		if slices.Contains(s.secret, exchange) {
			s.view(fmt.Sprint("heard.kept", i), exchange)
		}
	}
	if !s.fragmented {
		s.view("heard.behind", relayed)
	}
}

func (s *flowSearch) view(queue, exchange string) {
	status, text := request(s.T, s.n, "monitor:secret", "GET", "/api/queues/%2F/"+queue+"/messages?count=100", "")
	var peeked struct{ Messages []json.RawMessage }
	if status != 200 || json.Unmarshal([]byte(text), &peeked) != nil {
		s.Fatalf("the monitor cannot view its queue: %d %s", status, text)
	}
	for _, m := range peeked.Messages {
		s.heard(exchange, amqp.Delivery{Body: m})
	}
}

// drain checks every delivery that one of the monitoring user's consumers has got.
func (s *flowSearch) drain(queue, exchange string) {
	const last = "last"
	s.heard(exchange, nextDelivery(s.T, s.live[exchange])) // there is at least one
	succeeds(s.T, s.monitor.Publish("", queue, false, false, amqp.Publishing{Type: last}))
	for d := nextDelivery(s.T, s.live[exchange]); d.Type != last; d = nextDelivery(s.T, s.live[exchange]) {
		s.heard(exchange, d)
	}
}

// finish checks all messages that the monitoring user's queues have received, and that messages
// have flowed at all.
func (s *flowSearch) finish() {
	local := s.users[0]
	s.shovelOnce(local)
	s.sweep()
	for _, name := range []string{"p0", "p1"} { // these policies may keep reports out of the report queues
		request(s.T, s.n, "guest:guest", "DELETE", "/api/policies/%2F/"+name, "")
		request(s.T, s.n, "guest:guest", "DELETE", "/api/operator-policies/%2F/"+name, "")
	}
	s.steer(pickOne(s.r, s.users))
	for i, exchange := range s.own {
		s.drain(fmt.Sprint("heard.live", i), exchange)
	}
	if !s.fragmented {
		s.drain("heard.tap", relayed)
	}
	s.Log(s.counts)
	for _, name := range []string{"messages of users that users read", "accepted", "refused", "stored routes"} {
		if s.counts[name] == 0 {
			s.Errorf("the search had no %s", name)
		}
	}
}

// shovelOnce waits until a new shovel has moved a message. By then the earlier bridges have begun.
func (s *flowSearch) shovelOnce(u *flowUser) {
	u.do(func(ch *amqp.Channel) error { return errorOf(ch.QueueDeclare("qfrom", true, false, false, false, nil)) })
	u.http("PUT", "parameters/shovel/%2F/last",
		`{"value":{"src-uri":"amqp://","src-queue":"qfrom","dest-uri":"amqp://","dest-queue":"qto"}}`)
	u.publish("", "qfrom", nil)
	eventually(s.T, "a user's shovel moves a message", func() bool { return u.get("qto", 1) > 0 })
}

func TestAUserWhoLosesTheTagLosesTheReports(t *testing.T) {
	t.Parallel()
	replica, proxy := withProxy(t, settings(t, 1))
	t.Run("at a replica", func(t *testing.T) { losesTheTag(t, replica) })
	adminCall(t, proxy, "DELETE", "/api/global-parameters/oauth2", "", 204)
	adminCall(t, proxy, "DELETE", "/api/users/local", "", 204)
	t.Run("at a proxy", func(t *testing.T) { losesTheTag(t, proxy) })
}

func losesTheTag(t *testing.T, n *Node) {
	newUser(t, n, "local", ".*", ".*", ".*")
	setTags(t, n, "local", "monitoring")
	issue := admitTokens(t, n)
	rights := []string{"configure:*/*", "write:*/*/*", "read:*/*/*"}
	for _, user := range []struct {
		name, password string
		demote         func(*amqp.Connection)
	}{
		{"local", "secret", func(*amqp.Connection) { setTags(t, n, "local", "management") }},
		{"token", issue("token", append(rights, "tag:monitoring")...), func(c *amqp.Connection) {
			succeeds(t, c.UpdateSecret(issue("token", rights...), ""))
		}},
	} {
		c, err := dialAs(n, user.name, user.password)
		succeeds(t, err)
		defer c.Close()
		other := channelOf(t, c)
		closed := listenTo(t, c, core.ExchangeEvent, "#").NotifyClose(make(chan *amqp.Error, 1))
		user.demote(c)
		select {
		case err := <-closed:
			wantError(t, err, "403", "monitoring tag")
		case <-time.After(timeout):
			t.Fatalf("the consumer of user %s goes on", user.name)
		}
		_, _, err = other.Get("reports", true)
		wantError(t, err, "403", "monitoring tag")
	}
	if status, text := request(t, n, "local:secret", "GET", "/api/queues/%2F/reports/messages", ""); status != 403 {
		t.Errorf("viewing the messages: %d %s", status, text)
	}
}

func TestEveryEntranceRefusesARouteIntoAnExchangeOfAnnouncementsOnly(t *testing.T) {
	t.Parallel()
	n := start(t, settings(t, 1))
	ready(t, n)
	c := dial(t, n)
	for exchange := range reportMarks {
		refused := core.Builtin(exchange).Announces()
		if refused {
			wantError(t, channelOf(t, c).ExchangeBind(exchange, "#", "amq.fanout", false, nil), "403", "only the broker")
		}
		queue := fmt.Sprintf(`{"queues":[{"vhost":"/","name":"q","durable":true,"arguments":{"x-dead-letter-exchange":%q}}]}`, exchange)
		for path, body := range map[string]string{
			"PUT queues/%2F/q":            `{"arguments":{"x-dead-letter-exchange":"NAME"}}`,
			"PUT exchanges/%2F/x":         `{"type":"direct","arguments":{"alternate-exchange":"NAME"}}`,
			"PUT policies/%2F/p":          `{"pattern":".*","definition":{"dead-letter-exchange":"NAME"}}`,
			"PUT operator-policies/%2F/p": `{"pattern":".*","definition":{"alternate-exchange":"NAME"}}`,
			"POST definitions":            queue,
		} {
			method, path, _ := strings.Cut(path, " ")
			status, text := request(t, n, "guest:guest", method, "/api/"+path, strings.Replace(body, "NAME", exchange, 1))
			if (status/100 != 2) != refused || strings.Contains(text, "only the broker") != refused {
				t.Errorf("%s %s for %s: %d %s", method, path, exchange, status, text)
			}
			request(t, n, "guest:guest", "DELETE", "/api/queues/%2F/q", "")
			request(t, n, "guest:guest", "DELETE", "/api/exchanges/%2F/x", "")
		}
	}
}
