package sidecartest

import (
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/amqp/sidecar"
	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest"
)

// lostPreconditions prepares, by name, something that a result needs. The returned function runs in the lost part.
var lostPreconditions = map[string]func(*application) func(){
	"a queue": func(b *application) func() { return func() { b.declare("results") } },
	"room": func(b *application) func() {
		_, err := b.QueueDeclare("results", true, false, false, false, amqp.Table{"x-max-length": int32(1), "x-overflow": "reject-publish"})
		b.s.must(err)
		b.publish("results", 0, 1)
		return func() { b.drain("results") }
	},
	"a binding": func(b *application) func() {
		b.s.must(b.declare("results", "audit").QueueBind("audit", "", "amq.fanout", false, nil))
		return func() {
			b.s.must(b.QueueBind("results", "", "amq.fanout", false, nil))
			b.s.must(b.QueueUnbind("audit", "", "amq.fanout", nil))
		}
	},
	"a policy": func(b *application) func() {
		s, path := b.declare("results").s, "/api/policies/%2f/brief"
		nodetest.Call(s.T, s.n, "PUT", path, `{"pattern":"results","definition":{"message-ttl":1}}`, 201)
		return func() {
			nodetest.Call(s.T, s.n, "PUT", path, `{"pattern":"results","definition":{"message-ttl":60000}}`, 204)
		}
	},
}

func TestAJobStaysIfThePromotedStandbyLacksWhatItsResultNeeds(t *testing.T) {
	for lost, prepare := range lostPreconditions {
		for _, kind := range []string{"plain", "automatic", "transacted", "second connection", "closed connection", "rejecting"} {
			t.Run(lost+"/"+kind, func(t *testing.T) {
				withSite(t, func(s *site) {
					s.addStandby(false)
					provide := prepare(s.bystander())
					a := s.application().declare("jobs")
					s.bystander().publish("jobs", 0, 1)
					s.loseTail(func() {
						provide()
						a.doJob(kind, map[string]string{"a binding": "amq.fanout"}[lost])
					}, func() {})
					s.wantNumbers("jobs", 0, 1)
				})
			})
		}
	}
}

func (a *application) doJob(kind, exchange string) {
	s, publisher := a.s, a
	job, _, err := a.Get("jobs", kind == "automatic")
	s.must(err)
	switch kind {
	case "rejecting":
		time.Sleep(lag)
		s.relay.set(cutAll) // the sidecar does not learn whether the rejection was applied
		s.must(job.Reject(false))
		return
	case "transacted":
		s.must(a.Tx())
	case "second connection", "closed connection":
		publisher = s.application()
	}
	s.must(publisher.Publish(exchange, "results", false, false, amqp.Publishing{Body: job.Body}))
	publisher.wantOpen()
	if kind != "automatic" {
		s.must(job.Ack(false))
	}
	switch kind {
	case "transacted":
		s.must(a.TxCommit())
	case "closed connection":
		s.must(publisher.conn.Close())
	}
}

func TestAnAutomaticAcknowledgementWithoutResultsIsRepeated(t *testing.T) {
	withSite(t, func(s *site) {
		s.addStandby(false)
		a := s.application().declare("jobs")
		s.bystander().publish("jobs", 0, 2)
		time.Sleep(3 * time.Second)
		s.loseTail(func() {
			_, _, err := a.Get("jobs", true)
			s.must(err)
		}, func() {})
		s.wantNumbers("jobs", 1, 2)
	})
}

func TestAChangedPasswordDropsNoPublishOfAClosedConnection(t *testing.T) {
	withSite(t, func(s *site) {
		s.addStandby(false)
		nodetest.Call(s.T, s.n, "PUT", "/api/users/ann", `{"password":"first","tags":""}`, 201)
		nodetest.Call(s.T, s.n, "PUT", "/api/permissions/%2f/ann", `{"configure":".*","write":".*","read":".*"}`, 201)
		all := []*application{s.application().declare("q"), s.applicationAt("ann:first@"+s.address, nil)}
		nodetest.Call(s.T, s.n, "PUT", "/api/users/ann", `{"password":"changed","tags":""}`, 204)
		s.loseTail(func() {
			for i, a := range all {
				a.publish("q", i, i+1)
				s.must(a.conn.Close())
				time.Sleep(100 * time.Millisecond)
			}
			time.Sleep(6 * time.Second)
		}, func() {})
		s.wantNumbers("q", 0, 2)
	})
}

func TestAClosedConnectionsPublishesWaitForTheChangedPassword(t *testing.T) {
	for _, logsIn := range []bool{true, false} {
		withSite(t, func(s *site) {
			s.addStandby(false)
			nodetest.NewUser(s.T, s.n, "ann", ".*", ".*", ".*")
			a := s.applicationAt("ann:secret@"+s.address, nil).declare("q")
			nodetest.Call(s.T, s.n, "PUT", "/api/users/ann", `{"password":"rotated","tags":""}`, 204)
			s.loseTail(func() {
				a.publish("q", 0, 3)
				s.must(a.conn.Close())
			}, func() {})
			time.Sleep(15 * time.Minute)
			if logsIn {
				s.must(s.applicationAt("ann:rotated@"+s.address, nil).conn.Close())
				time.Sleep(10 * time.Second)
				s.wantNumbers("q", 0, 3)
			}
			if err := s.sidecar.Shutdown(s.soon()); (err == nil) != logsIn {
				s.Errorf("the stop says: %v", err)
			}
		})
	}
}

func TestARepeatedPublishDisplacesOnlyOlderMessages(t *testing.T) {
	withSite(t, func(s *site) {
		s.addStandby(false)
		a := s.application()
		for _, name := range []string{"older", "newer"} {
			_, err := a.QueueDeclare(name, true, false, false, false, amqp.Table{"x-max-length": int32(2)})
			s.must(err)
		}
		a.publish("older", 0, 2)
		s.loseTail(func() {
			a.publish("older", 2, 4)
			a.publish("newer", 2, 4)
			a.wantOpen()
		}, func() { s.bystander().publish("newer", 4, 6) })
		s.wantNumbers("older", 2, 4)
		s.wantNumbers("newer", 4, 6)
	})
}

func TestNoPublisherContinuesWithoutAQueueThatThePromotionHasLost(t *testing.T) {
	withSite(t, func(s *site) {
		s.addStandby(false)
		idle, busy := s.application(), s.application()
		s.loseTail(func() {
			s.must(s.application().declare("own").conn.Close())
			s.bystander().declare("foreign")
			busy.publish("foreign", 0, 1)
			busy.wantOpen()
		}, func() {})
		busy.wantClosed(320, "unroutable")
		idle.publish("own", 0, 1)
		idle.wantOpen()
		s.wantNumbers("own", 0, 1)
	})
}

func TestAWorkerCannotAcknowledgeAJobWhoseResultWasRefused(t *testing.T) {
	withSite(t, func(s *site) {
		s.addStandby(false)
		makeRoom := lostPreconditions["room"](s.bystander())
		worker, publisher := s.application().declare("jobs"), s.application()
		s.must(publisher.Confirm(false))
		worker.publish("jobs", 0, 1)
		worker.take("jobs")
		s.loseTail(func() {
			makeRoom()
			publisher.publish("results", 0, 1)
			publisher.wantOpen()
		}, func() {})
		worker.wantClosed(320, "results of its jobs")
		s.wantNumbers("jobs", 0, 1)
		if stats := s.sidecar.Stats(); stats.Discarded != 1 {
			s.Errorf("%+v", stats)
		}
	})
}

func TestAWorkerWaitsUntilItsResultsAreRepeated(t *testing.T) {
	for _, lost := range []string{"room", "a queue"} {
		for _, kind := range []string{"plain", "confirmed", "transacted"} {
			for end, closes := range map[string]bool{"open": false, "closed": true} {
				t.Run(lost+"/"+kind+"/"+end, func(t *testing.T) {
					withSite(t, func(s *site) { s.acknowledgeBeforeTheRepeat(lost, kind, closes, time.Second) })
				})
			}
		}
	}
}

func TestAJobStaysIfItsResultIsRefusedLate(t *testing.T) {
	for _, closes := range []bool{false, true} {
		withSite(t, func(s *site) { s.acknowledgeBeforeTheRepeat("room", "confirmed", closes, 15*time.Second) })
	}
}

func (s *site) acknowledgeBeforeTheRepeat(lost, kind string, closes bool, delay time.Duration) {
	s.addStandby(false)
	provide := lostPreconditions[lost](s.bystander())
	worker, publisher := s.application().declare("jobs", "later"), s.application()
	worker.publish("jobs", 0, 1)
	job := worker.take("jobs")
	time.Sleep(3 * time.Second)
	s.failOver(func() {
		provide()
		publisher.publishResult(kind)
		if closes {
			s.must(publisher.conn.Close())
		}
		time.Sleep(lag)
		s.relay.set(cutAtPublish)
	})
	time.Sleep(4 * time.Second)
	s.must(job.Ack(false))
	worker.publish("later", 0, 1)
	time.Sleep(delay)
	s.relay.set(nil)
	time.Sleep(delay)
	worker.wantClosed(320, "results of its jobs")
	s.wantNumbers("jobs", 0, 1)
	s.wantNumbers("later", 0, 1)
	if stats := s.sidecar.Stats(); stats.Discarded != 1 {
		s.Errorf("%+v", stats)
	}
}

func (a *application) publishResult(kind string) {
	switch kind {
	case "confirmed":
		a.s.must(a.Confirm(false))
	case "transacted":
		a.s.must(a.Tx())
	}
	a.publish("results", 0, 1)
	if kind == "transacted" {
		a.s.must(a.TxCommit())
	}
	a.wantOpen()
}

func TestAJobStaysIfItsPublisherCannotLogInAtThePromotedStandby(t *testing.T) {
	withSite(t, func(s *site) {
		s.addStandby(false)
		worker := s.application().declare("jobs", "results")
		worker.publish("jobs", 0, 1)
		worker.take("jobs")
		s.loseTail(func() {
			nodetest.Call(s.T, s.n, "PUT", "/api/users/ann", `{"password":"first","tags":""}`, 201)
			nodetest.Call(s.T, s.n, "PUT", "/api/permissions/%2f/ann", `{"configure":".*","write":".*","read":".*"}`, 201)
			publisher := s.applicationAt("ann:first@"+s.address, nil)
			publisher.publishResult("confirmed")
		}, func() {})
		time.Sleep(10 * time.Second)
		worker.wantClosed(320, "results of its jobs")
		s.wantNumbers("jobs", 0, 1)
	})
}

func TestAJobStaysIfTheMemoryLimitHasDroppedTheResultOfAClosedConnection(t *testing.T) {
	withSite(t, func(s *site) {
		s.addStandby(false)
		s.startSidecar(sidecar.Options{MemoryLimit: 2000})
		worker, publisher := s.application().declare("jobs", "results"), s.application()
		s.must(publisher.Confirm(false))
		publisher.publish("jobs", 0, 1)
		worker.take("jobs")
		time.Sleep(2 * time.Second)
		s.loseTail(func() {
			s.must(publisher.Publish("", "results", false, false, amqp.Publishing{Body: make([]byte, 3000)}))
			time.Sleep(2 * time.Second)
			s.must(publisher.conn.Close())
		}, func() {})
		worker.wantClosed(320, "results of its jobs")
		s.wantNumbers("jobs", 0, 1)
	})
}

func TestAWorkerStaysIfThePromotedStandbyHasAllOfAClosedConnection(t *testing.T) {
	withSite(t, func(s *site) {
		s.addStandby(false)
		worker, publisher := s.application().declare("jobs", "results"), s.application()
		s.must(publisher.Confirm(false))
		publisher.publish("jobs", 0, 1)
		worker.take("jobs")
		time.Sleep(2 * time.Second)
		publisher.publish("results", 0, 1)
		s.must(publisher.conn.Close())
		time.Sleep(300 * time.Millisecond) // the standby gets the close, but the sidecar's watch has not begun
		s.failOver(func() {})
		time.Sleep(4 * time.Second)
		if worker.conn.IsClosed() {
			s.Error("the worker was closed, although the standby has every publish")
		}
		s.wantNumbers("results", 0, 1)
	})
}
