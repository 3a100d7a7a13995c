package simnet

import (
	"cmp"
	"slices"
	"sync"
	"time"

	"github.com/understudy-mq/understudy/internal/replay"
)

// packetBytes is the size of the pieces in which data crosses a path with limited bandwidth.
const packetBytes = 4 << 10

// LimitBandwidth lets only a positive number of bytes per second pass in one direction, until lift
// is called. All connections of that direction share one queue, in the order of their writes. Of
// overlapping limits the lowest applies. Further calls of lift do nothing.
func (n *Network) LimitBandwidth(from, to string, bytesPerSecond int) (lift func()) {
	n.mu.Lock()
	defer n.mu.Unlock()
	p := n.path(n.machine(from), n.machine(to))
	p.limits = append(p.limits, bytesPerSecond)
	n.requeue(p)
	return sync.OnceFunc(func() {
		n.mu.Lock()
		defer n.mu.Unlock()
		i := slices.Index(p.limits, bytesPerSecond)
		p.limits = slices.Delete(p.limits, i, i+1)
		n.requeue(p)
	})
}

// Limited reports whether the bandwidth from one machine to another is limited, or packets are lost at random.
func (n *Network) Limited(from, to string) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	p := n.path(n.machine(from), n.machine(to))
	return p.limited() || len(p.losses) > 0
}

func (p *path) limited() bool { return len(p.limits) > 0 }

// enqueue puts a segment at the end of the path's queue, and sets its times.
func (p *path) enqueue(x *segment, now time.Time) {
	p.enqueued++
	x.number = p.enqueued
	x.leaves = now
	if p.limited() {
		if p.busyUntil.Before(now) {
			p.busyUntil = now
		}
		p.busyUntil = p.busyUntil.Add(time.Duration(len(x.data)) * time.Second / time.Duration(slices.Min(p.limits)))
		x.leaves = p.busyUntil
	}
	x.due = x.leaves.Add(p.delay + x.resent)
}

// requeue computes new times for the segments that have not left a path's queue. It is needed when
// the bandwidth changes, and when segments are dropped or must be sent again.
func (n *Network) requeue(p *path) {
	now := replay.TrueNow()
	var waiting []*segment
	for s := range n.streams {
		if s.path != p {
			continue
		}
		for i := range s.underWay {
			if !s.underWay[i].leaves.Before(now) {
				waiting = append(waiting, &s.underWay[i])
			}
		}
		s.changed.notify()
		s.receiver.out.changed.notify() // a writer there may wait for a reset
	}
	slices.SortFunc(waiting, func(a, b *segment) int { return cmp.Compare(a.number, b.number) })
	p.busyUntil = now
	for _, x := range waiting {
		p.enqueue(x, now)
	}
}
