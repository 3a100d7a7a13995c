package link

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net/http"

	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/internal/platform"
	"github.com/understudy-mq/understudy/link/wire"
)

// Tap reads a source for one that is no standby: a backup. Each call asks one source node, once.
// Safe from any goroutine.
type Tap struct {
	client *client
	reader string
}

// NewTap makes the tap of the backup called id; secure is nil for a plain link.
func NewTap(id, tokenFile string, secure *tls.Config) *Tap {
	return NewTapOn(platform.Host{}, id, tokenFile, secure)
}

// NewTapOn is NewTap with the network and the files of a host.
func NewTapOn(host platform.Host, id, tokenFile string, secure *tls.Config) *Tap {
	return &Tap{client: newClient(host, tokenFile, secure, nil), reader: wire.BackupName(id)}
}

// Close ends the connections that no exchange uses.
func (t *Tap) Close() { t.client.http.CloseIdleConnections() }

// Beat tells a source node from where on the log is to be kept, and asks how far it is. A node that
// does not say that it knows backups is to be told no positions.
func (t *Tap) Beat(ctx context.Context, address string, b wire.Beat) (a wire.BeatAnswer, err error) {
	ctx, cancel := context.WithTimeout(ctx, beatTimeout)
	defer cancel()
	b.Reader = t.reader
	b.Level = entry.Level
	return a, t.client.call(ctx, address, wire.PathBeat, b, &a)
}

// Seed has a source node make a snapshot of every group, and answers what it has once they are
// ready.
func (t *Tap) Seed(ctx context.Context, address string) (wire.Seed, error) {
	f := fetch{o: SeedOptions{Reader: t.reader}, client: t.client}
	return f.ask(ctx, address)
}

// File downloads a file of a seed, in order. What breaks off is gone on with where it stopped, a
// few times in a row. That the checksum is right is for the caller to see.
func (t *Tap) File(ctx context.Context, address string, s wire.Seed, x wire.SeedFile, to io.Writer, progress func(done int64)) error {
	f := fetch{client: t.client, seed: Fetched{s, address}}
	pause, tries := backOffMin, 0
	for have := int64(0); have < x.Bytes; {
		n, err := f.part(ctx, address, x, to, have, progress)
		have += n
		if n > 0 {
			pause, tries = backOffMin, 0
		}
		if tries++; err != nil && (tries >= seedTries || ctx.Err() != nil || errors.Is(err, errSeedGone)) {
			return err
		}
		if err != nil {
			sleep(ctx, pause)
			pause = min(2*pause, backOffMax)
		}
	}
	return nil
}

// Read asks a source node for what follows a place of a cluster's log, and hands on each entry,
// checked: it is the next one, and the rolling hash is the one that its bytes give. The answer's
// head says what came of it where there is none.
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

// Refused says whether an error is a source node's own word that does not pass by itself: a wrong
// token, no link served.
func Refused(err error) bool {
	var r *refusal
	return errors.As(err, &r) && (r.status == http.StatusUnauthorized ||
		r.status == http.StatusNotFound || r.status == http.StatusBadRequest)
}
