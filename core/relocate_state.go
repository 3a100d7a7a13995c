package core

import (
	"cmp"
	"math"
	"slices"

	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/internal/codec"
	"github.com/understudy-mq/understudy/core/internal/streamcopy"
	"github.com/understudy-mq/understudy/core/message"
)

// A vhost's state travels in excerpts. An excerpt is a run of items, each of which begins with the
// number of its section. Most items are rows, whose ids and locations the importer translates. The
// encoding is part of the log's format.

// section exports and imports one kind of object.
type section struct {
	// export appends items from the cursor on, and reports whether the section has ended.
	export func(*exporter) (done bool)
	add    func(*importer)
}

// sections lists the kinds of object in the order of export: each comes before those that refer to
// it.
var sections = [...]section{
	{(*exporter).vhost, (*importer).vhost},
	{(*exporter).policies, (*importer).policy},
	{(*exporter).exchanges, (*importer).exchange},
	{(*exporter).sessions, (*importer).session},
	{(*exporter).queues, (*importer).queue},
	{(*exporter).bindings, (*importer).binding},
	sectionsOfTopology: {(*exporter).parameters, (*importer).parameter},
	{(*exporter).channels, (*importer).channel},
	{(*exporter).consumers, (*importer).consumer},
	{(*exporter).windows, (*importer).window},
	{(*exporter).publishers, (*importer).publisher},
	{(*exporter).notes, (*importer).note},
	sectionOfContents: {(*exporter).ready, (*importer).ready},
	{(*exporter).deliveries, (*importer).delivery},
	{(*exporter).delayed, (*importer).delayed},
	{(*exporter).exchangeKeys, (*importer).storedKey},
	{(*exporter).queueKeys, (*importer).storedKey},
	{(*exporter).subscriptions, (*importer).subscription},
	{(*exporter).handshakes, (*importer).handshakes},
	{(*exporter).retained, (*importer).stored},
	{(*exporter).wills, (*importer).stored},
	{(*exporter).transcripts, (*importer).transcript},
	{(*exporter).pages, (*importer).page},
	{(*exporter).uncommitted, (*importer).uncommitted},
	{(*exporter).keptParts, (*importer).keptPart},
	streamcopy.Section: {(*exporter).elsewhere, (*importer).streamPart},
	sectionOfPositions: {(*exporter).elsewhere, (*importer).position},
}

// elsewhere is the export of items that do not travel in a section of their own.
func (*exporter) elsewhere() bool { return true }

const (
	sectionsOfTopology = 6  // the sections that every fragment gets
	sectionOfContents  = 12 // the first section that refers to message contents
	sectionOfPositions = 26
	sectionBroken      = math.MaxUint8 - 1
	sectionEnd         = math.MaxUint8
)

// ExcerptScope selects the objects of an export.
type ExcerptScope uint8

// The sets of objects that an export of a vhost can cover.
const (
	ExcerptAll      ExcerptScope = iota
	ExcerptTopology              // for the fragments after the first, and to find obstacles
	ExcerptContents              // only the objects that refer to contents
)

// ExcerptRequest asks for the next part of a vhost's state.
type ExcerptRequest struct {
	entry.CopyKey
	From  entry.CopyCursor
	Scope ExcerptScope
	// Move is the number of the move that has paused the vhost. If it is 0, the vhost may be changing,
	// and the result's State is empty.
	Move       uint64
	Bindings   int  // CopyInfo.Bindings of the new copy
	Fragmented bool // the new copy is a fragment
}

// Excerpt is a part of a vhost's state.
type Excerpt struct {
	Found    bool   // the copy exists and, if the request names a move, no longer changes
	Obstacle string // why the vhost cannot move; nothing else is valid then
	State    []byte
	Contents []message.Part // the contents that State refers to, possibly with duplicates
	Next     entry.CopyCursor
}

// Last reports whether this is the last part of the vhost's exported state.
func (x *Excerpt) Last() bool { return x.Next.Section == sectionEnd }

type exporter struct {
	codec.Coder
	ExcerptRequest
	Excerpt
	m     *View
	v     *vhost
	at    *entry.CopyCursor
	steps int // estimated work of importing the excerpt
}

// Excerpt returns as much of a vhost's state as one command may import.
func (m *View) Excerpt(r ExcerptRequest) Excerpt {
	v := m.copyBy(r.CopyKey)
	if v == nil || (r.Move != 0 && (v.MoveOf != r.Move || !v.still())) {
		return Excerpt{}
	}
	e := &exporter{Coder: codec.Coder{Encoding: true}, ExcerptRequest: r, Excerpt: Excerpt{Found: true, Next: r.From}, m: m, v: v}
	e.at = &e.Next
	end := uint8(len(sections))
	switch r.Scope {
	case ExcerptTopology:
		end = sectionsOfTopology
	case ExcerptContents:
		e.at.Section = max(e.at.Section, sectionOfContents)
	}
	for e.at.Section < end && sections[e.at.Section].export(e) {
		*e.at = entry.CopyCursor{Section: e.at.Section + 1}
	}
	if e.at.Section >= end {
		e.at.Section = sectionEnd
	}
	if r.Move != 0 {
		e.State = e.Buf
	}
	return e.Excerpt
}

func (e *exporter) full() bool { return e.steps >= e.m.budget.slice/2 || e.Obstacle != "" }

// item starts an exported object by writing the number of its kind.
func (e *exporter) item(steps int) {
	e.Buf = append(e.Buf, e.at.Section)
	e.steps += steps
}

// codable is a row that can encode and decode itself.
type codable interface{ code(*codec.Coder) }

// row appends a row with its length, since a row may end with optional fields.
func (e *exporter) row(r codable) {
	c := codec.Coder{Encoding: true}
	r.code(&c)
	e.Bytes(&c.Buf)
	e.steps += stepsRow + len(c.Buf)*stepsByte
}

// object exports an object that consists of one row.
func (e *exporter) object(r codable) {
	e.item(stepsObject)
	e.row(r)
}

// byIndex exports the elements of a list from an index on, and reports whether it has ended.
func byIndex[T any](e *exporter, list []T, index *uint64, export func(T)) (done bool) {
	for ; *index < uint64(len(list)); *index++ {
		if e.full() {
			return false
		}
		export(list[*index])
	}
	return true
}

// byID exports the objects of a sorted list from the cursor's Object on, and reports whether it has
// ended. export may use the cursor's other fields, and reports whether its object has ended.
func byID[T object](e *exporter, list []T, id func(T) uint64, export func(T) (done bool)) (done bool) {
	at, _ := slices.BinarySearchFunc(list, e.at.Object, func(o T, want uint64) int { return cmp.Compare(id(o), want) })
	for _, o := range list[at:] {
		if id(o) != e.at.Object {
			e.at.Object = id(o)
			e.at.Part = 0
			e.at.Item = 0
		}
		if e.full() || (!o.state().gone && !export(o)) {
			return false
		}
		e.steps += stepsSession
	}
	return true
}

func (e *exporter) eachQueue(export func(*queue) (done bool)) bool {
	return byID(e, e.v.queues.list, func(q *queue) uint64 { return uint64(q.ID) }, export)
}

// eachSession exports the vhost's sessions. Those that have outlived their lease hold nothing, and must not keep a
// vhost from being split.
func (e *exporter) eachSession(export func(*session) (done bool)) bool {
	return byID(e, e.v.sessions.list, func(s *session) uint64 { return s.ID }, func(s *session) bool {
		return (e.Fragmented && s.kept()) || export(s)
	})
}

// importer adds exported objects to the new copy of a moving vhost. It adds nothing after an error.
type importer struct {
	codec.Coder
	m   *Machine
	v   *vhost
	end message.Loc // the location in the log at which the excerpt ends
}

func (m *Machine) applyCopyState(x *entry.CopyState, loc message.Loc) {
	v := m.copyBy(x.CopyKey)
	if v == nil || v.Phase != entry.CopyArriving || v.Imported != x.From {
		return
	}
	in := &importer{codec.Coder{Buf: x.State}, m, v, loc + message.Loc(len(x.State))}
	for len(in.Buf) > 0 {
		var number uint8
		in.U8(&number)
		if in.need(int(number) < len(sections)) {
			sections[number].add(in)
		}
	}
	in.need(x.To.Section != sectionEnd || !v.queues.has((*queue).awaitsRow))
	v.Imported = x.To
	m.touch(v)
	if in.Err != nil {
		v.Imported.Section = sectionBroken
	} else if x.To.Section == sectionEnd {
		m.setPhase(v, entry.CopyArrived)
	}
}

// need fails the import unless a condition holds, and reports whether the import continues.
func (in *importer) need(holds bool) bool {
	if !holds {
		in.Fail("an excerpt does not fit its copy")
	}
	return in.Err == nil
}

// row decodes a row, and reports whether the import continues.
func (in *importer) row(r codable) bool {
	c := codec.Coder{Buf: in.View()}
	in.m.steps += stepsObject
	r.code(&c)
	return in.need(c.Err == nil && len(c.Buf) == 0)
}
