//go:build interop

package differential

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	amqp10 "github.com/Azure/go-amqp"
	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/interop/internal/harness"
)

// missingReports are the keys, headers and types of RabbitMQ's events that Understudy lacks, as the
// row "Events" of docs/differences.md declares.
var missingReports = regexp.MustCompile(`^(vhost\.down\b|queue\.created (leader|members)\b|user\.authentication\.failure error\b|` +
	`parameter\.set value (bool|\[\]interface \{\})$)`)

// addedReports are headers that RabbitMQ has for only some events of their kind.
var addedReports = regexp.MustCompile(`^user\.authentication\.failure (port int64|error string)$`)

func TestEventsTracesAndLogLinesHaveRabbitMQsHeaders(t *testing.T) {
	t.Setenv("RABBITMQ_SERVER_START_ARGS", "-rabbit log [{exchange,[{enabled,true}]}]")
	admin, url := harness.StartRabbitMQ(t, "rabbitmq_event_exchange", "rabbitmq_federation")
	uri, err := amqp.ParseURI(url)
	if err != nil {
		t.Fatal(err)
	}
	n := harness.Start(t, harness.Options{Args: []string{"--log-exchange"}}).Node(1)
	theirReports := reportsOf(t, target{address: fmt.Sprintf("%s:%d", uri.Host, uri.Port), admin: admin})
	ourReports := reportsOf(t, target{address: n.AMQP, admin: "http://" + n.Admin})
	ours := map[string]bool{}
	theirs := map[string]bool{}
	limit := time.After(dialogueLimit)
	for over := false; !over; {
		select {
		case d := <-theirReports:
			addShapes(theirs, d)
		case d := <-ourReports:
			addShapes(ours, d)
		case <-time.After(5 * time.Second): // on a slow host, more may follow
			over = len(theirs) > 0 && len(onlyIn(theirs, ours, missingReports))+len(onlyIn(ours, theirs, addedReports)) == 0
		case <-limit:
			over = true
		}
	}
	for _, shape := range onlyIn(theirs, ours, missingReports) {
		t.Errorf("only RabbitMQ has: %s", shape)
	}
	for _, shape := range onlyIn(ours, theirs, addedReports) {
		t.Errorf("only Understudy has: %s", shape)
	}
	t.Logf("compared %d combinations of key, header and type", len(theirs))
}

// onlyIn returns the "KEY HEADER TYPE" entries of a that are neither in b nor documented
// differences.
func onlyIn(a, b map[string]bool, declared *regexp.Regexp) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(a)), func(shape string) bool { return b[shape] || declared.MatchString(shape) })
}

// addShapes adds a line "KEY HEADER TYPE" to a set for each header of a broker's event message.
func addShapes(shapes map[string]bool, d amqp.Delivery) {
	key := d.RoutingKey
	if d.Exchange == "amq.rabbitmq.log" {
		key = "log" // the brokers log different things at each level
	}
	shapes[fmt.Sprintf("%s with mode %d, type %q, timestamp %t", key, d.DeliveryMode, d.ContentType, !d.Timestamp.IsZero())] = true
	for name, value := range d.Headers {
		shapes[fmt.Sprintf("%s %s %T", key, name, value)] = true
	}
	properties, _ := d.Headers["properties"].(amqp.Table)
	for name, value := range properties {
		shapes[fmt.Sprintf("%s properties.%s %T %[3]v", key, name, value)] = true
	}
}

// reportsOf makes a broker publish event messages of every kind, and returns their deliveries.
func reportsOf(t *testing.T, b target) <-chan amqp.Delivery {
	must := func(errs ...error) {
		t.Helper()
		if err := errors.Join(errs...); err != nil {
			t.Fatal(err)
		}
	}
	c, err := amqp.Dial(b.url("guest"))
	must(err)
	t.Cleanup(func() { _ = c.Close() })
	ch, err := c.Channel()
	must(err)
	_, err = ch.QueueDeclare("reports", false, false, true, false, nil)
	must(err, ch.QueueBind("reports", "#", "amq.rabbitmq.event", false, nil), ch.QueueBind("reports", "#", "amq.rabbitmq.log", false, nil),
		ch.QueueBind("reports", "publish.#", "amq.rabbitmq.trace", false, nil),
		ch.QueueBind("reports", "deliver.q", "amq.rabbitmq.trace", false, nil))
	reports, err := ch.Consume("reports", "", true, false, false, false, nil)
	must(err)
	causeReports(t, b, must)
	return reports
}

const reportedRequests = `PUT policies/%2F/p {"pattern":"^q$","definition":{"max-length":3}}
DELETE policies/%2F/p {}
PUT operator-policies/%2F/p {"pattern":"^q$","definition":{"max-length":3}}
DELETE operator-policies/%2F/p {}
PUT vhosts/v {"description":"d","tags":"a,b"}
PUT users/u {"password":"p","tags":"management"}
PUT users/u {"password":"q","tags":"management"}
PUT permissions/v/u {"configure":".*","write":"w","read":"r"}
PUT topic-permissions/v/u {"exchange":"x","write":"w","read":"r"}
DELETE topic-permissions/v/u {}
DELETE permissions/v/u {}
PUT user-limits/u/max-channels {"value":3}
DELETE user-limits/u/max-channels {}
PUT vhost-limits/v/max-queues {"value":3}
DELETE vhost-limits/v/max-queues {}
PUT global-parameters/g {"value":{"a":1}}
DELETE global-parameters/g {}
PUT parameters/federation-upstream/v/f {"value":{"uri":"amqp://"}}
DELETE parameters/federation-upstream/v/f {}
DELETE users/u {}
DELETE vhosts/v {}`

func causeReports(t *testing.T, b target, must func(...error)) {
	call := func(request string) {
		words := strings.SplitN(request, " ", 3)
		if status, err := b.call(t.Context(), words[0], words[1], json.RawMessage(words[2])); err != nil || status/100 != 2 {
			t.Fatalf("%s: %d %v", request, status, err)
		}
	}
	call(`PUT vhosts/%2F {"tracing":true}`)
	c, err := amqp.DialConfig(b.url("guest"), amqp.Config{Properties: amqp.Table{"connection_name": "name"}})
	must(err)
	ch, err := c.Channel()
	must(err)
	_, err = ch.QueueDeclare("q", true, false, false, false, amqp.Table{"x-max-length": 5})
	must(err, ch.ExchangeDeclare("x", "topic", true, false, false, false, nil), ch.QueueBind("q", "k", "x", false, nil))
	deliveries, err := ch.Consume("q", "tag", true, false, false, false, nil)
	must(err, ch.Publish("x", "k", false, false, amqp.Publishing{
		Headers:         amqp.Table{"CC": list{"c"}, "BCC": list{"b"}},
		ContentType:     "t",
		ContentEncoding: "e",
		DeliveryMode:    2,
		Priority:        3,
		CorrelationId:   "c",
		ReplyTo:         "r",
		Expiration:      "100000",
		MessageId:       "m",
		Timestamp:       time.Unix(1700000000, 0),
		Type:            "y",
		UserId:          "guest",
		AppId:           "a",
	}))
	<-deliveries
	for request := range strings.SplitSeq(reportedRequests, "\n") {
		call(request)
	}
	_, err = ch.QueueDelete("q", false, false, false)
	must(err, ch.ExchangeDelete("x", false, false), ch.Close(), c.Close())
	ten, err := amqp10.Dial(t.Context(), b.url("guest"), nil)
	must(err)
	must(ten.Close())
	if _, err := amqp.Dial("amqp://guest:wrong@" + b.address); err == nil {
		t.Fatal("a wrong password is accepted")
	}
}
