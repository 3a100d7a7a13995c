package backup

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/minio/minio-go/v7"
)

// abandonedAfter is how long a multipart upload may get no part before it counts as abandoned. A
// live run sends a part, or gives up, within s3Tries stall timeouts.
const abandonedAfter = 30 * time.Minute

// abortAbandoned removes the multipart uploads of snapshots that got no part for abandonedAfter.
// Stores bill their parts, and no listing of files shows them.
func (b *bucket) abortAbandoned(ctx context.Context, list []*Backup) error {
	// Ages are measured against the newest file, so only the store's clock counts.
	var now time.Time
	prefixes := []string{""}
	for _, x := range list {
		now = latest(now, x.last())
		if x.State == Unfinished { // MinIO lists the uploads of one exact name only
			prefixes = append(prefixes, snapshotName(x.ID, len(x.seeds)))
		}
	}
	var failed error
	for _, prefix := range prefixes {
		failed = errors.Join(failed, b.abortUploads(ctx, prefix, now.Add(-abandonedAfter)))
	}
	return failed
}

// abortUploads removes the uploads of snapshots below a prefix that were last active before a time.
func (b *bucket) abortUploads(ctx context.Context, prefix string, before time.Time) error {
	for page := (minio.ListMultipartUploadsResult{IsTruncated: true}); page.IsTruncated; {
		var err error
		page, err = b.client.ListMultipartUploads(ctx, b.name, b.prefix+prefix, page.NextKeyMarker, page.NextUploadIDMarker, "", 1000)
		if err != nil {
			return unlessGone(err)
		}
		for _, u := range page.Uploads {
			if err := b.abortIfIdle(ctx, u, before); unlessGone(err) != nil {
				return fmt.Errorf("the upload of %s: %w", u.Key, err)
			}
		}
	}
	return nil
}

func (b *bucket) abortIfIdle(ctx context.Context, u minio.ObjectMultipartInfo, before time.Time) error {
	name, below := strings.CutPrefix(u.Key, b.prefix)
	id, file, _ := strings.Cut(name, "/")
	if !below || !isID(id) || strings.Contains(file, "/") {
		return nil // the upload does not belong to a backup under this prefix
	}
	active := u.Initiated
	for page := (minio.ListObjectPartsResult{IsTruncated: true}); page.IsTruncated && active.Before(before); {
		var err error
		if page, err = b.client.ListObjectParts(ctx, b.name, u.Key, u.UploadID, page.NextPartNumberMarker, 1000); err != nil {
			return err
		}
		for _, part := range page.ObjectParts {
			active = latest(active, part.LastModified)
		}
	}
	if !active.Before(before) {
		return nil
	}
	b.log.Info("removed an abandoned upload", "file", name, "last_active", active)
	return b.client.AbortMultipartUpload(ctx, b.name, u.Key, u.UploadID)
}

// unlessGone returns nil for the error that an upload does not exist.
func unlessGone(err error) error {
	if minio.ToErrorResponse(err).Code == "NoSuchUpload" {
		return nil
	}
	return err
}

// abortOwn removes the upload that a failed Put of a file has left. The S3 client cannot do that
// once the context of the Put is over.
func (b *bucket) abortOwn(ctx context.Context, name string) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), readLast)
	defer cancel()
	if err := unlessGone(b.client.RemoveIncompleteUpload(ctx, b.name, b.prefix+name)); err != nil {
		b.log.Warn("a failed upload remains until a later run removes it", "file", name, "error", err)
	}
}
