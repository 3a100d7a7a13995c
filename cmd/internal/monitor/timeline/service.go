package timeline

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/store"
)

// Options are the parts of a node that a search uses.
type Options struct {
	Groups *groups.Set
	Store  *store.DB
	FS     vfs.FS
	// IndexDir is the directory for the index of ids.
	IndexDir string
	Logger   *slog.Logger
	Window   func() time.Duration // how far back a search may go; 0 turns the history off
	// Level and Skip are those of the node's own state machines.
	Level uint64
	Skip  func(core.CommandID, []byte) bool
	// MemoryShort returns an error if the node is close to its memory alarm.
	MemoryShort func() error
	// Replaying is called before a replay, and several times a second during it. May be nil.
	Replaying func()
}

// Service searches the history of a running cluster from one node.
type Service struct {
	o            Options
	index        indexer
	searching    *turn         // held by the search that this node coordinates
	replaying    chan struct{} // held by the replay that this node runs
	republishing chan struct{} // held by the request that republishes messages at this node

	mu      sync.Mutex
	workers map[uint64]*worker // by the coordinating node; nil once closed
	running sync.WaitGroup
}

// New returns a Service, and registers its handlers for the other nodes.
func New(o Options) *Service {
	s := &Service{o: o, searching: newTurn(), replaying: make(chan struct{}, 1), workers: map[uint64]*worker{}}
	s.republishing = make(chan struct{}, 1)
	s.index.o = &s.o
	s.index.failed = map[string]bool{}
	reachMethod.Serve(o.Groups.Peers(), s.reach)
	pollMethod.ServeFrom(o.Groups.Peers(), s.poll)
	return s
}

var errTimeUp = fmt.Errorf("a search may take %v: search a shorter time", searchTimeMax)

// Find runs a search until it is done or ctx ends. Errors: NotFound, Precondition, Unavailable, or
// a mistake in the request.
func (s *Service) Find(ctx context.Context, r Request) (result Result, err error) {
	if r.MessageSearch, err = Resolve(r.MessageSearch); err != nil {
		return Result{}, err
	}
	err = s.inTurn(ctx, r, func(x *search, now int64) (err error) {
		result, err = x.find(now)
		return err
	})
	return result, err
}

// Marked returns the copies in a vhost's history that have one of the marks, by mark. It finds none
// while the history is off.
func (s *Service) Marked(ctx context.Context, vhost string, marks map[string]bool) (found map[string][]Copy, err error) {
	if len(marks) == 0 || s.o.Window() == 0 {
		return nil, nil
	}
	err = s.inTurn(ctx, Request{Vhost: vhost}, func(x *search, _ int64) (err error) {
		if found, err = x.marked(marks); err != nil {
			return api.Unavailable{Err: err}
		}
		return nil
	})
	return found, err
}

// AwaitRepublishing waits until this node republishes no messages, and keeps others waiting until the
// caller calls release.
func (s *Service) AwaitRepublishing(ctx context.Context) (release func(), err error) {
	select {
	case s.republishing <- struct{}{}:
		return func() { <-s.republishing }, nil
	case <-ctx.Done():
		return nil, api.Unavailable{Err: ctx.Err()}
	}
}

// inTurn prepares a search and runs it, after the one that this node is running.
func (s *Service) inTurn(ctx context.Context, r Request, run func(x *search, now int64) error) error {
	if s.o.Window() == 0 {
		return api.Precondition{
			Err: errors.New("the message history is off: set history-hours above 0 and remove a history-bytes of 0, or search a backup"),
		}
	}
	ctx, leave, err := s.searching.take(ctx, r.MayRead == nil)
	if err != nil {
		return api.Unavailable{Err: err}
	}
	defer leave()
	var vhost core.RegisteredVhost
	var exists bool
	s.o.Groups.View(groups.System, func(m *core.View) { vhost, exists = m.RegisteredVhost(r.Vhost) })
	if !exists {
		return api.NotFound{Err: fmt.Errorf("no vhost '%s': search a backup for a deleted vhost", r.Vhost)}
	}
	now := s.o.Groups.Now(groups.System)
	deadline := time.Now().Add(searchTimeMax)
	x := search{Request: r, windowed: true, vhostID: vhost.ID, groups: slices.Sorted(slices.Values(vhost.Groups()))}
	x.earliest = now.Add(-s.o.Window() - windowGrace).UnixMilli()
	if vhost.Relocation != (entry.Relocation{}) { // only the last move is recorded
		x.groups = s.o.Groups.Data()
	}
	x.run = func(j *job) (*report, error) { return s.runAtBest(ctx, j, deadline, r.Progress) }
	err = run(&x, now.UnixMilli())
	if ctx.Err() != nil {
		return api.Unavailable{Err: context.Cause(ctx)}
	}
	return err
}

// windowGrace lets a search for exactly the window's length be complete, although the caller has
// read its clock earlier.
const windowGrace = time.Minute

// runAtBest runs a job on the replica with the longest history, or on the next if that one fails.
func (s *Service) runAtBest(ctx context.Context, j *job, deadline time.Time, progress func(string)) (*report, error) {
	set := s.o.Groups
	status := set.Status(j.Group)
	nodes := slices.Concat(status.Voters, status.Learners)
	if len(nodes) == 0 {
		nodes = set.Members()
	}
	reaches, _ := reachMethod.CallAll(ctx, set.Peers(), nodes, reachRequest{j.Group})
	nodes = slices.DeleteFunc(slices.Clone(nodes), func(node uint64) bool { return !reaches[node].Has })
	slices.SortFunc(nodes, func(a, b uint64) int {
		return cmp.Or(cmp.Compare(reaches[a].Index, reaches[b].Index), cmp.Compare(a^set.Self(), b^set.Self())) // this node wins a tie
	})
	failure := errors.New("no node that keeps the group's history responds")
	for _, node := range nodes {
		if j.republishes() && reaches[node].Version < jobVersion {
			failure = fmt.Errorf("node %d runs a version that does not know which queue has lost a message: upgrade it", node)
			continue
		}
		if j.Time = time.Until(deadline); j.Time <= 0 || ctx.Err() != nil {
			return nil, errTimeUp
		}
		r, err := s.runAt(ctx, node, j, progress)
		if err == nil {
			return r, nil
		}
		failure = fmt.Errorf("node %d: %w", node, err)
	}
	return nil, failure
}
