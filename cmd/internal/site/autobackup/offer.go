package autobackup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/site/backup"
)

// readAuditInterval is the time for which one line of the audit log stands for a user's reads of the backups.
const readAuditInterval = 10 * time.Minute

// offered is the last listing of the backups. A restore reads thousands of files, and a listing for each would take hours.
type offered struct {
	mu       sync.Mutex
	revision string // of the plan
	offer    *backup.Offer
	audited  map[string]time.Time // by user
}

// Files lists the files of the cluster's automatic backups.
func (s *Service) Files(ctx context.Context) ([]api.BackupFile, error) {
	offer, err := s.list(ctx)
	if err != nil {
		return nil, err
	}
	return offer.Files, nil
}

func (s *Service) list(ctx context.Context) (*backup.Offer, error) {
	p := s.refresh().plan
	if p.Revision == "" {
		return nil, api.Conflict{Err: errors.New("this cluster takes no automatic backups: name the place of others with --from")}
	}
	place, err := s.open(ctx, p.To, p.S3)
	if err != nil {
		return nil, api.Unavailable{Err: err}
	}
	offer, err := backup.NewOffer(ctx, place, s.o.Groups.ClusterID())
	if err != nil {
		return nil, api.Unavailable{Err: err}
	}
	if len(offer.Files) == 0 {
		return nil, api.Conflict{Err: fmt.Errorf("%s has no backup of this cluster yet: for those of another, name it with --from", place)}
	}
	s.offered.mu.Lock()
	defer s.offered.mu.Unlock()
	s.offered.revision = p.Revision
	s.offered.offer = offer
	return offer, nil
}

// ListBefore adds to an erasure's state the automatic backups that may have data from before a time.
func (s *Service) ListBefore(ctx context.Context, before time.Time, to *api.Erasure) {
	p := s.refresh().plan
	if p.Revision == "" {
		return
	}
	to.BackupsIn = p.To
	var list []*backup.Backup
	place, err := s.open(ctx, p.To, p.S3)
	if err == nil {
		list, err = backup.List(ctx, place)
	}
	to.BackupsError = errorText(err)
	related := backup.Related(list, s.o.Groups.ClusterID())
	for _, b := range list {
		if (b.Cluster == "" || slices.Contains(related, b)) && b.Predates(before) {
			to.Backups = append(to.Backups, api.EarlierBackup{ID: b.ID, Until: b.Until, Bytes: b.Bytes})
		}
	}
}

// CopyFile writes a file of the cluster's automatic backups to w, as it is stored.
func (s *Service) CopyFile(ctx context.Context, by, name string, w io.Writer) (err error) {
	offer, first := s.offered.use(s.view.Load().plan.Revision, by)
	if first {
		s.audit(ctx, by, "backup_read", "")
	}
	if offer == nil || !offer.Has(name) { // another node may have listed the files
		if offer, err = s.list(ctx); err != nil {
			return err
		}
	}
	in, err := offer.Open(ctx, name)
	if err == nil {
		defer in.Close()
		_, err = io.Copy(w, in)
	}
	switch {
	case errors.Is(err, os.ErrNotExist):
		return api.NotFound{Err: errors.New("the cluster's backups have no such file")}
	case err != nil:
		return api.Unavailable{Err: err}
	}
	return nil
}

// use returns the listing of a plan's backups, or nil. It reports whether the user's read must be audited.
func (o *offered) use(revision, by string) (offer *backup.Offer, first bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	maps.DeleteFunc(o.audited, func(_ string, at time.Time) bool { return time.Since(at) > readAuditInterval })
	_, known := o.audited[by]
	if !known {
		o.audited[by] = time.Now()
	}
	if o.revision != revision {
		return nil, !known
	}
	return o.offer, !known
}
