package node

import (
	"fmt"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/host/alarm"
	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest"
)

var protocolPairs = [][2]string{{"amqp091", "amqp091"}, {"amqp091", "amqp10"}, {"amqp10", "amqp091"}, {"amqp10", "amqp10"}}

// shovelBench is a node's default vhost, as the tests of shovels use it.
type shovelBench struct {
	*testing.T
	n  *Node
	ch *amqp.Channel
}

func benchAt(t *testing.T, n *Node) shovelBench {
	t.Helper()
	ready(t, n)
	ch, err := nodetest.Dial(t, n).Channel()
	b := shovelBench{t, n, ch}
	b.must(err)
	b.must(ch.Confirm(false))
	return b
}

func (b shovelBench) must(err error) {
	b.Helper()
	if err != nil {
		b.Fatal(err)
	}
}

func (b shovelBench) declare(queue string, arguments amqp.Table) {
	b.Helper()
	_, err := b.ch.QueueDeclare(queue, true, false, false, false, arguments)
	b.must(err)
}

func (b shovelBench) remove(queue string) {
	b.Helper()
	_, err := b.ch.QueueDelete(queue, false, false, false)
	b.must(err)
}

func (b shovelBench) publish(queue string, bodies ...string) {
	b.Helper()
	var last *amqp.DeferredConfirmation
	for _, body := range bodies {
		var err error
		last, err = b.ch.PublishWithDeferredConfirm("", queue, false, false, amqp.Publishing{Body: []byte(body)})
		b.must(err)
	}
	if !last.Wait() {
		b.Fatal("a publish is not confirmed")
	}
}

func (b shovelBench) get(queue string) (d amqp.Delivery) {
	b.Helper()
	eventually(b.T, "a message is in "+queue, func() (there bool) {
		d, there, _ = b.ch.Get(queue, true)
		return there
	})
	return d
}

func (b shovelBench) expect(queue string, bodies ...string) {
	b.Helper()
	for i, want := range bodies {
		if got := string(b.get(queue).Body); got != want {
			b.Fatalf("message %d in %s is %.20q, want %.20q", i, queue, got, want)
		}
	}
}

// shovel sets a shovel from the queue NAME.from here to NAME.to at uri.
func (b shovelBench) shovel(name string, protocols [2]string, uri string) {
	b.Helper()
	end := func(side, protocol, queue string) string {
		if protocol == "amqp10" {
			return fmt.Sprintf(`"%s-protocol":"amqp10","%[1]s-address":"/queues/%s"`, side, queue)
		}
		return fmt.Sprintf(`"%s-predeclared":true,"%[1]s-queue":%q`, side, queue)
	}
	nodetest.Call(b.T, b.n, "PUT", "/api/parameters/shovel/%2F/"+name,
		fmt.Sprintf(`{"value":{"src-uri":"amqp://","dest-uri":%q,"reconnect-delay":1,%s,%s}}`,
			uri, end("src", protocols[0], name+".from"), end("dest", protocols[1], name+".to")), 201)
}

func (b shovelBench) state(name, state, reason string) {
	b.Helper()
	shovelIs(b.T, b.n, name, state+" "+reason, func(s api.Shovel) bool { return s.State == state && strings.Contains(s.Reason, reason) })
}

func (b shovelBench) restart(name string) {
	b.Helper()
	nodetest.Call(b.T, b.n, "DELETE", "/api/shovels/vhost/%2F/"+name+"/restart", "", 204)
}

func (b shovelBench) problem(id, name string) {
	b.Helper()
	eventually(b.T, "the problem "+id, func() bool {
		for _, p := range b.n.management.Health.Status(b.Context()).Problems {
			if p.ID == id && strings.HasSuffix(p.About, "/"+name) {
				return true
			}
		}
		time.Sleep(50 * time.Millisecond)
		return false
	})
}

func forEachPair(t *testing.T, test func(b shovelBench, name string, protocols [2]string)) {
	for _, protocols := range protocolPairs {
		name := protocols[0] + "-" + protocols[1]
		t.Run(name, func(t *testing.T) {
			simulate(t, func(t *testing.T) { test(benchAt(t, serving(t, settings(t, 1))), name, protocols) })
		})
	}
}

func numbered(from, to int) (bodies []string) {
	for i := from; i < to; i++ {
		bodies = append(bodies, fmt.Sprint(i))
	}
	return bodies
}

// fragile describes a shovel's source queue that drops a message at its first failed delivery.
var fragile = amqp.Table{"x-queue-type": "quorum", "x-delivery-limit": 0}

func TestAShovelHoldsItsMessagesInOrderWhileTheDestinationIsFullOrDeleted(t *testing.T) {
	forEachPair(t, func(b shovelBench, name string, protocols [2]string) {
		b.declare(name+".from", fragile)
		limit := amqp.Table{"x-max-length-bytes": 100, "x-overflow": "reject-publish"}
		b.declare(name+".to", limit)
		bodies := numbered(0, 50)
		for i := 0; i < len(bodies); i += 7 { // the queue refuses these, and has room for the next
			bodies[i] += strings.Repeat(".", 60)
		}
		b.publish(name+".from", bodies...)
		b.shovel(name, protocols, "amqp://")
		b.state(name, "waiting", "is full")
		b.restart(name)
		b.state(name, "waiting", "is full")
		if protocols == protocolPairs[0] {
			b.problem("bridge-waiting", name)
		}
		b.expect(name+".to", bodies...)
		b.remove(name + ".to")
		b.publish(name+".from", numbered(50, 60)...)
		b.state(name, "waiting", "no queue")
		b.declare(name+".to", limit)
		b.expect(name+".to", numbered(50, 60)...)

		b.publish(name+".from", bodies[0], bodies[7], "last")
		b.state(name, "waiting", "is full")
		nodetest.Call(b.T, b.n, "DELETE", "/api/parameters/shovel/%2F/"+name, "", 204)
		b.expect(name+".from", bodies[7], "last")
	})
}

func TestABridgeThatAwaitsNoConfirmsMissesOnlyTheFullQueue(t *testing.T) {
	const shovel = `"src-uri":"amqp://","src-predeclared":true,"src-queue":"from","dest-uri":"amqp://",`
	for name, destination := range map[string]string{
		"amqp091": `"dest-exchange":"amq.fanout"`,
		"amqp10":  `"dest-protocol":"amqp10","dest-address":"/exchanges/amq.fanout"`,
	} {
		for _, mode := range []string{"on-publish", "no-ack"} {
			t.Run(name+" "+mode, func(t *testing.T) {
				simulate(t, func(t *testing.T) {
					b := benchAt(t, serving(t, settings(t, 1)))
					b.declare("from", nil)
					b.declare("full", amqp.Table{"x-max-length": 1, "x-overflow": "reject-publish"})
					b.declare("other", nil)
					b.must(b.ch.QueueBind("full", "", "amq.fanout", false, nil))
					b.must(b.ch.QueueBind("other", "", "amq.fanout", false, nil))
					b.publish("from", numbered(0, 10)...)
					definition := fmt.Sprintf(`{"value":{%s%s,"ack-mode":%q}}`, shovel, destination, mode)
					nodetest.Call(t, b.n, "PUT", "/api/parameters/shovel/%2F/s", definition, 201)
					b.expect("other", numbered(0, 10)...)
					b.expect("full", "0")
				})
			})
		}
	}
}

func TestAShovelHoldsItsMessagesWhileTheDestinationIsDown(t *testing.T) {
	simulate(t, func(t *testing.T) {
		c := nodetest.Together(t, 1)[0]
		here, there := benchAt(t, start(t, settings(t, 1))), benchAt(t, start(t, c))
		c.AMQP = nodetest.Address(there.n, "amqp")
		for _, protocols := range protocolPairs {
			name := protocols[0] + "-" + protocols[1]
			here.declare(name+".from", fragile)
			there.declare(name+".to", nil)
			here.shovel(name, protocols, "amqp://guest:guest@"+c.AMQP)
			here.state(name, "running", "")
		}
		nodetest.Stop(t, there.n)
		for _, protocols := range protocolPairs {
			here.publish(protocols[0]+"-"+protocols[1]+".from", numbered(0, 20)...)
			here.state(protocols[0]+"-"+protocols[1], "retrying", "destination")
		}
		there = benchAt(t, start(t, c))
		for _, protocols := range protocolPairs {
			there.expect(protocols[0]+"-"+protocols[1]+".to", numbered(0, 20)...)
		}
	})
}

func TestAMessageThatCanNeverPassIsSetAside(t *testing.T) {
	forEachPair(t, func(b shovelBench, name string, protocols [2]string) {
		c := settings(b.T, 1)
		c.MaxMessageBytes = 5000
		there := benchAt(b.T, serving(b.T, c))
		b.declare(name+".from", fragile)
		there.declare(name+".to", amqp.Table{"x-max-length-bytes": 1000, "x-overflow": "reject-publish"})
		forBroker, forQueue := strings.Repeat("b", 6000), strings.Repeat("q", 2000)
		b.publish(name+".from", "0", "1", forBroker, "2", forQueue, "3")
		b.shovel(name, protocols, "amqp://guest:guest@"+nodetest.Address(there.n, "amqp"))
		there.expect(name+".to", "0", "1", "2", "3")
		b.problem("bridge-set-aside", name)
		for _, want := range []string{forBroker, forQueue} {
			if d := b.get(name + ".set-aside"); string(d.Body) != want || d.Headers["x-set-aside-reason"] == nil {
				b.Errorf("set aside: %.20q with %v", d.Body, d.Headers)
			}
		}
	})
}

func TestAShovelKeepsItsPositionInAStream(t *testing.T) {
	simulate(t, func(t *testing.T) {
		c := settings(t, 1)
		b := benchAt(t, start(t, c))
		stream := amqp.Table{"x-queue-type": "stream"}
		each := func(step func(name string, protocols [2]string)) {
			for _, protocols := range protocolPairs[1:3] {
				step(protocols[0], protocols)
			}
		}
		each(func(name string, protocols [2]string) {
			b.declare(name+".from", stream)
			b.declare(name+".to", nil)
			b.publish(name+".from", "before the shovel")
			b.shovel(name, protocols, "amqp://")
			b.state(name, "running", "")
			b.remove(name + ".to")
			b.publish(name+".from", "0", "1")
		})
		nodetest.Stop(t, b.n)
		b = benchAt(t, start(t, c))
		each(func(name string, _ [2]string) {
			b.publish(name+".from", "2")
			b.declare(name+".to", nil)
		})
		each(func(name string, _ [2]string) {
			b.expect(name+".to", "0", "1", "2")
			b.restart(name)
			b.publish(name+".from", "3")
			b.expect(name+".to", "3")
			b.remove(name + ".from")
			b.declare(name+".from", stream)
			b.publish(name+".from", "before the shovel", "0", "1", "2", "3", "4")
		})
		each(func(name string, _ [2]string) { b.expect(name+".to", "before the shovel", "0", "1", "2", "3", "4") })
		if _, text := nodetest.Ask(t, b.n, "/api/definitions"); strings.Contains(text, "shovel-position") {
			t.Errorf("positions are exported: %s", text)
		}
	})
}

func TestAShovelDoesNotActOnAMessagesOwnDedupID(t *testing.T) {
	b := benchAt(t, start(t, settings(t, 1)))
	b.declare("s.from", nil)
	b.declare("s.to", nil)
	for range 2 {
		b.must(b.ch.Publish("", "s.from", false, false, amqp.Publishing{
			Headers: amqp.Table{"x-dedup-id": "same", "x-pub-queue": "elsewhere"},
		}))
	}
	b.shovel("s", protocolPairs[0], "amqp://")
	for range 2 {
		if d := b.get("s.to"); d.Headers["x-dedup-id"] != "same" {
			t.Errorf("headers: %v", d.Headers)
		}
	}
}

func TestAShovelWaitsWhileTheDestinationBlocksPublishers(t *testing.T) {
	simulate(t, func(t *testing.T) {
		n, gauge := startGauged(t, settings(t, 1))
		here, there := benchAt(t, start(t, settings(t, 1))), benchAt(t, n)
		gauge.now.Store(&alarm.Reading{MemoryUsed: 16 << 30, MemoryTotal: 16 << 30, DiskFree: 500 << 30, DiskTotal: 1 << 40})
		eventually(t, "publishers are blocked", func() bool { return blocked(n) != "" })
		for _, protocols := range protocolPairs[:2] {
			here.declare(protocols[1]+".from", fragile)
			there.declare(protocols[1]+".to", nil)
			here.publish(protocols[1]+".from", numbered(0, 20)...)
			here.shovel(protocols[1], protocols, "amqp://guest:guest@"+nodetest.Address(n, "amqp"))
		}
		for _, protocols := range protocolPairs[:2] {
			here.state(protocols[1], "waiting", " publishers")
		}
		gauge.now.Store(&well)
		for _, protocols := range protocolPairs[:2] {
			there.expect(protocols[1]+".to", numbered(0, 20)...)
		}
	})
}
