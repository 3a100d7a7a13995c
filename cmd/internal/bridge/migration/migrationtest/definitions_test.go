package migrationtest

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/cmd/internal/admin/migrate"
	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest"
)

// This file tests the comparison with the last agreed definitions.

// settled is longer than the mirror takes to pass a deletion on, and to report a difference.
const settled = 15 * time.Second

// importAll runs `migrate import`, and returns its report on stale objects.
func (s *scene) importAll() string {
	s.t.Helper()
	get := s.there.get
	text, _, err := migrate.Importable(get)
	must(s.t, err)
	wanted, _, err := migrate.KeepOwnChanges(s.here.get, get, text)
	must(s.t, err)
	nodetest.Call(s.t, s.here, "POST", "/api/definitions", string(wanted), 204)
	stale, err := migrate.Agree(func(method, path string, body any) ([]byte, error) {
		text, _ := json.Marshal(body)
		return s.here.request(method, path, string(text))
	}, get, text, false)
	must(s.t, err)
	return fmt.Sprint(stale)
}

// exportAll runs `migrate return export`, and imports the file at RabbitMQ.
func (s *scene) exportAll() {
	s.t.Helper()
	r, err := migrate.CheckReturn(s.here.get, s.there.get)
	must(s.t, err)
	text, err := r.Definitions()
	must(s.t, err)
	nodetest.Call(s.t, s.there, "POST", "/api/definitions", string(text), 204)
}

func (b *broker) get(path string) ([]byte, error) { return b.request("GET", path, "") }

func (b *broker) restart() {
	nodetest.Stop(b.t, b.Node)
	b.start()
}

func (b *broker) want(path, text string, shown bool) {
	b.t.Helper()
	if b.shows(path, text) != shown {
		b.t.Errorf("%s has %s: %v", path, text, !shown)
	}
}

// deployment gives production one object of each kind, and returns the requests that delete them.
func (s *scene) deployment() (deletions []string) {
	c := s.there.client().durable("billing", nil).durable("gone-queue", nil).bind("gone-queue", "amq.topic", "#")
	c.bind("billing", "amq.direct", "gone-key").bind("billing", "amq.direct", "kept").temporary("gone-cache", false)
	c.leave()
	for _, x := range [][2]string{
		{"/api/exchanges/%2F/gone-exchange", `{"type":"topic","durable":true}`},
		{"/api/users/gone-user", `{"password":"a long password","tags":""}`},
		{"/api/permissions/%2F/gone-user", `{"configure":".*","write":".*","read":".*"}`},
		{"/api/policies/%2F/gone-policy", `{"pattern":"^x","definition":{"max-length":5}}`},
	} {
		nodetest.Call(s.t, s.there, "PUT", x[0], x[1], 201)
	}
	return []string{
		"queues/%2F/gone-queue", "queues/%2F/gone-cache", "bindings/%2F/e/amq.direct/q/billing/gone-key", "exchanges/%2F/gone-exchange",
		"users/gone-user", "policies/%2F/gone-policy",
	}
}

func (b *broker) deleteAll(paths []string) {
	for _, path := range paths {
		nodetest.Call(b.t, b, "DELETE", "/api/"+path, "", 204)
	}
}

func TestNothingThatProductionHasDeletedReturns(t *testing.T) {
	for _, moment := range []string{"before the second import", "before the start", "during the migration"} {
		t.Run(moment, func(t *testing.T) {
			simulate(t, func(t *testing.T, s *scene) {
				deletions := s.deployment()
				s.importAll()
				if moment == "during the migration" {
					s.there.client().consume("billing", 0)
					s.move()
				}
				s.there.deleteAll(deletions)
				if moment == "before the second import" {
					s.importAll()
					s.here.want("/api/definitions", "gone-", false)
				}
				s.move()
				for range 2 {
					time.Sleep(3 * settled)
					s.there.want("/api/definitions", "gone-", false)
					s.here.want("/api/bindings", "gone-key", false)
					s.here.want("/api/bindings", "kept", true)
					if differences := s.status().Differences; (len(differences) == 0) != (moment == "before the second import") {
						t.Errorf("the differences are %q", differences)
					}
					s.here.restart()
				}
			})
		})
	}
}

func TestACopyOfTheDefinitionsUndoesNothingAtItsDestination(t *testing.T) {
	for _, way := range []string{"import", "import after the stop", "export"} {
		t.Run(way, func(t *testing.T) {
			simulate(t, func(t *testing.T, s *scene) {
				deletions := s.deployment()
				s.there.deleteAll(deletions[1:2]) // a temporary queue does return
				deletions = slices.Delete(deletions, 1, 2)
				nodetest.NewUser(t, s.there, "leaked", ".*", ".*", ".*")
				s.importAll()
				s.move()
				time.Sleep(settled)
				destination, source, copyAll := s.here, s.there, func() { s.importAll() }
				if way == "export" {
					destination, source, copyAll = s.there, s.here, s.exportAll
				}
				if way == "import after the stop" {
					s.stop()
				}
				destination.deleteAll(deletions)
				nodetest.Call(t, destination, "PUT", "/api/users/leaked", `{"password":"a new password","tags":"management"}`, 204)
				nodetest.Call(t, source, "PUT", "/api/policies/%2F/added", `{"pattern":"^y","definition":{"max-length":5}}`, 201)
				for range 2 {
					copyAll()
					s.move()
					time.Sleep(3 * settled)
				}
				destination.want("/api/definitions", "gone-", false)
				destination.want("/api/policies", "added", true)
				if status, _ := nodetest.Request(t, destination, "leaked:a new password", "GET", "/api/whoami", ""); status != 200 {
					t.Errorf("the new password gets %d", status)
				}
			})
		})
	}
}

func TestARenamedRabbitMQKeepsItsDeletions(t *testing.T) {
	simulate(t, func(t *testing.T, s *scene) {
		deletions := s.deployment()
		s.importAll()
		s.there.deleteAll(deletions)
		nodetest.Call(t, s.there, "PUT", "/api/cluster-name", `{"name":"legacy"}`, 204)
		if report := s.importAll(); !strings.Contains(report, "gone-user") {
			t.Errorf("the import reports %s", report)
		}
		s.move()
		time.Sleep(settled)
		s.there.want("/api/definitions", "gone-", false)
	})
}

func TestASubscriberDoesNotBringADeletedExchangeBack(t *testing.T) {
	simulate(t, func(_ *testing.T, s *scene) {
		s.deployment()
		s.importAll()
		s.move()
		subscriber := s.here.client()
		subscriber.bind(subscriber.temporary("", true), "gone-exchange", "#")
		s.there.await("/api/bindings", "gone-exchange", true)
		s.there.deleteAll([]string{"exchanges/%2F/gone-exchange"})
		time.Sleep(settled)
		s.there.want("/api/exchanges", "gone-exchange", false)
	})
}

func TestATrialsAdditionsReachProductionOnlyWithAConsumer(t *testing.T) {
	simulate(t, func(t *testing.T, s *scene) {
		s.deployment()
		s.importAll()
		s.begin(api.NewMigration{Mode: api.MigrationTry})
		c := s.here.client().durable("trial-queue", nil).bind("trial-queue", "amq.topic", "#").bind("billing", "amq.direct", "trial-key")
		must(t, c.ExchangeBind("amq.direct", "trial-route", "amq.fanout", false, nil))
		time.Sleep(delay)
		s.setMode(api.MigrationTried)
		s.here.await("/api/migrations", "vhost", false)
		s.importAll()
		s.move()
		time.Sleep(settled)
		s.there.want("/api/definitions", "trial-", false)
		s.here.want("/api/migrations", "queue 'trial-queue' is from a trial", true)
		all, billing := c.consume("trial-queue", 0), c.consume("billing", 0)
		time.Sleep(2 * delay)
		s.there.client().fill("amq.topic", "k", 3).fill("amq.direct", "trial-key", 3)
		expect(t, all, "amq.topic", "k", 3)
		expect(t, billing, "amq.direct", "trial-key", 3)
		s.there.want("/api/bindings", "trial-route", true)
	})
}

func TestAnUnbindOfAnExpiringQueueIsNotUndone(t *testing.T) {
	simulate(t, func(t *testing.T, s *scene) {
		production := s.there.client().durable("jobs", amqp.Table{"x-expires": 86_400_000}).bind("jobs", "amq.direct", "gone-key")
		s.move()
		s.here.await("/api/bindings", "gone-key", true)
		s.here.client().consume("jobs", 0)
		time.Sleep(delay)
		must(t, production.QueueUnbind("jobs", "gone-key", "amq.direct", nil))
		time.Sleep(settled)
		s.there.want("/api/bindings", "gone-key", false)
		s.here.await("/api/problems", "migration-blocker", true)
	})
}

func TestAQueueThatIsUsedAgainBringsNoDeletedExchangeBack(t *testing.T) {
	simulate(t, func(_ *testing.T, s *scene) {
		s.deployment()
		s.there.client().bind("billing", "gone-exchange", "#")
		s.importAll()
		s.there.deleteAll([]string{"exchanges/%2F/gone-exchange", "queues/%2F/billing"})
		s.move()
		time.Sleep(settled)
		s.here.client().consume("billing", 0)
		s.there.await("/api/bindings", "kept", true)
		time.Sleep(settled)
		s.there.want("/api/exchanges", "gone-exchange", false)
	})
}

func TestABindingOfAHeadersPresenceMatchesAtBothBrokers(t *testing.T) {
	simulate(t, func(t *testing.T, s *scene) {
		s.move()
		s.bothWays(func(home, _ *broker) {
			name := fmt.Sprint("q", home == s.here)
			c := home.client().durable(name, nil)
			must(t, c.QueueBind(name, "", "amq.headers", false, amqp.Table{name: nil}))
			time.Sleep(settled)
			in := c.consume(name, 0)
			s.bothWays(func(b, _ *broker) {
				must(t, b.client().Publish("amq.headers", "", false, false, amqp.Publishing{Headers: amqp.Table{name: "any"}}))
				next(t, in)
			})
		})
	})
}

func TestAnExportAfterAStopNamesTheDeletionsThatItUndoes(t *testing.T) {
	simulate(t, func(t *testing.T, s *scene) {
		deletions := s.deployment()
		s.importAll()
		s.there.deleteAll(deletions)
		r, err := migrate.CheckReturn(s.here.get, s.there.get)
		must(t, err)
		if !strings.Contains(fmt.Sprint(r.Differs), "user 'gone-user' was deleted at RabbitMQ") {
			t.Error(r.Differs)
		}
	})
}

func TestAnImportKeepsMessagesAndWhateverMayServeProductionHere(t *testing.T) {
	simulate(t, func(t *testing.T, s *scene) {
		deletions := s.deployment()
		s.importAll()
		s.here.client().fill("", "gone-queue", 1).leave()
		s.there.deleteAll(deletions[:1])
		if report := s.importAll(); !strings.Contains(report, "not empty") {
			t.Errorf("the import reports %s", report)
		}
		s.move()
		s.stop()
		s.there.deleteAll(deletions[2:])
		s.importAll()
		for _, name := range []string{"gone-queue", "gone-key", "gone-user", "gone-policy"} {
			s.here.want("/api/definitions", name, true)
		}
	})
}

func TestATrialsDeletionsDoNotReachProduction(t *testing.T) {
	simulate(t, func(_ *testing.T, s *scene) {
		deletions := s.deployment()
		s.importAll()
		s.here.deleteAll(deletions[:4])
		s.move()
		time.Sleep(settled)
		for _, name := range []string{"gone-queue", "gone-key", "gone-exchange"} {
			s.bothWays(func(b, _ *broker) { b.want("/api/definitions", name, true) })
		}
	})
}

func TestAQueueThatIsDeclaredAgainCostsTheOtherHalfNoBinding(t *testing.T) {
	simulate(t, func(t *testing.T, s *scene) {
		s.deployment()
		s.importAll()
		s.move()
		s.here.client().consume("billing", 0)
		time.Sleep(delay)
		s.there.deleteAll([]string{"queues/%2F/billing"})
		s.here.await("/api/problems", "migration-blocker", true)
		s.there.want("/api/queues", "billing", false)
		s.there.client().durable("billing", nil)
		time.Sleep(settled)
		s.here.want("/api/bindings", "kept", true)
		if status := s.status(); !strings.Contains(fmt.Sprint(status.Differences), "with key 'kept' was deleted at RabbitMQ") {
			t.Errorf("the status is %+v", status)
		}
	})
}

func TestADifferenceAtTheEmptiedBrokerStopsTheFinish(t *testing.T) {
	simulate(t, func(t *testing.T, s *scene) {
		s.importAll()
		s.move()
		const policy = `{"pattern":"^x","definition":{"max-length":5}}`
		nodetest.Call(t, s.there, "PUT", "/api/policies/%2F/late", policy, 201)
		nodetest.Call(t, s.here, "PUT", "/api/policies/%2F/own", policy, 201)
		stuck := func(mode string) string {
			s.setMode(mode)
			time.Sleep(settled)
			s.here.await("/api/migrations", `"settled":true`, true)
			return fmt.Sprint(s.status().Stuck)
		}
		if got := stuck(api.MigrationFinish); got != "[policy 'late' was added at RabbitMQ: run understudy migrate import]" {
			t.Errorf("the finish is stopped by %s", got)
		}
		s.importAll()
		if got := stuck(api.MigrationFinish); got != "[]" {
			t.Errorf("after an import, the finish is stopped by %s", got)
		}
		if got := stuck(api.MigrationReturn); !strings.Contains(got, "policy 'own' was added in this cluster") {
			t.Errorf("the return is stopped by %s", got)
		}
	})
}

func TestAnImportLeavesAVhostThatHasMovedAway(t *testing.T) {
	simulate(t, func(_ *testing.T, s *scene) {
		nodetest.Call(s.t, s.there, "PUT", "/api/vhosts/moved", `{}`, 201)
		nodetest.Call(s.t, s.there, "PUT", "/api/queues/moved/jobs", `{"durable":true}`, 201)
		s.importAll()
		s.there.deleteAll([]string{"vhosts/moved"})
		s.importAll()
		s.here.want("/api/queues/moved", "jobs", true)
	})
}

// The old instance unbinds as it stops. Its successor's bind changes nothing, because its broker still has the binding.
func TestTheUnbindOfASubscriberThatMovesIsNotRepeated(t *testing.T) {
	simulate(t, func(t *testing.T, s *scene) {
		former := s.there.client().durable("jobs", nil).bind("jobs", "amq.direct", "job")
		s.move()
		time.Sleep(delay)
		must(t, former.QueueUnbind("jobs", "job", "amq.direct", nil))
		time.Sleep(delay)
		successor := s.here.client().bind("jobs", "amq.direct", "job")
		time.Sleep(settled)
		in := successor.consume("jobs", 0)
		s.here.await("/api/problems", "migration-blocker", true)
		successor.fill("amq.direct", "job", 3)
		expect(t, in, "amq.direct", "job", 3)
	})
}

func TestAnIdleTransientQueueStaysDeleted(t *testing.T) {
	simulate(t, func(t *testing.T, s *scene) {
		s.move()
		s.bothWays(func(home, away *broker) {
			name := fmt.Sprint("idle-", home == s.here)
			_, err := home.client().QueueDeclare(name, false, false, false, false, nil)
			must(t, err)
			away.await("/api/queues", name, true)
			time.Sleep(delay)
			away.deleteAll([]string{"queues/%2F/" + name})
			time.Sleep(settled)
			away.want("/api/queues", name, false)
		})
	})
}

func TestAConsumerThatMovesAtOnceGetsNoStaleBindingOfTheImport(t *testing.T) {
	simulate(t, func(_ *testing.T, s *scene) {
		deletions := s.deployment()
		s.importAll()
		s.there.deleteAll(deletions)
		s.move()
		s.here.client().consume("billing", 0)
		s.here.await("/api/bindings", "gone-key", false)
	})
}
