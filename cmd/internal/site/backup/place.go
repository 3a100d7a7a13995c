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

// Place is where backups lie. Names have slashes.
type Place interface {
	// Put writes a file of size bytes, which is there only once it is whole and lasts.
	Put(ctx context.Context, name string, from io.Reader, size int64) error
	Open(ctx context.Context, name string) (io.ReadCloser, error)
	// List has every file, in no order. What is no backup's may be among them.
	List(ctx context.Context) ([]File, error)
	// Remove removes files, in no order. A file that does not exist is no error.
	Remove(ctx context.Context, names ...string) error
	// String is the place for people.
	String() string
}

// File is one of a place.
type File struct {
	Name    string
	Bytes   int64
	Written time.Time
}

// placeError is the trouble of a place, not of the source.
type placeError struct{ error }

func (e placeError) Unwrap() error { return e.error }

func ofPlace(err error) bool { return errors.As(err, new(placeError)) }

// DefaultStallTimeout is the default of PlaceOptions.StallTimeout.
const DefaultStallTimeout = time.Minute

// PlaceOptions configure the access to an S3 store. Zero fields take defaults.
type PlaceOptions struct {
	StallTimeout time.Duration // after which a request that moves no byte is retried
	Logger       *slog.Logger
	Host         platform.Host // has the folder, or the network to the S3 store
}

// Open is the place that a command line names: s3://BUCKET/PATH, or a folder, which has to be
// there.
func Open(ctx context.Context, where string) (Place, error) { return PlaceOptions{}.Open(ctx, where) }

// Open is the function Open with these options.
func (o PlaceOptions) Open(ctx context.Context, where string) (Place, error) {
	if !strings.HasPrefix(where, s3Scheme) {
		return openFolder(o.Host.Disk(), where)
	}
	o.StallTimeout, o.Logger = cmp.Or(o.StallTimeout, DefaultStallTimeout), cmp.Or(o.Logger, slog.New(slog.DiscardHandler))
	return openBucket(ctx, where, o)
}
