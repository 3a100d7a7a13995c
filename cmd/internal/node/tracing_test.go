package node

import (
	"bytes"
	"context"
	"fmt"
	"net/http"
	"reflect"
	"slices"
	"strings"
	"testing"

	amqp10 "github.com/Azure/go-amqp"
	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/cmd/internal/config"
	"github.com/understudy-mq/understudy/internal/spans"
)

// The ids of the trace and of the parent span that the tests' publishers send.
const (
	publishersTrace  = "0af7651916cd43dd8448eb211c80319c"
	publishersSpan   = "b7ad6b7169203331"
	publishersParent = "00-" + publishersTrace + "-" + publishersSpan + "-01"
)

// traced is a node that sends spans to a receiver, and a client's channel.
type traced struct {
	*testing.T
	n  *Node
	r  *spans.Receiver
	ch *amqp.Channel
}

func startTraced(t *testing.T, change func(*config.Config)) *traced {
	t.Helper()
	t.Setenv("OTEL_BSP_SCHEDULE_DELAY", "20")
	r, err := spans.Listen("127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = r.Close() })
	c := settings(t, 1)
	c.OTLPEndpoint = r.URL()
	if change != nil {
		change(&c)
	}
	x := &traced{T: t, n: start(t, c), r: r}
	ready(t, x.n)
	if x.ch, err = dial(t, x.n).Channel(); err != nil {
		t.Fatal(err)
	}
	if err := x.ch.Confirm(false); err != nil {
		t.Fatal(err)
	}
	return x
}

func TestAProxyTracesItsClientsMessagesByPolicy(t *testing.T) {
	x := startTraced(t, nil)
	c := settings(t, 2)
	c.OTLPEndpoint = x.r.URL()
	adminCall(t, x.n, "PUT", "/api/policies/%2F/p", `{"pattern":"^q$","apply-to":"queues","definition":{"trace":1}}`, 201)
	x.ch = confirming(t, joinWithSettings(t, x.n, c))
	x.publish("", "q", amqp.Publishing{Headers: amqp.Table{}})
	succeeds(t, x.get("q").Ack(false))
	x.await("publish q", "deliver q", "ack q")
}

func (x *traced) queue(name string, args amqp.Table) {
	x.Helper()
	if _, err := x.ch.QueueDeclare(name, true, false, false, false, args); err != nil {
		x.Fatal(err)
	}
}

// publish publishes a message of the publishers' trace and waits for its confirm.
func (x *traced) publish(exchange, key string, p amqp.Publishing) {
	x.Helper()
	if p.Headers == nil {
		p.Headers = amqp.Table{"traceparent": publishersParent}
	}
	confirm, err := x.ch.PublishWithDeferredConfirm(exchange, key, true, false, p)
	if err != nil {
		x.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	if ok, err := confirm.WaitContext(ctx); err != nil || !ok {
		x.Fatalf("confirm %v, %v", ok, err)
	}
}

func (x *traced) get(queue string) amqp.Delivery {
	x.Helper()
	d, ok, err := x.ch.Get(queue, false)
	if err != nil || !ok {
		x.Fatalf("get from %s: %v, %v", queue, ok, err)
	}
	return d
}

// await waits for one span for each of the names, which may repeat, and returns the spans.
func (x *traced) await(names ...string) []*spans.Span {
	x.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	var found []*spans.Span
	all, err := x.r.Await(ctx, func(all []spans.Span) bool {
		found = found[:0]
		for _, name := range names {
			for i := range all {
				if all[i].Name == name && !slices.Contains(found, &all[i]) {
					found = append(found, &all[i])
					break
				}
			}
		}
		return len(found) == len(names)
	})
	if err != nil {
		x.Fatalf("no spans %v among %s", names, namesOf(all))
	}
	return found
}

func namesOf(all []spans.Span) string {
	var names []string
	for _, s := range all {
		names = append(names, s.Name)
	}
	return strings.Join(names, ", ")
}

func TestAMessagesSpansAreInItsPublishersTrace(t *testing.T) {
	x := startTraced(t, nil)
	x.queue("orders", nil)
	x.publish("", "orders", amqp.Publishing{MessageId: "m1", Body: []byte("body")})
	d := x.get("orders")
	if err := d.Ack(false); err != nil {
		t.Fatal(err)
	}
	all := x.await("publish orders", "deliver orders", "ack orders")
	parent := publishersSpan
	for _, s := range all {
		if s.Trace != publishersTrace || s.Parent != parent || s.Error != "" || s.End.Before(s.Start) {
			t.Errorf("%+v, want trace %s and parent %s", s, publishersTrace, parent)
		}
		parent = s.ID
		for key, want := range map[string]any{
			"messaging.system":           "rabbitmq",
			"messaging.destination.name": "orders",
			"understudy.vhost":           "/",
			"understudy.node":            int64(1),
		} {
			if s.Attributes[key] != want {
				t.Errorf("%s: %s is %v, want %v", s.Name, key, s.Attributes[key], want)
			}
		}
		if s.Resource["service.name"] != "understudy" {
			t.Errorf("the service is %v", s.Resource)
		}
	}
	publish, deliver := all[0], all[1]
	if publish.Kind != "consumer" || deliver.Kind != "producer" || publish.Text("messaging.message.id") != "m1" ||
		deliver.Text("messaging.message.id") != "m1" ||
		publish.Text("messaging.message.body.size") != "4" || deliver.Text("network.peer.address") != "127.0.0.1" ||
		deliver.Text("understudy.attempt") != "1" {
		t.Errorf("publish is %+v\ndeliver is %+v", publish, deliver)
	}
	if logged, committed := publish.Events["logged"], publish.Events["committed"]; logged.Before(publish.Start) ||
		committed.Before(logged) || publish.End.Before(committed) {
		t.Errorf("publish from %v to %v was logged at %v and committed at %v", publish.Start, publish.End, logged, committed)
	}
}

func TestTracingLeavesADeliveredMessageUnchanged(t *testing.T) {
	x := startTraced(t, func(c *config.Config) { c.Trace = "1" })
	x.queue("q", amqp.Table{"x-queue-type": "quorum"}) // a quorum queue counts failed deliveries
	for _, p := range []amqp.Publishing{
		{
			Body:        []byte("all"),
			MessageId:   "m",
			ContentType: "text/plain",
			Headers:     amqp.Table{"traceparent": publishersParent, "tracestate": "a=b", "baggage": "c=d", "n": int32(1)},
		},
		{Body: []byte("headers"), Headers: amqp.Table{"a": "b"}},
		{Body: []byte("none"), Headers: amqp.Table{}},
	} {
		x.publish("", "q", p)
		d := x.get("q")
		got := amqp.Publishing{Body: d.Body, MessageId: d.MessageId, ContentType: d.ContentType, Headers: d.Headers}
		if len(got.Headers) == 0 {
			got.Headers = amqp.Table{}
		}
		if !reflect.DeepEqual(got, p) {
			t.Errorf("%+v came as %+v", p, got)
		}
	}
	x.await("deliver q", "deliver q", "deliver q") // every delivery has its own span
}

func TestAnInvalidTraceContextIsHarmless(t *testing.T) {
	x := startTraced(t, nil)
	x.queue("q", nil)
	for i, text := range []string{"", "00", strings.ToUpper(publishersParent),
		publishersParent + "0", publishersParent[1:], "ff" + publishersParent[2:],
		"00-00000000000000000000000000000000-" + publishersSpan + "-01", "00-" + publishersTrace + "-0000000000000000-01",
		strings.Repeat("0", 200), "00-" + publishersTrace} {
		x.publish("", "q", amqp.Publishing{Headers: amqp.Table{"traceparent": text}, Body: fmt.Append(nil, i)})
		if d := x.get("q"); d.Headers["traceparent"] != text || string(d.Body) != fmt.Sprint(i) {
			t.Errorf("%q came with %v", text, d.Headers)
		}
	}
	if _, text := ask(t, x.n, "/metrics"); !strings.Contains(text, "\nunderstudy_trace_malformed_total 10\n") {
		t.Error("the counter does not say 10")
	}
	x.publish("", "q", amqp.Publishing{})
	x.await("publish q")
	if all := x.r.Spans(); len(all) != 1 {
		t.Errorf("a trace was joined or begun: %s", namesOf(all))
	}
}

func TestAnUnsampledMessageHasNoSpan(t *testing.T) {
	x := startTraced(t, func(c *config.Config) { c.Trace = "1" })
	x.queue("q", nil)
	x.publish("", "q", amqp.Publishing{Headers: amqp.Table{"traceparent": strings.TrimSuffix(publishersParent, "1") + "0"}})
	if err := x.get("q").Ack(false); err != nil {
		t.Fatal(err)
	}
	x.publish("", "q", amqp.Publishing{MessageId: "sampled"})
	if s := x.await("publish q")[0]; s.Text("messaging.message.id") != "sampled" {
		t.Errorf("%+v", s)
	}
}

func TestAFanOutHasOnePublishSpan(t *testing.T) {
	x := startTraced(t, nil)
	for _, q := range []string{"a", "b", "c"} {
		x.queue(q, nil)
		if err := x.ch.QueueBind(q, "", "amq.fanout", false, nil); err != nil {
			t.Fatal(err)
		}
	}
	x.publish("amq.fanout", "", amqp.Publishing{})
	for _, q := range []string{"a", "b", "c"} {
		x.get(q)
	}
	all := x.await("publish amq.fanout", "deliver a", "deliver b", "deliver c")
	if all[0].Text("understudy.queues") != "3" {
		t.Errorf("publish is %+v", all[0])
	}
	for _, s := range all[1:] {
		if s.Parent != all[0].ID {
			t.Errorf("%s has the parent %s, want %s", s.Name, s.Parent, all[0].ID)
		}
	}
	if n := len(x.r.Spans()); n != 4 {
		t.Errorf("there are %d spans", n)
	}
}

func TestTheSpanOfAReturnedMessageHasAnError(t *testing.T) {
	x := startTraced(t, nil)
	returned := x.ch.NotifyReturn(make(chan amqp.Return, 1))
	x.publish("", "nowhere", amqp.Publishing{Body: []byte("back")})
	if r := <-returned; string(r.Body) != "back" || r.ReplyCode != amqp.NoRoute {
		t.Errorf("returned %+v", r)
	}
	if s := x.await("publish nowhere")[0]; s.Error != "no-route" ||
		s.Text("error.type") != "no-route" || s.Text("understudy.queues") != "0" {
		t.Errorf("%+v", s)
	}
}

func TestADeadLetterStaysInItsTrace(t *testing.T) {
	x := startTraced(t, nil)
	x.queue("dead", nil)
	x.queue("q", amqp.Table{"x-dead-letter-exchange": "", "x-dead-letter-routing-key": "dead"})
	var deaths [2]any
	for i, p := range []amqp.Publishing{{Headers: amqp.Table{}}, {}} {
		x.publish("", "q", p)
		if err := x.get("q").Reject(false); err != nil {
			t.Fatal(err)
		}
		var d amqp.Delivery
		eventually(t, "the dead letter", func() (ok bool) {
			d, ok, _ = x.ch.Get("dead", false)
			return ok
		})
		death := d.Headers["x-death"].([]any)[0].(amqp.Table)
		delete(death, "time")
		deaths[i] = []any{death, d.Exchange, d.RoutingKey}
	}
	if !reflect.DeepEqual(deaths[0], deaths[1]) {
		t.Errorf("x-death and way of a traced message are %v, of another one %v", deaths[1], deaths[0])
	}
	all := x.await("publish q", "deliver q", "reject q", "dead-letter q", "deliver dead")
	for i, parent := range []string{publishersSpan, all[0].ID, all[1].ID, all[1].ID, all[3].ID} {
		if s := all[i]; s.Parent != parent || s.Trace != publishersTrace {
			t.Errorf("%s has the parent %s, want %s", s.Name, s.Parent, parent)
		}
	}
}

func TestAMultipleAckHasOneSpanForEachTracedMessage(t *testing.T) {
	x := startTraced(t, nil)
	x.queue("q", nil)
	var last amqp.Delivery
	for i := range 100 {
		p := amqp.Publishing{Headers: amqp.Table{}}
		if i%10 == 0 {
			p.Headers["traceparent"] = publishersParent
		}
		x.publish("", "q", p)
		last = x.get("q")
	}
	if err := last.Ack(true); err != nil {
		t.Fatal(err)
	}
	all := x.await(slices.Repeat([]string{"ack q"}, 10)...)
	for _, s := range all {
		if s.Attributes["understudy.multiple"] != true {
			t.Errorf("%+v", s)
		}
	}
	x.publish("", "q", amqp.Publishing{MessageId: "behind"})
	x.await(slices.Repeat([]string{"publish q"}, 11)...)
	if n := strings.Count(namesOf(x.r.Spans()), "ack q"); n != 10 {
		t.Errorf("%d acks", n)
	}
}

func TestTheSpanOfARedeliveryLinksToThePreviousAttempt(t *testing.T) {
	x := startTraced(t, nil)
	x.queue("q", nil)
	x.publish("", "q", amqp.Publishing{})
	if err := x.get("q").Nack(false, true); err != nil {
		t.Fatal(err)
	}
	x.get("q")
	all := x.await("deliver q", "deliver q", "requeue q")
	if first, second := all[0], all[1]; !slices.Equal(second.Links, []string{first.ID}) ||
		second.Text("understudy.attempt") != "2" || all[2].Parent != first.ID {
		t.Errorf("attempts are %+v\nand %+v", first, second)
	}
}

func TestConfirmsDoNotWaitForATraceCollector(t *testing.T) {
	for name, fault := range map[string]http.HandlerFunc{
		"hangs":   func(_ http.ResponseWriter, q *http.Request) { <-q.Context().Done() },
		"refuses": func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusServiceUnavailable) },
	} {
		t.Run(name, func(t *testing.T) {
			x := startTraced(t, nil)
			x.queue("q", nil)
			x.r.Fail(fault)
			for range 100 {
				x.publish("", "q", amqp.Publishing{})
			}
			x.r.Fail(nil)
			x.await("publish q")
		})
	}
}

func TestTheLastSpansArriveWhenTheNodeIsStopped(t *testing.T) {
	x := startTraced(t, func(*config.Config) { t.Setenv("OTEL_BSP_SCHEDULE_DELAY", "3600000") })
	x.queue("q", nil)
	x.publish("", "q", amqp.Publishing{MessageId: "last"})
	stop(t, x.n)
	if all := x.r.Spans(); !slices.ContainsFunc(all, func(s spans.Span) bool { return s.Name == "publish q" }) {
		t.Errorf("once the node has stopped there are %s", namesOf(all))
	}
}

func TestSpansContainNoPrivateData(t *testing.T) {
	x := startTraced(t, nil)
	newUser(t, x.n, "mark-user", ".*", ".*", ".*")
	c, err := amqp.DialConfig("amqp://mark-user:secret@"+address(x.n, "amqp")+"/", amqp.Config{
		Properties: amqp.Table{"session": "mark-session", "connection_name": "mark-name"},
	})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if x.ch, err = c.Channel(); err != nil {
		t.Fatal(err)
	}
	if err := x.ch.Confirm(false); err != nil {
		t.Fatal(err)
	}
	x.queue("q", nil)
	x.publish("", "q", amqp.Publishing{Body: []byte("mark-body"), UserId: "mark-user", CorrelationId: "mark-correlation",
		Headers: amqp.Table{"traceparent": publishersParent, "authorization": "mark-header", "baggage": "mark=baggage"}})
	if err := x.get("q").Ack(false); err != nil {
		t.Fatal(err)
	}
	x.await("publish q", "deliver q", "ack q")
	for _, b := range x.r.Raw() {
		if i := bytes.Index(b, []byte("mark")); i >= 0 {
			t.Errorf("the collector got %q", b[i:min(len(b), i+20)])
		}
		if bytes.Contains(b, []byte("secret")) {
			t.Error("the collector got a password")
		}
	}
}

func TestAMessageWithoutAContextGetsThatOfItsDeliveryOnRequest(t *testing.T) {
	x := startTraced(t, func(c *config.Config) { c.Trace, c.TraceInject = "1", true })
	x.queue("q", nil)
	x.publish("", "q", amqp.Publishing{Headers: amqp.Table{"a": "b"}})
	x.publish("", "q", amqp.Publishing{})
	d := x.get("q")
	s := x.await("deliver q")[0]
	if want := "00-" + s.Trace + "-" + s.ID + "-01"; d.Headers["traceparent"] != want || d.Headers["a"] != "b" {
		t.Errorf("its headers are %v, want the context %s", d.Headers, want)
	}
	if d := x.get("q"); d.Headers["traceparent"] != publishersParent {
		t.Errorf("the publisher's context has become %v", d.Headers)
	}
}

func TestAPolicySelectsTheTracedMessages(t *testing.T) {
	x := startTraced(t, func(c *config.Config) { c.Trace = "1" })
	x.queue("loud", nil)
	x.queue("quiet", nil)
	adminCall(t, x.n, "PUT", "/api/policies/%2F/p", `{"pattern":"^quiet$","apply-to":"queues","definition":{"trace":"off"}}`, 201)
	adminCall(t, x.n, "PUT", "/api/policies/%2F/wrong", `{"pattern":"^quiet$","apply-to":"queues","definition":{"trace":"loudly"}}`, 400)
	eventually(t, "the policy counts", func() bool {
		before := len(x.r.Spans())
		x.publish("", "quiet", amqp.Publishing{MessageId: "quiet"})
		x.publish("", "loud", amqp.Publishing{})
		x.await(slices.Repeat([]string{"publish loud"}, 1+strings.Count(namesOf(x.r.Spans()[:before]), "publish loud"))...)
		return !strings.Contains(namesOf(x.r.Spans()[before:]), "publish quiet")
	})
}

func TestAMessageThatAnExchangeHoldsBackStaysInItsTrace(t *testing.T) {
	x := startTraced(t, nil)
	x.queue("q", nil)
	if err := x.ch.ExchangeDeclare("late", "x-delayed-message", true, false, false,
		false, amqp.Table{"x-delayed-type": "fanout"}); err != nil {
		t.Fatal(err)
	}
	if err := x.ch.QueueBind("q", "", "late", false, nil); err != nil {
		t.Fatal(err)
	}
	x.publish("late", "", amqp.Publishing{Headers: amqp.Table{"traceparent": publishersParent, "x-delay": int32(50)}})
	eventually(t, "the message", func() bool {
		_, ok, _ := x.ch.Get("q", true)
		return ok
	})
	all := x.await("publish late", "deliver q")
	if all[1].Parent != all[0].ID {
		t.Errorf("the parent of deliver is %s, want %s", all[1].Parent, all[0].ID)
	}
}

// An AMQP 1.0 message carries the publisher's trace context in its application properties, and the
// broker's in its annotations.
func TestAMQP10MessagesCarryTraceContexts(t *testing.T) {
	x := startTraced(t, func(c *config.Config) { c.Trace, c.TraceInject = "1", true })
	ctx, cancel := context.WithTimeout(t.Context(), timeout)
	defer cancel()
	c, err := amqp10.Dial(ctx, "amqp://guest:guest@"+address(x.n, "amqp"), nil)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	s, err := c.NewSession(ctx, nil)
	if err != nil {
		t.Fatal(err)
	}
	sender, err := s.NewSender(ctx, "ten", nil)
	if err != nil {
		t.Fatal(err)
	}
	receiver, err := s.NewReceiver(ctx, "ten", nil)
	if err != nil {
		t.Fatal(err)
	}
	exchange := func(properties map[string]any) *amqp10.Message {
		t.Helper()
		if err := sender.Send(ctx, &amqp10.Message{Data: [][]byte{[]byte("ten")}, ApplicationProperties: properties}, nil); err != nil {
			t.Fatal(err)
		}
		m, err := receiver.Receive(ctx, nil)
		if err == nil {
			err = receiver.AcceptMessage(ctx, m)
		}
		if err != nil {
			t.Fatal(err)
		}
		if !reflect.DeepEqual(m.ApplicationProperties, properties) {
			t.Errorf("%v came as %v", properties, m.ApplicationProperties)
		}
		return m
	}
	m := exchange(map[string]any{"traceparent": publishersParent})
	all := x.await("publish ten", "deliver ten", "ack ten")
	if all[0].Parent != publishersSpan || all[1].Parent != all[0].ID || all[2].Parent != all[1].ID || m.Annotations["traceparent"] != nil {
		t.Errorf("%s\nannotations %v", spans.Tree(x.r.Spans()), m.Annotations)
	}
	m = exchange(map[string]any{"a": "b"})
	second := x.await("deliver ten", "deliver ten")[1]
	if want := "00-" + second.Trace + "-" + second.ID + "-01"; m.Annotations["traceparent"] != want {
		t.Errorf("its annotations are %v, want the context %s", m.Annotations, want)
	}
}
