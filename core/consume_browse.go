package core

import (
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/internal/ready"
	"github.com/understudy-mq/understudy/core/message"
)

// A browser is not a consumer and has no state in the machine. Its node holds the cursor and asks
// for one page at a time.

// BrowsePageMax is the maximum number of messages that one entry.Browse returns.
const BrowsePageMax = 100

func (m *Machine) applyBrowse(x *entry.Browse) {
	h := m.channelOf(&x.Ref)
	if h == nil {
		return
	}
	q, code, text := m.findToUse(h, x.Queue)
	if code == CodeOK && q.stream != nil {
		code, text = CodePreconditionFailed, q.vhost.named("queue", q.Name)+" is a stream: attach again to read it"
	}
	if code != CodeOK {
		m.refuse(h, entry.KindBrowse, code, text)
		return
	}
	page := q.ready.After(x.After.Last, int(min(x.Count, BrowsePageMax)))
	m.steps += len(page)*stepsDelivery + (q.ready.Count()-1)*stepsVisit
	for _, r := range page {
		e := h.session.emit(&m.context, EffectBrowsed, h.Number)
		if e == nil {
			return
		}
		e.Count = uint32(ready.LaneOf(&r))
		e.Number = r.Number
		if e.Active = !q.isExpired(&m.context, &r, false); e.Active {
			e.Redelivered = q.vhost.redelivered(&r)
			e.Loc, e.Size, e.Parts, e.Extra = message.Loc(r.Loc), r.Size, q.vhost.partsOf(&r), q.extraOf(&r)
		}
	}
	m.reply(h, entry.KindBrowse, false)
}
