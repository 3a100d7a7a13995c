package bench

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/interop/internal/rawclient"
)

const (
	soughtStream = "sought"
	soughtBytes  = 4000 // of each message's body
	rareMessages = 10
)

// go test ./interop/bench -run StreamSeeks -count=1 -v -args -measure [-rounds=5] [-only=seeks-40,seeks-400]
//
// TestStreamSeeks measures the broker's CPU time for finding the last messages of a stream by their time and by a filter,
// beside RabbitMQ, and for a replay with and without a name. Without -measure it is a smoke test.
func TestStreamSeeks(t *testing.T) {
	sizes := []int{1}
	if *measuring {
		sizes = slices.DeleteFunc([]int{40, 400}, func(megabytes int) bool { return !wanted(fmt.Sprint("seeks-", megabytes)) })
	}
	if len(sizes) == 0 {
		return // -only names other loads
	}
	all := []*seeker{newSeeker(t, ours(t, 1))}
	if *measuring && *withRabbit {
		all = append(all, newSeeker(t, rabbitMQ(t, 1)))
	}
	for _, megabytes := range sizes {
		times := 1
		if *measuring {
			times = *rounds * 400 / megabytes // short steps vary more
		}
		for _, s := range all {
			s.grow(megabytes)
		}
		for _, what := range []string{"a seek by time", "a rare filter"} {
			var steps []func() time.Duration
			for _, s := range all {
				steps = append(steps, func() time.Duration { return s.find(what == "a rare filter") })
			}
			if took := inTurns(times, steps...); len(took) > 1 {
				compareCPU(t, fmt.Sprintf("%s in %d MB, against RabbitMQ", what, megabytes), took, 0.5)
			}
		}
		s := all[0]
		took := inTurns(times, func() time.Duration { return s.replay(true) }, func() time.Duration { return s.replay(false) })
		if *measuring {
			compareCPU(t, fmt.Sprintf("a replay of %d MB with a name, against one without", megabytes), took, 1.1)
		}
	}
}

// inTurns runs the steps in turn, and returns the median of each.
func inTurns(times int, steps ...func() time.Duration) (middle []time.Duration) {
	took := make([][]time.Duration, len(steps))
	for range times {
		for _, i := range rand.Perm(len(steps)) { // so that no step always pays for the end of the same other one
			took[i] = append(took[i], steps[i]())
		}
	}
	for _, list := range took {
		slices.Sort(list)
		middle = append(middle, list[len(list)/2])
	}
	return middle
}

func compareCPU(t *testing.T, what string, took []time.Duration, goal float64) {
	ratio := float64(took[0]) / float64(took[1])
	t.Logf("%s: %.2f and %.2f ms of CPU time, ratio %.2f", what, took[0].Seconds()*1000, took[1].Seconds()*1000, ratio)
	if ratio > goal {
		t.Errorf("%s: the goal is a ratio of at most %.2f", what, goal)
	}
}

// seeker is a client of one broker's stream. The stream ends with messages that are recent and have a rare filter value.
type seeker struct {
	t        *testing.T
	broker   broker
	pid      int
	conn     *amqp.Connection
	messages int
	recent   time.Time
	rare     string
	replays  int
}

func newSeeker(t *testing.T, b broker) *seeker {
	conn, err := amqp.Dial(b.URLs()[0])
	must(t, err)
	t.Cleanup(func() { _ = conn.Close() })
	s := &seeker{t: t, broker: b, conn: conn}
	switch b := b.(type) {
	case nodes:
		s.pid = b.Node(1).Pid()
	case other:
		s.pid = b.pids[0]
	}
	return s
}

// cpu returns the CPU time that the broker takes during a step. It asks only the kernel, because a scrape of the
// metrics would take longer than a seek.
func (s *seeker) cpu(step func()) time.Duration {
	before, err := cpuOf(s.pid)
	must(s.t, err)
	step()
	after, err := cpuOf(s.pid)
	must(s.t, err)
	return after - before
}

// grow extends the stream to a size with the messages of five tenants, and then adds the rare ones.
func (s *seeker) grow(megabytes int) {
	ch, err := s.conn.Channel()
	must(s.t, err)
	_, err = ch.QueueDeclare(soughtStream, true, false, false, false, amqp.Table{"x-queue-type": "stream"})
	must(s.t, err)
	must(s.t, ch.Confirm(false))
	publish := func(value string, waits bool) {
		m := amqp.Publishing{Body: make([]byte, soughtBytes), Headers: amqp.Table{"x-stream-filter-value": value}}
		confirm, err := ch.PublishWithDeferredConfirm("", soughtStream, false, false, m)
		must(s.t, err)
		s.messages++
		if waits && !confirm.Wait() {
			s.t.Fatal("a message was refused")
		}
	}
	for left := megabytes*1e6/soughtBytes - s.messages - 1; left >= 0; left-- {
		publish(fmt.Sprint("tenant ", left%5), left%100 == 0)
	}
	s.recent = time.Now().Truncate(time.Second).Add(time.Second) // a timestamp has whole seconds
	s.rare = fmt.Sprint("rare ", megabytes)
	time.Sleep(time.Until(s.recent))
	for range rareMessages {
		publish(s.rare, true)
	}
	must(s.t, ch.Close())
}

// find opens a channel, consumes the rare messages, and closes the channel.
func (s *seeker) find(byFilter bool) time.Duration {
	arguments := amqp.Table{"x-stream-offset": s.recent}
	if byFilter {
		arguments = amqp.Table{"x-stream-offset": "first", "x-stream-filter": s.rare}
	}
	return s.cpu(func() {
		ch, err := s.conn.Channel()
		must(s.t, err)
		must(s.t, ch.Qos(100, 0, false))
		deliveries, err := ch.Consume(soughtStream, "", false, false, false, false, arguments)
		must(s.t, err)
		for range rareMessages {
			if d := <-deliveries; d.Headers["x-stream-filter-value"] != s.rare {
				s.t.Fatalf("%v found a message with %v", arguments, d.Headers)
			}
		}
		must(s.t, ch.Close())
	})
}

// replay reads and acknowledges the whole stream.
func (s *seeker) replay(named bool) time.Duration {
	arguments := rawclient.Table{"x-stream-offset": "first"}
	s.replays++
	if named {
		arguments["x-stream-consumer-name"] = fmt.Sprint("replay ", s.replays)
	}
	conn, err := rawclient.Dial(s.broker.URLs()[0])
	must(s.t, err)
	defer conn.Close()
	return s.cpu(func() {
		must(s.t, conn.ConsumeWith(soughtStream, 1000, arguments))
		for i := 1; i <= s.messages; i++ {
			d, err := conn.Next()
			must(s.t, err)
			if i%100 == 0 || i == s.messages {
				conn.Ack(d.Tag, true)
				must(s.t, conn.Flush())
			}
		}
		must(s.t, conn.Barrier())
	})
}
