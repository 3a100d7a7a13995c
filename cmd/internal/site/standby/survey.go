package standby

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/cmd/internal/host/datadir"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/store"
	"github.com/understudy-mq/understudy/internal/panics"
	"github.com/understudy-mq/understudy/replication"
	"github.com/understudy-mq/understudy/replication/log"
)

// ErrNoCopy means that a data directory has no state of any cluster.
var ErrNoCopy = errors.New("this node has never been a member of a cluster: choose another survivor")

// Copy describes the data of a stopped node, and what is lost if that data alone survives.
type Copy struct {
	Cluster string
	Role    string // api.RolePrimary, api.RoleStandby or api.RoleFenced
	GivesUp string // the cluster that has replaced a fenced one, if that is known
	// CompleteUntil is the time before which the node has everything that either site confirmed, in
	// Unix ms, or 0 if that is not known.
	CompleteUntil int64
	// Newest is the time of the node's newest committed entry. It is later than CompleteUntil if a
	// group was idle, because a single node cannot know that it has missed nothing there.
	Newest  int64
	Missing []uint64 // the groups of which the node has no replica
	// Foreign is set if the log and the store do not have the cluster id of the node's directory.
	Foreign bool
}

// WholeSeed returns the record of a data directory's initial snapshot, or nil unless it has a
// complete one.
func WholeSeed(dir *datadir.Dir) (*Seed, error) {
	r, err := readSeed(dir)
	if r == nil || !r.Whole {
		return nil, err
	}
	return r, nil
}

// Survey reads the store and the log of a stopped node, and changes the content of neither. Errors:
// ErrNoCopy; damage.
func Survey(ctx context.Context, dir *datadir.Dir, logger *slog.Logger) (c Copy, err error) {
	c.Cluster = dir.Identity().ClusterID
	seed, err := WholeSeed(dir)
	if err != nil {
		return c, err
	}
	if seed != nil && !seed.Taken {
		c.Role = api.RoleStandby
		return c, nil
	}
	if c.Missing, err = missingGroups(dir); err != nil {
		return c, err
	}
	s := surveyor{dir: dir}
	s.log, err = openStoppedLog(dir, logger)
	if err != nil {
		return c, err
	}
	err = panics.Try(logger, panics.Link, func() error { return s.describe(ctx, &c, seed != nil) })
	return c, errors.Join(err, s.log.Close())
}

// openStoppedLog opens the log of a stopped node for reading, without the segments of its message history.
func openStoppedLog(dir *datadir.Dir, logger *slog.Logger) (*log.Log, error) {
	return log.Open(log.Options{
		Dir:        dir.Path(datadir.LogDir),
		Companions: dir.Companions(),
		FS:         dir.FS(),
		Retired:    replication.HistorySegments(dir.FS(), dir.Path(datadir.HistoryDir)),
		Logger:     logger,
		ReadOnly:   true,
	})
}

// missingGroups returns the data groups of which a stopped node has no replica, or ErrNoCopy.
func missingGroups(dir *datadir.Dir) ([]uint64, error) {
	stored, err := dir.Has(datadir.StoreDir)
	if err != nil {
		return nil, err
	}
	if !stored {
		return nil, ErrNoCopy
	}
	missing, err := store.Absent(dir.FS(), dir.Path(datadir.StoreDir), dir.Groups())
	if slices.Contains(missing, groups.System) {
		return nil, ErrNoCopy
	}
	return missing, err
}

// surveyor is the state of one call of Survey.
type surveyor struct {
	dir     *datadir.Dir
	log     *log.Log
	cluster string    // the id in the system group
	system  core.Link // after the last entry in the system group's log
}

// describe fills in the role and the recovery point. seeded means that the node began with an initial
// snapshot, and so as a standby.
func (s *surveyor) describe(ctx context.Context, c *Copy, seeded bool) error {
	var points []int64
	for _, id := range s.dir.Groups() {
		point, err := s.committedUntil(ctx, id)
		if err != nil {
			return fmt.Errorf("group %d: %w", id, err)
		}
		points = append(points, point)
	}
	c.Foreign = s.cluster != c.Cluster
	c.Newest = slices.Max(points)
	switch {
	case s.system.Fence.Fenced:
		holds, _ := replication.SavedHolds(s.dir.FS(), s.dir.Path(datadir.LogDir)) // without them the point is unknown
		next := findSuccessor(s.system.Fence, holds)
		c.Role = api.RoleFenced
		c.GivesUp = next.cluster
		points = append(points, next.promotedAfter(s.stampAt))
	case s.system.Role == core.RoleStandby, seeded && s.system.Role == core.RolePrimary:
		c.Role = api.RoleStandby
	default:
		c.Role = api.RolePrimary
	}
	if len(c.Missing) == 0 {
		c.CompleteUntil = slices.Min(points)
	}
	return nil
}

// committedUntil returns the timestamp of a group's last entry that is known to be committed. Later
// entries prove nothing: a newer leader may have committed others in their place.
func (s *surveyor) committedUntil(ctx context.Context, id uint64) (point int64, err error) {
	m, applied, err := store.Study(s.dir.FS(), s.dir.Path(datadir.StoreDir), id)
	if err != nil {
		return 0, err
	}
	state, _, err := s.log.Group(id).InitialState()
	if err != nil {
		return 0, err
	}
	point = m.Stamp()
	err = s.eachAfter(ctx, id, applied, func(index uint64, data []byte) error {
		if index <= state.GetCommit() {
			point = max(point, entry.Stamp(data))
		}
		if id != groups.System {
			return nil
		}
		return m.Apply(index, data, &core.Effects{})
	})
	if id == groups.System {
		s.system = m.Link()
		s.cluster = m.ClusterID()
	}
	return point, err
}

// eachAfter visits the entries with commands that follow an index in a group's log.
func (s *surveyor) eachAfter(ctx context.Context, id, index uint64, visit func(index uint64, data []byte) error) error {
	g := s.log.Group(id)
	last, err := g.LastIndex()
	for err == nil && index < last {
		var list []*raftpb.Entry
		list, err = g.Entries(index+1, last+1, rewindBytes)
		for _, e := range list {
			index = e.GetIndex()
			if err == nil && e.GetType() == raftpb.EntryNormal && len(e.GetData()) > 0 {
				err = visit(index, e.GetData())
			}
		}
		err = errors.Join(err, ctx.Err())
	}
	return err
}

// stampAt returns the timestamp of a log entry, or 0.
func (s *surveyor) stampAt(id, index uint64) int64 {
	g := s.log.Group(id)
	if last, err := g.LastIndex(); err != nil || index > last {
		return 0
	}
	list, err := g.Entries(index, index+1, rewindBytes)
	if err != nil || len(list) == 0 || list[0].GetType() != raftpb.EntryNormal {
		return 0
	}
	return entry.Stamp(list[0].GetData())
}
