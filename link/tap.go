package link

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net/http"
	"time"

	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/internal/platform"
	"github.com/understudy-mq/understudy/internal/task"
	"github.com/understudy-mq/understudy/link/wire"
)

// Tap reads a primary's snapshots and log for a backup. Each call addresses a single node. It is
// safe from any goroutine.
type Tap struct {
	client *client
	reader string
}

// NewTap returns a Tap for the backup with the given id. secure is nil without TLS.
func NewTap(host platform.Host, id, tokenFile string, secure *tls.Config) *Tap {
	return &Tap{client: newClient(host, tokenFile, secure, nil), reader: wire.BackupName(id)}
}

// NewTapThrough returns a Tap that sends its requests through transport, without a token.
func NewTapThrough(transport http.RoundTripper, id string) *Tap {
	c := &client{scheme: "http", http: &http.Client{Transport: transport}, rangeBytes: localRangeBytes}
	return &Tap{client: c, reader: wire.BackupName(id)}
}

// Close closes the idle connections.
func (t *Tap) Close() { t.client.http.CloseIdleConnections() }

// Beat sends a heartbeat, which sets the positions from which the node retains its log, and returns
// the node's own positions. Send no positions until the node has answered that it supports backups.
func (t *Tap) Beat(ctx context.Context, address string, b wire.Beat) (a wire.BeatAnswer, err error) {
	ctx, cancel := context.WithTimeout(ctx, beatTimeout)
	defer cancel()
	b.Reader = t.reader
	b.Level = entry.Level
	return a, t.client.call(ctx, address, wire.PathBeat, b, &a)
}

// Seed asks a node of the primary for a snapshot of every group, and returns its description once
// it is ready.
func (t *Tap) Seed(ctx context.Context, address string) (wire.Seed, error) {
	return t.SeedWithProgress(ctx, address, nil)
}

// SeedWithProgress is Seed, and reports the bytes that the node has measured so far.
func (t *Tap) SeedWithProgress(ctx context.Context, address string, measured func(bytes int64)) (wire.Seed, error) {
	f := fetch{o: SeedOptions{Reader: t.reader, Measured: measured}, client: t.client}
	return f.ask(ctx, address)
}

// File downloads one file of a snapshot, and writes it in order. It resumes after an interruption,
// and gives up once it has made no progress for as long as it had run, or for ten minutes. The caller
// must verify the checksum.
func (t *Tap) File(ctx context.Context, address string, s wire.Seed, x wire.SeedFile, to io.Writer, progress func(done int64)) error {
	f := fetch{client: t.client, seed: Fetched{s, address}}
	pauses, tries := task.Doubling(backOffMin, backOffMax), 0
	began := time.Now()
	advanced := began
	for have := int64(0); have < x.Bytes; {
		n, err := f.part(ctx, address, x, to, have, func(done int64) {
			advanced = time.Now()
			progress(done)
		})
		have += n
		if n > 0 {
			pauses.Reset()
			tries = 0
		}
		tries++
		stalled := tries >= seedTries && time.Since(advanced) >= resumeTimeout(advanced.Sub(began))
		if err != nil && (stalled || ctx.Err() != nil || errors.Is(err, errSeedGone) || errors.As(err, new(writeError))) {
			return err
		}
		if err != nil {
			task.Sleep(ctx, pauses.NextBackOff())
		}
	}
	return nil
}

// Read requests the entries after a position from a node of the primary, and calls each for every
// entry after checking its index and rolling hash. If there are no entries, the status in the
// returned header gives the reason.
func (t *Tap) Read(
	ctx context.Context, address, cluster string, after wire.Position, bytesMax int, each func(wire.Item) error,
) (wire.Head, error) {
	a, err := t.client.read(ctx, address, false, wire.ReadRequest{
		Reader:   t.reader,
		Cluster:  cluster,
		After:    after,
		BytesMax: bytesMax,
		Level:    entry.Level,
	})
	if err != nil {
		return wire.Head{}, err
	}
	defer a.close()
	for last := after.Position; ; {
		item, err := a.next()
		if errors.Is(err, io.EOF) {
			return a.Head, nil
		}
		if err == nil {
			last, err = Follows(last, item)
		}
		if err == nil {
			err = each(item)
		}
		if err != nil {
			return a.Head, err
		}
	}
}

// Refused reports whether err is a refusal by the primary that a retry cannot resolve, such as a
// wrong token or a node that does not serve replication.
func Refused(err error) bool {
	var r *refusal
	return errors.As(err, &r) && (r.status == http.StatusUnauthorized ||
		r.status == http.StatusNotFound || r.status == http.StatusBadRequest)
}
