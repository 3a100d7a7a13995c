package sidecartest

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/amqp/sidecar"
	"github.com/understudy-mq/understudy/amqp/v091/wire"
)

// loseTail promotes an asynchronous standby that lacks all that lost does. first runs before the sidecar resumes.
func (s *site) loseTail(lost, first func()) {
	time.Sleep(time.Second)
	s.failOver(func() {
		lost()
		time.Sleep(lag)
		s.relay.set(cutAll)
	})
	first()
	time.Sleep(100 * time.Millisecond)
	s.relay.set(nil)
	time.Sleep(4 * time.Second)
}

func TestWorkersRepeatTheirLostJobsExactly(t *testing.T) {
	kinds := []string{"plain", "transacted", "getting", "grouped", "named", "reopening", "closing", "new"}
	for name, newRule := range map[string]func(*rand.Rand) rule{"once": func(*rand.Rand) rule { return nil }, "cuts": everyInputFrame} {
		t.Run(name, func(t *testing.T) {
			withSite(t, func(s *site) {
				s.addStandby(false)
				var workers []func()
				var sidecars []*sidecar.Sidecar
				shared := s.relay
				for _, kind := range kinds {
					s.startSidecar(sidecar.Options{DialContext: shared.dial})
					s.relay = shared
					sidecars = append(sidecars, s.sidecar)
					workers = append(workers, s.worker(kind))
				}
				work := func(list []func()) {
					for _, doJob := range slices.Repeat(list, 3) {
						doJob()
					}
				}
				work(workers[:len(workers)-1])
				time.Sleep(3 * time.Second)
				s.failOver(func() {
					work(append(workers, workers[len(workers)-1]))
					time.Sleep(lag)
					s.relay.set(newRule(nil))
				})
				time.Sleep(30 * time.Second)
				s.relay.set(nil)
				work(workers)
				for _, each := range sidecars {
					if err := each.Shutdown(s.Context()); err != nil || each.Stats().Lost > 0 {
						s.Errorf("%v, %+v", err, each.Stats())
					}
				}
				for _, kind := range kinds {
					s.wantNumbers(kind+".results", 0, 9)
					s.wantNumbers(kind, 9, 12)
				}
			})
		})
	}
}

// worker fills a queue, and returns a function that does its next job.
func (s *site) worker(kind string) func() {
	b := s.bystander().declare(kind + ".results")
	arguments := map[string]amqp.Table{"grouped": {"x-message-group-key": "routing-key"}}[kind]
	_, err := b.QueueDeclare(kind, true, false, false, false, arguments)
	s.must(err)
	b.publish(kind, 0, 12)
	s.must(b.conn.Close())
	gets := slices.Contains([]string{"getting", "reopening", "closing"}, kind)
	address := s.address
	transacted := kind == "transacted" || kind == "closing"
	var a *application
	var jobs <-chan amqp.Delivery
	return func() {
		if a == nil || kind == "closing" {
			properties := map[string]amqp.Table{"named": {"x-session-id": "own", "x-session-expiry": int32(0)}}[kind]
			a = s.applicationAt("guest:guest@"+address, properties)
			s.must(a.Qos(2, 0, false))
			if transacted {
				s.must(a.Tx())
			}
			if !gets {
				jobs = a.consume(kind, false)
			}
		}
		if kind == "reopening" {
			s.must(a.Close())
			a.Channel, err = a.conn.Channel()
			s.must(err)
			s.must(a.Confirm(false))
		}
		var job amqp.Delivery
		if gets {
			job, _, err = a.Get(kind, false)
			s.must(err)
		} else {
			job = a.next(jobs)
		}
		number, _ := strconv.Atoi(string(job.Body))
		a.publish(kind+".results", number, number+1)
		s.must(job.Ack(true))
		if transacted {
			s.must(a.TxCommit())
		}
		if kind == "closing" {
			s.must(a.conn.Close())
		}
	}
}

func TestAReopenedChannelGetsNoConfirmOfItsPredecessor(t *testing.T) {
	withSite(t, func(s *site) {
		s.addStandby(false)
		c := s.unread()
		go c.read()
		publish := func(count int) {
			c.send(1, &wire.ConfirmSelect{})
			c.publishMany(count)
			s.awaitQuiet()
		}
		s.loseTail(func() {
			publish(3)
			c.send(1, &wire.ChannelClose{})
			c.flush()
			s.awaitQuiet()
			c.open(1)
			publish(1)
			c.take()
		}, func() {})
		c.publishMany(1)
		s.awaitQuiet()
		if got, messages := strings.TrimSpace(c.take()), len(s.bystander().drain("q")); got != "< 1 confirms: ack 2" || messages != 5 {
			s.Errorf("%d messages, and the application has got\n%s", messages, got)
		}
	})
}

func TestATransactionWhoseJobAnotherWorkerHasTakenIsNotApplied(t *testing.T) {
	for _, committed := range []bool{true, false} {
		withSite(t, func(s *site) {
			s.addStandby(false)
			a := s.application().declare("jobs", "results")
			a.publish("jobs", 0, 2)
			s.must(a.Tx())
			s.loseTail(func() {
				a.take("jobs")
				a.publish("results", 0, 2)
				s.must(a.take("jobs").Ack(true))
				if committed {
					s.must(a.TxCommit())
				}
			}, func() { s.must(s.bystander().take("jobs").Ack(false)) })
			if committed {
				a.wantOpen()
			} else if err := a.TxCommit(); err == nil || !strings.Contains(err.Error(), "rolled back") {
				s.Errorf("the commit returned %v", err)
			}
			s.wantNumbers("results", 0, 0)
			s.wantNumbers("jobs", 1, 2)
		})
	}
}

func TestAClosedConnectionsCommitIsResent(t *testing.T) {
	withSite(t, func(s *site) {
		s.addStandby(false)
		a := s.application().declare("q")
		s.must(a.Tx())
		a.publish("q", 0, 10)
		time.Sleep(3 * time.Second) // the standby has the publishes
		s.loseTail(func() {
			s.must(a.TxCommit())
			s.must(a.conn.Close())
		}, func() {})
		s.wantNumbers("q", 0, 10)
	})
}

// removals returns the methods that could keep messages for the exchange name from staying in the queue name.
func removals(name string, noWait bool) [][]wire.Method {
	return [][]wire.Method{
		{&wire.QueuePurge{Queue: name, NoWait: noWait}},
		{&wire.QueueDelete{Queue: name, NoWait: noWait}},
		{&wire.ExchangeDelete{Exchange: name, NoWait: noWait}},
		{&wire.ExchangeUnbind{Source: "amq.fanout", Destination: name, NoWait: noWait}},
		{&wire.QueueUnbind{Queue: name, Exchange: name}},
		{&wire.BasicGet{Queue: name, NoAck: true}, &wire.BasicGet{Queue: name}, &wire.BasicAck{Multiple: true}},
		{
			&wire.BasicConsume{Queue: name, ConsumerTag: "c", NoAck: true, NoWait: noWait},
			&wire.BasicCancel{ConsumerTag: "c", NoWait: noWait},
		},
	}
}

func TestNoResentMethodRemovesWhatTheNewPrimaryHasConfirmed(t *testing.T) {
	for _, mode := range []string{"stays", "closes"} {
		t.Run(mode, func(t *testing.T) {
			withSite(t, func(s *site) {
				s.addStandby(false)
				count := len(removals("", false))
				var clients []*client
				for i := range 2 * count {
					name, c := fmt.Sprint("q", i), s.newClient(s.address)
					c.open(1)
					c.send(1, &wire.ExchangeDeclare{Exchange: name, Type: "fanout", Durable: true})
					c.send(1, &wire.ExchangeBind{Source: "amq.fanout", Destination: name})
					c.send(1, &wire.QueueDeclare{Queue: name, Durable: true, AutoDelete: true})
					c.send(1, &wire.QueueBind{Queue: name, Exchange: name})
					c.flush()
					clients = append(clients, c)
				}
				publish := func(body string) {
					s.must(s.bystander().Publish("amq.fanout", "", false, false, amqp.Publishing{Body: []byte(body)}))
				}
				s.loseTail(func() {
					for i, c := range clients {
						for _, m := range removals(fmt.Sprint("q", i), i%2 == 1)[i/2] {
							c.send(1, m)
						}
						c.publishMany(1)
						if mode == "closes" {
							c.send(0, &wire.ConnectionClose{})
							c.flush()
						}
					}
				}, func() { publish("0") })
				publish("1")
				for i, c := range clients {
					s.wantNumbers(fmt.Sprint("q", i), 0, 2)
					if got := c.take(); mode != "closes" && i < 10 && !strings.Contains(got, "a standby was promoted") {
						s.Errorf("client %d is not told that its request was left out:\n%s", i, got)
					}
				}
			})
		})
	}
}

func TestACommitFailsIfItsJobWasPublishedInTheLostPart(t *testing.T) {
	withSite(t, func(s *site) {
		s.addStandby(false)
		publisher, worker := s.application().declare("jobs", "results"), s.application().transacted()
		var job amqp.Delivery
		s.loseTail(func() {
			publisher.publish("jobs", 0, 1)
			publisher.wantOpen()
			job = worker.take("jobs")
		}, func() {})
		worker.publish("results", 0, 1)
		s.must(job.Ack(false))
		if worker.TxCommit() == nil {
			s.Errorf("the commit has succeeded")
		}
		worker.wantClosed(320, "a standby was promoted, and the transaction was rolled back")
		s.wantNumbers("jobs", 0, 1)
		s.wantNumbers("results", 0, 0)
	})
}

func TestAJobStaysIfItsResultWasDroppedAtTheMemoryLimit(t *testing.T) {
	withSite(t, func(s *site) {
		s.addStandby(false)
		s.startSidecar(sidecar.Options{MemoryLimit: 2000})
		worker, publisher := s.application().declare("jobs", "results"), s.application()
		s.must(publisher.Confirm(false))
		publisher.publish("jobs", 0, 1)
		job := worker.take("jobs")
		time.Sleep(2 * time.Second)
		s.loseTail(func() {
			publisher.publish("results", 0, 20)
			s.must(job.Ack(false))
		}, func() {})
		worker.wantClosed(320, "results of its jobs") // it could hold further jobs
		s.wantNumbers("jobs", 0, 1)
	})
}
