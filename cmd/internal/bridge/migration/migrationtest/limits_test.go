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

// This file tests that forwarding changes no queue's outcome, and uses up no limit.

func TestOldMessagesDisplaceNoNewOnes(t *testing.T) {
	for name, limit := range map[string]amqp.Table{"length": {"x-max-length": 100}, "bytes": {"x-max-length-bytes": 200}} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(t *testing.T, s *scene) {
				far := s.there.client().durable("jobs", limit).fill("", "jobs", 100)
				near := s.here.client().durable("jobs", limit).fill("", "jobs", 70)
				far.leave()
				s.begin(api.NewMigration{Mode: api.MigrationFinish})
				s.here.await("/api/migrations", "messages, and the queue is full", true)
				if left, held := s.there.client().ready("jobs"), near.ready("jobs"); left+held != 170 {
					t.Fatalf("%d messages are left, and %d are here", left, held)
				}
				in := near.consume("jobs", 1)
				for range 170 {
					d := next(t, in)
					time.Sleep(10 * time.Millisecond)
					must(t, d.Ack(false))
				}
			})
		})
	}
}

func TestAShortQueueWhoseConsumerKeepsUpLosesNothing(t *testing.T) {
	for name, limit := range map[string]amqp.Table{"length": {"x-max-length": 10}, "TTL": {"x-message-ttl": 100}} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(t *testing.T, s *scene) {
				s.move()
				s.bothWays(func(home, away *broker) {
					queue := fmt.Sprint("jobs-", home == s.here)
					in := home.client().durable(queue, limit).consume(queue, 0)
					time.Sleep(time.Minute)
					publisher := away.client()
					for i := range 100 {
						must(t, publisher.Publish("", queue, false, false, amqp.Publishing{Body: fmt.Append(nil, i)}))
						time.Sleep(10 * time.Millisecond)
					}
					expect(t, in, "", queue, 100)
				})
			})
		})
	}
}

func TestAMigrationTakesNoneOfThisClustersConnections(t *testing.T) {
	simulate(t, func(t *testing.T, s *scene) {
		nodetest.Call(t, s.here, "PUT", "/api/vhost-limits/%2F/max-connections", `{"value":2}`, 204)
		far, near := s.there.client(), s.here.client()
		s.move()
		for i := range 5 {
			queue := fmt.Sprint("q", i)
			far.durable(queue, nil).fill("", queue, 1)
			next(t, near.durable(queue, nil).consume(queue, 0))
		}
		s.here.client()
		if _, err := nodetest.DialVhost(s.here, "/"); err == nil || !strings.Contains(err.Error(), "connection limit") {
			t.Errorf("a third application gets %v", err)
		}
	})
}

// The caller names its reply exchange or key only in the body, as MassTransit does.
func TestAFirstRequestDoesNotOvertakeTheBindingOfItsReply(t *testing.T) {
	for name, c := range map[string]struct {
		exclusive bool
		replyTo   string
	}{"a work queue": {}, "an exclusive responder": {exclusive: true}, "a known reply_to": {replyTo: "service"}} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(t *testing.T, s *scene) {
				s.move()
				s.bothWays(func(home, away *broker) {
					caller, responder, service := home.client(), away.client().durable("service", nil), "service"
					if c.exclusive {
						service = responder.temporary("", true)
					}
					requests := responder.bind(service, "amq.topic", "call").consume(service, 0)
					time.Sleep(2 * delay)
					for i := range 10 {
						key, inbox := fmt.Sprint("caller-", home == s.here, i), caller.temporary("", true)
						replies := caller.bind(inbox, "amq.direct", key).consume(inbox, 0)
						must(t, caller.Publish("amq.topic", "call", false, false, amqp.Publishing{Body: []byte(key), ReplyTo: c.replyTo}))
						responder.fill("amq.direct", string(next(t, requests).Body), 1)
						next(t, replies)
					}
					responder.leave()
				})
			})
		})
	}
}

func TestTheStatusNamesAUserWhoseRetriesWouldBeRefused(t *testing.T) {
	simulate(t, func(t *testing.T, s *scene) {
		s.there.client().durable("shop.tasks", nil).bind("shop.tasks", "amq.topic", "#")
		s.move()
		nodetest.Call(t, s.there, "PUT", "/api/users/worker", `{"password":"a long password","tags":""}`, 201)
		nodetest.Call(t, s.there, "PUT", "/api/permissions/%2F/worker", `{"configure":"","write":"^amq","read":"^shop"}`, 201)
		s.here.await("/api/problems", "user 'worker' in vhost '/' may not publish", true)
	})
}
