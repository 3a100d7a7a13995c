package relocate

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/drain"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/internal/task"
)

const (
	// drainPerCheck is the time after which a drain checks whether its move was cancelled.
	drainPerCheck = time.Second
	// releaseTime lets every node hear from the standby, and release the confirms that it holds.
	releaseTime = 200 * time.Millisecond
	// stallTime is how long clients wait for a move that makes no progress. The vhost then serves
	// in its old group again, and after stallsMax such pauses the move fails.
	stallTime = 10 * time.Second
	stallsMax = 3
	// keepTime is the minimum time for which a moved vhost's old copy is kept. It exceeds the time for
	// which a group of the memory class may leave the new copy unsynced.
	keepTime   = 2 * time.Second
	retryPause = 250 * time.Millisecond
	pollPause  = 5 * time.Millisecond
)

var (
	errLost     = errors.New("a group has lost a part of the move, as after a failover")
	errDeposed  = errors.New("another node drives the move")
	errLeftover = errors.New("waiting until an earlier attempt is undone")
)

// move is one node's work on a vhost's move. All progress is in the groups.
type move struct {
	*Service
	vhost
	advanced     atomic.Pointer[time.Time] // when the move last made progress
	blockedSince time.Time                 // when an alarm began to hold up the copy, or zero
}

func (m *move) noteProgress() { m.advanced.Store(new(time.Now())) }

func (m *move) stalled() bool { return time.Since(*m.advanced.Load()) > stallTime }

// drive takes the steps of a move until it has ended, or this node no longer leads.
func (s *Service) drive(ctx context.Context, id string) {
	m := &move{Service: s}
	for m.noteProgress(); s.drives() && ctx.Err() == nil; {
		var err error
		if m.vhost, err = s.load(ctx, id); err != nil || !m.Relocation.Moving {
			return
		}
		if err := m.takeStep(ctx); err != nil {
			m.handle(ctx, err)
		}
	}
}

func (m *move) takeStep(ctx context.Context) (err error) {
	var next string
	switch m.Step {
	case api.VhostMoveCopying:
		next, err = api.VhostMovePausing, m.prepare(ctx)
	case api.VhostMovePausing:
		next, err = api.VhostMoveSwitching, m.transfer(ctx)
	case api.VhostMoveSwitching:
		next, err = api.VhostMoveCleaning, m.switchCopies(ctx)
	case api.VhostMoveCleaning:
		next, err = api.VhostMoveDone, m.releaseOrigin(ctx)
	default:
		if next, err = api.VhostMoveCancelled, m.tidy(ctx, m.ID, []uint64{m.From}); m.Failure != "" {
			next = api.VhostMoveFailed
		}
	}
	if err == nil {
		m.noteProgress()
		err = m.save(ctx, &m.vhost, func(r *record) { r.Step = next })
	}
	if err == nil {
		m.log.Info("the move of a vhost has reached its next step", "vhost", m.Name, "step", next, "from", m.From, "to", m.To)
	}
	return err
}

// handle logs that a step of a vhost's move has failed, and updates the move's stored record
// accordingly.
func (m *move) handle(ctx context.Context, err error) {
	if m.proceed(ctx) != nil {
		return
	}
	stalled := m.Step == api.VhostMovePausing && m.stalled()
	if err.Error() != m.Waiting || stalled {
		m.log.Warn("the move of a vhost is interrupted", "vhost", m.Name, "step", m.Step, "reason", err)
	}
	_ = m.save(ctx, &m.vhost, func(r *record) { // if this fails, the repeated step reports its error again
		if stalled {
			r.Stalls++
		}
		switch {
		case errors.As(err, new(obstacle)) || (stalled && r.Stalls >= stallsMax):
			r.Step, r.Failure = api.VhostMoveCancelling, err.Error()
		case errors.Is(err, errLost) || stalled:
			r.renew(m.set.Now(groups.System))
		default:
			r.Waiting = err.Error()
		}
	})
	if m.Waiting != "" {
		task.Sleep(ctx, retryPause)
	}
}

// proceed returns an error if this node should stop working on the current step of a vhost's move.
func (m *move) proceed(ctx context.Context) error {
	if !m.drives() {
		return errDeposed
	}
	return errors.Join(ctx.Err(), m.unchanged(&m.vhost))
}

// checkLineage returns errLost if the log locations that identify the message bodies copied so far
// may now hold other data. Another cluster has another log, and a group that loses entries has a
// new term.
func (m *move) checkLineage(ctx context.Context) error {
	if err := m.catchUp(ctx, m.From); err != nil {
		return err
	}
	lineage := m.o.ClusterID()
	if m.o.MayLoseEntries(m.From) {
		lineage += fmt.Sprint("/", m.set.Status(m.From).Term)
	}
	if m.Lineage != "" && m.Lineage != lineage {
		return errLost
	}
	if m.Lineage != "" {
		return nil
	}
	return m.save(ctx, &m.vhost, func(r *record) { r.Lineage = lineage })
}

// prepare creates the vhost in its new groups, and copies the message bodies while the old group
// still serves clients.
func (m *move) prepare(ctx context.Context) error {
	if err := m.checkLineage(ctx); err != nil {
		return err
	}
	if err := m.tidy(ctx, m.ID, append([]uint64{m.From}, m.To...)); err != nil {
		return err
	}
	create := &entry.CopyStep{CopyKey: m.target(), Move: m.Number, Phase: entry.CopyArriving, Name: m.Name, Fragments: m.fragments()}
	err := m.inEach(m.To, func(group uint64) error {
		return m.change(ctx, group, m.target(), create, func(x core.CopyInfo) bool { return x.Phase != entry.CopyDiscarded })
	})
	if err != nil {
		return err
	}
	if err := m.stageBacklog(ctx); err != nil {
		return err
	}
	if err := m.findObstacle(ctx, &m.vhost); err != nil {
		return err
	}
	return m.awaitStandby(ctx, m.From, m.origin(), m.To) // otherwise the standby's catching up would prolong the pause
}

// transfer pauses the vhost in its old group, and copies the remaining data to the new groups.
func (m *move) transfer(ctx context.Context) error {
	if err := m.checkLineage(ctx); err != nil {
		return err
	}
	if err := m.pauseOrigin(ctx); err != nil {
		return err
	}
	if err := m.inEach(m.To, func(group uint64) error { return m.sendState(ctx, group) }); err != nil {
		return err
	}
	if err := m.awaitGates(ctx); err != nil {
		return err
	}
	return m.checkLineage(ctx)
}

// pauseOrigin disconnects the clients, once they have settled their deliveries and received their
// confirms. Otherwise they would repeat messages.
func (m *move) pauseOrigin(ctx context.Context) error {
	if err := m.stepOrigin(ctx, entry.CopyDraining); err != nil {
		return err
	}
	if err := m.closeOrigin(ctx); err != nil {
		return err
	}
	if err := m.awaitStandby(ctx, m.From, m.origin(), []uint64{m.From}); !task.Sleep(ctx, releaseTime) || err != nil {
		return errors.Join(err, ctx.Err())
	}
	if err := m.stepOrigin(ctx, entry.CopyPaused); err != nil {
		return err
	}
	m.awaitOrigin(ctx, requestTimeout, func(x core.CopyInfo) bool { return x.Still })
	return nil
}

// closeOrigin drains the vhost's clients, and then makes its old group ignore their commands.
func (m *move) closeOrigin(ctx context.Context) error {
	if x, err := m.find(ctx, m.From, m.origin()); err != nil || x.Phase > entry.CopyDraining {
		return err
	}
	until := time.Now().Add(m.o.Drain.JobTime())
	op := drain.Operation{ID: fmt.Sprint(m.ID, "/", m.Number), Vhost: m.Name, Reason: core.MovingReason(m.Name)}
	defer m.o.Drain.End(ctx, op.ID)
	for drained := false; !drained; m.noteProgress() {
		if err := m.proceed(ctx); err != nil {
			return err
		}
		limited, cancel := context.WithTimeout(ctx, drainPerCheck)
		drained = m.o.Drain.Run(limited, op, until) == nil
		cancel()
	}
	return m.stepOrigin(ctx, entry.CopyClosing)
}

// stepOrigin returns once the vhost's copy in its old group has reached or passed the given phase
// of the move.
func (m *move) stepOrigin(ctx context.Context, phase entry.CopyPhase) error {
	step := &entry.CopyStep{CopyKey: m.origin(), Move: m.Number, Phase: phase}
	return m.change(ctx, m.From, m.origin(), step, func(x core.CopyInfo) bool {
		return x.Phase == entry.CopyDiscarded || (x.Move == m.Number && x.Phase >= phase)
	})
}

// awaitOrigin waits for a limited time until the vhost's copy in its old group meets a condition.
func (m *move) awaitOrigin(ctx context.Context, limit time.Duration, meets func(core.CopyInfo) bool) {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	_ = m.set.Await(ctx, m.From, func() bool {
		x, err := m.find(ctx, m.From, m.origin())
		return err == nil && meets(x)
	})
}

// switchCopies lets the vhost's new groups serve its clients.
func (m *move) switchCopies(ctx context.Context) error {
	if err := m.inEach(m.To, func(group uint64) error { return m.checkArrival(ctx, group) }); err != nil {
		return err
	}
	if err := m.awaitStandby(ctx, m.To[0], m.target(), m.To); err != nil {
		return err
	}
	// Clients need not wait until the old copy is retired, unless its group also gets one of the new
	// fragments.
	retire := &entry.CopyStep{CopyKey: m.origin(), Move: m.Number, Phase: entry.CopyRetired}
	if !slices.Contains(m.To, m.From) {
		_ = m.set.Propose(m.From, entry.Append(nil, retire)) // releaseOrigin repeats it
	} else if err := m.stepOrigin(ctx, entry.CopyRetired); err != nil {
		return err
	}
	serve := &entry.CopyStep{CopyKey: m.target(), Move: m.Number, Phase: entry.CopyServing}
	return m.inEach(m.To, func(group uint64) error {
		return m.change(ctx, group, m.target(), serve, func(x core.CopyInfo) bool { return x.Phase == entry.CopyServing })
	})
}

// checkArrival returns errLost unless a group has its complete copy of the moved vhost. A standby
// or a backup may end after the move's commit, and before the last part of that copy's state.
func (m *move) checkArrival(ctx context.Context, group uint64) error {
	if err := m.catchUp(ctx, group); err != nil {
		return err
	}
	x, err := m.find(ctx, group, m.target())
	if err != nil || complete(x) {
		return err
	}
	if origin, err := m.find(ctx, m.From, m.origin()); err != nil || !complete(origin) {
		return errors.Join(err, fmt.Errorf("neither group %d nor group %d shows a complete copy", group, m.From))
	}
	return errLost
}

func complete(x core.CopyInfo) bool {
	return x.Phase != entry.CopyArriving && x.Phase != entry.CopyDiscarded
}

// releaseOrigin waits until no standby or backup needs the vhost's copy in its old group.
func (m *move) releaseOrigin(ctx context.Context) error {
	if err := m.switchCopies(ctx); err != nil { // repeated, because a promoted standby may have missed the switch
		return err
	}
	if err := m.stepOrigin(ctx, entry.CopyRetired); err != nil {
		return err
	}
	if err := m.awaitReaders(ctx); err != nil {
		return err
	}
	if !task.Sleep(ctx, keepTime) {
		return ctx.Err()
	}
	// Once the record says that the move is done, the background cleanup discards the vhost's old
	// copy.
	return m.inEach(m.To, func(group uint64) error { return m.checkArrival(ctx, group) })
}
