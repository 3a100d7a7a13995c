package management_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"strconv"
	"strings"
	"testing"

	amqp10 "github.com/Azure/go-amqp"
	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/cmd/internal/node"
)

// operation is a client request in a form that can be sent through every protocol and API.
type operation struct {
	verb      string // queue, exchange, bind, delete, purge, publish, get, or filter with the pattern in name
	name      string // the queue's name, or the exchange's for the verbs exchange and publish
	source    string // the source exchange of a binding
	key       string
	arguments map[string]any // the headers of a publish
	userID    string
}

// The possible outcomes of an operation.
const (
	accepted  = "accepted"
	forbidden = "forbidden"
	refused   = "refused" // for any other reason
)

// entrance performs an operation through one protocol or API, for one user in one vhost, and
// returns whether it was accepted or how it was refused.
type entrance func(operation) string

func verdictOfStatus(status int) string {
	switch {
	case status < 300:
		return accepted
	case status == 403:
		return forbidden
	}
	return refused
}

func toJSON(t *testing.T, v any) string {
	t.Helper()
	text, err := json.Marshal(v)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func over091(t *testing.T, n *node.Node, user, password, vhost string) entrance {
	t.Helper()
	return overConnection(t, must(amqp.Dial(fmt.Sprintf("amqp://%s:%s@%s/%s", user, password, address(n, "amqp"), vhost)))(t))
}

func overConnection(t *testing.T, c *amqp.Connection) entrance {
	t.Cleanup(func() { _ = c.Close() })
	return func(o operation) string {
		ch, err := c.Channel()
		if err != nil {
			t.Fatal(err)
		}
		defer ch.Close()
		closed := ch.NotifyClose(make(chan *amqp.Error, 1))
		if err = do091(ch, o); err == nil {
			return accepted
		}
		if !errors.As(err, new(*amqp.Error)) {
			t.Fatalf("%+v: %v", o, err)
		}
		if e := <-closed; e.Code == amqp.AccessRefused {
			return forbidden
		}
		return refused
	}
}

func do091(ch *amqp.Channel, o operation) (err error) {
	switch o.verb {
	case "queue":
		_, err = ch.QueueDeclare(o.name, true, false, false, false, o.arguments)
	case "exchange":
		err = ch.ExchangeDeclare(o.name, "topic", true, false, false, false, o.arguments)
	case "bind":
		err = ch.QueueBind(o.name, o.key, o.source, false, o.arguments)
	case "delete":
		_, err = ch.QueueDelete(o.name, false, false, false)
	case "purge":
		_, err = ch.QueuePurge(o.name, false)
	case "get":
		_, _, err = ch.Get(o.name, true)
	case "publish":
		if err = ch.Publish(o.name, o.key, false, false, amqp.Publishing{Headers: o.arguments, UserId: o.userID}); err == nil {
			err = ch.Qos(0, 0, false) // a round trip, so that any refusal has arrived
		}
	}
	return err
}

// client10 is a session of AMQP 1.0 with its links to /management.
type client10 struct {
	conn      *amqp10.Conn
	t         *testing.T
	ctx       context.Context
	session   *amqp10.Session
	requests  *amqp10.Sender
	responses *amqp10.Receiver
}

func must[T any](value T, err error) func(*testing.T) T {
	return func(t *testing.T) T {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		return value
	}
}

func over10(t *testing.T, n *node.Node, user, password, vhost string) entrance {
	t.Helper()
	return dial10(t, n, user, password, vhost).do
}

func dial10(t *testing.T, n *node.Node, user, password, vhost string) *client10 {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	t.Cleanup(cancel)
	options := &amqp10.ConnOptions{HostName: "vhost:" + vhost, SASLType: amqp10.SASLTypePlain(user, password)}
	conn := must(amqp10.Dial(ctx, "amqp://"+address(n, "amqp"), options))(t)
	t.Cleanup(func() { _ = conn.Close() })
	c := &client10{t: t, ctx: ctx, conn: conn}
	c.begin()
	return c
}

// begin opens a session with a pair of management links.
func (c *client10) begin() {
	t, ctx := c.t, c.ctx
	c.session = must(c.conn.NewSession(ctx, nil))(t)
	settled := amqp10.SenderSettleModeSettled
	c.requests = must(c.session.NewSender(ctx, "/management", &amqp10.SenderOptions{Name: "pair", SettlementMode: &settled}))(t)
	c.responses = must(c.session.NewReceiver(ctx, "/management", &amqp10.ReceiverOptions{
		Name:                      "pair",
		RequestedSenderSettleMode: &settled,
		Credit:                    10,
	}))(t)
}

func (c *client10) do(o operation) string {
	queue := "/queues/" + url.PathEscape(o.name)
	switch o.verb {
	case "queue":
		return c.ask("PUT", queue, o)
	case "exchange":
		return c.ask("PUT", "/exchanges/"+url.PathEscape(o.name), o)
	case "bind":
		return c.ask("POST", "/bindings", o)
	case "delete":
		return c.ask("DELETE", queue, o)
	case "purge":
		return c.ask("DELETE", queue+"/messages", o)
	case "get":
		r, err := c.session.NewReceiver(c.ctx, queue, &amqp10.ReceiverOptions{Credit: -1})
		if err == nil {
			err = r.Close(c.ctx)
		}
		return c.verdict(err)
	}
	s, err := c.session.NewSender(c.ctx, "/exchanges/"+url.PathEscape(o.name)+"/"+url.PathEscape(o.key), nil)
	if err != nil {
		return c.verdict(err)
	}
	defer s.Close(c.ctx)
	m := &amqp10.Message{Data: [][]byte{{}}, ApplicationProperties: o.arguments}
	if o.userID != "" {
		m.Properties = &amqp10.MessageProperties{UserID: []byte(o.userID)}
	}
	return c.verdict(s.Send(c.ctx, m, nil))
}

func (c *client10) verdict(err error) string {
	var e *amqp10.Error
	switch {
	case err == nil:
		return accepted
	case !errors.As(err, &e):
		c.t.Fatal(err)
	case e.Condition == amqp10.ErrCondUnauthorizedAccess:
		return forbidden
	}
	return refused
}

func (c *client10) ask(method, path string, o operation) string {
	body := map[string]any{"type": "topic"}
	if o.verb == "bind" {
		body = map[string]any{"source": o.source, "destination_queue": o.name, "binding_key": o.key}
	}
	if o.arguments != nil {
		body["arguments"] = o.arguments
	}
	m := &amqp10.Message{Value: body, Properties: &amqp10.MessageProperties{MessageID: "id", To: &path, Subject: &method}}
	var response *amqp10.Message
	err := c.requests.Send(c.ctx, m, nil) // returns the refusal if that arrives first
	if err == nil {
		response, err = c.responses.Receive(c.ctx, nil)
	}
	if err != nil { // a missing permission ends the session, as in RabbitMQ
		c.begin()
		return c.verdict(err)
	}
	return verdictOfStatus(must(strconv.Atoi(*response.Properties.Subject))(c.t))
}

// overHTTP performs operations through the admin API. If inspect is set, it uses /route and
// /messages instead of /publish and /get.
func overHTTP(t *testing.T, n *node.Node, who, vhost string, inspect bool) entrance {
	return overAPI(t, vhost, inspect, func(method, path, body string) (int, string) { return request(t, n, who, method, path, body) })
}

// overMessageGroups lists a queue's message groups instead of getting a message. The test's queues have
// no groups. The route reports that only to a user with the read permission.
func overMessageGroups(t *testing.T, n *node.Node, who, vhost string) entrance {
	return func(o operation) string {
		status, text := request(t, n, who, "GET", "/api/queues/"+vhost+"/"+url.PathEscape(o.name)+"/message-groups", "")
		if status == 404 && strings.Contains(text, "with message groups") {
			return accepted
		}
		return verdictOfStatus(status)
	}
}

// api sends a request to a path under /api/ of /management.
func (c *client10) api(method, path string, m *amqp10.Message) (status int, body string) {
	c.t.Helper()
	m.Properties = &amqp10.MessageProperties{MessageID: "id", To: &path, Subject: &method}
	if err := c.requests.Send(c.ctx, m, nil); err != nil {
		c.t.Fatal(err)
	}
	return c.response()
}

func (c *client10) response() (status int, body string) {
	c.t.Helper()
	response := must(c.responses.Receive(c.ctx, nil))(c.t)
	body, _ = response.Value.(string)
	return must(strconv.Atoi(*response.Properties.Subject))(c.t), body
}

// overAPI10 uses the admin API through /management.
func overAPI10(t *testing.T, n *node.Node, user, password, vhost string) entrance {
	c := dial10(t, n, user, password, vhost)
	return overAPI(t, vhost, false, func(method, path, body string) (int, string) {
		return c.api(method, path, &amqp10.Message{Value: body})
	})
}

func overAPI(t *testing.T, vhost string, inspect bool, send func(method, path, body string) (int, string)) entrance {
	return func(o operation) string {
		queue := "/api/queues/" + vhost + "/" + url.PathEscape(o.name)
		exchange := "/api/exchanges/" + vhost + "/" + url.PathEscape(o.name)
		properties := map[string]any{"headers": o.arguments}
		if o.userID != "" {
			properties["user_id"] = o.userID
		}
		body := map[string]any{"type": "topic", "routing_key": o.key, "properties": properties}
		if o.verb != "publish" {
			body["arguments"] = o.arguments
		}
		routes := map[string][2]string{
			"queue": {"PUT", queue}, "exchange": {"PUT", exchange}, "delete": {"DELETE", queue}, "purge": {"DELETE", queue + "/contents"},
			"bind": {"POST", "/api/bindings/" + vhost + "/e/" + url.PathEscape(o.source) + "/q/" + url.PathEscape(o.name)},
			"get":  {"POST", queue + "/get"}, "publish": {"POST", exchange + "/publish"},
		}
		if inspect {
			routes["get"], routes["publish"] = [2]string{"GET", queue + "/messages"}, [2]string{"POST", exchange + "/route"}
		}
		status, _ := send(routes[o.verb][0], routes[o.verb][1], toJSON(t, body))
		return verdictOfStatus(status)
	}
}

// overDefinitions performs operations by importing definitions as guest. It can only declare queues
// and exchanges, and bind them.
func overDefinitions(t *testing.T, n *node.Node, vhost string) entrance {
	return func(o operation) string {
		list := map[string]string{"queue": "queues", "exchange": "exchanges", "bind": "bindings"}[o.verb]
		entry := map[string]any{
			"name": o.name, "durable": true, "arguments": o.arguments,
			"source": o.source, "destination": o.name, "destination_type": "queue", "routing_key": o.key,
		}
		if o.verb == "exchange" {
			entry["type"] = "topic"
		}
		status, _ := request(t, n, "guest:guest", "POST", "/api/definitions/"+vhost, toJSON(t, map[string]any{list: []any{entry}}))
		return verdictOfStatus(status)
	}
}
