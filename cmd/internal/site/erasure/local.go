package erasure

import (
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/access/audit"
	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/cmd/internal/host/datadir"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/store"
	"github.com/understudy-mq/understudy/internal/task"
	"github.com/understudy-mq/understudy/replication"
)

const (
	// roundInterval is the time between two regular rounds. Content passes two of them before it enters the history's window.
	roundInterval = 15 * time.Minute
	pollInterval  = time.Second
	retryInterval = 10 * time.Second
	// doneFile has the node's last finished request.
	doneFile = "erasure.json"
	// roundFile has the node's last regular round. Without it, each restart would postpone the next one.
	roundFile = "erasure-round.json"
)

// Options connect a Service to its node.
type Options struct {
	Groups *groups.Set
	Store  *store.DB
	Dir    *datadir.Dir
	Audit  func(audit.Event)
	// Sites returns the deployment's sites, which may include this one.
	Sites func() []Site
	// CallPrimary sends a request to a node of a standby's primary.
	CallPrimary func(ctx context.Context, path string, request, response any) error
	// RemoveFormer removes the data that rejoins have set aside, as far as all of it exists elsewhere.
	RemoveFormer func()
	// Backups adds the automatic backups that began before a time.
	Backups func(ctx context.Context, before time.Time, to *api.Erasure)
}

// Service is one node's part in erasure.
type Service struct {
	o        Options
	finished atomic.Pointer[finished]
	waiting  atomic.Pointer[api.NodeErasure] // the state of the unfinished request, or nil
}

// finished is the content of doneFile.
type finished struct {
	Request        int64 `json:"request"`
	HistorySeconds int64 `json:"history_seconds"`
	RewrittenBytes int64 `json:"rewritten_bytes"`
}

// New returns a Service, and registers its handler for the other nodes.
func New(o Options) *Service {
	s := &Service{o: o}
	var last finished
	if text, err := o.Dir.ReadFile(doneFile); err != nil || json.Unmarshal(text, &last) != nil {
		last = finished{} // the node repeats the request
	}
	s.finished.Store(&last)
	stateMethod.Serve(o.Groups.Peers(), s.ownState)
	return s
}

// Tasks returns the regular erasure, the requested one, and a standby's report of it.
func (s *Service) Tasks() []task.Task {
	changes := s.o.Groups.Changes()
	r := &rounds{s: s}
	return []task.Task{
		{Name: "regular erasure", Interval: roundInterval, Step: r.step},
		{Name: "requested erasure", Interval: pollInterval, On: changes, Step: s.obey},
		{Name: "report of an erasure", Interval: pollInterval, On: changes, Step: s.report},
	}
}

// rounds is the state of the regular erasure.
type rounds struct {
	s       *Service
	last    round
	applied map[uint64]uint64 // by group, at the previous round
	again   bool              // the next round has work even without new entries
}

// round is the content of roundFile.
type round struct {
	At     time.Time `json:"at"`
	Sealed uint64    `json:"sealed"` // the last segment that it has sealed
}

func (r *rounds) save(x round) error {
	r.last = x
	text, _ := json.Marshal(x) // it has only a number and the present time
	return r.s.o.Dir.Replace(roundFile, text)
}

// resume reads the last round of an earlier process. If there was none, the start counts as one, because it has sealed the log.
func (r *rounds) resume() {
	if text, err := r.s.o.Dir.ReadFile(roundFile); err == nil && json.Unmarshal(text, &r.last) == nil {
		return
	}
	segments := r.s.o.Groups.Node().LogSegments()
	_ = r.save(round{time.Now(), segments[len(segments)-1].ID - 1}) // the next round reports a disk that still fails
}

// step seals the log, and erases what the previous round has sealed. In between, a follower can still catch up from the log.
func (r *rounds) step(ctx context.Context) (err error) {
	node := r.s.o.Groups.Node()
	if r.last.At.IsZero() {
		r.resume()
	}
	if passed := time.Since(r.last.At); passed >= 0 && passed < roundInterval { // a clock that was set back postpones nothing
		return task.After(roundInterval - passed)
	}
	if node.Awaited() != nil { // the problem of the missing site is reported
		return task.After(retryInterval) // after a start, every site is missing for a moment
	}
	applied := map[uint64]uint64{}
	for _, status := range r.s.o.Groups.Statuses() {
		applied[status.Group] = status.Applied
	}
	changed := !maps.Equal(applied, r.applied)
	if !changed && !r.again {
		return nil
	}
	last, err := node.SealLog()
	if err != nil {
		return err
	}
	this := round{time.Now(), last}
	overdue := min(r.last.Sealed, last) // the log may have been replaced
	if _, err := r.s.erase(ctx, overdue, func(string, bool) {}, false); err != nil {
		return err
	}
	r.applied = applied
	r.again = changed || r.s.o.Store.Postpones()
	return r.save(this)
}

// erase removes the segments up to last from the log, and all removed content from the store, the streams and the
// rewind images. With whole, it also waits for contents that are pinned. It returns the bytes that it has written.
func (s *Service) erase(ctx context.Context, last uint64, waiting replication.Waiting, whole bool) (written int64, err error) {
	node, db := s.o.Groups.Node(), s.o.Store
	_, before := db.Sizes()
	if err := node.DropLog(ctx, last, waiting); err != nil {
		return 0, err
	}
	waiting("rewriting truncated streams", false)
	written, untrimmed := db.TrimStreams(ctx) // one damaged stream must not keep everything else
	for err = node.Checkpoint(ctx, waiting); err == nil && whole && db.Postpones(); err = node.Checkpoint(ctx, waiting) {
		waiting("waiting for deliveries that are under way", false)
		task.Sleep(ctx, pollInterval)
	}
	if err != nil {
		return 0, err
	}
	waiting("compacting the store", false)
	if err := db.Erase(ctx); err != nil {
		return 0, err
	}
	if err := node.RenewImages(ctx, waiting); err != nil {
		return 0, err
	}
	_, after := db.Sizes()
	return written + after - before, untrimmed
}

// obey does the cluster's last request, unless this node has finished it.
func (s *Service) obey(ctx context.Context) error {
	q := lastRequest(s.o.Groups)
	if q.At == 0 || q.At == s.finished.Load().Request {
		return nil
	}
	waiting := func(reason string, lasting bool) {
		if lasting { // a site is away, which ownState reports only while it is true
			reason = "waiting for another site"
		}
		s.waiting.Store(&api.NodeErasure{State: api.ErasureWorking, Activity: reason})
	}
	if !s.hasReached(q) {
		waiting("catching up with the removals", false)
		return task.Again
	}
	if err := s.o.Groups.Node().Awaited(); err != nil {
		waiting(err.Error(), true)
		return task.Again
	}
	done, err := s.eraseNow(ctx, waiting)
	if err == nil {
		done.Request = q.At
		text, _ := json.Marshal(done) // it has only numbers
		err = s.o.Dir.Replace(doneFile, text)
	}
	if err != nil {
		s.waiting.Store(&api.NodeErasure{State: api.ErasureBlocked, Activity: err.Error()})
		task.Sleep(ctx, retryInterval)
		return task.Again
	}
	s.finished.Store(&done)
	s.waiting.Store(nil)
	return task.Again // a newer request may have come
}

// hasReached reports whether this node's replicas have applied every removal from before a request. Each group has its
// own log, so the request may arrive first, and the node would then keep those messages as live ones.
func (s *Service) hasReached(q request) bool {
	set := s.o.Groups
	own := set.ClusterID() == q.Cluster
	return !slices.ContainsFunc(set.Locals(), func(r *groups.Replica) bool {
		switch link := set.Link(r.ID); {
		case link.Role == core.RoleStandby && link.Source == q.Cluster:
			return link.Position.Index < q.After[r.ID]
		case own && !set.IsStandby():
			return set.Status(r.ID).Applied < q.After[r.ID]
		}
		return false // the request is from an earlier primary, whose log has ended
	})
}

func (s *Service) eraseNow(ctx context.Context, waiting replication.Waiting) (done finished, err error) {
	node := s.o.Groups.Node()
	waiting("ending the log's file", false)
	done.HistorySeconds = s.historySeconds()
	last, err := node.SealLog()
	if err != nil {
		return done, err
	}
	if done.RewrittenBytes, err = s.erase(ctx, last, waiting, true); err != nil {
		return done, err
	}
	// This comes last, because a state that was saved before the compaction has the old tables.
	if err := node.DropHistory(ctx, last, waiting); err != nil {
		return done, err
	}
	s.o.RemoveFormer()
	return done, nil
}

func (s *Service) historySeconds() (longest int64) {
	for _, r := range s.o.Groups.Locals() {
		e := s.o.Groups.Node().HistoryExtent(r.ID)
		if e.Cause == replication.HistoryWhole { // its reach is the whole window, however young the log is
			e.Reach = min(e.Reach, s.o.Groups.Now(groups.System).Sub(time.UnixMilli(s.firstStamp())))
		}
		longest = max(longest, int64(e.Reach.Seconds()))
	}
	return longest
}

// firstStamp returns the time of the log's oldest entry in Unix ms, or 0 if that is unknown.
func (s *Service) firstStamp() (stamp int64) {
	node := s.o.Groups.Node()
	_ = node.WalkSegment(node.LogSegments()[0], func(data []byte) error {
		if stamp = entry.Stamp(data); stamp != 0 {
			return fs.SkipAll
		}
		return nil
	})
	return stamp
}

// safetyCopies returns the paths of the files that may have messages, and that no erasure touches.
func (s *Service) safetyCopies() []string {
	dir := s.o.Dir
	paths := s.o.Store.StrayFiles()
	for _, parent := range []string{".", datadir.FormerDir, datadir.LeftDir, datadir.LogDir} {
		names, err := dir.FS().List(dir.Path(parent))
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			paths = append(paths, dir.Path(parent)) // it may have one
		}
		for _, name := range names {
			if isSafetyCopy(parent, name) {
				paths = append(paths, dir.Path(parent, name))
			}
		}
	}
	slices.Sort(paths)
	return slices.DeleteFunc(slices.Compact(paths), func(path string) bool {
		info, err := dir.FS().Stat(path)
		return errors.Is(err, fs.ErrNotExist) || (err == nil && !info.IsDir() && info.Size() == 0)
	})
}

// isSafetyCopy judges a name in the data directory, or in one of its subdirectories.
func isSafetyCopy(parent, name string) bool {
	switch parent {
	case ".":
		return strings.HasPrefix(name, datadir.DamagedDir) || strings.HasPrefix(name, datadir.LostTailPrefix) || name == datadir.DrillDir
	case datadir.LogDir:
		return strings.Contains(name, ".kept-")
	}
	return true
}
