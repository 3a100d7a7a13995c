package backup

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/understudy-mq/understudy/internal/panics"
	"github.com/understudy-mq/understudy/internal/task"
)

// follow keeps a backup up to date until ctx ends. It starts a new backup when the current one is
// older than Pace.Renew, is damaged, or cannot be continued.
func (r *run) follow(ctx context.Context) error {
	defer r.startUpkeep(ctx)()
	t, err := r.resume(ctx)
	if t == nil && err == nil {
		t, err = r.anew(ctx, 1) // a single attempt, so that a wrong setup is reported at once
	}
	if err != nil {
		return err
	}
	var next *beginning
	defer func() { next.end() }()
	for ctx.Err() == nil {
		t.damaged = r.damaged.Load() == t.id
		if next == nil && r.outdated(t) {
			next = r.aside(ctx, t)
		}
		if fresh, over := next.outcome(); over {
			next = nil
			if fresh != nil { // the previous backup continued until the new one was complete
				t.retire()
				t = fresh
				r.adopt(t)
			}
		}
		err := t.step(ctx)
		switch {
		case ctx.Err() != nil:
		case errors.Is(err, errGap), errors.Is(err, errHistory), errors.Is(err, errReplaced), errors.Is(err, errRemoved):
			r.o.Logger.Warn("this backup cannot continue; starting a new one", "backup", t.id, "until", t.until, "reason", err)
			t.retire()
			t = r.restart(ctx, next, err)
			next = nil
			if t == nil { // ctx has ended
				return nil
			}
		case err == nil:
			r.o.Stored(Stored{t.id, t.until, t.complete})
		default:
			r.o.Failed(err)
			r.o.Logger.Error("the backup failed temporarily; retrying", "backup", t.id, "until", t.until, "error", err)
			task.Sleep(ctx, r.o.Pace.Retry)
		}
	}
	return t.suspend()
}

// repairAgain is the minimum time between two replacements of a damaged backup, as a multiple of
// Pace.Again. A storage that damages every backup would otherwise be filled with them.
const repairAgain = 6

// erasedSooner divides Pace.Again after an erasure, for which an operator waits.
const erasedSooner = 10

// outdated reports whether a backup is due to be replaced. That includes a start time more than an
// hour in the future, which a wrong clock has written. The age is by the cluster's clock, because
// hosts with different clocks may continue a backup in turn.
func (r *run) outdated(t *taking) bool {
	age := time.Since(t.watch.localTime(t.m.Began))
	repair := t.damaged && time.Since(r.repaired) > repairAgain*r.o.Pace.Again
	if r.o.Erased != nil && t.m.Began <= r.o.Erased().UnixMilli() && time.Since(r.began) > r.o.Pace.Again/erasedSooner {
		return true
	}
	return (age > r.o.Pace.Renew || age < -time.Hour || repair) && time.Since(r.began) > r.o.Pace.Again
}

// step polls the cluster once for new entries, and writes the buffered ones to a file if that is
// due.
func (t *taking) step(ctx context.Context) error {
	if t.piece.bytes < pieceBytes { // a piece that is still full has failed to be written, and is retried first
		more, err := t.poll(ctx)
		if err != nil {
			return err
		}
		if more {
			t.noteComplete()
			return nil
		}
	}
	if t.dueIn() <= 0 {
		if err := t.write(ctx); err != nil {
			return err
		}
	}
	t.noteComplete()
	t.logReachability()
	if _, a := t.watch.serving(""); a.Cluster != t.m.Seed.Cluster && a.Generation.Over(t.m.Seed.Generation) {
		return fmt.Errorf("%w: %s", errReplaced, a.Cluster)
	}
	pause := t.o.Pace.Poll
	if t.piece.bytes > 0 {
		pause = min(pause, t.dueIn())
	}
	task.Sleep(ctx, pause)
	return nil
}

// dueIn returns the time until the next log file must be written. Buffered entries are due by the
// time of their commit, because they may have waited for an earlier run, or for an unreachable node.
func (t *taking) dueIn() time.Duration {
	switch {
	case t.piece.bytes >= pieceBytes:
		return 0
	case t.piece.bytes > 0:
		committed := earliest(t.piece.since, t.watch.localTime(t.piece.oldest))
		return t.o.Pace.Piece - time.Since(committed)
	case t.until.UnixMilli() < t.newest && !t.watch.complete(t.at).IsZero(): // the last file was written without a proof
		return 0
	}
	return t.o.Pace.Mark - time.Since(t.written)
}

// noteComplete advances the time before which every commit is stored, unless entries are buffered.
func (t *taking) noteComplete() {
	if t.piece.bytes == 0 {
		t.grow()
		t.complete = latest(t.complete, t.watch.covered(t.at).asked)
	}
}

// logReachability logs when the cluster becomes unreachable, and when it becomes reachable again.
func (t *taking) logReachability() {
	list, _ := t.watch.serving(t.m.Seed.Cluster)
	switch {
	case len(list) == 0 && !t.alone:
		why, _ := t.watch.why()
		t.o.Logger.Warn("the backup is waiting for the cluster", "backup", t.id, "until", t.until, "reason", why)
	case len(list) > 0 && t.alone:
		t.o.Logger.Info("the backup has resumed", "backup", t.id)
	}
	t.alone = len(list) == 0
}

// conclude reads the cluster's latest entries and writes a final log file, so that every entry
// received is stored.
func (t *taking) conclude() error {
	ctx, cancel := context.WithTimeout(context.Background(), writeLast)
	defer cancel()
	if err := t.readCommitted(ctx); err != nil {
		t.o.Logger.Debug("the last entries could not be read", "backup", t.id, "error", err)
	}
	if err := t.write(ctx); err != nil {
		return fmt.Errorf("the last entries of backup %s could not be written, it ends at %s: %w", t.id, moment(t.until), err)
	}
	return nil
}

// readCommitted reads until it has every entry that was committed before the call, for at most readLast. One poll is
// not enough: the node that answers it may not have applied the last confirmed messages yet.
func (t *taking) readCommitted(ctx context.Context) error {
	const pause = 50 * time.Millisecond
	for called := time.Now(); time.Since(called) < readLast; {
		more, err := t.poll(ctx)
		if err != nil {
			return err
		}
		if more {
			continue
		}
		serving, _ := t.watch.serving(t.m.Seed.Cluster)
		if len(serving) == 0 || t.watch.covered(t.at).asked.After(called) {
			break
		}
		task.Sleep(ctx, pause)
	}
	return nil
}

// suspend writes the last entries and stops reading. The cluster keeps retaining its log, within
// its retention limits, so that the next run can resume this backup.
func (t *taking) suspend() error {
	defer t.stop()
	if !t.o.HandOver {
		return t.conclude()
	}
	if t.piece.bytes == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), writeHandOver)
	defer cancel()
	if err := t.write(ctx); err != nil {
		t.o.Logger.Debug("the buffered entries are left to the next run", "backup", t.id, "error", err)
	}
	return nil
}

// retire finishes a backup that a new one replaces, and releases the log that the cluster retains
// for it.
func (t *taking) retire() {
	if err := t.conclude(); err != nil {
		t.o.Logger.Warn("the backup ended before the cluster's last entry", "error", err)
	}
	t.leave()
}

// anew takes a new backup in at most tries attempts. 0 means unlimited attempts.
func (r *run) anew(ctx context.Context, tries int) (*taking, error) {
	r.began = time.Now()
	t, err := r.begin(ctx, tries)
	if err == nil {
		r.adopt(t)
	}
	return t, err
}

// adopt announces a new backup, and requests its verification and the pruning.
func (r *run) adopt(t *taking) {
	r.o.Logger.Info("the backup is complete, and continues with new entries", "backup", t.id, "cluster", t.m.Seed.Cluster, "until", t.until)
	r.upkeepSoon(t.id)
}

// restart returns the successor of a backup that cannot continue, or nil if ctx has ended. That is
// the backup in the background, if there is one and it succeeds.
func (r *run) restart(ctx context.Context, next *beginning, reason error) *taking {
	if t := next.await(); t != nil {
		r.adopt(t)
		return t
	}
	// If every backup fails, the cluster would take snapshots continuously without this wait.
	if wait := r.o.Pace.Again - time.Since(r.restarted); wait > 0 {
		r.o.Failed(fmt.Errorf("%w; a new backup begins at most every %v", reason, r.o.Pace.Again))
		task.Sleep(ctx, wait)
	}
	r.restarted = time.Now()
	t, _ := r.anew(ctx, 0) // it fails only if ctx has ended
	return t
}

// beginning is a new backup that is taken in the background while the previous one continues.
type beginning struct {
	stop  context.CancelFunc
	whole chan *taking // receives the complete backup, or nil if it has failed
}

// aside begins the successor of a backup.
func (r *run) aside(ctx context.Context, previous *taking) *beginning {
	if previous.damaged {
		r.repaired = time.Now()
	}
	ctx, stop := context.WithCancel(ctx)
	b := &beginning{stop, make(chan *taking, 1)}
	r.began = time.Now()
	go func() {
		defer panics.Recover(r.o.Logger, panics.Task, func() { b.whole <- nil })
		t, err := r.begin(ctx, 1)
		if err != nil && ctx.Err() == nil {
			r.o.Logger.Warn("the next backup failed; continuing the current one", "error", err)
		}
		b.whole <- t
	}()
	return b
}

// outcome reports, without waiting, whether the background backup is over. It returns that backup,
// or nil if it has failed. A nil receiver is never over.
func (b *beginning) outcome() (t *taking, over bool) {
	if b == nil {
		return nil, false
	}
	select {
	case t = <-b.whole:
		b.stop()
		return t, true
	default:
		return nil, false
	}
}

// await waits for the background backup. It returns nil if that has failed, or if b is nil.
func (b *beginning) await() *taking {
	if b == nil {
		return nil
	}
	defer b.stop()
	return <-b.whole
}

// end cancels the background backup, and waits until its goroutines have stopped.
func (b *beginning) end() {
	if b == nil {
		return
	}
	b.stop()
	if t := <-b.whole; t != nil {
		t.stop()
	}
}

// resume continues the previous backup, and returns nil if there is none. A backup that is due to
// be replaced is continued too, so that it stores the changes until its successor is complete.
func (r *run) resume(ctx context.Context) (*taking, error) {
	b, err := r.previous(ctx)
	if b == nil {
		return nil, err
	}
	h, err := b.end(ctx)
	if errors.As(err, new(damaged)) {
		r.o.Logger.Warn("a damaged backup is not resumed; starting a new one", "backup", b.ID, "error", err)
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	t := r.taking(b.ID)
	t.m = b.manifest
	t.manifestFile = b.manifestFile
	t.number = b.pieces[len(b.pieces)-1].number
	t.until = b.Until
	t.written = time.Now()
	t.newest = b.manifest.from()
	t.readFrom(h.At)
	t.watch.restorable(t.until)
	_, _ = t.watch.await(ctx, r.o.Pace.Timeout) // the first step reports a cluster that stays unavailable

	r.upkeepSoon(b.ID) // the last run may have been stopped before it verified or pruned
	r.o.Logger.Info("resuming an existing backup", "backup", t.id, "cluster", b.Cluster, "until", t.until)
	return t, nil
}

// previous returns the current primary's newest complete backup that has the run's encryption keys,
// or nil.
func (r *run) previous(ctx context.Context) (*Backup, error) {
	if r.o.Previous != nil {
		return r.o.Previous(), nil
	}
	list, err := List(ctx, r.o.To)
	if err != nil || len(list) == 0 {
		return nil, err
	}
	cluster, err := r.serving(ctx)
	if err != nil {
		return nil, err
	}
	for _, b := range slices.Backward(list) {
		if b.State == Whole && b.Cluster == cluster && slices.Equal(b.EncryptedTo, r.o.EncryptTo.names) {
			return b, nil
		}
	}
	return nil, nil
}

// serving returns the cluster ID of the current primary among the nodes in RunOptions.Sources.
func (r *run) serving(ctx context.Context) (string, error) {
	t := r.taking(newID(time.Now()))
	defer t.leave()
	a, err := t.watch.await(ctx, r.o.Pace.Timeout)
	return a.Cluster, err
}
