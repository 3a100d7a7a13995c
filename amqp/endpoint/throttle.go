package endpoint

import (
	"sync/atomic"
	"time"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/session"
)

const (
	// promptMessages may wait in a queue that consumers read as fast as they can.
	promptMessages = 100
	// slowMessages more, and its publishers are read at half their speed; as many again, at a third.
	slowMessages = 1000
	// slowest is by how much their speed is divided at most: libraries write big messages three times as fast as they read them.
	slowest = 4
	// buffered is how many wait in a queue that is meant to be long: its consumers have other things to do than to read.
	buffered = 20_000
	// hastyBytes a second come from a client that may be slowed. Others wait for nothing.
	hastyBytes = 8 << 20
	// speedMeasure is how long a client is watched to know its speed.
	speedMeasure = 50 * time.Millisecond
	// pauseMax is how long a client is not read at a time.
	pauseMax = 24 * time.Millisecond
	// A pause shorter than that is put off until pauseFew publishes have come, and one shorter than pauseMin until pauseEvery have:
	// what is read between two pauses shares its syncs.
	pauseFew   = 8
	pauseMin   = 8 * time.Millisecond
	pauseEvery = 2 * promptMessages
)

// throttle has a client that publishes faster than others can consume read a little later, so that messages do not wait in their queue for
// longer than they took to get there. It keeps a quarter of its speed, and all if its queue has no consumers or is long already, or
// if it consumes itself: what it says of its deliveries must not wait.
type throttle struct {
	waiting  atomic.Uint32 // messages, as the newest confirm told
	consumes atomic.Bool

	// The reader's.
	speed  float64   // in octets a second, when nothing slows the client
	since  time.Time // from when on that is measured anew
	octets int       // that came since
	slowed bool      // since
	due    time.Time // when all that was read would have come, at the speed that it is allowed
	paused uint64    // how many the client had published at the last pause
}

// heed takes note of what the machine told, and counts the publishes that it answers.
func (p *throttle) heed(events []session.Event) (answered uint64) {
	for i := range events {
		switch e := &events[i]; e.Kind {
		case core.EffectDelivered:
			if !p.consumes.Load() {
				p.consumes.Store(true)
			}
		case core.EffectConfirmed:
			p.waiting.Store(e.Messages)
			answered += uint64(e.Count)
		case core.EffectNacked:
			answered += uint64(e.Count)
		}
	}
	return answered
}

// pause is how long the client is not to be read, of which so many octets have come.
func (p *throttle) pause(octets int, now time.Time) time.Duration {
	p.measure(octets, now)
	n := p.waiting.Load()
	if n <= promptMessages || n > buffered || p.consumes.Load() || p.speed < hastyBytes {
		p.due = now
		return 0
	}
	// By octets, and not by the time between reads: a client that is not read goes on writing, and the next read has that much more.
	allowed := p.speed / min(1+float64(n-promptMessages)/slowMessages, slowest)
	ahead := p.due.Sub(now) + time.Duration(float64(octets)/allowed*float64(time.Second))
	ahead = min(max(ahead, -pauseMin), pauseMax)
	p.due, p.slowed = now.Add(ahead), p.slowed || ahead > 0
	return max(ahead, 0)
}

// takes says whether a pause is taken now, by a client that has published so many. If not, the next one is that much longer.
func (p *throttle) takes(pause time.Duration, published uint64) bool {
	if n := published - p.paused; pause == 0 || pause < pauseMin && n < pauseEvery || pause < pauseMax && n < pauseFew {
		return false
	}
	p.paused = published
	return true
}

func (p *throttle) measure(octets int, now time.Time) {
	p.octets += octets
	took := now.Sub(p.since)
	if took < speedMeasure {
		return
	}
	if speed := float64(p.octets) / took.Seconds(); !p.slowed || speed > p.speed {
		p.speed = speed
	}
	p.since, p.octets, p.slowed = now, 0, false
}
