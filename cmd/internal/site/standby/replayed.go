package standby

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"slices"

	"github.com/understudy-mq/understudy/cmd/internal/host/datadir"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/store"
)

// A standby's log has its primary's entries at other indexes. This file finds the cuts there, for the rewind and
// the unreplicated messages of a standby that follows a new primary.

// replayedFile marks a standby's data that was set aside. It has the id of that standby's primary.
const replayedFile = "standby-of"

// MarkReplayed records that data which was set aside is a standby's copy of the cluster primary.
func MarkReplayed(former *datadir.Dir, primary string) error {
	return former.Replace(replayedFile, []byte(primary))
}

// Replayed returns the cluster that MarkReplayed has recorded, or "".
func Replayed(former *datadir.Dir) (primary string, err error) {
	text, err := former.ReadFile(replayedFile)
	if errors.Is(err, os.ErrNotExist) {
		return "", nil
	}
	return string(text), err
}

// OwnCuts converts cuts in the primary's log to indexes in the log of a standby's stopped node. It leaves out the groups
// whose state has entries after the cut that are not in the log.
func OwnCuts(dir *datadir.Dir, cuts map[uint64]uint64) (own map[uint64]uint64, err error) {
	s := surveyor{dir: dir}
	s.log, err = openStoppedLog(dir, slog.New(slog.DiscardHandler))
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, s.log.Close()) }()
	own = map[uint64]uint64{}
	for _, id := range slices.Sorted(maps.Keys(cuts)) {
		index, found, err := s.ownCut(context.Background(), id, cuts[id])
		if err != nil {
			return nil, fmt.Errorf("group %d: %w", id, err)
		}
		if found {
			own[id] = index
		}
	}
	return own, nil
}

var errBeyondCut = errors.New("the entry is after the cut")

// ownCut returns the last index before a group's first replay of an entry after the cut.
func (s *surveyor) ownCut(ctx context.Context, id, cut uint64) (own uint64, found bool, err error) {
	first, err1 := s.log.Group(id).FirstIndex()
	own, err2 := s.log.Group(id).LastIndex()
	if err := errors.Join(err1, err2); err != nil {
		return 0, false, err
	}
	err = s.eachAfter(ctx, id, first-1, func(index uint64, data []byte) error {
		if !entry.IsReplay(data) {
			return nil
		}
		x, err := entry.ReadReplay(data)
		found = found || x.Position.Index <= cut+1
		if err == nil && x.Position.Index > cut {
			own = index - 1
			return errBeyondCut
		}
		return err
	})
	switch {
	case errors.Is(err, errBeyondCut):
		return own, found, nil
	case err != nil || found:
		return own, found, err
	}
	m, _, err := store.Study(s.dir.FS(), s.dir.Path(datadir.StoreDir), id) // an idle group's log may have no replay
	return own, err == nil && m.Link().Position.Index <= cut, err
}

// convertCuts makes a standby's rewind aim at indexes in its own log.
func (r *rewind) convertCuts(ctx context.Context) error {
	s := surveyor{dir: r.o.Dir, log: r.log}
	r.cuts = slices.Clone(r.cuts)
	for i := range r.cuts {
		at := &r.cuts[i].Former
		own, found, err := s.ownCut(ctx, at.Group, at.Index)
		if err != nil || !found {
			return errors.Join(fmt.Errorf("%w: its log of group %d does not reach back to the cut", ErrNoRewind, at.Group), err)
		}
		at.Index = own
	}
	return nil
}
