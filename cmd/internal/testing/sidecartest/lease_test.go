package sidecartest

import (
	"cmp"
	"context"
	"net"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/amqp/sidecar"
	"github.com/understudy-mq/understudy/amqp/v091/wire"
	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest"
)

// behindHop starts a sidecar whose connections pass a hop.
func (s *site) behindHop(o sidecar.Options) *hop {
	h := newHop()
	o.DialContext = func(ctx context.Context, _, address string) (net.Conn, error) { return dialThrough(ctx, address, h) }
	s.startSidecar(o)
	return h
}

func (s *site) wantLog(text string) {
	s.Helper()
	if log := s.warnings.String(); !strings.Contains(log, text) {
		s.Errorf("the log lacks %q:\n%s", text, log)
	}
}

func TestAStallEndsNoLease(t *testing.T) {
	for name, stall := range map[string]defect{"down": {holdsDown: true}, "up": {holdsUp: true}, "both": {holdsUp: true, holdsDown: true}} {
		t.Run(name, func(t *testing.T) {
			withSite(t, func(s *site) {
				path := s.behindHop(sidecar.Options{})
				a := s.application().declare("q")
				a.publish("q", 0, 1)
				job := a.take("q")
				end := path.begin(stall)
				time.Sleep(12 * time.Second)
				end()
				s.must(job.Ack(false))
				a.wantOpen()
				s.wantNumbers("q", 0, 0)
			})
		})
	}
}

func TestAfterItsLeaseASessionContinuesUnlessItHeldSomething(t *testing.T) {
	withSite(t, func(s *site) {
		path := s.behindHop(sidecar.Options{})
		idle := s.application().declare("idle", "jobs", "results", "partial")
		worker, transacted, b := s.application(), s.application(), s.bystander()
		deliveries := idle.consume("idle", false)
		idle.publish("jobs", 0, 2)
		idle.wantOpen()
		job := worker.take("jobs")
		s.must(transacted.Tx())
		other := transacted.take("jobs")
		end := path.cut(defect{refuses: true})
		idle.publish("idle", 0, 1)
		worker.publish("results", 0, 3)
		s.must(job.Ack(false))
		transacted.publish("partial", 0, 1)
		s.must(other.Ack(false))
		go transacted.TxCommit() //nolint:errcheck // the connection is closed
		time.Sleep(7 * time.Second)
		if jobs := b.drain("jobs"); len(jobs) != 2 {
			s.Errorf("after the lease, other workers get %v", jobs)
		}
		if q, err := b.QueueDeclarePassive("idle", true, false, false, false, nil); err != nil || q.Consumers != 0 {
			s.Errorf("after the lease, the queue has %d consumers: %v", q.Consumers, err)
		}
		end()
		s.must(idle.next(deliveries).Ack(false))
		idle.wantOpen()
		worker.wantClosed(320, "lease")
		transacted.wantClosed(320, "lease")
		s.wantNumbers("results", 0, 3)
		s.wantNumbers("partial", 0, 0)
		s.wantLog("could not hide a failover")
		if stats := s.sidecar.Stats(); stats.Failovers != 0 || stats.Lost != 2 {
			s.Errorf("%+v", stats)
		}
	})
}

func TestTheJobsOfAnApplicationThatDiesWithItsSiteAreSoonFree(t *testing.T) {
	withSite(t, func(s *site) {
		s.addStandby(true)
		a := s.application().declare("q")
		a.publish("q", 0, 1)
		a.take("q")
		s.failOver(func() { kill(s.sidecar) })
		promoted := time.Now()
		b := s.bystander()
		b.next(b.consume("q", false))
		if waited := time.Since(promoted); waited < 8*time.Second || waited > 12*time.Second {
			s.Errorf("the job was held for %v", waited)
		}
	})
}

func TestTheJobsOfASilentHostAreFreeWithoutHeartbeats(t *testing.T) {
	withSite(t, func(s *site) {
		path := s.behindHop(sidecar.Options{})
		c := s.unread() // it has no heartbeats
		go c.read()
		c.publishMany(1)
		c.send(1, &wire.BasicGet{Queue: "q"})
		c.flush()
		time.Sleep(time.Second)
		defer path.begin(defect{holdsUp: true, holdsDown: true})()
		time.Sleep(150 * time.Second)
		s.bystander().take("q")
	})
}

func TestPublishesOutliveTheOutageTimeout(t *testing.T) {
	withSite(t, func(s *site) {
		s.startSidecar(sidecar.Options{OutageTimeout: 20 * time.Second})
		a := s.application().declare("q")
		notices := a.conn.NotifyBlocked(make(chan amqp.Blocking, 2))
		nodetest.Stop(s.T, s.n)
		a.publish("q", 0, 30)
		a.wantClosed(320, "no node has served")
		if len(notices) != 2 || !(<-notices).Active {
			s.Error("the publisher was not blocked and unblocked")
		}
		time.Sleep(time.Minute)
		s.n = s.start(s.settings)
		s.wantNumbers("q", 0, 30)
	})
}

func TestPublishesOutliveTheirSession(t *testing.T) {
	withSite(t, func(s *site) {
		path := s.behindHop(sidecar.Options{})
		name := amqp.Table{"x-session-id": "brief", "x-session-expiry": int32(1)}
		a := s.applicationAt("guest:guest@"+s.address, name).declare("plain", "whole", "partial", "open", "jobs")
		a.publish("jobs", 0, 1)
		a.publish("plain", 0, 2)
		whole, partial, open := a.transacted(), a.transacted(), a.transacted()
		job := partial.take("jobs")
		end := path.cut(defect{refuses: true})
		s.must(a.Publish("missing", "", false, false, amqp.Publishing{}))
		a.publish("plain", 2, 5)
		whole.publish("whole", 0, 3)
		partial.publish("partial", 0, 2)
		s.must(job.Ack(false))
		open.publish("open", 0, 1)
		go whole.TxCommit()   //nolint:errcheck // the connection is closed
		go partial.TxCommit() //nolint:errcheck // likewise
		time.Sleep(8 * time.Second)
		end()
		a.wantClosed(320, "expired")
		time.Sleep(time.Second)
		for queue, count := range map[string]int{"plain": 5, "whole": 3, "partial": 0, "open": 0, "jobs": 1} {
			s.wantNumbers(queue, 0, count)
		}
		s.wantLog("may be duplicates")
		s.wantLog("no exchange 'missing'")
		if stats := s.sidecar.Stats(); stats.Discarded != 3 { // the partial transaction, and the refused publish
			s.Errorf("%+v", stats)
		}
	})
}

// transacted returns a further channel of the application's connection.
func (a *application) transacted() *application {
	other := *a
	var err error
	other.Channel, err = a.conn.Channel()
	a.s.must(err)
	a.s.must(other.Tx())
	return &other
}

func TestADeadApplicationsPublishesWaitForAnAlarmWithoutItsJobs(t *testing.T) {
	withSite(t, func(s *site) {
		a := s.application().declare("jobs", "results")
		a.publish("jobs", 0, 1)
		a.take("jobs")
		s.setAlarm(true)
		a.publish("results", 0, 5)
		_ = a.socket.Close()
		time.Sleep(8 * time.Second)
		s.wantNumbers("jobs", 0, 1)
		time.Sleep(20 * time.Second)
		s.setAlarm(false)
		s.awaitSessions(0)
		s.wantNumbers("results", 0, 5)
	})
}

func TestADeadApplicationsPublishesWaitForAnAlarmAtTheMemoryLimit(t *testing.T) {
	withSite(t, func(s *site) {
		s.startSidecar(sidecar.Options{MemoryLimit: memoryLimit})
		bulk, a := s.application().declare("bulk"), s.application().declare("q")
		s.setAlarm(true)
		for i := 0; i < 1000 && s.sidecar.Stats().BufferedBytes <= memoryLimit; i++ {
			s.must(bulk.Publish("", "bulk", false, false, amqp.Publishing{Body: make([]byte, 20_000)}))
			time.Sleep(time.Millisecond)
		}
		a.publish("q", 0, 5)
		_ = a.socket.Close()
		time.Sleep(20 * time.Second)
		s.wantWithinMemoryLimit()
		s.setAlarm(false)
		time.Sleep(10 * time.Second)
		s.wantNumbers("q", 0, 5)
	})
}

func TestThePauseCountsFromTheNodesLastFrame(t *testing.T) {
	withSite(t, func(s *site) {
		a := s.application().declare("q")
		var first *link
		s.relay.set(func(l *link, _ *wire.Frame, up bool) verdict {
			if first = cmp.Or(first, l); l == first && !up {
				return discard
			}
			return pass
		})
		began := time.Now()
		a.declare("other")
		if stats := s.sidecar.Stats(); stats.Failovers != 1 || (stats.Paused-time.Since(began)).Abs() > 100*time.Millisecond {
			s.Errorf("the application has waited %v: %+v", time.Since(began), stats)
		}
	})
}

func TestALongJobKeepsItsConnectionOnlyWithTheOption(t *testing.T) {
	for _, longJobs := range []bool{false, true} {
		withSite(t, func(s *site) {
			s.startSidecar(sidecar.Options{LongJobs: longJobs})
			job := newHop()
			conn, err := amqp.DialConfig("amqp://", amqp.Config{Heartbeat: 2 * time.Second, Dial: func(_, _ string) (net.Conn, error) {
				return through(s.connect(s.address), job), nil
			}})
			s.must(err)
			end := job.begin(defect{holdsUp: true})
			time.Sleep(20 * time.Second)
			end()
			if _, err := conn.Channel(); (err == nil) != longJobs {
				s.Errorf("with LongJobs %v: %v", longJobs, err)
			}
		})
	}
}

func TestAConsumerWhoseQueueCanExpireIsClosedAfterItsLease(t *testing.T) {
	withSite(t, func(s *site) {
		path := s.behindHop(sidecar.Options{})
		a := s.application()
		_, err := a.QueueDeclare("q", true, false, false, false, amqp.Table{"x-expires": int32(3000)})
		s.must(err)
		a.consume("q", false)
		end := path.cut(defect{refuses: true})
		time.Sleep(15 * time.Second)
		end()
		a.wantClosed(320, "lease")
	})
}

func TestAnApplicationThatRestartsInAnOutageGetsItsExclusiveQueue(t *testing.T) {
	withSite(t, func(s *site) {
		path := s.behindHop(sidecar.Options{})
		for range 10 {
			a := s.application()
			_, err := a.QueueDeclare("own", false, false, true, false, nil)
			s.must(err)
			time.AfterFunc(2*time.Second, path.cut(defect{refuses: true}))
			time.Sleep(500 * time.Millisecond)
			a.publish("own", 0, 200)
			_ = a.socket.Close()
		}
	})
}

func TestABacklogOutlivesAllThatEndsWithALease(t *testing.T) {
	withSite(t, func(s *site) {
		path := s.behindHop(sidecar.Options{})
		caller, publisher := s.application().declare("requests", "q"), s.application()
		caller.consume("amq.rabbitmq.reply-to", true)
		end := path.cut(defect{refuses: true})
		s.must(caller.Publish("", "requests", false, false, amqp.Publishing{ReplyTo: "amq.rabbitmq.reply-to", Body: []byte("0")}))
		caller.publish("requests", 1, 3)
		s.must(publisher.Publish("ended", "", false, false, amqp.Publishing{}))
		publisher.publish("q", 0, 3)
		time.Sleep(9 * time.Second)
		end()
		caller.wantClosed(320, "lease")
		publisher.wantClosed(320, "no exchange")
		s.wantNumbers("requests", 0, 3)
		s.wantNumbers("q", 0, 3)
		if stats := s.sidecar.Stats(); stats.Discarded != 1 {
			s.Errorf("%+v", stats)
		}
	})
}

func TestAnApplicationThatIgnoresTheCloseSoonLosesItsSocket(t *testing.T) {
	withSite(t, func(s *site) {
		path := s.behindHop(sidecar.Options{OutageTimeout: time.Second})
		c := s.unread()
		defer path.cut(defect{refuses: true})()
		go c.read() // it never answers
		time.Sleep(6 * time.Second)
		if stats := s.sidecar.Stats(); stats.Protected != 0 {
			s.Errorf("the socket still takes publishes: %+v", stats)
		}
	})
}
