package core

import (
	"github.com/understudy-mq/understudy/core/internal/codec"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/internal/feature"
)

// This file exports and imports the state that only the exact sessions of a moving vhost have.

func (e *exporter) transcripts() bool {
	return e.eachSession(func(s *session) bool {
		if s.exact() {
			e.owned(s, &s.transcript.transcriptRow)
		}
		return true
	})
}

func (in *importer) transcript() {
	var row transcriptRow
	if s := in.owned(&row); in.need(s != nil) {
		row.Session = s.ID
		s.setTranscript(row)
		in.m.touch(s.transcript)
		if s.parks() { // a named session is exact only from now on, which changes its timers
			for _, h := range s.channels {
				in.m.touch(h)
			}
			in.m.touch(s)
		}
	}
}

func (e *exporter) pages() bool {
	return e.eachSession(func(s *session) bool {
		return byIndex(e, s.transcript.allPages(), &e.at.Item, func(p *page) {
			e.owned(s, new(p.pageRow))
			e.Contents = append(e.Contents, p.Contents...)
			e.steps += len(p.Contents) * stepsImport
		})
	})
}

func (in *importer) page() {
	p := &page{}
	s := in.owned(p)
	effects, ok := p.appendEffects(nil)
	if !in.need(ok && s != nil && s.exact()) || !in.locate(p.Contents) {
		return
	}
	if in.m.has(feature.StreamPositions) {
		p.renumberStreams(effects, in.v.Vhost)
	}
	p.Session = s.ID
	s.transcript.addPage(p)
	in.m.live.AddParts(p.Contents)
	in.m.touch(p)
}

// renumberStreams encodes a page's effects again with this group's numbers of streams. A resumed reader would otherwise
// begin with a stream of another vhost.
func (p *page) renumberStreams(effects []Effect, vhost uint32) {
	var renumbered page
	for i := range effects {
		e := &effects[i]
		if e.Kind == EffectReading && e.Tag != 0 {
			e.Tag = uint64(vhost)<<32 | uint64(uint32(e.Tag))
		}
		renumbered.add(e)
	}
	p.Effects = renumbered.Effects
}

// eachExactChannel is eachSession for the channels of exact sessions.
func (e *exporter) eachExactChannel(export func(*channel) (done bool)) bool {
	return e.eachSession(func(s *session) bool {
		for ; s.exact() && e.at.Part < uint64(len(s.channels)); e.at.Part++ {
			if !export(s.channels[e.at.Part]) {
				return false
			}
			e.at.Item = 0
			e.steps += stepsVisit
		}
		return true
	})
}

// uncommitted exports the publishes of open transactions.
func (e *exporter) uncommitted() bool {
	return e.eachExactChannel(func(h *channel) bool {
		return byIndex(e, h.Pending, &e.at.Item, func(p pending) {
			e.owned(h.session, &p)
			e.U16(&h.Number)
			e.Contents = append(e.Contents, message.Part{Loc: p.Loc, Size: p.Size})
			e.Contents = append(e.Contents, p.Parts...)
		})
	})
}

func (in *importer) uncommitted() {
	var p pending
	var number uint16
	s := in.owned(&p)
	in.U16(&number)
	loc, staged := in.v.staged(p.Loc)
	if !in.need(staged && s != nil && s.channel(number) != nil) || !in.locate(p.Parts) {
		return
	}
	p.Loc = loc
	if p.Annotated {
		p.Annotations.Vhost = in.v.Vhost
	}
	h := s.channel(number)
	h.Pending = append(h.Pending, p)
	s.pending += int32(p.weight())
	in.v.sizes.AddGathered(p.storedBytes())
	in.m.live.Add(uint64(p.Loc), p.Size)
	in.m.live.AddParts(p.Parts)
	in.m.touch(h)
}

// keptParts exports the pieces of incomplete messages that their clients do not resend.
func (e *exporter) keptParts() bool {
	return e.eachExactChannel(func(h *channel) bool {
		return byIndex(e, h.Parts[:h.KeptParts], &e.at.Item, func(p message.Part) {
			e.owned(h.session, &keptPart{h.Number, []message.Part{p}})
			e.Contents = append(e.Contents, p)
		})
	})
}

type keptPart struct {
	channel uint16
	parts   []message.Part
}

func (x *keptPart) code(c *codec.Coder) {
	c.U16(&x.channel)
	c.Parts(&x.parts)
}

func (in *importer) keptPart() {
	var x keptPart
	s := in.owned(&x)
	if !in.need(s != nil && s.exact() && s.channel(x.channel) != nil) || !in.locate(x.parts) {
		return
	}
	h := s.channel(x.channel)
	h.Parts = append(h.Parts, x.parts...)
	h.setPartBytes(h.PartBytes + uint64(partsBytes(x.parts)))
	h.KeptParts = uint32(len(h.Parts))
	in.m.live.AddParts(x.parts)
	in.m.touch(h)
}
