package declared

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"log/slog"
	"slices"
	"strings"

	"github.com/understudy-mq/understudy/cmd/internal/config"
	"github.com/understudy-mq/understudy/cmd/internal/site/backup"
	"github.com/understudy-mq/understudy/internal/platform"
)

// Backups reads the places of the settings backup-to and restore-from, for the founder of an empty deployment.
type Backups struct {
	Host   platform.Host
	Config *config.Config
	Logger *slog.Logger
}

func (b Backups) open(ctx context.Context, where string) (backup.Place, error) {
	store, err := storeOf(b.Config, where)
	if err != nil {
		return nil, err
	}
	return backup.PlaceOptions{
		Host: b.Host, Logger: b.Logger, InstanceRole: b.Config.S3InstanceRole,
		Endpoint: store.Endpoint, Region: store.Region, CA: store.CA, AccessKey: store.AccessKey, SecretKey: store.SecretKey,
	}.Open(ctx, where)
}

func (b Backups) list(ctx context.Context, where string) ([]*backup.Backup, error) {
	place, err := b.open(ctx, where)
	if err != nil {
		return nil, err
	}
	return backup.List(ctx, place)
}

// MayFound returns nil if the deployment may begin without data. After the loss of all volumes, an empty cluster would
// serve in place of the lost one, and its backups would displace the only copy.
func (b Backups) MayFound(ctx context.Context) error {
	to := b.Config.BackupTo
	if to == "" {
		return nil
	}
	list, err := b.list(ctx, to)
	switch {
	case err != nil:
		return fmt.Errorf("all nodes are empty, but the backups of an earlier cluster cannot be ruled out: backup-to: %w", err)
	case len(list) > 0:
		return fmt.Errorf("all nodes are empty, but %s has backups. To restore them, set restore-from to that place. "+
			"To begin without data, choose another backup-to", to)
	}
	return nil
}

// Choose returns the backup that the settings select.
func (b Backups) Choose(ctx context.Context, progress func(done, total int64)) (*backup.Past, *backup.Backup, error) {
	cfg := b.Config
	if err := b.refuseRepeat(ctx); err != nil {
		return nil, nil, err
	}
	identities, err := backup.ReadIdentities(cfg.RestoreIdentityFile)
	if err != nil {
		return nil, nil, fmt.Errorf("restore-identity-file: %w", err)
	}
	list, err := b.list(ctx, cfg.RestoreFrom)
	if err != nil {
		return nil, nil, fmt.Errorf("restore-from: %w", err)
	}
	past, chosen, err := backup.Choose(list, cfg.RestoreBackup, cfg.RestoreTime(), progress)
	if err == nil {
		err = chosen.Unlock(identities)
	}
	if err != nil {
		inSettings := strings.NewReplacer("--backup ", "restore-backup: ", "--at", "restore-at", "--identity-file", "restore-identity-file")
		return nil, nil, fmt.Errorf("restore-from %s: %s", cfg.RestoreFrom, inSettings.Replace(err.Error()))
	}
	return past, chosen, b.refuseOutdated(ctx, chosen)
}

// refuseOutdated refuses a restore from a place that the backups have since left. The restored cluster would lack the
// newer messages, and its backups would displace those that have them.
func (b Backups) refuseOutdated(ctx context.Context, chosen *backup.Backup) error {
	to := b.Config.BackupTo
	if to == "" || to == b.Config.RestoreFrom {
		return nil
	}
	list, err := b.list(ctx, to)
	if err != nil {
		return fmt.Errorf("backup-to: %w", err)
	}
	restored := cmp.Or(b.Config.RestoreTime(), chosen.Until)
	if slices.ContainsFunc(list, func(other *backup.Backup) bool { return other.Until.After(restored) }) {
		return fmt.Errorf("%s has newer backups than restore-from. To restore them, set restore-from to that place. "+
			"To give them up, choose another backup-to", to)
	}
	return nil
}

// mark returns the name of the file in backup-to that records this restore, or "" if a repeat would be harmless.
func (b Backups) mark() string {
	cfg := b.Config
	if cfg.BackupTo == "" || (cfg.RestoreFrom == cfg.BackupTo && cfg.RestoreAt == "" && cfg.RestoreBackup == "") {
		return ""
	}
	return fmt.Sprintf("understudy-restored-%.8x", sha256.Sum256([]byte(cfg.RestoreFrom+"\n"+cfg.RestoreAt+"\n"+cfg.RestoreBackup)))
}

// refuseRepeat keeps a setting that was left in place from restoring an old moment after a second disaster.
func (b Backups) refuseRepeat(ctx context.Context) error {
	mark := b.mark()
	if mark == "" {
		return nil
	}
	place, err := b.open(ctx, b.Config.BackupTo)
	var files []backup.File
	if err == nil {
		files, err = place.List(ctx)
	}
	if err != nil {
		return fmt.Errorf("backup-to: %w", err)
	}
	if slices.ContainsFunc(files, func(f backup.File) bool { return f.Name == mark }) {
		return fmt.Errorf("this restore was applied before, so %s may have newer backups. To restore the newest, set restore-from to that "+
			"place, without restore-at and restore-backup. To repeat the restore, delete the file %s there", place, mark)
	}
	return nil
}

// NoteRestored records that the restore of the settings is done.
func (b Backups) NoteRestored(ctx context.Context) error {
	mark := b.mark()
	if mark == "" {
		return nil
	}
	place, err := b.open(ctx, b.Config.BackupTo)
	if err != nil {
		return err
	}
	return place.Put(ctx, mark, strings.NewReader(mark), int64(len(mark)))
}
