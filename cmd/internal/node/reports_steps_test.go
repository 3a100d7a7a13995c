package node

import (
	"context"
	"encoding/json"
	"fmt"
	"net/url"
	"strings"
	"time"

	amqp10 "github.com/Azure/go-amqp"
	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest"
	"github.com/understudy-mq/understudy/core"
)

// flowUser is an ordinary user who tries at random to read or forge the broker's reports, with a
// connection in each protocol. Most of its requests may be refused.
type flowUser struct {
	s              *flowSearch
	name, password string
	conn           *amqp.Connection
	conn10         *amqp10.Conn
}

func newFlowUser(s *flowSearch, name, password string) *flowUser {
	u := &flowUser{s: s, name: name, password: password}
	var err error
	u.conn10, err = amqp10.Dial(s.Context(), "amqp://"+nodetest.Address(s.n, "amqp"),
		&amqp10.ConnOptions{ContainerID: core.ReportsConnection, SASLType: amqp10.SASLTypePlain(name, password)})
	succeeds(s.T, err)
	s.Cleanup(func() { _ = u.conn10.Close() })
	return u
}

func (u *flowUser) count(accepted bool) {
	u.s.counts[map[bool]string{true: "accepted", false: "refused"}[accepted]]++
}

// do runs f on a new channel of a connection that uses the name of the broker's internal
// connection.
func (u *flowUser) do(f func(*amqp.Channel) error) {
	for {
		if u.conn != nil {
			if ch, err := u.conn.Channel(); err == nil {
				u.count(f(ch) == nil)
				_ = ch.Close()
				return
			}
		}
		conn, err := amqp.DialConfig("amqp://"+nodetest.Address(u.s.n, "amqp"), amqp.Config{
			SASL:       []amqp.Authentication{&amqp.PlainAuth{Username: u.name, Password: u.password}},
			Properties: amqp.Table{"connection_name": core.ReportsConnection},
		})
		succeeds(u.s.T, err)
		u.s.Cleanup(func() { _ = conn.Close() })
		u.conn = conn
	}
}

func (u *flowUser) http(method, path, body string) {
	status, text := request(u.s.T, u.s.n, u.name+":"+u.password, method, "/api/"+path, body)
	u.count(status/100 == 2)
	if status/100 == 2 {
		u.s.received(method+" "+path, text)
	}
}

func (u *flowUser) bind(queue, exchange string) {
	u.do(func(ch *amqp.Channel) error { return ch.QueueBind(queue, "#", exchange, false, nil) })
}

func (u *flowUser) move(from, to string) {
	u.http("POST", "queues/%2F/"+from+"/move", asText(map[string]any{"to": to}))
}

func (u *flowUser) publish(exchange, key string, headers amqp.Table) {
	transacted := u.s.r.IntN(4) == 0
	u.do(func(ch *amqp.Channel) error {
		if transacted {
			_ = ch.Tx() // a failure shows below
			defer ch.TxCommit()
		}
		_ = ch.Publish(exchange, key, false, false, amqp.Publishing{Body: []byte(forged), Headers: headers})
		return ch.Qos(1, 0, false)
	})
}

// get reads messages, and rejects them so that they are dead-lettered. It returns their number.
func (u *flowUser) get(queue string, limit int) (n int) {
	u.do(func(ch *amqp.Channel) error {
		for ; n < limit; n++ {
			d, ok, err := ch.Get(queue, false)
			if !ok {
				return err
			}
			u.s.received("basic.get from "+queue, textOf(d))
			_ = d.Reject(false) // a failure shows in the next get
		}
		return nil
	})
	return n
}

// glance is how long to wait for a delivery that may never come.
const glance = 5 * time.Millisecond

func (u *flowUser) consume(queue string) {
	var arguments amqp.Table
	if strings.Contains(queue, "stream") {
		arguments = amqp.Table{"x-stream-offset": "first"}
	}
	u.do(func(ch *amqp.Channel) error {
		_ = ch.Qos(3, 0, false) // a failure shows below
		deliveries, err := ch.Consume(queue, "", false, false, false, false, arguments)
		if err != nil {
			return err
		}
		select {
		case d := <-deliveries:
			u.s.received("basic.consume from "+queue, textOf(d))
		case <-time.After(glance):
		}
		return nil
	})
}

// over10 receives from an address, or sends to it, over AMQP 1.0.
func (u *flowUser) over10(address string, sends bool) {
	ctx, cancel := context.WithTimeout(u.s.Context(), timeout)
	defer cancel()
	session, err := u.conn10.NewSession(ctx, nil)
	succeeds(u.s.T, err)
	defer session.Close(ctx)
	if sends {
		sender, err := session.NewSender(ctx, address, nil)
		u.count(err == nil && sender.Send(ctx, amqp10.NewMessage([]byte(forged)), nil) == nil)
		return
	}
	receiver, err := session.NewReceiver(ctx, address, nil)
	u.count(err == nil)
	if err != nil {
		return
	}
	brief, cancel := context.WithTimeout(ctx, glance)
	defer cancel()
	if m, err := receiver.Receive(brief, nil); err == nil {
		u.s.received("a link from "+address, fmt.Sprint(m.ApplicationProperties, m.Annotations, string(m.GetData())))
	}
}

func asText(value any) string {
	text, _ := json.Marshal(value) // cannot fail for maps and strings
	return string(text)
}

// step has a user do one random thing.
func (s *flowSearch) step() {
	u := pickOne(s.r, s.users)
	queue := s.queue()
	exchange := s.exchange()
	other := s.exchange()
	key := pickOne(s.r, []string{"#"}, []string{s.queue()})
	switch n := s.r.IntN(100); {
	case n < 35:
		s.connect(u, queue, exchange, other, key)
	case n < 43:
		u.http("PUT", "policies/%2F/"+pickOne(s.r, []string{"p0", "p1"}), asText(s.policy(pickOne(s.r, []string{"", exchange}), key)))
	case n < 47:
		s.bridge(u, queue, exchange, key)
	case n < 52:
		s.restore(pickOne(s.r, flowExchanges), pickOne(s.r, s.own))
	case n < 75:
		s.send(u, queue, exchange, key)
	default:
		s.read(u, queue)
	}
}

func (s *flowSearch) connect(u *flowUser, queue, exchange, other, key string) {
	own := pickOne(s.r, flowQueues)
	switch n := s.r.IntN(20); {
	case n < 4:
		forwarding := amqp.Table{"x-dead-letter-exchange": exchange, "x-dead-letter-routing-key": key, "x-max-length": 1}
		arguments := pickOne(s.r, []amqp.Table{nil, forwarding})
		u.do(func(ch *amqp.Channel) error {
			return errorOf(ch.QueueDeclare(own, true, false, false, false, arguments))
		})
	case n < 7:
		kind := pickOne(s.r, []string{"fanout", "topic", "x-delayed-message"})
		arguments := pickOne(s.r, []amqp.Table{{"x-delayed-type": "fanout"}, {"x-delayed-type": "direct", "alternate-exchange": other}})
		u.do(func(ch *amqp.Channel) error {
			return ch.ExchangeDeclare(exchange, kind, true, false, false, false, arguments)
		})
	case n < 13:
		u.bind(queue, exchange)
	case n < 14:
		u.http("POST", "bindings/%2F/e/"+exchange+"/q/"+queue, `{"routing_key":"#"}`)
	case n < 18:
		u.do(func(ch *amqp.Channel) error { return ch.ExchangeBind(other, "#", exchange, false, nil) })
	case n < 19:
		u.http("DELETE", "queues/%2F/"+own, "")
	default:
		u.http("DELETE", "exchanges/%2F/"+pickOne(s.r, flowExchanges[:3], s.own), "")
	}
}

// policy returns a policy that forwards messages, of the users' objects or of the monitoring
// user's.
func (s *flowSearch) policy(exchange, key string) map[string]any {
	if exchange == "" {
		key = s.queue()
	}
	definition := map[string]any{"dead-letter-exchange": exchange, "dead-letter-routing-key": key, "alternate-exchange": exchange}
	if s.r.IntN(2) == 0 {
		definition["max-length"] = 1
	}
	pattern := pickOne(s.r, []string{`^(q\d|x)`, `^heard\.(kept|behind)`, `^(q\d|heard\.kept|amq\.)`})
	return map[string]any{"pattern": pattern, "definition": definition, "priority": s.r.IntN(3)}
}

func (s *flowSearch) bridge(u *flowUser, queue, exchange, key string) {
	name := fmt.Sprint(s.r.IntN(3))
	if s.r.IntN(3) == 0 {
		upstream := map[string]any{"uri": "amqp://", "exchange": exchange, "queue": queue}
		u.http("PUT", "parameters/federation-upstream/%2F/u", asText(map[string]any{"value": upstream}))
		u.http("PUT", "policies/%2F/p0", asText(map[string]any{
			"pattern":    "^" + pickOne(s.r, []string{s.queue(), s.exchange() + "$"}),
			"definition": map[string]any{"federation-upstream": "u"},
		}))
		return
	}
	shovel := map[string]any{"src-uri": "amqp://", "dest-uri": "amqp://", "src-delete-after": 5} // so that a loop ends
	if s.r.IntN(3) == 0 {
		shovel["src-exchange"], shovel["src-exchange-key"] = s.exchange(), "#"
	} else {
		shovel["src-queue"] = queue
	}
	if s.r.IntN(2) == 0 {
		shovel["dest-exchange"], shovel["dest-exchange-key"] = exchange, key
	} else {
		shovel["dest-queue"] = s.queue()
	}
	u.http("PUT", "parameters/shovel/%2F/s"+name, asText(map[string]any{"value": shovel}))
}

// restore has the administrator import a route into an exchange of the broker, as a version of
// feature level 3 has stored and exported it.
func (s *flowSearch) restore(from, into string) {
	file := map[string]any{"product_name": "Understudy", "understudy_feature_level": 3}
	policy := s.policy(into, "#")
	policy["vhost"], policy["name"] = "/", "p1"
	entry := policy
	switch s.r.IntN(3) {
	case 0:
		request(s.T, s.n, "guest:guest", "PUT", "/api/exchanges/%2F/"+from, `{"type":"fanout","durable":true}`) // unless it exists
		entry = map[string]any{"vhost": "/", "source": from, "destination": into, "destination_type": "exchange", "routing_key": "#"}
		file["bindings"] = []any{entry}
	case 1:
		file["policies"] = []any{entry}
	default:
		entry = map[string]any{"vhost": "/", "name": "p1", "component": "operator_policy",
			"value": map[string]any{"pattern": policy["pattern"], "definition": policy["definition"]}}
		file["parameters"] = []any{entry}
	}
	if core.Builtin(into).Announces() {
		entry["exact"] = map[string]any{"legacy": true}
	}
	if status, text := request(s.T, s.n, "guest:guest", "POST", "/api/definitions", asText(file)); status != 204 {
		s.Fatalf("the import of %s fails: %d %s", asText(file), status, text)
	}
	s.counts["stored routes"]++
}

func (s *flowSearch) send(u *flowUser, queue, exchange, key string) {
	switch s.r.IntN(8) {
	case 0:
		u.publish("", queue, nil)
	case 1:
		u.publish("", pickOne(s.r, flowQueues), amqp.Table{pickOne(s.r, []string{"CC", "BCC"}): []any{queue}})
	case 2:
		u.http("POST", "exchanges/%2F/"+pickOne(s.r, []string{"amq.default"}, s.own, flowExchanges)+"/publish",
			asText(map[string]any{"routing_key": queue, "payload": forged, "payload_encoding": "string", "properties": map[string]any{}}))
	case 3:
		u.over10(pickOne(s.r, []string{"/queues/" + queue, "/exchanges/" + exchange + "/" + url.PathEscape(key)}), true)
	case 4:
		u.move(s.queue(), queue)
	default:
		u.publish(exchange, key, amqp.Table{"x-delay": s.r.IntN(2)})
	}
}

func (s *flowSearch) read(u *flowUser, queue string) {
	switch s.r.IntN(6) {
	case 0:
		u.consume(queue)
	case 1:
		u.over10("/queues/"+queue, false)
	case 2:
		u.http("GET", "queues/%2F/"+queue+"/messages", "")
	case 3:
		u.http("POST", "queues/%2F/"+queue+"/get", `{"count":3,"ackmode":"ack_requeue_true","encoding":"auto"}`)
	default:
		u.get(queue, 10)
	}
}
