package simulation

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync/atomic"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/cmd/internal/api"
)

const (
	// jobExchange routes to each queue of an application by the queue's name. MQTT can use it too.
	jobExchange = "amq.topic"
	// jobBacklogMax is the number of unfinished jobs at which their source waits.
	jobBacklogMax = 12
)

var (
	errKilled       = errors.New("the client's process has ended, and starts again")
	errDisconnected = errors.New("the connection has ended")
)

// application is a vhost with clients that are written as in a tutorial.
type application struct {
	resultLedger
	vhost  api.Vhost
	random *rand.Rand // for the choices at its start

	inMaintenance atomic.Bool
	stopSources   []func()
	stopWorkers   []func()
}

func newApplication(w *World, name string) *application {
	random := w.Random("application " + name)
	vhost := addVhost(w, name, Pick(random, []placementRule{{}, {}, {}, {Sync: "confirmed"}}), api.NewVhost{})
	w.Eventf("/%s has the class %s", name, vhost.Class)
	return &application{resultLedger: resultLedger{world: w, name: name}, vhost: vhost, random: random}
}

func (a *application) declare(queue string, arguments amqp.Table) {
	a.world.Await(fmt.Sprintf("/%s has the queue %s with %v", a.name, queue, arguments), func() error {
		conn, err := Pick(a.random, a.world.Sites[0].Nodes).dialAMQP(a.name, nil)
		if err != nil {
			return err
		}
		defer hangUp(conn)
		ch, err := conn.Channel()
		if err != nil {
			return err
		}
		_, err = ch.QueueDeclare(queue, true, false, false, false, arguments)
		return errors.Join(err, ch.QueueBind(queue, queue, jobExchange, false, nil))
	})
}

// declareOrdered declares a queue at which a worker's new connection waits for the end of its old one.
func (a *application) declareOrdered(queue string) {
	a.declare(queue, amqp.Table{"x-single-active-consumer": true})
}

// start runs a client, and calls use for each of its connections.
func (a *application) start(c *carelessClient, use func(*carelessLink) error) (stop func()) {
	return startVisits(a.world, a.name+" "+c.name, func(ctx context.Context, v *clientVisit) error {
		link := &carelessLink{carelessClient: c, clientVisit: v, application: a, deliveries: make(chan carelessDelivery, deliveriesMax)}
		if err := carelessProtocols[c.protocol](link, ctx); err != nil {
			return err
		}
		c.hasConnected.Store(true)
		v.admitted = true
		link.noteProgress()
		began := a.world.elapsed()
		err := use(link)
		a.world.Eventf("/%s: the %s (%s, session %q) has left %s after %.3f s: %v",
			a.name, c.name, c.protocol, c.session, v.node.Name, (a.world.elapsed() - began).Seconds(), err)
		return err
	})
}

// startWorker runs a client that handles one delivery after the other.
func (a *application) startWorker(c *carelessClient, handle func(*carelessLink, carelessDelivery) error) {
	a.stopWorkers = append(a.stopWorkers, a.start(c, func(link *carelessLink) error { return link.work(handle) }))
	a.world.Await("the "+c.name+" of /"+a.name+" has subscribed", func() error {
		if !c.hasConnected.Load() {
			return errDisconnected
		}
		return nil
	})
}

// complete is the handler of an application's last worker.
func (a *application) complete(_ *carelessLink, d carelessDelivery) error {
	a.finish(a.find(d.body))
	return d.acknowledge()
}

// startSource runs the only careful client. It sends each burst of jobs until that is confirmed.
func (a *application) startSource(queue string, sequences ...string) {
	var burst []*job
	a.stopSources = append(a.stopSources, a.start(&carelessClient{name: "source", protocol: oneChannel}, func(link *carelessLink) error {
		err := link.channel.Confirm(false)
		for err == nil && link.pause(2*time.Second) {
			link.noteProgress()
			if len(burst) == 0 && len(a.missing()) < jobBacklogMax {
				for range 1 + link.random.IntN(burstMax) {
					burst = append(burst, a.add(Pick(link.random, sequences)))
				}
			}
			if err = a.submit(link, queue, burst); err == nil {
				burst = nil
			}
		}
		return cmp.Or(err, errDisconnected)
	}))
}

func (a *application) submit(link *carelessLink, queue string, jobs []*job) error {
	var confirms []*amqp.DeferredConfirmation
	for _, j := range jobs {
		pending, err := link.channel.PublishWithDeferredConfirm(jobExchange, queue, false, false, amqp.Publishing{
			MessageId:    fmt.Sprint(link.random.Uint64()),
			DeliveryMode: amqp.Persistent,
			Headers:      amqp.Table{"sequence": j.sequence},
			Body:         []byte(j.body()),
		})
		if err != nil {
			return err
		}
		confirms = append(confirms, pending)
	}
	for i, pending := range confirms {
		if !pending.Wait() {
			return errUnconfirmed
		}
		a.owe(jobs[i])
	}
	return nil
}

// Groups returns the data groups that these clients need, or nil for all.
func (a *application) Groups() []uint64 { return a.world.groupsNeededBy(a.vhost) }

// Finish implements Clients.
func (a *application) Finish() {
	inTurn(a.stopSources...)()
	a.awaitOwed()
	inTurn(a.stopWorkers...)()
	created, finished := a.counts()
	a.world.Eventf("/%s has finished %d of %d jobs", a.name, finished, created)
}
