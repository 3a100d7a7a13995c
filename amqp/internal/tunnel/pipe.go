package tunnel

import (
	"io"
	"net"
	"os"
	"strings"
	"time"

	"github.com/understudy-mq/understudy/amqp/internal/exact"
	"github.com/understudy-mq/understudy/amqp/internal/frontend"
	"github.com/understudy-mq/understudy/amqp/v091/wire"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/session"
)

const (
	// heldBytes is the size of the messages that wait for the socket of a front end, from which it takes no further output.
	heldBytes = 1 << 20
	// pageBytes limits the messages that a browser keeps. It asks for the rest of its page again.
	pageBytes = 1 << 20
)

// Pipe is a Session as the sidecar sees it: the socket of an application. A read returns the session's frames, and a
// write passes whole frames to the front end.
type Pipe struct {
	s *Session

	// These belong to the goroutine that writes.
	waits   bool // a write may wait, because it has no deadline
	x       exact.Event
	events  []session.Event
	current session.Event // has a Record while its body is incomplete
	missing uint64
	pages   map[uint16]int // by channel, the bytes of the messages since a browser's last reply
}

var _ net.Conn = (*Pipe)(nil)

// Read implements net.Conn. It has no timeout.
func (p *Pipe) Read(b []byte) (int, error) {
	s := p.s
	s.app.mu.Lock()
	defer s.app.mu.Unlock()
	for s.flushed == s.taken && !s.detached && !s.broken {
		s.readable.Wait()
	}
	if s.broken || s.flushed == s.taken {
		return 0, io.EOF
	}
	n := copy(b, s.input[s.taken:s.flushed])
	s.take(n)
	return n, nil
}

// Write implements net.Conn. With any deadline, it takes nothing unless it can do so at once.
func (p *Pipe) Write(b []byte) (int, error) {
	if err := p.awaitRoom(); err != nil {
		return 0, err
	}
	var f wire.Frame
	for rest := b; len(rest) > 0; {
		n, err := wire.Parse(rest, bodyBytesMax, &f)
		if n == 0 || err != nil || !p.take(&f) {
			p.s.end(&session.Error{Code: core.CodeInternalError, Text: "sidecar: the node has sent a malformed frame"})
			return 0, io.ErrClosedPipe
		}
		rest = rest[n:]
	}
	p.passEvents()
	return len(b), nil
}

func (p *Pipe) awaitRoom() error {
	s, a := p.s, p.s.app
	a.mu.Lock()
	defer a.mu.Unlock()
	for a.held >= min(heldBytes, a.memory.Share()) && a.awaited == 0 && !s.detached &&
		!s.broken { // an awaited reply is behind the deliveries
		if !p.waits {
			return os.ErrDeadlineExceeded
		}
		a.changed.Wait()
	}
	if s.broken || (s.detached && !s.closing) {
		return io.ErrClosedPipe
	}
	return nil
}

func (p *Pipe) passEvents() {
	if len(p.events) > 0 {
		p.deliver(p.events)
		clear(p.events)
		p.events = p.events[:0]
	}
	if cap(p.events) > 16 && len(p.current.Record) == 0 && p.s.app.isIdle() {
		p.events = nil
	}
}

// take handles a frame, and reports false if that is malformed.
func (p *Pipe) take(f *wire.Frame) bool {
	switch f.Type {
	case wire.FrameHeader:
		return p.continueMessage(nil)
	case wire.FrameBody:
		return p.continueMessage(f.Payload)
	case wire.FrameHeartbeat:
		return true
	}
	id, args, _ := wire.SplitMethod(f.Payload)
	switch id {
	case wire.IDChannelOpenOk:
		p.events = append(p.events, session.Event{Kind: core.EffectReply, Command: entry.KindChannelOpen, Channel: f.Channel})
	case wire.IDChannelCloseOk:
		delete(p.pages, f.Channel)
		p.events = append(p.events, session.Event{Kind: core.EffectReply, Command: entry.KindChannelClose, Channel: f.Channel})
	case exact.KindReply.ID(), exact.KindEvent.ID(), exact.KindDelivery.ID():
		return exact.DecodeArguments(args, &p.x) && p.beginEvent(f.Channel)
	default:
		p.passEvents()
		return p.connectionMethod(id, args)
	}
	return true
}

func (p *Pipe) beginEvent(channel uint16) bool {
	e, x := &p.current, &p.x
	if !eventOf(e, channel, x) {
		return !x.HasMessage
	}
	if x.HasMessage {
		e.Record = beginRecord(&x.Message)
		p.missing = x.BodySize
		x.Message = exact.Message{} // it refers to the sidecar's buffer
		return true
	}
	p.endEvent()
	return true
}

func (p *Pipe) continueMessage(piece []byte) bool {
	if p.current.Record == nil || uint64(len(piece)) > p.missing {
		return false
	}
	p.current.Record = append(p.current.Record, piece...)
	p.missing -= uint64(len(piece))
	if p.missing == 0 {
		p.endEvent()
	}
	return true
}

func (p *Pipe) endEvent() {
	e := &p.current
	e.Size = uint32(len(e.Record))
	keeps := true
	switch {
	case e.Kind == core.EffectBrowsed:
		if p.pages == nil {
			p.pages = map[uint16]int{}
		}
		keeps = p.pages[e.Channel] < pageBytes
		p.pages[e.Channel] += len(e.Record)
	case e.Command == entry.KindBrowse:
		e.Active = p.pages[e.Channel] >= pageBytes
		delete(p.pages, e.Channel)
	}
	if keeps {
		p.events = append(p.events, *e)
	}
	*e = session.Event{}
}

func (p *Pipe) connectionMethod(id wire.ID, args []byte) bool {
	s := p.s
	switch id {
	case wire.IDConnectionBlocked:
		var m wire.ConnectionBlocked
		ok := m.Decode(args) == nil
		p.block(m.Reason)
		return ok
	case wire.IDConnectionUnblocked:
		p.block("")
	case wire.IDConnectionUpdateSecretOk, wire.IDAccessRequestOk:
		p.noteReply()
	case wire.IDConnectionCloseOk:
		s.end(nil)
	case wire.IDConnectionClose:
		var m wire.ConnectionClose
		ok := m.Decode(args) == nil
		s.end(ErrorOf(&m))
		return ok
	}
	return true
}

// deliver passes events to the endpoint.
func (p *Pipe) deliver(events []session.Event) {
	s := p.s
	bytes := 0
	for i := range events {
		if kind := events[i].Kind; kind == core.EffectDelivered || kind == core.EffectBrowsed {
			bytes += len(events[i].Record)
		}
	}
	s.app.mu.Lock()
	e, wanted := s.endpoint, s.endpoint != nil && !s.detached && !s.ended
	if wanted {
		s.app.hold(bytes, 0)
	}
	s.app.mu.Unlock()
	if wanted {
		e.Events(events)
	}
}

// block blocks the application's publishers for a reason, or unblocks them.
func (p *Pipe) block(reason string) {
	s := p.s
	s.app.mu.Lock()
	own := len(s.app.sessions) == 0 || s.app.sessions[0] == s
	s.app.mu.Unlock()
	if own { // a part's node says the same
		s.app.Flow.SetAll(reason)
	}
}

func (p *Pipe) noteReply() {
	s := p.s
	s.app.mu.Lock()
	defer s.app.mu.Unlock()
	s.owed--
	s.app.changed.Broadcast()
}

// ErrorOf returns the reason in a tunnel's close.
func ErrorOf(m *wire.ConnectionClose) *session.Error {
	why := &session.Error{Code: frontend.CodeOf(m.ReplyCode), Text: strings.TrimPrefix(m.ReplyText, wire.ReplyName(m.ReplyCode)+" - ")}
	why.Taken = strings.Contains(why.Text, "taken over")
	if m.ClassID == exact.Class {
		why.Named = m.MethodID&exact.CloseNamed != 0
		why.Credential = m.MethodID&exact.CloseCredential != 0
	}
	return why
}

// Close implements net.Conn.
func (p *Pipe) Close() error {
	s := p.s
	s.app.mu.Lock()
	s.broken = true
	s.take(len(s.input) - s.taken)
	s.readable.Signal()
	s.app.mu.Unlock()
	s.end(&session.Error{Code: core.CodeConnectionForced, Text: "sidecar: the connection was dropped"})
	return nil
}

// LocalAddr implements net.Conn.
func (p *Pipe) LocalAddr() net.Addr { return p.s.app.local }

// RemoteAddr implements net.Conn. It returns the application's address.
func (p *Pipe) RemoteAddr() net.Addr { return p.s.app.remote }

// SetDeadline implements net.Conn, and does nothing.
func (*Pipe) SetDeadline(time.Time) error { return nil }

// SetReadDeadline implements net.Conn, and does nothing.
func (*Pipe) SetReadDeadline(time.Time) error { return nil }

// SetWriteDeadline implements net.Conn.
func (p *Pipe) SetWriteDeadline(t time.Time) error {
	p.waits = t.IsZero()
	return nil
}
