package salvage

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/cmd/internal/host/datadir"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/store"
	"github.com/understudy-mq/understudy/internal/damage"
	"github.com/understudy-mq/understudy/internal/discard"
	"github.com/understudy-mq/understudy/replication"
	"github.com/understudy-mq/understudy/replication/durable"
	"github.com/understudy-mq/understudy/replication/log"
)

// nextStore is the copy of a damaged store while it is being written.
const nextStore = datadir.StoreDir + ".next"

// Options configure Run.
type Options struct {
	Dir   *datadir.Dir
	Disk  *Disk // the file system on which Dir was opened; only Run needs it
	Fatal func(error)
	Level uint64 // the highest feature level to read
	Skip  func(id core.CommandID, rest []byte) bool
	// Group, if not 0, is the only group to change. The node repairs the others from their replicas.
	Group uint64
	// Discard lets a data group whose state is unreadable end without a replica.
	Discard bool
	// LogLost says that the whole log is missing. A store without a log is otherwise an initial snapshot.
	LogLost bool
}

// Report lists what a salvage could not keep. It is zero if nothing was damaged.
type Report struct {
	Files    []string  `json:"damaged_files,omitempty"`
	Messages []Message `json:"lost_messages,omitempty"`
	Entries  []Entries `json:"lost_entries,omitempty"`
	Streams  []Gap     `json:"lost_stream_messages,omitempty"`
	End      bool      `json:"log_end_lost,omitempty"` // the log may have had more entries
	Kept     string    `json:"originals,omitempty"`    // the directory with the files as they were
}

// Message is a message whose body is lost.
type Message struct {
	Vhost    string `json:"vhost"`
	Queue    string `json:"queue,omitempty"`
	Exchange string `json:"exchange,omitempty"` // of a delayed or retained message
	Topic    string `json:"topic,omitempty"`    // of a retained message
	Number   uint64 `json:"number,omitempty"`
	// Removed is false if the message is still there, with zeros in place of its content.
	Removed bool `json:"removed"`
}

// Entries is the end of a group's log, from an unreadable entry on.
type Entries struct {
	Group uint64    `json:"group"`
	First uint64    `json:"first"`
	Last  uint64    `json:"last"`
	After time.Time `json:"after"` // the time of the last entry that is kept
}

// run is one call of Run.
type run struct {
	Options
	Report
	all   []uint64
	found *damage.Registry
	log   *log.Log
	self  uint64 // the node's id

	readOnly bool     // the run only inspects the files
	logFiles []string // the names in the log's directory before it was opened

	asideDirs []string              // the directories with data that the node had set aside
	aside     map[uint64][]*replica // their readable replicas by group, each at its log's end
	isAside   bool                  // Dir is a clone of one of them, which may lack any group
}

// Run reads all of a stopped node's log and store, and removes any damage. After an error it can be called
// again, and the report has the losses so far.
func Run(ctx context.Context, o Options) (Report, error) {
	if has, err := o.Dir.Has(datadir.LogDir); (!has && !o.LogLost) || o.Dir.Fresh() {
		return Report{}, err
	}
	r := newRun(o)
	err := r.withAside(ctx, func() error {
		return r.withReadableStore(ctx, func() error {
			if r.Files == nil {
				return nil
			}
			return r.withStore(datadir.StoreDir, func(db *store.DB) error { return r.repairGroups(ctx, db) })
		})
	})
	return r.Report, cmp.Or(r.Disk.failure(), err)
}

func newRun(o Options) *run {
	return &run{Options: o, all: o.Dir.Groups(), self: o.Dir.Identity().NodeID, found: damage.NewRegistry(slog.New(slog.DiscardHandler))}
}

func (r *run) prepareFiles() error {
	if r.readOnly {
		return nil
	}
	if err := r.listLog(); err != nil {
		return err
	}
	if err := r.finishSwap(); err != nil {
		return err
	}
	return store.RestoreSmallFiles(r.Dir.FS(), r.Dir.Path(datadir.StoreDir), r.found)
}

// open opens the log, and the store as it is. After a success the caller must close both.
func (r *run) open(accept func(log.Loss) error) (*store.Salvage, error) {
	if err := r.prepareFiles(); err != nil {
		return nil, err
	}
	old, err := store.OpenSalvage(r.Dir.FS(), r.Dir.Path(datadir.StoreDir), r.all)
	if err != nil {
		return nil, err
	}
	if err := r.openLog(old, accept); err != nil {
		return nil, errors.Join(err, old.Close())
	}
	for _, id := range r.all {
		first, _ := r.log.Group(id).FirstIndex()
		old.Require(id, first-1)
	}
	old.ReadEntry = func(group, index uint64, offset, size int) ([]byte, error) {
		return r.log.Group(group).Bytes(index, offset, size)
	}
	return old, nil
}

// withReadableStore replaces a damaged store by a copy of its readable parts, and calls use while the log is open.
func (r *run) withReadableStore(ctx context.Context, use func() error) error {
	old, err := r.open(r.acceptLoss)
	if err != nil {
		return err
	}
	err = errors.Join(r.inspect(ctx, old), old.Close())
	if err == nil && r.Files != nil {
		err = r.keepOriginals()
	}
	if err == nil && old.Damage != nil {
		err = r.replaceStore(r.Kept)
	}
	if err == nil {
		r.Disk.expectIntact(nil, r.Dir.Path(datadir.StoreDir))
		err = cmp.Or(use(), r.Disk.failure())
	}
	return errors.Join(err, r.log.Close())
}

func (r *run) changes(group uint64) bool { return r.Group == 0 || r.Group == group }

func (r *run) acceptLoss(loss log.Loss) error {
	if err := r.keepOriginals(); err != nil {
		return err
	}
	r.End = loss.End
	r.noteDamaged(r.Dir.Path(datadir.LogDir))
	if r.Group == 0 {
		return nil
	}
	return replication.MarkLost(r.Dir.FS(), r.Dir.Path(datadir.LogDir), slices.DeleteFunc(slices.Clone(r.all), r.changes)...)
}

func (r *run) noteDamaged(path string) {
	if !slices.Contains(r.Files, path) {
		r.Files = append(r.Files, path)
	}
}

// wasAlwaysAlone reports whether a membership has only this node, and has never lost another.
func (r *run) wasAlwaysAlone(conf []byte) bool {
	addresses, err := replication.MemberAddresses(conf)
	return err == nil && bytes.Equal(conf, replication.FirstMembership(r.self, addresses[r.self]))
}

func (r *run) openLog(old *store.Salvage, accept func(log.Loss) error) (err error) {
	tolerance := &log.Tolerance{Groups: r.all, Applied: old.Applied, Accept: accept}
	tolerance.CorrectsBits = r.Disk != nil // only Run replays the entries
	for _, id := range r.all {
		if r.wasAlwaysAlone(old.Conf(groups.System)) && r.wasAlwaysAlone(old.Conf(id)) {
			tolerance.Alone = append(tolerance.Alone, id)
		}
	}
	if r.LogLost { // only a log that exists is continued up to the stored state
		tolerance.Lost = r.all
		empty, err := log.Open(log.Options{Dir: r.Dir.Path(datadir.LogDir), FS: r.Dir.FS(), Fatal: r.Fatal})
		if err != nil {
			return err
		}
		if err := errors.Join(empty.Close(), accept(log.Loss{Cause: os.ErrNotExist, End: true})); err != nil {
			return err
		}
	}
	r.log, err = log.Open(log.Options{
		Dir:       r.Dir.Path(datadir.LogDir),
		FS:        r.Dir.FS(),
		Retired:   replication.HistorySegments(r.Dir.FS(), r.Dir.Path(datadir.HistoryDir)),
		Fatal:     r.Fatal,
		Damage:    r.found,
		Tolerance: tolerance,
		ReadOnly:  r.readOnly,

		Companions: r.Dir.Companions(),
	})
	return err
}

// inspect lists the damaged files, and copies what is readable of a damaged store.
func (r *run) inspect(ctx context.Context, old *store.Salvage) error {
	if err := r.listDamaged(ctx, old); err != nil {
		return err
	}
	for _, id := range old.Unreadable {
		first, _ := r.log.Group(id).FirstIndex()
		if replaceable := first <= 2 || r.mayDiscard(id) || r.aside[id] != nil; !replaceable || !r.changes(id) {
			return fmt.Errorf("%w (%w)", unreadableState(id), old.Damage)
		}
	}
	r.Disk.expectIntact(r.Files, r.Dir.Path(datadir.LogDir))
	if old.Damage == nil {
		return nil
	}
	if err := r.Dir.RequireMovable(datadir.StoreDir); err != nil {
		return err
	}
	if err := r.Dir.Discard(nextStore); err != nil {
		return err
	}
	return r.withStore(nextStore, func(db *store.DB) error { return r.copyStore(old, db) })
}

func (r *run) mayDiscard(group uint64) bool {
	return r.isAside || (r.Discard && group != groups.System)
}

func unreadableState(group uint64) error {
	return fmt.Errorf("the state of group %d cannot be read: restore a backup. If it is a data group, "+
		"--force-new-cluster --discard-missing gives up its queues and messages, and keeps the others", group)
}

func (r *run) copyStore(old *store.Salvage, db *store.DB) error {
	err := old.CopyTo(db, func(group uint64, size uint32) ([]byte, error) {
		if !r.changes(group) {
			return nil, fmt.Errorf("group %d is damaged too: start the node, and let it repair that group first", group)
		}
		return placeholder(size), r.setUnfinished(nextStore, group, true)
	})
	for _, id := range r.all {
		if has, unknown := r.Dir.Has(unfinishedFile(datadir.StoreDir, id)); has || unknown != nil {
			if err == nil {
				err = unknown
			}
			if err == nil {
				err = r.setUnfinished(nextStore, id, true)
			}
		}
	}
	for _, id := range old.Unreadable {
		if err == nil {
			err = r.beginAgain(db, id, true)
		}
	}
	return err
}

// beginAgain gives a group with unreadable state its first state if it continues alone with a complete log, and
// otherwise none.
func (r *run) beginAgain(db *store.DB, id uint64, alone bool) error {
	l := r.log.Group(id)
	first, _ := l.FirstIndex()
	last, _ := l.LastIndex()
	term, _ := l.Term(last)
	g, err := db.Group(id, store.GroupOptions{})
	switch {
	case err != nil || last == 0:
		return err
	case first == 2 && alone: // the recovery then sets the node's address
		return g.ApplyConf(1, 1, replication.FirstMembership(r.self, ""))
	}
	return g.Vacate(last, term)
}

func (r *run) withStore(name string, use func(*store.DB) error) error {
	return r.withStoreAndStreams(name, datadir.StreamsDir, use)
}

func (r *run) withStoreAndStreams(name, streams string, use func(*store.DB) error) error {
	o := store.Options{Fatal: r.Fatal, Level: r.Level, Skip: r.Skip, Streams: r.Dir.Path(streams), SyncLog: r.log.Sync}
	o.Linked = r.isAside
	o.NoSpace = func(err error) { r.Fatal(fmt.Errorf("free some space, and run understudy recover again: %w", err)) }
	db, err := store.Open(r.Dir.FS(), r.Dir.Path(name), o)
	if err != nil {
		return err
	}
	return errors.Join(use(db), db.Close())
}

// replaceStore puts the copy of the store in the place of the original, whose files are linked into kept.
func (r *run) replaceStore(kept string) error {
	if err := r.Dir.DiscardData(datadir.StoreDir, discard.Copied(filepath.Join(kept, datadir.StoreDir))); err != nil {
		return err
	}
	return r.finishSwap()
}

// dropEarlierStates removes the copies of the store from which the changed log no longer continues.
func (r *run) dropEarlierStates() error {
	if slices.Equal(r.Files, []string{r.Dir.Path(datadir.StreamsDir)}) { // the log stays as it is
		return nil
	}
	return errors.Join(r.Dir.Discard(datadir.ImagesDir), r.Dir.Discard(datadir.HistoryDir))
}

// finishSwap puts the copy of the store in the place of the original, once that is gone.
func (r *run) finishSwap() error {
	if has, err := r.Dir.Has(datadir.StoreDir); has || err != nil {
		return err
	}
	if has, err := r.Dir.Has(nextStore); !has {
		return err
	}
	return durable.Rename(r.Dir.FS(), r.Dir.Path(nextStore), r.Dir.Path(datadir.StoreDir))
}

// repairGroups replays the log, removes the unreadable messages, and drops the log up to its last damage.
func (r *run) repairGroups(ctx context.Context, db *store.DB) error {
	if err := r.dropEarlierStates(); err != nil {
		return err
	}
	if err := r.log.LeaveDamaged(); err != nil {
		return err
	}
	replicas := map[uint64]*replica{}
	for _, id := range r.all {
		if !r.changes(id) {
			continue
		}
		g, err := r.openReplica(db, id)
		if err == nil {
			err = g.repair(ctx)
		}
		if err == nil {
			err = r.setUnfinished(datadir.StoreDir, id, false)
		}
		if err != nil {
			return fmt.Errorf("group %d: %w", id, err)
		}
		replicas[id] = g
	}
	for _, s := range r.log.Segments() {
		if !slices.ContainsFunc(r.log.Damaged(), func(damaged log.SegmentInfo) bool { return damaged.ID >= s.ID }) {
			break
		}
		if err := r.drop(s, replicas); err != nil {
			return err
		}
	}
	return nil
}

func (r *run) drop(s log.SegmentInfo, replicas map[uint64]*replica) error {
	for _, entries := range s.Groups {
		if g := replicas[entries.Group]; g != nil {
			if err := g.truncate(entries.Last); err != nil {
				return err
			}
		}
	}
	if err := r.log.Delete(s.ID); !errors.Is(err, log.ErrNeeded) { // otherwise the running node drops it
		return err
	}
	return nil
}
