package groups

import (
	"context"
	"time"

	"github.com/understudy-mq/understudy/core"
)

// previewTimeout is how long a client's step waits for a quorum before it goes through the log.
const previewTimeout = time.Second

var previewQuery = NewQuery("preview", (*core.View).Preview)

// Preview implements session.Submitter. A node with a replica looks there first, so that a step
// which needs the log anyway does not wait for a quorum twice.
func (r *Replica) Preview(q core.PreviewRequest) core.Preview {
	if !r.registered.Load() {
		return core.Preview{}
	}
	q.Now = r.set.Now(r.ID).UnixMilli()
	full, _ := r.set.node.ReadOnly()
	var declined core.Preview
	if r.Local() {
		final := !full && r.isOnlyCopy()
		if p, _ := previewQuery.run(r, q, false); !p.OK || final {
			return p
		}
		declined.Supported = true
	}
	if full {
		return declined
	}
	ctx, cancel := context.WithTimeout(context.Background(), previewTimeout)
	defer cancel()
	if _, err := r.set.CatchUp(ctx, r.ID); err != nil {
		return declined
	}
	p, _ := previewQuery.Ask(ctx, r.set, r.ID, q)
	return p
}

// isOnlyCopy reports whether no other replica can be ahead of this one.
func (r *Replica) isOnlyCopy() bool {
	g := r.Raft()
	if g == nil {
		return false
	}
	since, alone := g.AloneSince()
	applied, _ := r.State.Applied()
	return alone && applied >= since
}
