package core

import "github.com/understudy-mq/understudy/core/message"

// pageRow has consecutive effects of a transcript, all from one entry.
type pageRow struct {
	Session  uint64
	First    uint64 // the number of the first effect
	Count    uint32
	Effects  []byte
	Contents []message.Part // each message's record, followed by the earlier pieces of its body
}

type page struct {
	meta
	pageRow
	bodies int // Invariant: the total size of Contents
}

func (p *page) key(dst []byte) []byte { return keyOf(dst, tablePage, p.Session, p.First) }

func (p *pageRow) code(c *rowCoder) {
	c.u64(&p.Session)
	c.u64(&p.First)
	c.u32(&p.Count)
	c.bytes(&p.Effects)
	c.parts(&p.Contents)
}

func (p *page) last() uint64 { return p.First + uint64(p.Count) - 1 }

func (p *page) full() bool { return p.Count >= pageEffects || len(p.Effects)+p.bodies >= pageBytes }

// add appends an effect, and returns the contents that it refers to.
func (p *page) add(e *Effect) []message.Part {
	from := len(p.Contents)
	if e.Size > 0 {
		p.Contents = append(p.Contents, message.Part{Loc: e.Loc, Size: e.Size})
		p.Contents = append(p.Contents, e.Parts...)
	}
	added := p.Contents[from:]
	contents := uint64(len(added))
	c := rowCoder{buf: p.Effects, encoding: true}
	c.storedEffect(e, &contents)
	p.Effects = c.buf
	p.Count++
	p.bodies += partsBytes(added)
	return added
}

// appendEffects decodes the page's effects, and reports whether they are well-formed.
func (p *pageRow) appendEffects(list []Effect) (_ []Effect, ok bool) {
	c := rowCoder{buf: p.Effects}
	rest := p.Contents
	for i := range min(p.Count, pageEffects) {
		var contents uint64
		e := appended(&list)
		c.storedEffect(e, &contents)
		e.Numbered = true
		e.Sequence = uint32(p.First) + i
		if contents > uint64(len(rest)) {
			return list, false
		}
		if contents > 0 {
			e.Loc = rest[0].Loc
			e.Size = rest[0].Size
		}
		if contents > 1 {
			e.Parts = rest[1:contents:contents]
		}
		rest = rest[contents:]
	}
	return list, c.err == nil && len(c.buf)+len(rest) == 0 && p.Count > 0 && p.Count <= pageEffects
}

// storedEffect codes the fields of an effect that are the same on every replica and for every connection.
// contents is the number of its elements in pageRow.Contents.
func (c *rowCoder) storedEffect(e *Effect, contents *uint64) {
	extra := storedExtra(e.Extra)
	hasExtra := extra != nil
	hasStatus := e.Status != nil
	c.u8((*uint8)(&e.Kind))
	c.booleans(&e.Redelivered, &e.NoAck, &e.Windowed, &e.Grouped, &e.Active, &hasExtra, &hasStatus, &e.Resent)
	c.u16(&e.Channel)
	c.u64(&e.Tag)
	c.u64(&e.Number)
	c.str(&e.Name)
	c.u64(contents)
	if hasExtra {
		c.extra(allocated(&extra))
	}
	if !c.encoding {
		e.Extra = extra
	}
	if e.Kind == EffectDelivered {
		return
	}
	c.u8((*uint8)(&e.Command))
	c.u8((*uint8)(&e.Code))
	c.u8((*uint8)(&e.Outcome))
	c.u32(&e.Count)
	c.u32(&e.Messages)
	c.u32(&e.Consumers)
	c.str(&e.Text)
	if hasStatus {
		c.sessionStatus(allocated(&e.Status))
	}
	if e.Kind == EffectReading {
		c.u64(&e.Request)
		c.u64(&e.Incarnation)
		c.bytes(&e.Record)
	}
}

// storedExtra returns x without its trace step, which only the client's node has.
func storedExtra(x *Extra) *Extra {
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
