package replication

import (
	"context"
	"fmt"
	"io"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/understudy-mq/understudy/internal/panics"
)

// Export is a group's snapshot from which a standby or backup starts. Hash is the log's rolling
// hash at the snapshot's index. Stamp (Unix ms) and Fingerprint describe the state there. WriteTo may be
// called again, and then writes the same bytes.
type Export struct {
	Snapshot
	Hash        uint64
	Stamp       int64
	Fingerprint uint64
	Replayed    uint64 // on a standby, the index in the primary's log that the state has reached
	unpin       func()
	ctx         context.Context // nil if the export is not a node's
}

// Context ends when the export can no longer be read: the node stops, or needs the disk space that
// the export pins. The caller must then let WriteTo return, and call Close.
func (e *Export) Context() context.Context {
	if e.ctx == nil {
		return context.Background()
	}
	return e.ctx
}

// WriteTo writes the self-contained form of the snapshot; see Snapshot.WriteWhole.
func (e Export) WriteTo(w io.Writer) (int64, error) { return e.WriteWhole(w) }

// Close releases the snapshot, and the log entries that were pinned for it.
func (e *Export) Close() error {
	if e.unpin != nil {
		defer e.unpin()
	}
	return e.Snapshot.Close()
}

// Export takes a snapshot of this node's applied state. The caller must close it, because the
// group's log is not truncated until then. To keep the later entries for longer, call Hold first.
// Export fails if the group or the node has stopped, or if ctx ends.
func (g *Group) Export(ctx context.Context) (*Export, error) {
	e := &Export{unpin: g.env.pin(g.id, 0)}
	done := make(chan error, 1)
	g.apply.put(work{task: func(m Machine) {
		err := g.syncForReader()
		if err == nil {
			err = e.take(m, g)
		}
		done <- err
	}})
	stopped := g.env.snapshots.running.Done()
	select {
	case err := <-done:
		if err != nil {
			e.unpin()
			return nil, fmt.Errorf("group %d: take a snapshot: %w", g.id, err)
		}
		return e, nil
	case <-stopped:
		e.unpin()
		return nil, fmt.Errorf("group %d: take a snapshot: %w", g.id, errStopped)
	case <-ctx.Done():
		go func() { // the queued task still takes the snapshot, which must then be closed
			defer panics.Recover(g.logger, panics.Link, nil)
			defer e.unpin()
			select {
			case err := <-done:
				if err == nil {
					_ = e.Snapshot.Close()
				}
			case <-stopped:
			}
		}()
		return nil, ctx.Err()
	}
}

func (e *Export) take(m Machine, g *Group) error {
	if m == nil {
		return errStoppedGroup
	}
	if m.Conf() == nil {
		return errNoReplica
	}
	s, err := g.env.snapshots.take(m)
	if err != nil {
		return err
	}
	e.Snapshot = s
	e.ctx = s.ctx
	if g.env.opts.Disk != nil {
		go g.revokeUnderPressure(s, g.env.written(), contentBytes(m))
	}
	_, e.Hash = m.RollingHash()
	e.Stamp, e.Fingerprint = m.Stamp(), m.Fingerprint()
	_, e.Replayed, _ = m.Standing()
	return nil
}

// FirstMembership returns the encoded membership (Machine.Conf) of a new group with a single
// member, whose peer address is address.
func FirstMembership(id uint64, address string) []byte {
	m := membership{
		raft:      &pb.ConfState{Voters: []uint64{id}, AutoLeave: new(false)},
		addresses: map[uint64]string{id: address},
	}
	return m.encode()
}
