package tunnel

import (
	"net"
	"sync"
	"sync/atomic"

	"github.com/understudy-mq/understudy/amqp/internal/exact"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/session"
)

// Carrier is the sidecar's connection that carries one Session. Its methods are safe from any goroutine.
type Carrier interface {
	// Opened returns the last node's description of the session.
	Opened() *exact.Opened
	// Ask sends a query, again after each resume, and calls answered once. The answer is nil if the session has ended.
	// answered must not block. If waits is set, the output must not keep the answer from being read.
	Ask(q exact.Query, waits bool, answered func(*exact.Answer)) (cancel func())
	// AwaitStored returns when a node has stored the input so far, and reports false if the session has ended first.
	AwaitStored() bool
	// ExcusesSilence reports whether the application may miss its heartbeats at present.
	ExcusesSilence() bool
	// Revocations returns a number that rises whenever the user may have lost a permission.
	Revocations() uint64
	// RenewCredit tells the node that Application.Stalled has ended.
	RenewCredit()
	// TakesPieces reports whether the cluster takes exact.Piece. Once it has reported true, it always does.
	TakesPieces() bool
	// Expect says how many bytes of a large message are still to come. If waits is set, it waits for their memory.
	Expect(bytes uint64, waits bool)
}

// Memory is the sidecar's budget.
type Memory struct {
	Input, Output *atomic.Int64 // the bytes that are buffered
	// Share returns the bytes that the deliveries of one application may take at present.
	Share func() int
	// Release ends a part of a reservation that Application.Keep has taken over.
	Release func(bytes int64)
}

// Application is the state that the sessions of one application's connection share.
type Application struct {
	Flow session.Flow // for its front end
	// ReadAhead keeps the application's input flowing while the front end's reading goroutine waits for a node.
	ReadAhead func() (stop func())
	// Close sends the application its last frame. Only the front end's reading goroutine calls it.
	Close func(why *session.Error)

	local, remote net.Addr
	memory        Memory
	stalled       atomic.Bool

	mu       sync.Mutex
	changed  sync.Cond
	sessions []*Session // the connection's own is the first
	held     int        // the bytes of the messages that the front end has not handled
	waiting  int        // the bytes of those that wait for the application's windows
	reserved int64      // for the large ones among both
	awaited  int        // the replies for which the front end waits
	over     bool

	unanswered bool // the front end has continued without an answer
}

// NewApplication returns the Application with a socket.
func NewApplication(socket net.Conn, m Memory) *Application {
	a := &Application{local: socket.LocalAddr(), remote: socket.RemoteAddr(), memory: m}
	a.changed.L = &a.mu
	return a
}

// NewSession returns a session without an endpoint, and its Pipe.
func (a *Application) NewSession() (*Session, *Pipe) {
	s := &Session{app: a, done: make(chan struct{})}
	s.readable.L = &a.mu
	return s, &Pipe{s: s}
}

// Stalled reports whether the nodes must get no credit, because too much waits for the application's windows. Leaving
// their output unread instead would also stop the outcomes for which the application may be waiting.
func (a *Application) Stalled() bool { return a.stalled.Load() }

// hold adds to the bytes of the messages in the front end. a.mu is held.
func (a *Application) hold(held, waiting int) {
	if a.over {
		return
	}
	a.held += held
	a.waiting += waiting
	a.memory.Output.Add(int64(held + waiting))
	a.trim()
	if held < 0 {
		a.changed.Broadcast()
	}
}

// Keep takes over the reservation of large deliveries that a Pipe has taken, until the front end has sent them.
func (a *Application) Keep(reserved int64) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.reserved += reserved
	a.trim()
}

// trim releases what is reserved beyond the messages in the front end. a.mu is held.
func (a *Application) trim() {
	if spare := a.reserved - int64(max(a.held+a.waiting, 0)); spare > 0 {
		a.reserved -= spare
		a.memory.Release(spare)
	}
}

// Waits reports whether deliveries wait for the application's windows.
func (a *Application) Waits() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.waiting > 0
}

func (a *Application) isIdle() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.held == 0
}

// End is called when the front end has stopped. It detaches the sessions that are left.
func (a *Application) End() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.hold(-a.held, -a.waiting)
	a.over = true
	for len(a.sessions) > 0 {
		a.sessions[0].detach()
	}
}

// Refresh gives each session's node a new secret of the user.
func (a *Application) Refresh(secret string) error {
	a.mu.Lock()
	sessions := append([]*Session(nil), a.sessions...)
	a.mu.Unlock()
	for i, s := range sessions {
		switch why := s.refresh(secret); {
		case why == nil || i > 0: // a part's endpoint learns of its own failure
		case IsBlameless(why):
			s.GiveUp()
			return nil
		default:
			return why
		}
	}
	return nil
}

// IsBlameless reports whether a connection ends through no fault of its application, whose messages are then still taken.
func IsBlameless(why *session.Error) bool {
	return why.Code == core.CodeConnectionForced && !why.Credential
}

// groupOf returns the Raft group in which one of the sessions has an id, or 0. a.mu is held.
func (a *Application) groupOf(id uint64) uint64 {
	for _, s := range a.sessions {
		if s.attachment.Session == id && id != 0 {
			return s.attachment.Group
		}
	}
	return 0
}
