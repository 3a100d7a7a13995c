package state

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/understudy-mq/understudy/amqp/internal/exact"
	"github.com/understudy-mq/understudy/amqp/sidecar/internal/frames"
	"github.com/understudy-mq/understudy/amqp/v091/wire"
)

// This file has the events of the application's input.

// Opened says that the application's handshake is complete.
type Opened struct{ Peer }

func (e Opened) apply(s *Session) {
	s.peer = e.Peer
	s.out.lastWrite = s.now
}

// Received has the bytes that were read from the application, and that no earlier Received has taken. The caller reads
// on only while the input is Flowing or Closed.
type Received struct{ Bytes []byte }

func (e *Received) apply(s *Session) {
	if s.holds() {
		s.setInput(Held)
		return
	}
	payloadMax := min(cmp.Or(s.peer.FrameMax, frames.PayloadBytes), frames.PayloadBytes)
	var f frames.Frame
	for s.actions.Do&Disconnect == 0 {
		complete, err := f.Parse(e.Bytes[s.actions.Taken:], payloadMax)
		if err != nil {
			s.actions.Taken = len(e.Bytes)
			s.refuse(wire.ReplyFrameError, err.Error())
		}
		if !complete {
			break
		}
		s.actions.Taken += len(f.Raw)
		e.take(s, &f)
	}
	s.in.EndRead()
	if limit := s.shared.Sizes.Whole; s.in.Held() > limit {
		s.refuse(wire.ReplyResourceError, fmt.Sprintf("incomplete messages of this connection exceed %d bytes", limit))
	}
	s.interleaved.review(s)
	s.claim.review(s)
	if s.input == Flowing && s.isFull() {
		s.setInput(Full)
	}
	if s.phase == Linked && s.link.sent < s.in.Requested {
		s.do(Send)
	}
}

// take handles a frame. Those that concern the connection itself are for the sidecar.
func (e *Received) take(s *Session, f *frames.Frame) {
	var secret wire.ConnectionUpdateSecret
	switch id := f.Method(); {
	case f.Type == wire.FrameHeartbeat && (f.Channel != 0 || len(f.Payload) > 0):
		s.refuse(wire.ReplyFrameError, "a heartbeat must be empty, and on channel 0")
	case f.Type == wire.FrameHeartbeat:
	case f.Channel != 0:
		e.accept(s, f)
	case id == wire.IDConnectionClose:
		s.ending.wantsOk = true
		s.closeInput(bytes.Clone(f.Raw))
	case id == wire.IDConnectionCloseOk && !s.ending.dismissed.IsZero():
		s.do(Disconnect)
	case exact.KindOf(&f.Frame) != exact.KindNone:
		s.refuse(wire.ReplyCommandInvalid, "unimplemented method")
	case id == wire.IDConnectionUpdateSecret && secret.Decode(f.Arguments()) == nil:
		s.actions.Secret = bytes.Clone(secret.NewSecret)
		e.accept(s, f)
	default:
		e.accept(s, f)
	}
}

var settlements = []wire.ID{wire.IDBasicAck, wire.IDBasicNack, wire.IDBasicReject, wire.IDTxCommit}

// accept enters a frame in the ledger.
func (e *Received) accept(s *Session, f *frames.Frame) {
	id := exact.CountsAs(f.ID())
	if s.input == Closed {
		e.countLate(s, f)
		return
	}
	settles := slices.Contains(settlements, id)
	if settles && s.results.keepsJobs {
		return
	}
	s.in.Accept(f)
	if settles {
		s.results.settled = s.in.End
	}
	if f.Type == wire.FrameHeader && !s.in.Pieces && s.in.Expected() > 0 { // the ledger now has the announced message
		s.claim.announced = 0
	}
	switch id {
	case wire.IDBasicCancel, wire.IDChannelClose:
		if !s.outage.IsZero() {
			s.cancelled = s.in.End
		}
	case wire.IDBasicGet:
		s.uses.gets = true
	case wire.IDBasicConsume:
		e.noteConsumer(s, f)
	case wire.IDQueueDeclare:
		var m wire.QueueDeclare
		s.uses.locks = s.uses.locks || (f.ID() == id && m.Decode(f.Arguments()) == nil && m.Exclusive)
	}
}

// countLate counts the publishes that an application has sent before it has read the broker's close.
func (*Received) countLate(s *Session, f *frames.Frame) {
	var p exact.Piece
	x := &s.ending
	if x.wantsOk || !s.obeys(countLatePublishes) {
		return
	}
	if at := slices.Index(x.cutOff, f.Channel); at >= 0 { // the application completes its write
		x.cutOff = slices.Delete(x.cutOff, at, at+1)
		x.late++
	}
	switch id := f.ID(); {
	case id == wire.IDBasicPublish:
		x.late++
	case id == exact.PieceID && exact.DecodeArguments(f.Arguments(), &p) && p.More: // its basic.publish has published nothing
		x.late -= min(x.late, 1)
	}
}

func (*Received) noteConsumer(s *Session, f *frames.Frame) {
	if !s.uses.consumes {
		s.uses.consumes = true
		s.shared.consumers.Add(1)
	}
	var m wire.BasicConsume
	if f.ID() == wire.IDBasicConsume && m.Decode(f.Arguments()) == nil && m.NoAck {
		s.uses.autoAcks = true
		s.do(Linger)
	}
}

func (s *Session) setInput(to Input) {
	if s.input != to {
		s.input = to
		s.inputChanged = s.now
	}
}

// refuse closes the connection after bad input. The earlier input is delivered.
func (s *Session) refuse(code uint16, problem string) {
	if s.input != Closed {
		s.report(BadInput, 0, problem)
		last := frames.CloseWith(code, "%s", problem).Frame()
		s.dismiss(last)
		s.closeInput(last)
	}
}

// Left says that the application's socket has no more input.
type Left struct {
	Silent bool // it has missed its heartbeats
	Reset  bool // its kernel may have discarded input
}

func (e Left) apply(s *Session) {
	if s.app == Gone {
		s.leave() // the reader can have had more input after an Abort
		return
	}
	if (e.Reset || s.app == Unwritable) && s.justStopped() {
		s.report(Unread, 0, "")
	}
	s.leave()
	s.ending.setParting(s.shared, (s.hello.Name != "" || !s.outage.IsZero()) && s.phase < Resending && !s.ending.reopened)
	reason := "the application has disconnected"
	if e.Silent {
		reason = "the application has missed two heartbeats"
	}
	s.closeInput(frames.Forced("%s", reason).Frame())
	s.do(Send) // the final receipt
}

// leave makes the application Gone.
func (s *Session) leave() {
	if s.app != Gone && s.uses.consumes {
		s.shared.consumers.Add(-1)
	}
	if s.ending.late > 0 {
		s.report(Discarded, s.ending.late, "they arrived after their connection was closed")
		s.ending.late = 0
	}
	s.app = Gone
	s.peer.Stalled = nil
	s.ending.left = s.now
	s.do(Disconnect)
}

// HalfClosed says that the application has closed its socket, and its kernel still holds input. Any write would make
// the kernel discard that.
type HalfClosed struct{}

func (HalfClosed) apply(s *Session) { s.stopWriting() }

func (s *Session) stopWriting() {
	s.app = max(s.app, Unwritable)
	s.out.failed = s.now
}

// Unserved returns for how long the application has had no reason to wait for a node. Some libraries send no
// heartbeats while they wait for a confirm or a reply.
func (s *Session) Unserved(now time.Time) time.Duration {
	if !s.isApplied(s.in.Stored) && s.phase < Orphaned {
		return 0
	}
	return now.Sub(s.progressed)
}
