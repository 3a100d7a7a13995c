package sidecartest

import (
	"context"
	"net"
	"sync/atomic"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/amqp/sidecar"
	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest"
)

// lag is the time for which the asynchronous standby of these tests gets nothing before its promotion.
const lag = 2 * time.Second

func TestPublishersLoseNothingWhenALaggingStandbyIsPromoted(t *testing.T) {
	withSite(t, func(s *site) {
		s.addStandby(false)
		plain := s.application().declare("plain", "confirmed", "committed")
		confirmed, committed := s.application(), s.application()
		s.must(confirmed.Confirm(false))
		s.must(committed.Tx())
		plain.publish("plain", 0, 10)
		confirmed.publish("confirmed", 0, 10)
		committed.publish("committed", 0, 10)
		time.Sleep(5 * time.Second)
		if kept := s.sidecar.Stats().BufferedBytes; kept != 0 {
			s.Errorf("the sidecar keeps %d bytes that the standby has", kept)
		}
		var recent *application
		s.failOver(func() {
			recent = s.application().declare("new")
			own, err := recent.QueueDeclare("", false, false, true, false, nil)
			s.must(err)
			s.must(recent.QueueBind(own.Name, "", "amq.fanout", false, nil))
			for i := 10; i < 30; i++ {
				plain.publish("plain", i, i+1)
				confirmed.publish("confirmed", i, i+1)
				recent.publish("new", i, i+1)
				time.Sleep(lag / 20)
			}
			s.must(committed.TxCommit())
			committed.publish("committed", 10, 20)
		})
		plain.publish("plain", 30, 40)
		confirmed.publish("confirmed", 30, 40)
		recent.publish("new", 30, 40)
		committed.wantOpen()
		s.wantNumbers("plain", 0, 40)
		s.wantNumbers("confirmed", 0, 40)
		s.wantNumbers("new", 10, 40)
		s.wantNumbers("committed", 0, 10)
		s.must(committed.TxCommit())
		s.wantNumbers("committed", 10, 20)
	})
}

func TestALostDeliverysTagSettlesNoOtherMessage(t *testing.T) {
	withSite(t, func(s *site) {
		s.addStandby(false)
		worker := s.application().declare("jobs", "results")
		jobs := worker.consume("jobs", false)
		var held amqp.Delivery
		s.loseTail(func() {
			s.bystander().publish("jobs", 0, 2)
			job := worker.next(jobs)
			worker.publish("results", 0, 1)
			s.must(job.Ack(false))
			held = worker.next(jobs)
		}, func() { s.bystander().publish("jobs", 2, 5) })
		if job := worker.next(jobs); string(job.Body) != "2" || job.DeliveryTag <= held.DeliveryTag {
			s.Errorf("after the tag %d, the worker has got %+v", held.DeliveryTag, job)
		}
		s.must(held.Ack(true))
		worker.wantOpen()
		s.must(worker.conn.Close())
		s.wantNumbers("jobs", 2, 5)
		s.wantNumbers("results", 0, 1)
	})
}

func TestOnlyAStreamConsumerThatHasSeenLostMessagesIsClosed(t *testing.T) {
	withSite(t, func(s *site) {
		s.addStandby(false)
		publisher, fast, slow := s.application(), s.application(), s.application()
		_, err := publisher.QueueDeclare("s", true, false, false, false, amqp.Table{"x-queue-type": "stream"})
		s.must(err)
		read := func(a *application, prefetch int) <-chan amqp.Delivery {
			s.must(a.Qos(prefetch, 0, false))
			deliveries, err := a.Consume("s", "", false, false, false, false, nil)
			s.must(err)
			return deliveries
		}
		read(fast, 10)
		deliveries := read(slow, 1)
		publisher.publish("s", 0, 1)
		time.Sleep(time.Second)
		s.failOver(func() {
			publisher.publish("s", 1, 3)
			time.Sleep(lag)
		})
		fast.wantClosed(320, "a standby was promoted")
		for _, want := range []string{"0", "1", "2"} {
			if d := <-deliveries; string(d.Body) != want || d.Ack(false) != nil {
				s.Fatalf("got %q, want %q", d.Body, want)
			}
		}
	})
}

func TestALossBeyondTheMemoryLimitIsReported(t *testing.T) {
	withSite(t, func(s *site) {
		s.addStandby(false)
		s.startSidecar(sidecar.Options{MemoryLimit: 2000})
		a := s.application().declare("q")
		s.must(a.Confirm(false))
		time.Sleep(time.Second)
		s.failOver(func() { a.publish("q", 0, 100) })
		a.wantClosed(320, "confirmed messages may be missing")
		if stats := s.sidecar.Stats(); stats.Overflows == 0 || stats.Lost != 1 {
			s.Errorf("%+v", stats)
		}
	})
}

func TestTheSidecarNeverReturnsToAnOlderGeneration(t *testing.T) {
	withSite(t, func(s *site) {
		s.addStandby(true)
		a := s.application().declare("q")
		s.failOver(func() {})
		a.declare("q")
		nodetest.Stop(s.T, s.n)
		former := s.start(s.settings) // nobody has fenced it
		s.newClient(s.address)
		a.publish("q", 0, 5)
		time.Sleep(20 * time.Second)
		if attached := former.Broker().Stats.Attached.Load(); attached != 0 {
			s.Errorf("%d connections went to the former primary", attached)
		}
		s.n = s.start(s.otherSettings)
		s.wantNumbers("q", 0, 5)
	})
}

func TestTheAddressOfAStandbyIsEnough(t *testing.T) {
	withSite(t, func(s *site) {
		s.addStandby(false)
		s.startSidecar(sidecar.Options{URLs: []string{s.otherSettings.AMQP}})
		s.application().declare("q").publish("q", 0, 1)
		s.wantNumbers("q", 0, 1)
	})
}

func TestAnApplicationThatConnectsForEachMessageLosesNothing(t *testing.T) {
	withSite(t, func(s *site) {
		s.addStandby(false)
		publish := func(first, end int) {
			for i := first; i < end; i++ {
				a := s.application().declare("q")
				a.publish("q", i, i+1)
				s.must(a.conn.Close())
				time.Sleep(lag / 20)
			}
		}
		publish(0, 5)
		time.Sleep(10 * time.Second)
		if kept := s.sidecar.Stats().BufferedBytes; kept != 0 || s.sessions() != 0 {
			s.Errorf("%d bytes and %d sessions remain", kept, s.sessions())
		}
		older := s.application()
		publish(5, 10) // the standby gets these, but the sidecar does not learn that
		s.failOver(func() {
			older.publish("q", 10, 11)
			s.must(older.conn.Close())
			publish(11, 30)
		})
		time.Sleep(10 * time.Second)
		s.wantNumbers("q", 0, 30)
		if stats := s.sidecar.Stats(); stats.BufferedBytes != 0 || stats.Lost != 0 {
			s.Errorf("%+v", stats)
		}
	})
}

func TestClosedConnectionsPublishOnceAcrossAPromotionAndAMove(t *testing.T) {
	for name, movesFirst := range map[string]bool{"the move is first": true, "the promotion is first": false} {
		t.Run(name, func(t *testing.T) {
			withSite(t, func(s *site) {
				s.addStandby(false)
				var unreachable atomic.Bool
				s.startSidecar(sidecar.Options{DialContext: func(ctx context.Context, network, address string) (net.Conn, error) {
					if unreachable.Load() {
						return nil, net.ErrClosed
					}
					return s.relay.dial(ctx, network, address)
				}})
				publish := func(number int) {
					unreachable.Store(false)
					a := s.application().declare("q")
					unreachable.Store(true) // the sidecar cannot learn what the standby has
					a.publish("q", number, number+1)
					s.must(a.conn.Close())
				}
				publish(0)
				if movesFirst {
					s.move()
				}
				time.Sleep(lag)
				s.failOver(func() { publish(1) })
				if !movesFirst {
					s.move()
				}
				unreachable.Store(false)
				time.Sleep(10 * time.Second)
				s.wantNumbers("q", 0, 2)
			})
		})
	}
}
