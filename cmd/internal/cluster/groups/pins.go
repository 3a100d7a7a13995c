package groups

import (
	"context"
	"maps"
	"sync"
	"time"

	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/internal/panics"
	"github.com/understudy-mq/understudy/internal/task"
)

// A fed node's held deliveries have their bodies on the replicas. The state machine usually refers
// to those, but not to a returned message, or after a consumer's timeout. So the node pins them.

// kindPin requests that a list of contents stay readable for pinLease.
const kindPin = "pin"

const (
	// PinInterval is how often a node must renew its pins.
	PinInterval = time.Second
	pinLease    = 10 * PinInterval
	// pinsKept bounds the contents that a node pins in a group, and that a replica keeps for all
	// nodes.
	pinsKept = 1 << 18
)

// pins are the contents that other nodes have pinned, with the end of each lease.
type pins struct {
	mu    sync.Mutex
	until map[message.Part]time.Time
}

// Pin asks every voter to keep contents readable for a few PinIntervals.
func (r *Replica) Pin(ctx context.Context, contents []message.Part) {
	q := Request{Kind: kindPin, Body: appendParts(nil, contents[:min(len(contents), pinsKept)])}
	task.Each(r.set.log, panics.Task, r.set.Status(r.ID).Voters, func(_ int, id uint64) {
		_, _ = r.FetchFrom(ctx, id, q) // the next renewal repeats the request
	})
}

func servePin(r *Replica, body []byte) ([]byte, error) {
	r.Pinned(func(message.Loc, uint32) {}) // makes room
	for _, c := range parseParts(body) {
		if r.pins.renew(c, false) || c.Size > 4*contentsBytes {
			continue
		}
		if _, err := r.localContent(c.Loc, c.Size); err == nil { // the store must be able to move it
			r.pins.renew(c, true)
		}
	}
	return nil, nil
}

// renew extends a lease, or with add begins one. It reports whether there was one.
func (p *pins) renew(c message.Part, add bool) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	_, known := p.until[c]
	if known || add && len(p.until) < pinsKept {
		if p.until == nil {
			p.until = map[message.Part]time.Time{}
		}
		p.until[c] = time.Now().Add(pinLease)
	}
	return known
}

// Pinned visits the contents that other nodes have pinned in this replica.
func (r *Replica) Pinned(visit func(loc message.Loc, size uint32)) {
	p := &r.pins
	p.mu.Lock()
	defer p.mu.Unlock()
	now := time.Now()
	if maps.DeleteFunc(p.until, func(_ message.Part, until time.Time) bool { return now.After(until) }); len(p.until) == 0 {
		p.until = nil
	}
	for c := range p.until {
		visit(c.Loc, c.Size)
	}
}
