package backup

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"
)

// follow keeps a backup up to date until ctx ends, and begins another one where that is due, or the
// only way to go on.
func (r *run) follow(ctx context.Context) error {
	defer r.startPruner(ctx)()
	t, err := r.resume(ctx)
	if t == nil && err == nil {
		t, err = r.anew(ctx, 1) // what is wrong at the very start is told at once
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
			if fresh != nil { // until then the former one goes on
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
			// Not too soon after the last beginning: where they always break off, snapshots would be all
			// that the source does.
			pause(ctx, r.o.Pace.Again-time.Since(r.began))
			if t, err = r.anew(ctx, 0); err != nil { // ctx has ended
				return nil
			}
		case err != nil:
			r.o.Logger.Error("the backup failed temporarily; retrying", "backup", t.id, "until", t.until, "error", err)
			pause(ctx, r.o.Pace.Retry)
		}
	}
	return t.suspend()
}

// old says whether a backup that began then is to be replaced. One that is to begin yet was written
// while the clock was wrong.
func (r *run) old(began time.Time) bool {
	age := time.Since(began)
	return age > r.o.Pace.Renew || age < -time.Hour
}

// step is one look, and a piece if one is due.
func (t *taking) step(ctx context.Context) error {
	if t.piece.bytes < pieceBytes { // else it could not be written, and is tried again
		more, err := t.look(ctx)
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
	t.tell()
	if _, a := t.watch.serving(""); a.Cluster != t.m.Seed.Cluster && a.Generation.Over(t.m.Seed.Generation) {
		return fmt.Errorf("%w: %s", errReplaced, a.Cluster)
	}
	pause(ctx, t.o.Pace.Look)
	return nil
}

// tell says when the source cannot be read any more, and when it can be again.
func (t *taking) tell() {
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

// conclude reads and writes what there is by now: nothing that has come is to be in no backup.
func (t *taking) conclude() error {
	ctx, cancel := context.WithTimeout(context.Background(), writeLast)
	defer cancel()
	for more, end := true, time.Now().Add(readLast); more && time.Now().Before(end); {
		var err error
		if more, err = t.look(ctx); err != nil {
			t.o.Logger.Debug("the last entries could not be read", "backup", t.id, "error", err)
			break
		}
	}
	if err := t.write(ctx); err != nil {
		return fmt.Errorf("the last entries of backup %s could not be written, it ends at %s: %w", t.id, moment(t.until), err)
	}
	return nil
}

// suspend ends a run. The source goes on keeping its log, as its hold says: the next run may go on
// from here.
func (t *taking) suspend() error {
	defer t.stop()
	return t.conclude()
}

// retire ends a backup, in whose place another one comes.
func (t *taking) retire() {
	if err := t.conclude(); err != nil {
		t.o.Logger.Warn("the backup ended before the cluster's last entry", "error", err)
	}
	t.leave()
}

// anew begins a backup in so many tries, 0 for no end of them.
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

// beginning is a backup that begins while the former one goes on.
type beginning struct {
	stop  context.CancelFunc
	whole chan *taking // nil where it came to nothing
}

func (r *run) aside(ctx context.Context) *beginning {
	ctx, stop := context.WithCancel(ctx)
	b := &beginning{stop, make(chan *taking, 1)}
	r.began = time.Now()
	go func() {
		t, err := r.begin(ctx, 1)
		if err != nil && ctx.Err() == nil {
			r.o.Logger.Warn("the next backup failed; continuing the current one", "error", err)
		}
		b.whole <- t
	}()
	return b
}

// outcome is the backup that has begun, nil if it came to nothing; nothing is over where none
// begins.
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

// end waits until nothing of it is under way.
func (b *beginning) end() {
	if b == nil {
		return
	}
	b.stop()
	if t := <-b.whole; t != nil {
		t.stop()
	}
}

// resume takes up the newest backup of the cluster that serves, if there is one that is not due to
// be replaced; nil if not.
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
		h, err := b.end(ctx)
		if err != nil {
			return nil, err
		}
		t := r.taking(b.ID)
		t.m, t.number, t.until, t.written, t.newest = b.manifest, b.pieces[len(b.pieces)-1].number, b.Until, time.Now(), b.manifest.from()
		t.begins(h.At)
		t.whole = true
		t.watch.restorable(t.until)
		r.pruneSoon(b.Cluster) // the last run may have been stopped while it pruned
		r.o.Logger.Info("resuming an existing backup", "backup", t.id, "cluster", b.Cluster, "until", t.until)
		return t, nil
	}
	return nil, nil
}

// serving is the cluster that the source's nodes are of.
func (r *run) serving(ctx context.Context) (string, error) {
	t := r.taking(newID(time.Now()))
	defer t.leave()
	a, err := t.watch.await(ctx, r.o.Pace.Timeout)
	return a.Cluster, err
}
