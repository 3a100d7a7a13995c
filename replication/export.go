package replication

import (
	"context"
	"fmt"
	"io"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/understudy-mq/understudy/internal/panics"
)

// Export is a snapshot of a group for a standby that begins with it, and where in the group's log
// it stands: entry Index of Term, the rolling hash up to it, and the state's stamp (Unix ms) and
// fingerprint there.
type Export struct {
	Snapshot
	Hash        uint64
	Stamp       int64
	Fingerprint uint64
	Replayed    uint64 // on a standby, the index in the primary's log that the state has reached
	unpin       func()
}

// WriteTo streams it whole.
func (e Export) WriteTo(w io.Writer) (int64, error) { return e.WriteWhole(w) }

// Close lets go of the snapshot and of the log that it reads.
func (e *Export) Close() error {
	if e.unpin != nil {
		defer e.unpin()
	}
	return e.Snapshot.Close()
}

// Export cuts a snapshot of what this node has applied. It must be closed: the log keeps all that
// it has until then. The entries that follow are kept for longer by a Hold made before. Errors: the
// group or the node has stopped, or ctx ended.
func (g *Group) Export(ctx context.Context) (*Export, error) {
	e := &Export{unpin: g.env.pin(g.id, 0)}
	done := make(chan error, 1)
	g.apply.put(work{task: func(m Machine) {
		err := g.syncForReader()
		if err == nil {
			err = e.cut(m, g.env.snapshots)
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
		go func() { // it is cut all the same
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

func (e *Export) cut(m Machine, snapshots *openSnapshots) (err error) {
	if m == nil {
		return errStoppedGroup
	}
	if m.Conf() == nil {
		return errNoReplica
	}
	if e.Snapshot, err = snapshots.take(m); err != nil {
		return err
	}
	_, e.Hash = m.RollingHash()
	e.Stamp, e.Fingerprint = m.Stamp(), m.Fingerprint()
	_, e.Replayed, _ = m.Standing()
	return nil
}

// FirstMembership is the membership (a Machine's Conf) of a group that begins with one member,
// which listens for its peers at address.
func FirstMembership(id uint64, address string) []byte {
	m := membership{
		raft:      &pb.ConfState{Voters: []uint64{id}, AutoLeave: new(false)},
		addresses: map[uint64]string{id: address},
	}
	return m.encode()
}
