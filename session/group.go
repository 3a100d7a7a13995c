package session

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/internal/crowd"
	"github.com/understudy-mq/understudy/internal/fair"
)

// group is the broker's state for one data group: the node's registration and its sessions.
type group struct {
	id        uint64
	o         *Options
	submitter Submitter
	contents  Contents
	readAhead *atomic.Int64 // points to Broker.readAhead

	mu         sync.Mutex // the apply goroutine takes it; see the lock order in DESIGN.md
	registered bool
	// registration counts registrations, so that a command for one is not sent under the next.
	registration uint64
	reason       string // why the node is not registered
	requests     uint64
	attaching    map[uint64]*attempt
	sessions     map[uint64]*Session
	closing      map[uint64]chan *Error // by session, while Close waits; buffered
	asking       map[uint64]chan Event  // pending requests for a core.EffectTopology, by request number; buffered
	recorder     recorder

	unsynced  []*Session // sessions with events that wait for a sync point
	needsSync bool       // one of them has begun to wait in the current Dispatch

	touched []*Session // sessions with pending events in the current Dispatch
	spare   [][]Event  // slices for the sessions of the next round; an idle session keeps none

	writers  *crowd.Line[string] // wakes the writers of large rounds, by vhost; may be nil
	attaches *fair.Turns         // the windows of attachesInFlight

	paused []*Session // sessions that were paused at or after the last call of checkPaused
}

func (b *Broker) newGroup(id uint64, s Submitter, c Contents) *group {
	return &group{
		id:        id,
		o:         &b.o,
		submitter: s,
		contents:  c,
		readAhead: &b.readAhead,
		reason:    "node is starting",
		attaching: map[uint64]*attempt{},
		sessions:  map[uint64]*Session{},
		closing:   map[uint64]chan *Error{},
		recorder:  recorder{waiting: map[*Session]uint64{}},
		asking:    map[uint64]chan Event{},
		writers:   crowd.New[string](b.o.Lap),
		attaches:  fair.NewTurnsForEach(attachesInFlight),
	}
}

// submitFailed disconnects a session whose commands could not be submitted, unless it has ended.
func (g *group) submitFailed(s *Session, why error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.sessions[s.id] == s {
		s.disconnect(core.CodeConnectionForced, "node cannot accept commands for the vhost: "+why.Error())
	}
}

const insistEvery = 200 * time.Millisecond

// insist submits a command that must not be lost, and retries while the group refuses writes (a
// full disk). It stops when the registration is lost, which ends all of the node's attachments.
func (g *group) insist(registration uint64, command []byte) {
	for g.submitter.Submit(command, 1) != nil {
		time.Sleep(insistEvery)
		g.mu.Lock()
		lost := !g.registered || g.registration != registration
		g.mu.Unlock()
		if lost {
			return
		}
	}
}

// Registered reports that the node may submit commands to the group.
func (b *Broker) Registered(id, _ uint64) {
	if g := b.group(id); g != nil {
		g.mu.Lock()
		g.registered = true
		g.registration++
		g.mu.Unlock()
	}
}

// Unregistered reports that the node has lost its registration. It closes the group's endpoints
// with reason.
func (b *Broker) Unregistered(id uint64, reason string) {
	g := b.group(id)
	if g == nil {
		return
	}
	refusal := &Error{Code: core.CodeConnectionForced, Text: reason}
	g.mu.Lock()
	defer g.mu.Unlock()
	g.registered = false
	g.reason = reason
	for _, s := range g.sessions {
		s.closed(refusal)
	}
	for _, try := range g.attaching {
		try.answer <- refusal
	}
	for _, applied := range g.closing {
		applied <- refusal
	}
	for _, answer := range g.asking {
		answer <- Event{Code: refusal.Code, Text: reason}
	}
	g.unsynced = nil
	clear(g.asking)
	clear(g.closing)
	clear(g.sessions)
	clear(g.attaching)
}
