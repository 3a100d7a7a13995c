package core

import (
	"fmt"
	"slices"
	"strings"

	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/internal/codec"
	"github.com/understudy-mq/understudy/core/internal/positions"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/internal/feature"
)

// A position belongs to its stream, and outlives its readers. They take turns: see stream_turns.go.

const tablePosition codec.Table = 60

type position struct {
	meta
	positions.Row
}

func (p *position) key(dst []byte) []byte {
	return append(codec.Key(dst, tablePosition, uint64(p.Vhost), uint64(p.Queue)), p.Name...)
}

func (p *position) code(c *codec.Coder) { p.Code(c) }

func (m *Machine) loadPosition(c *codec.Coder) {
	p := &position{meta: meta{stored: true}}
	p.code(c)
	if s := m.streamOf(c, p.Vhost, p.Queue); s != nil {
		s.addPosition(p)
	}
}

func (s *streamState) searchPosition(name string) (at int, found bool) {
	return slices.BinarySearchFunc(s.positions, name, func(p *position, name string) int { return strings.Compare(p.Name, name) })
}

// position returns the position with a name, or nil.
func (s *streamState) position(name string) *position {
	if at, found := s.searchPosition(name); found {
		return s.positions[at]
	}
	return nil
}

func (s *streamState) addPosition(p *position) {
	at, _ := s.searchPosition(p.Name)
	s.positions = slices.Insert(s.positions, at, p)
	if p.Until != 0 {
		s.lingering = append(s.lingering, p)
	}
}

// setPosition moves a position, which may be new.
func (s *streamState) setPosition(cx *context, name string, to positions.Place) *position {
	p := s.position(name)
	if p == nil {
		p = &position{Row: positions.Row{Vhost: s.Vhost, Queue: s.Queue, Name: name}}
		cx.steps += stepsObject + len(s.positions)/pointersMoved
		s.addPosition(p)
	}
	p.Place, p.Moved = to, cx.header.Stamp
	cx.touch(p)
	return p
}

// restorePosition adds a position of a backup, without its reader.
func (s *streamState) restorePosition(cx *context, row positions.Row) {
	row.Vhost, row.Queue, row.Offset = s.Vhost, s.Queue, min(row.Offset, s.Next)
	row.Active, row.Until, row.EndedBy = 0, 0, 0
	s.setPosition(cx, row.Name, row.Place).Row = row
}

func (s *streamState) deletePosition(cx *context, p *position) {
	at, _ := s.searchPosition(p.Name)
	cx.steps += len(s.positions) / pointersMoved
	s.positions = slices.Delete(s.positions, at, at+1)
	p.gone = true
	cx.touch(p)
}

// choosePosition returns the position of a new reader.
func (s *streamState) choosePosition(cx *context, h *channel, arguments []byte, tag string) (positions.Choice, positions.Reader) {
	if !cx.has(feature.StreamPositions) {
		return positions.Choice{}, positions.Reader{}
	}
	of, t := h.session, message.TableOf(arguments)
	name := positions.NameOf(t, tag)
	if name == "" && !of.parks() {
		return positions.Choice{}, positions.Reader{}
	}
	if name != "" {
		choice := positions.Choice{Slot: positions.Chosen}
		if p := s.position(name); p != nil {
			choice.Alike = []*positions.Row{&p.Row}
		}
		return choice, positions.Reader{}
	}
	if h.Granted > 0 { // a link of AMQP 1.0
		tag = ""
	}
	prefix, r := positions.Prefix(of.Key), positions.ReaderOf(of.principal(), t, tag)
	return positions.Choose(prefix, s.positionsFrom(cx, prefix), r, of.connectionID()), r
}

// positionsFrom returns the positions whose names have a prefix.
func (s *streamState) positionsFrom(cx *context, prefix string) (list []*positions.Row) {
	for at, _ := s.searchPosition(prefix); at < len(s.positions) && strings.HasPrefix(s.positions[at].Name, prefix); at++ {
		list = append(list, &s.positions[at].Row)
	}
	cx.steps += len(list) * stepsVisit
	return list
}

// forgetPositions deletes the unused positions of a session's name, whose client wants to start afresh.
func (s *session) forgetPositions(cx *context) {
	if s.vhost.streams == 0 || !cx.has(feature.StreamPositions) {
		return
	}
	prefix, user := positions.Prefix(s.Key), positions.ReaderOf(s.principal(), nil, "").User
	for q := range s.vhost.queues.all() {
		cx.steps++
		if q.stream == nil {
			continue
		}
		for _, p := range q.stream.positionsFrom(cx, prefix) {
			if _, own := p.Numbered(prefix); own && p.User == user && p.Active == 0 && len(q.stream.named[p.Name]) == 0 {
				q.stream.deletePosition(cx, q.stream.position(p.Name))
			}
		}
	}
}

// connectionID identifies a named session's connection as its application sees it. It is not 0.
func (s *session) connectionID() uint64 {
	if s.exact() {
		return s.transcript.Number<<1 | 1
	}
	return (s.ID<<32 ^ s.Epoch) << 1
}

// refuseName refuses a position that the stream has no room for. If an unused one made room, its reader could skip messages.
func (s *streamState) refuseName(name string) (Code, string) {
	if name == "" || len(s.positions) < positions.Max || s.position(name) != nil {
		return CodeOK, ""
	}
	return CodePreconditionFailed, fmt.Sprintf("%s has its limit of %d positions: delete unused ones with `understudy positions delete`",
		s.queue.vhost.named("stream", s.queue.Name), positions.Max)
}

// refuseSet returns why an operator cannot move or delete a position. A reader's next report would undo that.
func (s *streamState) refuseSet(x *entry.PositionSet) (Code, string) {
	p, readers := s.position(x.Name), s.named[x.Name]
	at := slices.IndexFunc(readers, func(c *consumer) bool { return x.Delete || (c.Number == p.Active && !c.away()) })
	switch {
	case p == nil && x.Delete:
		return CodeNotFound, fmt.Sprintf("no position '%s' of %s", x.Name, s.queue.vhost.named("stream", s.queue.Name))
	case p == nil && positions.CheckName(x.Name) != "":
		return CodePreconditionFailed, positions.CheckName(x.Name)
	case at >= 0:
		return CodePreconditionFailed, fmt.Sprintf("position '%s' is in use by session %d: stop its readers, or close that session",
			x.Name, readers[at].Session)
	case x.Offset > s.Next:
		return CodePreconditionFailed, fmt.Sprintf("offset %d is beyond the stream's end, which is %d", x.Offset, s.Next)
	}
	return s.refuseName(x.Name)
}

func (m *Machine) applyPositionSet(x *entry.PositionSet) {
	h := m.channelOf(&x.Ref)
	if h == nil || !m.has(feature.StreamPositions) {
		return
	}
	q, code, text := h.find(x.Stream)
	if code == CodeOK && q.stream == nil {
		code, text = CodePreconditionFailed, "only a stream has positions: "+q.vhost.named("queue", q.Name)
	} else if code == CodeOK {
		code, text = q.stream.refuseSet(x)
	}
	if code != CodeOK {
		m.refuse(h, x.Kind(), code, text)
		return
	}
	s, cx := q.stream, &m.context
	p := s.setPosition(cx, x.Name, positions.Place{Offset: s.fromEnd(s.from(x.Offset))}) // the offset may be gone, or skipped
	p.Missed, p.MissedAt = 0, 0
	s.endTurn(cx, p)
	if x.Delete {
		s.deletePosition(cx, p)
	} else {
		s.passTurn(cx, p)
	}
	m.replyNamed(h, x.Kind(), false, q.Name, 0, 0)
}

// PositionInfo describes a position of a stream.
type PositionInfo = positions.Info

// Positions returns the positions of a vhost's stream by name, or of all its streams for "".
func (m *View) Positions(vhost, stream string) (list []PositionInfo) {
	switch v := m.vhost[vhost]; {
	case v == nil || v.streams == 0:
	case stream != "":
		list = v.queueByName[stream].appendPositions(nil, m.header.Stamp)
	default:
		v.queues.each(func(q *queue) { list = q.appendPositions(list, m.header.Stamp) })
	}
	return list
}

func (q *queue) appendPositions(list []PositionInfo, stamp int64) []PositionInfo {
	if q == nil || q.stream == nil {
		return list
	}
	for _, p := range q.stream.positions {
		x := p.Describe(q.stream.oldest().First, gapWide, stamp)
		x.Vhost, x.Stream, x.Lag, x.Readers = q.vhost.Name, q.Name, q.stream.from(x.Offset), len(q.stream.named[p.Name])
		if c := q.vhost.consumer[p.Active]; c != nil {
			x.Connection = c.channel.session.Connection
		}
		list = append(list, x)
	}
	return list
}

// OvertakenPositions returns some of the positions that have missed messages, from each vhost that has any.
func (m *View) OvertakenPositions() (list []PositionInfo) {
	for _, v := range m.vhosts {
		if v.streams > 0 && m.vhost[v.Name] == v {
			own := slices.DeleteFunc(m.Positions(v.Name, ""), func(x PositionInfo) bool { return !x.Overtaken })
			list = append(list, own[:min(len(own), pausedListed)]...)
		}
	}
	return list
}
