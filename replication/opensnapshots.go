package replication

import (
	"context"
	"errors"
	"io"
	"sync"
)

// openSnapshots owns the snapshots that a node has taken. Stop closes the remaining ones, because
// they read the log and the store, which close next.
type openSnapshots struct {
	running context.Context // ends when the node stops
	open    sync.Map        // a set of *openSnapshot
}

// take takes a snapshot of m. It runs in the group's apply goroutine.
func (o *openSnapshots) take(m Machine) (Snapshot, error) {
	inner, err := m.Snapshot()
	if err != nil {
		return nil, err
	}
	s := &openSnapshot{Snapshot: inner, owner: o}
	o.open.Store(s, nil)
	return s, nil
}

// closeAll closes the remaining snapshots, after the apply goroutines have ended. It waits for
// those that are being written, whose next write fails.
func (o *openSnapshots) closeAll() (err error) {
	for s := range o.open.Range {
		err = errors.Join(err, s.(*openSnapshot).Close())
	}
	return err
}

// openSnapshot may be closed more than once, and from any goroutine.
type openSnapshot struct {
	Snapshot
	owner *openSnapshots
	mu    sync.Mutex // held while the snapshot is written or closed
}

func (s *openSnapshot) WriteTo(w io.Writer) (int64, error) { return s.write(s.Snapshot.WriteTo, w) }

func (s *openSnapshot) WriteWhole(w io.Writer) (int64, error) {
	return s.write(s.Snapshot.WriteWhole, w)
}

func (s *openSnapshot) write(to func(io.Writer) (int64, error), w io.Writer) (int64, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.owner.running.Err() != nil {
		return 0, errStopped
	}
	return to(untilStop{w, s.owner.running})
}

func (s *openSnapshot) Close() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if _, open := s.owner.open.Load(s); !open {
		return nil
	}
	defer s.owner.open.Delete(s) // last, so that closeAll waits for this call
	return s.Snapshot.Close()
}

// untilStop is a writer that fails once the node stops.
type untilStop struct {
	w       io.Writer
	running context.Context
}

func (u untilStop) Write(b []byte) (int, error) {
	if u.running.Err() != nil {
		return 0, errStopped
	}
	return u.w.Write(b)
}
