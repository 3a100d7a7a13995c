package timeline

import (
	"context"
	"errors"
	"fmt"
	"math"
	"runtime"
	"sync/atomic"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/core/store"
	"github.com/understudy-mq/understudy/replication"
)

// catchUpTimeout is how long a search waits for a quorum to confirm the end of the log.
const catchUpTimeout = 3 * time.Second

// replica is the source for a group of which this node has a replica.
type replica struct {
	o                 *Options
	index             *indexer
	live              *groups.Replica
	past              *replication.Past
	newest            *store.Saved // the live store's checkpoint
	opened            *store.Saved // the saved state in use, or nil
	last, fingerprint uint64       // of the live state when the search began
	stamp             int64        // of the last entry that the replay has covered
}

// runLocal carries out a job on this node's replica.
func (s *Service) runLocal(ctx context.Context, j *job, percent *atomic.Int64) (*report, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, j.Time, errTimeUp)
	defer cancel()
	select {
	case s.replaying <- struct{}{}:
		defer func() { <-s.replaying }()
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
	live, has := s.o.Groups.Local(j.Group)
	if !has {
		return nil, groups.ErrNoReplica
	}
	brief, stop := context.WithTimeout(ctx, catchUpTimeout)
	defer stop()
	_, behind := s.o.Groups.CatchUp(brief, j.Group)
	if s.o.Groups.IsStandby() {
		behind = errors.New("this cluster is a standby, and its primary may be ahead")
	} else if s.o.Groups.Fenced() {
		behind = errors.New("this cluster is a former primary, and another may have taken over")
	}
	pace := &pacer{ctx: ctx, rests: true, percent: percent, resumed: time.Now()}
	if runtime.GOMAXPROCS(0) > 1 {
		pace.credit = headStart
	}
	r := &replica{o: &s.o, index: &s.index, live: live}
	defer r.close()
	pace.check = r.check
	if err := r.open(ctx, pace); err != nil {
		return nil, err
	}
	result := run(j, r, pace)
	result.Cause = string(s.o.Groups.Node().HistoryExtent(j.Group).Cause)
	if behind != nil && r.stamp != 0 && (j.Until == 0 || j.Until > r.stamp) {
		result.Gaps = append(result.Gaps, fmt.Sprintf("group %d: events after %s may be missing: %v", j.Group, instant(r.stamp), behind))
	}
	return result, nil
}

// check tells the node that a replay runs, and returns an error if the replay must stop.
func (r *replica) check() error {
	if r.o.Replaying != nil {
		r.o.Replaying()
	}
	if err := r.o.MemoryShort(); err != nil || r.past == nil {
		return err
	}
	return r.past.Err()
}

func (r *replica) open(ctx context.Context, pace *pacer) (err error) {
	if err := r.check(); err != nil {
		return err
	}
	if r.past, err = r.o.Groups.Node().OpenPast(r.live.ID, pace.step); err != nil {
		return err
	}
	if r.newest, err = r.o.Store.Saved(r.live.ID); err != nil {
		return err
	}
	r.last, r.fingerprint, err = r.live.Raft().AppliedState(ctx)
	return err
}

func (r *replica) close() {
	closeSaved(&r.opened)
	closeSaved(&r.newest)
	if r.past != nil {
		r.past.Close()
	}
}

// openState opens a saved state. With a damaged manifest, the store opens as an older or empty state
// without an error. A replay from there would need entries that the log no longer has.
func (r *replica) openState(state replication.PastState) (*store.Saved, error) {
	saved, err := store.OpenSaved(r.o.FS, state.Dir, r.live.ID)
	if err == nil && saved.Index() < state.Index {
		err = fmt.Errorf("the state in %s is damaged: it ends at entry %d instead of %d", state.Dir, saved.Index(), state.Index)
		closeSaved(&saved)
	}
	return saved, err
}

func closeSaved(s **store.Saved) {
	if *s != nil {
		_ = (*s).Close() // it was only read
		*s = nil
	}
}

// start returns the position of the newest saved state from before a time and an entry, or -1.
func (r *replica) start(stamp int64, index uint64) int {
	states := r.past.States
	at := -1
	for at+1 < len(states) && states[at+1].Made.UnixMilli() < stamp && states[at+1].Index < index {
		at++
	}
	for ; at >= 0 && index != math.MaxUint64; at-- { // a state may be later than its Index says
		saved, err := r.openState(states[at])
		early := err == nil && saved.Index() < index
		closeSaved(&saved)
		if early {
			break
		}
	}
	return at
}

// load returns the state from which to replay, and its index.
func (r *replica) load(pace *pacer, stamp int64, index uint64) (*core.Machine, uint64, error) {
	at := r.start(stamp, index)
	if origin := entry.Origin().Index; at < 0 && r.past.First() <= origin+1 {
		return core.New(r.live.ID), origin, nil
	}
	for _, state := range r.past.States[max(at, 0):] {
		closeSaved(&r.opened)
		var m *core.Machine
		var err error
		if r.opened, err = r.openState(state); err == nil {
			m, err = r.opened.Load(pace.step)
		}
		if err == nil {
			return m, r.opened.Index(), nil
		}
		if pace.err != nil {
			return nil, 0, pace.err
		}
		r.o.Logger.Warn("cannot read a saved state of the message history; the search starts later", "error", err)
	}
	m, err := r.newest.Load(pace.step)
	return m, r.newest.Index(), err
}

func (r *replica) configure(m *core.Machine) {
	m.ReadLevel(r.o.Level)
	m.SkipCommands(r.o.Skip)
}

// prepare returns the state from which a pass starts, and gives the pass a plan if it can have one.
func (r *replica) prepare(p *pass, stamp int64, before uint64) (m *core.Machine, index uint64, err error) {
	if p.Marks != nil {
		if p.plan, err = r.sift(p, r.past.First()); err != nil {
			return nil, 0, err
		}
	}
	if p.plan != nil { // nothing matters before the first candidate
		if len(p.plan.spans) == 0 {
			return nil, 0, errFinished
		}
		stamp, before = math.MaxInt64, p.plan.spans[0].from.Index()
	}
	if m, index, err = r.load(p.pace, stamp, before); err == nil && p.plan == nil {
		p.plan, err = r.planFor(p, m, index)
	}
	return m, index, err
}

func (r *replica) replay(p *pass, stamp int64, before uint64) error {
	m, index, err := r.prepare(p, stamp, before)
	if err != nil {
		return err
	}
	r.configure(m)
	p.begin(m, index, r.last)
	for skip := newSkipper(r, p); index < r.last && err == nil; {
		var data []byte
		if data, err = r.past.Entry(index + 1); err == nil {
			err = p.apply(index+1, data)
		}
		if err == nil {
			index, err = skip.after(index + 1)
		}
	}
	switch {
	case err == nil:
		r.stamp = max(p.m.Stamp(), 1)
	case errors.Is(err, errFinished) && p.Skipped:
		r.o.Groups.View(r.live.ID, func(live *core.View) { r.stamp = max(live.Stamp(), 1) })
	}
	if err == nil && p.m.Fingerprint() != r.fingerprint {
		p.gap("the replay has not led to the node's present state, so the result may be wrong: search a time after the last upgrade or repair")
	}
	return err
}

func (r *replica) content(loc message.Loc, size uint32) ([]byte, error) {
	b, err := r.past.Bytes(loc.Index(), loc.Offset(), int(size))
	for _, saved := range [...]*store.Saved{r.opened, r.newest} {
		if err != nil && saved != nil {
			b, err = saved.Content(loc, size)
		}
	}
	return b, err
}
