package source

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/google/uuid"

	"github.com/understudy-mq/understudy/internal/panics"
	"github.com/understudy-mq/understudy/internal/task"
	"github.com/understudy-mq/understudy/link/wire"
	"github.com/understudy-mq/understudy/replication"
)

const (
	seedsMax    = 2                // snapshots kept at once; each pins the log, and has some ranges in memory
	seedIdle    = 10 * time.Minute // a snapshot expires after this long without a request or progress
	seedUnused  = 30 * time.Second // after this long without a download, a snapshot makes room for another
	seedTimeout = 5 * time.Second  // how long a request waits for a snapshot before the client must ask again
)

// Exporter takes a snapshot of a group. *replication.Group implements it.
type Exporter interface {
	Export(ctx context.Context) (*replication.Export, error)
}

// Seeds keeps snapshots of the whole cluster open, for standbys and backups to download. They are
// read from the store and the log. After a restart of this node, a download begins again with a new snapshot.
type Seeds struct {
	groups func() map[uint64]Exporter
	logger *slog.Logger

	mu    sync.Mutex
	seeds map[string]*snapshot // keyed by the reader's name
}

// NewSeeds returns a Seeds without snapshots. groups returns the groups to include in one.
func NewSeeds(groups func() map[uint64]Exporter, logger *slog.Logger) *Seeds {
	return &Seeds{groups: groups, logger: logger, seeds: map[string]*snapshot{}}
}

var (
	errTooManySeeds = errors.New("this node has reached its limit of initial snapshots: try again once another download has ended, or use another node")
	errNoSeed       = errors.New("this node does not have that initial snapshot")
	errFinished     = errors.New("its reader has finished")
	errAbandoned    = errors.New("its download has made no progress")
)

// get returns the snapshot for a standby or backup, and starts taking one if there is none.
func (s *Seeds) get(q wire.SeedRequest, base wire.Seed) (*snapshot, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if p := s.seeds[q.Reader]; p != nil && p.ctx.Err() == nil {
		p.used = time.Now()
		return p, nil
	}
	s.makeRoom()
	if len(s.seeds) >= seedsMax {
		return nil, errTooManySeeds
	}
	base.ID = uuid.NewString()
	p := &snapshot{Seed: base, owner: s, reader: q.Reader, standby: q.Standby, ready: make(chan struct{})}
	p.used = time.Now()
	p.renewed = p.used
	p.ctx, p.release = context.WithCancelCause(context.Background())
	s.seeds[q.Reader] = p
	go s.keep(p)
	return p, nil
}

// makeRoom forgets the released snapshots. At the limit it also releases an unused one. s.mu is
// held.
func (s *Seeds) makeRoom() {
	maps.DeleteFunc(s.seeds, func(_ string, p *snapshot) bool { return p.ctx.Err() != nil })
	for _, reader := range slices.Sorted(maps.Keys(s.seeds)) {
		if p := s.seeds[reader]; len(s.seeds) >= seedsMax && time.Since(p.used) > seedUnused {
			p.release(errAbandoned)
			delete(s.seeds, reader)
		}
	}
}

// keep prepares a snapshot, and closes it once it is released or abandoned.
func (s *Seeds) keep(p *snapshot) {
	defer panics.Recover(s.logger, panics.Link, nil)
	if err := panics.Try(s.logger, panics.Link, p.prepare); err != nil {
		if p.ctx.Err() == nil {
			s.logger.Error("an initial snapshot for a standby could not be created", "error", err)
		}
		p.release(err)
	} else {
		s.logger.Info("an initial snapshot for a standby is ready", "seed", p.ID, "groups", len(p.Files), "bytes", p.measured.Load())
	}
	for task.Sleep(p.ctx, seedIdle-s.idle(p)) {
		if s.idle(p) >= seedIdle {
			p.release(errAbandoned)
			break
		}
	}
	s.logger.Info("an initial snapshot is released", "seed", p.ID, "reason", errors.Join(context.Cause(p.ctx), p.close()))
}

func (s *Seeds) idle(p *snapshot) time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	return time.Since(p.used)
}

// drop releases the snapshot of a backup.
func (s *Seeds) drop(reader string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if p := s.seeds[reader]; p != nil {
		p.release(errFinished)
	}
}

// dropSent releases the snapshot of a standby that replicates, unless its download is unfinished:
// the remaining nodes of a standby that is being replaced may use the same name.
func (s *Seeds) dropSent(reader string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if p := s.seeds[reader]; p != nil && p.sent {
		p.release(errFinished)
	}
}

// find returns a snapshot that is ready, and the index of a group's file in it.
func (s *Seeds) find(id, group string) (_ *snapshot, file int, _ error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, p := range s.seeds {
		if p.ID != id {
			continue
		}
		if p.ctx.Err() != nil {
			return nil, 0, context.Cause(p.ctx)
		}
		select {
		case <-p.ready:
			file = slices.IndexFunc(p.Files, func(f wire.SeedFile) bool { return strconv.FormatUint(f.Position.Group, 10) == group })
			if file >= 0 {
				return p, file, nil
			}
		default:
		}
	}
	return nil, 0, errNoSeed
}
