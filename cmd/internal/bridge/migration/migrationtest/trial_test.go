package migrationtest

import (
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest"
)

func TestATrialCopiesTrafficAndChangesNothingInProduction(t *testing.T) {
	simulate(t, func(t *testing.T, s *scene) {
		s.bothWays(func(b, _ *broker) {
			c := b.client().durable("jobs", nil).bind("jobs", "amq.topic", "job.*").durable("plain", nil)
			must(t, c.ExchangeDeclare("shards", "x-consistent-hash", true, false, false, false, nil))
			c.durable("shard", nil).bind("shard", "shards", "1")
			must(t, c.ExchangeDeclare("brief", "fanout", true, true, false, false, nil))
			c.bind("jobs", "brief", "").durable("log", amqp.Table{"x-queue-type": "stream"}).bind("log", "amq.fanout", "")
		})
		nodetest.NewUser(t, s.there, "app", ".*", ".*", ".*")
		s.begin(api.NewMigration{Mode: api.MigrationTry})
		worker := s.here.client().durable("new", nil)
		in := worker.consume("jobs", 0)
		production := s.there.client().fill("amq.topic", "job.new", 1500).fill("shards", "k", 9)
		expect(t, in, "amq.topic", "job.new", 1500)
		_, app := nodetest.ChannelAs(t, s.there, "app")
		must(t, app.Publish("amq.topic", "job.own", false, false, amqp.Publishing{UserId: "app"}))
		if d := next(t, in); d.UserId != "app" {
			t.Errorf("user_id is %q", d.UserId)
		}
		waiting := production.consume("plain", 0)
		worker.fill("", "plain", 3)
		expect(t, waiting, "", "plain", 0)
		if production.ready("jobs") != 1501 || production.ready("shard") != 9 || s.there.shows("/api/queues", `"new"`) {
			t.Error("production has changed")
		}
		for _, traffic := range []string{"default exchange", "queue 'plain'", "exchange 'shards'", "exchange 'brief'", "stream 'log'"} {
			if notes := strings.Join(s.status().Notes, "\n"); !strings.Contains(notes, traffic) {
				t.Errorf("%s is missing in: %s", traffic, notes)
			}
		}

		s.setMode(api.MigrationTried)
		s.here.await("/api/migrations", "still has 3 messages", true)
		s.there.await("/api/queues", "understudy.migration", false)
		if _, err := finishMigration(t, s.there, s.here, ""); err == nil || !strings.Contains(err.Error(), "copies of a trial") {
			t.Errorf("migrate follow after a trial: %v", err)
		}
		nodetest.Talk(t, s.here, []nodetest.Exchange{
			{"PUT", route, `{"mode":"move"}`, 400, "migrate stop --purge"},
			{"DELETE", "/api/queues/%2F/plain/contents", "", 204, ""},
		})
		s.here.await("/api/migrations", "vhost", false)
	})
}

func TestATrialIsRefusedInAVhostWithMessages(t *testing.T) {
	simulate(t, func(t *testing.T, s *scene) {
		s.here.client().durable("real", nil).fill("", "real", 1)
		nodetest.Talk(t, s.here, []nodetest.Exchange{
			{"PUT", route, `{"mode":"try","from":"` + s.there.uri() + `"}`, 400, "messages of its own"},
		})
	})
}

func TestAnAbandonedTrialExpires(t *testing.T) {
	simulate(t, func(t *testing.T, s *scene) {
		s.begin(api.NewMigration{Mode: api.MigrationTry})
		nodetest.Stop(t, s.here.Node)
		if !s.there.shows("/api/queues", `"x-max-length":100000`) {
			t.Error("the trial has no bounded queue")
		}
		time.Sleep(5*time.Minute + delay)
		if s.there.shows("/api/queues", "understudy.migration") {
			t.Error("the trial's queue is left")
		}
	})
}

func TestATrialIsRefusedInAVhostThatHasMoved(t *testing.T) {
	simulate(t, func(t *testing.T, s *scene) {
		s.there.client().durable("jobs", nil)
		s.move()
		time.Sleep(delay)
		s.stop()
		s.here.client().consume("jobs", 0)
		trial := s.definition(api.NewMigration{Mode: api.MigrationTry})
		nodetest.Talk(t, s.here, []nodetest.Exchange{{"PUT", route, trial, 400, "has clients"}})
	})
}

func TestATrialKeepsNoMessageFromAnAlternateExchange(t *testing.T) {
	simulate(t, func(t *testing.T, s *scene) {
		const policy = `{"pattern":"^amq.topic$","definition":{"alternate-exchange":"amq.fanout"}}`
		nodetest.Call(t, s.there, "PUT", "/api/policies/%2F/p", policy, 201)
		production := s.there.client().durable("jobs", nil).durable("rest", nil).bind("rest", "amq.fanout", "")
		must(t, production.ExchangeDeclare("own", "topic", true, false, false, false, amqp.Table{"alternate-exchange": "amq.fanout"}))
		production.bind("jobs", "own", "k").bind("jobs", "amq.topic", "k")
		s.importAll()
		s.begin(api.NewMigration{Mode: api.MigrationTry})
		for _, exchange := range []string{"own", "amq.topic"} {
			must(t, production.QueueUnbind("jobs", "k", exchange, nil))
			production.fill(exchange, "k", 5)
		}
		if n := production.ready("rest"); n != 10 {
			t.Errorf("the alternate exchange has got %d of 10 messages", n)
		}
	})
}
