package migrationtest

import (
	"fmt"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest"
)

// This file tests that no message ends with a queue that a migration deletes, or causes to be deleted.

// total returns the number of a queue's ready messages at both brokers.
func (s *scene) total(queue string) (n int) {
	s.bothWays(func(b, _ *broker) {
		q, _ := b.client().QueueDeclarePassive(queue, false, false, false, false, nil) // a half may be missing
		n += q.Messages
	})
	return n
}

func TestQueuesWithoutConsumersKeepTheirMessagesInEveryMode(t *testing.T) {
	for _, mode := range []string{api.MigrationMove, api.MigrationFinish, api.MigrationReturn} {
		simulate(t, func(t *testing.T, s *scene) {
			var queues []string
			s.bothWays(func(home, _ *broker) {
				for _, kind := range []struct{ durable, autoDelete bool }{{false, false}, {false, true}, {true, false}, {true, true}} {
					c, name := home.client(), fmt.Sprintf("%d %+v", len(queues), kind)
					_, err := c.QueueDeclare(name, kind.durable, kind.autoDelete, false, false, nil)
					must(t, err)
					c.bind(name, "amq.fanout", "")
					queues = append(queues, name)
				}
			})
			s.begin(api.NewMigration{Mode: mode})
			for range 2 {
				s.bothWays(func(b, _ *broker) { b.client().fill("amq.fanout", "", 5) })
				time.Sleep(15 * time.Second) // routes become idle, and unused copies are deleted
			}
			s.stop()
			for _, name := range queues {
				if n := s.total(name); n != 20 {
					t.Errorf("in the mode %s, queue %s has %d of 20 messages", mode, name, n)
				}
			}
		})
	}
}

func (c *client) lasting(name string, autoDelete bool) string {
	c.t.Helper()
	q, err := c.QueueDeclare(name, true, autoDelete, false, false, nil)
	must(c.t, err)
	c.bind(q.Name, "amq.fanout", "")
	return q.Name
}

func TestEachKindOfDurableQueueGetsTheMessagesFromItsBrokersOutage(t *testing.T) {
	simulate(t, func(t *testing.T, s *scene) {
		s.move()
		s.bothWays(func(home, away *broker) {
			c := home.client()
			queues := []string{c.lasting("jobs", false), c.lasting("news", true), c.lasting("", false), c.lasting("", true)}
			for _, queue := range queues {
				c.consume(queue, 0)
			}
			time.Sleep(2 * delay)
			nodetest.Stop(t, home.Node)
			time.Sleep(time.Minute)
			away.client().fill("amq.fanout", "", 5)
			time.Sleep(5 * time.Minute)
			home.start()
			c = home.client()
			for _, queue := range queues {
				t.Log(queue)
				expect(t, c.consume(queue, 0), "amq.fanout", "", 5)
			}
			c.leave()
		})
	})
}

func TestADurableAutoDeleteQueueEndsAtBothBrokersWithItsSubscriber(t *testing.T) {
	simulate(t, func(t *testing.T, s *scene) {
		s.move()
		s.bothWays(func(home, away *broker) {
			c := home.client()
			c.consume(c.lasting("news", true), 0)
			time.Sleep(2 * delay)
			c.leave()
			away.client().fill("amq.fanout", "", 5)
			s.awaitQueues(1)
		})
	})
}

// overlap subscribes to a durable auto-delete queue at both brokers. It returns the client there and the deliveries here.
func (s *scene) overlap() (*client, <-chan amqp.Delivery) {
	former, c := s.there.client(), s.here.client()
	former.consume(former.lasting("news", true), 0)
	in := c.consume(c.lasting("news", true), 0)
	s.begin(api.NewMigration{Mode: api.MigrationMove})
	time.Sleep(10 * time.Second) // the idle migration becomes a consumer there
	return former, in
}

func (c *client) expectSubscribers(n int) {
	c.t.Helper()
	if q, err := c.QueueDeclarePassive("news", true, true, false, false, nil); err != nil || q.Consumers != n {
		c.t.Fatalf("the half has %d consumers instead of %d: %v", q.Consumers, n, err)
	}
}

// RabbitMQ would delete the half with the migration's consumer.
func TestAnAutoDeleteHalfKeepsItsConsumerWhileMessagesAreInFlight(t *testing.T) {
	simulate(t, func(t *testing.T, s *scene) {
		former, in := s.overlap()
		publisher := s.there.client().fill("amq.fanout", "", 2) // one for each subscriber
		next(t, in)
		s.here.alarm.Store(true)
		nodetest.Eventually(t, "the alarm begins", func() bool { return s.here.Broker().Flow().All() != "" })
		former.leave()
		publisher.fill("amq.fanout", "", 5)
		time.Sleep(time.Minute)
		publisher.expectSubscribers(1)
		s.here.alarm.Store(false)
		expect(t, in, "amq.fanout", "", 5)
		time.Sleep(delay)
		publisher.expectSubscribers(0)
	})
}

func TestAnAutoDeleteHalfKeepsItsConsumerWhilePublishersNameIt(t *testing.T) {
	simulate(t, func(t *testing.T, s *scene) {
		former, in := s.overlap()
		publisher := s.there.client().fill("", "news", 2) // one for each subscriber
		next(t, in)
		former.leave()
		for range 20 {
			publisher.fill("", "news", 1)
			expect(t, in, "", "news", 1)
			time.Sleep(time.Second)
			publisher.expectSubscribers(1)
		}
		s.here.await("/api/migrations", "move or pause its publishers", true)
		time.Sleep(10 * time.Second)
		publisher.expectSubscribers(0)
	})
}

func TestASubscriberOfAnAutoDeleteQueueMissesNothingInARollingDeployment(t *testing.T) {
	simulate(t, func(t *testing.T, s *scene) {
		former, in := s.overlap()
		former.leave()
		publisher := s.there.client()
		const n = 1000
		for i := range n {
			must(t, publisher.Publish("amq.fanout", fmt.Sprint(i), false, false, amqp.Publishing{}))
			time.Sleep(2 * time.Millisecond)
		}
		for seen := map[string]bool{}; len(seen) < n; {
			seen[next(t, in).RoutingKey] = true
		}
		s.awaitQueues(2)
		publisher.expectSubscribers(0)
	})
}

func TestACopyWithMessagesOutlastsItsTransientOriginal(t *testing.T) {
	simulate(t, func(t *testing.T, s *scene) {
		nodetest.Call(t, s.there, "PUT", "/api/queues/%2F/jobs", `{"durable":false}`, 201)
		s.move()
		s.here.client().fill("", "jobs", 5)
		nodetest.Call(t, s.there, "DELETE", "/api/queues/%2F/jobs", "", 204)
		s.here.await("/api/problems", "Queue 'jobs' has 5 of them: the queue was deleted at RabbitMQ", true)
	})
}

// The subscriber's queue is short and its consumer slow, so the backlog at the other broker takes a minute.
func TestAStopForwardsASubscribersWholeBacklog(t *testing.T) {
	const n = 30
	for _, exclusive := range []bool{false, true} {
		simulate(t, func(t *testing.T, s *scene) {
			s.bothWays(func(home, away *broker) {
				subscriber := home.client()
				queue := subscriber.temporary(fmt.Sprint("news-", home == s.here), exclusive)
				nodetest.Call(t, home, "PUT", "/api/policies/%2F/short",
					`{"pattern":"^`+queue+`","definition":{"max-length":2,"overflow":"reject-publish"}}`, 201)
				in := subscriber.bind(queue, "amq.fanout", "").consume(queue, 1)
				s.begin(api.NewMigration{Mode: api.MigrationMove, Prefetch: 1})
				away.client().fill("amq.fanout", "", n)
				time.Sleep(delay)
				s.setMode(api.MigrationStop)
				for i := range n {
					d := next(t, in)
					if string(d.Body) != fmt.Sprint(i) {
						t.Fatalf("message %d is %s", i, d.Body)
					}
					if i == n-5 && !s.here.shows("/api/migrations", "vhost") {
						t.Error("the stop is reported before the backlog has arrived")
					}
					time.Sleep(delay)
					must(t, d.Ack(false))
				}
				s.here.await("/api/migrations", "vhost", false)
				subscriber.leave()
				s.awaitQueues(0)
			})
		})
	}
}

func TestAReturnWaitsForScheduledMessagesAndForThoseOfSubscribers(t *testing.T) {
	simulate(t, func(t *testing.T, s *scene) {
		subscriber := s.there.client()
		_, err := subscriber.QueueDeclare("full", false, false, true, false, amqp.Table{"x-max-length": 0, "x-overflow": "reject-publish"})
		must(t, err)
		subscriber.bind("full", "amq.fanout", "")
		s.begin(api.NewMigration{Mode: api.MigrationReturn})
		app := s.here.client().durable("later", amqp.Table{"x-queue-type": "quorum"})
		due := time.Now().Add(20 * time.Second).UnixMilli()
		must(t, app.Publish("", "later", false, false, amqp.Publishing{Headers: amqp.Table{"x-opt-delivery-time": due}}))
		app.fill("amq.fanout", "", 3).leave()
		s.here.await("/api/migrations", "'later' in vhost '/' has 1 message", true)
		s.here.await("/api/migrations", "has 3 messages for a client of the other broker", true)
		if d := next(t, subscriber.consume("later", 0)); time.Now().UnixMilli() < due || d.Headers["x-opt-delivery-time"] != due {
			t.Errorf("a message that is due at %d arrives at %d with %v", due, time.Now().UnixMilli(), d.Headers)
		}
		s.stop() // it gives up on the full queue
	})
}
