package state

import (
	"errors"
	"net"
	"time"

	"github.com/understudy-mq/understudy/amqp/internal/exact"
	"github.com/understudy-mq/understudy/amqp/sidecar/internal/ledger"
)

// This file has the events of the link to a node.

const (
	// A receipt travels alone after this much output. Otherwise it waits for input, or for the next tick.
	receiptOutput = 1024
	receiptBytes  = 1 << 20
	// writeBytes is the input between two chances for a receipt.
	writeBytes = 1 << 20
	// redoPause delays the new deliveries of a session that has repeated lost ones, so that other workers can take
	// their own messages back first.
	redoPause = time.Second
)

// link is what the present node has got.
type link struct {
	sent       uint64 // the offset of the input up to which writes have begun
	backlog    uint64 // the end of the input when the link was made
	creditFrom time.Time
	receipt    exact.Receipt
	receipted  bool
	closeSent  bool
}

// Greeting asks for the frames with which a node creates or resumes the session. The fields are the newest generation
// that any session has seen.
type Greeting struct {
	VhostID    string
	Generation uint64
}

func (e Greeting) apply(s *Session) {
	h, in := &s.hello, &s.in
	h.Attempt++
	h.Received = s.at.received
	h.Answered = s.at.answered
	h.Stored = in.Stored
	h.VhostID = e.VhostID
	h.NewestGeneration = e.Generation
	h.HasAllInput = in.First == 0
	h.End = in.End
	h.Sent = max(h.Sent, h.Applied, s.link.sent)
	s.results.greet(s)
	h.Gone = s.app != Listening
	h.Unwritten = s.out.dropped || s.out.bytes > 0 || in.HasUnreplicated()
	s.actions.Frames = net.Buffers{in.AppendRequests(exact.Append(nil, h))}
}

// Resumed says that a node has accepted a Greeting. After an error, the caller closes the session there.
type Resumed struct{ *exact.Resumed }

var errInputGone = errors.New("the cluster has lost input that the sidecar no longer had, so confirmed messages may be missing")

func (e Resumed) apply(s *Session) {
	h, in := &s.hello, &s.in
	if s.phase == Ended {
		s.actions.Err = ErrClosed
		return
	}
	if e.From < in.First || e.From > in.End {
		s.results.noteLost(&s.actions)
		s.actions.Err = errInputGone
		return
	}
	promoted := h.Resumes && e.Generation != h.Generation
	if h.Resumes && !e.Recovering && !h.Anonymous && !s.ending.reopened {
		s.report(Continued, 0, "")
	}
	e.continueFrom(s, promoted)
	s.endOutage()
	switch {
	case e.Released:
		s.recoverInput("its deliveries, consumers and exclusive queues were released, because its lease had expired")
	case e.Recovering:
		s.recoverInput("a standby was promoted that had not received all deliveries and replies of this connection")
	case !promoted && !e.Redoes: // otherwise the resent input can still fail
		s.do(Served)
	}
	if in.End > 0 || s.input == Closed {
		s.do(Send)
	}
}

// continueFrom takes over the node's positions.
func (e Resumed) continueFrom(s *Session, promoted bool) {
	h, in := &s.hello, &s.in
	s.phase = Linked
	s.link = link{sent: e.From, backlog: in.End}
	h.Resumes = true
	h.Generation = e.Generation
	h.Group = e.Group
	h.Number = e.Number
	h.Name = e.Name
	if promoted {
		h.Doubtful = h.Sent
		s.results.notePromotion(&s.shared.Results, in, e)
	}
	if (promoted || e.Recovering || h.Recovering) && s.obeys(resentNeedsProof) {
		s.resent.add(e.From, in.End)
	}
	if e.Redoes {
		h.RedoEnd = h.End
		s.link.creditFrom = s.now.Add(redoPause)
	}
	s.ending.promised = max(s.ending.promised, in.Stored)
	in.Read = e.From
	in.Stored = e.From
	in.Replicated = min(in.Replicated, e.From)
	s.at.received = e.Received
	s.out.rewind(e.Received)
	s.progressed = s.now
}

// recoverInput closes the connection once its lost publishes are resent. The application's next publishes then
// follow them.
func (s *Session) recoverInput(reason string) {
	if !s.hello.Recovering && s.app == Listening {
		s.ending.lost = s.lose(reason)
		s.ending.lostFrom = s.in.End
	}
	s.hello.Recovering = true
}

// Marked has a node's frames up to a mark.
type Marked struct {
	exact.Mark
	Earlier *Batch // the frames before Frames, which the session takes over
	Frames  []byte
	Replies []ledger.Reply // among those frames
	Notes   []byte
	Blocked bool   // the last of those frames that say so is connection.blocked
	Pieces  bool   // the node has offered to take them
	Refused uint64 // resent publishes
	Lost    string // why a failover has made a request fail, or ""
}

// ErrImpossibleMark is the result of a Marked that no node can have sent.
var ErrImpossibleMark = errors.New("an impossible mark")

func (e *Marked) apply(s *Session) {
	in := &s.in
	// The ledger drops input by these offsets, so one that is too high would lose publishes that no node has.
	overstates := e.Read > s.link.sent || e.Stored > e.Read || e.Replicated > e.Stored || e.Answered > in.End
	// A count that falls would make the next node repeat deliveries.
	if s.phase != Linked || (overstates && s.obeys(doubtMarks)) || e.Received < s.at.received {
		s.actions.Err = ErrImpossibleMark
		return
	}
	e.takePositions(s)
	for _, r := range e.Replies {
		in.NoteReply(r)
	}
	// The notes must enter the input before the application can acknowledge their deliveries.
	if len(e.Notes) > 0 && s.input != Closed && s.app == Listening {
		in.AddNotes(e.Notes)
	}
	s.trim()
	s.out.pass(s, e.Earlier, e.Frames)
	e.takeRefusals(s)
	if e.Read >= s.link.backlog {
		s.do(Served)
	}
	if why := s.ending.lost; why != nil && e.Read >= s.ending.lostFrom {
		s.dismiss(why.Frame())
	}
}

func (e *Marked) takePositions(s *Session) {
	in := &s.in
	if e.Read > in.Read || e.Stored > in.Stored {
		s.progressed = s.now
	}
	if e.Stored > in.Stored {
		s.out.unblock(s)
	}
	if s.out.blocked && !e.Blocked {
		s.out.unblocked = s.now
	}
	s.out.blocked = e.Blocked
	s.hello.Applied = max(s.hello.Applied, e.Read)
	s.at = position{e.Received, e.Answered}
	in.Read = e.Read
	in.Stored = e.Stored
	in.Replicated = e.Replicated
	if e.Pieces && !in.Pieces {
		in.Pieces = true
		in.EndRead() // cuts the messages that have waited whole
		s.do(Send)
	}
}

func (e *Marked) takeRefusals(s *Session) {
	if e.Refused > 0 {
		s.report(Discarded, e.Refused, "they were resent, and were refused or reached no queue")
	}
	if e.Refused > 0 && s.hello.RedoEnd > 0 {
		s.results.noteLost(&s.actions)
	}
	if e.Lost != "" && s.obeys(refusalCloses) {
		s.report(RefusedResend, 0, e.Lost)
		s.recoverInput(e.Lost)
	}
}

// Sending asks for the frames that are due for the node. There are none once all is sent.
type Sending struct {
	First   bool        // the caller has just got the action Send
	Queries net.Buffers // of a tunnel, which must precede the close
}

func (e *Sending) apply(s *Session) {
	l, in := &s.link, &s.in
	unsent := (l.sent < max(in.Requested, l.backlog) && !s.results.heldBack) || len(e.Queries) > 0
	idle := !unsent && s.input != Closed && s.app == Listening && !s.receiptDue()
	if s.phase != Linked || (idle && !e.First) {
		return
	}
	var all net.Buffers
	if l.sent < in.Requested || !l.receipted { // a request is answered early only after the receipt of earlier replies
		all = appendReceipt(s, all)
	}
	if !s.results.heldBack {
		all, l.sent = in.AppendFrom(all, l.sent, writeBytes)
	}
	all = append(appendReceipt(s, all), e.Queries...)
	if !l.closeSent && l.sent == in.End && s.mayClose() {
		all = append(all, s.ending.closeFrame)
		l.closeSent = true
		s.ending.closeSent = true
	}
	s.actions.Frames = all
}

// appendReceipt appends a receipt if the node's last one is outdated.
func appendReceipt(s *Session, all net.Buffers) net.Buffers {
	l, r := &s.link, s.receipt()
	if l.closeSent || (r == l.receipt && l.receipted) {
		return all
	}
	l.receipt = r
	l.receipted = true
	s.out.unreportedBytes = 0
	return append(all, exact.Append(make([]byte, 0, 48), &l.receipt))
}

// receipt returns the receipt that the node should have.
func (s *Session) receipt() exact.Receipt {
	o := &s.out
	r := exact.Receipt{
		Received: o.taken.received, Answered: o.taken.answered, Closing: s.input == Closed || s.ending.lost != nil,
		Written: o.written, Credit: s.credit(), Deliveries: o.deliveries,
		Final: s.app != Listening && !o.writing, Release: s.ending.released, Clean: s.ending.wantsOk,
	}
	if reached := s.shared.Reached.Load(); reached != nil {
		r.Reached = *reached
	}
	return r
}

// credit returns the bytes of deliveries that the node may send ahead.
func (s *Session) credit() uint32 {
	switch {
	case s.app != Listening || s.input == Closed || s.ending.lost != nil:
		return 0
	case s.link.sent < s.cancelled: // the library of a cancelled consumer would discard its messages
		return 0
	case s.now.Before(s.link.creditFrom):
		return 0
	case s.peer.Stalled != nil && s.peer.Stalled():
		return 0
	case s.uses.autoAcks:
		return min(s.shared.credit(), autoAckCreditBytes)
	case s.uses.consumes:
		return s.shared.credit()
	}
	return smallCreditBytes
}

// receiptDue reports whether deliveries may wait for the next receipt.
func (s *Session) receiptDue() bool {
	limit := receiptBytes
	if credit := int(s.link.receipt.Credit); s.uses.consumes && credit > 0 {
		limit = min(limit, credit/4)
	} else if s.uses.consumes && s.credit() > 0 {
		return true
	}
	unreported := s.out.written - min(s.link.receipt.Written, s.out.written)
	return unreported >= receiptOutput || (unreported > 0 && s.out.unreportedBytes >= limit)
}

// LinkStatus is what a caller may know of the link of a session that is Linked.
type LinkStatus struct {
	CloseSent  bool
	Unread     bool      // the node has not reported all input that it was sent
	Progressed time.Time // when it last reported some
}

// Link returns the state of the link.
func (s *Session) Link() LinkStatus {
	return LinkStatus{s.link.closeSent, s.link.sent > s.in.Read, s.progressed}
}

// Unlinked says that the link has ended. A node that has closed it has said in its last mark how much it has applied.
// The result's Frames precede the answer to that close.
type Unlinked struct{ ByNode bool }

func (e Unlinked) apply(s *Session) {
	if s.phase != Linked {
		return
	}
	if !e.ByNode {
		s.hello.Sent = max(s.hello.Sent, s.link.sent)
	} else if s.uses.autoAcks { // if the session ends, the deliveries without a receipt return to their queues
		s.actions.Frames = appendReceipt(s, nil)
	}
	s.phase = Searching
	s.link = link{}
}

// Interrupted says that the session has had nothing from a node since a time. Its link may still be open.
type Interrupted struct{ Since time.Time }

func (e Interrupted) apply(s *Session) { s.outage = e.Since }

// Hidden reports whether the application can still continue as if nothing had happened.
func (s *Session) Hidden() bool { return s.app == Listening && s.ending.lost == nil }

// Recovered says that a silent link has answered again.
type Recovered struct{}

func (Recovered) apply(s *Session) { s.endOutage() }

func (s *Session) endOutage() {
	s.outage = time.Time{}
	s.out.unblock(s)
}
