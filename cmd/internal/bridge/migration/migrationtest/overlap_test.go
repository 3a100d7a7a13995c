package migrationtest

import (
	"fmt"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest"
)

// This file tests the warnings about durable auto-delete queues, and the moves of their consumers.

func TestADurableAutoDeleteQueueAtEitherBrokerGetsAWarning(t *testing.T) {
	simulate(t, func(t *testing.T, s *scene) {
		const warning = "keeps durable messages ('news'"
		s.bothWays(func(home, away *broker) {
			c := home.client()
			c.consume(c.lasting("news", true), 0)
			s.move()
			s.here.await("/api/migrations", warning, true)
			s.stop()
			for _, b := range []*broker{home, away} {
				_, err := b.client().QueueDelete("news", false, false, false)
				must(t, err)
			}
		})
	})
}

func TestCelerysResultQueueGetsNoWarningUnlessItIsShared(t *testing.T) {
	simulate(t, func(t *testing.T, s *scene) {
		c := s.there.client()
		queue := c.lasting("04170ba6-f587-352c-8d2f-b0d33ef08143", true)
		c.consume(queue, 0)
		s.move()
		if notes := append(s.status().Notes, s.status().NotCarried...); len(notes) > 0 {
			t.Errorf("the status has the notes %q", notes)
		}
		c.consume(queue, 0)
		s.here.await("/api/migrations", "keeps durable messages", true)
	})
}

func TestALaterAutoDeleteQueueGetsWarningsAndStopsNothing(t *testing.T) {
	simulate(t, func(_ *testing.T, s *scene) {
		s.move()
		far, near := s.there.client(), s.here.client()
		far.consume(far.lasting("news", true), 0)
		s.here.await("/api/migrations", "keeps durable messages ('news'", true)
		near.consume(near.lasting("news", true), 0)
		s.here.await("/api/migrations", "'news' has consumers at both brokers", true)
		far.leave()
		s.here.await("/api/migrations", "has consumers at both brokers", false)
		s.setMode(api.MigrationFinish)
	})
}

// The subscriber stops before it starts at the other broker. An interruption then meets messages that wait at its former broker.
func TestASubscriberThatMovesWithoutAnOverlapLosesNothing(t *testing.T) {
	interruptions := map[string]func(s *scene, former *broker){
		"none": func(*scene, *broker) {},
		"mode": func(s *scene, _ *broker) { s.setMode(api.MigrationFinish) },
		"stop": func(s *scene, _ *broker) {
			s.stop()
			s.begin(api.NewMigration{Mode: api.MigrationMove})
		},
		"restart": func(s *scene, former *broker) {
			nodetest.Stop(s.t, former.Node)
			former.start()
		},
	}
	for name, interrupt := range interruptions {
		for _, gap := range []time.Duration{0, 5200 * time.Millisecond} { // the second meets the deletion of the unused half
			for _, back := range []bool{false, true} {
				t.Run(fmt.Sprintf("%s,gap=%v,back=%v", name, gap, back), func(t *testing.T) {
					simulate(t, func(_ *testing.T, s *scene) {
						from, to := s.there, s.here
						if back {
							from, to = to, from
						}
						s.moveSubscriber(from, to, gap, func() { interrupt(s, from) })
					})
				})
			}
		}
	}
}

func (s *scene) moveSubscriber(from, to *broker, gap time.Duration, interrupt func()) {
	s.move()
	former, c := from.client(), to.client()
	former.consume(former.lasting("news", true), 0)
	time.Sleep(2 * delay)
	former.leave()
	time.Sleep(gap)
	in := c.consume(c.lasting("news", true), 0)
	time.Sleep(2 * delay)
	to.alarm.Store(true)
	nodetest.Eventually(s.t, "the alarm begins", func() bool { return to.Broker().Flow().All() != "" })
	from.client().fill("amq.fanout", "", 5).fill("", "news", 5)
	time.Sleep(delay)
	interrupt()
	to.alarm.Store(false)
	for seen := map[string]bool{}; len(seen) < 10; {
		d := next(s.t, in)
		seen[d.Exchange+string(d.Body)] = true
	}
}
