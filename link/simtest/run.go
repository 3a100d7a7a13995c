package simtest

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/understudy-mq/understudy/link"
)

// Run injects faults while clients publish, then performs a switchover or a forced promotion as the
// seed decides, and checks the result.
func (w *World) Run() error {
	defer w.stop()
	w.live(time.Duration(2+w.rng.IntN(8)) * time.Second)
	if w.rng.IntN(3) == 0 {
		if err := w.cancelled(); err != nil {
			return err
		}
		w.live(time.Second)
	}
	if w.rng.IntN(3) == 0 {
		if err := w.narrow(); err != nil {
			return err
		}
	}
	how := w.forced
	if w.rng.IntN(2) == 0 {
		how = w.planned
	}
	if err := how(); err != nil {
		return err
	}
	w.heal()
	return errors.Join(
		w.await("the former primary is fenced", func() bool {
			return w.source[0].by.Number > 0 && w.source[len(w.source)-1].by.Number > 0
		}),
		w.prefix())
}

// narrow cuts all paths between the clusters except one, and checks that the standby still catches
// up, whichever of its nodes leads.
func (w *World) narrow() error {
	if _, already := w.promoted(); already {
		return nil
	}
	w.count("single roads")
	w.heal()
	w.cutOff()
	w.mu.Lock()
	w.network.set(road{w.rng.IntN(nodes), w.rng.IntN(nodes)}, false)
	for _, g := range w.standby { // give every node a replica, because only replicas read
		g.without = noNode
		w.spread(g)
	}
	for i := range 50 {
		w.publish(uint64(i % len(w.source)))
	}
	w.mu.Unlock()
	return w.caughtUp()
}

// follows heals all faults, and waits until the standby has caught up with the primary.
func (w *World) follows() error {
	w.heal()
	return w.caughtUp()
}

func (w *World) caughtUp() error {
	return w.await("the standby has everything", func() bool {
		for i, g := range w.source {
			if i >= len(w.standby) || w.standby[i].now.Position != g.at(len(g.entries)) {
				return false
			}
		}
		return true
	})
}

// cancelled starts a switchover whose caller gives up at a random point, and checks that the
// primary resumes service.
func (w *World) cancelled() error {
	ctx, cancel := context.WithTimeout(context.Background(), time.Duration(1+w.rng.IntN(300))*time.Millisecond)
	defer cancel()
	w.heal()
	if w.rng.IntN(2) == 0 { // cut the primary off at a random time, before or after it is fenced
		partition := time.AfterFunc(time.Duration(w.rng.IntN(300))*time.Millisecond, w.cutOff)
		defer partition.Stop()
	}
	healed := time.AfterFunc(3*time.Second, w.heal)
	defer healed.Stop()
	err := w.conductors[w.rng.IntN(nodes)].Switchover(ctx, time.Second)
	if _, promoted := w.promoted(); promoted { // the promotion came before the cancellation, so any result is valid
		w.count("switches that came first")
		return nil
	}
	if !errors.Is(err, link.ErrCancelled) {
		return fmt.Errorf("a switch whose caller gave up: %w", err)
	}
	w.count("cancelled switches")
	err = w.await("the source is open again", func() bool {
		return !slices.ContainsFunc(w.source, func(g *sourceGroup) bool { return g.fence != "" })
	})
	return errors.Join(err, w.follows())
}

// planned performs a switchover under faults, and retries it if it is cancelled. It checks that no
// published message was lost.
func (w *World) planned() error {
	if _, already := w.promoted(); already {
		return nil
	}
	w.count("planned switches")
	done := make(chan error, 1)
	first := w.rng.IntN(nodes)
	if w.seed%4 == 1 { // add a group just before the primary is fenced
		w.mu.Lock()
		w.addGroup()
		w.mu.Unlock()
	}
	go func() {
		var err error
		for try := range 3 {
			ctx, cancel := context.WithTimeout(context.Background(), timeout)
			err = w.conductors[(first+try)%nodes].Switchover(ctx, time.Second)
			cancel()
			if err == nil {
				break
			}
		}
		done <- err
	}()
	w.live(time.Second)
	w.heal()
	if err := <-done; err != nil {
		return fmt.Errorf("planned switch: %w", err)
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	for i, g := range w.source {
		for _, e := range g.entries[len(w.standby[i].replayed):] {
			if strings.HasPrefix(string(e.data), messageMark) {
				return fmt.Errorf("planned switch: group %d was cut at entry %d, clients have entry %d",
					i, w.standby[i].now.Position.Index, e.Index)
			}
		}
	}
	return nil
}

func (w *World) promoted() (int, bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.promotedGroup()
}

// forced cuts the standby off from the primary, and requests a promotion on one or more of its
// nodes at once.
func (w *World) forced() error {
	if _, already := w.promoted(); already {
		return nil
	}
	w.count("forced promotions")
	if w.rng.IntN(3) > 0 {
		w.lagging()
	}
	w.cutOff()
	w.mu.Lock()
	w.sourceDead = w.rng.IntN(2) == 0 // otherwise the isolated primary keeps accepting publishes
	clear(w.apart)
	w.mu.Unlock()
	if !w.sourceDead {
		w.live(time.Duration(w.rng.IntN(1000)) * time.Millisecond)
		w.cutOff()
		w.mu.Lock()
		clear(w.apart)
		w.mu.Unlock()
	}
	var asked sync.WaitGroup
	answers := make([]error, 1+w.rng.IntN(nodes))
	for i := range answers {
		asked.Go(func() {
			ctx, cancel := context.WithTimeout(context.Background(), timeout)
			defer cancel()
			answers[i] = w.conductors[i].Promote(ctx)
		})
	}
	asked.Wait()
	if err := errors.Join(answers...); err != nil {
		return fmt.Errorf("promotion: %w", err)
	}
	return w.bounded()
}

// lagging lets the standby reach only one node of the primary, which does not know the latest
// commits. That node is slow, or partitioned from its peers, or paused and answers the waiting
// requests as soon as it resumes.
func (w *World) lagging() {
	w.heal()
	w.cutOff()
	w.mu.Lock()
	clear(w.apart)
	far, kind := w.rng.IntN(nodes), w.seed%3
	w.Met[[...]string{"slow nodes", "deposed leaders", "stopped leaders"}[kind]]++
	w.lags[far] = []time.Duration{time.Minute, 0, 0}[kind]
	w.alone[far] = kind > 0
	w.stopped[far] = kind == 2
	for n := range nodes {
		w.network.set(road{n, far}, false)
	}
	w.mu.Unlock()
	end := time.Now().Add(time.Duration(w.rng.IntN(5000)) * time.Millisecond)
	for ; time.Now().Before(end); time.Sleep(20 * time.Millisecond) {
		w.mu.Lock()
		w.publish(uint64(w.rng.IntN(len(w.source))))
		w.mu.Unlock()
	}
	w.mu.Lock()
	w.stopped[far] = false
	w.mu.Unlock()
	time.Sleep(time.Duration(w.rng.IntN(100)) * time.Millisecond)
}

// bounded checks each node's recovery point: the standby must have every entry that the primary
// committed before that time.
func (w *World) bounded() error {
	for node, l := range w.links {
		for _, f := range l.Followers() {
			since := f.Lag.CaughtUp
			if since.IsZero() {
				continue
			}
			w.count("bounds")
			w.mu.Lock()
			g := w.source[f.Group]
			cut := len(w.standby[f.Group].replayed)
			for _, e := range g.entries[cut:] {
				if e.at.Before(since) {
					w.fail("group %d: entry %d is missing, which was committed %v before the moment that node %d names",
						f.Group, e.Index, since.Sub(e.at), node)
				}
			}
			w.mu.Unlock()
		}
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.err
}

// prefix checks that each group of the standby has replayed a prefix of the primary's log.
func (w *World) prefix() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	for i, g := range w.standby {
		for n, data := range g.replayed {
			if n >= len(w.source[i].entries) || !bytes.Equal(data, w.source[i].entries[n].data) {
				return fmt.Errorf("group %d: what was replayed as entry %d is not the source's", i, n+2)
			}
		}
		w.Met["entries replayed"] += len(g.replayed)
		w.Met["entries lost"] += len(w.source[i].entries) - len(g.replayed)
	}
	return w.err
}
