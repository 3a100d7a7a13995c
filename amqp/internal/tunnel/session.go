package tunnel

import (
	"cmp"
	"errors"
	"slices"
	"sync"

	"github.com/understudy-mq/understudy/amqp/endpoint"
	"github.com/understudy-mq/understudy/amqp/internal/exact"
	"github.com/understudy-mq/understudy/amqp/internal/frontend"
	"github.com/understudy-mq/understudy/amqp/v091/wire"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/internal/invariant"
	"github.com/understudy-mq/understudy/session"
)

const (
	// unreadBytes is the input that the sidecar has not read, from which Flush waits.
	unreadBytes = 256 << 10
	// keptBytes is the largest buffer that a session keeps while it has no input.
	keptBytes = 4 << 10
)

// Session is a front end's session at a node.
type Session struct {
	app     *Application
	carrier Carrier
	grant   session.Grant
	done    chan struct{} // closed when the output is complete
	lookups

	presettled bool // of the next publish; belongs to the front end's reading goroutine

	// app.mu guards the rest.
	readable       sync.Cond
	input          []byte // frames
	taken, flushed int    // lengths within input: the sidecar has read so many, and may read so many

	pieces     pieces
	readers    map[uint16]*reader // by the front end's channel
	attachment exact.Opened       // as of the last call of Attachment

	endpoint  session.Endpoint
	owed      int  // replies on channel 0
	refreshes bool // a refusal of the connection answers Refresh
	closing   bool // the input has a close
	detached  bool // the input is complete
	broken    bool // the sidecar has closed the pipe
	ended     bool // the output is complete
	why       *session.Error
}

var (
	_ endpoint.Session = (*Session)(nil)
	_ frontend.Remote  = (*Session)(nil)
)

// Attach gives an open session its carrier and its endpoint. Closed may be called from any goroutine.
func (s *Session) Attach(c Carrier, e session.Endpoint) error {
	o := c.Opened()
	s.carrier = c
	s.grant = session.Grant{
		Named: o.Named, State: core.SessionState(o.State), Expiry: o.Expiry, KeepInFlight: o.KeepInFlight, Address: o.Address,
		InFlight: int(o.InFlight), Released: int(o.Released),
	}
	s.app.mu.Lock()
	defer s.app.mu.Unlock()
	if s.ended {
		s.detach()
		return s.why
	}
	s.endpoint = e
	s.app.sessions = append(s.app.sessions, s)
	return nil
}

// Grant implements endpoint.Session.
func (s *Session) Grant() session.Grant { return s.grant }

// Group implements endpoint.Session.
func (s *Session) Group() uint64 { return s.carrier.Opened().Group }

// Expect does nothing, because the events have whole messages.
func (*Session) Expect([]session.Event) {}

// Attachment implements endpoint.Session.
func (s *Session) Attachment() entry.Ref {
	o := s.carrier.Opened()
	s.app.mu.Lock()
	defer s.app.mu.Unlock()
	s.attachment = exact.Opened{Group: o.Group, Session: o.Session}
	return entry.Ref{Session: o.Session}
}

// add appends frames to the input, unless that is complete. app.mu is held.
func (s *Session) add(frames func(dst []byte) []byte) {
	if !s.closing && !s.detached && !s.broken {
		s.input = frames(s.input)
	}
}

// take frees input that the sidecar has read. app.mu is held.
func (s *Session) take(n int) {
	if s.flushed-s.taken >= unreadBytes || s.broken {
		s.app.changed.Broadcast()
	}
	s.taken += n
	s.flushed = max(s.flushed, s.taken)
	invariant.Check(s.flushed <= len(s.input), "the sidecar has read beyond a tunnel's input")
	if s.taken < len(s.input)-s.taken {
		return
	}
	busy := s.taken > cap(s.input)/8
	s.input = s.input[:copy(s.input, s.input[s.taken:])]
	s.flushed -= s.taken
	s.taken = 0
	if len(s.input) == 0 && cap(s.input) > keptBytes && (!busy || cap(s.input) > 4*unreadBytes) {
		s.input = nil
	}
}

// Do implements endpoint.Session.
func (s *Session) Do(cmd entry.Addressed) {
	s.app.mu.Lock()
	defer s.app.mu.Unlock()
	if x, closes := cmd.(*entry.ChannelClose); closes {
		s.pieces.take(x.Channel, s.app.memory)
	}
	if !s.app.unanswered { // a command that rests on a missing answer could replace a subscription
		s.add(func(dst []byte) []byte { return appendCommand(dst, cmd, s.app.groupOf) })
	}
}

// Settle implements endpoint.Session.
func (s *Session) Settle(channel uint16, outcome entry.Outcome, multiple bool, first, last uint64) {
	x := exact.Settle{Outcome: uint8(slices.Index(outcomes, outcome)), Multiple: multiple, First: first, Last: last}
	s.app.mu.Lock()
	defer s.app.mu.Unlock()
	s.add(func(dst []byte) []byte { return exact.AppendOn(dst, channel, &x) })
}

// Progress implements endpoint.Session.
func (s *Session) Progress(channel uint16, _ string, offset uint64) {
	sendProgress(s, channel, &exact.Command{Of: exact.KindProgress, Number: offset})
}

// Note implements endpoint.Session. A link has only counts to add.
func (s *Session) Note(x *entry.ReaderNote) {
	var c exact.Coder
	codeCounts(&c, x)
	sendProgress(s, x.Channel, &exact.Command{Of: exact.KindProgress, Name: string(c.Buf)})
}

func codeCounts(c *exact.Coder, x *entry.ReaderNote) {
	exact.Small(c, &x.Delivered)
	exact.Small(c, &x.DeliveredNoAck)
	exact.Small(c, &x.Settled)
}

func sendProgress(s *Session, channel uint16, x *exact.Command) {
	s.app.mu.Lock()
	defer s.app.mu.Unlock()
	s.add(func(dst []byte) []byte { return exact.AppendOn(dst, channel, x) })
	s.flush()
}

// Presettled implements endpoint.Session.
func (s *Session) Presettled() { s.presettled = true }

// Publish implements endpoint.Session.
func (s *Session) Publish(channel uint16, mandatory, inPieces bool, rec *message.Record) {
	s.publish(channel, mandatory, inPieces, rec, exact.Duplicates{})
}

// PublishKnown implements endpoint.Session.
func (s *Session) PublishKnown(channel uint16, inPieces bool, rec *message.Record, id []byte, first bool) {
	s.publish(channel, true, inPieces, rec, exact.Duplicates{ID: id, First: first})
}

func (s *Session) publish(channel uint16, mandatory, inPieces bool, rec *message.Record, duplicates exact.Duplicates) {
	var scratch [64]byte
	rest := exact.Coder{Buf: scratch[:0]}
	duplicates.Presettled, s.presettled = s.presettled, false
	duplicates.Code(&rest)
	s.app.mu.Lock()
	defer s.app.mu.Unlock()
	var pieces [][]byte
	if inPieces { // a small message can pass another link's large one in a transaction
		pieces = s.pieces.take(channel, s.app.memory)
	}
	s.add(func(dst []byte) []byte {
		dst = wire.AppendMethod(dst, channel, &wire.BasicPublish{Exchange: rec.Exchange, RoutingKey: rec.RoutingKey, Mandatory: mandatory})
		dst = wire.AppendHeader(dst, channel, exact.Class, uint64(len(rec.Sections))+rec.BodySize, rest.Buf)
		if inPieces && pieces == nil {
			return exact.AppendOn(dst, channel, &exact.Piece{Sections: rec.Sections, Data: rec.Body})
		}
		sections := rec.Sections
		dst = slices.Grow(dst, len(sections)+int(rec.BodySize)+(len(pieces)+1)*wire.FrameOverhead)
		for _, piece := range pieces {
			dst = appendBody(dst, channel, sections, piece)
			sections = nil
		}
		if len(sections)+len(rec.Body) > 0 {
			dst = appendBody(dst, channel, sections, rec.Body)
		}
		return dst
	})
}

func appendBody(dst []byte, channel uint16, sections, piece []byte) []byte {
	return wire.End(append(append(wire.Begin(dst, wire.FrameBody, channel), sections...), piece...), len(dst))
}

// flush lets the sidecar read the input so far. app.mu is held.
func (s *Session) flush() {
	if s.flushed < len(s.input) {
		s.flushed = len(s.input)
		s.readable.Signal()
	}
}

// Flush implements endpoint.Session. It returns no error, because the endpoint learns of the session's end by itself.
func (s *Session) Flush() error {
	s.endBurst()
	s.app.mu.Lock()
	defer s.app.mu.Unlock()
	s.flush()
	for s.flushed-s.taken >= unreadBytes && !s.broken {
		s.app.changed.Wait()
	}
	return nil
}

// FlushLater implements endpoint.Session. The node decides which commands can wait.
func (s *Session) FlushLater() error { return s.Flush() }

// Written implements endpoint.Session, and does nothing. The sidecar's receipts limit the deliveries.
func (*Session) Written(uint16, uint64) error { return nil }

// Content implements endpoint.Session. Every event has its whole message.
func (*Session) Content(e *session.Event) (record []byte, parts [][]byte, err error) {
	if e.Record == nil {
		return nil, nil, errors.New("the sidecar does not have the message")
	}
	return e.Record, nil, nil
}

// Sent implements frontend.Remote.
func (s *Session) Sent(handled, waiting int) (stalled bool) {
	a := s.app
	stalled = waiting >= a.memory.Share()
	var resumed []*Session
	a.mu.Lock()
	a.hold(-handled, waiting-a.waiting)
	if a.stalled.Swap(stalled) && !stalled {
		resumed = slices.Clone(a.sessions)
	}
	a.mu.Unlock()
	for _, other := range resumed {
		other.carrier.RenewCredit()
	}
	return stalled
}

// ExcusesSilence implements frontend.Remote.
func (s *Session) ExcusesSilence() bool { return s.carrier.ExcusesSilence() }

// await flushes, and waits until done or until the output is complete. app.mu is held.
func (s *Session) await(done func() bool) {
	s.flush()
	s.app.awaited++
	s.app.changed.Broadcast()
	for !done() && !s.ended {
		s.app.changed.Wait()
	}
	s.app.awaited--
}

// request sends a method on channel 0, and reports whether it was answered. app.mu is held.
func (s *Session) request(m wire.Method) bool {
	if s.closing || s.detached {
		return false
	}
	s.add(func(dst []byte) []byte { return wire.AppendMethod(dst, 0, m) })
	s.owed++
	s.await(func() bool { return s.owed == 0 })
	return s.owed == 0
}

func (s *Session) refresh(secret string) *session.Error {
	defer s.app.ReadAhead()()
	s.forget()
	s.app.mu.Lock()
	defer s.app.mu.Unlock()
	s.refreshes = s.app.sessions[0] == s
	defer func() { s.refreshes = false }()
	if s.request(&wire.ConnectionUpdateSecret{NewSecret: []byte(secret)}) {
		return nil
	}
	return cmp.Or(s.why, errClosed)
}

var errClosed = &session.Error{Code: core.CodeConnectionForced, Text: "the connection is closed"}

// Done returns a channel that is closed when the output is complete.
func (s *Session) Done() <-chan struct{} { return s.done }

// GiveUp closes the connection of a front end that has waited for a node until this session ended. The front end then
// continues without the answer, so that the messages behind its request are still delivered or counted.
func (s *Session) GiveUp() {
	s.app.mu.Lock()
	s.app.unanswered = true
	why := cmp.Or(s.why, errClosed)
	s.app.mu.Unlock()
	s.app.Close(why)
}

// AwaitApplied returns when a node has stored the commands so far, and reports false if the session has ended first.
func (s *Session) AwaitApplied() bool {
	defer s.app.ReadAhead()()
	s.app.mu.Lock()
	answered := s.request(&wire.AccessRequest{}) // its reply makes the node report its progress at once
	s.app.mu.Unlock()
	return answered && s.carrier.AwaitStored()
}

// end records that the output is complete. why is nil after the reply to a close.
func (s *Session) end(why *session.Error) {
	s.app.mu.Lock()
	first := !s.ended
	tells := first && why != nil && s.endpoint != nil && !s.closing && !s.detached && !(s.refreshes && why.Code == core.CodeNotAllowed)
	if first {
		s.ended = true
		s.why = why
		defer close(s.done) // the endpoint learns the reason first
	}
	if s.closing {
		s.detach()
	}
	s.app.changed.Broadcast()
	s.app.mu.Unlock()
	if tells {
		s.endpoint.Closed(why)
	}
}

// Answered implements endpoint.Session, and does nothing.
func (*Session) Answered() {}

// End implements endpoint.Session.
func (s *Session) End() {
	s.app.mu.Lock()
	defer s.app.mu.Unlock()
	s.beginClose()
}

// beginClose ends the input with a close. The pipe stays open for the reply. app.mu is held.
func (s *Session) beginClose() {
	if s.ended {
		s.detach()
		return
	}
	s.add(func(dst []byte) []byte {
		return wire.AppendMethod(dst, 0, &wire.ConnectionClose{ReplyCode: wire.ReplyReplySuccess})
	})
	s.closing = true
	s.flush()
	s.leave()
}

// Close is End, but returns nil only once a node has stored all commands.
func (s *Session) Close() error {
	s.app.mu.Lock()
	defer s.app.mu.Unlock()
	s.beginClose()
	s.await(func() bool { return false })
	if s.why != nil {
		return s.why
	}
	return nil
}

// Detach implements endpoint.Session.
func (s *Session) Detach() {
	s.app.mu.Lock()
	defer s.app.mu.Unlock()
	if !s.closing {
		s.detach()
	}
}

// detach ends the input. app.mu is held.
func (s *Session) detach() {
	s.flush()
	s.detached = true
	s.readable.Signal()
	s.leave()
}

// leave removes a session from its application. app.mu is held.
func (s *Session) leave() {
	for channel := range s.pieces.held {
		s.pieces.take(channel, s.app.memory)
	}
	s.app.sessions = slices.DeleteFunc(s.app.sessions, func(other *Session) bool { return other == s })
	s.app.changed.Broadcast()
}
