package sidecartest

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net"
	"strconv"
	"strings"
	"testing"
	"time"

	amqp10 "github.com/Azure/go-amqp"
	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/amqp/sidecar"
	"github.com/understudy-mq/understudy/amqp/v091/wire"
	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest"
)

// These tests apply the sidecar's rules to AMQP 1.0.

const (
	presettled = amqp10.SenderSettleModeSettled
	confirmed  = amqp10.SenderSettleModeUnsettled
)

func TestAnEndingConnectionOfAMQP10DeliversItsInputAndEndsItsSessionAtOnce(t *testing.T) {
	for name, end := range map[string]func(*application10){
		"the application closes": func(a *application10) { _ = a.conn.Close() },
		"the application dies":   func(a *application10) { _ = a.socket.Close() },
		"the sidecar is stopped": func(a *application10) {
			if err := a.s.sidecar.Shutdown(a.s.Context()); err != nil {
				a.s.Error(err)
			}
			a.wantClosed("stopping")
		},
	} {
		t.Run(name, func(t *testing.T) {
			withSite(t, func(s *site) {
				s.bystander().declare("jobs", "results").publish("jobs", 0, 2)
				a := s.application10()
				jobs, results := a.receiver("jobs", amqp10.ReceiverOptions{Credit: 2}), a.sender("/queues/results", presettled)
				done := jobs.next(0)
				jobs.next(1)
				nodetest.Stop(s.T, s.n)
				results.send(0, 50)
				jobs.accept(done)
				go end(a)
				time.Sleep(time.Minute)
				s.n = s.start(s.settings)
				time.Sleep(time.Second)
				if n := s.sessions(); n != 0 {
					s.Errorf("%d sessions remain", n)
				}
				s.wantNumbers("results", 0, 50)
				s.wantNumbers("jobs", 1, 2)
				if stats := s.sidecar.Stats(); stats.BufferedBytes != 0 || stats.Protected+stats.Waiting != 0 ||
					stats.Lost+stats.Discarded != 0 {
					s.Errorf("%+v", stats)
				}
			})
		})
	}
}

func TestADrainLetsAWorkerOfAMQP10InTheSameProcessFinish(t *testing.T) {
	withSite(t, func(s *site) {
		s.bystander().declare("jobs", "results").publish("jobs", 0, 1)
		socket, err := s.sidecar.Dial("", "")
		s.must(err)
		a := s.application10On(socket, loginOf("guest", "guest"))
		jobs := a.receiver("jobs", amqp10.ReceiverOptions{})
		job := jobs.next(0)
		s.restart()
		began, stopped := time.Now(), s.drain()
		time.Sleep(4 * time.Second)
		a.sender("/queues/results", confirmed).send(0, 1)
		jobs.accept(job)
		s.must(a.conn.Close())
		if err := <-stopped; err != nil || time.Since(began) > 8*time.Second {
			s.Errorf("the drain returned %v after %v", err, time.Since(began))
		}
		s.wantNumbers("jobs", 0, 0)
		s.wantNumbers("results", 0, 1)
	})
}

func TestALongOutageClosesAConnectionOfAMQP10WithItsCause(t *testing.T) {
	withSite(t, func(s *site) {
		s.startSidecar(sidecar.Options{OutageTimeout: 20 * time.Second})
		o := loginOf("guest", "guest")
		o.IdleTimeout = 4 * time.Second
		a := s.application10On(s.connect(s.address), o)
		nodetest.Stop(s.T, s.n)
		go a.NewSender(s.soon(), "/queues/q", nil) //nolint:errcheck // its lookup must not stop the heartbeats
		a.wantClosed("connection refused")
	})
}

func TestAMQP10LosesNothingWhenALaggingStandbyIsPromoted(t *testing.T) {
	for name, newRule := range map[string]func(*rand.Rand) rule{"once": func(*rand.Rand) rule { return nil }, "cuts": everyInputFrame} {
		t.Run(name, func(t *testing.T) {
			withSite(t, func(s *site) {
				s.addStandby(false)
				s.bystander().declare("plain", "confirmed", "closed", "jobs", "results").publish("jobs", 0, 12)
				plain, sure := s.application10().sender("/queues/plain", presettled), s.application10().sender("/queues/confirmed",
					confirmed)
				shared, first := s.relay, s.address
				s.startSidecar(sidecar.Options{DialContext: shared.dial}) // other publishes could be the worker's results
				s.relay = shared
				worker := s.application10()
				jobs, results := worker.receiver("jobs", amqp10.ReceiverOptions{Credit: 3}), worker.sender("/queues/results", confirmed)
				work := func(first, end int) {
					for i := first; i < end; i++ {
						plain.send(i, i+1)
						sure.send(i, i+1)
						job := jobs.next(i)
						results.send(i, i+1)
						jobs.accept(job)
					}
				}
				work(0, 4)
				s.address = first
				s.loseTail(func() {
					work(4, 8)
					short := s.application10()
					short.sender("/queues/closed", confirmed).send(0, 3)
					s.must(short.conn.Close())
				}, func() { time.AfterFunc(101*time.Millisecond, func() { s.relay.set(newRule(nil)) }) })
				work(8, 12)
				s.must(worker.conn.Close())
				for queue, end := range map[string]int{"plain": 12, "confirmed": 12, "results": 12, "jobs": 0, "closed": 3} {
					s.wantNumbers(queue, 0, end)
				}
			})
		})
	}
}

func TestAMQP10RepeatsTheDeclareThatAPromotionHasLost(t *testing.T) {
	withSite(t, func(s *site) {
		s.addStandby(false)
		var sender sender10
		s.loseTail(func() {
			sender = s.application10().sender("new", confirmed)
			sender.send(0, 3)
		}, func() {})
		sender.send(3, 5)
		s.wantNumbers("new", 0, 5)
	})
}

func TestALostDeliveryOfAMQP10SettlesNoOtherMessage(t *testing.T) {
	withSite(t, func(s *site) {
		s.addStandby(false)
		s.bystander().declare("jobs")
		worker := s.application10()
		jobs := worker.receiver("jobs", amqp10.ReceiverOptions{Credit: 3})
		var held *amqp10.Message
		s.loseTail(func() {
			s.bystander().publish("jobs", 0, 2)
			jobs.accept(jobs.next(0))
			held = jobs.next(1)
		}, func() { s.bystander().publish("jobs", 2, 5) })
		jobs.next(2)
		jobs.accept(held)
		s.must(worker.conn.Close())
		s.wantNumbers("jobs", 2, 5)
	})
}

func TestRefusalsOfAMQP10AreTheSameThroughTheSidecar(t *testing.T) {
	withSite(t, func(s *site) {
		nodetest.NewUser(s.T, s.n, "ann", "^own$", "^amq.default$", "^own$")
		nodetest.NewUser(s.T, s.n, "full", ".*", ".*", ".*")
		nodetest.Call(s.T, s.n, "PUT", "/api/user-limits/full/max-connections", `{"value":0}`, 204)
		s.bystander().declare("other")
		send := func(target string, m *amqp10.Message) func(*amqp10.Session) error {
			return func(session *amqp10.Session) error {
				sender, err := session.NewSender(s.soon(), target, nil)
				if err != nil {
					return err
				}
				return sender.Send(s.soon(), m, nil)
			}
		}
		plain, to := amqp10.NewMessage(nil), "/exchanges/amq.topic/key"
		for name, c := range map[string]struct {
			user, password, vhost string
			properties            map[string]any
			use                   func(*amqp10.Session) error
		}{
			"password": {user: "ann", password: "wrong"},
			"vhost":    {user: "ann", password: "secret", vhost: "vhost:missing"},
			"limit":    {user: "full", password: "secret"},
			"missing session": {user: "ann", password: "secret",
				properties: map[string]any{"x-session-id": "s", "x-session-expect": "resume"}},
			"declare":  {user: "ann", password: "secret", use: send("new", plain)},
			"exchange": {user: "ann", password: "secret", use: send(to, plain)},
			"anonymous": {user: "ann", password: "secret",
				use: send("", &amqp10.Message{Properties: &amqp10.MessageProperties{To: &to}, Value: 1})},
			"user id": {user: "ann", password: "secret", use: send("/queues/other",
				&amqp10.Message{Properties: &amqp10.MessageProperties{UserID: []byte("guest")}, Value: 1})},
			"size": {user: "ann", password: "secret", use: send("/queues/other", amqp10.NewMessage(make([]byte, 200<<20)))},
			"read": {user: "ann", password: "secret", use: func(session *amqp10.Session) error {
				_, err := session.NewReceiver(s.soon(), "/queues/other", nil)
				return err
			}},
		} {
			try := func(address string) error {
				o := loginOf(c.user, c.password)
				o.HostName, o.Properties = c.vhost, c.properties
				conn, err := amqp10.NewConn(s.soon(), s.connect(address), &o)
				if err != nil {
					return err
				}
				defer conn.Close()
				session, err := conn.NewSession(s.soon(), nil)
				if err != nil || c.use == nil {
					return err
				}
				return c.use(session)
			}
			if got, want := try(s.address), try(s.direct()); want == nil || fmt.Sprint(got) != want.Error() {
				s.Errorf("%s: %v, want %v", name, got, want)
			}
		}
		s.wantNumbers("other", 0, 0)
	})
}

func TestTheLossOfARightReachesAnApplicationOfAMQP10(t *testing.T) {
	type request struct{ method, path, body string }
	for name, r := range map[string]request{
		"deleted":  {"DELETE", "/api/users/ann", ""},
		"excluded": {"DELETE", "/api/permissions/%2F/ann", ""},
		"no right": {"PUT", "/api/permissions/%2F/ann", `{"configure":".*","write":"other","read":"other"}`},
	} {
		for when, rule := range map[string]rule{"connected": nil, "away": cutAll} {
			t.Run(name+"/"+when, func(t *testing.T) {
				withSite(t, func(s *site) {
					nodetest.NewUser(s.T, s.n, "ann", ".*", ".*", ".*")
					s.bystander().declare("q")
					a := s.application10On(s.connect(s.address), loginOf("ann", "secret"))
					receiver, sender := a.receiver("q", amqp10.ReceiverOptions{}), a.sender("/queues/q", confirmed)
					s.relay.set(rule)
					time.Sleep(2 * time.Second)
					nodetest.Call(s.T, s.n, r.method, r.path, r.body, 204)
					time.Sleep(100 * time.Millisecond)
					s.bystander().publish("q", 0, 1)
					time.Sleep(100 * time.Millisecond)
					s.relay.set(nil)
					if m, err := receiver.Receive(s.soon(), nil); err == nil || s.soon().Err() != nil {
						s.Errorf("the application has got %+v", m)
					}
					if sender.Send(s.soon(), amqp10.NewMessage([]byte("x")), nil) == nil {
						s.Error("the application has published")
					}
					s.wantNumbers("q", 0, 1)
				})
			})
		}
	}
}

func TestAConnectionThatCannotBeProtectedIsForwardedAndCounted(t *testing.T) {
	withSite(t, func(s *site) {
		s.addFragmentedVhost()
		a := s.application10In(fragmented)
		a.sender("q", confirmed).send(0, 1)
		a.receiver("q", amqp10.ReceiverOptions{}).next(0)
		if stats := s.sidecar.Stats(); stats.Unprotected != 1 || stats.Protected != 0 ||
			!strings.Contains(s.warnings.String(), "fragments") {
			s.Errorf("%+v\n%s", stats, s.warnings.String())
		}
		s.restart()
		a.wantClosed("being stopped")
	})
}

func TestAForwardedConnectionLeavesASilentNodeOnlyForAnother(t *testing.T) {
	withSite(t, func(s *site) {
		s.addFragmentedVhost()
		first, second := newHop(), newHop()
		reachable := second.begin(defect{refuses: true})
		s.startSidecar(sidecar.Options{
			URLs: []string{"10.0.0.1:5672", "10.0.0.2:5672"}, NoDiscovery: true,
			DialContext: func(ctx context.Context, _, address string) (net.Conn, error) {
				return dialThrough(ctx, s.direct(), map[bool]*hop{true: first, false: second}[address == "10.0.0.1:5672"])
			},
		})
		a := s.application10In(fragmented)
		time.AfterFunc(20*time.Second, first.begin(defect{holdsUp: true, holdsDown: true}))
		a.sender("q", confirmed).send(0, 1)
		reachable()
		time.Sleep(time.Minute)
		a.sender("q", confirmed).send(0, 1)
		defer first.begin(defect{holdsUp: true, holdsDown: true})()
		began := time.Now()
		a.wantClosed("")
		if waited := time.Since(began); waited > 20*time.Second {
			s.Errorf("the application has waited for %v", waited)
		}
	})
}

func TestListingsShowAProtectedConnectionOfAMQP10(t *testing.T) {
	withSite(t, func(s *site) {
		s.addStandby(true)
		o := loginOf("guest", "guest")
		o.ContainerID = "billing"
		s.application10On(s.connect(s.address), o)
		time.Sleep(5 * time.Second)
		_, list := nodetest.Ask(s.T, s.n, "/api/connections")
		for _, want := range []string{`"protocol":"AMQP 1-0"`, `"exact_resume":true`, `"container_id":"billing"`} {
			if strings.Count(list, want) != 1 {
				s.Errorf("want %s once in %s", want, list)
			}
		}
		if _, plan := nodetest.Ask(s.T, s.standby, "/api/link/plan"); !strings.Contains(plan, `"connections":{"exact":1,"noticing":0`) {
			s.Errorf("the plan is %s", plan)
		}
		if stats := s.sidecar.Stats(); stats.Protected != 1 || stats.Unprotected != 0 {
			s.Errorf("%+v", stats)
		}
	})
}

func TestAKeptLinkSurvivesTheRestartsOfItsNodeAndItsApplication(t *testing.T) {
	withSite(t, func(s *site) {
		s.bystander().declare("jobs").publish("jobs", 0, 3)
		attach := func() (*application10, receiver10) {
			o := loginOf("guest", "guest")
			o.ContainerID = "worker"
			a := s.application10On(s.connect(s.address), o)
			return a, a.receiver("jobs", amqp10.ReceiverOptions{Name: "jobs", SourceExpiryTimeout: 60})
		}
		a, jobs := attach()
		job := jobs.next(0)
		s.restart()
		jobs.accept(job)
		unfinished := jobs.next(1)
		_ = a.socket.Close()
		time.Sleep(10 * time.Second)
		s.wantNumbers("jobs", 2, 3)
		_, jobs = attach()
		job = jobs.next(1)
		if string(job.DeliveryTag) != string(unfinished.DeliveryTag) {
			s.Errorf("the job has the tag %x, and had %x", job.DeliveryTag, unfinished.DeliveryTag)
		}
		jobs.accept(job)
		s.must(jobs.Close(s.soon()))
		s.wantNumbers("jobs", 0, 0)
	})
}

func TestApplicationsOfAMQP10ShareTheMemoryLimit(t *testing.T) {
	const readers, count = 10, 600
	withSite(t, func(s *site) {
		s.startSidecar(sidecar.Options{MemoryLimit: memoryLimit})
		b := s.bystander().declare("q")
		path := newHop()
		got := make(chan bool, count)
		for range readers {
			socket, err := s.sidecar.Dial("", "")
			s.must(err)
			a := s.application10On(gated{socket, path}, loginOf("guest", "guest"))
			receiver := a.receiver("q", amqp10.ReceiverOptions{Credit: 1000, RequestedSenderSettleMode: presettled.Ptr()})
			go func() {
				for _, err := receiver.Receive(s.Context(), nil); err == nil; _, err = receiver.Receive(s.Context(), nil) {
					got <- true
				}
			}()
		}
		time.Sleep(2 * time.Second)
		resume := path.begin(defect{holdsUp: true})
		for range count {
			s.must(b.Publish("", "q", false, false, amqp.Publishing{Body: make([]byte, 50_000)}))
		}
		time.Sleep(10 * time.Second)
		s.wantWithinMemoryLimit()
		resume()
		time.Sleep(5 * time.Second)
		if stats := s.sidecar.Stats(); len(got) != count || stats.Resumes > 0 || stats.BufferedBytes > 0 {
			s.Errorf("%d of %d messages, and %+v", len(got), count, stats)
		}
	})
}

// A node trusts a sidecar no more than any client.
func TestDamagedFramesOfATunnelHarmNoOtherConnection(t *testing.T) {
	withSite(t, func(s *site) {
		nodetest.NewUser(s.T, s.n, "ann", "^(own|amq\\.gen.*)$", "^amq\\.default$", "^(own|amq\\.gen.*)$")
		other := s.application().declare("owl")
		other.publish("owl", 0, 5)
		other.wantOpen()
		r := rand.New(rand.NewPCG(*firstSeed, 5))
		s.relay.set(func(_ *link, f *wire.Frame, up bool) verdict {
			first := 2
			if methodOf(f) == idQuery { // with another id, the sidecar would wait for its answer forever
				first = 5
			}
			if up && len(f.Payload) > first && (f.Channel != 0 || methodOf(f) == idQuery) && r.IntN(8) == 0 {
				if at := strings.Index(string(f.Payload), "own"); at >= 0 && r.IntN(2) == 0 {
					f.Payload[at+2] = 'l'
				} else {
					f.Payload[first+r.IntN(len(f.Payload)-first)] = byte(r.IntN(1 << r.IntN(9)))
				}
			}
			return pass
		})
		direct := s.bystander()
		for range 20 * *programs {
			a := s.application10On(s.connect(s.address), loginOf("ann", "secret"))
			timer := time.AfterFunc(time.Second, func() { _ = a.socket.Close() })
			// The queue is empty at the attach. A damaged credit would otherwise cause a delivery that races with it in go-amqp.
			_, err := direct.QueueDelete("own", false, false, false)
			s.must(err)
			sender, senderErr := a.NewSender(s.soon(), "own", nil)
			receiver, receiverErr := a.NewReceiver(s.soon(), "/queues/own", nil)
			if senderErr == nil {
				_ = sender.Send(s.soon(), &amqp10.Message{Properties: &amqp10.MessageProperties{UserID: []byte("ann")}, Value: "x"}, nil)
			}
			if receiverErr == nil {
				if m, err := receiver.Receive(s.soon(), nil); err == nil {
					_ = receiver.ModifyMessage(s.soon(), m, &amqp10.ModifyMessageOptions{Annotations: amqp10.Annotations{"x-a": 1}})
				}
			}
			_, _ = a.NewReceiver(s.soon(), "", &amqp10.ReceiverOptions{DynamicAddress: true})
			timer.Reset(0)
		}
		s.relay.set(nil)
		s.must(direct.conn.Close())
		time.Sleep(time.Minute)
		other.declare("owl")
		if stats := s.sidecar.Stats(); stats.Protected != 1 || s.sessions() != 1 {
			s.Errorf("%d sessions, and %+v", s.sessions(), stats)
		}
		for i, d := range other.takeAll("owl") { // the default exchange lets ann add messages
			if i < 5 && (string(d.Body) != fmt.Sprint(i) || d.Redelivered) {
				s.Errorf("ann has read a forbidden queue: %+v", d)
			}
		}
	})
}

func TestMessagesWithTheirOwnAddressesOutliveTheirApplicationInAnOutage(t *testing.T) {
	withSite(t, func(s *site) {
		s.bystander().declare("results")
		o := loginOf("guest", "guest")
		o.IdleTimeout = 4 * time.Second
		a := s.application10On(s.connect(s.address), o)
		anonymous, err := a.NewSender(s.soon(), "", &amqp10.SenderOptions{SettlementMode: new(presettled)})
		s.must(err)
		nodetest.Stop(s.T, s.n)
		for i := range 20 {
			m := amqp10.NewMessage([]byte(strconv.Itoa(i)))
			m.Properties = &amqp10.MessageProperties{To: new("/queues/results")}
			s.must(anonymous.Send(s.soon(), m, nil))
			time.Sleep(10 * time.Millisecond)
		}
		_ = a.socket.Close()
		time.Sleep(20 * time.Second)
		s.n = s.start(s.settings)
		time.Sleep(2 * time.Second)
		s.wantNumbers("results", 0, 20)
		s.awaitSessions(0)
	})
}
