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

// awaitQueues waits until both brokers have so many queues, the migration's lock included.
func (s *scene) awaitQueues(n int) {
	s.t.Helper()
	s.bothWays(func(b, _ *broker) {
		nodetest.Eventually(s.t, fmt.Sprint(n, " queues are left"), func() bool {
			_, body := nodetest.Ask(s.t, b, "/api/queues?columns=name")
			return strings.Count(body, `"name"`) == n
		})
	})
}

var temporaryQueues = []struct {
	name      string
	exclusive bool
}{{"", true}, {"", false}, {"exclusive", true}, {"auto-delete", false}, {"mqtt-subscription-lampqos1", false}}

func TestSubscribersGetEachBrokersPublishesOnceAndLeaveNothingBehind(t *testing.T) {
	simulate(t, func(t *testing.T, s *scene) {
		s.move()
		s.bothWays(func(home, _ *broker) { // the subscriber moves without a pause
			subscriber := home.client()
			must(t, subscriber.ExchangeDeclare("news", "topic", false, true, false, false, nil))
			var all []<-chan amqp.Delivery
			for _, q := range temporaryQueues {
				name := subscriber.temporary(q.name, q.exclusive)
				all = append(all, subscriber.bind(name, "news", "sport.*").consume(name, 0))
			}
			time.Sleep(delay)
			s.bothWays(func(publisher, _ *broker) {
				publisher.client().fill("news", "weather", 1).fill("news", "sport.chess", 20)
				for _, in := range all {
					expect(t, in, "news", "sport.chess", 20)
				}
			})
			subscriber.leave()
		})
		s.awaitQueues(1)
		s.bothWays(func(b, _ *broker) { b.await("/api/exchanges", `"news"`, false) })
	})
}

func TestAStopRemovesTheQueuesOfConnectedSubscribersFromTheOtherBroker(t *testing.T) {
	simulate(t, func(t *testing.T, s *scene) {
		subscriber := s.here.client()
		for _, q := range temporaryQueues {
			subscriber.bind(subscriber.temporary(q.name, q.exclusive), "amq.fanout", "")
		}
		s.move()
		s.stop()
		if _, body := nodetest.Ask(t, s.there, "/api/queues?columns=name"); strings.Contains(body, "name") {
			t.Errorf("left behind: %s", body)
		}
	})
}

func TestTheFirstReplyFindsANewCaller(t *testing.T) {
	for _, selection := range []string{"", "^rpc$"} {
		simulate(t, func(t *testing.T, s *scene) {
			s.begin(api.NewMigration{Mode: api.MigrationMove, Queues: selection})
			s.bothWays(func(a, b *broker) {
				server, caller := b.client().durable("rpc", nil), a.client()
				requests := server.consume("rpc", 0)
				time.Sleep(delay)
				call := func(exchange, inbox string) {
					replies := caller.consume(inbox, 0)
					must(t, caller.Publish("", "rpc", false, false, amqp.Publishing{ReplyTo: inbox}))
					server.fill(exchange, next(t, requests).ReplyTo, 1)
					if d := next(t, replies); !strings.HasPrefix(d.RoutingKey, inbox) {
						t.Errorf("the reply to %s has the key %s", inbox, d.RoutingKey)
					}
				}
				call("", "amq.rabbitmq.reply-to")
				for _, q := range temporaryQueues {
					call("", caller.temporary(q.name, q.exclusive))
				}
				caller.bind(caller.temporary("bound", true), "amq.direct", "bound")
				call("amq.direct", "bound")
				caller.leave()
				server.leave()
				s.awaitQueues(2)
			})
		})
	}
}

func TestARequestThatReturnsHasItsOwnReplyAddressAgain(t *testing.T) {
	simulate(t, func(t *testing.T, s *scene) {
		caller := s.there.client().durable("rpc", nil)
		inbox := caller.temporary("", true)
		must(t, caller.Publish("", "rpc", false, false, amqp.Publishing{ReplyTo: inbox}))
		s.move()
		server := s.here.client()
		next(t, server.consume("rpc", 1))
		server.leave()
		if d := next(t, s.there.client().consume("rpc", 0)); d.ReplyTo != inbox {
			t.Errorf("reply_to is %s", d.ReplyTo)
		}
	})
}

func TestAnUnbindReachesTheOtherBrokerAndAQueuesDeletionDoesNot(t *testing.T) {
	simulate(t, func(t *testing.T, s *scene) {
		s.bothWays(func(b, _ *broker) {
			b.client().durable("q", nil).durable("kept", nil).bind("q", "amq.direct", "imported")
		})
		s.move()
		app := s.here.client().bind("q", "amq.direct", "added")
		app.consume("q", 0)
		s.there.await("/api/bindings", "added", true)
		must(t, app.QueueUnbind("q", "imported", "amq.direct", nil))
		must(t, app.QueueUnbind("q", "added", "amq.direct", nil))
		nodetest.Call(t, s.here, "DELETE", "/api/queues/%2F/kept", "", 204)
		s.there.await("/api/bindings", "added", false)
		s.there.await("/api/bindings", "imported", false)
		s.there.want("/api/queues", "kept", true)
		s.here.want("/api/queues", "kept", false)
	})
}
