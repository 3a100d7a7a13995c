package bench

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/understudy-mq/understudy/interop/internal/harness"
)

// side is one of several brokers that get the same load in turn.
type side struct {
	name, against string // against names the sides that it is compared with, with spaces between them
	broker        broker
	load          load
	rounds        []figures

	meter    *meter
	spent    counters // totals at the end of the previous round
	consumed int64    // total at the end of the previous round
}

// sides are brokers that are compared round by round, so that other work on the host affects all of
// them equally.
type sides []*side

func (all sides) String() string {
	var text strings.Builder
	for _, s := range all {
		fmt.Fprintf(&text, "\n  %-9s %v", s.name, short(medians(s.rounds)))
		if c := confirmsOf(s.rounds); c.p99 > 0 {
			fmt.Fprintf(&text, "  confirm %v of %d", c, len(c.samples))
		}
		for _, other := range all {
			if slices.Contains(strings.Fields(s.against), other.name) {
				fmt.Fprintf(&text, "\n            against %s: %s", other.name, ratios(s.rounds, other.rounds))
			}
		}
	}
	return text.String()
}

// ratios formats the median and the quartiles of the per-round ratios between a and b.
func ratios(a, b []figures) string {
	tell := func(name string, of func(figures) float64) string {
		var list []float64
		for i := range min(len(a), len(b)) {
			list = append(list, of(a[i])/of(b[i]))
		}
		slices.Sort(list)
		n := len(list)
		return fmt.Sprintf("%s %.3f (%.3f to %.3f)", name, (list[(n-1)/2]+list[n/2])/2, list[n/4], list[(n-1)*3/4])
	}
	text := tell("cpu", func(f figures) float64 { return f.cpu }) + "  " + tell("throughput", func(f figures) float64 {
		return f.consumeRate
	})
	if b[0].allocations > 0 { // other brokers do not report allocations
		text += "  " + tell("allocations", func(f figures) float64 { return f.allocations })
	}
	if b[0].confirm.p99 > 0 {
		text += fmt.Sprintf("  p99 of all confirms %.3f, ",
			confirmsOf(a).p99/confirmsOf(b).p99) + tell("of a round's", func(f figures) float64 {
			return f.confirm.p99
		})
	}
	return text
}

// spell is how long one broker is loaded before the next. The speed of a virtual machine varies by
// a third from second to second, so longer turns would hide differences of a few percent.
const spell = 100 * time.Millisecond

// take measures the given number of rounds. In each, every broker is loaded for the duration.
func (all sides) take(times int, warmup, duration time.Duration) error {
	ctx, cancel := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	defer wg.Wait()
	defer cancel()
	for _, s := range all {
		s.meter = newMeter()
		s.meter.Pause()
		if err := s.load.start(ctx, s.broker.URLs(), s.meter, &wg); err != nil {
			return fmt.Errorf("%s: %w", s.name, err)
		}
	}
	err := all.round(warmup)
	for _, s := range all {
		s.rounds = nil
	}
	for i := 0; i < times && err == nil; i++ {
		err = all.round(duration)
	}
	return err
}

func (all sides) round(duration time.Duration) error {
	took := make([]time.Duration, len(all))
	for range max(duration/spell, 1) {
		for _, i := range rand.Perm(len(all)) { // random order, so that no side always follows the same other side
			begin := time.Now()
			if err := all[i].work(); err != nil {
				return fmt.Errorf("%s: %w", all[i].name, err)
			}
			took[i] += time.Since(begin)
		}
	}
	for i, s := range all {
		spent, err := s.broker.spent()
		if err != nil {
			return err
		}
		consumed := s.meter.Consumed.Load()
		f := spent.minus(s.spent).per(float64(consumed - s.consumed))
		f.consumeRate = float64(consumed-s.consumed) / took[i].Seconds()
		s.rounds = append(s.rounds, f)
		s.spent = spent
		s.consumed = consumed
	}
	return nil
}

// work runs one broker's clients for one measuring period, and waits until every message is
// consumed.
func (s *side) work() error {
	m, before := s.meter, s.meter.Published.Load()
	m.Resume()
	err := errors.Join(m.hold(spell), m.until(func() bool { return m.Published.Load() > before }))
	m.Pause()
	if err != nil {
		return err
	}
	return m.until(func() bool { return m.Consumed.Load() >= m.Published.Load() })
}

// until polls done until it returns true, a client fails or the timeout expires.
func (m *meter) until(done func() bool) (err error) {
	for end := time.Now().Add(harness.Timeout); err == nil && !done(); err = m.hold(200 * time.Microsecond) {
		if time.Now().After(end) {
			return errors.New("the load stands still")
		}
	}
	return err
}
