package state

import (
	"sync/atomic"

	"github.com/understudy-mq/understudy/amqp/sidecar/internal/ledger"
)

// A worker often publishes its results on a second connection. A promoted standby can refuse those publishes, or get
// them late or never. Repeating the worker's acknowledgements there would then lose both the jobs and their results.

// Results follows the publishes of all sessions that a standby may lack.
type Results struct {
	// Undecided counts the promotions whose repeated publishes are not all stored or refused, and the running CloseWorkers.
	Undecided atomic.Int64

	unreplicated atomic.Int64  // the sessions that have such publishes
	dropped      atomic.Uint64 // how often the sidecar has forgotten some
	repeated     atomic.Uint64 // how often a session has had to repeat some
}

// results is a session's part of Results.
type results struct {
	counted           bool // in Results.unreplicated
	lost              bool // a promoted standby will never have one of its publishes
	dropped, repeated suspectInput
	repeatEnd         uint64 // the end of the publishes that it has last had to repeat
	settled           uint64 // the end of its last settlement
	held              bool   // new input waits until the other sessions have repeated their publishes
	heldBack          bool   // so does the input of the outage; with keepsJobs, it waits for the next hello
	keepsJobs         bool   // no settlement may take effect, because the connection is closed for a missing result
}

// suspectInput says which input of a session is older than the last change of a counter.
type suspectInput struct{ count, end uint64 }

func (x *suspectInput) follow(count, end uint64) {
	if count != x.count {
		*x = suspectInput{count, end + 1}
	}
}

func (r *results) follow(all *Results, in *ledger.Ledger) {
	if has := in.HasUnreplicated(); has && !r.counted {
		all.unreplicated.Add(1)
	} else if !has && r.counted {
		all.unreplicated.Add(-1)
	}
	r.counted = in.HasUnreplicated()
	r.dropped.follow(all.dropped.Load(), in.End)
	r.repeated.follow(all.repeated.Load(), in.End)
}

// greet adds to a hello what a node must know of missing results.
func (r *results) greet(s *Session) {
	h := &s.hello
	h.Incomplete = r.mayMiss(&s.shared.Results, &s.in) || r.keepsJobs
	r.held = r.held || (h.Incomplete && s.uses.takesJobs())
	if r.keepsJobs && r.settled > s.in.Stored { // a node requeues only the jobs that repeated input settles
		h.RedoEnd = h.End
		r.heldBack = false
	}
}

// notePromotion takes over a promoted standby's position.
func (r *results) notePromotion(all *Results, in *ledger.Ledger, e Resumed) {
	if in.Published > e.From {
		all.repeated.Add(1)
		r.repeated.count++
	}
	if e.Redoes {
		r.repeatEnd = in.Published
	}
	// The standby takes the input of the outage for new. It would settle a job just before it refuses that job's result.
	r.heldBack = r.held && !e.Redoes && r.settled > e.From
}

// noteDropped tells them that its unreplicated publishes are given up.
func (r *results) noteDropped(all *Results, a *Actions) {
	all.dropped.Add(1)
	if all.Undecided.Load() > 0 { // workers are waiting for these publishes
		r.noteLost(a)
	}
}

// noteLost records that a promoted standby has refused publishes of the session, or cannot get them.
func (r *results) noteLost(a *Actions) {
	if !r.lost {
		r.lost = true
		a.Do |= CloseWorkers
	}
}

// mayMiss reports whether a promoted standby must not repeat the session's acknowledgements. The cluster itself checks
// the session's own publishes.
func (r *results) mayMiss(all *Results, in *ledger.Ledger) bool {
	others := all.unreplicated.Load() // read first, because a session changes the counters before it leaves
	if r.counted {
		others--
	}
	r.follow(all, in)
	// A job's result may have gone through another connection. If the standby repeated the job's acknowledgement
	// without that result, both would be lost.
	elsewhere := others > 0 || in.Replicated < r.repeated.end
	return in.Replicated < r.dropped.end || (elsewhere && !in.CommitsResults())
}

// holds reports whether new input waits for HoldEnded. Otherwise a worker could acknowledge a job just before the
// promoted standby refuses that job's result.
func (s *Session) holds() bool { return s.results.held && s.input != Closed && s.phase < Orphaned }

// Hold returns the attempt to resume for which the caller owes a HoldEnded, or 0.
func (s *Session) Hold() (attempt uint64) {
	if !s.results.held {
		return 0
	}
	return s.hello.Attempt
}

// Repeats reports whether a promoted standby has yet to get publishes of the session again. behind says that the session
// has not resumed there.
func (s *Session) Repeats(behind bool) bool {
	return s.phase != LockedOut && s.in.Published > s.in.Replicated && (behind || s.in.Stored < s.results.repeatEnd)
}

// HoldEnded lets a worker continue after an attempt to resume. Decided says that Results.Undecided has reached 0.
type HoldEnded struct {
	Attempt uint64
	Decided bool
}

func (e HoldEnded) apply(s *Session) {
	if s.hello.Attempt != e.Attempt {
		return
	}
	if !e.Decided {
		ResultsLost{"a promoted standby has not yet accepted publishes that may be the results of its jobs"}.apply(s)
	}
	r := &s.results
	r.held = false
	switch {
	case !r.heldBack:
	case r.keepsJobs: // only a hello can make a node requeue the jobs
		s.do(BreakLink)
	default:
		r.heldBack = false
		s.do(Send)
	}
}

// ResultsLost closes the connection of a worker. The settlements that it has not passed on leave their jobs in the queues.
type ResultsLost struct{ Reason string }

func (e ResultsLost) apply(s *Session) {
	if !s.uses.takesJobs() {
		return
	}
	s.results.keepsJobs = true
	if s.input != Closed {
		s.dismiss(s.lose(e.Reason).Frame())
	}
}
