package standby

import (
	"context"
	"errors"
	"time"

	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/internal/diskspace"
	"github.com/understudy-mq/understudy/link"
	"github.com/understudy-mq/understudy/link/wire"
)

// This file keeps the disk space that a standby needs for its promotion, and for the consumers that then drain it.
// The primary's alarm does not protect a smaller disk.

const (
	// ampleRoom exceeds the entries that several groups can have forwarded and not yet written.
	ampleRoom = 256 << 20
	// writeTimeout limits the time for which the space of forwarded entries stays reserved.
	writeTimeout = 2 * time.Second
)

var errNoRoom = errors.New("this standby keeps its last disk space for a promotion: enlarge its disk")

func (s *Site) readiness() wire.Readiness {
	r := s.health.Fitness().Readiness
	if room := s.o.DiskRoom(); room >= 0 {
		r.DiskRoom = max(room, 1)
	}
	return r
}

// StandbysRoom returns the disk space that each standby has just reported to this node, by its reader's name.
func (s *Site) StandbysRoom() map[string]int64 {
	rooms := map[string]int64{}
	for reader, r := range s.source.Contacts().Readiness {
		if r.DiskRoom > 0 {
			rooms[reader] = r.DiskRoom
		}
	}
	return rooms
}

// forwardWithinRoom forwards entries, and postpones the first whose messages do not fit.
func (r *replica) forwardWithinRoom(entries []entry.Replay) error {
	for len(entries) > 0 {
		disk := r.disk.Read()
		room := disk.Available(diskspace.Replicating)
		if disk.Free-disk.Floor/2 >= ampleRoom {
			return r.forward(entries)
		}
		count, bytes := fitting(entries, min(room/2, disk.Unit())) // streams store their messages a second time
		release, err := r.disk.TryReserve(diskspace.Replicating, bytes)
		if err != nil {
			ready := func(context.Context) bool { return r.disk.Read().Available(diskspace.Replicating) >= bytes }
			return &link.Postponed{Index: entries[0].Position.Index, Reason: errNoRoom, Ready: ready}
		}
		err = r.forwardAndWait(entries[:count], bytes)
		release()
		if err != nil {
			return err
		}
		entries = entries[count:]
	}
	return nil
}

func (r *replica) forwardAndWait(entries []entry.Replay, bytes int64) error {
	ctx, cancel := context.WithTimeout(context.Background(), writeTimeout)
	defer cancel()
	r.disk.AwaitBorrowed(ctx, 2*bytes)
	if err := r.forward(entries); err != nil {
		return err
	}
	r.Wait(ctx, entries[len(entries)-1].Position.Index)
	return nil
}

// fitting returns the number of leading entries whose messages fit into room, but at least 1, and their size.
// Other entries count as empty, because they may free space.
func fitting(entries []entry.Replay, room int64) (count int, bytes int64) {
	for i := range entries {
		if data := entries[i].Inner; hasMessages(data) {
			if i > 0 && bytes+int64(len(data)) > room {
				return i, bytes
			}
			bytes += int64(len(data))
		}
	}
	return len(entries), bytes
}

// hasMessages reports whether an entry has a publish. A large entry counts too, such as one of a vhost's move.
func hasMessages(data []byte) bool {
	const largeBytes = 16 << 10
	if len(data) >= largeBytes || entry.IsReplay(data) {
		return true
	}
	r, err := entry.Read(data)
	if err != nil {
		return false
	}
	for batch, ok := r.Next(); ok; batch, ok = r.Next() {
		for rest := batch.Commands; len(rest) > 0 && err == nil; {
			var cmd entry.Command
			cmd, rest, err = entry.Next(rest)
			if err == nil && (cmd.Kind() == entry.KindPublish || cmd.Kind() == entry.KindFragment) {
				return true
			}
		}
	}
	return false
}
