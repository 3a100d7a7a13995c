package backup

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"time"

	"github.com/understudy-mq/understudy/internal/panics"
	"github.com/understudy-mq/understudy/internal/task"
	"github.com/understudy-mq/understudy/link"
	"github.com/understudy-mq/understudy/link/wire"
)

// pieceBytes is the size at which the buffered entries are written to a log file without delay.
const pieceBytes = 8 << 20

// Time limits for reading and for writing the last entries when a run ends.
const (
	readLast      = 5 * time.Second
	writeLast     = 30 * time.Second
	writeHandOver = 2 * time.Second
)

const noQuorum = "the cluster has no quorum, so the backup may be missing its newest entries; it has all entries of the reachable nodes"

// taking is a backup in progress.
type taking struct {
	o     *RunOptions
	id    string
	tap   *link.Tap
	watch *watch
	stop  func()

	m      manifest
	at     []wire.Position // by group: the position of the last entry read
	node   []int           // by group: the index in Sources of the node last read from
	lost   []time.Time     // by group: since when all nodes have lagged behind the backup; zero if they do not
	first  int             // the group to read first; it rotates so that no group starves
	piece  piece
	number int   // number of the last log piece written
	newest int64 // timestamp of the newest stored entry, in Unix ms
	// until is the recovery point, by the cluster's clocks. It is the latest time at which the backup
	// provably had every committed entry, or the newest entry's timestamp if that is later.
	until    time.Time
	complete time.Time // see Stored.Complete
	unproven bool      // the cluster had no quorum to prove its commit index
	written  time.Time // when the last log piece was written
	bytes    int64
	damaged  bool // the backup has failed its verification
	alone    bool // no node of the cluster is available

	completing   bool   // the write of the manifest has begun
	manifestFile string // empty until the manifest is written
}

// Errors after which a backup cannot be continued, so that a new one must be started.
var (
	errGap      = errors.New("the cluster no longer retains the log entries that the backup needs")
	errRemoved  = errors.New("the backup was removed from its destination")
	errReplaced = errors.New("another cluster has become the primary")
	errHistory  = errors.New("the cluster's history differs from the backup's: its data was restored, or it is another cluster")
)

// begin stores the snapshots, the entries committed since, and finally the manifest, which
// completes the backup.
func (t *taking) begin(ctx context.Context) error {
	source, err := t.watch.await(ctx, t.o.Pace.Timeout)
	if err != nil {
		return err
	}
	t.m = manifest{Format: formatPlain, Version: t.o.Version, Former: source.Former, Continuous: t.o.Follow}
	t.m.Began = cmp.Or(source.Now, time.Now().UnixMilli())
	if names := t.o.EncryptTo.names; len(names) > 0 {
		t.m.Format = formatEncrypted
		t.m.Encryption = &encryption{Recipients: names}
	}
	at, _ := t.watch.serving(source.Cluster)
	for i, a := range at {
		if t.m.Seed, err = t.tap.SeedWithProgress(ctx, t.o.Sources[a], func(bytes int64) { t.o.Progress(bytes, 0) }); err == nil {
			at = at[i:]
			break
		}
	}
	if err != nil {
		return fmt.Errorf("no node of the cluster provided a snapshot: %w", err)
	}
	if len(at) == 0 {
		return errNobody
	}
	if t.m.Seed.Cluster != source.Cluster {
		return errHistory
	}
	positions := make([]wire.Position, len(t.m.Seed.Files))
	for i, f := range t.m.Seed.Files {
		positions[i] = f.Position
	}
	t.newest = t.m.from()
	t.readFrom(positions)
	if err := t.snapshots(ctx, t.o.Sources[at[0]]); err != nil {
		return err
	}
	if err := t.catchUp(ctx); err != nil {
		return err
	}
	b, err := json.MarshalIndent(t.m, "", "  ")
	if err != nil {
		return err
	}
	t.completing = true
	name := sealed(t.id+"/"+manifestName, manifestEnd, b)
	if err := t.put(ctx, name, b); err != nil {
		return err
	}
	t.manifestFile = name
	if t.o.Follow { // a single backup counts once it is verified
		t.watch.restorable(t.until)
		t.watch.announce(ctx)
	}
	return nil
}

// readFrom sets the log positions after which reading continues, and has the cluster retain its log
// from there.
func (t *taking) readFrom(at []wire.Position) {
	t.at = at
	t.node = make([]int, len(at))
	t.lost = make([]time.Time, len(at))
	t.watch.keep(t.m.Seed.Cluster, at)
}

func (t *taking) put(ctx context.Context, name string, b []byte) error {
	t.bytes += int64(len(b))
	return t.o.To.Put(ctx, name, bytes.NewReader(b), int64(len(b)))
}

// snapshots copies every Raft group's snapshot from the node at address to the storage.
func (t *taking) snapshots(ctx context.Context, address string) error {
	total, done := int64(0), int64(0)
	for _, f := range t.m.Seed.Files {
		total += f.Bytes
	}
	for i, f := range t.m.Seed.Files {
		if err := t.snapshot(ctx, address, i, func(n int64) { t.o.Progress(done+n, total) }); err != nil {
			return fmt.Errorf("the snapshot of group %d: %w", f.Position.Group, err)
		}
		done += f.Bytes
	}
	t.bytes += total
	return nil
}

// snapshot streams one snapshot from a node to the storage without a local copy, and verifies its
// checksum.
func (t *taking) snapshot(ctx context.Context, address string, i int, progress func(int64)) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	f := t.m.Seed.Files[i]
	out, in := io.Pipe()
	came := make(chan error, 1)
	go func() {
		sum := sha256.New()
		err := panics.Try(t.o.Logger, panics.Task, func() error {
			return t.tap.File(ctx, address, t.m.Seed, f, io.MultiWriter(in, sum), progress)
		})
		if err == nil && hex.EncodeToString(sum.Sum(nil)) != f.SHA256 {
			err = fmt.Errorf("%w: its checksum differs from the announced one", wire.ErrDamaged)
		}
		came <- err
		_ = in.CloseWithError(err)
	}()
	err := t.putSnapshot(ctx, snapshotName(t.id, i), out, f.Bytes)
	_ = out.CloseWithError(err)
	cancel()
	if err != nil {
		<-came
		return err
	}
	return <-came
}

// catchUp stores entries until the backup has everything that was committed at some time after the
// snapshots. A cluster without a quorum cannot prove that, so after Pace.Timeout the entries of its
// reachable nodes are accepted.
func (t *taking) catchUp(ctx context.Context) error {
	end := time.Now().Add(t.o.Pace.Timeout)
	for {
		more, err := t.poll(ctx)
		if err != nil {
			return err
		}
		complete := !t.watch.complete(t.at).IsZero()
		t.unproven = !complete && !more && time.Now().After(end)
		if t.unproven {
			t.o.Logger.Warn(noQuorum)
		}
		if complete || t.unproven {
			return t.write(ctx)
		}
		if more {
			end = time.Now().Add(t.o.Pace.Timeout)
			continue
		}
		task.Sleep(ctx, t.o.Pace.Poll/10)
		if ctx.Err() != nil {
			return ctx.Err()
		}
	}
}

// poll reads the new entries of every group. If the buffer becomes full, poll writes it to a file
// and returns true, because more entries may be waiting.
func (t *taking) poll(ctx context.Context) (more bool, err error) {
	t.grow()
	for n := range t.at {
		i := (t.first + n) % len(t.at)
		if err := t.read(ctx, i); err != nil {
			return false, err
		}
		if t.piece.bytes >= pieceBytes {
			t.first = i + 1
			return true, t.write(ctx)
		}
	}
	return false, ctx.Err()
}

// grow adds the cluster's new Raft groups to the backup. They need no snapshot: their logs are
// retained and read from the start.
func (t *taking) grow() {
	for _, at := range t.watch.grow() {
		t.at = append(t.at, at)
		t.node = append(t.node, 0)
		t.lost = append(t.lost, time.Time{})
	}
}

// read buffers the new entries of group i, until the buffer is full. A temporary failure is not
// returned as an error; it only keeps the recovery point from advancing.
func (t *taking) read(ctx context.Context, i int) error {
	nodes := t.watch.furthest(t.m.Seed.Cluster, t.at[i], t.node[i])
	tally := map[wire.Status]int{}
	for _, n := range nodes {
		head, err := t.tap.Read(ctx, t.o.Sources[n], t.m.Seed.Cluster, t.at[i], pieceBytes-t.piece.bytes, func(item wire.Item) error {
			t.piece.add(t.at[i].Group, item, time.Now())
			t.at[i].Position = item.Position
			return nil
		})
		if head.Status == wire.Entries {
			t.node[i] = n
			t.lost[i] = time.Time{}
			return nil
		}
		if err != nil {
			t.o.Logger.Debug("cannot read from a node of the cluster", "address", t.o.Sources[n], "error", err)
		}
		tally[head.Status]++
	}
	switch at := t.at[i]; {
	case tally[wire.Mismatch] > 0:
		return fmt.Errorf("%w (group %d, entry %d)", errHistory, at.Group, at.Index)
	case len(nodes) > 0 && tally[wire.Purged] == len(nodes):
		return fmt.Errorf("%w (group %d, after entry %d)", errGap, at.Group, at.Index)
	case len(nodes) == 0 || tally[wire.Ahead] < len(nodes):
		t.lost[i] = time.Time{}
	case t.lost[i].IsZero():
		t.lost[i] = time.Now()
	case time.Since(t.lost[i]) > 4*t.o.Pace.Timeout:
		return fmt.Errorf("%w: no node has reached this entry (group %d, entry %d)", errHistory, at.Group, at.Index)
	}
	return nil
}

// write stores the buffered entries as the backup's next log file, and advances the recovery point.
func (t *taking) write(ctx context.Context) error {
	t.newest = max(t.newest, t.piece.stamp)
	t.grow()
	if c := t.watch.complete(t.at); !c.IsZero() || t.unproven {
		t.until = latest(c, time.UnixMilli(t.newest))
	} else {
		t.until = latest(t.until, t.watch.covered(t.at).at)
	}
	b, err := t.piece.encode(&t.m, t.at)
	if err == nil {
		b, err = t.o.EncryptTo.encryptPiece(b)
	}
	if err != nil {
		return err
	}
	if err := t.put(ctx, pieceName(t.id, t.number+1, t.until, b), b); err != nil {
		return err
	}
	t.number++
	t.piece = piece{}
	t.written = time.Now()
	t.watch.keep(t.m.Seed.Cluster, t.at)
	if t.manifestFile == "" {
		return nil
	}
	if t.removed(ctx) {
		return errRemoved
	}
	if !t.damaged {
		t.watch.restorable(t.until)
	}
	return nil
}

// removed reports whether the backup's manifest is gone, without which its log files are useless.
// An operator or another run with a shorter retention may have removed the backup.
func (t *taking) removed(ctx context.Context) bool {
	file, err := t.o.To.Open(ctx, t.manifestFile)
	if err == nil {
		_, _ = io.Copy(io.Discard, file) // so that the connection to an S3 store is reused
		_ = file.Close()
	}
	return errors.Is(err, os.ErrNotExist)
}

func latest(times ...time.Time) time.Time { return slices.MaxFunc(times, time.Time.Compare) }

func earliest(times ...time.Time) time.Time { return slices.MinFunc(times, time.Time.Compare) }

// from returns the timestamp of the newest entry in the snapshots, in Unix ms. It is the earliest
// time to which all groups can be restored.
func (m *manifest) from() (stamp int64) {
	for _, f := range m.Seed.Files {
		stamp = max(stamp, f.Stamp)
	}
	return stamp
}

// leave stops reading, and releases the log that the cluster retains for this backup.
func (t *taking) leave() {
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
	defer cancel()
	t.watch.done(ctx, t.o.Logger)
	t.stop()
}

// discard removes the files of a failed backup.
func (t *taking) discard() error {
	ctx, cancel := context.WithTimeout(context.Background(), writeLast)
	defer cancel()
	return remove(ctx, t.o.To, t.id)
}

// remove deletes a backup's files. The manifest is deleted first, so that the files left by an
// interruption do not count as a usable backup.
func remove(ctx context.Context, p Place, id string) error {
	list, err := p.List(ctx)
	if err != nil {
		return err
	}
	var names [2][]string // the manifest, and the other files
	for _, f := range list {
		if belongsTo(f, id) {
			names[rank(f)] = append(names[rank(f)], f.Name)
		}
	}
	if err := p.Remove(ctx, names[0]...); err != nil {
		return err
	}
	return p.Remove(ctx, names[1]...)
}
