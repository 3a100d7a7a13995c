package core

import (
	"github.com/understudy-mq/understudy/core/internal/annotation"
	"github.com/understudy-mq/understudy/core/internal/codec"
	"github.com/understudy-mq/understudy/core/internal/ready"
	"github.com/understudy-mq/understudy/core/internal/route"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/internal/feature"
)

// A message's content never changes. Data that the broker adds, such as its dead-letter history or
// a new exchange and key, is stored as annotations under the message's number, and rendered at
// delivery. The state machine cannot read content later, so it annotates a message with its keys
// and priority on arrival if its queue may dead-letter it. The leader reads any other routing data
// from the log after the message has died (deadletter_pending.go).

// keptHeadersMax limits the bytes of headers that are kept for routing a dead letter. Larger
// headers are treated as absent.
const keptHeadersMax = 4096

type annotationsRow struct {
	sideRow
	*annotation.Data
}

type annotations struct {
	meta
	annotationsRow
	vhost *vhost
	at    int // in vhost.annotations
}

func (t *annotations) side() (*sideRow, *int) { return &t.sideRow, &t.at }

func (t *annotations) key(dst []byte) []byte {
	return codec.Key(dst, tableAnnotations, uint64(t.Vhost), t.Number)
}

func (t *annotationsRow) code(c *codec.Coder) {
	t.codeSide(c)
	if t.Data == nil {
		t.Data = &annotation.Data{}
	}
	t.Data.Code(c)
}

// annotationTable is the optional per-message table that stores annotations.
type annotationTable struct{}

// lay implements sideTable. A message derived from another inherits its annotations, unless x has
// new ones.
func (annotationTable) lay(m *Machine, v *vhost, number uint64, refs uint32, x sideData) bool {
	p := x.annotations
	if p == nil {
		from := v.annotationsOf(x.of)
		if from == nil {
			return false
		}
		p = from.Data
	}
	m.steps += p.Steps()
	row := annotationsRow{sideRow{v.Vhost, number, refs}, v.sharing.Shared(p)}
	m.touch(v.annotations.add(&annotations{annotationsRow: row, vhost: v}))
	return true
}

func (annotationTable) find(v *vhost, number uint64) sideObject {
	if t := v.annotationsOf(number); t != nil {
		return t
	}
	return nil
}

// drop implements sideTable.
func (annotationTable) drop(m *Machine, v *vhost, number uint64) {
	m.openAnnotations(v, number)
	if t, last := v.annotations.drop(m, number); last && t.packed {
		v.annotations.packed.Remove(number)
	}
}

func (annotationTable) each(v *vhost, visit func(object)) { visitAll(v.annotations.list, visit) }

func (annotationTable) load(m *Machine, t codec.Table, c *codec.Coder) bool {
	if t != tableAnnotations {
		return false
	}
	x := &annotations{meta: meta{stored: true}}
	x.code(c)
	if v := m.vhostOf(c, x.Vhost); v != nil {
		x.Data = v.sharing.Shared(x.Data)
		x.vhost = v
		v.annotations.add(x)
	}
	return true
}

// needsAnnotations reports whether a publish enters a dead-lettering queue, and has
// routing data that must be kept for that. The key of a publish to the default exchange need not be
// kept, because it is the queue's name.
func (p *publication) needsAnnotations(cx *context, v *vhost) bool {
	if v.deadLettering == 0 {
		return false
	}
	hasRouting := len(p.record.Exchange) > 0 || route.MayHaveCopies(p.record.Properties) || p.hasForeignKey(cx)
	hasHeaders := v.keepsHeaders() && message.HasAny(p.record.Properties, message.PropHeaders)
	if p.rank == (rank{}) && !hasRouting && !hasHeaders {
		return false
	}
	for _, id := range p.routes {
		if q := v.queueByID(id); q.set.DeadLetters {
			return true
		}
	}
	return false
}

// keepsHeaders reports whether annotations store message headers, up to keptHeadersMax. With
// feature.LetterHeadersFromLog, headers are instead read from the log after the message has died.
func (v *vhost) keepsHeaders() bool {
	return v.byHeaders > 0 && !v.has(feature.LetterHeadersFromLog)
}

// newAnnotations returns the data needed to route a publish again. whole includes its
// headers and properties, as a delayed exchange requires.
func (p *publication) newAnnotations(cx *context, v *vhost, whole bool) *annotation.Data {
	a := annotation.Of(&p.record, p.rank.priority, p.rank.lowest)
	switch {
	case cx.has(feature.DelaysAnywhereOnRoute) && whole:
		a.Headers = cx.fieldsOf(&p.record)
	case v.keepsHeaders():
		if a.Headers = message.AppendTable(nil, p.parseHeaders()); len(a.Headers) > keptHeadersMax {
			a.Headers = nil
		}
	}
	return a
}

// inQueues returns the annotations for the copies of a message that are enqueued at once. They omit
// the headers, which only a delayed copy needs.
func (t *annotationsRow) inQueues(wait int64) *annotation.Data {
	if wait == 0 || t.Data == nil {
		return t.Data
	}
	p := *t.Data
	p.Headers = nil
	return &p
}

// extraOf returns the data that the broker adds to a delivery, which is nil for most messages.
func (q *queue) extraOf(r *ready.Ref) *Extra {
	var t *annotations
	var said []byte
	if r.Flags&flagSideData != 0 {
		t, said = q.vhost.shownAnnotations(r.Number), q.vhost.remarks.of[r.Number].in(q.ID)
	}
	failed := r.Flags >> countShift
	moved := t != nil && t.Moved
	waited := t != nil && t.Waited
	acquired := q.acquired(r)
	if !moved && !waited && failed == 0 && acquired == 0 && said == nil {
		return nil
	}
	x := &Extra{Failed: failed, Acquired: acquired, Counted: q.counts(), Waited: waited, Remarks: said}
	if moved {
		t.DescribeDeaths(&x.Shown)
	}
	return x
}

// Render rewrites a record for delivery to a client. It removes the BCC header and applies extra,
// which may be nil. That adds x-death, x-first-death-*, x-last-death-*, x-delivery-count and
// x-acquired-count as RabbitMQ writes them, and the consumers' annotations. A dead letter gets its
// new exchange and key, and loses its expiration. A delayed message's x-delay is negated, so that a
// republished copy is not delayed again.
func Render(r *message.Record, extra *Extra) { RenderWithin(r, extra, 0) }

// RenderWithin is Render for a client that accepts at most limit bytes of properties; 0 means no
// limit. To fit, it drops the oldest x-death entries first, and then the other dead-letter headers.
func RenderWithin(r *message.Record, extra *Extra, limit int) {
	var x *annotation.Shown
	if extra != nil {
		x = &extra.Shown
	}
	annotation.Render(r, x, limit)
}
