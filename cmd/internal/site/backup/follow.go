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
// older than Pace.Renew or cannot be continued.
func (r *run) follow(ctx context.Context) error {
	defer r.startPruner(ctx)()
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
		if next == nil && r.old(time.UnixMilli(t.m.Began)) && time.Since(r.began) > r.o.Pace.Again {
			next = r.aside(ctx)
		}
		if fresh, over := next.outcome(); over {
			next = nil
			if fresh != nil { // the previous backup continued until the new one was complete
				t.retire()
				t = fresh
				r.o.Logger.Info("the next backup is complete, and continues with new entries", "backup", t.id, "until", t.until)
				r.pruneSoon(t.m.Seed.Cluster)
			}
		}
		err := t.step(ctx)
		switch {
		case ctx.Err() != nil:
		case errors.Is(err, errGap), errors.Is(err, errHistory), errors.Is(err, errReplaced):
			r.o.Logger.Warn("this backup cannot continue; starting a new one", "backup", t.id, "until", t.until, "reason", err)
			t.retire()
			// Wait between starts. If every backup fails, the cluster would otherwise take snapshots
			// continuously.
			task.Sleep(ctx, r.o.Pace.Again-time.Since(r.began))
			if t, err = r.anew(ctx, 0); err != nil { // ctx has ended
				return nil
			}
		case err == nil:
			r.o.Stored(t.id, t.until)
		default:
			r.o.Failed(err)
			r.o.Logger.Error("the backup failed temporarily; retrying", "backup", t.id, "until", t.until, "error", err)
			task.Sleep(ctx, r.o.Pace.Retry)
		}
	}
	return t.suspend()
}

// old reports whether a backup with this start time is due to be replaced. That includes a start
// time more than an hour in the future, which a wrong clock has written.
func (r *run) old(began time.Time) bool {
	age := time.Since(began)
	return age > r.o.Pace.Renew || age < -time.Hour
}

// step polls the cluster once for new entries, and writes the buffered ones to a file if that is
// due.
func (t *taking) step(ctx context.Context) error {
	if t.piece.bytes < pieceBytes { // a piece that is still full has failed to be written, and is retried first
		more, err := t.poll(ctx)
		if more || err != nil {
			return err
		}
	}
	switch {
	case t.piece.bytes >= pieceBytes, t.piece.bytes > 0 && time.Since(t.piece.since) >= t.o.Pace.Piece,
		t.piece.bytes == 0 && time.Since(t.written) >= t.o.Pace.Mark:
		if err := t.write(ctx); err != nil {
			return err
		}
	}
	t.logReachability()
	if _, a := t.watch.serving(""); a.Cluster != t.m.Seed.Cluster && a.Generation.Over(t.m.Seed.Generation) {
		return fmt.Errorf("%w: %s", errReplaced, a.Cluster)
	}
	task.Sleep(ctx, t.o.Pace.Poll)
	return nil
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
	for more, end := true, time.Now().Add(readLast); more && time.Now().Before(end); {
		var err error
		if more, err = t.poll(ctx); err != nil {
			t.o.Logger.Debug("the last entries could not be read", "backup", t.id, "error", err)
			break
		}
	}
	if err := t.write(ctx); err != nil {
		return fmt.Errorf("the last entries of backup %s could not be written, it ends at %s: %w", t.id, moment(t.until), err)
	}
	return nil
}

// suspend writes the last entries and stops reading. The cluster keeps retaining its log, within
// its retention limits, so that the next run can resume this backup.
func (t *taking) suspend() error {
	defer t.stop()
	if t.o.HandOver {
		return nil
	}
	return t.conclude()
}

// retire finishes a backup that a new one replaces, and releases the log that the cluster retains
// for it.
func (t *taking) retire() {
	if err := t.conclude(); err != nil {
		t.o.Logger.Warn("the backup ended before the cluster's last entry", "error", err)
	}
	t.leave()
}

// anew takes a new backup in at most tries attempts, and then requests pruning. 0 means unlimited
// attempts.
func (r *run) anew(ctx context.Context, tries int) (*taking, error) {
	r.began = time.Now()
	t, err := r.begin(ctx, tries)
	if err == nil {
		r.o.Logger.Info("the backup is complete, and continues with new entries",
			"backup", t.id, "cluster", t.m.Seed.Cluster, "until", t.until)
		r.pruneSoon(t.m.Seed.Cluster)
	}
	return t, err
}

// beginning is a new backup that is taken in the background while the previous one continues.
type beginning struct {
	stop  context.CancelFunc
	whole chan *taking // receives the complete backup, or nil if it has failed
}

func (r *run) aside(ctx context.Context) *beginning {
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

// resume continues the current primary's newest complete backup. It skips backups that are due to
// be replaced or have other encryption keys, and returns nil if none is left.
func (r *run) resume(ctx context.Context) (*taking, error) {
	list, err := List(ctx, r.o.To)
	if err != nil || len(list) == 0 {
		return nil, err
	}
	cluster, err := r.serving(ctx)
	if err != nil {
		return nil, err
	}
	for _, b := range slices.Backward(list) {
		if b.State != Whole || b.Cluster != cluster || r.old(b.Began) || !slices.Equal(b.EncryptedTo, r.o.EncryptTo.names) {
			continue
		}
		if !r.o.Resumes(b.ID) {
			continue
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
		t.number = b.pieces[len(b.pieces)-1].number
		t.until = b.Until
		t.written = time.Now()
		t.newest = b.manifest.from()
		t.readFrom(h.At)
		t.whole = true
		t.watch.restorable(t.until)
		_, _ = t.watch.await(ctx, r.o.Pace.Timeout) // the first step reports a cluster that stays unavailable

		r.pruneSoon(b.Cluster) // the last run may have been stopped while it pruned
		r.o.Logger.Info("resuming an existing backup", "backup", t.id, "cluster", b.Cluster, "until", t.until)
		return t, nil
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
