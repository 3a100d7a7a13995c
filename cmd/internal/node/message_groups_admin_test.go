package node

import (
	"fmt"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest"
	"github.com/understudy-mq/understudy/core"
)

func TestMessageGroupsAreListedWithKeysAndHoldersAtEveryNode(t *testing.T) {
	simulate(t, func(t *testing.T) {
		from, to := pair(t)
		full, standby := start(t, from), start(t, to)
		ready(t, full, standby)
		c := groupClientsOf(t, full)
		c.declare("q", "header:k")
		named, err := nodetest.DialConfig("amqp://guest:guest@"+address(full, protocolAMQP), amqp.Config{
			Properties: amqp.Table{"x-session-id": "s1"},
		})
		succeed(t, err)
		defer named.Close()
		h := channelOf(t, named)
		succeed(t, h.Qos(1, 0, false))
		c.fill("q", "a1 a2")
		deliveries, err := h.Consume("q", "worker", false, false, false, false, nil)
		succeed(t, err)
		<-deliveries
		huge := "x" + strings.Repeat("é", 20_000)
		for _, key := range []any{huge, huge, huge, []byte{0xff, 0}, []byte{0xff, 0}, nil} {
			c.publish("", "q", amqp.Publishing{Headers: amqp.Table{"k": key}})
		}
		const path = "/api/queues/%2F/q/message-groups"
		listing := []nodetest.Exchange{
			{"GET", "/api/queues/%2F", "", 200, `"message_groups":{"key_source":"header:k","in_flight_limit":1,"groups":3,"held":1,"keyless":1}`},
			{"GET", path, "", 200, `"largest":[{"key":"` + huge[:255] + `","key_encoding":"string","key_bytes":40001,`},
			{"GET", path, "", 200, `{"key":"/wA=","key_encoding":"base64","key_bytes":2,`},
			{"GET", path, "", 200, `"blocked":[{"key":"a","key_encoding":"string","key_bytes":1,"next":2,"messages_ready":1,"messages_unacknowledged":1,`},
			{"GET", path, "", 200, `"holder":{"consumer_tag":"worker","user":"guest","session":"s1","away":false,`},
			{"GET", "/api/queues/%2F/missing/message-groups", "", 404, "no queue 'missing' with message groups"},
		}
		follows(t, full, standby)
		for _, n := range []*Node{full, standby, joinWithoutReplicas(t, full, 2)} {
			nodetest.Talk(t, n, listing)
		}

		nodetest.Call(t, full, "PUT", "/api/users/tenant", `{"password":"secret","tags":"management"}`, 201)
		nodetest.Permit(t, full, "tenant", ".*", ".*", "^$", 201)
		nodetest.TalkAs(t, full, "tenant:secret", []nodetest.Exchange{listing[0], {"GET", path, "", 403, "read access to queue 'q'"}})
		nodetest.Permit(t, full, "tenant", ".*", ".*", ".*", 204)
		c.declare("events", "routing-key")
		succeed(t, c.channel.QueueBind("events", "#", core.ExchangeEvent, false, nil))
		nodetest.TalkAs(t, full, "tenant:secret", []nodetest.Exchange{
			{"GET", path, "", 200, `"user":"guest","session":null`},
			{"GET", "/api/queues/%2F/events/message-groups", "", 403, "monitoring tag"},
		})
	})
}

func TestMessageGroupsAreRefusedWithAReasonWhereTheyCannotWork(t *testing.T) {
	simulate(t, func(t *testing.T) {
		n := serving(t, settings(t, 1))
		addJobs(t, n)
		refused := func(n *Node, vhost, more, why string) {
			t.Helper()
			queue := `"name":"q","durable":true,"arguments":{"x-message-group-key":"group-id"` + more + `}`
			nodetest.Talk(t, n, []nodetest.Exchange{
				{"PUT", "/api/queues/" + vhost + "/q", "{" + queue + "}", 400, why},
				{"POST", "/api/definitions/" + vhost + "?dry-run=true", `{"queues":[{` + queue + `}]}`, 400, why},
				{"POST", "/api/definitions/" + vhost, `{"queues":[{` + queue + `}]}`, 400, why},
				{"GET", "/api/queues/" + vhost + "/q", "", 404, ""},
			})
		}
		refused(n, "%2F", `,"x-max-priority":3`, "priorities would reorder")
		refused(n, "%2F", `,"x-queue-type":"stream"`, "every consumer of a stream")
		refused(n, "jobs", "", "message groups")
		for _, key := range []string{"message-group-key", "x-message-group-key", "message-group-in-flight", "x-message-group-in-flight"} {
			policy := fmt.Sprintf(`{"name":"p","pattern":"","definition":{%q:"group-id"}}`, key)
			const why = "declare the queue with the argument x-message-group-"
			nodetest.Talk(t, n, []nodetest.Exchange{
				{"PUT", "/api/policies/%2F/p", policy, 400, why},
				{"PUT", "/api/operator-policies/%2F/p", policy, 400, why},
				{"POST", "/api/definitions/%2F", `{"policies":[` + policy + `]}`, 400, why},
			})
		}
	})
}

func TestMovedMessagesJoinTheirGroups(t *testing.T) {
	withGroupClients(t, func(c *groupClients) {
		t := c.t
		const deadLetters = `"x-dead-letter-exchange":"","x-dead-letter-routing-key":"dead"`
		nodetest.Call(t, c.n, "PUT", "/api/queues/%2F/q", `{"arguments":{"x-message-group-key":"routing-key",`+deadLetters+`}}`, 201)
		succeed(t, c.channel.QueueBind("q", "#", "amq.topic", false, nil))
		c.declare("dead", "header:k")
		for _, id := range []string{"a1", "a2", "b1", "a3"} {
			c.publish("amq.topic", id[:1], amqp.Publishing{Headers: amqp.Table{"k": id[1:]}, MessageId: id})
		}
		for range 3 {
			d, _, err := c.channel.Get("q", false)
			succeed(t, err)
			succeed(t, d.Reject(false))
		}
		time.Sleep(time.Second)
		c.wantGroups("dead", "1=2 2=1")
		nodetest.Call(t, c.n, "POST", "/api/queues/%2F/dead/move", `{"back":true}`, 200)
		c.wantGroups("q", "a=3 b=1")
		nodetest.Call(t, c.n, "POST", "/api/queued-messages/%2F/move", `{"queue":"q","to":"dead","id":"a3"}`, 200)
		c.wantGroups("dead", "3=1")
		nodetest.Call(t, c.n, "POST", "/api/queues/%2F/q/move", `{"to":"dead"}`, 200)
		c.wantGroups("dead", "1=2 2=1 3=1")
	})
}

// The source gives a bridge one message of a group at a time, which is far less than its prefetch.
func TestBridgesMoveMessageGroupsInOrder(t *testing.T) {
	withGroupClients(t, func(c *groupClients) {
		t := c.t
		check := func(name string) {
			t.Helper()
			c.fill("from", "a1 a2 b1 a3 b2 a4")
			time.Sleep(time.Second)
			c.wantGroups("to", "a=4 b=2")
			var order []string
			for range 6 {
				d, _, err := c.channel.Get("to", true)
				succeed(t, err)
				order = append(order, string(d.Body))
			}
			if got := strings.Join(order, " "); got != "a1 b1 a2 b2 a3 a4" {
				t.Errorf("%s delivers %s", name, got)
			}
		}
		c.declare("from", "header:k")
		c.declare("to", "header:k")
		const shovel = "/api/parameters/shovel/%2F/s"
		for _, ends := range []string{
			`"src-queue":"from","dest-queue":"to"`,
			`"src-queue":"from","dest-queue":"to","ack-mode":"no-ack"`,
			`"src-protocol":"amqp10","src-address":"/queues/from","dest-protocol":"amqp10","dest-address":"/queues/to"`,
		} {
			uri := "amqp://guest:guest@" + address(c.n, protocolAMQP)
			nodetest.Call(t, c.n, "PUT", shovel, fmt.Sprintf(`{"value":{"src-uri":%[1]q,"dest-uri":%[1]q,%s}}`, uri, ends), 201)
			check("the shovel with " + ends)
			nodetest.Call(t, c.n, "DELETE", shovel, "", 204)
			time.Sleep(time.Second)
		}

		nodetest.Call(t, c.n, "PUT", "/api/parameters/federation-upstream/%2F/u", `{"value":{"uri":"amqp://","queue":"from"}}`, 201)
		nodetest.Call(t, c.n, "PUT", "/api/policies/%2F/p", `{"pattern":"^to$","definition":{"federation-upstream":"u"}}`, 201)
		c.fill("from", "a1 a2 a3 a4")
		deliveries, err := c.channel.Consume("to", "", false, false, false, false, nil)
		succeed(t, err)
		for _, want := range []string{"a1", "a2", "a3", "a4"} {
			select {
			case d := <-deliveries:
				if string(d.Body) != want {
					t.Fatalf("the federated queue delivers %q, want %s", d.Body, want)
				}
				succeed(t, d.Ack(false))
			case <-time.After(nodetest.Timeout):
				t.Fatalf("the federated queue does not deliver %s", want)
			}
		}
	})
}
