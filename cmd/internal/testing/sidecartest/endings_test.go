package sidecartest

import (
	"context"
	"sync"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/amqp/sidecar"
	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest"
)

func TestAnEndingConnectionDeliversItsInputAndEndsItsSessionAtOnce(t *testing.T) {
	for name, end := range map[string]func(*application){
		"the application closes": func(a *application) {
			if err := a.conn.Close(); err != nil {
				a.s.Error(err)
			}
		},
		"the application dies": func(a *application) { _ = a.socket.Close() },
		"the sidecar is stopped": func(a *application) {
			if err := a.s.sidecar.Shutdown(a.s.Context()); err != nil {
				a.s.Error(err)
			}
			a.wantClosed(320, "stopping")
		},
	} {
		t.Run(name, func(t *testing.T) {
			withSite(t, func(s *site) {
				a := s.application().declare("jobs", "results")
				a.publish("jobs", 0, 2)
				done := a.take("jobs")
				a.take("jobs")
				nodetest.Stop(s.T, s.n)
				a.publish("results", 0, 50)
				s.must(done.Ack(false))
				go end(a)
				time.Sleep(time.Minute)
				s.n = s.start(s.settings)
				time.Sleep(time.Second)
				if n := s.sessions(); n != 0 {
					s.Errorf("%d sessions remain", n)
				}
				s.wantNumbers("results", 0, 50)
				d := s.bystander().take("jobs")
				if string(d.Body) != "1" || !d.Redelivered || d.Headers["x-delivery-count"] != int64(1) {
					s.Errorf("the unfinished job is %+v", d)
				}
			})
		})
	}
}

// closesInTime closes the connection, and reports whether that has ended within the timeout of php-amqplib.
func (a *application) closesInTime() bool {
	closed := make(chan error, 1)
	go func() { closed <- a.conn.Close() }()
	select {
	case err := <-closed:
		if err != nil {
			a.s.Errorf("the close has failed: %v", err)
		}
		return true
	case <-time.After(3 * time.Second):
		return false
	}
}

func TestOnlyACloseThatLosesAndFreesNothingIsAnsweredInAnOutage(t *testing.T) {
	outages := map[string]func(*site, *hop) (end func()){
		"silent":       func(_ *site, path *hop) func() { return path.begin(defect{holdsUp: true, holdsDown: true}) },
		"lost replies": func(_ *site, path *hop) func() { return path.begin(defect{holdsDown: true}) },
		"stopped": func(s *site, _ *hop) func() {
			nodetest.Stop(s.T, s.n)
			return func() { s.n = s.start(s.settings) }
		},
	}
	for name, begin := range outages {
		t.Run(name, func(t *testing.T) {
			withSite(t, func(s *site) {
				path := s.behindHop(sidecar.Options{})
				publisher, unstored := s.application().declare("stored", "jobs"), s.application().declare("unstored")
				publisher.publish("stored", 0, 5)
				publisher.publish("jobs", 0, 1)
				s.must(publisher.Close())
				getter, consumer, owner := s.application(), s.application(), s.application()
				named := s.applicationAt("guest:guest@"+s.address, amqp.Table{"x-session-id": "named"})
				getter.take("jobs")
				consumer.consume("jobs", false)
				s.must(owner.lock("exclusive"))

				end := begin(s, path)
				unstored.publish("unstored", 0, 5)
				if !publisher.closesInTime() {
					s.Error("the close of a publisher has waited, although its publishes were stored")
				}
				waiting := map[string]*application{
					"unstored": unstored, "getter": getter, "consumer": consumer, "owner": owner, "named": named,
				}
				var closing sync.WaitGroup
				for name, a := range waiting {
					closing.Go(func() {
						if a.closesInTime() {
							s.Errorf("the close of the connection %q was answered without a node", name)
						}
					})
				}
				closing.Wait()
				end()

				time.Sleep(30 * time.Second)
				if stats := s.sidecar.Stats(); stats.Protected != 0 || stats.Lost != 0 || stats.Discarded != 0 {
					s.Errorf("after the outage: %+v", stats)
				}
				if n := s.sessions(); n != 0 {
					s.Errorf("%d sessions remain", n)
				}
				s.wantNumbers("stored", 0, 5)
				s.wantNumbers("unstored", 0, 5)
			})
		})
	}
}

func TestACloseThatTheSidecarHasAnsweredLosesNothingAfterwards(t *testing.T) {
	for name, change := range map[string]func(s *site, publishAndClose func()){
		"a lagging standby is promoted": func(s *site, publishAndClose func()) { s.failOver(publishAndClose) },
		"the vhost moves": func(s *site, publishAndClose func()) {
			publishAndClose()
			s.move()
		},
		"an alarm begins": func(s *site, publishAndClose func()) {
			publishAndClose()
			s.setAlarm(true)
		},
	} {
		t.Run(name, func(t *testing.T) {
			withSite(t, func(s *site) {
				s.addStandby(false)
				path := s.behindHop(sidecar.Options{})
				a := s.application().declare("q")
				time.Sleep(time.Second) // the standby gets the session
				var endSilence func()
				change(s, func() {
					a.publish("q", 0, 5)
					s.must(a.Close())
					endSilence = path.begin(defect{holdsUp: true, holdsDown: true})
					if !a.closesInTime() {
						s.Error("the close has waited, although the publishes were stored")
					}
				})
				endSilence()
				time.Sleep(30 * time.Second)
				s.wantNumbers("q", 0, 5)
				if n := s.sessions(); n != 0 {
					s.Errorf("%d sessions remain", n)
				}
			})
		})
	}
}

func TestACloseWaitsForPublishesThatAnAlarmWithholds(t *testing.T) {
	withSite(t, func(s *site) {
		a := s.application().declare("q")
		s.setAlarm(true)
		a.publish("q", 0, 5)
		if a.closesInTime() {
			s.Error("the close was answered before the publishes were stored")
		}
		s.setAlarm(false)
		time.Sleep(10 * time.Second)
		s.wantNumbers("q", 0, 5)
	})
}

func TestACloseWaitsUntilASynchronousStandbyHasItsPublishes(t *testing.T) {
	withSite(t, func(s *site) {
		s.addStandby(true)
		a := s.application().declare("q")
		nodetest.Stop(s.T, s.standby)
		a.publish("q", 0, 5)
		if a.closesInTime() {
			s.Error("the close was answered without the standby")
		}
		s.standby = s.start(s.otherSettings)
		time.Sleep(10 * time.Second)
		s.wantNumbers("q", 0, 5)
	})
}

func TestAStopDuringAnOutageEndsInTimeAndSaysWhatIsLost(t *testing.T) {
	withSite(t, func(s *site) {
		a := s.application().declare("q")
		nodetest.Stop(s.T, s.n)
		a.publish("q", 0, 1)
		ctx, cancel := context.WithTimeout(s.Context(), 5*time.Second)
		defer cancel()
		began := time.Now()
		if err := s.sidecar.Shutdown(ctx); err == nil || time.Since(began) > 6*time.Second {
			s.Errorf("Shutdown returned %v after %v", err, time.Since(began))
		}
		if stats := s.sidecar.Stats(); stats.BufferedBytes != 0 || stats.Protected+stats.Waiting != 0 || stats.Discarded != 1 {
			s.Errorf("after Shutdown: %+v", stats)
		}
	})
}

func TestARestartedApplicationGetsItsExclusiveQueueAfterItsSidecarHasDied(t *testing.T) {
	withSite(t, func(s *site) {
		a := s.application().declare("jobs")
		a.publish("jobs", 0, 1)
		a.take("jobs")
		s.must(a.lock("own"))
		s.relay.set(cutAll)
		kill(s.sidecar)
		died := time.Now()
		time.Sleep(100 * time.Millisecond)
		s.startSidecar(sidecar.Options{})
		s.must(s.application().lock("own"))
		if waited := time.Since(died); waited < 4*time.Second || waited > 6*time.Second {
			s.Errorf("the session has stayed for %v", waited)
		}
		s.wantNumbers("jobs", 0, 1)
	})
}

func TestASessionWaitsLongerAfterTheLossOfItsNode(t *testing.T) {
	withSite(t, func(s *site) {
		a := s.application()
		for _, unreachable := range []time.Duration{25 * time.Second, 35 * time.Second} {
			s.must(a.lock("own"))
			nodetest.Stop(s.T, s.n)
			time.Sleep(2 * time.Minute) // the application's heartbeats are answered, and the session does not age
			s.relay.set(cutAll)
			s.n = s.start(s.settings)
			time.Sleep(unreachable)
			s.relay.set(nil)
		}
		a.wantClosed(320, "expired")
	})
}

func TestALongOutageClosesTheConnectionWithItsCause(t *testing.T) {
	withSite(t, func(s *site) {
		s.startSidecar(sidecar.Options{OutageTimeout: 20 * time.Second})
		a := s.application()
		nodetest.Stop(s.T, s.n)
		a.wantClosed(320, "connection refused")
	})
}

func TestANewConnectionWaitsForANode(t *testing.T) {
	withSite(t, func(s *site) {
		s.relay.set(cutAll)
		impatient := s.newClient(s.address)
		time.AfterFunc(3*time.Second, func() { _ = impatient.Close() })
		time.AfterFunc(8*time.Second, func() { s.relay.set(nil) })
		s.application().declare("q")
		if attached := s.n.Broker().Stats.Attached.Load(); attached != 1 {
			s.Errorf("%d connections have reached the node", attached)
		}
	})
}

func TestTheLossOfARightReachesTheApplication(t *testing.T) {
	type request struct{ method, path, body string }
	for name, r := range map[string]request{
		"closed":   {"DELETE", "/api/connections/username/ann", ""},
		"deleted":  {"DELETE", "/api/users/ann", ""},
		"excluded": {"DELETE", "/api/permissions/%2F/ann", ""},
		"no read":  {"PUT", "/api/permissions/%2F/ann", `{"configure":".*","write":".*","read":"other"}`},
	} {
		for _, when := range []string{"connected", "resumed", "unheard", "away"} {
			if name == "closed" && when == "away" { // there is no connection to close
				continue
			}
			t.Run(name+"/"+when, func(t *testing.T) {
				withSite(t, func(s *site) {
					nodetest.NewUser(s.T, s.n, "ann", ".*", ".*", ".*")
					a := s.applicationAt("ann:secret@"+s.address, nil).declare("q")
					deliveries, err := a.Consume("q", "", false, false, false, false, nil)
					s.must(err)
					switch when {
					case "resumed":
						s.restart()
					case "unheard":
						s.relay.set(cutAtClose)
					case "away":
						s.relay.set(cutAll)
					}
					time.Sleep(2 * time.Second)
					nodetest.Call(s.T, s.n, r.method, r.path, r.body, 204)
					time.Sleep(100 * time.Millisecond)
					s.bystander().publish("q", 0, 1)
					time.Sleep(100 * time.Millisecond)
					s.relay.set(nil)
					if d, open := <-deliveries; open {
						s.Fatalf("the application has got %+v", d)
					}
					s.wantNumbers("q", 0, 1)
				})
			})
		}
	}
}

func TestAConnectionResumesAtANodeWithLowerLimits(t *testing.T) {
	withSite(t, func(s *site) {
		a := s.application().declare("q")
		s.settings.ChannelMax = 10
		s.settings.FrameMax = 4096
		s.restart()
		const size = 300 << 10
		s.must(a.Publish("", "q", false, false, amqp.Publishing{Body: make([]byte, size)}))
		if got := len(a.take("q").Body); got != size {
			s.Errorf("the message has %d bytes", got)
		}
	})
}
