package sidecartest

import (
	"maps"
	"strconv"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest"
)

func (a *application) publishWithIDs(queue string, first, end int) {
	for i := first; i < end; i++ {
		id := strconv.Itoa(i)
		a.s.must(a.Publish("", queue, false, false, amqp.Publishing{Body: []byte(id), Headers: amqp.Table{"x-dedup-id": id}}))
	}
}

func TestANamedSessionSurvivesTheRestartsOfAllParties(t *testing.T) {
	for way, properties := range map[string]amqp.Table{"name": {"x-session-id": "own"}, "policy": {"connection_name": "billing"}} {
		for ending, restart := range map[string]func(*site, *application) (address string){
			"the application dies": func(s *site, a *application) string {
				_ = a.socket.Close()
				time.Sleep(20 * time.Second)
				return s.address
			},
			"it dies in an outage": func(s *site, a *application) string {
				s.relay.set(cutAll)
				a.publishWithIDs("results", 5, 7)
				_ = a.socket.Close()
				time.AfterFunc(2*time.Second, func() { s.relay.set(nil) })
				return s.address
			},
			"it hangs": func(s *site, _ *application) string { return s.address },
			"the sidecar dies": func(s *site, _ *application) string {
				s.relay.set(cutAll)
				kill(s.sidecar)
				time.Sleep(20 * time.Second)
				return s.direct()
			},
		} {
			t.Run(way+"/"+ending, func(t *testing.T) {
				withSite(t, func(s *site) {
					nodetest.Call(s.T, s.n, "PUT", "/api/policies/%2F/sessions",
						`{"pattern":"^billing","apply-to":"connections","definition":{"session":"connection-name"}}`, 201)
					begin := func(address string) (*application, string, <-chan amqp.Delivery) {
						a := s.applicationAt("guest:guest@"+address, maps.Clone(properties)).declare("jobs", "results")
						own, err := a.QueueDeclare("", false, false, true, false, nil)
						s.must(err)
						s.must(a.QueueBind("", "", "amq.fanout", false, nil))
						return a, own.Name, a.consume("jobs", false)
					}
					a, own, jobs := begin(s.address)
					a.publish("jobs", 0, 2)
					done, unfinished := a.next(jobs), a.next(jobs)
					s.restart()
					s.must(done.Ack(true))
					a.publishWithIDs("results", 0, 5)
					a.wantOpen()
					b, again, jobs := begin(restart(s, a))
					if job := b.next(jobs); again != own || job.DeliveryTag != unfinished.DeliveryTag || string(job.Body) != "1" {
						s.Errorf("the new process has the queue %s instead of %s, and the job %+v", again, own, job)
					}
					if ending == "it hangs" {
						a.wantClosed(320, "taken over")
						s.move()
					}
					s.must(b.Ack(unfinished.DeliveryTag, true))
					b.publishWithIDs("results", 0, 10)
					s.must(b.conn.Close())
					if n := s.sessions(); n != 0 {
						s.Errorf("%d sessions remain after a clean close", n)
					}
					s.wantNumbers("results", 0, 10)
					s.wantNumbers("jobs", 0, 0)
				})
			})
		}
	}
}

func TestTheRefusalOfANamedSessionIsTheSameThroughTheSidecar(t *testing.T) {
	withSite(t, func(s *site) {
		for _, process := range []string{"old", "new"} {
			s.applicationAt("guest:guest@"+s.address, amqp.Table{"x-session-id": "own", "x-session-incarnation": process})
		}
		for _, properties := range [][]any{
			{"x-session-id", "own", "x-session-incarnation", "old"},
			{"x-session-id", "other", "x-session-expect", "resume"},
			{"x-session-id", "other", "x-session-expiry", "soon"},
		} {
			direct, protected := s.newClient(s.direct(), properties...), s.newClient(s.address, properties...)
			time.Sleep(500 * time.Millisecond)
			if want, got := direct.take(), protected.take(); got != want || !strings.Contains(got, "connection.close") {
				s.Errorf("%v: through the sidecar\n%sdirectly\n%s", properties, got, want)
			}
		}
	})
}

func TestTheNamedSessionOfADeletedUserGoesToItsSuccessor(t *testing.T) {
	for when, rule := range map[string]rule{"connected": nil, "away": cutAll} {
		for _, successor := range []string{"ann", "bob"} {
			t.Run(when+"/"+successor, func(t *testing.T) {
				withSite(t, func(s *site) {
					nodetest.NewUser(s.T, s.n, "ann", ".*", ".*", ".*")
					a := s.applicationAt("ann:secret@"+s.address, amqp.Table{"x-session-id": "app"})
					_, err := a.QueueDeclare("own", false, false, true, false, nil)
					s.must(err)
					a.publishWithIDs("own", 0, 1)
					time.Sleep(time.Second)
					s.relay.set(rule)
					time.Sleep(2 * time.Second)
					nodetest.Call(s.T, s.n, "DELETE", "/api/users/ann", "", 204)
					nodetest.NewUser(s.T, s.n, successor, ".*", ".*", ".*")
					s.relay.set(nil)
					a.wantClosed(320, "")
					b := s.applicationAt(successor+":secret@"+s.address, amqp.Table{"x-session-id": "app"})
					if _, ok, err := b.Get("own", true); !ok {
						s.Errorf("the successor has no message: %v", err)
					}
				})
			})
		}
	}
}
