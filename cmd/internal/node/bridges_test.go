package node

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/cmd/internal/access/login"
	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest"
)

// shovelIs waits until a shovel's status satisfies holds.
func shovelIs(t *testing.T, n *Node, name, what string, holds func(api.Shovel) bool) {
	t.Helper()
	var text string
	eventually(t, name+" "+what, func() bool {
		_, text = nodetest.Ask(t, n, "/api/shovels/%2F")
		var rows []api.Shovel
		if json.Unmarshal([]byte(text), &rows) != nil {
			return false
		}
		for _, row := range rows {
			if row.Name == name && holds(row) {
				return true
			}
		}
		return false
	})
}

func TestShovelsMoveMessagesWithinTheCluster(t *testing.T) {
	n := start(t, settings(t, 1))
	ready(t, n)
	conn := nodetest.Dial(t, n)
	ch, err := conn.Channel()
	if err != nil {
		t.Fatal(err)
	}
	if _, err := ch.QueueDeclare("from", true, false, false, false, nil); err != nil {
		t.Fatal(err)
	}
	for i := range 500 {
		m := amqp.Publishing{Headers: amqp.Table{"n": int64(i)}, UserId: "guest", MessageId: fmt.Sprint(i), Body: fmt.Append(nil, i)}
		if err := ch.Publish("", "from", false, false, m); err != nil {
			t.Fatal(err)
		}
	}
	set := func(name, value string, status int) {
		t.Helper()
		nodetest.Call(t, n, "PUT", "/api/parameters/shovel/%2F/"+name, `{"value":`+value+`}`, status)
	}
	set("s", `{"src-uri":"amqp://","src-queue":"from","dest-uri":["amqp:///%2F"],"dest-queue":"to","dest-add-forward-headers":true,"src-delete-after":500}`, 201)
	eventually(t, "the shovel has moved all and is gone", func() bool {
		status, _ := nodetest.Ask(t, n, "/api/parameters/shovel/%2F/s")
		return status == 404
	})
	in, err := ch.Consume("to", "", true, false, false, false, nil)
	if err != nil {
		t.Fatal(err)
	}
	for i := range 500 {
		d := <-in
		by, _ := d.Headers["x-shovelled"].([]any)
		if string(d.Body) != fmt.Sprint(i) || d.Headers["n"] != int64(i) || d.MessageId != fmt.Sprint(i) ||
			len(by) != 1 || d.Headers["x-message-number"] != nil {
			t.Fatalf("message %d is %q with %v", i, d.Body, d.Headers)
		}
	}
	set("loop", `{"src-uri":"amqp://","src-queue":"to","dest-uri":"amqp:///","dest-queue":"to"}`, 201)
	shovelIs(t, n, "loop", "stays stopped", func(s api.Shovel) bool {
		return s.State == "terminated" && strings.Contains(s.Reason, "its own source queue 'to'")
	})
	if _, err := n.logins.Authenticate(t.Context(), login.Credentials{
		Peer:     login.Bridge{Owner: "u", Vhost: "/"},
		User:     "guest",
		Password: "guest",
	}); err == nil {
		t.Error("a URI lets in who may come from this machine alone")
	}
	set("none", `{"src-uri":"amqp://","src-queue":"from","dest-uri":"amqp:///none","dest-queue":"to"}`, 201)
	shovelIs(t, n, "none", "says why it does not run", func(s api.Shovel) bool {
		return s.State == "retrying" && strings.Contains(s.Reason, "none")
	})
}

// The destination is another cluster, which the shovel reaches over the network. Meanwhile the
// leadership moves among the source's nodes.
func TestAShovelBetweenClustersMovesEachMessageOnceAndInOrderAcrossLeaderChanges(t *testing.T) {
	simulate(t, func(t *testing.T) {
		nodes, there := trio(t), start(t, settings(t, 1))
		ready(t, there)
		const messages = 3000
		to := "amqp://guest:guest@" + nodetest.Address(there, "amqp")
		nodetest.Call(t, nodes[0], "PUT", "/api/parameters/shovel/%2F/s",
			`{"value":{"src-uri":"amqp://","src-queue":"from","dest-uri":"`+to+`","dest-queue":"to","reconnect-delay":1}}`, 201)
		ch, err := nodetest.Dial(t, there).Channel()
		if err != nil {
			t.Fatal(err)
		}
		shovelIs(t, nodes[0], "s", "runs", func(s api.Shovel) bool { return s.State == "running" })
		in, err := ch.Consume("to", "", true, false, false, false, nil)
		if err != nil {
			t.Fatal(err)
		}
		home, _ := nodes[0].VhostHome(firstVhost)
		go func() { // paced by the messages that have arrived
			out, err := nodetest.Dial(t, nodes[0]).Channel()
			for i := 0; i < messages && err == nil; i++ {
				err = out.Publish("", "from", false, false, amqp.Publishing{Body: fmt.Append(nil, i)})
			}
			if err != nil {
				t.Error(err)
			}
		}()
		runs := map[string]bool{}
		for i := range messages {
			if d := <-in; string(d.Body) != fmt.Sprint(i) {
				t.Fatalf("message %d is %s", i, d.Body)
			}
			if i%(messages/4) == messages/8 {
				leader := nodes[0].groups.Status(home.Group).Leader
				next := leader%3 + 1
				nodetest.Call(t, nodes[0], "POST",
					"/api/cluster/transfer-leader", fmt.Sprintf(`{"group":%d,"id":%d}`, home.Group, next), 204)
				runs[fmt.Sprint(next)] = true
			}
		}
		if len(runs) < 3 {
			t.Errorf("only nodes %v have run the shovel", runs)
		}
		select {
		case d := <-in:
			t.Errorf("%s has come once more", d.Body)
		default:
		}
	})
}

// own declares and binds a queue at a node, and returns its deliveries.
func own(t *testing.T, n *Node, queue, exchange, key string) <-chan amqp.Delivery {
	t.Helper()
	ch, err := nodetest.Dial(t, n).Channel()
	if err == nil {
		_, err = ch.QueueDeclare(queue, true, false, false, false, nil)
	}
	if err == nil && exchange != "" {
		err = errors.Join(ch.ExchangeDeclare(exchange, "topic", true, false, false, false, nil),
			ch.QueueBind(queue, key, exchange, false, nil))
	}
	if err != nil {
		t.Fatal(err)
	}
	in, err := ch.Consume(queue, "", true, false, false, false, nil)
	if err != nil {
		t.Fatal(err)
	}
	return in
}

func TestTwoBrokersThatFederateAnExchangeFromEachOtherGetEachMessageOnce(t *testing.T) {
	simulate(t, func(t *testing.T) {
		a, b := start(t, settings(t, 1)), start(t, settings(t, 1))
		ready(t, a, b)
		atA, atB := own(t, a, "q", "x", "k.*"), own(t, b, "q", "x", "k.*")
		for n, other := range map[*Node]*Node{a: b, b: a} {
			nodetest.Call(t, n, "PUT", "/api/parameters/federation-upstream/%2F/other",
				`{"value":{"uri":"amqp://guest:guest@`+nodetest.Address(other, "amqp")+`","reconnect-delay":1}}`, 201)
			nodetest.Call(t, n, "PUT", "/api/policies/%2F/fed",
				`{"pattern":"^x$","apply-to":"exchanges","definition":{"federation-upstream-set":"all"}}`, 201)
		}
		for _, n := range []*Node{a, b} {
			var text string
			eventually(t, "the link runs", func() bool {
				_, text = nodetest.Ask(t, n, "/api/federation-links")
				return strings.Contains(text, `"status":"running"`)
			})
		}
		send := func(n *Node, key, body string) {
			t.Helper()
			ch, err := nodetest.Dial(t, n).Channel()
			if err == nil {
				err = ch.Publish("x", key, false, false, amqp.Publishing{Body: []byte(body)})
			}
			if err != nil {
				t.Fatal(err)
			}
		}
		send(a, "other", "nobody wants it")
		send(a, "k.a", "from a")
		send(b, "k.b", "from b")
		for name, in := range map[string]<-chan amqp.Delivery{"a": atA, "b": atB} {
			got := map[string]int{}
			for range 2 {
				d := <-in
				got[string(d.Body)+" "+d.RoutingKey]++
			}
			if got["from a k.a"] != 1 || got["from b k.b"] != 1 {
				t.Errorf("%s has %v", name, got)
			}
		}
		send(a, "k.c", "last") // a message caught in a loop would arrive before this one
		send(b, "k.d", "last")
		for name, in := range map[string]<-chan amqp.Delivery{"a": atA, "b": atB} {
			for range 2 {
				if d := <-in; string(d.Body) != "last" {
					t.Errorf("%s has %s again", name, d.Body)
				}
			}
		}
	})
}

func TestAFederatedQueueIsDrawnWhileAConsumerWaits(t *testing.T) {
	simulate(t, func(t *testing.T) {
		n := start(t, settings(t, 1))
		ready(t, n)
		nodetest.Call(t, n, "PUT", "/api/vhosts/far", `{}`, 201)
		nodetest.Call(t, n, "PUT", "/api/permissions/far/guest", `{"configure":".*","write":".*","read":".*"}`, 204)
		ch, err := nodetest.InVhost(t, n, "far").Channel()
		if err != nil {
			t.Fatal(err)
		}
		if _, err := ch.QueueDeclare("q", true, false, false, false, nil); err != nil {
			t.Fatal(err)
		}
		if err := ch.Publish("", "q", false, false, amqp.Publishing{Body: []byte("far")}); err != nil {
			t.Fatal(err)
		}
		nodetest.Call(t, n, "PUT", "/api/queues/%2F/q", `{"durable":true}`, 201)
		nodetest.Call(t, n, "PUT", "/api/parameters/federation-upstream/%2F/up", `{"value":{"uri":"amqp:///far"}}`, 201)
		nodetest.Call(t, n, "PUT", "/api/policies/%2F/fed",
			`{"pattern":"^q$","apply-to":"queues","definition":{"federation-upstream":"up"}}`, 201)
		eventually(t, "the link runs", func() bool {
			_, text := nodetest.Ask(t, n, "/api/federation-links/%2F")
			return strings.Contains(text, `"status":"running"`)
		})
		if _, text := nodetest.Ask(t, n, "/api/queues/far/q"); !strings.Contains(text, `"messages":1,`) {
			t.Errorf("it is drawn before anybody wants it: %s", text)
		}
		if d := <-own(t, n, "q", "", ""); string(d.Body) != "far" {
			t.Errorf("got %s", d.Body)
		}
	})
}

// Consumers trust a delivery's exchange and routing key, so ordinary users must not be able to
// forge them.
func TestOnlyAdministratorsSayWhereAMessageWasPublished(t *testing.T) {
	n := start(t, settings(t, 1))
	ready(t, n)
	nodetest.NewUser(t, n, "u", ".*", ".*", ".*")
	conn, err := nodetest.DialConfig("amqp://u:secret@"+nodetest.Address(n, "amqp"),
		amqp.Config{Properties: amqp.Table{"x-session-id": "s"}})
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close() //nolint:errcheck // the test is over
	ch, err := conn.Channel()
	if err != nil {
		t.Fatal(err)
	}
	closed := ch.NotifyClose(make(chan *amqp.Error, 1))
	if err := ch.Publish("amq.topic", "k", false, false, amqp.Publishing{Headers: amqp.Table{"x-pub-queue": "q"}}); err != nil {
		t.Fatal(err)
	}
	if err := <-closed; err == nil || err.Code != 403 || !strings.Contains(err.Reason, "for administrators") {
		t.Error(err)
	}
}
