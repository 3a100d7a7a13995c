package link

import (
	"context"
	"crypto/sha256"
	"crypto/tls"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/understudy-mq/understudy/internal/panics"
	"github.com/understudy-mq/understudy/internal/platform"
	"github.com/understudy-mq/understudy/internal/task"
	"github.com/understudy-mq/understudy/link/wire"
	"github.com/understudy-mq/understudy/replication/durable"
)

const (
	seedCall   = 30 * time.Second // timeout of a snapshot request, which is repeated until the snapshot is ready
	seedStall  = 30 * time.Second // a download fails after this long without data
	seedRenew  = 5 * time.Second  // the interval at which a standby that does not read yet renews its log retention
	seedGroups = 4097             // maximum files of a snapshot: the system group and 4096 data groups
)

// SeedOptions configure the download of an initial snapshot.
type SeedOptions struct {
	Addresses []string // HOST:LINKPORT of the primary's nodes
	TokenFile string
	TLS       *tls.Config   // nil disables TLS
	Host      platform.Host // has the network and the token file; the zero value is the operating system
	// Reader is the name under which the standby will read. The primary starts log retention for that
	// name before it takes the snapshot. Standby is the standby's cluster id.
	Reader, Standby string
	FS              vfs.FS // the file system of Dir; nil is the operating system's
	Dir             string // receives one file per group, named by the group's number
	// Progress is called with the bytes downloaded so far and the total. May be nil.
	Progress func(done, total int64)
	// Measured is called before the download, with the bytes that the primary has measured. May be nil.
	Measured func(bytes int64)
	Logger   *slog.Logger
	Compress bool   // ask the primary to compress
	Source   string // the only cluster whose snapshot is accepted, or "" for any
	// OtherStandby is for AskCuts; see wire.RewindRequest.
	OtherStandby bool
}

// Fetched describes an initial snapshot, and the node of the primary that serves it.
type Fetched struct {
	wire.Seed
	Address string `json:"address"`
}

// seedTries is the least number of attempts without progress to resume a download from one node,
// before it is restarted from another.
const seedTries = 5

// errSeedGone means that the primary has deleted the snapshot, so the download must start over.
var errSeedGone = errors.New("the primary no longer has this initial snapshot")

// FetchSeed downloads a snapshot of every group from one node of the primary. It returns the
// snapshot's description once every file is synced and has the announced checksum, and retries
// until ctx ends. An interrupted download resumes while the primary still has the snapshot. To
// resume across calls, pass as known the value that an earlier call gave to save; otherwise pass
// the zero value.
func FetchSeed(ctx context.Context, o SeedOptions, known Fetched, save func(Fetched) error) (Fetched, error) {
	if o.FS == nil {
		o.FS = vfs.Default
	}
	f := &fetch{o: o, client: newClient(o.Host, o.TokenFile, o.TLS, nil), seed: known, save: save, began: time.Now()}
	defer f.client.http.CloseIdleConnections()
	f.client.compress = o.Compress
	if err := durable.MakeDir(o.FS, o.Dir, 0o700); err != nil {
		return Fetched{}, fmt.Errorf("initial snapshot: %w", err)
	}
	pauses := task.Doubling(backOffMin, backOffMax)
	at := max(slices.Index(o.Addresses, known.Address), 0)
	for try := 1; ; try++ {
		before := f.advanced
		err := f.from(ctx, o.Addresses[at])
		if err == nil {
			return f.seed, nil
		}
		if ctx.Err() != nil {
			return Fetched{}, fmt.Errorf("initial snapshot: %w (%w)", ctx.Err(), err)
		}
		o.Logger.Warn("cannot download the initial snapshot yet", "source", o.Addresses[at], "error", err)
		if f.advanced.After(before) {
			try = 0
			pauses.Reset()
		}
		stalled := try >= seedTries && time.Since(f.advanced) >= resumeTimeout(f.advanced.Sub(f.began))
		if f.seed.Address != o.Addresses[at] || stalled {
			try = 0
			at = (at + 1) % len(o.Addresses)
		}
		task.Sleep(ctx, pauses.NextBackOff())
	}
}

// RenewSeed makes the primary retain the log after a snapshot until stop is called or ctx ends.
// FetchSeed does that itself. A standby calls RenewSeed while it loads the snapshot.
func RenewSeed(ctx context.Context, o SeedOptions, seed Fetched) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	running.Go(func() {
		defer panics.Recover(o.Logger, panics.Link, nil)
		c := newClient(o.Host, o.TokenFile, o.TLS, nil)
		defer c.http.CloseIdleConnections()
		request := wire.SeedRequest{Reader: o.Reader, Standby: o.Standby, Renews: seed.ID}
		for task.Sleep(ctx, seedRenew) {
			call, cancel := context.WithTimeout(ctx, seedCall)
			_ = c.call(call, seed.Address, wire.PathSeed, request, new(wire.Seed)) // the next call repeats it
			cancel()
		}
	})
	return func() {
		cancel()
		running.Wait()
	}
}

// fetch is the state of a snapshot download.
type fetch struct {
	o      SeedOptions
	client *client
	seed   Fetched
	save   func(Fetched) error

	began, advanced time.Time // when this process started on the snapshot, and last got further in it
	furthest        int64
}

// from downloads the snapshot from one node. It starts over if that node offers a snapshot other
// than the known one.
func (f *fetch) from(ctx context.Context, address string) error {
	next, err := f.ask(ctx, address)
	if err != nil {
		return err
	}
	if next.ID != f.seed.ID {
		if err := f.begin(Fetched{next, address}); err != nil {
			return err
		}
	}
	defer RenewSeed(ctx, f.o, Fetched{next, address})()
	total, done := int64(0), int64(0)
	for _, x := range f.seed.Files {
		total += x.Bytes
	}
	for _, x := range f.seed.Files {
		err := f.file(ctx, address, x, func(n int64) {
			if done+n > f.furthest {
				f.furthest = done + n
				f.advanced = time.Now()
			}
			if f.o.Progress != nil {
				f.o.Progress(done+n, total)
			}
		})
		if err != nil {
			return fmt.Errorf("group %d: %w", x.Position.Group, err)
		}
		done += x.Bytes
	}
	return durable.SyncDir(f.o.FS, f.o.Dir)
}

// ask has the node make a snapshot, and waits until it is ready.
func (f *fetch) ask(ctx context.Context, address string) (seed wire.Seed, err error) {
	for {
		var answer wire.SeedAnswer
		call, cancel := context.WithTimeout(ctx, seedCall)
		err = f.client.call(call, address, wire.PathSeed, wire.SeedRequest{Reader: f.o.Reader, Standby: f.o.Standby}, &answer)
		cancel()
		seed = answer.Seed
		if err != nil || len(seed.Files) > 0 {
			break
		}
		if ctx.Err() != nil {
			return seed, ctx.Err()
		}
		if f.o.Measured != nil {
			f.o.Measured(answer.Measured)
		}
	}
	if err == nil && (len(seed.Files) > seedGroups || seed.Cluster == "") {
		err = fmt.Errorf("%w: an initial snapshot of %d files", wire.ErrDamaged, len(seed.Files))
	}
	if err == nil && f.o.Source != "" && seed.Cluster != f.o.Source {
		err = fmt.Errorf("the node belongs to cluster %s, not to the primary %s", seed.Cluster, f.o.Source)
	}
	return seed, err
}

// begin deletes the files of the previous snapshot, and saves the description of the next.
func (f *fetch) begin(next Fetched) error {
	for _, x := range f.seed.Files {
		if err := f.o.FS.RemoveAll(f.path(x)); err != nil {
			return fmt.Errorf("initial snapshot: %w", err)
		}
	}
	if err := f.save(next); err != nil {
		return err
	}
	f.seed = next
	f.began = time.Now()
	f.furthest = 0
	return nil
}

func (f *fetch) path(x wire.SeedFile) string { return SeedPath(f.o.Dir, x.Position.Group) }

// SeedPath returns the path of a group's snapshot in the directory that FetchSeed fills.
func SeedPath(dir string, group uint64) string {
	return filepath.Join(dir, strconv.FormatUint(group, 10))
}

// file downloads the missing part of a file, and verifies its checksum.
func (f *fetch) file(ctx context.Context, address string, x wire.SeedFile, progress func(int64)) error {
	out, err := f.o.FS.OpenReadWrite(f.path(x), vfs.WriteCategoryUnspecified)
	if err != nil {
		return err
	}
	defer out.Close()
	sum := sha256.New()
	have, err := io.Copy(sum, out)
	if err != nil {
		return err
	}
	progress(have)
	for have < x.Bytes {
		n, err := f.part(ctx, address, x, io.MultiWriter(io.NewOffsetWriter(out, have), sum), have, progress)
		have += n
		if err != nil {
			return errors.Join(err, f.sync(out, x))
		}
	}
	if have != x.Bytes || hex.EncodeToString(sum.Sum(nil)) != x.SHA256 {
		return errors.Join(fmt.Errorf("%w: the file's checksum is wrong, so it is downloaded again", wire.ErrDamaged),
			f.o.FS.Remove(f.path(x)))
	}
	return f.sync(out, x)
}

// sync syncs a file, and deletes it if that fails. Otherwise the download would resume after bytes
// that can be read from the page cache but are not on disk.
func (f *fetch) sync(out vfs.File, x wire.SeedFile) error {
	if err := out.Sync(); err != nil {
		return errors.Join(err, f.o.FS.Remove(f.path(x)))
	}
	return nil
}
