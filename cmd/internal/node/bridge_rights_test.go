package node

import (
	"fmt"
	"strings"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/cmd/internal/cluster/lookups"
	"github.com/understudy-mq/understudy/cmd/internal/node/bridging"
	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest"
)

// tenants starts a node with the vhosts a and b. The policymaker pm may use only a; the
// administrator boss may use both. Each of b's queues holds one message.
func tenants(t *testing.T, queues ...string) *Node {
	t.Helper()
	n := start(t, settings(t, 1))
	ready(t, n)
	const all = `{"configure":".*","write":".*","read":".*"}`
	nodetest.Call(t, n, "PUT", "/api/users/pm", `{"password":"secret","tags":"policymaker"}`, 201)
	nodetest.Call(t, n, "PUT", "/api/users/boss", `{"password":"secret","tags":"administrator"}`, 201)
	for _, vhost := range []string{"a", "b"} {
		nodetest.Call(t, n, "PUT", "/api/vhosts/"+vhost, `{}`, 201)
		nodetest.Call(t, n, "PUT", "/api/permissions/"+vhost+"/boss", all, 201)
	}
	nodetest.Call(t, n, "PUT", "/api/permissions/a/pm", all, 201)
	b := nodetest.InVhost(t, n, "b")
	for _, queue := range queues {
		nodetest.Call(t, n, "PUT", "/api/queues/b/"+queue, `{"durable":true}`, 201)
		nodetest.Send(t, b, queue, "of b")
	}
	return n
}

func putAs(t *testing.T, n *Node, user, path, body string) {
	t.Helper()
	if status, text := nodetest.Request(t, n, user+":secret", "PUT", path, body); status/100 != 2 {
		t.Fatalf("PUT %s as %s: %d %s", path, user, status, text)
	}
}

// consumeIn declares a queue and consumes from it with a prefetch of 1.
func consumeIn(t *testing.T, n *Node, vhost, queue string) (*amqp.Channel, <-chan amqp.Delivery) {
	t.Helper()
	nodetest.Request(t, n, "guest:guest", "PUT", "/api/queues/"+vhost+"/"+queue, `{"durable":true}`)
	ch, err := nodetest.InVhost(t, n, vhost).Channel()
	succeed(t, err)
	succeed(t, ch.Qos(1, 0, false))
	in, err := ch.Consume(queue, "", false, false, false, false, nil)
	succeed(t, err)
	return ch, in
}

func TestAShovelNeverLogsInAsALoopbackUser(t *testing.T) {
	n := tenants(t, "q")
	_, port, _ := strings.Cut(nodetest.Address(n, "amqp"), ":")
	want := map[string]string{}
	set := func(user, protocol, uri, reason string) {
		name := fmt.Sprint("s", len(want))
		want[name] = reason
		putAs(t, n, user, "/api/parameters/shovel/a/"+name, fmt.Sprintf(
			`{"value":{"src-protocol":%q,"src-uri":%q,"src-queue":"q","src-address":"/queues/q","dest-uri":"amqp:///a","dest-queue":"out"}}`, protocol, uri))
	}
	at := nodetest.Address(n, "amqp")
	for _, user := range []string{"pm", "boss"} {
		for _, login := range []string{"", "guest:guest@"} {
			set(user, "amqp091", "amqp://"+login+at+"/b", "own host")
			set(user, "amqp091", "amqp://"+login+"[::ffff:"+strings.TrimSuffix(at,
				":"+port)+"]:"+port+"/b?auth_mechanism=amqplain", "own host")
			set(user, "amqp10", "amqp://"+login+at+"?hostname=vhost:b", "own host")
		}
		set(user, "amqp10", "amqp://pm:secret@"+at+"/b?sasl=anon", "own host")
	}
	set("pm", "amqp091", "amqps://"+at+"/b?certfile=/node.pem&auth_mechanism=external", "not an administrator")
	for name, reason := range want {
		eventually(t, name+" is refused", func() bool {
			_, text := nodetest.Ask(t, n, "/api/shovels/vhost/a/"+name)
			return strings.Contains(text, reason)
		})
	}
	if body := nodetest.Take(t, nodetest.InVhost(t, n, "b"), "q"); body != "of b" {
		t.Errorf("b has %q", body)
	}
}

func TestSettingAShovelAgainUnchangedKeepsItsOwner(t *testing.T) {
	n := tenants(t, "q")
	const path, value = "/api/parameters/shovel/a/s", `{"value":{"src-uri":"amqp:///b","src-queue":"q","dest-uri":"amqp:///a","dest-queue":"out","reconnect-delay":1}}`
	owner := func() string {
		for b := range n.newBridgeFinder().Known() {
			return b.User
		}
		return ""
	}
	putAs(t, n, "pm", path, value)
	putAs(t, n, "boss", path, value)
	if owner() != "pm" {
		t.Errorf("the owner is %q", owner())
	}
	nodetest.Call(t, n, "DELETE", "/api/users/pm", "", 204)
	putAs(t, n, "boss", path, value)
	if owner() != "boss" {
		t.Errorf("after the owner was deleted, the owner is %q", owner())
	}
}

func TestAShovelNamesItsConsumerAndRemovesItselfAfterItsDuration(t *testing.T) {
	n := tenants(t, "q")
	const path, ends = "/api/parameters/shovel/b/s", `"src-uri":"amqp:///b","src-queue":"q","dest-uri":"amqp:///a","dest-queue":"out"`
	putAs(t, n, "boss", path, `{"value":{`+ends+`,"src-consumer-name":"night shift"}}`)
	eventually(t, "the consumer has its name", func() bool {
		_, text := nodetest.Ask(t, n, "/api/consumers/b")
		return strings.Contains(text, `"consumer_tag":"night shift"`)
	})
	putAs(t, n, "boss", path, `{"value":{`+ends+`,"src-delete-after-duration":1}}`)
	eventually(t, "the shovel is gone", func() bool {
		status, _ := nodetest.Ask(t, n, path)
		return status == 404
	})
}

func TestAFederationLinkHasTheRightsOfTheUserWhoDirectedIt(t *testing.T) {
	simulate(t, func(t *testing.T) {
		n := tenants(t, "set", "policy", "login", "allowed")
		putAs(t, n, "boss", "/api/parameters/federation-upstream/a/up", `{"value":{"uri":"amqp:///b"}}`)
		putAs(t, n, "boss", "/api/parameters/federation-upstream/a/login", `{"value":{"uri":"amqp://boss:secret@/b","queue":"allowed"}}`)
		putAs(t, n, "pm", "/api/parameters/federation-upstream-set/a/set", `{"value":[{"upstream":"up","queue":"set"}]}`)
		putAs(t, n, "pm", "/api/parameters/federation-upstream-set/a/login", `{"value":[{"upstream":"login","queue":"login"}]}`)
		policy := func(user, queue, definition string) <-chan amqp.Delivery {
			_, in := consumeIn(t, n, "a", queue)
			putAs(t, n, user, "/api/policies/a/"+queue, `{"pattern":"^`+queue+`$","apply-to":"queues","definition":`+definition+`}`)
			return in
		}
		policy("boss", "set", `{"federation-upstream-set":"set"}`)
		policy("pm", "policy", `{"federation-upstream":"up"}`)
		policy("pm", "login", `{"federation-upstream-set":"login"}`)
		// An administrator's later changes must not give the bridge more rights.
		putAs(t, n, "boss", "/api/policies/a/policy", `{"pattern":"^policy$","apply-to":"queues","definition":{"federation-upstream":"up","max-length":5}}`)
		putAs(t, n, "boss", "/api/parameters/federation-upstream/a/up", `{"value":{"uri":"amqp:///b","prefetch-count":5}}`)
		if d := <-policy("boss", "allowed", `{"federation-upstream":"up"}`); string(d.Body) != "of b" {
			t.Errorf("the administrator's link delivered %q", d.Body)
		}
		eventually(t, "three links are refused", func() bool {
			_, text := nodetest.Ask(t, n, "/api/federation-links/a")
			return strings.Count(text, `"status":"error"`) == 3 && strings.Contains(text, "whose login belongs to user 'boss'")
		})
		for _, queue := range []string{"set", "policy", "login"} {
			nodetest.Take(t, nodetest.InVhost(t, n, "b"), queue)
		}
		for _, path := range []string{"/api/parameters", "/api/definitions"} {
			if _, text := nodetest.Ask(t, n, path); strings.Contains(text, "policy-author") {
				t.Errorf("%s shows the authors' records: %s", path, text)
			}
		}
	})
}

func TestQueuesThatFederateEachOtherComeToRest(t *testing.T) {
	simulate(t, func(t *testing.T) {
		n := tenants(t)
		channels := map[string]*amqp.Channel{}
		deliveries := map[string]<-chan amqp.Delivery{}
		for vhost, other := range map[string]string{"a": "b", "b": "a"} {
			channels[vhost], deliveries[vhost] = consumeIn(t, n, vhost, "q")
			putAs(t, n, "boss", "/api/parameters/federation-upstream/"+vhost+"/up", `{"value":{"uri":"amqp:///`+other+`"}}`)
			putAs(t, n, "boss", "/api/policies/"+vhost+"/fed",
				`{"pattern":"^q$","apply-to":"queues","definition":{"federation-upstream":"up"}}`)
		}
		consumersAre := func(count int) {
			t.Helper()
			eventually(t, fmt.Sprint("each queue has ", count, " consumers"), func() bool {
				_, text := nodetest.Ask(t, n, "/api/queues?columns=consumers")
				return strings.Count(text, fmt.Sprintf(`"consumers":%d`, count)) == 2
			})
		}
		consumersAre(2) // the application and the other side's link
		for vhost, ch := range channels {
			succeed(t, ch.Publish("", "q", false, false, amqp.Publishing{}))
			<-deliveries[vhost]
			look := bridging.Look(lookups.Vhosts{Groups: n.groups, Home: n.VhostHome}, n.fragments)
			if d := look.Queue(vhost, "q"); d.Consumers != 1 || d.Waiting != 0 {
				t.Errorf("with its only application busy, %s has the demand %+v", vhost, d)
			}
		}
		for _, ch := range channels {
			succeed(t, ch.Close())
		}
		consumersAre(0)
	})
}
