package core

import (
	"github.com/understudy-mq/understudy/core/internal/codec"
	"github.com/understudy-mq/understudy/core/internal/effect"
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
	effect.CodeStored(&c, e, &contents)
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
		effect.CodeStored(&c, e, &contents)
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
