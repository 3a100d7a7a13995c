package timeline

import (
	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/message"
)

// A record has a message as it was published. This file finds out how the message last was in the queue to
// which it is to return.

// noteFormer remembers the current message's state in the queue job.ReturnTo. A message that was removed, or
// that waits at the end of a backup, keeps its remaining lifetime. An expired or consumed one gets a new one.
func (p *pass) noteFormer(x *core.Incident) {
	if p.ReturnTo == "" || x.Queue != p.ReturnTo || x.Kind < core.IncidentEnqueued || x.Kind == core.IncidentDeadLettered {
		return
	}
	t := p.current
	t.content.Extra, t.Former.Lifetime = p.m.ObservedCopy()
	if !p.endsInQueue(x) && x.Kind != core.IncidentWaiting {
		t.Former.Lifetime = 0
	}
}

// endsInQueue reports whether an incident purges or deletes a message of the queue job.ReturnTo.
func (p *pass) endsInQueue(x *core.Incident) bool {
	return x.Queue == p.ReturnTo && (x.Kind == core.IncidentPurged || x.Kind == core.IncidentDeleted)
}

// renderFormer completes t.Former from the message's record.
func (t *trail) renderFormer(r message.Record) {
	if t.content.Extra != nil {
		core.Render(&r, t.content.Extra)
		t.Former.Shown = &api.ShownHead{Exchange: r.Exchange, RoutingKey: r.RoutingKey, Properties: r.Properties}
	}
}
