package bench

import (
	"context"
	"slices"
	"sync"
	"testing"
	"time"
)

// comparedLoads are compared unless -only names others. RabbitMQ takes minutes to declare the
// queues of those that have thousands.
var comparedLoads = []string{"64KiB", "64KiB-3", "1MiB", "1MiB-3", "half", "half-3"}

// crowd is the number of queues at which RabbitMQ is busy even without publishes. It must then be
// stopped while another broker is measured.
const crowd = 1000

// go test ./interop/bench -run OtherBrokers -count=1 -timeout 90m -v -args -measure [-rounds=5]
// [-only=NAME,...]
//
// TestComparedWithOtherBrokers puts a load on RabbitMQ, Understudy and a null broker, which stores
// nothing: first at full speed, then at half of RabbitMQ's rate, because latencies are comparable
// only at equal rates. Without -measure it is a smoke test, with a null broker in place of
// RabbitMQ.
func TestComparedWithOtherBrokers(t *testing.T) {
	if !*measuring {
		for _, fanout := range []bool{false, true} {
			l := load{name: "few", null: true, queues: 6, share: 3, fanout: fanout, bytes: 200 << 10, window: 10, prefetch: 10, ackEvery: 1}
			c := contest{rounds: 1, duration: 100 * time.Millisecond}
			c.run(t, &side{name: "null", broker: startNull(t, "0-9-1"), load: l})
			if c.between <= 0 || len(c.half) != 1 {
				t.Errorf("%d measured at half, with %v between publishes", len(c.half), c.between)
			}
		}
		return
	}
	for _, l := range loads {
		if wanted(l.name) && !l.v10 && (*only != "" || slices.Contains(comparedLoads, l.name)) {
			t.Run(l.name, func(t *testing.T) { compareWithRabbitMQ(t, l) })
		}
	}
}

func compareWithRabbitMQ(t *testing.T, l load) {
	// The warm-up must outlast the previous broker's pending disk writes.
	c := contest{rounds: *rounds, warmup: 3 * time.Second, duration: *duration}
	names := []string{"RabbitMQ", "ours", "null"}
	var all sides
	for _, name := range names {
		if l.queues < crowd {
			all = append(all, startSide(t, name, l))
		} else if !t.Run(name, func(t *testing.T) { c.run(t, startSide(t, name, l)) }) {
			return
		}
	}
	if len(all) > 0 {
		c.run(t, all...)
	}
	t.Logf("%s, %d rounds:%v\nat half:%v", l.name, c.rounds, c.full, c.half)
}

func startSide(t *testing.T, name string, l load) *side {
	s := &side{name: name, load: l}
	switch name {
	case "RabbitMQ":
		s.broker, s.load.arguments = rabbitMQ(t, l.nodes), quorum
	case "null":
		s.broker, s.load.null = startNull(t, "0-9-1"), true
	default:
		s.broker, s.against = ours(t, l.nodes), "null RabbitMQ"
	}
	return s
}

// contest runs a load on several brokers, at full speed and at half the first broker's rate.
type contest struct {
	rounds           int
	warmup, duration time.Duration
	between          time.Duration // the interval between a producer's publishes at half rate
	full, half       sides
}

// run measures the brokers in turn. Their clients stay connected from round to round.
func (c *contest) run(t *testing.T, all ...*side) {
	ctx, cancel := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	defer wg.Wait()
	defer cancel()
	for _, s := range all {
		begin := time.Now()
		s.meter = newMeter()
		s.meter.Pause()
		must(t, s.load.start(ctx, s.broker.URLs(), s.meter, &wg))
		must(t, s.settle())
		t.Logf("%s has its queues and clients after %.1f s", s.name, time.Since(begin).Seconds())
	}
	c.full = append(c.full, c.take(t, all, 0)...)
	if l := all[0].load; !l.raw { // raw clients cannot limit their rate
		c.between = time.Duration(2 * float64(time.Second) * float64(l.producers()*l.copies()) / medians(c.full[0].rounds).consumeRate)
		c.half = append(c.half, c.take(t, all, c.between)...)
	}
}

// take measures all rounds, and returns the results for each broker.
func (c *contest) take(t *testing.T, all sides, between time.Duration) (taken sides) {
	for _, s := range all {
		s.meter.Interval.Store(int64(between))
		taken = append(taken, new(*s))
	}
	for range c.rounds {
		for _, s := range taken {
			// RabbitMQ writes its log out after every 512 MB, so rounds must be long. A broker that stores
			// nothing defers no work, so short rounds suffice for it.
			warmup, lasts := c.warmup, c.duration
			if s.load.null {
				warmup, lasts = warmup/5, lasts/5
			}
			s.meter.Resume()
			f, err := s.meter.measure(s.broker, warmup, lasts)
			must(t, err)
			s.meter.Pause()
			must(t, s.settle())
			s.rounds = append(s.rounds, f)
		}
	}
	return taken
}

// settle waits until all producers have paused and every message is consumed.
func (s *side) settle() error {
	m := s.meter
	return m.until(func() bool {
		return m.Paused.Load() == int64(s.load.producers()) && m.Consumed.Load() >= m.Published.Load()*int64(s.load.copies())
	})
}
