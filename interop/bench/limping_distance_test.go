package bench

import (
	"errors"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/interop/internal/harness"
)

// distantClient takes the steps of an ordinary program.
type distantClient struct {
	t    *testing.T
	url  string
	conn *amqp.Connection
	ch   *amqp.Channel
}

func connectDistantClient(t *testing.T, url string) distantClient {
	conn, err := amqp.Dial(url)
	must(t, err)
	ch, err := conn.Channel()
	must(t, err)
	return distantClient{t, url, conn, ch}
}

func (c distantClient) declare() {
	must(c.t, c.ch.ExchangeDeclare("orders", "topic", true, false, false, false, nil))
	_, err := c.ch.QueueDeclare("orders", true, false, false, false, nil)
	must(c.t, errors.Join(err, c.ch.QueueBind("orders", "#", "orders", false, nil)))
}

func (c distantClient) getNothing() {
	_, _, err := c.ch.Get("empty", false)
	must(c.t, err)
}

func (c distantClient) publishAndClose(ch *amqp.Channel) {
	must(c.t, errors.Join(ch.Publish("orders", "new", false, false, amqp.Publishing{Body: []byte("an order")}), ch.Close()))
}

func (c distantClient) useChannel() {
	ch, err := c.conn.Channel()
	must(c.t, err)
	c.publishAndClose(ch)
}

func (c distantClient) useConnection() {
	c = connectDistantClient(c.t, c.url)
	c.declare()
	c.publishAndClose(c.ch)
	must(c.t, c.conn.Close())
}

// TestLimpingDistance counts the round trips to a synchronous standby for which each step waits: the time that a
// distance adds to the step's median, divided by that distance. Without -measure it takes each step once.
func TestLimpingDistance(t *testing.T) {
	const roundTrip = 40 * time.Millisecond
	repeats := 1
	if *measuring {
		if !wanted("limping") {
			return
		}
		repeats = 15
	}
	p := harness.StartPair(t, harness.PairOptions{Args: []string{"--groups", "1"}})
	must(t, p.RequireSync(t.Context(), "block"))
	primary := p.Source.Node(1)
	direct, protected := connectDistantClient(t, primary.URL()), connectDistantClient(t, harness.StartSidecar(t, primary.AMQP).URL())
	direct.declare()
	_, err := direct.ch.QueueDeclare("empty", true, false, false, false, nil)
	must(t, err)
	if *measuring {
		startPacedPublishers(t, primary.URL()) // the standby then nearly always lacks something
	}
	timeAt := func(distance time.Duration, step func(distantClient), c distantClient) time.Duration {
		p.DelayLinks(distance / 2)
		var times []time.Duration
		for range repeats {
			began := time.Now()
			step(c)
			times = append(times, time.Since(began))
		}
		return medianTime(times)
	}
	for _, s := range []struct {
		name string
		goal int
		step func(distantClient)
	}{
		{"three redeclares", 0, distantClient.declare},
		{"an empty get", 0, distantClient.getNothing},
		{"open a channel, publish, close it", 1, distantClient.useChannel},
		{"connect, redeclare, publish, close", 2, distantClient.useConnection},
	} {
		trips := func(c distantClient) float64 {
			return max(timeAt(roundTrip, s.step, c)-timeAt(0, s.step, c), 0).Seconds() / roundTrip.Seconds()
		}
		t.Logf("%s: %.1f round trips directly, %.1f behind a sidecar; the goal is %d", s.name, trips(direct), trips(protected), s.goal)
	}
}
