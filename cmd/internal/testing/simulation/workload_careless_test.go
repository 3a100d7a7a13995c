package simulation

import (
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

// anyWorker returns a worker that is killed again and again. The seed chooses its settings.
func (a *application) anyWorker(name, from string, protocols ...string) *carelessClient {
	return &carelessClient{
		name:     name,
		from:     from,
		protocol: Pick(a.random, protocols),
		session:  Pick(a.random, []string{"", "", name}),
		prefetch: Pick(a.random, []int{1, 3, 20}),
		workMax:  400 * time.Millisecond,
		lifeMax:  Pick(a.random, []time.Duration{3 * time.Second, 6 * time.Second, time.Minute}),
	}
}

// WorkerChain is the workload of two workers in a row. Each publishes its result without a confirm, and
// then acknowledges its job. Every job must reach the end, in order.
func WorkerChain(w *World) Clients {
	a := newApplication(w, "chain")
	first := a.anyWorker("first worker", "jobs", oneChannel, twoChannels, byAMQP10, bySTOMP, byMQTT)
	second := a.anyWorker("second worker", "parts", oneChannel, twoChannels, byAMQP10, bySTOMP)
	first.to = second.from
	second.to = "results"
	if first.protocol != byMQTT {
		a.declareOrdered(first.from)
	}
	for _, c := range []*carelessClient{first, second} {
		a.declareOrdered(c.to)
		a.startWorker(c, func(link *carelessLink, d carelessDelivery) error {
			if err := link.publish(d.body); err != nil {
				return err
			}
			return d.acknowledge()
		})
	}
	a.startWorker(&carelessClient{name: "collector", protocol: oneChannel, from: second.to}, a.complete)
	a.startSource(first.from, "the chain")
	return a
}

// PoisonedJobs is the workload of a worker that crashes or hangs whenever it gets certain jobs. The delivery
// limit must remove those, so that every job is finished or dead-lettered.
func PoisonedJobs(w *World) Clients {
	const poisonInterval = 15
	a := newApplication(w, "poisoned")
	a.declare("dead", nil)
	a.declare("jobs", amqp.Table{
		"x-queue-type": "quorum", "x-delivery-limit": 2, "x-consumer-timeout": 2000,
		"x-dead-letter-exchange": jobExchange, "x-dead-letter-routing-key": "dead",
	})
	worker := a.anyWorker("worker", "jobs", oneChannel, oneChannel, bySTOMP)
	worker.workMax = 50 * time.Millisecond
	hangs := a.random.IntN(3) == 0
	a.startWorker(worker, func(link *carelessLink, d carelessDelivery) error {
		if a.find(d.body).number%poisonInterval != poisonInterval/2 {
			return a.complete(link, d)
		}
		for stuck := hangs; stuck; { // until the consumer timeout
			_, stuck = <-link.deliveries
		}
		return errKilled
	})
	collector := &carelessClient{name: "collector", protocol: oneChannel, from: "dead"}
	a.startWorker(collector, a.complete)
	a.startSource("jobs", "")
	return a
}

// RequeuedGroups is the workload of workers that have several messages of a group in flight, fail at times,
// and then follow the rule of docs/message-groups.md. They must finish each group's jobs in order.
func RequeuedGroups(w *World) Clients {
	a := newApplication(w, "requeued")
	a.declare("jobs", amqp.Table{
		"x-queue-type": "quorum", "x-delivery-limit": -1,
		"x-message-group-key": "header:sequence", "x-message-group-in-flight": Pick(a.random, []int{3, 20}),
		"x-delayed-retry-type": Pick(a.random, []string{"disabled", "disabled", "all"}), "x-delayed-retry-min": 100,
	})
	for i := range 1 + a.random.IntN(2) {
		worker := a.anyWorker(fmt.Sprint("worker ", i+1), "jobs", oneChannel)
		a.stopWorkers = append(a.stopWorkers, a.start(worker, a.workOnGroups))
	}
	a.startSource("jobs", "a", "a", "a", "b", "c")
	return a
}

func (a *application) workOnGroups(link *carelessLink) error {
	requeued := map[string][]string{} // for each group, the ids of the messages of which one must return
	return link.work(func(link *carelessLink, d carelessDelivery) error {
		group, id := a.find(d.body).sequence, d.v091.MessageId
		if slices.Contains(requeued[group], id) {
			delete(requeued, group)
		}
		if len(requeued[group]) == 0 && link.random.IntN(10) > 0 {
			return a.complete(link, d)
		}
		requeued[group] = append(requeued[group], id)
		return d.v091.Nack(false, true)
	})
}

// RemoteCalls is the workload of a caller and a server without confirms. While the caller's connection
// lasts, no reply may be left out, whatever happens to the server.
func RemoteCalls(w *World) Clients {
	a := newApplication(w, "calls")
	a.declareOrdered("requests")
	a.startWorker(a.anyWorker("server", "requests", oneChannel, twoChannels), func(link *carelessLink, d carelessDelivery) error {
		if err := link.channel.Publish("", d.v091.ReplyTo, false, false, amqp.Publishing{Body: d.v091.Body}); err != nil {
			return err
		}
		return d.acknowledge()
	})
	a.stopSources = append(a.stopSources, a.start(&carelessClient{name: "caller", protocol: oneChannel}, a.call))
	return a
}

// call sends requests, and takes their replies from an exclusive queue or by direct reply-to.
func (a *application) call(link *carelessLink) (err error) {
	queue := amqp.Queue{Name: "amq.rabbitmq.reply-to"}
	if link.random.IntN(2) == 0 {
		if queue, err = link.channel.QueueDeclare("", false, true, true, false, nil); err != nil {
			return err
		}
	}
	replies, err := link.channel.Consume(queue.Name, "", true, false, false, false, nil)
	if err != nil {
		return err
	}
	link.readers.Go(func() {
		for d := range replies {
			a.finish(a.find(string(d.Body)))
		}
	})
	return a.sendSteadily(link, time.Second, link.sequence(), func(j *job) error {
		return link.channel.Publish(jobExchange, "requests", false, false, amqp.Publishing{ReplyTo: queue.Name, Body: []byte(j.body())})
	})
}

// sequence returns a name for the jobs that a new connection sends.
func (l *carelessLink) sequence() string {
	return fmt.Sprintf("the %s (%s) at %s since %.3f", l.name, l.protocol, l.node.Name, l.application.world.elapsed().Seconds())
}

// sendSteadily sends new jobs until the connection ends. The client leaves a node at which none is finished.
func (a *application) sendSteadily(link *carelessLink, pauseMax time.Duration, sequence string, send func(*job) error) error {
	var pending []*job
	for link.pause(pauseMax) {
		if at := slices.IndexFunc(pending, a.isFinished); at >= 0 {
			pending = slices.DeleteFunc(pending[at:], a.isFinished)
			link.noteProgress()
		}
		if len(pending) >= jobBacklogMax && !a.inMaintenance.Load() {
			continue
		}
		j := a.add(sequence)
		pending = append(pending, j)
		if err := send(j); err != nil {
			return err
		}
	}
	return errDisconnected
}

// unconfirmed is the application of UnconfirmedPublishes.
type unconfirmed struct {
	*application
	newest atomic.Pointer[job]
	owes   atomic.Bool
}

// UnconfirmedPublishes is the workload of a publisher without confirms, and a consumer that may use auto-ack.
// A fault may lose the last messages of a connection. A planned operation may lose none that was sent before
// the publisher saw the close.
func UnconfirmedPublishes(w *World) Clients {
	u := &unconfirmed{application: newApplication(w, "unconfirmed")}
	u.declareOrdered("events")
	consumer := &carelessClient{name: "consumer", protocol: oneChannel, from: "events", prefetch: 20, workMax: 200 * time.Millisecond}
	if u.random.IntN(3) == 0 {
		consumer.autoAck = true
		consumer.workMax = 0
	}
	u.startWorker(consumer, u.complete)
	protocol := Pick(u.random, []string{oneChannel, oneChannel, byAMQP10, bySTOMP, byMQTT})
	publisher := &carelessClient{name: "publisher", protocol: protocol, to: "events", readLag: 50 * time.Millisecond}
	u.stopSources = append(u.stopSources, u.start(publisher, func(link *carelessLink) error {
		sequence := link.sequence()
		if consumer.autoAck { // a fault may lose any delivery
			sequence = ""
		}
		return u.sendSteadily(link, 300*time.Millisecond, sequence, func(j *job) error { return u.send(link, j) })
	}))
	return u
}

func (u *unconfirmed) send(link *carelessLink, j *job) error {
	u.newest.Store(j)
	err := link.publish(j.body())
	if err == nil && u.owes.Load() {
		u.owe(j)
	}
	return err
}

// BeginMaintenance implements maintained. It waits until both clients have a working connection.
func (u *unconfirmed) BeginMaintenance() {
	u.inMaintenance.Store(true)
	before := u.newest.Load()
	u.world.Await("the consumer in /"+u.name+" has caught up", func() error {
		if j := u.newest.Load(); j == before || !u.isFinished(j) {
			return fmt.Errorf("the newest is %v", j)
		}
		return nil
	})
	u.owes.Store(true)
}

func TestCarelessClientsLoseNoJob(t *testing.T) { Search(t, 4, carelessTheme().Run) }
