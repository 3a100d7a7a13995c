package timeline

import (
	"context"
	"errors"
	"fmt"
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
	live              *groups.Replica
	past              *replication.Past
	newest            *store.Saved // the live store's checkpoint
	opened            *store.Saved // the saved state in use, or nil
	last, fingerprint uint64       // of the live state when the search began
	stamp             int64        // of the last replayed entry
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
		behind = errors.New("this cluster is fenced, and another may have taken over")
	}
	pace := &pacer{ctx: ctx, rests: true, percent: percent, resumed: time.Now()}
	r := &replica{o: &s.o, live: live}
	defer r.close()
	pace.check = r.check
	if err := r.open(ctx, pace); err != nil {
		return nil, err
	}
	result := run(j, r, pace)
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

func closeSaved(s **store.Saved) {
	if *s != nil {
		_ = (*s).Close() // it was only read
		*s = nil
	}
}

// load returns the state from which to replay, and its index.
func (r *replica) load(pace *pacer, stamp int64, index uint64) (*core.Machine, uint64, error) {
	states := r.past.States
	early := func(s replication.PastState) bool { return s.Made.UnixMilli() < stamp && s.Index < index }
	for len(states) > 1 && early(states[1]) {
		states = states[1:]
	}
	if origin := entry.Origin().Index; r.past.First() <= origin+1 && (len(states) == 0 || !early(states[0])) {
		return core.New(r.live.ID), origin, nil
	}
	for _, state := range states {
		closeSaved(&r.opened)
		var m *core.Machine
		var err error
		if r.opened, err = store.OpenSaved(r.o.FS, state.Dir, r.live.ID); err == nil {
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

func (r *replica) replay(p *pass, stamp int64, before uint64) error {
	m, index, err := r.load(p.pace, stamp, before)
	if err != nil {
		return err
	}
	m.ReadLevel(r.o.Level)
	m.SkipCommands(r.o.Skip)
	for p.begin(m, index, r.last); index < r.last; index++ {
		data, err := r.past.Entry(index + 1)
		if err == nil {
			err = p.apply(index+1, data)
		}
		if err != nil {
			return err
		}
	}
	if r.stamp = max(m.Stamp(), 1); m.Fingerprint() != r.fingerprint {
		p.gap("the replay has not led to the node's present state, so the result may be wrong: search a time after the last upgrade or repair")
	}
	return nil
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
