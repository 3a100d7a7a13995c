package simulation

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

// queueFeatures are chosen at random. Length limits and short TTLs are left out, because
// docs/cluster-reference.md declares their differences.
var queueFeatures = []amqp.Table{
	{"x-max-priority": 5},
	{"x-queue-type": "quorum", "x-delivery-limit": 1},
	{"x-queue-type": "quorum"},
	{"x-queue-type": "classic"},
}

var programQueues = []string{"a", "b", "c", "dead"}

// queueProgram is a random program whose results do not depend on the order of deliveries.
type queueProgram struct {
	*World
	random  *rand.Rand
	clients []scriptedClient // one in each fragment
	sent    int
	results []string
}

func TestRandomProgramsHaveTheSameResultsOnAPlainAndAFragmentedVhost(t *testing.T) {
	Run(t, 3, func(w *World) {
		n := startFragments(w, 1).contact()
		plain, fragmented := runQueueProgram(n, ""), runQueueProgram(n, jobsName)
		for i := range plain {
			if plain[i] != fragmented[i] {
				w.Errorf("step %d differs\nplain:      %s\nfragmented: %s", i, plain[i], fragmented[i])
				return
			}
		}
	})
}

func runQueueProgram(n *Node, vhost string) []string {
	p := &queueProgram{World: n.world, random: rand.New(rand.NewPCG(n.world.seed, 0))}
	for fragment := range jobFragments {
		p.clients = append(p.clients, n.openInFragment(vhost, fragment))
	}
	for _, queue := range programQueues {
		p.declare(p.clients[0], queue)
	}
	for range 60 {
		p.results = append(p.results, p.step(Pick(p.random, p.clients), Pick(p.random, programQueues)))
	}
	for _, queue := range programQueues {
		p.results = append(p.results, p.read(p.clients[0], queue))
	}
	return p.results
}

func (p *queueProgram) declare(c scriptedClient, queue string) {
	arguments := maps.Clone(Pick(p.random, queueFeatures))
	if queue != "dead" && p.random.IntN(4) > 0 {
		arguments["x-dead-letter-exchange"] = ""
		arguments["x-dead-letter-routing-key"] = "dead"
	}
	c.declareWith(queue, arguments)
	p.Must("bind", c.QueueBind(queue, Pick(p.random, []string{"#", "a", "b"}), "amq.topic", false, nil))
}

func (p *queueProgram) step(c scriptedClient, queue string) string {
	switch n := p.random.IntN(20); {
	case n < 10:
		return p.publish(c, queue)
	case n < 16:
		return p.read(c, queue)
	case n < 17:
		return fmt.Sprint(c.QueuePurge(queue, false))
	case n < 18:
		defer p.declare(c, queue)
		return fmt.Sprint(c.QueueDelete(queue, false, false, false))
	}
	return fmt.Sprint(c.QueueDeclarePassive(queue, true, false, false, false, nil))
}

func (p *queueProgram) publish(c scriptedClient, key string) (result string) {
	for range 1 + p.random.IntN(5) {
		p.sent++
		m := amqp.Publishing{Body: fmt.Append(nil, p.sent), Priority: uint8(p.random.IntN(7))}
		if p.random.IntN(4) == 0 {
			m.Headers = amqp.Table{Pick(p.random, []string{"CC", "BCC"}): []any{Pick(p.random, programQueues)}}
		}
		if p.random.IntN(4) == 0 {
			m.Expiration = "3600000"
		}
		result += fmt.Sprint(c.confirms(Pick(p.random, []string{"", "amq.topic"}), key, m), " ")
	}
	return result
}

// read takes all messages of a queue by gets or by a consumer, and settles them in one way.
func (p *queueProgram) read(c scriptedClient, queue string) string {
	ch, err := c.conn.Channel()
	p.Must("open a channel", err)
	var all []amqp.Delivery
	if p.random.IntN(2) == 0 {
		deliveries, err := ch.Consume(queue, "reader", false, false, false, false, nil)
		time.Sleep(1500 * time.Millisecond)
		p.Must("consume", err)
		p.Must("cancel", ch.Cancel("reader", false))
		for d := range deliveries {
			all = append(all, d)
		}
	} else {
		for d, found, _ := ch.Get(queue, false); found; d, found, _ = ch.Get(queue, false) {
			all = append(all, d)
		}
	}
	var texts []string
	outcome := Pick(p.random, []string{"ack", "reject", "requeue", "close"})
	for _, d := range all {
		if outcome == "ack" {
			p.Must(outcome, d.Ack(false))
		} else if outcome != "close" {
			p.Must(outcome, d.Reject(outcome == "requeue"))
		}
		texts = append(texts, describeDelivery(d))
	}
	p.Must("close the channel", ch.Close())
	time.Sleep(200 * time.Millisecond) // lets the dead letters arrive
	slices.Sort(texts)
	return fmt.Sprintln(outcome, "of", queue, texts)
}

// describeDelivery returns the fields of a delivery that depend on neither time nor order.
func describeDelivery(d amqp.Delivery) string {
	deaths, _ := d.Headers["x-death"].([]any)
	for _, death := range deaths {
		delete(death.(amqp.Table), "time")
	}
	return fmt.Sprintln(string(d.Body), d.Exchange, d.RoutingKey, d.Redelivered, d.Priority, d.Expiration, d.Headers)
}
