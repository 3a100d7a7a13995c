package scrub

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/peer"
	"github.com/understudy-mq/understudy/cmd/internal/host/datadir"
	"github.com/understudy-mq/understudy/core/store"
	"github.com/understudy-mq/understudy/internal/damage"
	"github.com/understudy-mq/understudy/internal/diskspace"
	"github.com/understudy-mq/understudy/internal/panics"
	"github.com/understudy-mq/understudy/internal/task"
)

// repairInterval is the time between attempts while a file is damaged.
const repairInterval = 2 * time.Second

// recordInterval is the time by which replicatedFile may lag. A damaged node cannot start without it.
const recordInterval = 200 * time.Millisecond

// Options configure a Service.
type Options struct {
	Groups *groups.Set
	Store  *store.DB
	Dir    *datadir.Dir
	Disk   *diskspace.Account
	Damage *damage.Registry
	Logger *slog.Logger
	// Restart makes the node stop and start again. It must not block.
	Restart func()
}

// Service checks and repairs the files of a running node.
type Service struct {
	o                    Options
	checkedBytes, passes atomic.Uint64
	opened               atomic.Bool // the groups run
	unusable             atomic.Bool // the node waits for its turn to set its data aside

	replicated *bool // as recorded in replicatedFile, or nil if unknown; it belongs to the task that records

	// These fields belong to the task that repairs.
	hopeless map[string]error // the files of the store that cannot be repaired in place
	retryAt  time.Time        // of the store's other files
}

// New returns a Service, and registers its handler for the other nodes.
func New(o Options) *Service {
	s := &Service{o: o, hopeless: map[string]error{}}
	conditionMethod.Serve(o.Groups.Peers(), func(peer.None) condition { return s.condition() })
	if s.hasSetAside() {
		o.Damage.Found(o.Dir.Path(datadir.DamagedDir), errSetAside)
	}
	return s
}

// Tasks returns the background check and the repairs.
func (s *Service) Tasks() []task.Task {
	return []task.Task{
		task.Once("check of files", panics.Task, s.checkForever),
		{Name: "repair of files", Interval: repairInterval, On: s.o.Groups.Changes(), Wake: s.o.Damage.Signal(), Step: s.step},
		{Name: "record of other voters", Interval: recordInterval, On: s.o.Groups.Changes(), Step: func(context.Context) error {
			return task.AgainIf(!s.recordReplicated())
		}},
	}
}

// CheckedBytes returns how much the check has read.
func (s *Service) CheckedBytes() uint64 { return s.checkedBytes.Load() }

// Passes returns how often the check has read all files.
func (s *Service) Passes() uint64 { return s.passes.Load() }

func (s *Service) step(ctx context.Context) error {
	unreadable := s.retryUnreadable()
	files := s.o.Damage.Status().Files
	if len(files) == 0 {
		s.unusable.Store(false)
		return task.AgainIf(unreadable)
	}
	for _, f := range files {
		if s.isOver(ctx, f.Path) {
			s.o.Damage.Repaired(f.Path)
		}
	}
	path, cause := s.repairStore(ctx)
	if cause == nil {
		path, cause = files[0].Path, s.o.Groups.Node().Unusable()
	}
	s.unusable.Store(cause != nil)
	if cause == nil || ctx.Err() != nil {
		return task.Again
	}
	if err := s.startOver(ctx, cause); err != nil {
		s.o.Damage.Failed(path, fmt.Errorf("the node must copy all its data from the others, but %w", err))
		return task.Again
	}
	return task.ErrDone
}

// retryUnreadable ends the reports of the unreadable files that can be read again, and reports whether any is left.
func (s *Service) retryUnreadable() (left bool) {
	fs := s.o.Dir.FS()
	if encrypting := s.o.Dir.Encrypting(); encrypting != nil {
		fs = encrypting.Unwrap() // otherwise an open file would not be opened again
	}
	for _, file := range s.o.Damage.Status().Unreadable {
		f, err := fs.Open(file.Path)
		if err == nil {
			_, err = damage.ReadAt(f, make([]byte, 1), 0)
			_ = f.Close() // it was only read
		}
		if err == nil || damage.Classify(err) == damage.Damaged { // the file's owner decides about damage
			s.o.Damage.Readable(file.Path)
		} else {
			left = true
		}
	}
	return left
}

// isOver reports whether a stream, or the data that was set aside, has been fetched again.
func (s *Service) isOver(ctx context.Context, path string) bool {
	if path == s.o.Dir.Path(datadir.DamagedDir) {
		return s.dropSetAside(ctx)
	}
	return slices.ContainsFunc(s.o.Groups.Replicas(), func(r *groups.Replica) bool { return r.State.Files().Complete(path) })
}

// repairStore repairs the store's damaged files, and returns one that cannot be repaired in place, if any.
func (s *Service) repairStore(ctx context.Context) (path string, cause error) {
	between := func(ctx context.Context, group uint64, f func()) error {
		if r := s.o.Groups.Replica(group); r != nil {
			return r.Raft().BetweenEntries(ctx, f)
		}
		return groups.ErrNoReplica
	}
	began := time.Now()
	due := began.After(s.retryAt)
	for _, file := range s.o.Store.Damaged() {
		if !due && s.hopeless[file] == nil {
			continue
		}
		if !s.o.Store.StillDamaged(file) {
			delete(s.hopeless, file)
			continue
		}
		if s.hopeless[file] != nil {
			path, cause = file, s.hopeless[file]
			continue
		}
		switch err := s.o.Store.Repair(ctx, file, between); {
		case errors.Is(err, damage.ErrUnusable):
			s.hopeless[file] = fmt.Errorf("%s: %w", file, err)
		case err != nil && ctx.Err() == nil:
			s.o.Damage.Failed(file, err)
			s.retryAt = time.Now().Add(pauseFactor * (repairInterval + time.Since(began)))
		}
	}
	return path, cause
}
