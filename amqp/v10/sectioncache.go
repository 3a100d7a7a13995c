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

// Consecutive messages on a link often have identical bytes before their bodies. The conversion of
// the last message's bytes is cached, and reused if the next message matches.

// sectionCacheMax is the longest message prefix that is cached, in bytes.
const sectionCacheMax = 1 << 10

// inSectionCache caches the converted sections of a publisher's last message.
type inSectionCache struct {
	known      bool
	toTopic    bool   // see assembly.toTopic
	sections   []byte // the encoded sections before the body
	properties []byte // the properties section within sections; nil for none
	list       []byte // the property list of AMQP 0-9-1
}

// body returns the offset of the body if b consists of the cached sections and exactly one data
// section.
func (k *inSectionCache) body(b []byte) (at int, ok bool) {
	if !k.known || !bytes.HasPrefix(b, k.sections) {
		return 0, false
	}
	head, size, ok := amqp10.LoneData(b[len(k.sections):])
	at = len(k.sections) + head
	return at, ok && uint64(len(b)-at) == size
}

// publishCached is the fast path for an ordinary single-frame message that matches the section
// cache. It publishes the message, or returns false without any effect.
func (r *receiver) publishCached(l *inLink, x *wire.Transfer, b []byte) bool {
	if l.message.under || l.kept != nil || !l.usual(x) || !r.intake.Fits(uint64(len(b))) || l.received.Load() >= l.granted.Load() {
		return false
	}
	at, ok := l.last.body(b)
	if !ok || len(b) > session.PieceBytes {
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
	if x.Settled {
		r.session.Presettled()
		r.shared.NoteUnconfirmed()
	}
	r.session.Publish(l.channel, !topic, false, rec)
	rec.Sections = nil
	rec.Body = nil
	return true
}

// usual reports whether a transfer is a valid, complete delivery outside a transaction.
func (l *inLink) usual(x *wire.Transfer) bool {
	return x.DeliveryID.Set && len(x.DeliveryTag) <= tagMax && x.MessageFormat.Value == 0 &&
		x.State == nil && !x.More && !x.Aborted && !x.Resume && l.allows(x.Settled)
}

// allows reports whether the link's snd-settle-mode permits this value of the settled flag.
func (l *inLink) allows(settled bool) bool {
	return (settled && l.mode != modeUnsettled) || (!settled && l.mode != modeSettled)
}

// learn caches the converted sections of a message whose body is one data section.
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

// outSectionCache caches the encoded sections of a consumer's last delivery.
type outSectionCache struct {
	record []byte // the stored record, up to its body
	head   []byte // the sections that were sent before the body
}

// body returns a record's body if the bytes before it match the cache. A redelivery, or a delivery
// with extra data, never matches.
func (k *outSectionCache) body(e *session.Event, record []byte) (body []byte, ok bool) {
	if len(k.record) == 0 || e.Extra != nil || e.Redelivered || e.Resent || !bytes.HasPrefix(record, k.record) {
		return nil, false
	}
	return record[len(k.record):], true
}

// sendCached is the fast path for a delivery that matches the section cache and fits into one
// frame. Nothing may be waiting before it. If it returns false, it has sent nothing, but may have
// loaded e.Record.
func (s *sender) sendCached(l *outLink, e *session.Event) bool {
	if e.Kind != core.EffectDelivered || len(e.Parts) > 0 || l.stream != nil || l.acknowledges {
		return false
	}
	if e.Record == nil {
		e.Record, _, _ = s.get().Content(e) // the slow path retries a failed read, and reports the error
	}
	body, ok := l.last.body(e, e.Record)
	if !ok || len(l.last.head)+len(body) > s.frameRoom() || (l.sizeMax > 0 && len(l.last.head)+len(body) > l.sizeMax) {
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

// learn caches a record's prefix, unless the encoded sections depend on the body or on data outside
// the record.
func (k *outSectionCache) learn(e *session.Event, record []byte, r *message.Record) {
	k.record = k.record[:0]
	at := len(record) - len(r.Body)
	if e.Extra == nil && !e.Redelivered && !e.Resent && len(e.Parts) == 0 && at <= sectionCacheMax &&
		!bytes.Contains(record[:at], []byte(convert.TypeSections)) {
		k.record = append(k.record, record[:at]...)
	}
}
