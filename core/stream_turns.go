package core

import (
	"math"
	"slices"

	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/internal/positions"
	"github.com/understudy-mq/understudy/internal/feature"
)

// Of a position's readers, one has the turn. The others read at NoTurn, where they get nothing, so that a front end
// need not know about turns.

const (
	NoTurn     = math.MaxInt64 // the offset of a reader that waits for its turn
	OffsetJump = gapWide       // the offsets that a stream may skip at a promotion
)

// lingerMillis is the longest time for which a cancelled reader keeps the turn, to acknowledge what it has. The next
// reader would otherwise repeat those messages.
const lingerMillis = 30_000

// takePosition binds a new reader to its position, if it has one. A new position begins at the reader's own place.
func (c *consumer) takePosition(cx *context) {
	s := c.queue.stream
	choice, reader := s.choosePosition(cx, c.channel, c.Arguments, c.Tag)
	name := choice.Slot.Name(c.channel.session.Key, c.Arguments, c.Tag)
	if code, _ := s.refuseName(name); name == "" || code != CodeOK {
		return
	}
	p := s.position(name)
	if len(choice.Alike) == 0 {
		p = s.setPosition(cx, name, positions.Earliest(c.Place, choice.Related))
	} else if len(choice.Alike) > 1 {
		earliest := positions.Earliest(p.Place, choice.Alike)
		for _, row := range choice.Alike {
			s.setPosition(cx, row.Name, earliest)
		}
	}
	if reader != (positions.Reader{}) {
		p.Reader, p.EndedBy = reader, 0
	}
	c.Position = choice.Slot
	c.joinReaders()
	cx.touch(c)
	if s.mayPassTurn(p) {
		s.endTurn(cx, p)
		s.beginTurn(cx, p, c)
	}
}

func (c *consumer) joinReaders() {
	if s, name := c.queue.stream, c.positionName(); name != "" {
		s.named[name] = slices.Insert(s.named[name], searchConsumer(s.named[name], c.Number), c)
	}
}

// positionName returns the name of a consumer's position, or "".
func (c *consumer) positionName() string {
	return c.Position.Name(c.channel.session.Key, c.Arguments, c.Tag)
}

// away reports whether the lease of a reader's session has ended. Its client may still resume.
func (c *consumer) away() bool {
	s := c.channel.session
	return s.exact() && s.transcript.Kept && !s.attached()
}

// mayPassTurn reports whether no reader needs a position's turn.
func (s *streamState) mayPassTurn(p *position) bool {
	holder := s.queue.vhost.consumer[p.Active]
	return p.Active == 0 || (holder != nil && holder.away())
}

// passTurn gives a free turn to the oldest reader that has a connection.
func (s *streamState) passTurn(cx *context, p *position) {
	if !s.mayPassTurn(p) {
		return
	}
	for _, c := range s.named[p.Name] {
		cx.steps += stepsVisit
		if c.channel.session.attached() {
			s.endTurn(cx, p)
			s.beginTurn(cx, p, c)
			c.tellReading(cx)
			return
		}
	}
}

func (s *streamState) beginTurn(cx *context, p *position, c *consumer) {
	first := s.oldest().First
	p.Overtake(first, p.Behind(first, gapWide), cx.header.Stamp)
	p.Active, p.Moved = c.Number, cx.header.Stamp
	cx.touch(p)
}

// endTurn takes the turn from its holder, if any.
func (s *streamState) endTurn(cx *context, p *position) {
	holder := s.queue.vhost.consumer[p.Active]
	if p.Until != 0 {
		cx.steps += len(s.lingering) / pointersMoved
		s.lingering = slices.DeleteFunc(s.lingering, func(x *position) bool { return x == p })
		cx.touch(s)
	}
	p.Active, p.Until = 0, 0
	cx.touch(p)
	if holder != nil && holder.Position != positions.None {
		holder.tellReading(cx)
	}
}

// departure is why a reader leaves its position.
type departure uint8

const (
	readerEnded     departure = iota // by its client
	readerLost                       // with its connection, or by the broker
	readerCancelled                  // its client can still acknowledge
)

// leavePosition unbinds a consumer that gets no more messages. The position of a session ends with its reader only if the
// client has asked for that: it has ended the reader, without x-session-on-close.
func (c *consumer) leavePosition(cx *context, why departure) {
	s, of := c.queue.stream, c.channel.session
	if s == nil || !c.Reads || !cx.has(feature.StreamPositions) {
		return
	}
	if c.Position == positions.None && of.parks() { // it has begun before the upgrade
		c.takePosition(cx)
	}
	p, chosen := s.position(c.positionName()), c.Position == positions.Chosen
	if p != nil {
		cx.steps += len(s.named[p.Name]) / pointersMoved
		s.named[p.Name] = without(s.named[p.Name], c)
		if len(s.named[p.Name]) == 0 {
			delete(s.named, p.Name)
		}
	}
	c.progress, c.Position = progress{}, positions.None
	cx.touch(c)
	if p == nil || p.Active != c.Number {
		return
	}
	if chosen && why == readerCancelled {
		p.Until = cx.header.Stamp + lingerMillis
		s.lingering = append(s.lingering, p)
		cx.touch(p)
		cx.touch(s)
		return
	}
	s.endTurn(cx, p)
	if !chosen && why != readerLost && of.attached() {
		p.EndedBy = of.connectionID()
		if !of.KeepOnClose && len(s.named[p.Name]) == 0 {
			s.deletePosition(cx, p)
			return
		}
	}
	s.passTurn(cx, p)
}

// endReaders precedes the end of a channel that its client has asked for.
func (h *channel) endReaders(cx *context) {
	for i := 0; i < len(h.consumers) && h.session.parks(); i++ {
		h.consumers[i].leavePosition(cx, readerEnded)
	}
}

// reviewTurn follows a change of the connection of a reader's session.
func (c *consumer) reviewTurn(cx *context) {
	if s := c.queue.stream; c.Position != positions.None {
		s.passTurn(cx, s.position(c.positionName()))
	}
}

// lingerEnd returns the earliest end of a cancelled reader's turn, or 0.
func (s *streamState) lingerEnd() (earliest int64) {
	for _, p := range s.lingering {
		if earliest == 0 || p.Until < earliest {
			earliest = p.Until
		}
	}
	return earliest
}

// endLingering passes on the turns that cancelled readers have kept for too long.
func (s *streamState) endLingering(cx *context) {
	due := slices.DeleteFunc(slices.Clone(s.lingering), func(p *position) bool { return p.Until > cx.header.Stamp })
	slices.SortFunc(due, func(a, b *position) int { return int(a.Active) - int(b.Active) }) // a loaded replica has another order
	for _, p := range due {
		s.endTurn(cx, p)
		s.passTurn(cx, p)
	}
}

func (s *streamState) advance(cx *context, p *position, offset uint64) {
	if offset > p.Offset {
		s.setPosition(cx, p.Name, positions.Place{Offset: min(offset, s.Next)})
	}
}

func (m *Machine) applyReaderNote(x *entry.ReaderNote) {
	h := m.channelOf(&x.Ref)
	if h == nil || !m.has(feature.StreamPositions) {
		return
	}
	c, q := h.byTag[x.Tag], h.session.vhost.queue[x.Queue]
	if x.Turn != 0 {
		c = h.session.vhost.consumer[x.Turn]
	} else if c != nil {
		q = c.queue
	}
	if q == nil || q.stream == nil {
		return
	}
	s, cx := q.stream, &m.context
	q.counters.CountNote(x)
	p := s.heldBy(c, x.Turn)
	if p == nil {
		return
	}
	s.advance(cx, p, x.Offset)
	if x.Missed > 0 {
		p.Overtake(s.oldest().First, x.Missed, m.header.Stamp)
		cx.touch(p)
	}
	if x.Last && c != nil {
		c.leavePosition(cx, readerEnded)
	} else if x.Last {
		s.endTurn(cx, p)
		s.passTurn(cx, p)
	}
}

// heldBy returns the position whose turn a consumer has, or nil. c is nil if the consumer with that number has ended.
func (s *streamState) heldBy(c *consumer, number uint32) *position {
	if c != nil {
		if p := s.position(c.positionName()); p != nil && p.Active == c.Number {
			return p
		}
	} else if at := slices.IndexFunc(s.lingering, func(p *position) bool { return p.Active == number }); at >= 0 {
		return s.lingering[at]
	}
	return nil
}
