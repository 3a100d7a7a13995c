package scrub

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/streams"
	"github.com/understudy-mq/understudy/cmd/internal/host/datadir"
	"github.com/understudy-mq/understudy/core/store"
	"github.com/understudy-mq/understudy/internal/damage"
	"github.com/understudy-mq/understudy/internal/discard"
	"github.com/understudy-mq/understudy/replication"
)

const (
	// replicatedFile exists while each of the node's groups has another voter. A start needs that fact when
	// it cannot read the store. The file is empty.
	replicatedFile = datadir.LogDir + "/replicated"
	// decisionFile exists from the decision to set the data aside until that is done. The file is empty.
	decisionFile = "set-aside"
)

// movedDirs are the directories that are set aside, in that order.
var movedDirs = []string{datadir.StoreDir, datadir.StreamsDir, datadir.LogDir}

var errSetAside = errors.New("the node has set its damaged data aside there, and is copying everything from the other nodes")

func (s *Service) incomplete() bool {
	return slices.ContainsFunc(s.o.Groups.Replicas(), func(r *groups.Replica) bool {
		status := s.o.Groups.Status(r.ID)
		awaited := !r.Local() && slices.Contains(status.Voters, s.o.Groups.Self())
		return awaited || status.Error != "" || status.Durability.Amnesia || len(r.State.Files().Lacking()) > 0
	})
}

// otherVoters returns the other voters of each group that has a replica on this node. A group that has
// stopped counts as having none, because this replica may be the only one with its history.
func (s *Service) otherVoters() (byGroup [][]uint64) {
	for _, r := range s.o.Groups.Locals() {
		status := s.o.Groups.Status(r.ID)
		ignored := func(id uint64) bool { return id == s.o.Groups.Self() || status.Error != "" }
		byGroup = append(byGroup, slices.DeleteFunc(slices.Clone(status.Voters), ignored))
	}
	return byGroup
}

// recordReplicated brings replicatedFile up to date, and reports whether it could.
func (s *Service) recordReplicated() bool {
	if len(s.o.Groups.Members()) == 0 {
		return true // the node has no data yet
	}
	now := !slices.ContainsFunc(s.otherVoters(), func(others []uint64) bool { return len(others) == 0 })
	if s.replicated != nil && *s.replicated == now {
		return true
	}
	if setFlag(s.o.Dir, replicatedFile, now) != nil {
		return false
	}
	s.replicated = &now
	return true
}

// Opened must be called before the node's groups receive anything. A node without a replica gets all its
// data from others, so it may set even the first snapshot aside.
func (s *Service) Opened() {
	s.opened.Store(true)
	hasData := func(g replication.Status) bool { return g.LastIndex > 0 || g.Applied > 0 }
	if !slices.ContainsFunc(s.o.Groups.Statuses(), hasData) {
		_ = setFlag(s.o.Dir, replicatedFile, true) // recordReplicated tries again
	}
}

// setFlag creates or removes an empty file.
func setFlag(dir *datadir.Dir, name string, set bool) error {
	switch has, err := dir.Has(name); {
	case err != nil || has == set:
		return err
	case set:
		return dir.Replace(name, nil)
	}
	return dir.Remove(name)
}

// startOver restarts the node without its data, or returns the reason to wait.
func (s *Service) startOver(ctx context.Context, cause error) error {
	voters := s.otherVoters()
	if slices.ContainsFunc(voters, func(others []uint64) bool { return len(others) == 0 }) {
		return errors.New("a group has no other intact replica: move its messages elsewhere before this node stops")
	}
	e := s.ask(ctx)
	for _, id := range slices.Concat(voters...) {
		// A node that still serves loses nothing by waiting, and could not get its vote back without every voter.
		if err := e.isSettled(id); err != nil {
			if e.answers[id].Incomplete {
				s.o.Groups.Node().HandOver(ctx) // that node may need a snapshot, which this one cannot send
			}
			return err
		}
	}
	if err := GiveUp(s.o.Dir, e, s.o.Logger, cause); err != nil {
		return err
	}
	s.o.Restart()
	return nil
}

// IsReplicated returns damage.ErrNoCopy if a stopped node may be the only voter of a group. The other nodes cannot
// tell, because they may have missed their own removal from it.
func IsReplicated(dir *datadir.Dir) error {
	if has, err := dir.Has(replicatedFile); !has {
		return cmp.Or(err, damage.ErrNoCopy)
	}
	return nil
}

// GiveUp makes the next start set the node's data aside. It returns the reason instead if the evidence does not
// allow that, or if the data cannot be moved.
func GiveUp(dir *datadir.Dir, e Evidence, logger *slog.Logger, cause error) error {
	if err := e.Allows(Replica, dir.Groups()...); err != nil {
		return err
	}
	if err := dir.RequireMovable(movedDirs...); err != nil { // a running node would stop, and gain nothing
		return err
	}
	logger.Error("this node sets its damaged data aside, and copies everything from the other nodes", "error", cause.Error())
	// The others have only noticed no damage, so data that was set aside before may have the only intact copy of a message.
	if err := dir.KeepDamaged(); err != nil {
		return err
	}
	return setFlag(dir, decisionFile, true)
}

// Keep makes sure that no start sets a stopped node's data aside, because that becomes the only copy.
func Keep(dir *datadir.Dir) error { return setFlag(dir, replicatedFile, false) }

// Withdraw cancels a decision to set a stopped node's data aside. If the move has begun, it completes it instead,
// so that the store and the log are in one place.
func Withdraw(dir *datadir.Dir) error {
	decided, err := dir.Has(decisionFile)
	if !decided {
		return err
	}
	switch begun, err := dir.Has(datadir.DamagedDir); {
	case err != nil:
		return err
	case begun:
		return setAside(dir)
	}
	return dir.Remove(decisionFile)
}

// Prepare carries out a decision to set the data aside, also after a crash, and repairs the small files.
func Prepare(dir *datadir.Dir, found *damage.Registry) error {
	decided, err := dir.Has(decisionFile)
	if decided {
		err = setAside(dir)
	}
	if err != nil {
		return fmt.Errorf("cannot move the damaged data to %s: %w", dir.Path(datadir.DamagedDir), err)
	}
	_ = dir.CheckCopies(found) // a full disk must not prevent the start, and the background check repeats this
	return store.RestoreSmallFiles(dir.FS(), dir.Path(datadir.StoreDir), found)
}

func setAside(dir *datadir.Dir) error {
	if dir.Fresh() {
		return dir.Remove(decisionFile) // the node has left that cluster meanwhile
	}
	for i, name := range movedDirs {
		err := dir.MoveInto(datadir.DamagedDir, name)
		if errors.Is(err, syscall.EBUSY) || errors.Is(err, syscall.EXDEV) {
			return cmp.Or(cancelMove(dir, movedDirs[:i]), err)
		}
		if err != nil {
			return err
		}
	}
	err := errors.Join(dir.Discard(datadir.ImagesDir), dir.Discard(datadir.HistoryDir),
		replication.MarkLost(dir.FS(), dir.Path(datadir.LogDir)), setFlag(dir, replicatedFile, true),
		replication.CopyPeerPositions(dir.FS(), dir.Path(datadir.DamagedDir, datadir.LogDir), dir.Path(datadir.LogDir)))
	if err != nil {
		return err
	}
	return dir.Remove(decisionFile)
}

// cancelMove ends a move that can never finish. Its decision would otherwise stop every start, even with intact files.
func cancelMove(dir *datadir.Dir, moved []string) error {
	if err := dir.MoveBack(datadir.DamagedDir, moved); err != nil {
		return err
	}
	return dir.Remove(decisionFile)
}

// dropSetAside removes the data that was set aside once the node is complete, and reports whether it is. If
// the disk has no room for both, a leader and a complete copy elsewhere in every group are enough for the log and the store.
func (s *Service) dropSetAside(ctx context.Context) (complete bool) {
	pressed := s.o.Disk.Read().Low()
	for _, r := range s.o.Groups.Replicas() {
		if s.o.Groups.Status(r.ID).Leader == 0 {
			return false
		}
		pressed = pressed || r.Raft().Incoming().Lacking > 0
	}
	names, err := s.o.Dir.DamagedDirs() // the operator may have removed them
	if err != nil {
		return false
	}
	found := s.o.Damage.Status()
	complete = !s.incomplete() && len(found.Files)+len(found.Unreadable) == 1 // the new copy may be damaged too
	hasLoss := func(r *groups.Replica) bool { return r.State.Files().Nowhere() != nil }
	if complete && names != nil && slices.ContainsFunc(s.o.Groups.Locals(), hasLoss) {
		s.reportStuck("it may have lost messages of streams: remove %s to give them up", names)
		return false
	}
	complete = complete && !slices.ContainsFunc(s.o.Groups.Locals(), func(r *groups.Replica) bool { return !streams.Save(ctx, r) })
	if !complete {
		if pressed && names != nil {
			s.makeRoom(names, s.ask(ctx).replaces(s.o.Dir))
		}
		return false
	}
	evidence := discard.Answered(0, discard.Answer{Complete: true, Asked: time.Now()})
	// DamagedDir is always named, because an interrupted removal leaves a part of it under another name.
	for _, name := range append(names, datadir.DamagedDir) {
		if err == nil {
			err = s.o.Dir.DiscardData(name, evidence)
		}
	}
	return err == nil
}

// makeRoom removes the data that was set aside, except for streams. The other nodes may not have read their own files
// for days, so their answers do not show that those are intact. The next step repeats a removal that fails.
func (s *Service) makeRoom(names []string, evidence discard.Evidence) {
	onlyStreams := true
	for _, name := range names {
		aside := s.o.Dir.At(s.o.Dir.Path(name))
		if has, err := aside.HasStreams(); !has && err == nil {
			onlyStreams = false
			_ = s.o.Dir.DiscardData(name, evidence)
			continue
		}
		if has, err := aside.Has(datadir.LogDir); has || err != nil {
			onlyStreams = false
		}
		if aside.DiscardData(datadir.StoreDir, evidence) == nil {
			_ = aside.DiscardData(datadir.LogDir, evidence)
		}
	}
	if onlyStreams {
		s.reportStuck("disk space is low: add some, or remove %s to rely on the other nodes' streams", names)
	}
}

// reportStuck reports that only the operator can remove the data that was set aside.
func (s *Service) reportStuck(format string, names []string) {
	s.o.Damage.Failed(s.o.Dir.Path(datadir.DamagedDir), fmt.Errorf(format, strings.Join(names, " and ")))
}

func (s *Service) hasSetAside() bool {
	names, _ := s.o.Dir.DamagedDirs()
	return names != nil
}
