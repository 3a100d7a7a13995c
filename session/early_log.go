package session

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/internal/invariant"
	"github.com/understudy-mq/understudy/internal/panics"
)

const (
	// recordDelay is how long the records of early answers wait for a command of their session, with
	// which they share a sync.
	recordDelay = 100 * time.Millisecond
	// recordsKept is the number of a session's waiting records at which its next step goes through the
	// log, and takes them along.
	recordsKept = 1024
	// recordWait is how long AwaitRecords waits after the latest early answer.
	recordWait = time.Second
)

// unlogged has the records of a session's early answers that are not submitted yet.
type unlogged struct {
	request uint64 // identifies the attempt of an early attach; 0 after an ordinary one

	// These belong to the goroutine that calls the command methods.
	attached  chan error // gets the result of an early attach; nil once that is known
	attaching bool       // the AttachEarly is in the session's buffer

	mu      sync.Mutex // held while records are submitted; taken before group.mu
	attach  *entry.AttachEarly
	records []entry.Addressed
	bar     *entry.Bar // the last one among records
}

func (u *unlogged) full() bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	return len(u.records) >= recordsKept
}

// keep adds a step's record. A repeated get or declare only raises a count. u.mu is held.
func (u *unlogged) keep(step earlyStep) {
	if bar, ok := step.cmd.(*entry.Bar); ok && (u.bar == nil || u.bar.Reports != bar.Reports) {
		u.bar = bar
		u.records = append(u.records, bar)
	}
	x := step.record
	if x == nil {
		return
	}
	if n := len(u.records); n > 0 && step.reads {
		if last, ok := u.records[n-1].(*entry.AnsweredEarly); ok && last.Command == x.Command && last.Queue == x.Queue {
			last.Count++
			return
		}
	}
	u.records = append(u.records, x)
}

// appendRecords encodes the attach and the records, and returns their number. u.mu is held.
func (u *unlogged) appendRecords(dst []byte, to entry.Ref) ([]byte, int) {
	n := len(u.records)
	if u.attach != nil {
		dst = entry.Append(dst, u.attach)
		n++
	}
	for _, cmd := range u.records {
		cmd.Address(to.Session, to.Epoch)
		dst = entry.Append(dst, cmd)
	}
	return dst, n
}

func (u *unlogged) forgetRecords() {
	u.attach = nil
	u.records = nil
	u.bar = nil
}

// catchUp must be called before a command is encoded for the log. It encodes the session's earlier
// steps, and makes its id usable.
func (s *Session) catchUp() {
	if s.behind {
		s.encodeEarlier()
	}
}

func (s *Session) encodeEarlier() {
	e, g := s.early, s.group
	s.behind = false
	e.mu.Lock()
	if e.attach != nil {
		e.attaching = true
		g.mu.Lock()
		if g.attaching[e.request] == nil || s.disconnected {
			s.failProvisional()
		}
		g.mu.Unlock()
	} else if e.attached != nil {
		e.mu.Unlock()
		s.awaitSession()
		e.mu.Lock()
	}
	invariant.Check(s.n == 0, "the records of early answers would follow later commands")
	s.buf, s.n = e.appendRecords(s.buf, s.ref(0))
	e.forgetRecords()
	e.mu.Unlock()
	for _, step := range e.askedSteps() {
		s.appendCommand(step.cmd)
	}
	e.forgetAsked()
}

// submitted notes that the session's buffer has left. A provisional id is valid in no later submit.
func (s *Session) submitted() {
	if e := s.early; e != nil && e.attaching {
		e.attaching = false
		s.behind = true
	}
}

// recorder submits the records of a group's sessions that have sent no further command.
type recorder struct {
	// These are guarded by group.mu.
	waiting  map[*Session]uint64 // with the registration under which each has answered
	armed    bool
	answered time.Time // of the latest early answer
	answers  uint64    // counts the early answers
	applied  uint64    // the records of that many answers are known to be applied
}

// scheduleRecords makes sure that a session's records are submitted within recordDelay. g.mu is
// held.
func (g *group) scheduleRecords(s *Session) {
	g.recorder.answered = time.Now()
	g.recorder.answers++
	g.recorder.waiting[s] = g.registration
	g.armRecorder()
}

func (g *group) armRecorder() {
	if g.recorder.armed || len(g.recorder.waiting) == 0 {
		return
	}
	g.recorder.armed = true
	time.AfterFunc(recordDelay, func() {
		defer panics.Recover(g.o.Logger, panics.Task, nil)
		g.submitRecords()
		g.mu.Lock()
		defer g.mu.Unlock()
		g.recorder.armed = false
		g.armRecorder()
	})
}

// submitRecords submits the records of all sessions, and reports whether none had to stay.
func (g *group) submitRecords() (complete bool) {
	g.mu.Lock()
	sessions := slices.Collect(maps.Keys(g.recorder.waiting))
	g.mu.Unlock()
	complete = true
	for _, s := range sessions {
		complete = s.submitRecords() && complete
	}
	return complete
}

// submitRecords returns false if the records stay, because the session's id is on its way or the
// disk is full. It is safe from any goroutine.
func (s *Session) submitRecords() bool {
	e, g := s.early, s.group
	e.mu.Lock()
	defer e.mu.Unlock()
	g.mu.Lock()
	to := s.ref(0)
	registered := g.registered && g.recorder.waiting[s] == g.registration
	awaitsID := e.attach == nil && g.attaching[e.request] != nil
	g.mu.Unlock()
	if commands, n := e.appendRecords(nil, to); registered && n > 0 && (awaitsID || s.submitRelaxed(commands, n, true) != nil) {
		return false
	}
	e.forgetRecords()
	g.mu.Lock()
	defer g.mu.Unlock()
	delete(g.recorder.waiting, s)
	return true
}

// AwaitRecords returns when the state machines show the steps that this node has answered early, so
// that a listing includes them. It waits for at most a second.
func (b *Broker) AwaitRecords(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, recordWait)
	defer cancel()
	for _, g := range *b.groups.Load() {
		g.mu.Lock()
		answers := g.recorder.answers
		due := g.recorder.applied < answers && time.Since(g.recorder.answered) < recordWait
		g.mu.Unlock()
		if due && g.awaitRecords(ctx) {
			g.mu.Lock()
			g.recorder.applied = max(g.recorder.applied, answers)
			g.mu.Unlock()
		}
	}
}

func (g *group) awaitRecords(ctx context.Context) bool {
	done := make(chan bool, 1)
	go func() { // a submit can block for longer than ctx allows
		defer panics.Recover(g.o.Logger, panics.Task, nil)
		for complete := false; !complete; {
			complete = g.submitRecords()
			// A probe without a session changes nothing, and is answered after the earlier commands.
			if _, err := g.request(ctx, 1, func(number uint64) error {
				return g.submitter.Submit(entry.Append(nil, &entry.TopologyProbe{Request: number}), 1)
			}); err != nil {
				break
			}
			if complete {
				done <- true
			}
		}
		close(done)
	}()
	select {
	case applied := <-done:
		return applied
	case <-ctx.Done():
		return false
	}
}
