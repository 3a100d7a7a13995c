package bench

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// side is one of several brokers that get the same load in turn.
type side struct {
	name, against string // against is the side that it is compared with, "" for none
	broker        broker
	load          load
	rounds        []figures
}

// sides are compared round by round, so that what the machine does besides meets all of them.
type sides []*side

func (all sides) String() string {
	var text strings.Builder
	for _, s := range all {
		m := medians(s.rounds)
		fmt.Fprintf(&text, "\n  %-9s %v  confirm p50 %.2f ms", s.name, short(m), m.confirm.p50)
		for _, other := range all {
			if other.name == s.against {
				fmt.Fprintf(&text, "\n            against %s: %s", other.name, ratios(s.rounds, other.rounds))
			}
		}
	}
	return text.String()
}

// ratios tells the median of the rounds' quotients, and between which quotients half of them are.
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
	return tell("cpu", func(f figures) float64 { return f.cpu }) + "  " + tell("throughput", func(f figures) float64 { return f.consumeRate }) + "  " +
		tell("allocations", func(f figures) float64 { return f.allocations })
}

// take puts each side's load on it so many times, in turn, and leaves it empty.
func (all sides) take(times int, warmup, duration time.Duration) error {
	for round := range times {
		for i := range all {
			s := all[(round+i)%len(all)]
			f, err := measure(s.broker, s.load, warmup, duration)
			if err == nil {
				err = s.load.arrange(s.broker.URLs()[0], s.load.remove)
			}
			if err != nil {
				return fmt.Errorf("%s: %w", s.name, err)
			}
			s.rounds = append(s.rounds, f)
		}
	}
	return nil
}
