package core

import (
	"github.com/understudy-mq/understudy/core/internal/codec"
	"github.com/understudy-mq/understudy/core/message"
)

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

func (p *page) key(dst []byte) []byte { return codec.Key(dst, tablePage, p.Session, p.First) }

func (p *pageRow) code(c *codec.Coder) {
	c.U64(&p.Session)
	c.U64(&p.First)
	c.U32(&p.Count)
	c.Bytes(&p.Effects)
	c.Parts(&p.Contents)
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
	c := codec.Coder{Buf: p.Effects, Encoding: true}
	codeStoredEffect(&c, e, &contents)
	p.Effects = c.Buf
	p.Count++
	p.bodies += partsBytes(added)
	return added
}

// appendEffects decodes the page's effects, and reports whether they are well-formed.
func (p *pageRow) appendEffects(list []Effect) (_ []Effect, ok bool) {
	c := codec.Coder{Buf: p.Effects}
	rest := p.Contents
	for i := range min(p.Count, pageEffects) {
		var contents uint64
		e := appended(&list)
		codeStoredEffect(&c, e, &contents)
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
	return list, c.Err == nil && len(c.Buf)+len(rest) == 0 && p.Count > 0 && p.Count <= pageEffects
}

// codeStoredEffect codes the fields of an effect that are the same on every replica and for every connection.
// contents is the number of its elements in pageRow.Contents.
func codeStoredEffect(c *codec.Coder, e *Effect, contents *uint64) {
	extra := storedExtra(e.Extra)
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
		codeExtra(c, allocated(&extra))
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
		codeSessionStatus(c, allocated(&e.Status))
	}
	if e.Kind == EffectReading {
		c.U64(&e.Request)
		c.U64(&e.Incarnation)
		c.Bytes(&e.Record)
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
