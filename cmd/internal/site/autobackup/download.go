package autobackup

import (
	"context"
	"errors"
	"io"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/site/backup"
	"github.com/understudy-mq/understudy/link/wire"
)

// Download takes a single backup, and writes it to w as a tar archive. For progress, see
// backup.RunOptions.SendsProgress.
func (s *Service) Download(ctx context.Context, by string, e api.BackupEncryption, progress bool, w io.Writer) error {
	if s.o.Groups.ReadOnly() != nil {
		return api.Unavailable{Err: errors.New("this cluster is a standby or a former primary: take the backup from the primary")}
	}
	recipients, err := s.recipients(e)
	if err != nil {
		return err
	}
	if s.downloading.Swap(true) {
		return api.Conflict{Err: errors.New("this node is sending another backup: wait for it, or use another node")}
	}
	defer s.downloading.Store(false)
	s.audit(ctx, by, "backup_downloaded", "")
	// The backup counts only once its receiver confirms that it is stored.
	o := s.runOptions(recipients, func(_ context.Context, b *wire.Beat) { b.Restorable = 0 })
	o.SendsProgress = progress
	if err := backup.Send(ctx, o, w); err != nil {
		s.o.Logger.Warn("the download of a backup failed", "user", by, "error", err)
		return api.Unavailable{Err: err}
	}
	return nil
}

// Confirm records that a downloaded backup is stored, for the age of the last backup.
func (s *Service) Confirm(r api.BackupReceipt) error {
	if r.Cluster != s.o.Groups.ClusterID() || r.Until.IsZero() {
		return errors.New("a receipt needs this cluster's id in cluster, and the backup's recovery point in until")
	}
	s.o.BackedUp(r.Until.UnixMilli())
	return nil
}
