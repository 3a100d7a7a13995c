package link

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/internal/invariant"
	"github.com/understudy-mq/understudy/internal/task"
	"github.com/understudy-mq/understudy/link/source"
	"github.com/understudy-mq/understudy/link/wire"
)

// State is the state of one group's replication from the primary.
type State string

// The states of a group's replication from the primary.
const (
	Idle      State = "idle"      // this node does not read, or the cluster is not a standby
	Seeding   State = "seeding"   // downloading a snapshot
	Following State = "following" // reading and replaying
	Waiting   State = "waiting"   // after a transient error
	Halted    State = "halted"    // after a permanent error; retried every haltedPause
)

const (
	readBytes   = 8 << 20
	waitMillis  = 1000 // how long the primary may hold a read open while it has no new entry
	backOffMin  = 100 * time.Millisecond
	backOffMax  = 5 * time.Second
	haltedPause = 10 * time.Second
	idlePause   = 50 * time.Millisecond // between checks of whether this node should read
	handOver    = 4 * idlePause
	// stallTimeout is how long forwarded entries may remain unapplied before they are read again.
	// The leader, or the message to it, may have been lost.
	stallTimeout = time.Second
	// silentBefore is how long a standby's group may be behind the primary before a node other than
	// its leader also fetches the primary's entries.
	silentBefore = 500 * time.Millisecond
	// helpLasts is how long a standby's node that is not the leader keeps fetching the primary's
	// entries after catching up, if it has had to stand in for the leader twice within that time.
	// Otherwise each synchronous confirm would be delayed by silentBefore.
	helpLasts = 10 * time.Second
	// nearerPause separates two attempts to switch from a node of the primary that only relays a
	// group's log to one that stores it. The latter may be slow, so that the relaying node is the
	// better choice again.
	nearerPause = 10 * time.Second
)

// Replica is this node's replica of a Raft group of the standby.
type Replica interface {
	Standing() Standing
	// Replay forwards the primary's entries to the group's leader. They follow the group's applied
	// position, or the entries of the previous call. Delivery is not guaranteed: lost entries are read
	// again. The error is a *Postponed if an entry has to wait for other groups.
	Replay(entries []entry.Replay) error
	// Wait returns once the group has applied the primary's entry at index, or ctx ends.
	Wait(ctx context.Context, index uint64)
}

// follower reads one group's log from the primary, and passes it to the standby's group.
type follower struct {
	group   uint64
	replica Replica
	shared  *shared
	logger  *slog.Logger

	at     int           // index of the address that is read from
	round  []wire.Status // the status from each address in this round; 0 for none
	tries  int           // addresses tried in this round
	pauses *task.Backoff
	led    time.Time // when this node was last seen leading the group
	neared time.Time // when a relay was last left for a node with a replica

	refusals refusals // changes only between two reads

	position  uint64    // the group's replay position at the last check
	moved     time.Time // when the position was last seen to advance
	helping   bool      // this node reads from the primary because the leader makes no progress
	helped    time.Time // when helping was last true
	helpUntil time.Time // helping continues until this time; see helpLasts

	mu       sync.Mutex // guards the fields below
	state    State
	err      string
	source   string
	mismatch uint64 // number of mismatches found
}

// halt wraps a permanent error.
type halt struct{ error }

var (
	errStalled = errors.New("entries forwarded to the group's leader were not applied: it is unreachable or behind")
)

// run replicates until ctx ends.
func (f *follower) run(ctx context.Context) {
	for ctx.Err() == nil {
		now := f.replica.Standing()
		if now.Role != Standby || now.Remote || !f.toRead(now) {
			f.show(Idle, "")
			task.Sleep(ctx, idlePause)
			continue
		}
		f.try(ctx, now)
	}
}

// toRead reports whether this node should fetch the group's entries from the primary: it is the
// leader, or the group has been behind for silentBefore and no other node advances it.
func (f *follower) toRead(now Standing) bool {
	if at := now.Position.Index; at != f.position {
		f.position = at
		f.moved = time.Now()
	}
	behind := f.shared.view.behindFor(f.group, f.position) >= silentBefore
	if behind && !f.helping && time.Since(f.moved) >= silentBefore {
		f.helping = true
		if time.Since(f.helped) < helpLasts {
			f.helpUntil = time.Now().Add(helpLasts)
		}
	}
	f.helping = f.helping && (behind || time.Now().Before(f.helpUntil))
	if f.helping {
		f.helped = time.Now()
	}
	return f.leads(now) || f.helping
}

// leads reports whether this node leads the group. It stays true for the duration handOver after a
// leader change, so that replication and confirms do not pause until the new leader has begun to
// read.
func (f *follower) leads(now Standing) bool {
	if now.Leads {
		f.led = time.Now()
	}
	return time.Since(f.led) < handOver
}

// try reads from one node of the primary, and updates the state.
func (f *follower) try(ctx context.Context, now Standing) {
	f.choose(now)
	status, err := f.read(ctx, now)
	if ctx.Err() != nil {
		return
	}
	if err == nil && status == wire.Entries {
		f.succeeded()
		return
	}
	postponed, isPostponed := errors.AsType[*Postponed](err)
	if isPostponed || errors.Is(err, errStalled) || errors.As(err, new(halt)) {
		f.refusals.add(f.replica.Standing().Position.Index)
	}
	if isPostponed {
		f.awaitPostponed(ctx, postponed)
		return
	}
	if errors.Is(err, errStalled) { // the primary is not at fault
		f.show(Waiting, err.Error())
		return
	}
	f.failed(ctx, status, err)
}

func (f *follower) succeeded() {
	f.round = nil
	f.tries = 0
	f.pauses.Reset()
	f.show(Following, "")
}

// choose switches to another node of the primary if that one has been ahead for a while, or has a
// replica while the present one relays.
func (f *follower) choose(now Standing) {
	if f.round != nil {
		return // a round over all addresses is in progress
	}
	if better, ok := f.shared.view.better(f.group, f.at, now.Position.Index); ok {
		f.at = better
	} else if nearer, ok := f.nearer(f.at); ok {
		f.at = nearer
		f.neared = time.Now()
	}
}

func (f *follower) nearer(address int) (int, bool) {
	if time.Since(f.neared) < nearerPause {
		return 0, false
	}
	return f.shared.view.nearer(f.group, address)
}

// failed moves to the next node of the primary, and sets the state once all have been tried.
func (f *follower) failed(ctx context.Context, status wire.Status, err error) {
	if f.round == nil {
		f.round = make([]wire.Status, len(f.shared.addresses))
	}
	f.round[f.at] = status
	f.at = (f.at + 1) % len(f.shared.addresses)
	f.tries++
	invariant.Check(f.tries <= len(f.round), "a round over the primary's nodes has missed its end")
	var stop halt
	switch {
	case errors.As(err, &stop):
		f.show(Halted, err.Error())
		f.endRound(ctx, haltedPause)
	case f.tries < len(f.shared.addresses):
		if f.state == Following && err != nil {
			f.logger.Info("cannot read from a node of the primary", "error", err)
		}
	default:
		f.concluded(ctx, err)
	}
}

// concluded sets the group's replication state and backs off, after reads from all nodes of the
// primary have failed.
func (f *follower) concluded(ctx context.Context, err error) {
	ahead, purged := 0, 0
	for _, s := range f.round {
		switch s {
		case wire.Ahead:
			ahead++
		case wire.Purged:
			purged++
		}
	}
	switch n := len(f.round); {
	case purged == n:
		f.show(Halted, "the primary has deleted entries that this standby needs: a new copy of the data is needed")
		f.endRound(ctx, haltedPause)
		return
	case err == nil && ahead > 0:
		err = errors.New("no node of the primary has reached this standby's position")
	case err == nil:
		err = errors.New("a node of the primary has deleted entries that this standby needs, and the others do not answer")
	}
	f.show(Waiting, err.Error())
	f.endRound(ctx, f.pauses.NextBackOff())
}

func (f *follower) endRound(ctx context.Context, pause time.Duration) {
	f.round = nil
	f.tries = 0
	task.Sleep(ctx, pause)
}

// read requests the next entries from one node of the primary, and forwards them as they arrive.
// The leader asks for a stream. A single answer is applied before read returns, so that the next
// request acknowledges it.
func (f *follower) read(ctx context.Context, now Standing) (wire.Status, error) {
	address := f.shared.addresses[f.at]
	f.mu.Lock()
	f.source = address
	f.mu.Unlock()
	asked := time.Now()
	a, err := f.shared.client.read(ctx, address, now.Leads, wire.ReadRequest{
		Reader:     f.shared.name(),
		Standby:    f.shared.cluster(),
		Cluster:    now.Source,
		After:      wire.Position{Group: f.group, Position: now.Position},
		BytesMax:   readBytes,
		WaitMillis: waitMillis,
		Level:      f.shared.level(),
	})
	if err != nil {
		return 0, f.classed(err)
	}
	defer a.close()
	a.address = f.at
	if a.acks != nil {
		return f.stream(ctx, a, now, asked)
	}
	p := f.newPipeline(now)
	status, err := f.take(ctx, a, p, asked)
	if status == wire.Entries && err == nil {
		err = f.settle(ctx, a, p.last.Index)
	}
	if f.replica.Standing().Position.Index > p.last.Index {
		f.helping = false // another node is reading this group too
	}
	return status, err
}

// take forwards the entries in one response of the primary to the group's leader. asked is when the
// request was sent.
func (f *follower) take(ctx context.Context, a *answer, p *pipeline, asked time.Time) (wire.Status, error) {
	foreign := p.start.Source != "" && a.Cluster != p.start.Source
	if foreign && f.shared.reaches(p.start.Source) {
		// This node missed its site's rejoin and still has the old cluster id. That does not mean that
		// the primary's history differs, so do not halt.
		return wire.Mismatch, fmt.Errorf("%s belongs to cluster %s", f.shared.addresses[a.address], a.Cluster)
	}
	if !foreign {
		f.shared.view.contact(a.Cluster, f.group, a.address, a.Applied, asked)
	}
	switch a.Status {
	case wire.Entries:
		if err := f.continues(a, p); err != nil {
			return wire.Entries, err
		}
		return wire.Entries, p.forward(ctx, a)
	case wire.Mismatch:
		f.differs()
		return wire.Mismatch, halt{fmt.Errorf("the primary at %s has a different history from this standby at entry %d: "+
			"it was restored from a backup, has lost data, or is another cluster",
			f.shared.addresses[a.address], p.last.Index)}
	}
	return a.Status, nil
}

// classed wraps an error in the type halt if a retry cannot resolve it.
func (f *follower) classed(err error) error {
	if r, ok := errors.AsType[*refusal](err); ok && r.reason == source.ReasonSelf {
		return halt{errors.New("the primary is this standby itself: point --link-source at the other cluster")}
	}
	return err
}

// continues returns an error if the answer is not from this standby's primary.
func (f *follower) continues(a *answer, p *pipeline) error {
	source := p.start.Source
	if source != "" && a.Cluster != source {
		f.differs()
		return halt{fmt.Errorf("--link-source reaches cluster %s, but this standby replicates from %s", a.Cluster, source)}
	}
	if source != "" && a.Generation.Over(p.start.SourceGeneration) {
		return halt{errors.New("the primary was forced to serve again since this standby was set up; a new copy of the data is needed")}
	}
	if a.Cluster == f.shared.cluster() {
		return halt{errors.New("the primary is this standby itself")}
	}
	return nil
}

// errDiverged means that an entry's rolling hash does not match its bytes.
var errDiverged = errors.New("diverged")

// Follows returns the position after an item of the primary's log. It returns an error if the item
// is not the next one, or does not match its rolling hash.
func Follows(last entry.Position, item wire.Item) (entry.Position, error) {
	if item.Index != last.Index+1 || item.Term < last.Term {
		return last, fmt.Errorf("%w: entry %d of term %d came after entry %d of term %d",
			wire.ErrDamaged, item.Index, item.Term, last.Index, last.Term)
	}
	next := last.Next(item.Term, item.Data)
	if next.Hash != item.Hash {
		return last, fmt.Errorf("%w: entry %d of the primary has rolling hash %016x there and %016x here",
			errDiverged, item.Index, item.Hash, next.Hash)
	}
	return next, nil
}

// follows checks that an entry of the primary is the next one, matches its rolling hash, and can be
// read by this version. Applying an unreadable entry would stop the node.
func (f *follower) follows(last entry.Position, item wire.Item) (entry.Position, error) {
	next, err := Follows(last, item)
	if errors.Is(err, errDiverged) {
		f.differs()
		err = halt{err}
	}
	if err != nil {
		return last, err
	}
	if f.shared.readable != nil {
		if err := f.shared.readable(item.Data); err != nil {
			return last, fmt.Errorf("this version cannot read entry %d of the primary: %w; upgrade all nodes of this standby",
				item.Index, err)
		}
	}
	return next, nil
}

// await waits until the entry index is applied, for at most timeout.
func (f *follower) await(ctx context.Context, index uint64, timeout time.Duration) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	f.replica.Wait(ctx, index)
}

// diverged counts a mismatch between the standby's state and the primary's, and returns the error
// for it.
func (f *follower) diverged(now Standing) error {
	f.differs()
	return halt{errors.New("diverged: " + now.Diverged)}
}

func (f *follower) differs() {
	f.mu.Lock()
	f.mismatch++
	f.mu.Unlock()
}

// show sets the group's replication state, and logs it if it has changed.
func (f *follower) show(s State, err string) {
	f.mu.Lock()
	changed := s != f.state || err != f.err
	f.state = s
	f.err = err
	f.mu.Unlock()
	if !changed {
		return
	}
	switch s {
	case Waiting, Halted:
		f.logger.Warn("replication is interrupted", "state", s, "reason", err)
	default:
		f.logger.Info("replication changed state", "state", s)
	}
}
