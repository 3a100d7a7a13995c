package salvage

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/cmd/internal/host/datadir"
	"github.com/understudy-mq/understudy/core/store"
	"github.com/understudy-mq/understudy/replication"
	"github.com/understudy-mq/understudy/replication/log"
)

// EmptyUnreadable empties a stopped node's replicas of the data groups whose state is unreadable, and returns those
// groups. Each keeps the position of its log's end, and later gets a snapshot. guard must allow that for
// each group, and everything else must be readable. The files as they were are linked into datadir.DamagedDir.
func EmptyUnreadable(o Options, guard func(group, end uint64) error) (emptied []uint64, err error) {
	r := newRun(o)
	old, err := r.open(func(loss log.Loss) error { return loss.Cause })
	if err != nil {
		return nil, err
	}
	if old.Unreadable == nil {
		return nil, errors.Join(old.Close(), r.log.Close())
	}
	if err := errors.Join(r.copyWithoutUnreadable(old, guard), old.Close(), r.log.Close()); err != nil {
		return nil, errors.Join(err, r.Dir.Discard(nextStore))
	}
	// Without this mark, the leader would count on the acknowledged entries, and never send a snapshot.
	if err := replication.MarkLost(r.Dir.FS(), r.Dir.Path(datadir.LogDir), old.Unreadable...); err != nil {
		return nil, err
	}
	if err := r.Dir.CloneAll(replicaDirs, r.Dir.Path(datadir.DamagedDir)); err != nil {
		return nil, err
	}
	if err := r.dropEarlierStates(); err != nil {
		return nil, err
	}
	return old.Unreadable, r.replaceStore(r.Dir.Path(datadir.DamagedDir))
}

func (r *run) copyWithoutUnreadable(old *store.Salvage, guard func(group, end uint64) error) error {
	if slices.Contains(old.Unreadable, groups.System) {
		return errors.New("the state of the system group is unreadable")
	}
	if has, err := r.Dir.Has(datadir.DamagedDir); has || err != nil { // it may have the best copy of another group
		return cmp.Or(err, errors.New("the node has set data aside before"))
	}
	if err := r.Dir.RequireMovable(replicaDirs...); err != nil { // they could neither be linked nor replaced
		return err
	}
	for _, id := range old.Unreadable {
		last, _ := r.log.Group(id).LastIndex()
		if err := guard(id, last); err != nil {
			return err
		}
	}
	if err := r.Dir.Discard(nextStore); err != nil {
		return err
	}
	o := store.Options{Fatal: r.Fatal, Level: r.Level, Streams: r.Dir.Path(nextStore, datadir.StreamsDir), NoSpace: r.Fatal}
	db, err := store.Open(r.Dir.FS(), r.Dir.Path(nextStore), o)
	if err != nil {
		return err
	}
	err = old.CopyTo(db, func(group uint64, _ uint32) ([]byte, error) {
		return nil, fmt.Errorf("group %d has unreadable messages", group)
	})
	for _, id := range old.Unreadable {
		if err == nil {
			err = r.beginAgain(db, id, false)
		}
	}
	return errors.Join(err, db.Close())
}
