package bench

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/interop/internal/harness"
)

// comparison holds a primary's costs under one load, measured alternately without and with its
// standby.
type comparison struct{ without, with []figures }

// settles is how long the pair is left alone before the primary is measured.
const settles = 500 * time.Millisecond

// attach starts a primary and its standby. If measured is set, the standby runs at the lowest CPU
// priority, so that it does not slow the primary. Otherwise it keeps the normal priority, because
// it would starve on a busy host.
func attach(t testing.TB, o harness.PairOptions, measured bool) (*harness.Pair, error) {
	const nice = 19 // the lowest priority
	p := harness.StartPair(t, o)
	if !measured {
		return p, nil
	}
	for _, n := range p.Standby.Members() {
		if err := syscall.Setpriority(syscall.PRIO_PGRP, n.Pid(), nice); err != nil {
			return nil, fmt.Errorf("standby node %d: %w", n.ID, err)
		}
	}
	return p, nil
}

// compare puts a load on the pair's primary, and pauses the standby in every other round.
func compare(p *harness.Pair, l load, warmup, duration time.Duration, rounds int) (c comparison, err error) {
	ctx, cancel := context.WithCancel(context.Background())
	m := newMeter()
	var wg sync.WaitGroup
	defer wg.Wait()
	defer cancel()
	if err := l.start(ctx, p.Source.URLs(), m, &wg); err != nil {
		return c, err
	}
	if err := m.hold(warmup); err != nil {
		return c, err
	}
	measured := func(to *[]figures) error {
		if err := m.hold(settles); err != nil {
			return err
		}
		f, err := m.span(nodes{p.Source}, duration)
		*to = append(*to, f)
		return err
	}
	for range rounds {
		if err := each(p.Standby, (*harness.Node).Pause); err != nil {
			return c, err
		}
		if err := measured(&c.without); err != nil {
			return c, err
		}
		if err := each(p.Standby, (*harness.Node).Resume); err != nil {
			return c, err
		}
		if err := p.WaitCaughtUp(harness.Timeout); err != nil {
			return c, err
		}
		if err := measured(&c.with); err != nil {
			return c, err
		}
	}
	return c, nil
}

func each(c *harness.Cluster, do func(*harness.Node) error) error {
	for _, n := range c.Members() {
		if err := do(n); err != nil {
			return err
		}
	}
	return nil
}

// half returns the load at half the rate that the primary sustains while its standby is paused.
func (l load) half(p *harness.Pair, warmup, duration time.Duration) (load, error) {
	if err := each(p.Standby, (*harness.Node).Pause); err != nil {
		return l, err
	}
	f, err := measure(nodes{p.Source}, l, warmup, duration)
	l.rate = int(f.consumeRate/2) / l.queues
	return l, errors.Join(err, each(p.Standby, (*harness.Node).Resume), p.WaitCaughtUp(harness.Timeout))
}

// String returns a table of the rounds, their medians and the ratios. Batching determines the
// number of syncs and most of the CPU time, so the table also gives the extra cost per message at
// an equal number of syncs.
func (c comparison) String() string {
	text := ""
	for i := range c.with {
		text += fmt.Sprintf("\n  without %v\n  with    %v", short(c.without[i]), short(c.with[i]))
	}
	a, b := medians(c.without), medians(c.with)
	extra := c.extra()
	return text + fmt.Sprintf("\n  medians %v\n  against %v\n  with / without: cpu %.3f, at equally many syncs %.3f (%+.1f us/msg); fsyncs %.3f; throughput %.3f",
		short(a), short(b), b.cpu/a.cpu, 1+extra/a.cpu, extra, b.syncs/a.syncs, b.consumeRate/a.consumeRate)
}

// extra returns the additional microseconds per message with a standby, corrected for the different
// number of syncs. The correction uses a regression slope pooled over both sides' rounds (an
// analysis of covariance).
func (c comparison) extra() float64 {
	var both, syncs float64
	for _, side := range [][]figures{c.without, c.with} {
		m := means(side)
		for _, f := range side {
			both += (f.syncs - m.syncs) * (f.cpu - m.cpu)
			syncs += (f.syncs - m.syncs) * (f.syncs - m.syncs)
		}
	}
	a := means(c.without)
	b := means(c.with)
	slope := 0.0
	if syncs > 0 {
		slope = both / syncs
	}
	return b.cpu - a.cpu - slope*(b.syncs-a.syncs)
}

func means(all []figures) (m figures) {
	for _, f := range all {
		m.cpu += f.cpu / float64(len(all))
		m.syncs += f.syncs / float64(len(all))
	}
	return m
}

func short(f figures) string {
	return fmt.Sprintf("consume %7.0f/s  cpu %6.1f us/msg  fsyncs %6.1f  reads %6.1f  writes %6.1f /1000 msg  allocs %5.2f/msg",
		f.consumeRate, f.cpu, f.syncs, f.reads, f.writes, f.allocations)
}

// medians returns the median of each figure, computed separately.
func medians(all []figures) (m figures) {
	for _, field := range []func(*figures) *float64{
		func(f *figures) *float64 { return &f.publishRate }, func(f *figures) *float64 { return &f.consumeRate },
		func(f *figures) *float64 { return &f.cpu }, func(f *figures) *float64 { return &f.syncs },
		func(f *figures) *float64 { return &f.reads }, func(f *figures) *float64 { return &f.writes },
		func(f *figures) *float64 { return &f.allocations },
	} {
		*field(&m) = median(all, func(f figures) float64 { return *field(&f) })
	}
	return m
}

func median(all []figures, of func(figures) float64) float64 {
	sorted := slices.SortedFunc(slices.Values(all), func(a, b figures) int { return cmp.Compare(of(a), of(b)) })
	n := len(sorted)
	if n == 0 {
		return 0
	}
	return (of(sorted[(n-1)/2]) + of(sorted[n/2])) / 2
}
