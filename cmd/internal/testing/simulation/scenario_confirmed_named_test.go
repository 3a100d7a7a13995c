package simulation

import (
	"maps"
	"math/rand/v2"
	"sync"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

// namedWorker consumes the queue "work" in a named session, beside anonymous workers. It acknowledges
// its deliveries only after a resume, which must repeat each under its tag.
type namedWorker struct {
	jobs   *jobLedger
	client scriptedClient
	done   sync.WaitGroup
}

func connectNamed(n *Node) scriptedClient {
	return n.openClientWith("", amqp.Table{"x-session-id": "worker", "x-session-expiry": int32(600)})
}

func startNamedWorker(jobs *jobLedger, n *Node, prefetch int) *namedWorker {
	x := &namedWorker{jobs: jobs, client: connectNamed(n)}
	n.world.Must("set the prefetch", x.client.Qos(prefetch, 0, false))
	deliveries := x.client.subscribe("work", false)
	x.done.Go(func() {
		for d := range deliveries {
			jobs.record(d)
			jobs.mu.Lock()
			jobs.kept[d.DeliveryTag] = string(d.Body)
			jobs.mu.Unlock()
		}
	})
	return x
}

// resume checks the session's deliveries on a new connection, and ends the session.
func (x *namedWorker) resume(n *Node) {
	hangUp(x.client.conn)
	x.done.Wait()
	w, c := n.world, connectNamed(n)
	x.jobs.mu.Lock()
	kept := maps.Clone(x.jobs.kept)
	clear(x.jobs.kept)
	x.jobs.mu.Unlock()
	deliveries := c.subscribe("work", false)
	for range kept {
		d := nextFrom(w, "a delivery that the named session had got", deliveries)
		if want := kept[d.DeliveryTag]; string(d.Body) != want {
			w.Errorf("tag %d of the named session was %q, and is now %q", d.DeliveryTag, want, d.Body)
		}
		w.Must("acknowledge", d.Ack(false))
	}
	w.Must("end the named session", c.conn.Close())
}

// publishUnconfirmed sends jobs that a loss of power may undo.
func (l *jobLedger) publishUnconfirmed(conn *amqp.Connection, random *rand.Rand) {
	ch, err := conn.Channel()
	for i := 0; i < 30 && err == nil; i++ {
		err = ch.Publish("", "work", false, false, amqp.Publishing{Body: []byte(l.nextJob())})
		time.Sleep(Between(random, 0, 8*time.Millisecond))
	}
}
