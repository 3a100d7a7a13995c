package offline

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/understudy-mq/understudy/cmd/internal/monitor/timeline"
	"github.com/understudy-mq/understudy/cmd/internal/site/backup"
	"github.com/understudy-mq/understudy/cmd/internal/tools/console"
	"github.com/understudy-mq/understudy/internal/atrest"
	"github.com/understudy-mq/understudy/link"
	"github.com/understudy-mq/understudy/link/wire"
)

// FindMessages searches the backups of one cluster: that of the backup with the id, or else the
// newest that covers the search. It works on a temporary copy, which is encrypted with a key that
// is never stored.
func FindMessages(
	ctx context.Context, list []*backup.Backup, id string, keys backup.Identities, r timeline.Request,
) (result timeline.Result, err error) {
	chosen, gaps, err := backupsFor(list, id, r.Since, r.Until)
	if err != nil {
		return result, err
	}
	dir, err := os.MkdirTemp("", "understudy-find-")
	if err != nil {
		return result, err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	fs := atrest.New(vfs.Default, atrest.NewKey())
	file, err := fs.Create(filepath.Join(dir, "spool"), vfs.WriteCategoryUnspecified)
	if err != nil {
		return result, err
	}
	defer func() { err = errors.Join(err, file.Close()) }()
	spool := timeline.NewSpool(file)
	var until time.Time
	for _, b := range chosen {
		if err := b.Unlock(keys); err != nil {
			return result, err
		}
		if err := spoolBackup(ctx, b, spool, fs, filepath.Join(dir, b.ID), r.Progress); err != nil {
			return result, fmt.Errorf("backup %s: %w", b.ID, err)
		}
		if b.Until.After(until) {
			until = b.Until
		}
	}
	if r.Until > until.UnixMilli() {
		gaps = append(gaps, "the backups end at "+console.Time(until.UnixMilli()))
	}
	result, err = spool.Find(ctx, r, chosen[0].From, until)
	result.Gaps = append(result.Gaps, gaps...)
	result.Complete = result.Complete && len(gaps) == 0
	return result, err
}

// backupsFor returns the backups to search, the oldest first, and the reasons for leaving out
// others of that time.
func backupsFor(list []*backup.Backup, id string, since, until int64) (chosen []*backup.Backup, gaps []string, err error) {
	within := slices.DeleteFunc(slices.Clone(list), func(b *backup.Backup) bool {
		endsBefore := !b.Until.IsZero() && b.Until.UnixMilli() < since
		beginsAfter := until != 0 && b.From.UnixMilli() > until
		return endsBefore || beginsAfter || (id != "" && b.ID != id)
	})
	if len(within) == 0 && len(list) > 0 && id == "" {
		return nil, nil, errors.New("no backup covers the searched time: see understudy backup list")
	}
	_, newest, err := backup.Choose(within, id, time.Time{}, nil)
	if err != nil && !errors.Is(err, backup.ErrShort) { // that becomes a gap
		return nil, nil, err
	}
	for _, b := range within {
		switch _, _, err := backup.Choose(within, b.ID, time.Time{}, nil); {
		case err != nil:
			gaps = append(gaps, fmt.Sprintf("backup %s was not searched: %s", b.ID, b.Fault))
		case b.Cluster != newest.Cluster:
			gaps = append(gaps, fmt.Sprintf("backup %s is from before a failover: search it with --backup", b.ID))
		default:
			chosen = append(chosen, b)
			if b.State == backup.Short && b == newest && until == 0 { // otherwise the replay or the caller finds the gap
				gaps = append(gaps, fmt.Sprintf("backup %s was searched only up to %s: %s",
					b.ID, console.Time(b.Until.UnixMilli()), b.Fault))
			}
		}
	}
	return chosen, gaps, nil
}

func spoolBackup(ctx context.Context, b *backup.Backup, to *timeline.Spool, fs vfs.FS, dir string, progress func(string)) error {
	past, _, err := backup.Choose([]*backup.Backup{b}, b.ID, time.Time{}, func(done, total int64) {
		if progress != nil {
			progress(fmt.Sprintf("reading backup %s: %s of %s", b.ID, console.Bytes(done), console.Bytes(total)))
		}
	})
	if err == nil {
		err = past.Fetch(ctx, fs, dir)
	}
	if err != nil {
		return err
	}
	for _, f := range past.Seed().Files {
		path := link.SeedPath(dir, f.Position.Group)
		snapshot, err := fs.Open(path)
		if err == nil {
			err = errors.Join(to.AddSnapshot(f.Position.Group, f.Position.Index, snapshot), snapshot.Close(), fs.Remove(path))
		}
		if err != nil {
			return err
		}
	}
	return past.Entries(ctx, func(group uint64, item wire.Item) error { return to.AddEntry(group, item.Index, item.Data) })
}
