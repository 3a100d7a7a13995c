package core

import (
	"github.com/understudy-mq/understudy/core/internal/ledger"
	"github.com/understudy-mq/understudy/core/internal/ready"
	"github.com/understudy-mq/understudy/core/message"
)

// ContentName identifies a stored content at a primary and at its standbys, whose locations for it differ.
type ContentName struct {
	Vhost  string // its id
	Number uint64 // of the message
	// Waits says that Number is from the counter of delayed and retained messages.
	Waits bool `json:",omitempty"`
	// Piece counts the pieces of a large body from 1. It is 0 for the message's record.
	Piece int `json:",omitempty"`
	Size  uint32
}

// NamedContents visits the contents of all queued, delivered, delayed and retained messages, once for each reference. It
// takes time proportional to the state.
func (m *View) NamedContents(visit func(ContentName, message.Loc)) {
	for _, v := range m.vhosts {
		v.namedContents(visit)
	}
}

func (v *vhost) namedContents(visit func(ContentName, message.Loc)) {
	record := func(number uint64, waits bool, loc message.Loc, size uint32) {
		visit(ContentName{Vhost: v.ID, Number: number, Waits: waits, Size: size}, loc)
	}
	pieces := func(number uint64, waits bool, parts []message.Part) {
		for i, p := range parts {
			visit(ContentName{Vhost: v.ID, Number: number, Waits: waits, Piece: i + 1, Size: p.Size}, p.Loc)
		}
	}
	for q := range v.queues.all() {
		q.ready.Each(func(r ready.Ref) { record(r.Number, false, message.Loc(r.Loc), r.Size) })
	}
	v.sessions.each(func(s *session) {
		for _, h := range s.channels {
			h.flight.Each(func(_ uint64, r *ledger.Record) { record(r.Number, false, message.Loc(r.Loc), r.Size) })
		}
	})
	for _, t := range v.contents.list {
		pieces(t.Number, false, t.Parts)
	}
	v.eachDelayed(func(x *delayed) {
		record(x.ID, true, x.Loc, x.Size)
		pieces(x.ID, true, x.Parts)
	})
	v.eachStored(func(x *storedMessage) {
		number := max(x.ID, x.Version) // a replaced message keeps its ID
		record(number, true, x.Loc, x.Size)
		pieces(number, true, x.Parts)
	})
}
