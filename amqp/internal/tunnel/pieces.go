package tunnel

import (
	"bytes"

	"github.com/understudy-mq/understudy/amqp/internal/exact"
	"github.com/understudy-mq/understudy/amqp/internal/frontend"
	"github.com/understudy-mq/understudy/amqp/v091/wire"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/session"
)

// pieces has the large messages that wait whole, because the cluster takes no exact.Piece until its upgrade is finalized.
type pieces struct {
	held  map[uint16][][]byte // by channel
	bytes int
}

// take removes and returns the pieces of a channel.
func (x *pieces) take(channel uint16, m Memory) [][]byte {
	taken := x.held[channel]
	delete(x.held, channel)
	for _, piece := range taken {
		x.bytes -= len(piece)
		m.Input.Add(-int64(len(piece)))
	}
	return taken
}

// Fragment implements endpoint.Session. A front end in a sidecar calls Piece instead.
func (*Session) Fragment(uint16, []byte) { panic("a tunnel needs a description of each piece") }

// FragmentOf implements endpoint.Session, like Fragment.
func (s *Session) FragmentOf(channel uint16, _ [][]byte) { s.Fragment(channel, nil) }

// TakesPieces implements frontend.Remote.
func (s *Session) TakesPieces(channel uint16) bool {
	takes := s.carrier.TakesPieces()
	s.app.mu.Lock()
	defer s.app.mu.Unlock()
	return takes && s.pieces.held[channel] == nil
}

// Piece implements frontend.Remote.
func (s *Session) Piece(channel uint16, p frontend.Piece) {
	if !s.TakesPieces(channel) {
		s.pieces.hold(s, channel, p)
		return
	}
	s.carrier.Expect(p.Rest, false)
	s.app.mu.Lock()
	defer s.app.mu.Unlock()
	s.add(func(dst []byte) []byte {
		dst = wire.AppendMethod(dst, channel, &wire.BasicPublish{})
		dst = wire.AppendHeader(dst, channel, exact.Class, uint64(len(p.Lead)+len(p.Data))+p.Before, noProperties)
		return exact.AppendOn(dst, channel, &exact.Piece{More: true, Sections: p.Lead, Data: p.Data})
	})
}

// hold keeps a piece until its publish.
func (x *pieces) hold(s *Session, channel uint16, p frontend.Piece) {
	a := s.app
	alone := true
	a.mu.Lock()
	for _, other := range a.sessions {
		other.flush() // an earlier publish keeps its memory until a node has it
		alone = alone && other.pieces.bytes == 0
	}
	a.mu.Unlock()
	s.carrier.Expect(p.Before+p.Rest, alone) // otherwise the application could wait for its own memory
	a.mu.Lock()
	fits := x.bytes+len(p.Data) <= exact.WholeBytesMax
	if fits && !s.detached {
		if x.held == nil {
			x.held = map[uint16][][]byte{}
		}
		x.held[channel] = append(x.held[channel], bytes.Clone(p.Data))
		x.bytes += len(p.Data)
		a.memory.Input.Add(int64(len(p.Data)))
	}
	a.mu.Unlock()
	if !fits { // the front end must learn of the end first, because a later publish would lack this piece
		s.end(&session.Error{Code: core.CodeResourceError, Text: "sidecar: the incomplete messages of this connection are too large"})
		s.Detach()
	}
}
