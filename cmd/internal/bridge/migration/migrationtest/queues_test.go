package migrationtest

import (
	"fmt"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest"
)

func TestMessagesReachTheirConsumersAtEitherBrokerInOrder(t *testing.T) {
	simulate(t, func(t *testing.T, s *scene) {
		s.there.client().durable("jobs", nil).bind("jobs", "amq.topic", "job.*")
		s.move()
		s.bothWays(func(a, b *broker) {
			a.client().fill("amq.topic", "job.new", 2500)
			worker := b.client()
			expect(t, worker.consume("jobs", 0), "amq.topic", "job.new", 2500)
			worker.leave()
			time.Sleep(delay)
		})
		if m := s.status(); m.MovedHere != 2500 || m.MovedThere != 2500 || strings.Contains(m.From, "guest") {
			t.Errorf("the status is %+v", m)
		}
	})
}

func TestATrialWorkerGetsItsShareAndStrandsNothing(t *testing.T) {
	simulate(t, func(t *testing.T, s *scene) {
		worker := s.there.client().durable("jobs", nil).fill("", "jobs", 300)
		worker.consume("jobs", 1)
		s.move()
		canary := s.here.client()
		in := canary.consume("jobs", 1)
		for range 10 {
			must(t, next(t, in).Ack(false))
			time.Sleep(time.Second)
		}
		canary.leave()
		time.Sleep(10 * time.Second)
		m := s.status()
		if left := s.here.client().ready("jobs"); left > 0 || worker.ready("jobs") != 289 || m.MovedHere > 15 {
			t.Errorf("%d jobs are stranded, and the status is %+v", left, m)
		}
	})
}

func TestIdleConsumersAtBothBrokersTakeTurns(t *testing.T) {
	simulate(t, func(t *testing.T, s *scene) {
		publisher := s.there.client().durable("jobs", nil)
		s.move()
		s.there.client().consume("jobs", 0)
		s.here.client().consume("jobs", 0)
		time.Sleep(delay)
		for range 40 {
			publisher.fill("", "jobs", 1)
			time.Sleep(100 * time.Millisecond)
		}
		if m := s.status(); m.MovedHere != 20 || m.MovedThere > 0 {
			t.Errorf("the status is %+v", m)
		}
	})
}

func TestStrandedMessagesAreAProblem(t *testing.T) {
	simulate(t, func(t *testing.T, s *scene) {
		s.there.client().durable("jobs", nil).fill("", "jobs", 300).durable("other", nil).fill("", "other", 7)
		s.begin(api.NewMigration{Mode: api.MigrationMove, Queues: "^jobs$"})
		worker := s.here.client().durable("other", nil)
		worker.consume("other", 1)
		next(t, worker.consume("jobs", 1))
		s.here.await("/api/problems", "Queue 'other' has 7 of them: --queues does not select it", true)
		worker.leave()
		s.here.await("/api/problems", "for a consumer that has left", true)
		s.there.client().consume("jobs", 0)
		s.here.await("/api/problems", "migration-stranded", false)
	})
}

func TestAnUnusedQueueStillExpiresAndAUsedOneDoesNot(t *testing.T) {
	simulate(t, func(t *testing.T, s *scene) {
		expires := amqp.Table{"x-expires": int32(8000)}
		s.move()
		s.there.client().durable("unused", expires).fill("", "unused", 1).durable("used", expires)
		in := s.here.client().durable("used", expires).consume("used", 0)
		s.here.await("/api/queues", `"unused"`, true)
		s.bothWays(func(a, _ *broker) { a.await("/api/queues", `"unused"`, false) })
		s.there.client().fill("", "used", 3)
		expect(t, in, "", "used", 3)
	})
}

// Only on the way back do confirms cross the network, and so take simulated time.
func TestAStopAwaitsTheConfirmsOfMessagesInFlight(t *testing.T) {
	simulate(t, func(t *testing.T, s *scene) {
		const n = 2000
		far, near := s.there.client().durable("jobs", nil), s.here.client().durable("jobs", nil).fill("", "jobs", n)
		for range 3 {
			s.begin(api.NewMigration{Mode: api.MigrationReturn, Prefetch: 4})
			before := far.ready("jobs")
			nodetest.Eventually(t, "messages move", func() bool { return far.ready("jobs") > before })
			s.stop()
			if moved, left := far.ready("jobs"), near.ready("jobs"); moved+left != n || left == 0 {
				t.Fatalf("%d messages have moved, and %d are left", moved, left)
			}
		}
	})
}

func TestStopsAndRestartsUnderTrafficNeitherLoseNorDuplicate(t *testing.T) {
	simulate(t, func(t *testing.T, s *scene) {
		const n = 3000
		finish := api.NewMigration{Mode: api.MigrationFinish, Prefetch: 4}
		s.there.client().durable("jobs", nil).fill("", "jobs", n).leave()
		s.begin(finish)
		for _, interrupt := range []func(){
			func() {
				s.stop()
				if sum := s.there.client().ready("jobs") + s.here.client().ready("jobs"); sum != n {
					t.Errorf("the brokers have %d messages", sum)
				}
				s.begin(finish)
			},
			func() {
				nodetest.Stop(t, s.here.Node)
				if s.there.shows("/api/queues/%2F/jobs", `"messages_unacknowledged":0`) {
					s.here.start()
					return
				}
				t.Fatal("the node has stopped with messages in flight")
			},
			func() {
				nodetest.Stop(t, s.there.Node)
				s.here.await("/api/problems", api.ProblemBridge, true)
				s.there.start()
			},
		} {
			watcher := s.here.client()
			before := watcher.ready("jobs")
			nodetest.Eventually(t, "messages move", func() bool { return watcher.ready("jobs") > before })
			interrupt()
		}
		s.here.await("/api/migrations", `"settled":true`, true)
		if got := s.here.client().ready("jobs"); got != n {
			t.Errorf("%d of %d messages have arrived", got, n)
		}
	})
}

func TestAReturnWaitsForClientsAndNamesStuckMessages(t *testing.T) {
	simulate(t, func(t *testing.T, s *scene) {
		app := s.here.client().durable("jobs", nil).fill("", "jobs", 50)
		app.durable("log", amqp.Table{"x-queue-type": "stream"}).fill("", "log", 2)
		nodetest.Call(t, s.here, "PUT", "/api/parameters/federation-upstream/%2F/up", `{"value":{"uri":"amqp://"}}`, 201)
		s.begin(api.NewMigration{Mode: api.MigrationReturn})
		time.Sleep(70 * time.Second)
		if m := s.status(); m.Settled || len(m.Remaining) != 1 || len(m.Stuck) != 2 || !strings.Contains(m.Stuck[0], "is a stream") {
			t.Fatalf("the status is %+v", m)
		}
		expect(t, s.there.client().consume("jobs", 0), "", "jobs", 50)
	})
}

func TestAMigrationStartsOnlyOnceTheQueuesThatItCannotCarryAreNamed(t *testing.T) {
	simulate(t, func(t *testing.T, s *scene) {
		s.there.client().durable("jobs", nil).
			durable("ordered", amqp.Table{"x-single-active-consumer": true}).durable("short", amqp.Table{"x-max-length": int32(1)})
		start := func(queues, accept string) string {
			return s.definition(api.NewMigration{Mode: api.MigrationMove, Queues: queues, Accept: accept})
		}
		nodetest.Talk(t, s.here, []nodetest.Exchange{
			{"PUT", route, start("", "jobs"), 400, "'ordered'"},
			{"PUT", route, start("", "ordered|sho"), 400, "'short'"},
			{"PUT", route, start("", "("), 400, "regular expression"},
			{"PUT", route, `{"mode":"finish"}`, 404, "has no migration"},
			{"PUT", route, start("jobs|short", "short"), 204, ""},
			{"PUT", route, start("", "short"), 400, "'ordered'"},
			{"PUT", route, start("", "ordered|short"), 204, ""},
		})
	})
}

func TestASecondMigrationOfTheSameVhostsWaits(t *testing.T) {
	simulate(t, func(t *testing.T, s *scene) {
		s.move()
		nodetest.Call(t, s.there, "PUT", route,
			`{"mode":"move","from":"`+s.here.uri()+`","from_admin":"http://`+s.here.settings.Admin+`"}`, 204)
		s.there.await("/api/migrations", "another migration connects these two vhosts", true)
		s.stop()
	})
}

func TestWorkQueuesAreForwardedWithoutTheManagementAPI(t *testing.T) {
	simulate(t, func(t *testing.T, s *scene) {
		s.there.client().durable("jobs", nil).fill("", "jobs", 30)
		fields := `"mode":"move","from":"` + s.there.uri() + `","from_admin":"http://` + nodetest.Addresses(t, 1)[0] + `"`
		nodetest.Talk(t, s.here, []nodetest.Exchange{{"PUT", route, `{` + fields + `}`, 400, "RabbitMQ cannot be checked"}})
		nodetest.Call(t, s.here, "PUT", route, `{"allow_auto_delete":true,"accept_not_carried":".*",`+fields+`}`, 204)
		expect(t, s.here.client().durable("jobs", nil).consume("jobs", 0), "", "jobs", 30)
		s.here.await("/api/problems", "the management API of RabbitMQ cannot be read", true)
	})
}

func TestInvalidDefinitionsAreRefusedAndPasswordsStayHidden(t *testing.T) {
	simulate(t, func(t *testing.T, s *scene) {
		from := `"from":"` + s.there.uri() + `"`
		nodetest.Talk(t, s.here, []nodetest.Exchange{
			{"PUT", route, `{"mode":"stop"}`, 404, "has no migration"},
			{"PUT", route, `{"mode":"fly",` + from + `}`, 400, "mode must be one of"},
			{"PUT", route, `{"mode":"move","from":"amqp://"}`, 400, "has no host"},
			{"PUT", route, `{"mode":"move",` + strings.Replace(from, "amqp:", "amqps:", 1) + `}`, 400, "without TLS"},
			{"PUT", route, `{"mode":"move","from_admin":"rabbit",` + from + `}`, 400, "from_admin must be a URL"},
			{"PUT", route, `{"mode":"move","queues":"(",` + from + `}`, 400, "regular expression"},
			{"PUT", route, `{"mode":"move","prefetch":-1,` + from + `}`, 400, "negative"},
			{"PUT", "/api/parameters/migration/%2F/rabbitmq", `{"value":{}}`, 400, "not found"},
		})
		s.move()
		nodetest.Call(t, s.here, "PUT", route, `{"mode":"try"}`, 400)
		for _, path := range []string{"migrations", "parameters", "definitions", "audit", "federation-links", "shovels"} {
			if s.here.shows("/api/"+path, ":guest@") {
				t.Errorf("/api/%s shows the password", path)
			}
		}
	})
}

func TestAFullHalfLosesNothingAndKeepsTheOrder(t *testing.T) {
	simulate(t, func(t *testing.T, s *scene) {
		s.there.client().durable("jobs", nil).fill("", "jobs", 40)
		worker := s.here.client().durable("jobs", amqp.Table{"x-max-length": 5, "x-overflow": "reject-publish"})
		s.begin(api.NewMigration{Mode: api.MigrationFinish})
		s.here.await("/api/migrations", "is full", true)
		s.stop()
		s.move()
		in := worker.consume("jobs", 0)
		for i := range 40 {
			if d := next(t, in); string(d.Body) != fmt.Sprint(i) {
				t.Fatalf("message %d is %s", i, d.Body)
			}
		}
		expect(t, in, "", "jobs", 0)
	})
}

func TestMessagesThatTheOtherHalfRefusesAreStranded(t *testing.T) {
	simulate(t, func(t *testing.T, s *scene) {
		s.there.client().durable("jobs", nil).fill("", "jobs", 8)
		s.here.client().durable("jobs", amqp.Table{"x-max-length": 2, "x-overflow": "reject-publish"}).consume("jobs", 1)
		s.move()
		s.here.await("/api/problems", "Queue 'jobs' has 5 of them", true)
	})
}
