package replication

import (
	"context"
	"errors"
	"io"
	"sync"

	"github.com/understudy-mq/understudy/internal/longlock"
)

// openSnapshots owns the snapshots that a node has taken. Stop closes the remaining ones, because
// they read the log and the store, which close next.
type openSnapshots struct {
	running context.Context // ends when the node stops
	open    sync.Map        // a set of *openSnapshot
}

// take takes a snapshot of m. It runs in the group's apply goroutine.
func (o *openSnapshots) take(m Machine) (*openSnapshot, error) {
	inner, err := m.Snapshot()
	if err != nil {
		return nil, err
	}
	s := &openSnapshot{Snapshot: inner, owner: o}
	s.ctx, s.cancel = context.WithCancelCause(o.running)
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
	owner  *openSnapshots
	ctx    context.Context // ends when the snapshot is closed or revoked, or the node stops
	cancel context.CancelCauseFunc
	mu     longlock.Mutex // held while the snapshot is written or closed
}

func (s *openSnapshot) WriteTo(w io.Writer) (int64, error) { return s.write(s.Snapshot.WriteTo, w) }

func (s *openSnapshot) WriteWhole(w io.Writer) (int64, error) {
	return s.write(s.Snapshot.WriteWhole, w)
}

func (s *openSnapshot) write(to func(io.Writer) (int64, error), w io.Writer) (int64, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.err(); err != nil {
		return 0, err
	}
	return to(whileOpen{w, s})
}

// err returns the reason why the snapshot may no longer be read, or nil.
func (s *openSnapshot) err() error {
	if s.owner.running.Err() != nil {
		return errStopped
	}
	return context.Cause(s.ctx)
}

func (s *openSnapshot) Close() error {
	s.cancel(errExportGone)
	s.mu.Lock()
	defer s.mu.Unlock()
	if _, open := s.owner.open.Load(s); !open {
		return nil
	}
	defer s.owner.open.Delete(s) // last, so that closeAll waits for this call
	return s.Snapshot.Close()
}

// whileOpen is a writer that fails once its snapshot may no longer be read.
type whileOpen struct {
	to       io.Writer
	snapshot *openSnapshot
}

func (w whileOpen) Write(b []byte) (int, error) {
	if err := w.snapshot.err(); err != nil {
		return 0, err
	}
	return w.to.Write(b)
}
