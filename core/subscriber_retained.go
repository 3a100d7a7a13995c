package core

import (
	"strings"

	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/internal/annotation"
	"github.com/understudy-mq/understudy/core/internal/ready"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/internal/feature"
	"github.com/understudy-mq/understudy/internal/topic"
)

// A retained message is the last one of its exchange and topic that was published with
// entry.Publish.Retain. A new subscription scans the retained messages in the order of their names,
// and adds copies to its queue only as fast as the queue drains.

// RemarkRetained is the annotation (Extra.Remarks) of a retained message's copy. Its value is the
// name of the subscription that the copy was made for, shortened if it is longer than a routing key.
const RemarkRetained = "x-retained-for"

// The Names of an EffectNacked at the vhost's limit of retained messages, and at the user's quota.
// No queue has these names.
const (
	NackRetained     = "\n"
	NackUserRetained = "\n\n"
)

// retainedScan is a subscription's progress through the retained messages. It is zero when done.
type retainedScan struct {
	Into   uint32 // the queue's id
	Next   string // the name at which the scan continues
	Newest uint64 // the scan skips higher versions, which reached the subscription when they were published
}

// publishAndRetain applies a publish, and reports whether it was accepted. With the retain flag, the
// message then replaces the retained one, or deletes that if its body is empty.
func (m *Machine) publishAndRetain(h *channel, p *publication) bool {
	x := &p.cmd
	if !x.Retain || message.ParseRecord(x.Record, &p.record) != nil {
		return m.applyPublish(p)
	}
	v := h.session.vhost
	name := m.retainedName(&p.record)
	row := storedMessageRow{Name: name, Loc: p.loc, Size: uint32(len(x.Record)), Body: p.record.BodySize}
	row.Principal = m.account(h.session.User, h.session.Owner)
	meta := messageMeta{ttl: none}
	meta.read(p.record.Properties, false)
	if meta.ttl != none {
		row.Due = max(m.header.Stamp+meta.ttl, 1)
	}
	if x.Fragmented {
		row.Parts = h.Parts
	}
	old := v.retained.find(name)
	var keyed *storedMessage // its topic is not read yet, and may be this one
	if name >= byTopic {
		keyed = v.retained.find(nameByKey(string(p.record.Exchange), string(p.record.RoutingKey)))
	}
	// A publisher without confirms cannot be told of a limit. Its message still reaches the present
	// subscribers, and deletes the retained one, which would be out of date.
	replaced := old
	if old == nil && keyed != nil && len(keyed.Rivals) == 0 {
		replaced = keyed
	}
	nack, incident := m.checkRetainedLimits(h.session, &row, replaced)
	if nack != "" && h.Confirm {
		m.observeStopped(h, x, p.loc, IncidentRefused, incident)
		h.dropParts(&m.context)
		h.confirm(&m.context, EffectNacked, nack)
		return false
	}
	if !m.applyPublish(p) {
		return false
	}
	if keyed != nil {
		keyed.addRival(&m.context, name)
	}
	if row.Body > 0 && nack == "" {
		m.observeUnretained(old, IncidentDeleted, textReplaced)
		v.store(&m.context, row, old)
	} else if old != nil {
		m.unretain(old)
	}
	return true
}

// checkRetainedLimits returns the Name of the nack and the text of the incident if a limit leaves no
// room to retain a message, and otherwise "". old is the message that it replaces, or nil.
func (m *Machine) checkRetainedLimits(s *session, x *storedMessageRow, old *storedMessage) (nack, incident string) {
	switch v := s.vhost; {
	case x.Body == 0:
	case old == nil && v.retained.len() >= m.bounds.retained:
		v.noteLimit(&m.work.Limits.Retained, "a publish of user", s.User)
		return NackRetained, "refused: the vhost had reached its limit of retained messages"
	case m.exceedsRetainedQuota(v, x, old):
		v.noteLimit(&m.work.Limits.UserRetained, "user", s.User)
		return NackUserRetained, "refused: its user had reached a limit of retained messages"
	}
	return "", ""
}

const textReplaced = "no longer retained, because a later message to its topic replaced or deleted it"

// unretain deletes a retained message in favour of a later one.
func (m *Machine) unretain(x *storedMessage) {
	m.observeUnretained(x, IncidentDeleted, textReplaced)
	x.drop(&m.context)
}

// retainedPage is the number of ready messages up to which a scan fills a queue.
const retainedPage = 1024

func (q *queue) retainedPage() int {
	if q.set.MaxLength == none {
		return retainedPage
	}
	return int(min(max(q.set.MaxLength, 1), retainedPage))
}

// wantsRetained reports whether a Tick must continue the queue's scans.
func (q *queue) wantsRetained() bool {
	return len(q.scanning()) > 0 && q.ready.Len() <= q.retainedPage()/2
}

// sendRetained continues a queue's scans until the queue has enough messages, or the work budget is
// spent.
func (m *Machine) sendRetained(q *queue) {
	m.touch(q)
	for len(q.scanning()) > 0 {
		x := q.scanning()[0]
		m.touch(x)
		if !m.scanRetained(q, x) {
			return
		}
		x.retainedScan = retainedScan{}
		*q.scans = q.scanning()[1:]
		if m.sliceSpent() {
			return
		}
	}
	q.scans = nil
}

// scanRetained continues one scan, and reports whether it is done.
func (m *Machine) scanRetained(q *queue, x *subscription) (done bool) {
	return q.vhost.retained.len() == 0 || (m.scanByKey(q, x) && m.scanByTopic(q, x))
}

// scanByKey continues a scan through the messages that are retained under their routing keys.
func (m *Machine) scanByKey(q *queue, x *subscription) (done bool) {
	m.steps += stepsObject
	first := nameByKey(x.Exchange, x.Key)
	keyAt := len(first) - len(x.Key)
	wildcard := strings.IndexAny(x.Key, "*#")
	if wildcard >= 0 {
		first = nameByKey(x.Exchange, strings.TrimSuffix(x.Key[:wildcard], "."))
	}
	advanced := false
	for name, stored := range q.vhost.retained.ascend(max(first, x.Next)) {
		if !strings.HasPrefix(name, first) || (wildcard < 0 && name != first) {
			break
		}
		if q.ready.Len() >= q.retainedPage() || (advanced && m.sliceSpent()) {
			x.Next = name
			return false
		}
		advanced = true
		m.steps += stepsSession + len(name)
		current := len(stored.Rivals) == 0 && !stored.isDue(m.header.Stamp)
		if current && stored.Version <= x.Newest && topic.KeyMatches(x.Key, name[keyAt:]) {
			m.copyRetained(q, stored, name[keyAt:], x.Name)
		}
	}
	return true
}

// stepsSeek is the cost of finding a name among the retained messages.
const stepsSeek = 40

// scanByTopic continues a scan through the messages that are retained under their topics. It seeks
// past each level that cannot match, so its cost depends on the number of values that each '+' takes,
// and not on the number of messages.
func (m *Machine) scanByTopic(q *queue, x *subscription) (done bool) {
	prefix := nameByTopic(x.Exchange, "")
	filter := filterOf(&x.Subscription)
	from := max(prefix, x.Next)
	for advanced := false; ; advanced = true {
		stored := q.vhost.retained.seek(from)
		if stored == nil || !strings.HasPrefix(stored.Name, prefix) {
			return true
		}
		if q.ready.Len() >= q.retainedPage() || (advanced && m.sliceSpent()) {
			x.Next = stored.Name
			return false
		}
		at := stored.Name[len(prefix):]
		next, more := filter.Seek(at)
		m.steps += stepsSeek + len(at) + len(next)/8
		if !more {
			return true
		}
		if next == at && stored.Version <= x.Newest && !stored.isDue(m.header.Stamp) {
			if name := topic.OfSortable(at); filter.Matches(name) {
				m.copyRetained(q, stored, topic.RoutingKey(name), x.Name)
			}
		}
		from = prefix + max(next, at+"\x00")
	}
}

// copyRetained enqueues a retained message with a routing key for the named subscription.
func (m *Machine) copyRetained(q *queue, x *storedMessage, key, subscription string) {
	v := q.vhost
	m.steps += stepsObject + len(subscription)
	v.freshen(&m.context)
	v.Messages++
	m.touch(v)
	r := ready.Ref{Number: v.Messages, Loc: uint64(x.Loc), Size: x.Size}
	m.holdContent(&x.storedMessageRow)
	with := sideData{parts: x.Parts}
	if q.set.DeadLetters {
		with.annotations = &annotation.Data{Key: key}
	}
	m.putSideData(v, &r, 1, with)
	m.layMore(v, &r, sideData{remarked: true})
	subscription = topic.Shorten(subscription)
	v.remarks.of[r.Number].say(q.ID, message.AppendTable(nil, message.Table{{Key: RemarkRetained, Value: subscription}}))
	meta := messageMeta{ttl: none, body: x.Body}
	if x.Due != 0 {
		meta.ttl = x.Due - m.header.Stamp
	}
	m.enter(q, r, &meta)
}

// scanning returns the queue's subscriptions that still get retained messages, by name.
func (q *queue) scanning() []*subscription {
	if q.scans == nil {
		return nil
	}
	return *q.scans
}

// applyRetainedDelete deletes one retained message, whether or not its topic is read yet. Copies that
// are in subscribers' queues already stay.
func (m *Machine) applyRetainedDelete(cmd *entry.RetainedDelete) {
	h := m.channelOf(&cmd.Ref)
	if h == nil || !m.has(feature.RetainedDeletion) {
		return
	}
	deleted := 0
	for _, name := range [...]string{nameByTopic(cmd.Exchange, cmd.Topic), nameByKey(cmd.Exchange, topic.RoutingKey(cmd.Topic))} {
		m.steps += stepsSeek
		if x := h.session.vhost.retained.find(name); x != nil && x.Version == cmd.Version && fitsInName(cmd.Exchange) {
			m.observeUnretained(x, IncidentDeleted, "no longer retained, because user '"+h.session.User+"' deleted it")
			x.drop(&m.context)
			deleted++
		}
	}
	m.replyRepaired(h, cmd.Kind(), "", deleted, 0)
}
