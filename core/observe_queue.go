package core

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/understudy-mq/understudy/core/internal/annotation"
	"github.com/understudy-mq/understudy/core/internal/ledger"
	"github.com/understudy-mq/understudy/core/internal/ready"
	"github.com/understudy-mq/understudy/core/message"
)

// This file reports the incidents of a message in a queue.

// entered reports a new message of a queue. ttl is its own expiration, or none.
func (o *observation) entered(q *queue, r ready.Ref, ttl int64) {
	switch {
	case !o.wants(q.vhost, q, q.vhost.incidentOf(IncidentEnqueued, &r)):
	case q.stream != nil:
		o.explain(Actor{}, "appended to the stream at offset %d; the history does not show a stream's readers", q.stream.Next)
	default:
		o.explain(Actor{}, "enqueued")
		o.noteExpiry(q, r.Number, ttl)
	}
}

// ObservedCopy describes the message of the current incident as its queue holds it. extra is nil unless the
// message is a dead letter or was delayed. lifetime is in milliseconds, and 0 if the message does not expire.
func (m *Machine) ObservedCopy() (extra *Extra, lifetime int64) {
	if m.observer == nil || m.observer.queue == nil {
		return nil, 0
	}
	q := m.observer.queue
	r := ready.Ref{Number: m.observer.incident.Number, Flags: flagSideData | flagNoted}
	if x := q.extraOf(&r); x != nil && (x.Moved || x.Waited) {
		extra = x
		extra.Acquired = 0
	}
	return extra, q.lifetimeOf(&r)
}

// flight reports an incident of a delivery.
func (o *observation) flight(kind IncidentKind, h *channel, r ledger.Record, text string) {
	v := h.session.vhost
	x := v.incidentOf(kind, &r.Ref)
	x.QueueID = r.Queue
	x.Private = true
	x.ClientID = h.session.clientID()
	if o.wants(v, v.queueByID(r.Queue), x) {
		o.explain(h.session.actor(r.Consumer), "%s", text)
	}
}

func (o *observation) delivered(h *channel, r ledger.Record) {
	text := "delivered"
	if r.Flags&(flagRedelivered|flagAgain) != 0 {
		text = "delivered again"
	}
	o.flight(IncidentDelivered, h, r, text)
}

func (o *observation) acknowledged(h *channel, r ledger.Record, multiple bool) {
	text := "acknowledged"
	if r.Flags&flagNoAck != 0 {
		text = "acknowledged automatically when it was sent"
	} else if multiple {
		text = "acknowledged together with all earlier deliveries"
	}
	o.flight(IncidentAcknowledged, h, r, text)
}

// returned reports a delivery that has ended without an acknowledgement or a rejection. q is nil if
// the queue was deleted.
func (o *observation) returned(h *channel, q *queue, r ledger.Record, cause Fault) {
	kind := IncidentRequeued
	text := "requeued, because its client gave it back or closed the channel"
	switch {
	case q == nil:
		kind = IncidentDeleted
		text = "deleted instead of requeued, because its queue no longer existed"
	case r.Flags&flagNoAck != 0:
		kind = IncidentDropped
		text = "dropped: its consumer used automatic acknowledgement, and ended before the message was known to be sent"
	case cause == FaultLate:
		text = "requeued, because the acknowledgement timed out"
	case cause == FaultConnection:
		text = "requeued, because the connection was lost"
	case cause == FaultNode:
		text = "requeued, because its client's node went down"
	}
	o.flight(kind, h, r, text)
}

// died reports a message that has expired or exceeded a limit.
func (o *observation) died(q *queue, r ready.Ref, why annotation.Reason) {
	kind := IncidentDropped
	if why == annotation.Expired {
		kind = IncidentExpired
	}
	switch {
	case why == annotation.Rejected || !o.wants(q.vhost, q, q.vhost.incidentOf(kind, &r)):
	case why == annotation.MaxLength:
		o.explain(Actor{}, "dropped by the length limit (%s)", q.lengthLimits())
	case why == annotation.DeliveryLimit:
		o.explain(Actor{}, "dropped by the delivery limit (%s)", q.settingText("delivery-limit", q.deliveryLimit()))
	default:
		o.explain(Actor{}, "expired (%s)", o.expiryText(q, &r))
	}
}

// expiryText names the origin of an expired message's TTL.
func (o *observation) expiryText(q *queue, r *ready.Ref) string {
	key := queued{q.Vhost, q.ID, r.Number}
	if text, known := o.expiries[key]; known {
		delete(o.expiries, key)
		return text
	}
	if q.set.TTL == none {
		return "by its own expiration, or a message-ttl that has since been removed"
	}
	return "by its own expiration, or " + q.settingText("message-ttl", q.set.TTL)
}

// queued identifies a message in a queue.
type queued struct {
	vhost, queue uint32
	number       uint64
}

// expiriesKept bounds the messages for which an observation remembers the origin of the TTL.
const expiriesKept = 1 << 16

// noteExpiry remembers the origin of a new message's TTL, because policies may change before the
// message expires. own is the message's expiration, or none.
func (o *observation) noteExpiry(q *queue, number uint64, own int64) {
	switch key := (queued{q.Vhost, q.ID, number}); {
	case len(o.expiries) >= expiriesKept:
	case q.set.TTL != none && (own == none || q.set.TTL < own):
		o.expiries[key] = q.settingText("message-ttl", q.set.TTL)
	case own != none:
		o.expiries[key] = fmt.Sprintf("expiration %d, set by its publisher", own)
	}
}

func (q *queue) lengthLimits() string {
	var list []string
	if q.set.MaxLength != none {
		list = append(list, q.settingText("max-length", q.set.MaxLength))
	}
	if q.set.MaxBytes != none {
		list = append(list, q.settingText("max-length-bytes", q.set.MaxBytes))
	}
	return strings.Join(list, "; ")
}

// settingText names a numeric setting of a queue with its value and origin. key is the name in a
// policy, and effective the value in force.
func (q *queue) settingText(key string, effective int64) string {
	says := func(t message.Table, name string) (int64, bool) {
		value, _ := t.Get(name)
		n, ok := message.Integer(value)
		return n, ok && (n == effective || (strings.HasPrefix(key, "max-length") && q.vhost.share(n) == effective))
	}
	if n, ok := says(message.TableOf(q.Arguments), "x-"+key); ok {
		return fmt.Sprintf("x-%s %d, an argument of the queue", key, n)
	}
	if n, ok := says(q.policy.argumentTable(), key); ok {
		return fmt.Sprintf("%s %d, from policy '%s'", key, n, q.policy.Name)
	}
	if n, ok := says(q.operator.argumentTable(), key); ok {
		return fmt.Sprintf("%s %d, from operator policy '%s'", key, n, q.operator.Name)
	}
	return fmt.Sprintf("%s %d, the default", key, effective)
}

// removal explains a purge or a deletion of a queue, which may continue in later entries.
type removal struct {
	kind IncidentKind
	by   Actor
	text string
}

// requested records that a client purges or deletes a queue. user is the Machine's actor.
func (o *observation) requested(kind IncidentKind, h *channel, q *queue, user string) {
	x := removal{kind, h.session.actor(0), "purged"}
	x.by.User = cmp.Or(x.by.User, user)
	if kind == IncidentDeleted {
		x.text = "deleted with its queue"
	}
	o.removals[q] = x
	if q.vhost.fragmented() && x.by.User != "" && o.covers(q.vhost) {
		o.Requested(kind, q.Name, x.by.User)
	}
}

// deleting records why a queue is being deleted, unless that is already known.
func (o *observation) deleting(q *queue) {
	if o.covers(q.vhost) {
		o.QueueDeleted(q.Name)
	}
	text := "deleted with its queue"
	switch wait := q.unusedFor(); {
	case o.removals[q].kind == IncidentDeleted:
		return
	case q.vhost.Deleted:
		text = "deleted with its vhost"
	case q.unusedTooLong():
		text += ", which was unused for too long (" + q.settingText("expires", wait) + ")"
	case q.AutoDelete:
		text += ", an auto-delete queue whose last client had left"
	case q.Owner != 0:
		text += ", an exclusive queue whose connection had ended"
	}
	o.removals[q] = removal{kind: IncidentDeleted, text: text}
}

// removed reports a message of a queue that is purged or deleted.
func (o *observation) removed(q *queue, r ready.Ref) {
	x := cmp.Or(o.removals[q], removal{kind: IncidentPurged, text: "purged"})
	if o.wants(q.vhost, q, q.vhost.incidentOf(x.kind, &r)) {
		o.explain(x.by, "%s", x.text)
	}
}

func (o *observation) moved(h *channel, from *queue, r ready.Ref) {
	if o.wants(from.vhost, from, from.vhost.incidentOf(IncidentMoved, &r)) {
		o.explain(h.session.actor(0), "moved to another queue")
	}
}
