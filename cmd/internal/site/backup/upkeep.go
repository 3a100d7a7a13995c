package backup

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/understudy-mq/understudy/internal/panics"
	"github.com/understudy-mq/understudy/internal/task"
)

// pruneEvery is the longest time between two searches for old backups and abandoned uploads to
// delete.
const pruneEvery = 6 * time.Hour

// readTries is the number of attempts to read a new backup back.
const readTries = 3

// readBack verifies the backup that the run has stored, and returns it with the listing of the
// storage. The error has the type damaged unless the storage cannot be read.
func (r *run) readBack(ctx context.Context, id string) (list []*Backup, b *Backup, err error) {
	for try := 1; ; try++ {
		list, b, err = r.find(ctx, id)
		if err == nil {
			err = b.intact(ctx)
		}
		corrupt := b != nil && len(b.notes) > 0
		if err == nil || corrupt || try == readTries || ctx.Err() != nil {
			return list, b, err
		}
		task.Sleep(ctx, r.o.Pace.Retry)
	}
}

// find lists the storage, and returns the listing and the backup with this ID.
func (r *run) find(ctx context.Context, id string) ([]*Backup, *Backup, error) {
	list, err := List(ctx, r.o.To)
	if err != nil {
		return nil, nil, err
	}
	i := slices.IndexFunc(list, func(b *Backup) bool { return b.ID == id && b.State != Unfinished })
	if i < 0 {
		return list, nil, damaged{id, "its manifest is missing"}
	}
	if list[i].State == Unreadable { // it would otherwise count as damaged, and be removed
		return nil, nil, list[i].refusal
	}
	return list, list[i], nil
}

// prune removes abandoned S3 uploads, and the backups beyond RunOptions.Keep.
func (r *run) prune(ctx context.Context, list []*Backup, current *Backup) {
	if store, ok := r.o.To.(*bucket); ok {
		if err := store.abortAbandoned(ctx, list); err != nil {
			r.o.Logger.Warn("abandoned uploads could not be removed", "error", err)
		}
	}
	Prune(ctx, list, current, r.o.Keep, 0, r.o.Logger)
}

// upkeep prunes the storage, after verifying the run's current backup if verify is set. It returns
// an error only if that backup is damaged. A storage that cannot be read is logged, because the
// backup is stored nevertheless.
func (r *run) upkeep(ctx context.Context, id string, verify bool) error {
	read := r.find
	if _, isStore := r.o.To.(*bucket); verify && !r.o.SkipVerify {
		read = r.readBack
	} else if r.o.Keep <= 0 && !isStore {
		return nil
	}
	list, current, err := read(ctx, id)
	switch {
	case err == nil:
		r.prune(ctx, list, current)
	case errors.As(err, new(damaged)) && !r.o.SkipVerify:
		return err
	case ctx.Err() == nil:
		r.o.Logger.Warn("the backup is stored but could not be read back, so older backups are kept", "backup", id, "error", err)
	}
	return nil
}

// startUpkeep verifies and prunes in the background of a continuous backup, on request. It also
// prunes periodically, for uploads that were too recent to remove before. It returns the function
// that stops this work.
func (r *run) startUpkeep(ctx context.Context) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	r.due = make(chan string, 1)
	done := make(chan struct{})
	go func() {
		defer close(done)
		defer panics.Recover(r.o.Logger, panics.Task, nil)
		for id := ""; ; {
			requested := false
			select {
			case id, requested = <-r.due:
			case <-time.After(pruneEvery):
			case <-ctx.Done():
				return
			}
			if id == "" {
				continue
			}
			if err := r.upkeep(ctx, id, requested); err != nil {
				r.o.Logger.Error("the backup is damaged and will be replaced; older backups are kept", "backup", id, "error", err)
				r.damaged.Store(id)
			}
		}
	}()
	return func() {
		cancel()
		<-done
	}
}

// upkeepSoon requests the verification of a backup and a pruning, replacing any pending request.
func (r *run) upkeepSoon(id string) {
	select {
	case <-r.due:
	default:
	}
	r.due <- id
}
