package core

import (
	"slices"

	"github.com/understudy-mq/understudy/core/internal/ready"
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
	*annotationData
}

// annotationData is the content of an annotations row. It is immutable once stored, so that equal
// rows can share it: most dead letters of a backlog have the same history.
type annotationData struct {
	Key         string   // routing key
	CC, BCC     []string // additional routing keys
	Headers     []byte   // encoded headers, if routing may need them; see newAnnotations
	Priority    uint8
	Moved       bool   // dead-lettered: it was published to Exchange with Key, and has no expiration
	Exchange    string // the dead-letter exchange, if Moved is set
	NewKey      bool   // a queue's x-dead-letter-routing-key replaced the key and CC
	FirstQueue  string
	FirstReason uint8
	Deaths      []Death // most recent first, one per queue and reason
	Waited      bool    // a delayed exchange has delayed the message
	Lowest      bool    // the priority was explicitly 0: see rank
	Spread      uint32  // copies made by dead-lettering since the last reject or move; 0 means one

	EarlierFailures uint32 // failed deliveries in the queues that it died in
}

// Death is an entry of x-death: how often a message was dead-lettered from a queue for one reason,
// and its exchange and keys the first time.
type Death struct {
	Queue     string
	Reason    string
	Count     uint64
	Time      int64 // of the first such death, in Unix seconds
	Published bool  // exchange, keys and expiration were those that the message was published with
	Redriven  bool  // an operator has moved the message since
	Exchange  string
	Keys      []string
}

// reasonNames are the reasons as the x-death header spells them.
var reasonNames = [...]string{
	reasonRejected:      "rejected",
	reasonExpired:       "expired",
	reasonMaxLength:     "maxlen",
	reasonDeliveryLimit: "delivery_limit",
}

type annotations struct {
	meta
	annotationsRow
	vhost *vhost
	at    int // in vhost.annotations
}

func (t *annotations) side() (*sideRow, *int) { return &t.sideRow, &t.at }

func (t *annotations) key(dst []byte) []byte {
	return keyOf(dst, tableAnnotations, uint64(t.Vhost), t.Number)
}

func (t *annotationsRow) code(c *rowCoder) {
	t.codeSide(c)
	if t.annotationData == nil {
		t.annotationData = &annotationData{}
	}
	t.annotationData.code(c)
}

func (t *annotationData) code(c *rowCoder) {
	c.str(&t.Key)
	t.codeAfterKey(c)
}

func (t *annotationData) codeAfterKey(c *rowCoder) {
	c.strs(&t.CC)
	c.strs(&t.BCC)
	c.bytes(&t.Headers)
	c.u8(&t.Priority)
	spread := t.Spread != 0
	failed := t.EarlierFailures != 0
	c.booleans(&t.Moved, &t.Waited, &t.Lowest, &spread, &failed)
	if spread {
		c.u32(&t.Spread)
	}
	if failed {
		c.u32(&t.EarlierFailures)
	}
	c.str(&t.Exchange)
	c.boolean(&t.NewKey)
	c.str(&t.FirstQueue)
	c.u8(&t.FirstReason)
	n := uint64(len(t.Deaths))
	c.count(&n)
	if !c.encoding && n > 0 {
		t.Deaths = make([]Death, n)
	}
	for i := range t.Deaths {
		t.Deaths[i].code(c)
	}
}

func (d *Death) code(c *rowCoder) {
	c.str(&d.Queue)
	c.str(&d.Reason)
	c.u64(&d.Count)
	c.i64(&d.Time)
	c.booleans(&d.Published, &d.Redriven)
	c.str(&d.Exchange)
	c.strs(&d.Keys)
}

// size returns the approximate size of the row in bytes; t may be nil.
func (t *annotationData) size() int {
	if t == nil {
		return 0
	}
	const perText, perDeath = 16, 48
	sum := func(list []string) (n int) {
		for _, s := range list {
			n += perText + len(s)
		}
		return n
	}
	n := len(t.Key) + sum(t.CC) + sum(t.BCC) + len(t.Headers)
	for i := range t.Deaths {
		d := &t.Deaths[i]
		n += perDeath + len(d.Queue) + len(d.Exchange) + sum(d.Keys)
	}
	return n
}

// steps returns the cost, in steps of the work budget, of making, comparing and hashing the
// annotations.
func (t *annotationData) steps() int { return t.size() / 4 }

// equal reports whether two annotations are the same. It first compares the fields that differ most
// often.
func (t *annotationData) equal(o *annotationData) bool {
	return t.Key == o.Key && slices.EqualFunc(t.Deaths, o.Deaths, Death.equal) && t.Exchange == o.Exchange &&
		t.FirstQueue == o.FirstQueue && t.FirstReason == o.FirstReason && t.Moved == o.Moved &&
		t.Waited == o.Waited && t.NewKey == o.NewKey && t.Priority == o.Priority && t.Lowest == o.Lowest && t.Spread == o.Spread &&
		t.EarlierFailures == o.EarlierFailures && slices.Equal(t.CC, o.CC) &&
		slices.Equal(t.BCC, o.BCC) && slices.Equal(t.Headers, o.Headers)
}

func (d Death) equal(o Death) bool {
	return d.Time == o.Time && d.Count == o.Count && d.Queue == o.Queue && d.Reason == o.Reason && d.Published == o.Published &&
		d.Redriven == o.Redriven && d.Exchange == o.Exchange && slices.Equal(d.Keys, o.Keys)
}

// sharing caches recent annotation data, so that equal values share memory. It is not replicated.
type sharing struct {
	recent [8]*annotationData
	next   int
}

// shared returns a cached value equal to p, or else caches and returns p. A nil p stands for empty
// data.
func (s *sharing) shared(p *annotationData) *annotationData {
	if p == nil {
		p = &annotationData{}
	}
	for _, x := range s.recent {
		if x != nil && x.equal(p) {
			return x
		}
	}
	s.recent[s.next] = p
	s.next = (s.next + 1) % len(s.recent)
	return p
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
		p = from.annotationData
	}
	m.steps += p.steps()
	row := annotationsRow{sideRow{v.Vhost, number, refs}, v.sharing.shared(p)}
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

func (annotationTable) load(m *Machine, t table, c *rowCoder) bool {
	if t != tableAnnotations {
		return false
	}
	x := &annotations{meta: meta{stored: true}}
	x.code(c)
	if v := m.vhostOf(c, x.Vhost); v != nil {
		x.annotationData = v.sharing.shared(x.annotationData)
		x.vhost = v
		v.annotations.add(x)
	}
	return true
}

// needsAnnotations reports whether a publish enters a dead-lettering queue, and has
// routing data that must be kept for that. The key of a publish to the default exchange need not be
// kept, because it is the queue's name.
func (m *Machine) needsAnnotations(v *vhost, p *publication) bool {
	if v.deadLettering == 0 {
		return false
	}
	hasRouting := len(p.record.Exchange) > 0 || mayHaveCopies(p.record.Properties) || m.hasForeignKey(p)
	hasHeaders := m.keepsHeaders(v) && message.HasAny(p.record.Properties, message.PropHeaders)
	if p.rank == (rank{}) && !hasRouting && !hasHeaders {
		return false
	}
	for _, id := range p.routes {
		if q := v.queueByID(id); q.set.deadLetters {
			return true
		}
	}
	return false
}

// keepsHeaders reports whether annotations store message headers, up to keptHeadersMax. With
// feature.LetterHeadersFromLog, headers are instead read from the log after the message has died.
func (m *Machine) keepsHeaders(v *vhost) bool {
	return v.byHeaders > 0 && !m.has(feature.LetterHeadersFromLog)
}

// newAnnotations returns the data needed to route a publish again. whole includes its
// headers and properties, as a delayed exchange requires.
func (m *Machine) newAnnotations(v *vhost, p *publication, whole bool) *annotationData {
	a := annotationDataOf(&p.record, p.rank)
	switch {
	case m.has(feature.DelaysAnywhereOnRoute) && whole:
		a.Headers = m.fieldsOf(&p.record)
	case m.keepsHeaders(v):
		if a.Headers = message.AppendTable(nil, p.parseHeaders()); len(a.Headers) > keptHeadersMax {
			a.Headers = nil
		}
	}
	return a
}

// annotationDataOf returns a record's routing keys and priority, without its headers.
func annotationDataOf(r *message.Record, x rank) *annotationData {
	p := &annotationData{Key: string(r.RoutingKey), Priority: x.priority, Lowest: x.lowest}
	if mayHaveCopies(r.Properties) {
		headers, _ := message.PropertiesHeaders(r.Properties)
		p.CC, p.BCC = texts(headers, copyHeaders[0]), texts(headers, copyHeaders[1])
	}
	return p
}

// inQueues returns the annotations for the copies of a message that are enqueued at once. They omit
// the headers, which only a delayed copy needs.
func (t *annotationsRow) inQueues(wait int64) *annotationData {
	if wait == 0 || t.annotationData == nil {
		return t.annotationData
	}
	p := *t.annotationData
	p.Headers = nil
	return &p
}

// texts returns the strings of the array that a table has under key.
func texts(t message.Table, key string) []string {
	value, _ := t.Get(key)
	list, _ := value.([]any)
	var out []string
	for _, x := range list {
		if s, ok := x.(string); ok {
			out = append(out, s)
		}
	}
	return out
}

// extraOf returns the data that the broker adds to a delivery, which is nil for most messages.
func (m *View) extraOf(q *queue, r *ready.Ref) *Extra {
	var t *annotations
	var said []byte
	if r.Flags&flagSideData != 0 {
		t, said = q.vhost.shownAnnotations(r.Number), q.vhost.remarks.of[r.Number].in(q.ID)
	}
	failed := r.Flags >> countShift
	moved := t != nil && t.Moved
	waited := t != nil && t.Waited
	acquired := m.acquired(q, r)
	if !moved && !waited && failed == 0 && acquired == 0 && said == nil {
		return nil
	}
	x := &Extra{Failed: failed, Acquired: acquired, Counted: q.counts(), Waited: waited, Remarks: said}
	if moved {
		t.describeDeaths(x)
	}
	return x
}

// describeDeaths adds the history of a dead letter to x.
func (t *annotationData) describeDeaths(x *Extra) {
	x.Moved = true
	x.Exchange = t.Exchange
	x.RoutingKey = t.Key
	x.NewKey = t.NewKey
	x.FirstQueue = t.FirstQueue
	x.FirstReason = reasonNames[t.FirstReason]
	x.Deaths = t.Deaths
	x.EarlierFailures = t.EarlierFailures
}
