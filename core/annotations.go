package core

import (
	"slices"

	"github.com/understudy-mq/understudy/core/internal/ready"
	"github.com/understudy-mq/understudy/core/message"
)

// A message's content never changes. What the broker adds to it (the deaths that it died, another
// exchange and key) are annotations: state beside the message, under its number, rendered when it
// is delivered. The machine cannot read content again, so of a message that its queue may
// dead-letter the keys and the priority are kept in annotations as it comes. What is missing when
// it dies somebody else has to read (deadletter_pending.go).

// keptHeadersMax bounds the headers that are kept for routing a dead letter by them; longer ones
// count as none.
const keptHeadersMax = 4096

type annotationsRow struct {
	sideRow
	*annotationData
}

// annotationData are what annotations say. They never change once a row has them, so that rows that
// say the same share them: a backlog of dead letters died the same death for the most part.
type annotationData struct {
	Key         string   // routing key
	CC, BCC     []string // further ones
	Headers     []byte   // the header table, where the message may be routed by it; from level 2 on with properties: routedBy
	Priority    uint8
	Moved       bool   // dead-lettered: it was published to Exchange with Key, and has no expiration
	Exchange    string // of a moved one
	NewKey      bool   // a queue's x-dead-letter-routing-key replaced the key and CC
	FirstQueue  string
	FirstReason uint8
	Deaths      []Death // most recent first, one per queue and reason
	Waited      bool    // an exchange has held it back
	Lowest      bool    // see rank
	Spread      uint32  // copies that it has become by dying, since a client last rejected it; 0 for one

	EarlierFailures uint32 // failed deliveries in the queues that it died in
}

// Death is how often a message left a queue for a reason, and how it was when it first did.
type Death struct {
	Queue     string
	Reason    string
	Count     uint64
	Time      int64 // of the first, in Unix seconds
	Published bool  // exchange, keys and expiration were those that the message was published with
	Exchange  string
	Keys      []string
}

// reasonNames are x-death's.
var reasonNames = [...]string{
	reasonRejected:      "rejected",
	reasonExpired:       "expired",
	reasonMaxLength:     "maxlen",
	reasonDeliveryLimit: "delivery_limit",
}

type annotations struct {
	meta
	annotationsRow
	at int // in vhost.annotations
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
	c.strs(&t.CC)
	c.strs(&t.BCC)
	c.bytes(&t.Headers)
	c.u8(&t.Priority)
	spread := t.Spread != 0
	failed := t.EarlierFailures != 0
	if c.booleans(&t.Moved, &t.Waited, &t.Lowest, &spread, &failed); spread {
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
	if c.count(&n); !c.encoding && n > 0 {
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
	c.boolean(&d.Published)
	c.str(&d.Exchange)
	c.strs(&d.Keys)
}

// size is about the bytes of the row; t may be nil.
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

// steps is the cost of making, comparing and hashing the row.
func (t *annotationData) steps() int { return t.size() / 4 }

// equal compares what differs most often first.
func (t *annotationData) equal(o *annotationData) bool {
	return t.Key == o.Key && slices.EqualFunc(t.Deaths, o.Deaths, Death.equal) && t.Exchange == o.Exchange &&
		t.FirstQueue == o.FirstQueue && t.FirstReason == o.FirstReason && t.Moved == o.Moved &&
		t.Waited == o.Waited && t.NewKey == o.NewKey && t.Priority == o.Priority && t.Lowest == o.Lowest && t.Spread == o.Spread &&
		t.EarlierFailures == o.EarlierFailures && slices.Equal(t.CC, o.CC) &&
		slices.Equal(t.BCC, o.BCC) && slices.Equal(t.Headers, o.Headers)
}

func (d Death) equal(o Death) bool {
	return d.Time == o.Time && d.Count == o.Count && d.Queue == o.Queue && d.Reason == o.Reason && d.Published == o.Published &&
		d.Exchange == o.Exchange && slices.Equal(d.Keys, o.Keys)
}

// sharing finds the newest particulars again. It is memory of this node's alone.
type sharing struct {
	recent [8]*annotationData
	next   int
}

// shared answers particulars that equal p, nil for none.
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

// annotationTable is the side table of annotations.
type annotationTable struct{}

// lay implements sideTable. A message that is made of another one has its annotations, unless x
// brings new ones.
func (annotationTable) lay(m *Machine, v *vhost, number uint64, refs uint32, x sideData) bool {
	p := x.annotations
	if from := v.annotations.of[x.of]; p == nil && from != nil {
		p = from.annotationData
	}
	if p == nil {
		return false
	}
	m.steps += p.steps()
	row := annotationsRow{sideRow{v.Vhost, number, refs}, v.sharing.shared(p)}
	m.touch(v.annotations.add(&annotations{annotationsRow: row}))
	return true
}

func (annotationTable) find(v *vhost, number uint64) sideObject { return v.annotations.find(number) }

// drop implements sideTable.
func (annotationTable) drop(m *Machine, v *vhost, number uint64) { v.annotations.drop(m, number) }

func (annotationTable) each(v *vhost, visit func(object)) { visitAll(v.annotations.list, visit) }

func (annotationTable) load(m *Machine, t table, c *rowCoder) bool {
	if t != tableAnnotations {
		return false
	}
	x := &annotations{meta: meta{stored: true}}
	x.code(c)
	if v := m.vhostOf(c, x.Vhost); v != nil {
		x.annotationData = v.sharing.shared(x.annotationData)
		v.annotations.add(x)
	}
	return true
}

// needsAnnotations says whether a queue that the publish at hand goes to may have to route it once
// more, by what only its record tells. One that came by the default exchange has the queue's name
// for its key.
func (m *Machine) needsAnnotations(v *vhost, x *messageMeta) bool {
	if v.deadLettering == 0 {
		return false
	}
	special := x.rank != rank{} || len(m.record.Exchange) > 0 || mayHaveCopies(m.record.Properties) ||
		m.keepsHeaders(v) && message.HasAny(m.record.Properties, message.PropHeaders)
	if !special {
		return false
	}
	for _, id := range m.routes {
		if q := v.queueByID(id); q.set.deadLetters {
			return true
		}
	}
	return false
}

// keepsHeaders says whether annotations have the headers of messages, up to keptHeadersMax: from
// level 2 on they are read when a message has died.
func (m *Machine) keepsHeaders(v *vhost) bool { return v.byHeaders > 0 && m.header.Level < 2 }

// newAnnotations is what routing the publish at hand again will need. whole is for one that an
// exchange holds back: its headers and properties, too.
func (m *Machine) newAnnotations(v *vhost, x *messageMeta, whole bool) *annotationData {
	p := annotationDataOf(&m.record, x.rank)
	switch {
	case m.header.Level >= 2 && whole:
		p.Headers = message.AppendTable(nil, routedBy(&m.record))
	case m.keepsHeaders(v):
		if p.Headers = message.AppendTable(nil, m.recordHeaders()); len(p.Headers) > keptHeadersMax {
			p.Headers = nil
		}
	}
	return p
}

// annotationDataOf is what a record says of where its message goes, but for its headers.
func annotationDataOf(r *message.Record, x rank) *annotationData {
	p := &annotationData{Key: string(r.RoutingKey), Priority: x.priority, Lowest: x.lowest}
	if mayHaveCopies(r.Properties) {
		headers, _ := message.PropertiesHeaders(r.Properties)
		p.CC, p.BCC = texts(headers, copyHeaders[0]), texts(headers, copyHeaders[1])
	}
	return p
}

// inQueues is what annotations say in the queues that a message comes to at once, while an exchange
// holds it back as well.
func (t *annotationsRow) inQueues(wait int64) *annotationData {
	if wait == 0 || t.annotationData == nil {
		return t.annotationData
	}
	p := *t.annotationData
	p.Headers = nil
	return &p
}

// texts answers the texts of an array in a table.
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

// extraOf is what a delivery of a message adds to its content, nil for almost all.
func (m *Machine) extraOf(q *queue, r *ready.Ref) *Extra {
	var t *annotations
	var said []byte
	if r.Flags&flagSideData != 0 {
		t, said = q.vhost.annotations.of[r.Number], q.vhost.remarks.of[r.Number].in(q.ID)
	}
	failed := r.Flags >> countShift
	moved := t != nil && t.Moved
	waited := t != nil && t.Waited
	acquired := m.acquired(q, r)
	if !moved && !waited && failed == 0 && acquired == 0 && said == nil {
		return nil
	}
	x := &Extra{Failed: failed, Acquired: acquired, Counted: q.counts, Waited: waited, Remarks: said}
	if moved {
		x.Moved = true
		x.Exchange = t.Exchange
		x.RoutingKey = t.Key
		x.NewKey = t.NewKey
		x.FirstQueue = t.FirstQueue
		x.FirstReason = reasonNames[t.FirstReason]
		x.Deaths = t.Deaths
		x.EarlierFailures = t.EarlierFailures
	}
	return x
}
