package upgrade

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/interop/internal/harness"
)

// decade is the longest delay that the broker takes, in milliseconds.
const decade = int64(10 * 365 * 24 * time.Hour / time.Millisecond)

// settings are sent to the primary's HTTP API in this order. An entry without a body is a DELETE.
var settings = []struct{ path, body string }{
	{"vhosts/second", `{"description":"the second","tags":"one,two","default_queue_type":"quorum"}`},
	{"vhosts/gone", `{}`},
	{"vhosts/gone", ``},
	{"permissions/second/guest", `{"configure":".*","write":".*","read":".*"}`},
	{"vhost-limits/second/max-queues", `{"value":100}`},
	{"users/clerk", `{"password":"secret","tags":"management"}`},
	{"permissions/%2F/clerk", `{"configure":"^desk","write":".*","read":".*"}`},
	{"topic-permissions/%2F/clerk", `{"exchange":"topics","write":"^a","read":".*"}`},
	{"user-limits/clerk/max-connections", `{"value":50}`},
	{"policies/%2F/letters", `{"pattern":"^(short|picky)$","definition":{"dead-letter-exchange":"","dead-letter-routing-key":"letters"},"priority":2,"apply-to":"queues"}`},
	{"policies/%2F/billing", `{"pattern":"^billing-","definition":{"session":"connection-name","session-expiry":86400},"apply-to":"connections"}`},
	{"operator-policies/second/bound", `{"pattern":".*","definition":{"max-length":1000},"apply-to":"queues"}`},
}

// exchanges of the first vhost: name, type, arguments.
var exchanges = []struct {
	name, kind string
	arguments  amqp.Table
}{
	{"spare", "fanout", nil},
	{"topics", "topic", amqp.Table{"alternate-exchange": "spare"}},
	{"marks", "headers", nil},
	{"shares", "x-consistent-hash", nil},
	{"later", "x-delayed-message", amqp.Table{"x-delayed-type": "direct"}},
}

// queues of the first vhost.
var queues = map[string]amqp.Table{
	"plain": nil, "big": nil, "other": nil, "stray": nil, "letters": nil, "late": nil, "batch": nil, "once": nil, "spent": nil,
	"urgent": {"x-max-priority": int64(5)},
	"aged":   {"x-message-ttl": int64(1), "x-dead-letter-exchange": "", "x-dead-letter-routing-key": "letters"},
	"short":  {"x-max-length": int64(1)},
	"picky":  {"x-single-active-consumer": true},
	"limited": {
		"x-queue-type":              "quorum",
		"x-delivery-limit":          int64(0),
		"x-dead-letter-exchange":    "topics",
		"x-dead-letter-routing-key": "a.dead",
	},
	"again": {"x-delayed-retry-type": "all", "x-delayed-retry-min": decade},
}

// bindings of the first vhost: exchange, key, queue, arguments.
var bindings = []struct {
	exchange, key, queue string
	arguments            amqp.Table
}{
	{"topics", "a.#", "letters", nil}, {"topics", "*.b", "other", nil}, {"spare", "", "stray", nil}, {"later", "late", "late", nil},
	{"marks", "", "other", amqp.Table{"x-match": "any", "colour": "blue"}}, {"shares", "1", "plain", nil}, {"shares", "2", "other", nil},
}

// furnish creates every kind of state that a data directory can hold. It returns the connections
// that must stay open until the directory is archived.
func (r Release) furnish(t testing.TB, n *harness.Node) (open []*amqp.Connection, err error) {
	ctx := t.Context()
	for _, s := range settings {
		if s.body == "" {
			_, err = n.Do(ctx, "DELETE", "/api/"+s.path, nil)
		} else {
			err = n.Put(ctx, "/api/"+s.path, s.body)
		}
		if err != nil {
			return nil, err
		}
	}
	conn, err := amqp.Dial(n.URL())
	if err != nil {
		return nil, err
	}
	open = append(open, conn)
	for _, step := range []func(*amqp.Channel) error{r.declare, fill, deadLetterMessages, transact, hold} {
		ch, err := conn.Channel()
		if err == nil {
			err = step(ch)
		}
		if err != nil {
			return open, err
		}
	}
	for _, s := range sessions {
		if open, err = s.leave(n.URL(), open); err != nil {
			return open, err
		}
	}
	if r.hasStreams() {
		err = addStreamAndShovel(ctx, n, conn)
	}
	if err != nil || !r.hasLevel3() {
		return open, err
	}
	external, err := addExternalUsers(ctx, n)
	if open = append(open, external...); err != nil {
		return open, err
	}
	if err := addLevel3(ctx, n); err != nil || !r.hasLevel4() {
		return open, err
	}
	return open, r.addVhosts(t, n)
}

func (r Release) declare(ch *amqp.Channel) error {
	for _, x := range exchanges {
		if err := ch.ExchangeDeclare(x.name, x.kind, true, false, false, false, x.arguments); err != nil {
			return err
		}
	}
	for _, name := range slices.Sorted(maps.Keys(queues)) {
		arguments := maps.Clone(queues[name])
		if name == "again" && r.hasStreams() { // from feature level 2 on, only quorum queues delay retries
			arguments["x-queue-type"] = "quorum"
		}
		if _, err := ch.QueueDeclare(name, true, false, false, false, arguments); err != nil {
			return err
		}
	}
	for _, b := range bindings {
		if err := ch.QueueBind(b.queue, b.key, b.exchange, false, b.arguments); err != nil {
			return err
		}
	}
	return ch.ExchangeBind("spare", "c.#", "topics", false, nil)
}

// publish publishes and waits for the confirm.
func publish(ch *amqp.Channel, exchange, key string, p amqp.Publishing) error {
	if err := ch.Confirm(false); err != nil {
		return err
	}
	confirm, err := ch.PublishWithDeferredConfirm(exchange, key, false, false, p)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(context.Background(), harness.Timeout)
	defer cancel()
	if ok, err := confirm.WaitContext(ctx); err != nil || !ok {
		return fmt.Errorf("publish to exchange %q with key %q: confirmed %v, %w", exchange, key, ok, err)
	}
	return nil
}

// fill publishes messages of every kind, which stay in their queues.
func fill(ch *amqp.Channel) error {
	full := amqp.Publishing{
		Headers: amqp.Table{
			"n": int64(1),
			"s": "text",
			"t": amqp.Table{"deep": true},
			"l": []any{int32(1), "two"},
			"b": []byte{0, 255},
		},
		ContentType:     "text/plain",
		ContentEncoding: "identity",
		DeliveryMode:    2,
		CorrelationId:   "c",
		ReplyTo:         "r",
		MessageId:       "m",
		Timestamp:       time.Unix(1_700_000_000, 0),
		Type:            "t",
		UserId:          "guest",
		AppId:           "a",
		Expiration:      fmt.Sprint(decade),
		Body:            []byte("all properties"),
	}
	big := []byte(strings.Repeat("over a mebibyte, in fragments; ", 80_000))
	for _, m := range []struct {
		exchange, key string
		p             amqp.Publishing
	}{
		{"", "plain", full},
		{"", "plain", amqp.Publishing{}},
		{"", "big", amqp.Publishing{Body: big}},
		{"", "big", amqp.Publishing{Body: []byte("behind")}},
		{"topics", "a.b", amqp.Publishing{Body: []byte("to two queues")}},
		{"topics", "nowhere", amqp.Publishing{Body: []byte("astray")}},
		{"topics", "c.d", amqp.Publishing{Body: []byte("over a binding of exchanges")}},
		{"marks", "", amqp.Publishing{Headers: amqp.Table{"colour": "blue"}, Body: []byte("by its header")}},
		{"shares", "one", amqp.Publishing{Body: []byte("by the hash of one")}},
		{"shares", "two", amqp.Publishing{Body: []byte("by the hash of two")}},
		{"later", "late", amqp.Publishing{Headers: amqp.Table{"x-delay": decade}, Body: []byte("in ten years")}},
		{"later", "late", amqp.Publishing{Headers: amqp.Table{"x-delay": int64(1)}, Body: []byte("in a moment")}},
		{"", "spent", amqp.Publishing{}},
		{"", "spent", amqp.Publishing{}},
		{"", "spent", amqp.Publishing{}},
		{"", "urgent", amqp.Publishing{Priority: 0, Body: []byte("0")}},
		{"", "urgent", amqp.Publishing{Priority: 5, Body: []byte("5")}},
		{"", "urgent", amqp.Publishing{Priority: 2, Body: []byte("2")}},
		{"", "urgent", amqp.Publishing{Priority: 5, Body: []byte("5 too")}},
	} {
		if err := publish(ch, m.exchange, m.key, m.p); err != nil {
			return err
		}
	}
	return nil
}

// deadLetterMessages creates a dead letter for each reason, and a message that waits for a delayed
// retry.
func deadLetterMessages(ch *amqp.Channel) error {
	for _, queue := range []string{"aged", "short", "short", "picky", "limited", "again"} {
		if err := publish(ch, "", queue, amqp.Publishing{
			Headers: amqp.Table{"CC": []any{"plain"}},
			Body:    []byte("from " + queue),
		}); err != nil {
			return err
		}
	}
	for queue, requeue := range map[string]bool{"picky": false, "limited": true, "again": true} {
		d, ok, err := ch.Get(queue, false)
		if err != nil || !ok {
			return fmt.Errorf("get from %s: %v, %w", queue, ok, err)
		}
		if err := d.Reject(requeue); err != nil {
			return err
		}
	}
	return nil
}

// transact commits a transaction, rolls another one back, and leaves a third one open.
func transact(ch *amqp.Channel) error {
	if err := ch.Tx(); err != nil {
		return err
	}
	for _, end := range []func() error{ch.TxCommit, ch.TxRollback, func() error { return nil }} {
		for _, queue := range []string{"batch", "other"} {
			if err := ch.Publish("", queue, false, false, amqp.Publishing{Body: []byte("in a transaction")}); err != nil {
				return err
			}
		}
		if _, ok, err := ch.Get("spent", true); err != nil || !ok {
			return fmt.Errorf("get in a transaction: %v, %w", ok, err)
		}
		if err := end(); err != nil {
			return err
		}
	}
	return nil
}

// hold leaves a message unacknowledged on a connection without a session.
func hold(ch *amqp.Channel) error {
	if _, ok, err := ch.Get("big", false); err != nil || !ok {
		return fmt.Errorf("get from big: %v, %w", ok, err)
	}
	return nil
}

// furnished returns an error until the messages with a TTL have expired, and the briefly delayed
// one has arrived.
func furnished(ctx context.Context, n *harness.Node) error {
	for queue, want := range map[string]int64{"letters": 5, "late": 1} {
		q, err := n.Queue(ctx, queue)
		if err != nil {
			return err
		}
		if q.Messages != want {
			return fmt.Errorf("queue %s has %d messages of %d", queue, q.Messages, want)
		}
	}
	return nil
}
