package effect

import (
	"github.com/understudy-mq/understudy/core/internal/annotation"
	"github.com/understudy-mq/understudy/core/internal/codec"
)

// CodeEffect encodes or decodes an effect for another node.
func CodeEffect(c *codec.Coder, e *Effect, withRecord bool) {
	for _, v := range []*uint8{(*uint8)(&e.Kind), (*uint8)(&e.Command), (*uint8)(&e.Code), (*uint8)(&e.State), (*uint8)(&e.Outcome)} {
		c.U8(v)
	}
	status := e.Status != nil
	sequence := e.Sequence != 0
	c.Bools(&e.Redelivered, &e.Resent, &e.NoAck, &e.Active, &e.Windowed, &status, &e.Unsynced, &e.Grouped,
		&e.Exact, &e.Numbered, &sequence)
	if sequence {
		c.U32(&e.Sequence)
	}
	c.U16(&e.Channel)
	for _, v := range []*uint32{&e.Count, &e.Messages, &e.Consumers} {
		c.U32(v)
	}
	for _, v := range []*uint64{&e.Session, &e.Epoch, &e.Node, &e.Tag, &e.Request, &e.Incarnation} {
		c.U64(v)
	}
	c.Text(&e.Name)
	c.Text(&e.Text)
	if status {
		codeSessionStatus(c, codec.Allocated(&e.Status))
	}
	CodeContent(c, &e.Content, withRecord)
}

// CodeContent encodes or decodes the place of a message's content.
func CodeContent(c *codec.Coder, x *Content, withRecord bool) {
	extra := x.Extra != nil
	c.Bool(&extra)
	c.U64(&x.Number)
	c.U64((*uint64)(&x.Loc))
	c.U32(&x.Size)
	c.Parts(&x.Parts)
	if withRecord {
		c.Bytes(&x.Record)
	}
	if extra {
		CodeExtra(c, codec.Allocated(&x.Extra))
	}
}

func codeSessionStatus(c *codec.Coder, s *SessionStatus) {
	inFlight := int64(s.InFlight)
	released := int64(s.Released)
	c.U8((*uint8)(&s.State))
	c.U32(&s.Expiry)
	c.Bool(&s.KeepInFlight)
	c.I64(&inFlight)
	c.I64(&released)
	s.InFlight = int(inFlight)
	s.Released = int(released)
	codec.Each(c, &s.Channels, func(h *ChannelStatus) {
		c.U16(&h.Number)
		c.U64(&h.Highest)
		c.U64s(&h.InFlight)
	})
	codec.Each(c, &s.Publishers, func(p *PublisherStatus) {
		c.Text(&p.Name)
		c.U64(&p.Last)
	})
}

// CodeExtra encodes or decodes the broker's additions to a message.
func CodeExtra(c *codec.Coder, x *Extra) {
	step := x.Step != nil
	c.Bools(&x.Counted, &x.Waited, &x.Moved, &x.NewKey, &step)
	for _, v := range []*uint32{&x.Failed, &x.Acquired, &x.EarlierFailures} {
		c.U32(v)
	}
	for _, v := range []*string{&x.Exchange, &x.RoutingKey, &x.FirstQueue, &x.FirstReason} {
		c.Text(v)
	}
	c.Bytes(&x.Remarks)
	codec.Each(c, &x.Deaths, func(d *annotation.Death) { d.Code(c) })
	if step {
		CodeStep(c, codec.Allocated(&x.Step))
	}
}

// CodeStep encodes or decodes a step of a trace.
func CodeStep(c *codec.Coder, s *Step) {
	c.U8((*uint8)(&s.Kind))
	c.Text((*string)(&s.Fault))
	c.Bool(&s.Multiple)
	for _, v := range []*string{&s.Trace, &s.Vhost, &s.Queue} {
		c.Text(v)
	}
	for _, v := range []*uint32{&s.QueueID, &s.Attempt, &s.Queues} {
		c.U32(v)
	}
	for _, v := range []*uint64{&s.Node, &s.Number, &s.Origin, &s.Tag, &s.Letter, &s.Generation} {
		c.U64(v)
	}
	c.I64(&s.Stamp)
}

// CodeStored codes the fields of an effect that are the same on every replica and for every connection.
// contents is the number of its records and pieces in its page.
func CodeStored(c *codec.Coder, e *Effect, contents *uint64) {
	extra := StoredExtra(e.Extra)
	hasExtra := extra != nil
	hasStatus := e.Status != nil
	c.U8((*uint8)(&e.Kind))
	c.Bools(&e.Redelivered, &e.NoAck, &e.Windowed, &e.Grouped, &e.Active, &hasExtra, &hasStatus, &e.Resent)
	c.U16(&e.Channel)
	c.U64(&e.Tag)
	c.U64(&e.Number)
	c.Text(&e.Name)
	c.U64(contents)
	if hasExtra {
		CodeExtra(c, codec.Allocated(&extra))
	}
	if !c.Encoding {
		e.Extra = extra
	}
	if e.Kind == EffectDelivered {
		return
	}
	c.U8((*uint8)(&e.Command))
	c.U8((*uint8)(&e.Code))
	c.U8((*uint8)(&e.Outcome))
	c.U32(&e.Count)
	c.U32(&e.Messages)
	c.U32(&e.Consumers)
	c.Text(&e.Text)
	if hasStatus {
		codeSessionStatus(c, codec.Allocated(&e.Status))
	}
	if e.Kind == EffectReading {
		c.U64(&e.Request)
		c.U64(&e.Incarnation)
		c.Bytes(&e.Record)
	}
}

// StoredExtra returns x without its trace step, which only the client's node has.
func StoredExtra(x *Extra) *Extra {
	if x == nil || x.Step == nil {
		return x
	}
	if !x.Moved && !x.Waited && x.Failed == 0 && x.Acquired == 0 && x.Remarks == nil { // as in extraOf
		return nil
	}
	stored := *x
	stored.Step = nil
	return &stored
}
