package replication

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"sync"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/understudy-mq/understudy/internal/diskspace"
)

const (
	// An incoming snapshot uses up its reservation in parts, partsPerUnit for each unit of the disk.
	partsPerUnit = 16
	// stageWait is how long a snapshot waits for space that it has lost. The sender waits longer.
	stageWait = 20 * time.Second
	// shortageGrace is the time in which reclaiming may end a shortage before a replica is discarded.
	shortageGrace = 5 * time.Second
	// savingTime is how long after the start of a shortage the other groups leave the last free space alone.
	savingTime = 30 * time.Second
	// shortageLifetime is the time after which a shortage is forgotten, unless another snapshot is refused.
	shortageLifetime = 10 * time.Minute
	// measuringShare is the inverse of the share of time that a leader may spend on measuring snapshots.
	measuringShare = 10
)

// Incoming describes the snapshot that a replica needs. It is zero if there is none.
type Incoming struct {
	Bytes    int64     // of the whole snapshot
	Received int64     // so far
	Since    time.Time // when the transfer began
	Lacking  int64     // if positive, the snapshot is refused until so many more bytes are free
}

// snapshotSizes has the sizes of a group's outgoing and incoming snapshots.
type snapshotSizes struct {
	mu       sync.Mutex
	measured int64
	expires  time.Time // when measured is outdated

	incoming Incoming
	refused  uint64 // the index of the last snapshot that had no room
	// The monotonic times of the first and the last refusal of the present shortage.
	shortSince, refusedAt time.Duration
}

// measure returns the size of a snapshot, or of a recent one.
func (z *snapshotSizes) measure(ctx context.Context, snapshot io.WriterTo) (int64, error) {
	z.mu.Lock()
	size, expires := z.measured, z.expires
	z.mu.Unlock()
	began := time.Now()
	if began.Before(expires) {
		return size, nil
	}
	size, err := snapshot.WriteTo(discardUntil{ctx})
	if err != nil {
		return 0, err
	}
	z.mu.Lock()
	defer z.mu.Unlock()
	z.measured = size
	z.expires = began.Add(measuringShare * time.Since(began))
	return size, nil
}

// discardUntil is a writer that discards its input, and fails once its context has ended.
type discardUntil struct{ ctx context.Context }

func (d discardUntil) Write(b []byte) (int, error) { return len(b), d.ctx.Err() }

// Incoming returns the state of the snapshot that this replica needs. Safe from any goroutine.
func (g *Group) Incoming() Incoming {
	applied, _ := g.machine.Applied()
	z := &g.snapshots.sizes
	z.mu.Lock()
	defer z.mu.Unlock()
	if z.incoming.Lacking > 0 && (applied >= z.refused || g.env.mono()-z.refusedAt > shortageLifetime) {
		z.incoming = Incoming{}
	}
	return z.incoming
}

func (z *snapshotSizes) show(in Incoming) {
	z.mu.Lock()
	defer z.mu.Unlock()
	z.incoming = in
}

// stage stores the snapshot that m announces, in reserved disk space.
func (g *Group) stage(ctx context.Context, m *pb.Message, from io.Reader) (index, term uint64, conf []byte, err error) {
	size, _ := binary.Varint(m.GetContext())
	before := g.Incoming()
	r := &reservedReader{ctx: ctx, from: from, g: g, release: func() {}, Incoming: Incoming{Bytes: max(size, 0), Since: time.Now()}}
	r.partBytes = g.env.opts.Disk.Read().Unit() / partsPerUnit
	defer func() { r.release() }()
	if err := r.reserve(r.Bytes); err != nil {
		_, _, _, _ = g.machine.Stage(ctx, bytes.NewReader(nil)) // fails, after deleting the remains of an earlier snapshot
		return 0, 0, nil, g.refuse(ctx, m, before, r.Bytes, r.Bytes, err)
	}
	index, term, conf, err = g.machine.Stage(ctx, r)
	if r.starved {
		rest := max(r.Bytes-r.Received, r.partBytes)
		return 0, 0, nil, g.refuse(ctx, m, before, r.Received+rest, rest, err)
	}
	g.snapshots.sizes.show(Incoming{})
	return index, term, conf, err
}

// refuse records that the disk has no room for the rest of a snapshot. It returns an outgrown error
// if the shortage has lasted, and discarding the replica may end it.
func (g *Group) refuse(ctx context.Context, m *pb.Message, before Incoming, size, rest int64, cause error) error {
	disk := g.env.opts.Disk.Read()
	now := Incoming{Bytes: size, Lacking: max(rest-(disk.Room()+disk.Floor/2-disk.Reserved), 1)}
	z := &g.snapshots.sizes
	z.mu.Lock()
	z.incoming = now
	z.refused = m.GetSnapshot().GetMetadata().GetIndex()
	z.refusedAt = g.env.mono()
	if before.Lacking == 0 {
		z.shortSince = z.refusedAt
		g.env.savingUntil.Store(int64(z.shortSince + savingTime))
	}
	lasted := z.refusedAt - z.shortSince
	z.mu.Unlock()
	expendable := g.env.opts.Expendable
	if expendable != nil && lasted >= shortageGrace && expendable(ctx, g.id) >= now.Lacking {
		return outgrown{cause}
	}
	return cause
}

// savesLastSpace reports whether a follower must decline entries, because another replica of its node is about to be
// discarded, which needs a writable log. The pause is limited, because the entries may be acknowledgements.
func (g *Group) savesLastSpace() bool {
	until := time.Duration(g.env.savingUntil.Load())
	return until != 0 && g.env.mono() < until && !g.system() && g.env.opts.Disk.Read().Critical()
}

// outgrown is the error of a snapshot that may fit in place of the replica, but not beside it.
type outgrown struct{ error }

func (e outgrown) Unwrap() error { return e.error }

// yieldTo discards the replica to make room for the snapshot that m announces.
//
// That is safe because the log ends before a committed entry. A majority without this node has that
// entry and all earlier ones, and this node cannot be elected. It keeps its term, its vote and the
// position of its log's end, so it votes exactly as before.
func (g *Group) yieldTo(m *pb.Message) {
	if g.err != nil || g.system() || g.remote() || m.GetTerm() != g.term {
		return
	}
	meta := m.GetSnapshot().GetMetadata()
	end := g.logEnd()
	if a := g.amnesia; a != nil && (a.floor == nil || g.term <= a.term) {
		return
	}
	if d := g.doubt; d != nil { // the empty log must refuse the same candidates as the doubt
		if d.floor == nil || g.term <= d.term {
			return
		}
		if end.before(*d.floor) {
			end = *d.floor
		}
	}
	if end.index >= meta.GetIndex() || end.term > meta.GetTerm() {
		return
	}
	const reason = "the disk has no room for a snapshot beside this outdated replica"
	g.unregister(reason, ErrUnregistered)
	if g.discard(end.index, end.term, nil) {
		g.bulletin = nil
		g.logger.Warn(reason+": the replica is discarded first", "index", end.index, "snapshot", meta.GetIndex())
	}
}

// reservedReader reads an incoming snapshot, and keeps disk space reserved for its rest.
type reservedReader struct {
	Incoming
	ctx       context.Context
	from      io.Reader
	g         *Group
	release   func()
	due       int64 // the value of Received at which the reservation is renewed
	partBytes int64
	starved   bool
}

// reserve replaces the reservation.
func (r *reservedReader) reserve(bytes int64) error {
	r.release()
	release, err := r.g.env.opts.Disk.TryReserveCopy(r.Received, bytes)
	if err != nil {
		return fmt.Errorf("group %d: receive a snapshot: %w", r.g.id, err)
	}
	r.release = release
	return nil
}

func (r *reservedReader) Read(b []byte) (int, error) {
	if r.Received >= r.due {
		r.due = r.Received + r.partBytes
		r.g.snapshots.sizes.show(r.Incoming)
		if err := r.renew(); err != nil {
			r.starved = true
			return 0, err
		}
		r.g.env.opts.Disk.AwaitBorrowed(r.ctx, r.partBytes)
	}
	n, err := r.from.Read(b)
	r.Received += int64(n)
	return n, err
}

// renew reserves the rest of the snapshot. If other work has taken that space, it waits for room
// for the next part.
func (r *reservedReader) renew() error {
	rest := r.Bytes - r.Received
	if rest <= 0 {
		rest = r.partBytes
	}
	if r.reserve(rest) == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(r.ctx, stageWait)
	defer cancel()
	release, err := r.g.env.opts.Disk.Reserve(ctx, diskspace.Replicating, r.partBytes)
	if err == nil {
		r.release = release
	}
	return err
}
