package node

import (
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	amqp10 "github.com/Azure/go-amqp"
	amqp091 "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/core"
)

var workSeeds = flag.Uint64("work-seeds", 1, "how many seeds TestWorkIsBoundedAtEveryEntrance tries")

// stepsMax is the number of work steps that the state machine performs in about 50 ms.
const stepsMax = 5_000_000

// workOf sums up the step counters of a node's data groups.
func workOf(n *Node) (sum core.Work) {
	for _, g := range n.groups.All() {
		n.groups.View(g, func(m *core.View) {
			w := m.Work()
			sum.Steps += w.Steps
			sum.Peak = max(sum.Peak, w.Peak)
			sum.Refused += w.Refused
			sum.Deferred += w.Deferred
		})
	}
	return sum
}

func channelOf(t *testing.T, client *amqp091.Connection) *amqp091.Channel {
	ch, err := client.Channel()
	succeed(t, err)
	return ch
}

// bindQueues declares queues and binds each to an exchange, without waiting for each.
func bindQueues(t *testing.T, ch *amqp091.Channel, exchange string, from, to int, declared, bound amqp091.Table) {
	for i := from; i < to; i++ {
		name := fmt.Sprint(exchange, "-", i)
		_, err := ch.QueueDeclare(name, true, false, false, true, declared)
		succeed(t, err)
		succeed(t, ch.QueueBind(name, "#", exchange, i < to-1, bound))
	}
}

// entrances has a function for each protocol and API. They publish a message with a text header s
// to an exchange, and return the refusal, if any.
var entrances = map[string]func(t *testing.T, n *Node, exchange, s string) error{
	"0-9-1": func(t *testing.T, n *Node, exchange, s string) error {
		ch := channelOf(t, dial(t, n))
		closed := ch.NotifyClose(make(chan *amqp091.Error, 1))
		succeed(t, ch.Confirm(false))
		confirm, err := ch.PublishWithDeferredConfirm(exchange, "k", false, false, amqp091.Publishing{Headers: amqp091.Table{"s": s}})
		succeed(t, err)
		if confirm.Wait() {
			return nil
		}
		return <-closed
	},
	"1.0": func(t *testing.T, n *Node, exchange, s string) error {
		ctx := context.Background()
		conn, err := amqp10.Dial(ctx, "amqp://"+dial(t, n).RemoteAddr().String(), &amqp10.ConnOptions{
			SASLType: amqp10.SASLTypePlain("guest", "guest"),
		})
		succeed(t, err)
		defer conn.Close()
		session, err := conn.NewSession(ctx, nil)
		succeed(t, err)
		link, err := session.NewSender(ctx, "/exchanges/"+exchange+"/k", nil)
		succeed(t, err)
		return link.Send(ctx, &amqp10.Message{ApplicationProperties: map[string]any{"s": s}, Data: [][]byte{{1}}}, nil)
	},
	"HTTP": func(t *testing.T, n *Node, exchange, s string) error {
		status, body := request(t, n, "guest:guest", "POST", "/api/exchanges/%2F/"+exchange+"/publish",
			`{"routing_key":"k","payload":"x","payload_encoding":"string","properties":{"headers":{"s":"`+s+`"}}}`)
		if status/100 != 2 {
			return fmt.Errorf("%d %s", status, body)
		}
		return nil
	},
}

// Over every protocol and API, ten times the bindings cost at most 15 times the work, and a publish
// that would take more than the work limit is refused with an error that names the limit.
func TestWorkIsBoundedAtEveryEntrance(t *testing.T) {
	t.Parallel()
	n := serving(t, settings(t, 1))
	ch := channelOf(t, dial(t, n))
	for seed := range *workSeeds {
		r := rand.New(rand.NewPCG(seed, 1))
		exchange := fmt.Sprint("x", seed)
		header := strings.Repeat("x", 20_000+r.IntN(40_000))
		selector := amqp091.Table{"x-selector": "s LIKE '%" + strings.Repeat("x", 10+r.IntN(1000)) + "y' OR s IS NOT NULL"}
		succeed(t, ch.ExchangeDeclare(exchange, "topic", true, false, false, false, nil))
		before, bound := map[string]uint64{}, 0
		for _, bindings := range []int{3, 30, 300} {
			bindQueues(t, ch, exchange, bound, bindings, nil, selector)
			bound = bindings
			for name, publish := range entrances {
				steps := workOf(n).Steps
				err := publish(t, n, exchange, header)
				steps = workOf(n).Steps - steps
				if over := bindings == 300; over != (err != nil) || (over && !strings.Contains(err.Error(), "work limit of")) {
					t.Errorf("seed %d, %s, %d bindings: %v", seed, name, bindings, err)
				}
				if before[name] != 0 && steps > 15*before[name] {
					t.Errorf("seed %d, %s: %d steps for %d bindings, %d for a tenth", seed, name, steps, bindings, before[name])
				}
				before[name] = steps
			}
		}
		administer(t, n, "PUT", "/api/policies/%2F/p",
			fmt.Sprintf(`{"pattern":"(?:.?){%d}[0-8]$","definition":{"max-length":%d}}`, 500+r.IntN(500), seed+1))
		if _, body := request(t, n, "guest:guest", "GET", "/api/queues/%2F/"+exchange+"-298", ""); !strings.Contains(body,
			fmt.Sprintf(`"max-length":%d`, seed+1)) {
			t.Errorf("seed %d: the last queue lacks the policy that was just set: %s", seed, body)
		}
	}
	status, body := request(t, n, "guest:guest", "PUT", "/api/policies/%2F/p",
		`{"pattern":"`+strings.Repeat("(?:.?){1000}", 85)+`!","definition":{"max-length":1}}`)
	if status != 400 || !strings.Contains(body, "limit is 10000") {
		t.Errorf("an oversized pattern: %d %s", status, body)
	}
	if w := workOf(n); w.Peak > stepsMax || w.Deferred == 0 {
		t.Errorf("%+v: want no command above %d steps, and the policy in slices", w, stepsMax)
	}
}

func TestAPipelineOfCostlyPublishesIsConfirmedAndArrivesInOrder(t *testing.T) {
	t.Parallel()
	n := serving(t, settings(t, 1))
	ch := channelOf(t, dial(t, n))
	succeed(t, ch.ExchangeDeclare("x", "topic", true, false, false, false, nil))
	bindQueues(t, ch, "x", 0, 4, nil, amqp091.Table{"x-selector": strings.Repeat("1+", 2000) + "1>0"})
	succeed(t, ch.Confirm(false))
	const count = 600
	var confirms []*amqp091.DeferredConfirmation
	for i := range count {
		confirm, err := ch.PublishWithDeferredConfirm("x", "k", false, false, amqp091.Publishing{Body: fmt.Appendf(nil, "%100d", i)})
		succeed(t, err)
		confirms = append(confirms, confirm)
	}
	deliveries, err := ch.Consume("x-3", "", true, false, false, false, nil)
	succeed(t, err)
	for i, confirm := range confirms {
		if got := string((<-deliveries).Body); !confirm.Wait() || got != fmt.Sprintf("%100d", i) {
			t.Fatalf("message %d: confirmed %v, got %q", i, confirm.Acked(), got)
		}
	}
	if w := workOf(n); w.Steps < 3*stepsMax || w.Refused > 0 {
		t.Errorf("%+v", w)
	}
}

// ringOfDeadLetters publishes to queues that all overflow into each other.
func ringOfDeadLetters(t *testing.T) *Node {
	n := serving(t, settings(t, 1))
	ch := channelOf(t, dial(t, n))
	succeed(t, ch.ExchangeDeclare("ring", "fanout", true, false, false, false, nil))
	bindQueues(t, ch, "ring", 0, 100, amqp091.Table{"x-max-length": int32(0), "x-dead-letter-exchange": "ring"}, nil)
	succeed(t, ch.Publish("ring", "", false, false, amqp091.Publishing{}))
	return n
}
