package pacing

import (
	"time"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/session"
)

// Pacer decides when one connection's socket is read and its commands are submitted. The zero value
// is ready to use.
type Pacer struct {
	acks     ackDelay
	linger   linger
	lowWater lowWater
	throttle throttle

	urgent   bool // somebody waits for a command of the current burst
	deferred bool // the previous burst was not urgent
}

// Read describes a finished read. The commands in its bytes have been processed.
type Read struct {
	Bytes    int
	Missing  int  // bytes of an announced body that have not arrived; 0 or less for none
	TimedOut bool // the timeout of BeforeRead expired
	Open     bool // the handshake is complete and no close has begun
	Markable bool // the socket supports a low-water mark
}

// Plan is what the reader must do before its next read.
type Plan struct {
	LowWater int           // set SO_RCVLOWAT to this many bytes; 0 leaves it unchanged
	Bulk     bool          // a large body is arriving: use a large buffer
	EndBurst bool          // end a burst now, although nothing was read
	Pause    time.Duration // sleep this long
}

// BeforeRead returns the timeout of the next read, or 0 for none. There is a timeout while bytes
// may lie below the socket's low-water mark, or publishes are being delayed for batching.
func (p *Pacer) BeforeRead() time.Duration {
	if p.lowWater.mark == 0 && !p.linger.waiting() {
		return 0
	}
	return quietTimeout + p.lowWater.extra
}

// AfterRead records a socket read, and returns what the caller must do before the next one.
func (p *Pacer) AfterRead(r Read, now time.Time) (plan Plan) {
	mark := p.lowWater.mark
	p.linger.quiet = r.TimedOut || (p.linger.quiet && r.Bytes == 0)
	switch {
	case r.TimedOut:
		p.lowWater.mark = 0
		plan.EndBurst = p.linger.waiting()
	case r.Open:
		if r.Markable {
			p.lowWater.widen(p.linger.interval)
			p.lowWater.record(r.Bytes, now)
			p.lowWater.expect(r.Missing)
		}
		if d := p.throttle.pause(r.Bytes, now); p.throttle.takes(d, p.linger.published) {
			plan.Pause = d
		}
	}
	if p.lowWater.mark != mark {
		plan.LowWater = max(p.lowWater.mark, 1)
	}
	plan.Bulk = p.lowWater.bulk
	return plan
}

// Urgent records a command that must be submitted without a batching delay, because a client waits
// for its result.
func (p *Pacer) Urgent() { p.urgent = true }

// Published records a publish, whose submission may be delayed for batching.
func (p *Pacer) Published() {
	p.linger.published++
	p.lowWater.run++
}

// Prefetch records a prefetch count that the client has set; 0 is unlimited.
func (p *Pacer) Prefetch(n uint64) { p.acks.setPrefetch(n) }

// Settled records a settlement of about n deliveries. delivered is the number of deliveries that
// the client was ever sent to settle.
func (p *Pacer) Settled(o entry.Outcome, n, delivered uint64) {
	p.lowWater.run++
	if p.acks.record(n, delivered) || o != entry.Accepted {
		p.urgent = true
	}
}

// EndBurst is called after a run of socket reads. It reports whether the commands so far must be
// submitted at once, or may be delayed for batching.
func (p *Pacer) EndBurst(now time.Time) (urgent bool) {
	urgent = (p.linger.waiting() && p.linger.due(now)) || p.urgent
	if urgent {
		p.acks.submitted = p.acks.settled
		p.linger.submit(now, p.deferred)
	}
	if p.urgent {
		p.lowWater.endRun()
	}
	p.urgent = false
	p.deferred = !urgent
	return urgent
}

// Observe records the events that are sent to the client. It is safe from any goroutine.
func (p *Pacer) Observe(events []session.Event) {
	var answered uint64
	for i := range events {
		switch e := &events[i]; e.Kind {
		case core.EffectDelivered:
			if !p.throttle.consumes.Load() {
				p.throttle.consumes.Store(true)
			}
			p.acks.observe(e)
		case core.EffectGot:
			p.acks.observe(e)
		case core.EffectConfirmed:
			p.throttle.backlog.Store(e.Messages)
			answered += uint64(e.Count)
		case core.EffectNacked:
			answered += uint64(e.Count)
		}
	}
	if answered > 0 {
		p.linger.answered.Add(answered)
	}
}
