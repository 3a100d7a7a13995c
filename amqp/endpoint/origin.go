package endpoint

import (
	"slices"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/session"
)

// HeaderOrigin is the header or annotation in which a bridge receives a message's unique id (see
// core.Lineage).
const HeaderOrigin = "x-bridge-origin"

// originStamper adds each message's unique id (HeaderOrigin) to the deliveries on a bridge's
// connection.
type originStamper struct {
	session.Endpoint
	lineage core.Lineage
}

// Events implements session.Endpoint.
func (o originStamper) Events(events []session.Event) {
	events = slices.Clone(events)
	stampOrigins(events, o.lineage)
	o.Endpoint.Events(events)
}

func stampOrigins(events []session.Event, lineage core.Lineage) {
	for i := range events {
		e := &events[i]
		if e.Kind != core.EffectDelivered {
			continue
		}
		var extra core.Extra
		if e.Extra != nil {
			extra = *e.Extra
		}
		extra.Remarks = message.AppendTable(slices.Clip(extra.Remarks), message.Table{{Key: HeaderOrigin, Value: lineage.Origin(e.Number)}})
		e.Extra = &extra
	}
}

// endpointFor returns the recipient of the session's events. For a bridge, it also adds each
// message's unique id (HeaderOrigin) to deliveries.
func (c *Conn) endpointFor(a *session.Attach) session.Endpoint {
	if !session.IsBridge(a.Properties) {
		return c
	}
	look, vhost := c.Look().Lineage, a.Vhost
	if look == nil {
		return c
	}
	c.readers.lineage = func(stream uint64) (core.Lineage, bool) { return look(vhost, stream) }
	lineage, known := look(vhost, 0)
	if !known {
		return c
	}
	stamper := &originStamper{c, lineage}
	if in := c.Look().FragmentLineage; in != nil {
		a.InFragment = func(group uint64) { stamper.lineage = in(vhost, group) }
	}
	return stamper
}
