package v10

import (
	"bytes"

	"github.com/understudy-mq/understudy/amqp/convert"
	"github.com/understudy-mq/understudy/amqp/v10/wire"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/core/message/amqp10"
	"github.com/understudy-mq/understudy/session"
)

// Messages of a link mostly have the same octets ahead of their bodies. What was made of those of
// the last one is kept, and taken for the next one that has them too.

// sectionCacheMax is how many octets are kept for that.
const sectionCacheMax = 1 << 10

// inSectionCache is of what a publisher sends.
type inSectionCache struct {
	known      bool
	toTopic    bool   // as in assembly
	sections   []byte // up to the body
	properties []byte // of them, nil for none
	list       []byte // the property list of AMQP 0-9-1
}

// body answers where that of a message begins which has all of the last one's sections ahead of one
// of data, and nothing behind that.
func (k *inSectionCache) body(b []byte) (at int, ok bool) {
	if !k.known || !bytes.HasPrefix(b, k.sections) {
		return 0, false
	}
	head, size, ok := amqp10.LoneData(b[len(k.sections):])
	at = len(k.sections) + head
	return at, ok && uint64(len(b)-at) == size
}

// takeAlike publishes such a message where it comes in one frame with nothing unusual about it,
// without an assembly. False: nothing was done.
func (r *receiver) takeAlike(l *inLink, x *wire.Transfer, b []byte) bool {
	if l.message.under || l.kept != nil || !l.usual(x) || uint64(len(b)) > r.opts.MaxMessageBytes || l.received.Load() >= l.granted.Load() {
		return false
	}
	at, ok := l.last.body(b)
	if !ok {
		return false
	}
	topic, f := r.address(l, l.last.properties, l.last.toTopic)
	if f != nil {
		return false
	}
	l.received.Add(1)
	l.unsettled.add(x.DeliveryID.Value, x.Settled)
	rec := &r.record
	rec.Form = message.FormData
	rec.Properties = l.last.list
	rec.Sections = b[:at]
	rec.BodySize = uint64(len(b) - at)
	rec.Body = b[at:]
	r.session.Publish(l.channel, !topic, false, rec)
	rec.Sections = nil
	rec.Body = nil
	return true
}

// usual says whether a transfer is a whole delivery outside of transactions, with nothing wrong.
func (l *inLink) usual(x *wire.Transfer) bool {
	return x.DeliveryID.Set && len(x.DeliveryTag) <= tagMax && x.MessageFormat.Value == 0 &&
		x.State == nil && !x.More && !x.Aborted && !x.Resume && l.allows(x.Settled)
}

// allows says whether the link's snd-settle-mode lets a message be settled, or not be.
func (l *inLink) allows(settled bool) bool {
	return settled && l.mode != modeUnsettled || !settled && l.mode != modeSettled
}

// learn keeps what was made of a message with data alone.
func (k *inSectionCache) learn(a *assembly, list []byte) {
	at := a.head.Body
	if k.known = at <= sectionCacheMax; !k.known {
		return
	}
	k.toTopic = a.toTopic
	k.sections = append(k.sections[:0], a.sections[:at]...)
	k.list = append(k.list[:0], list...)
	if k.properties = nil; a.head.Properties != nil {
		k.properties = k.sections[a.from : a.from+len(a.head.Properties)]
	}
}

// outSectionCache is of what a consumer gets.
type outSectionCache struct {
	record []byte // up to the body
	head   []byte // what the client was sent ahead of it
}

// body answers that of a record which has all of the last one's octets ahead of it. Only deliveries
// with nothing of their own are alike.
func (k *outSectionCache) body(e *session.Event, record []byte) (body []byte, ok bool) {
	if len(k.record) == 0 || e.Extra != nil || e.Redelivered || e.Resent || !bytes.HasPrefix(record, k.record) {
		return nil, false
	}
	return record[len(k.record):], true
}

// sendAlike sends such a delivery where one frame takes it; nothing is ahead of it. False: it is
// not sent, and may have its record now.
func (s *sender) sendAlike(l *outLink, e *session.Event) bool {
	if e.Kind != core.EffectDelivered || len(e.Parts) > 0 || l.reading != nil || l.acknowledges {
		return false
	}
	if e.Record == nil {
		e.Record, _, _ = s.get().Content(e) // what fails is tried again, and told then
	}
	body, ok := l.last.body(e, e.Record)
	if !ok || len(l.last.head)+len(body) > s.frameRoom() || l.sizeMax > 0 && len(l.last.head)+len(body) > l.sizeMax {
		return false
	}
	x := l.session
	dst, at := wire.BeginFrame(s.buf, wire.TypeAMQP, x.channel)
	dst = wire.AppendDelivery(dst, l.handle, l.number(e), e.Tag, e.NoAck)
	s.buf = wire.FinishFrame(append(append(dst, l.last.head...), body...), at, 0)
	x.next++
	x.window--
	s.room()
	s.sent(l, e)
	return true
}

// learn keeps what a delivery looks like, unless that depends on its body or on more than its
// record.
func (k *outSectionCache) learn(e *session.Event, record []byte, r *message.Record) {
	k.record = k.record[:0]
	at := len(record) - len(r.Body)
	if e.Extra == nil && !e.Redelivered && !e.Resent && len(e.Parts) == 0 && at <= sectionCacheMax &&
		!bytes.Contains(record[:at], []byte(convert.TypeSections)) {
		k.record = append(k.record, record[:at]...)
	}
}
