package state

import (
	"errors"
	"fmt"
	"net"
	"time"

	"github.com/understudy-mq/understudy/amqp/internal/exact"
	"github.com/understudy-mq/understudy/amqp/sidecar/internal/frames"
	"github.com/understudy-mq/understudy/amqp/sidecar/internal/ledger"
	"github.com/understudy-mq/understudy/internal/invariant"
)

// Phase is the state of a session at the cluster.
type Phase uint8

// The phases.
const (
	Opening   Phase = iota // no node has had the session
	Linked                 // a link carries it, which may be silent
	Searching              // it has no link
	Resending              // it was Kept, and a promoted standby needs its input
	Orphaned               // the cluster has lost it, and its publishes wait for a new one
	LockedOut              // it is Orphaned, and waits until its user logs in again, or has a free channel
	Kept                   // it has ended, and its input waits until every standby has it
	Ended                  // its ledger is empty
)

// Application is the state of the application's socket. It only ever rises.
type Application uint8

// The states of an application.
const (
	Listening  Application = iota
	Dismissed              // its last frame is queued; its input is taken until it answers
	Unwritable             // nothing can be written to it, but its socket may still have input
	Gone                   // its socket is closed, or the session is the sidecar's own
)

// Input says whether the application is read.
type Input uint8

// The states of the input.
const (
	Flowing Input = iota
	Full          // a node must first take earlier input, or other sessions free memory
	Held          // other sessions must first repeat their publishes; see results.go
	Closed        // the node gets connection.close after the input so far
)

// Stopped reports whether the application's socket may have input that the sidecar does not read.
func (i Input) Stopped() bool { return i == Full || i == Held }

// ErrClosed says that a session has ended in order.
var ErrClosed = errors.New("the session has ended")

// Session is an exact session, with or without an application and a link.
type Session struct {
	shared  *Shared
	peer    Peer
	without rule // is 0 outside tests

	phase Phase
	app   Application
	input Input

	in      ledger.Ledger
	out     output
	link    link // valid while Linked
	hello   exact.Hello
	at      position // of the last mark
	claim   claim
	uses    uses
	results results
	resent  resent
	ending  ending

	interleaved interleaved

	inputChanged time.Time // when the input last stopped or flowed again
	progressed   time.Time // when a node last read or stored input, or the link was made
	outage       time.Time // since when the application has had no node; zero if it has one
	cancelled    uint64    // the end of the last cancel or channel.close that has had to wait for a node

	// These are valid during Step.
	now     time.Time
	actions Actions
}

// Peer is what an application has negotiated.
type Peer struct {
	Heartbeat    time.Duration
	FrameMax     uint32
	HearsBlocked bool
	// Stalled is nil unless the session is a tunnel. It reports whether the front end wants no deliveries.
	Stalled func() bool
}

// uses is what the application has done so far.
type uses struct {
	consumes bool // it has started a consumer
	autoAcks bool // one of them acknowledges automatically
	gets     bool // it has sent a basic.get
	locks    bool // it has declared an exclusive queue
}

func (u uses) takesJobs() bool { return u.consumes || u.gets }

// New returns the session of an application. id and seed are random.
func New(shared *Shared, id, seed string) *Session {
	s := &Session{shared: shared, in: ledger.New(&shared.Sizes.Sizes, &shared.Input)}
	s.hello = exact.Hello{Session: id, Seed: seed, Version: exact.Version}
	return s
}

// NewOwn returns a session without an application. A rescue recovers, so that one refused publish does not end the
// others. Any other session has no publishes, and its loss is not reported.
func NewOwn(shared *Shared, id, seed string, p Peer, rescue bool) *Session {
	s := New(shared, id, seed)
	s.peer = Peer{Heartbeat: p.Heartbeat}
	s.app = Gone
	s.hello.Anonymous = true
	s.hello.Recovering = rescue
	s.ending.counted = !rescue
	return s
}

// Event is something that has happened to a session. The events are in application.go, node.go, output.go, ending.go,
// results.go, memory.go, interleaved.go and clock.go.
type Event interface{ apply(*Session) }

// Action is a set of things to do.
type Action uint16

// The actions.
const (
	Send         Action = 1 << iota // pass Sending events, and write their frames to the node
	Write                           // write Frames to the application, and pass Written
	WriteNow                        // write the frames of this Marked without waiting, and pass WrittenNow
	Disconnect                      // close the application's socket
	Linger                          // when that happens, let the application have all that was written
	BreakLink                       // close the link, and resume
	Served                          // the application has continued after an outage
	Noticed                         // it has noticed a failover
	Keep                            // find out when every standby has the input, and pass Watched or Resend
	Forgotten                       // a promotion may lose publishes unnoticed, so it must close the vhost's workers
	CloseWorkers                    // pass ResultsLost to the vhost's other sessions
)

// Actions is the result of a step.
type Actions struct {
	Do      Action
	Frames  net.Buffers
	Taken   int    // the bytes of a Received that the session has taken
	Freed   int64  // the reservations of large deliveries that have ended
	Secret  []byte // from the application's connection.update-secret
	Err     error  // ends the link, or the session
	Reports []Report
}

// Report is something to count and to log.
type Report struct {
	Kind   ReportKind
	Count  uint64
	Reason string
}

// ReportKind says what a Report is about.
type ReportKind uint8

// The kinds of report.
const (
	Discarded     ReportKind = iota // Count publishes are given up
	Lost                            // the connection is closed because of a failover
	BadInput                        // it is closed for an error of its application
	Overflow                        // input is dropped that a standby may lack
	AtRisk                          // the sidecar stops, and a standby may lack Count stored publishes
	Unread                          // the application's socket was closed with unread input
	RefusedResend                   // a node has refused a request after a failover
	Continued                       // the session has a new link
)

// Step is the only method that changes a session. It panics if an invariant is broken.
func (s *Session) Step(e Event, now time.Time) Actions {
	s.now = now
	e.apply(s)
	s.review()
	actions := s.actions
	s.actions = Actions{}
	if _, aborts := e.(Abort); aborts { // the caller's answer to such a panic
		return actions
	}
	if problem := s.brokenInvariant(); problem != "" {
		panic(fmt.Sprintf("a session in the state %d/%d/%d has broken an invariant: %s", s.phase, s.app, s.input, problem))
	}
	if invariant.Enabled {
		s.checkCounts()
	}
	return actions
}

// review makes the changes that follow from any event.
func (s *Session) review() {
	s.results.follow(&s.shared.Results, &s.in)
	s.interleaved.review(s)
	s.claim.review(s)
	if (s.input == Full && !s.isFull()) || (s.input == Held && !s.holds()) {
		s.setInput(Flowing)
	}
	if s.phase == Linked && !s.link.closeSent && s.mayClose() {
		s.do(Send)
	}
}

func (s *Session) brokenInvariant() string {
	in := &s.in
	switch {
	case in.First > in.End || in.Replicated > in.Stored || in.Stored > in.End || in.Read > in.End || s.link.sent > in.End:
		return "its offsets are out of order"
	case (s.input == Closed) != (s.ending.closeFrame != nil):
		return "its input ends without a close"
	case s.phase >= Resending && s.app == Listening:
		return "its application still listens after its end"
	case (s.phase >= LockedOut || s.phase == Resending) && s.input != Closed:
		return "it takes input after its end"
	case s.phase == Ended && (in.First != in.End || in.Held() > 0 || s.claim.bytes > 0):
		return "it holds memory after its end"
	}
	return ""
}

// checkCounts asserts what the receipts and the memory budget rest on.
func (s *Session) checkCounts() {
	o, m := &s.out, s.shared
	queued := 0
	for _, b := range o.queued {
		queued += b.bytes
	}
	invariant.Check(o.bytes == queued, "a session has miscounted its output")
	invariant.Check(o.writing || len(o.queued) == 0, "nobody writes the queued output")
	invariant.Check(o.written <= o.taken.received && o.taken.received <= s.at.received, "a receipt covers output that has not arrived")
	invariant.Check(s.phase == Linked || s.link.sent == 0, "input is sent without a link")
	invariant.Check(min(m.Input.Load(), m.Output.Load(), m.claimed.Load()) >= 0, "memory was freed twice")
	invariant.Check(min(m.Parting.Load(), m.consumers.Load(), m.released.Load(), m.Results.unreplicated.Load()) >= 0,
		"a session has left a count twice")
}

func (s *Session) do(a Action) { s.actions.Do |= a }

func (s *Session) report(kind ReportKind, count uint64, reason string) {
	s.actions.Reports = append(s.actions.Reports, Report{kind, count, reason})
}

func (s *Session) overdue(since time.Time, limit time.Duration) bool {
	return !since.IsZero() && s.now.Sub(since) >= limit
}

// queue passes a frame of the sidecar's own to the application.
func (s *Session) queue(frame []byte) {
	if s.app == Listening {
		b := &Batch{end: s.at}
		b.Add(frame, s.shared)
		s.out.add(b, s)
	}
}

// Status is what a caller may know of a session.
type Status struct {
	Phase       Phase
	Application Application
	Input       Input
	Outage      time.Time // since when it has had no node; zero if it has one

	// These are offsets of the input.
	Requested, Stored, Replicated, End uint64

	Opens        bool // an application waits for the end of its handshake
	Resumes      bool // a node has had the session
	Reopened     bool // it is, or has been, Kept
	Unreplicated bool // the ledger has publishes that the cluster, or a standby, may lack
	AtRisk       bool // it has such publishes or declarations, or is a rescue that will get some
	Writing      bool // output waits for the application
	Blocked      bool // the application has had the node's connection.blocked
	Pieces       bool // the cluster takes exact.Piece
	AwaitsMemory bool // a large message must not begin yet
	AwaitsTurn   bool // interleaved messages must not grow yet
}

// Over reports whether nothing is left to do.
func (x Status) Over() bool { return x.Phase == Ended && x.Application == Gone }

// Status returns the session's present state.
func (s *Session) Status() Status {
	in, h := &s.in, &s.hello
	return Status{
		Phase: s.phase, Application: s.app, Input: s.input, Outage: s.outage,
		Requested: in.Requested, Stored: in.Stored, Replicated: in.Replicated, End: in.End,
		Opens: !h.Resumes && !h.Anonymous, Resumes: h.Resumes, Reopened: s.ending.reopened,
		Unreplicated: in.HasUnreplicated(), AtRisk: in.HasUnreplicated() || s.ending.reopened || (h.Anonymous && h.Recovering),
		Writing: s.out.writing, Blocked: s.out.blocked, Pieces: in.Pieces, AwaitsMemory: s.claim.waits(s),
		AwaitsTurn: s.interleaved.waits,
	}
}

// Phase returns that of Status, for the paths of every message.
func (s *Session) Phase() Phase { return s.phase }

// Input returns that of Status, likewise.
func (s *Session) Input() Input { return s.input }

// Peer returns that of Opened.
func (s *Session) Peer() Peer { return s.peer }

// lose reports a failover that the application will notice, and returns the close for it.
func (s *Session) lose(reason string) *frames.Closure {
	if !s.ending.counted {
		s.ending.counted = true
		s.report(Lost, 0, reason)
	}
	s.do(Noticed)
	return frames.Forced("cannot resume: %s", reason)
}
