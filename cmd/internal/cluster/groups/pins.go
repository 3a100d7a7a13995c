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

// A node without a replica may hold back deliveries whose bodies exist only on the replicas. The
// state machine usually keeps those bodies alive, but not for a returned message or after a
// consumer's timeout. So the node pins them on the replicas.

// kindPin requests that a replica keep some message bodies readable for pinLease.
const kindPin = "pin"

const (
	// PinInterval is how often a node must repeat its request that the replicas keep the message
	// bodies that it needs.
	PinInterval = time.Second
	pinLease    = 10 * PinInterval
	// pinsKept bounds the message bodies that a node may have the replicas keep in a group, and that a
	// replica keeps for all nodes.
	pinsKept = 1 << 18
)

// pins are the message bodies that this replica keeps for other nodes, each with an expiry time.
type pins struct {
	mu    sync.Mutex
	until map[message.Part]time.Time
}

// Pin asks every voter to keep message bodies readable for a few PinIntervals.
func (r *Replica) Pin(ctx context.Context, contents []message.Part) {
	q := Request{Kind: kindPin, Body: appendParts(nil, contents[:min(len(contents), pinsKept)])}
	task.Each(r.set.log, panics.Task, r.set.Status(r.ID).Voters, func(_ int, id uint64) {
		_, _ = r.FetchFrom(ctx, id, q) // the next renewal repeats the request
	})
}

func servePin(r *Replica, body []byte) ([]byte, error) {
	r.Pinned(func(message.Loc, uint32) {}) // drops the expired pins
	for _, c := range parseParts(body) {
		if r.pins.renew(c, false) || c.Size > 4*contentsBytes {
			continue
		}
		if _, err := r.localContent(c.Loc, c.Size); err == nil { // the store must be able to read every pinned body
			r.pins.renew(c, true)
		}
	}
	return nil, nil
}

// renew extends the time for which a message body is kept for other nodes, or begins to keep it if
// add is set. It reports whether the body was being kept already.
func (p *pins) renew(c message.Part, add bool) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	_, known := p.until[c]
	if known || (add && len(p.until) < pinsKept) {
		if p.until == nil {
			p.until = map[message.Part]time.Time{}
		}
		p.until[c] = time.Now().Add(pinLease)
	}
	return known
}

// Pinned visits the message bodies that this replica keeps at other nodes' request.
func (r *Replica) Pinned(visit func(loc message.Loc, size uint32)) {
	p := &r.pins
	p.mu.Lock()
	defer p.mu.Unlock()
	now := time.Now()
	maps.DeleteFunc(p.until, func(_ message.Part, until time.Time) bool { return now.After(until) })
	if len(p.until) == 0 {
		p.until = nil
	}
	for c := range p.until {
		visit(c.Loc, c.Size)
	}
}
