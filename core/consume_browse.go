package core

import (
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/internal/ready"
	"github.com/understudy-mq/understudy/core/internal/route"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/core/selector"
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
	page := q.ready.after(x.After, int(min(x.Count, BrowsePageMax)))
	m.steps += len(page)*stepsDelivery + len(q.ready.more)*stepsVisit
	for _, r := range page {
		e := m.emit(h.session, EffectBrowsed, h.Number)
		if e == nil {
			return
		}
		e.Count = uint32(priorityOf(&r))
		e.Number = r.Number
		if e.Active = !m.isExpired(q, &r, false); e.Active {
			e.Redelivered = q.vhost.redelivered(&r)
			e.Loc, e.Size, e.Parts, e.Extra = message.Loc(r.Loc), r.Size, q.vhost.partsOf(&r), m.extraOf(q, &r)
		}
	}
	m.reply(h, entry.KindBrowse, false)
}

// after returns up to limit messages that a cursor has not passed, in delivery order.
func (l *lanes) after(cursor entry.Cursor, limit int) (refs []ready.Ref) {
	if l.more == nil {
		return l.zero.AppendAfter(nil, cursor.Last(0), limit)
	}
	for rest := *l; rest.used != [4]uint64{} && len(refs) < limit; {
		i := rest.highest()
		rest.used[i>>6] &^= 1 << (i & 63)
		refs = l.lane(i).AppendAfter(refs, cursor.Last(i), limit)
	}
	return refs
}

// Decide reports whether a message satisfies a selector, by the same rules as for a binding, and
// whether a LIKE reached its limit and counted as false.
func Decide(s *selector.Selector, r *message.Record) (matches, gaveUp bool) {
	return route.Matches(s, routedBy(r))
}
