package core

import (
	"fmt"
	"slices"

	"github.com/understudy-mq/understudy/core/message"
)

// fedBodyBytesMax limits the bodies that are sent with one entry's effects. The node fetches the rest.
const fedBodyBytesMax = 8 << 20

// collects reports whether the effects for a node are wanted.
func (fx *Effects) collects(node uint64) bool {
	if fx.Node == node || fx.Node == 0 {
		return true
	}
	if fx.Voters == nil || node == 0 || slices.Contains(fx.Voters, node) {
		return false
	}
	fx.Foreign = true
	return true
}

// IsFor reports whether an effect concerns the given node. Some concern every node.
func (e *Effect) IsFor(node uint64) bool {
	return e.Node == node || e.Kind == EffectNode || e.Kind == EffectLink
}

// Where an encoded effect's record is.
const (
	recordNone   uint8 = iota
	recordInline       // no replica could read it later
	recordNext         // the next of the bodies
	recordSame         // the same body as the last effect that has one
)

// EncodeEffects encodes a node's effects, for a node that has no replica. With withBodies it also
// returns the records that are at hand; DecodeEffects works without them.
func EncodeEffects(list []Effect, node uint64, withBodies bool) (effects, bodies []byte) {
	c, last := rowCoder{encoding: true}, message.Loc(0)
	for i := range list {
		e := &list[i]
		if e.Node != node {
			continue
		}
		record := recordNone
		switch stored := e.Kind == EffectDelivered || e.Kind == EffectGot; {
		case e.Record == nil:
		case !stored:
			record = recordInline
		case e.Loc == last:
			record = recordSame
		case withBodies && len(bodies)+len(e.Record) <= fedBodyBytesMax:
			record, last, bodies = recordNext, e.Loc, append(bodies, e.Record...)
		}
		c.effect(e, &record)
	}
	return c.buf, bodies
}

// DecodeEffects appends the effects of EncodeEffects to list. Their records point into bodies.
func DecodeEffects(list []Effect, effects, bodies []byte) ([]Effect, error) {
	c := rowCoder{buf: effects}
	var last []byte
	for len(c.buf) > 0 && c.err == nil {
		var e Effect
		var record uint8
		if c.effect(&e, &record); record == recordNext {
			last = nil
			if int(e.Size) <= len(bodies) {
				last, bodies = bodies[:e.Size:e.Size], bodies[e.Size:]
			}
		}
		if record >= recordNext {
			e.Record = last
		}
		list = append(list, e)
	}
	if c.err != nil {
		return list, fmt.Errorf("effects from another node: %w", c.err)
	}
	return list, nil
}

func (c *rowCoder) effect(e *Effect, record *uint8) {
	for _, v := range []*uint8{(*uint8)(&e.Kind), (*uint8)(&e.Command), (*uint8)(&e.Code), (*uint8)(&e.State), (*uint8)(&e.Outcome), record} {
		c.u8(v)
	}
	status, extra := e.Status != nil, e.Extra != nil
	c.booleans(&e.Redelivered, &e.Resent, &e.NoAck, &e.Active, &e.Windowed, &status, &extra)
	c.u16(&e.Channel)
	for _, v := range []*uint32{&e.Count, &e.Messages, &e.Consumers, &e.Size} {
		c.u32(v)
	}
	for _, v := range []*uint64{&e.Session, &e.Epoch, &e.Node, &e.Tag, &e.Request, &e.Incarnation, &e.Number, (*uint64)(&e.Loc)} {
		c.u64(v)
	}
	c.str(&e.Name)
	c.str(&e.Text)
	c.parts(&e.Parts)
	if *record == recordInline {
		c.bytes(&e.Record)
	}
	if status {
		c.sessionStatus(allocated(&e.Status))
	}
	if extra {
		c.extra(allocated(&e.Extra))
	}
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
	if c.count(&n); !c.encoding && n > 0 {
		*list = make([]T, n)
	}
	for i := range *list {
		code(&(*list)[i])
	}
}

func (c *rowCoder) sessionStatus(s *SessionStatus) {
	inFlight, released := int64(s.InFlight), int64(s.Released)
	c.u8((*uint8)(&s.State))
	c.u32(&s.Expiry)
	c.boolean(&s.KeepInFlight)
	c.i64(&inFlight)
	c.i64(&released)
	s.InFlight, s.Released = int(inFlight), int(released)
	codeEach(c, &s.Channels, func(h *ChannelStatus) { c.u16(&h.Number); c.u64(&h.Highest); c.u64s(&h.InFlight) })
	codeEach(c, &s.Publishers, func(p *PublisherStatus) { c.str(&p.Name); c.u64(&p.Last) })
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
	codeEach(c, &x.Deaths, func(d *Death) {
		c.str(&d.Queue)
		c.str(&d.Reason)
		c.u64(&d.Count)
		c.i64(&d.Time)
		c.boolean(&d.Published)
		c.str(&d.Exchange)
		c.strs(&d.Keys)
	})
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
