package core

import (
	"fmt"

	"github.com/understudy-mq/understudy/core/message"
)

// Effects for a node without a replica are encoded as one entry's index, then a series of items.
// This encoding is sent between the nodes of a cluster and not stored, except for the parts that
// storedEffect uses.

// fedBodyBytesMax limits the bodies that are sent with one entry's effects. The node fetches the
// rest.
const fedBodyBytesMax = 8 << 20

// The kinds of item that are sent to a node without a replica. Each kind whose name starts with
// "record" is an effect, and says where the effect's message is found.
const (
	recordNone   uint8 = iota
	recordInline       // the record is included, because no replica could read it later
	recordNext         // the record is the next one in the separately sent bodies
	recordSame         // the same body as the last effect that has one
	itemSummary
	itemStep
	itemEvent
	itemTap
	itemGrown
)

// feedEncoder encodes one entry's effects for one node.
type feedEncoder struct {
	rowCoder
	withBodies bool
	bodies     []byte
	last       message.Loc // log location of the last body sent
}

func (c *feedEncoder) item(kind uint8) *rowCoder {
	c.u8(&kind)
	return &c.rowCoder
}

func (c *feedEncoder) add(e *Effect) {
	record := recordNone
	switch stored := e.Kind == EffectDelivered || e.Kind == EffectGot; {
	case e.Record == nil:
	case !stored:
		record = recordInline
	case e.Loc == c.last && c.bodies != nil:
		record = recordSame
	case c.withBodies && len(c.bodies)+len(e.Record) <= fedBodyBytesMax:
		record = recordNext
		c.last = e.Loc
		c.bodies = append(c.bodies, e.Record...)
	}
	c.item(record).effect(e, record == recordInline)
}

// DecodeEffects adds the effects of Feeds.Encode to fx. Their records point into bodies, which may
// be missing. It returns the entry's index, and the group's summary if that came with the entry.
func DecodeEffects(fx *Effects, effects, bodies []byte) (index uint64, summary *Summary, err error) {
	c := rowCoder{buf: effects}
	var last []byte
	for c.u64(&index); len(c.buf) > 0; {
		var kind uint8
		c.u8(&kind)
		switch kind {
		case recordNone, recordInline, recordNext, recordSame:
			e := appended(&fx.List)
			c.effect(e, kind == recordInline)
			if kind == recordNext {
				if last = nil; int(e.Size) <= len(bodies) {
					last = bodies[:e.Size:e.Size]
					bodies = bodies[e.Size:]
				}
			}
			if kind >= recordNext {
				e.Record = last
			}
			if e.Extra != nil && e.Extra.Step != nil {
				fx.Steps = append(fx.Steps, e.Extra.Step)
			}
		case itemSummary:
			summary = new(Summary)
			fx.Linked = true
			fx.Rebound = true
			c.summary(summary)
		case itemStep:
			c.step(allocated(appended(&fx.Steps)))
		case itemEvent:
			c.event(appended(&fx.Events))
		case itemTap:
			c.tap(appended(&fx.Taps))
		case itemGrown:
			c.streamEnd(appended(&fx.Grown))
		default:
			c.fail("unknown item")
		}
	}
	if c.err != nil {
		return 0, nil, fmt.Errorf("effects from another node: %w", c.err)
	}
	return index, summary, nil
}

// appended appends a zero element to a list, and returns it.
func appended[T any](list *[]T) *T {
	var zero T
	*list = append(*list, zero)
	return &(*list)[len(*list)-1]
}

func (c *rowCoder) effect(e *Effect, withRecord bool) {
	for _, v := range []*uint8{(*uint8)(&e.Kind), (*uint8)(&e.Command), (*uint8)(&e.Code), (*uint8)(&e.State), (*uint8)(&e.Outcome)} {
		c.u8(v)
	}
	status := e.Status != nil
	sequence := e.Sequence != 0
	c.booleans(&e.Redelivered, &e.Resent, &e.NoAck, &e.Active, &e.Windowed, &status, &e.Unsynced, &e.Grouped,
		&e.Exact, &e.Numbered, &sequence)
	if sequence {
		c.u32(&e.Sequence)
	}
	c.u16(&e.Channel)
	for _, v := range []*uint32{&e.Count, &e.Messages, &e.Consumers} {
		c.u32(v)
	}
	for _, v := range []*uint64{&e.Session, &e.Epoch, &e.Node, &e.Tag, &e.Request, &e.Incarnation} {
		c.u64(v)
	}
	c.str(&e.Name)
	c.str(&e.Text)
	if status {
		c.sessionStatus(allocated(&e.Status))
	}
	c.content(&e.Content, withRecord)
}

func (c *rowCoder) content(x *Content, withRecord bool) {
	extra := x.Extra != nil
	c.boolean(&extra)
	c.u64(&x.Number)
	c.u64((*uint64)(&x.Loc))
	c.u32(&x.Size)
	c.parts(&x.Parts)
	if withRecord {
		c.bytes(&x.Record)
	}
	if extra {
		c.extra(allocated(&x.Extra))
	}
}

func (c *rowCoder) event(e *Event) {
	c.u64(&e.Index)
	c.u64(&e.Node)
	c.i64(&e.Stamp)
	c.str(&e.Key)
	var headers []byte
	if c.encoding {
		headers = e.encodeHeaders()
	}
	c.bytes(&headers)
	if !c.encoding && len(headers) > 0 {
		e.encoded = headers
	}
}

func (c *rowCoder) tap(t *Tap) {
	c.u64(&t.Index)
	c.u64(&t.Node)
	for _, v := range []*string{&t.Vhost, &t.User, &t.Connection, &t.Queue} {
		c.str(v)
	}
	c.u16(&t.Channel)
	c.strs(&t.Routed)
	c.boolean(&t.Redelivered)
	c.content(&t.Content, true)
}

func (c *rowCoder) streamEnd(x *StreamEnd) {
	c.u64(&x.Stream)
	c.u64(&x.Next)
}

// allocated returns *p, which it allocates if that is nil.
func allocated[T any](p **T) *T {
	if *p == nil {
		*p = new(T)
	}
	return *p
}

// codeEach encodes or decodes a list.
func codeEach[T any](c *rowCoder, list *[]T, code func(*T)) {
	n := uint64(len(*list))
	c.count(&n)
	if !c.encoding && n > 0 {
		*list = make([]T, n)
	}
	for i := range *list {
		code(&(*list)[i])
	}
}

func (c *rowCoder) sessionStatus(s *SessionStatus) {
	inFlight := int64(s.InFlight)
	released := int64(s.Released)
	c.u8((*uint8)(&s.State))
	c.u32(&s.Expiry)
	c.boolean(&s.KeepInFlight)
	c.i64(&inFlight)
	c.i64(&released)
	s.InFlight = int(inFlight)
	s.Released = int(released)
	codeEach(c, &s.Channels, func(h *ChannelStatus) {
		c.u16(&h.Number)
		c.u64(&h.Highest)
		c.u64s(&h.InFlight)
	})
	codeEach(c, &s.Publishers, func(p *PublisherStatus) {
		c.str(&p.Name)
		c.u64(&p.Last)
	})
}

func (c *rowCoder) extra(x *Extra) {
	step := x.Step != nil
	c.booleans(&x.Counted, &x.Waited, &x.Moved, &x.NewKey, &step)
	for _, v := range []*uint32{&x.Failed, &x.Acquired, &x.EarlierFailures} {
		c.u32(v)
	}
	for _, v := range []*string{&x.Exchange, &x.RoutingKey, &x.FirstQueue, &x.FirstReason} {
		c.str(v)
	}
	c.bytes(&x.Remarks)
	codeEach(c, &x.Deaths, func(d *Death) { d.code(c) })
	if step {
		c.step(allocated(&x.Step))
	}
}

func (c *rowCoder) step(s *Step) {
	c.u8((*uint8)(&s.Kind))
	c.str((*string)(&s.Trouble))
	c.boolean(&s.Multiple)
	for _, v := range []*string{&s.Trace, &s.Vhost, &s.Queue} {
		c.str(v)
	}
	for _, v := range []*uint32{&s.QueueID, &s.Attempt, &s.Queues} {
		c.u32(v)
	}
	for _, v := range []*uint64{&s.Node, &s.Number, &s.Origin, &s.Tag, &s.Letter, &s.Generation} {
		c.u64(v)
	}
	c.i64(&s.Stamp)
}
