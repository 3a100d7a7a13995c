package standby

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"time"

	"github.com/google/uuid"

	"github.com/understudy-mq/understudy/cmd/internal/cluster/startup"
	"github.com/understudy-mq/understudy/cmd/internal/host/datadir"
	"github.com/understudy-mq/understudy/cmd/internal/host/splitfile"
	"github.com/understudy-mq/understudy/cmd/internal/monitor/activity"
	"github.com/understudy-mq/understudy/cmd/internal/site/pairing"
	"github.com/understudy-mq/understudy/cmd/internal/text/jsontext"
	"github.com/understudy-mq/understudy/cmd/internal/text/units"
	"github.com/understudy-mq/understudy/internal/platform"
	"github.com/understudy-mq/understudy/internal/task"
	"github.com/understudy-mq/understudy/link"
)

// The record of an initial snapshot, and the directory of its files until they are loaded.
const (
	SeedFile = "link-seed.json"
	SeedDir  = "link-seed"
)

// Seed records the initial snapshot that a data directory started from. The record is never
// removed, so that the snapshot is taken only once.
type Seed struct {
	Standby string       `json:"standby"` // this cluster's id, chosen before the download
	Seed    link.Fetched `json:"seed"`
	Whole   bool         `json:"whole"` // every file is complete
	Taken   bool         `json:"taken"` // every group has loaded its snapshot
	// Rewound means that the files were made by Rewind, not downloaded.
	Rewound bool `json:"rewound,omitempty"`
	// Source is the cluster from which a rejoining former primary will replicate. It is empty unless
	// the snapshot is for a rejoin.
	Source string `json:"source,omitempty"`
	// Consumed is set instead of Whole while the files are removed as they are loaded.
	Consumed bool `json:"consumed,omitempty"`

	report *seedReport                         // nil unless FetchSeed has returned the record
	renew  func(context.Context) (stop func()) // keeps the primary's log retention; may be nil
}

// readSeed returns the record of the data directory's initial snapshot, or nil if there is none.
func readSeed(dir *datadir.Dir) (*Seed, error) {
	b, err := dir.ReadFile(SeedFile)
	if errors.Is(err, os.ErrNotExist) {
		return nil, nil
	}
	r := new(Seed)
	if err == nil {
		err = json.Unmarshal(b, r)
	}
	if err != nil {
		return nil, fmt.Errorf("cannot read %s: %w; start the standby with an empty --data", dir.Path(SeedFile), jsontext.Explain(err))
	}
	return r, nil
}

func writeSeed(dir *datadir.Dir, r *Seed) error {
	b, err := json.MarshalIndent(r, "", "  ")
	if err == nil {
		err = dir.Replace(SeedFile, append(b, '\n'))
	}
	if err != nil {
		return fmt.Errorf("cannot save the record of the initial snapshot: %w", err)
	}
	return nil
}

// ExpectSeed makes the next FetchSeed download an initial snapshot. source is the primary's cluster
// id, and standby the id of the new cluster.
func ExpectSeed(dir *datadir.Dir, source, standby string) error {
	return writeSeed(dir, &Seed{Standby: standby, Source: source})
}

// HasSeed reports whether the initial snapshot of the cluster standby has arrived completely.
func HasSeed(dir *datadir.Dir, standby string) bool {
	r, _ := readSeed(dir) // FetchSeed returns the error
	return r != nil && r.Standby == standby && (r.Whole || r.Consumed)
}

// RedirectSeed makes the cluster standby begin an unfinished download again, if that is not from source.
func RedirectSeed(dir *datadir.Dir, source, standby string) error {
	r, _ := readSeed(dir) // FetchSeed returns the error
	if r == nil || r.Standby != standby || r.Whole || r.Source == source || r.Source == "" {
		return nil
	}
	r.Source = source
	return r.startOver(dir)
}

// seeded returns a group's first position, if the directory started from an initial snapshot.
func seeded(dir *datadir.Dir, group uint64) (b link.Beginning, ok bool) {
	r, err := readSeed(dir)
	if err != nil || r == nil {
		return b, false
	}
	for _, x := range r.Seed.Files {
		if x.Position.Group == group {
			return link.Beginning{
				At: x.Position.Position, Fingerprint: x.Fingerprint, Rewound: r.Rewound,
				Source: cmp.Or(r.Source, r.Seed.Cluster), Generation: r.Seed.Generation,
			}, true
		}
	}
	return b, false
}

// SeedOptions configure FetchSeed.
type SeedOptions struct {
	Host     platform.Host
	Dir      *datadir.Dir
	Plan     *startup.Plan
	Keys     *pairing.Keyring
	Logger   *slog.Logger
	Compress bool
	// Free returns the free disk space.
	Free func() int64
	// Downloading is called before a download begins or resumes.
	Downloading func()
	// Progress receives a description of the download or load, and the share of it that is done.
	Progress func(text string, ratio float64)
}

// FetchSeed downloads the initial snapshot if the plan is to start from one, or
// resumes a download. It returns only when the snapshot is complete, because the node would
// otherwise start empty. It returns nil for a directory that has none.
func FetchSeed(ctx context.Context, o SeedOptions) (*Seed, error) {
	if err := forgetExpectation(o.Dir); err != nil {
		return nil, err
	}
	r, err := o.record()
	if err != nil || r == nil || r.Taken {
		return r, err
	}
	r.report = &seedReport{o: &o, logged: time.Now()}
	if r.Whole && r.Seed.Address == "" { // it was not downloaded
		return r, nil
	}
	primary := o.Plan.Primary
	secure, err := linkClientTLS(primary, o.Keys, o.Logger)
	if err != nil {
		return nil, err
	}
	source := link.SeedOptions{
		Addresses: primary.Addresses, TokenFile: primary.TokenFile, TLS: secure, Reader: ReaderName(r.Standby), Standby: r.Standby,
		Host: o.Host, Logger: o.Logger, Compress: o.Compress, Source: r.Source,
	}
	r.renew = func(ctx context.Context) func() { return link.RenewSeed(ctx, source, r.Seed) }
	if r.Whole {
		return r, nil
	}
	return r, o.download(ctx, r, source)
}

// record returns the record of the initial snapshot, after creating it if the node needs one.
func (o *SeedOptions) record() (*Seed, error) {
	r, err := readSeed(o.Dir)
	switch {
	case err != nil:
		return nil, err
	case r == nil && o.Plan.State == startup.Seed:
		r = &Seed{Standby: cmp.Or(o.Keys.StandbyID(), uuid.NewString())}
		return r, writeSeed(o.Dir, r)
	case r != nil && r.Consumed && !r.Taken:
		o.Logger.Warn("the loading of the initial snapshot was interrupted, so it is downloaded again")
		return r, r.startOver(o.Dir)
	}
	return r, nil
}

func (o *SeedOptions) download(ctx context.Context, r *Seed, source link.SeedOptions) (err error) {
	o.Progress("downloading a copy of the data from the primary", 0)
	o.Downloading()
	source.FS = splitfile.FS{FS: o.Dir.FS()}
	source.Dir = o.Dir.Path(SeedDir)
	source.Measured = func(bytes int64) {
		activity.Note(ctx, "waiting for a copy of the data")
		r.report.advance("the primary is measuring", bytes, 0)
	}
	source.Progress = func(done, total int64) {
		activity.Note(ctx, "downloading a copy of the data")
		r.report.advance("downloading", done, total)
	}
	r.Seed, err = link.FetchSeed(ctx, source, r.Seed, func(s link.Fetched) error {
		if err := o.awaitRoom(ctx, roomToLoad(s.Seed)); err != nil {
			return err
		}
		r.Seed = s
		return writeSeed(o.Dir, r)
	})
	if err != nil {
		return err
	}
	r.Whole = true
	return writeSeed(o.Dir, r)
}

// roomTimeout is how long a node waits for disk space before it asks for another snapshot, which
// may be smaller. The primary has released the first one by then.
const roomTimeout = 11 * time.Minute

// awaitRoom waits until the disk has room for a snapshot.
func (o *SeedOptions) awaitRoom(ctx context.Context, bytes int64) error {
	if o.Free() >= bytes {
		return nil
	}
	remedy := "enlarge the disk, or consume messages on the primary"
	if has, _ := o.Dir.Has(datadir.FormerDir); has {
		remedy += ", or move the former primary's data in " + o.Dir.Path(datadir.FormerDir) + " to another volume"
	}
	err := fmt.Errorf("the copy of the data needs %s of disk space, and %s are free: %s",
		units.FormatSize(bytes), units.FormatSize(o.Free()), remedy)
	o.Logger.Error("waiting for disk space", "error", err)
	o.Progress(err.Error(), 0)
	for began := time.Now(); o.Free() < bytes; {
		if time.Since(began) > roomTimeout || !task.Sleep(ctx, time.Second) {
			return err
		}
	}
	return nil
}

// seedReport shows the progress of an initial snapshot in the log and the status.
type seedReport struct {
	o        *SeedOptions
	progress units.Progress
	logged   time.Time
}

func (s *seedReport) advance(step string, done, total int64) {
	text := s.progress.Describe(time.Now(), done, total)
	s.o.Progress(step+" a copy of the data: "+text, float64(min(done, total))/float64(max(total, 1)))
	if time.Since(s.logged) > 2*time.Second || done == total {
		s.logged = time.Now()
		s.o.Logger.Info(step+" the initial snapshot", "bytes", done, "of", total, "progress", text)
	}
}
