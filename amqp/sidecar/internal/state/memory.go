package state

import (
	"math/bits"
	"sync/atomic"
	"time"

	"github.com/understudy-mq/understudy/amqp/internal/exact"
	"github.com/understudy-mq/understudy/amqp/sidecar/internal/ledger"
)

// All sessions share one limit of memory. Input needs no reservation: it stops at a window, and a node can store all
// of a window without further input. Only the size of the window depends on the other sessions.

const (
	// The credit of a session lies between these.
	smallCreditBytes = 32 << 10
	fullCreditBytes  = 8 << 20
	// A library that closes discards the automatically acknowledged messages that are under way. With the socket's buffer,
	// this keeps them below the 4 MiB that Linux buffers for a direct connection.
	autoAckCreditBytes = 2 << 20
	// ownLinkBytes is the memory of AMQP 1.0's links that the process has beside its limit.
	ownLinkBytes = 16 << 20
	// StalledAfter is the time without any freed memory after which one wait for a large message's memory ends.
	StalledAfter = 2 * time.Second
)

// Sizes are the limits of one session, in bytes unless their names say otherwise.
type Sizes struct {
	ledger.Sizes
	// These limit the input that the node has not read. The small window applies at the limit of memory, and to a large
	// message without a claim.
	Window, SmallWindow, WindowMethods uint64
	// UnreportedEffects limits the node's output for which the sidecar has sent no receipt.
	UnreportedEffects uint64
	// Buffer limits the input that is not stored, and separately the output that the application has not taken.
	Buffer int
	// Whole limits the incomplete messages while the cluster takes no pieces.
	Whole int
	// Queued is the output for a slow application at which the node is no longer read. Only streams, gets and returns
	// can reach it, because other deliveries need credit.
	Queued int
}

// DefaultSizes leave room for the largest delivery. A node reports smaller progress than SmallWindow only with delay.
var DefaultSizes = Sizes{
	Sizes: ledger.DefaultSizes, Window: 8 << 20, SmallWindow: 128 << 10, WindowMethods: 16384, UnreportedEffects: 24576,
	Buffer: 192 << 20, Whole: exact.WholeBytesMax, Queued: 24 << 20,
}

// Shared is what the sessions of one sidecar have in common.
type Shared struct {
	Sizes Sizes
	Limit int64

	Input, Output atomic.Int64 // the bytes that are buffered
	Results       Results
	Parting       atomic.Int64           // the sessions that still deliver the input of an application that may come back
	Reached       atomic.Pointer[string] // for exact.Receipt; nil while the sidecar cannot tell

	turns turns

	links     atomic.Int64 // the memory of AMQP 1.0's links
	consumers atomic.Int64 // the applications that have started a consumer
	released  atomic.Int64 // the sessions whose input waits without their deliveries
	claimed   atomic.Int64 // the sum of the claims, which share half of the limit
	freed     atomic.Int64 // when a claim has last shrunk, in Unix nanoseconds
}

// Used returns the bytes that all sessions buffer.
func (m *Shared) Used() int64 { return m.Input.Load() + m.Output.Load() }

// Full reports whether that is beyond the limit. Many links leave less of it for the buffers.
func (m *Shared) Full() bool { return m.Used()+max(m.links.Load()-ownLinkBytes, 0) > m.Limit }

// AddLinks changes the memory of AMQP 1.0's links, unless it would outgrow the process. No wait could free that memory.
func (m *Shared) AddLinks(bytes int64) (fits bool) {
	if sum := m.links.Add(bytes); bytes > 0 && sum-ownLinkBytes-m.Limit/2 > m.Limit {
		m.links.Add(-bytes)
		return false
	}
	return true
}

// exhausted reports whether a further quarter is used too. Publishes that would otherwise be discarded may take that.
func (m *Shared) exhausted() bool { return m.Used() > m.Limit+m.Limit/4 }

// Window returns the bytes of input that a session may hold and its node has not read.
func (m *Shared) Window() int {
	if m.Full() {
		return int(m.Sizes.SmallWindow)
	}
	return int(m.Sizes.Window)
}

// Share returns the bytes that a session's deliveries may take. It leaves room for consumers that come later.
func (m *Shared) Share() int {
	return int(max((m.Limit/2-m.Output.Load())/2/max(m.consumers.Load(), 1), smallCreditBytes))
}

// credit returns the deliveries that a consumer's node may send ahead, in bytes. It is a power of two, because each
// change costs the cluster a log entry.
func (m *Shared) credit() uint32 { return 1 << (bits.Len(uint(min(m.Share(), fullCreditBytes))) - 1) }

// claim is a session's part of the memory for large messages. In an outage, some applications can thus hand over a whole
// message, instead of all of them a half. Without a claim a session has the small window, and so never waits for one.
// It waits only while its cluster takes no pieces.
type claim struct {
	bytes  int64
	wanted bool // a large message is incomplete

	announced   uint64 // the rest of a large message that a tunnel's front end has yet to pass on
	announcedAt time.Time
}

func (c *claim) review(s *Session) {
	if c.bytes == 0 && c.announced == 0 && s.in.Held() == 0 {
		c.wanted = false
		return
	}
	m := s.shared
	expected := max(s.in.Expected(), c.announced)
	c.wanted = expected > 0 && s.input != Closed
	want := int64(s.in.End - s.in.Read)
	switch {
	case s.phase >= Orphaned:
		want = 0
	case !c.wanted:
		want = min(want, c.bytes)
	case s.in.Pieces:
		want = min(want+int64(expected), int64(m.Sizes.Window), m.Limit/2)
	default:
		want = min(want+int64(expected)+int64(s.in.Held()), m.Limit/2)
	}
	if want == c.bytes {
		return
	}
	if before := m.claimed.Add(want-c.bytes) - (want - c.bytes); want < c.bytes || before == 0 {
		m.freed.Store(s.now.UnixNano())
	} else if before+want-c.bytes > m.Limit/2 && !c.overdraws(s) {
		m.claimed.Add(c.bytes - want)
		return
	}
	c.bytes = want
}

// overdraws reports whether it is the turn of a waiting session to exceed the memory, because the others make no progress.
func (c *claim) overdraws(s *Session) bool {
	serves := s.phase == Linked && s.outage.IsZero() && !s.out.blocked // otherwise no message could end anyway
	if !c.waits(s) || !serves || !s.obeys(stalledMemoryYields) {
		return false
	}
	freed := s.shared.freed.Load()
	return s.now.UnixNano()-freed >= int64(StalledAfter) && s.shared.freed.CompareAndSwap(freed, s.now.UnixNano())
}

// waits reports whether the session must not continue to hold a large message whole. One with a claim never waits, so
// the claims always end. The others share the half of the memory that cannot be claimed.
func (c *claim) waits(s *Session) bool {
	return c.wanted && c.bytes == 0 && !s.in.Pieces && s.phase < Orphaned && s.shared.Used() > s.shared.Limit/2
}

// isFull reports whether the application's input must wait.
func (s *Session) isFull() bool {
	in, sizes := &s.in, &s.shared.Sizes
	window := uint64(s.shared.Window())
	unread := in.End - in.Read
	if !s.obeys(windowIsForTheLog) {
		unread += uint64(in.Held())
	}
	if s.phase == Orphaned { // the rest of the socket's input joins the rescue
		return unread >= 2*sizes.Window || (unread >= 2*window && s.shared.exhausted())
	}
	if s.claim.wanted {
		window = min(window, sizes.SmallWindow+uint64(s.claim.bytes))
	}
	switch {
	case unread >= window, in.UnreadMethods() >= sizes.WindowMethods, in.End-in.Stored >= uint64(sizes.Buffer):
		return true
	case s.app == Listening && s.at.received-s.out.written >= sizes.UnreportedEffects:
		return true
	}
	return s.claim.waits(s) || (s.interleaved.waits && s.interleaved.gathered == 0) // a front end waits by itself
}

// trim frees the input that no node can need again.
func (s *Session) trim() {
	in, m := &s.in, s.shared
	keep := s.resent.proven(in.Replicated)
	if !s.obeys(keepUntilReplicated) {
		keep = in.Stored
	}
	if !m.Full() { // a rescue needs the first pieces too
		keep = in.StartOf(keep)
	}
	in.DropBefore(keep)
	if m.Full() && in.DropBefore(s.resent.proven(in.Stored)) {
		s.overflow()
	}
}

// overflow records that publishes are no longer kept for a standby.
func (s *Session) overflow() {
	s.shared.Results.dropped.Add(1)
	s.report(Overflow, 0, "")
}

// Announced says that a tunnel's front end has a piece of a large message, of which so many bytes are still to come.
// It waits while Status.AwaitsMemory is set.
type Announced struct{ Bytes uint64 }

func (e Announced) apply(s *Session) {
	s.claim.announced = e.Bytes
	s.claim.announcedAt = s.now
}
