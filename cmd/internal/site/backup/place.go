package backup

import (
	"cmp"
	"context"
	"errors"
	"io"
	"log/slog"
	"strings"
	"time"

	"github.com/understudy-mq/understudy/internal/platform"
)

// Place is the storage for backups: a directory or an S3 bucket. File names are separated by
// slashes. Both kinds have this contract, which TestEveryKindOfPlaceKeepsTheContract checks.
type Place interface {
	// Put writes a file of size bytes. The file appears under its name only once it is complete, and
	// is durable when Put returns. It may be repeated with the same content.
	Put(ctx context.Context, name string, from io.Reader, size int64) error
	// Open returns os.ErrNotExist for a missing file.
	Open(ctx context.Context, name string) (io.ReadCloser, error)
	// List returns the files at the top and those of backups, in no particular order. A backup that
	// cannot be read is no error.
	List(ctx context.Context) ([]File, error)
	// Remove removes files, in no order. A file that does not exist is no error.
	Remove(ctx context.Context, names ...string) error
	// String returns the directory or URL, for use in messages.
	String() string
}

// File describes a file in the backup storage.
type File struct {
	Name    string
	Bytes   int64
	Written time.Time

	archived bool  // the store has moved it to a class from which it may not be readable
	err      error // why it cannot be examined; Name then ends with a slash if it is a backup's directory
}

// placeError marks a failure of the backup storage, as opposed to one of the cluster.
type placeError struct{ error }

func (e placeError) Unwrap() error { return e.error }

func ofPlace(err error) bool { return errors.As(err, new(placeError)) }

// DefaultStallTimeout is the default of PlaceOptions.StallTimeout.
const DefaultStallTimeout = time.Minute

// PlaceOptions configure the access to an S3 store. Zero fields take defaults.
type PlaceOptions struct {
	StallTimeout time.Duration // a request that transfers no data for this long is retried
	Logger       *slog.Logger
	Host         platform.Host // provides the file system, and the network to the S3 store

	// Endpoint, Region and the keys take precedence over the AWS variables.
	Endpoint, Region     string
	AccessKey, SecretKey string
	CA                   string // PEM certificates that replace the system's CAs
	InstanceRole         bool   // allows requests to the cloud's instance metadata service
}

// Open calls PlaceOptions.Open with the default options.
func Open(ctx context.Context, where string) (Place, error) { return PlaceOptions{}.Open(ctx, where) }

// Open opens the backup storage at where, which is s3://BUCKET/PATH or an existing directory.
func (o PlaceOptions) Open(ctx context.Context, where string) (Place, error) {
	if !InS3(where) {
		return openFolder(o.Host.Disk(), where)
	}
	o.StallTimeout, o.Logger = cmp.Or(o.StallTimeout, DefaultStallTimeout), cmp.Or(o.Logger, slog.New(slog.DiscardHandler))
	return openBucket(ctx, where, o)
}

// InS3 reports whether a backup location is in an S3 store.
func InS3(where string) bool { return strings.HasPrefix(where, s3Scheme) }
