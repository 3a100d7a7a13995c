package link

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"runtime/debug"
	"strconv"
	"sync"
	"time"

	"github.com/understudy-mq/understudy/internal/panics"
	"github.com/understudy-mq/understudy/link/wire"
)

// One TCP connection carries a send buffer per round trip, 4 MiB by Linux's default. So a snapshot
// is requested in ranges over several connections, and written in order. Both sides keep these
// ranges in memory.
const (
	seedRangeBytes  = 8 << 20
	localRangeBytes = 1 << 20 // for a reader in the node's own process
	seedConnections = 4
	seedChunk       = 256 << 10
)

// fittedRangeBytes keeps the ranges in flight within a sixteenth of the runtime's memory limit, which a node sets to
// its memory alarm. It assumes that the primary has as much memory as its standby.
func fittedRangeBytes() int64 {
	share := debug.SetMemoryLimit(-1) / (16 * seedConnections) // a negative argument only reads the limit
	return min(max(share-share%localRangeBytes, localRangeBytes), seedRangeBytes)
}

// seedRange is a range of a file whose download has begun.
type seedRange struct {
	chunks chan []byte // buffered for the whole range; closed when the download ends
	err    error       // valid once chunks is closed
}

// writeError is a failure of a download's destination.
type writeError struct{ error }

func (e writeError) Unwrap() error { return e.error }

// resumeTimeout returns how long a download that has run for some time waits for its node to return,
// before it starts over. A node releases an unused snapshot after ten minutes.
func resumeTimeout(invested time.Duration) time.Duration { return min(invested, 10*time.Minute) }

// part downloads a file from the offset have to its end, or until a failure. It returns the number
// of bytes written.
func (f *fetch) part(
	ctx context.Context, address string, x wire.SeedFile, to io.Writer, have int64, progress func(int64),
) (n int64, err error) {
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	defer running.Wait()
	defer cancel()
	path := wire.PathSeed + "/" + f.seed.ID + "/" + strconv.FormatUint(x.Position.Group, 10)
	rangeBytes := f.client.rangeBytes
	if rangeBytes == 0 {
		rangeBytes = fittedRangeBytes()
	}
	var begun []*seedRange
	for next := have; have+n < x.Bytes; begun = begun[1:] {
		for ; len(begun) < seedConnections && next < x.Bytes; next += rangeBytes {
			r := &seedRange{chunks: make(chan []byte, rangeBytes/seedChunk)}
			from := next
			begun = append(begun, r)
			running.Go(func() {
				defer close(r.chunks)
				r.err = panics.Try(cmp.Or(f.o.Logger, slog.Default()), panics.Link, func() error {
					return f.client.download(ctx, address, path, from, min(from+rangeBytes, x.Bytes), r.chunks)
				})
			})
		}
		for chunk := range begun[0].chunks {
			written, err := to.Write(chunk)
			n += int64(written)
			if err != nil {
				return n, writeError{err}
			}
			if written > 0 {
				progress(have + n)
			}
		}
		if err := begun[0].err; err != nil {
			return n, fmt.Errorf("interrupted after %d of %d bytes: %w", have+n, x.Bytes, err)
		}
	}
	return n, nil
}

// download requests the byte range [from, end) of a file, and sends it to chunks.
func (c *client) download(ctx context.Context, address, path string, from, end int64, chunks chan<- []byte) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	stall := time.AfterFunc(seedStall, func() { cancel(errPaused) })
	defer stall.Stop()
	header := c.compression()
	header.Set("Range", fmt.Sprintf("bytes=%d-%d", from, end-1))
	r, err := c.do(ctx, http.MethodGet, address, path, nil, header)
	for err == nil && r.StatusCode == http.StatusAccepted { // the primary is advancing towards the range
		_ = r.Body.Close()
		stall.Reset(seedStall)
		r, err = c.do(ctx, http.MethodGet, address, path, nil, header)
	}
	if refused := (*refusal)(nil); errors.As(err, &refused) && refused.status == http.StatusNotFound {
		return fmt.Errorf("%w: %s", errSeedGone, refused.reason)
	}
	if err != nil {
		return caused(ctx, err)
	}
	defer r.Body.Close()
	if r.StatusCode != http.StatusPartialContent {
		return fmt.Errorf("%w: the primary does not answer range requests", wire.ErrDamaged)
	}
	body, err := decoded(r.Header, r.Body)
	for err == nil && from < end {
		chunk := make([]byte, min(seedChunk, end-from))
		var n int
		n, err = io.ReadFull(body, chunk)
		chunks <- chunk[:n]
		from += int64(n)
		stall.Reset(seedStall)
	}
	if err != nil {
		return caused(ctx, err)
	}
	_, _ = io.CopyN(io.Discard, r.Body, seedChunk) // reading the body to its end lets HTTP reuse the connection
	return nil
}
