package standby

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"time"

	"github.com/google/uuid"

	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/cmd/internal/config"
	"github.com/understudy-mq/understudy/cmd/internal/host/datadir"
	"github.com/understudy-mq/understudy/cmd/internal/monitor/activity"
	"github.com/understudy-mq/understudy/cmd/internal/site/pairing"
	"github.com/understudy-mq/understudy/cmd/internal/text/jsontext"
	"github.com/understudy-mq/understudy/internal/platform"
	"github.com/understudy-mq/understudy/link"
	"github.com/understudy-mq/understudy/replication"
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

// FetchSeed downloads the initial snapshot if a fresh directory is configured to start from one, or
// resumes a download. It returns only when the snapshot is complete, because the node would
// otherwise start empty. It returns nil for a directory that has none.
func FetchSeed(
	ctx context.Context, host platform.Host, dir *datadir.Dir, cfg *config.Config, keys *pairing.Keyring, logger *slog.Logger,
	progress func(done, total int64),
) (*Seed, error) {
	r, err := readSeed(dir)
	if err != nil || (r != nil && r.Whole) {
		return r, err
	}
	if r == nil {
		if !dir.Fresh() || cfg.LinkSeed != cfg.NodeID {
			return nil, nil
		}
		r = &Seed{Standby: cmp.Or(keys.StandbyID(), uuid.NewString())}
		if err := writeSeed(dir, r); err != nil {
			return nil, err
		}
	}
	secure, err := linkClientTLS(cfg, keys, logger)
	if err != nil {
		return nil, err
	}
	progress(0, 0)
	shown := time.Now()
	r.Seed, err = link.FetchSeed(ctx, link.SeedOptions{
		Addresses: cfg.LinkSources(), TokenFile: cfg.LinkTokenFile, TLS: secure, Reader: ReaderName(r.Standby), Standby: r.Standby,
		Host: host, FS: dir.FS(), Dir: dir.Path(SeedDir), Logger: logger, Compress: cfg.LinkCompress, Source: r.Source,
		Progress: func(done, total int64) {
			progress(done, total)
			activity.Note(ctx, "downloading an initial snapshot")
			if time.Since(shown) > 2*time.Second || done == total {
				shown = time.Now()
				logger.Info("downloading the initial snapshot", "bytes", done, "of", total)
			}
		},
	}, r.Seed, func(s link.Fetched) error {
		r.Seed = s
		return writeSeed(dir, r)
	})
	if err != nil {
		return nil, err
	}
	r.Whole = true
	return r, writeSeed(dir, r)
}

// Load makes each group's snapshot its state, and removes the files, also those left by a process
// that crashed. It is idempotent.
func (r *Seed) Load(ctx context.Context, dir *datadir.Dir, set *groups.Set, peer string) error {
	files := dir.Path(SeedDir)
	if r.Taken {
		return dir.FS().RemoveAll(files)
	}
	conf := replication.FirstMembership(set.Self(), peer)
	for _, x := range r.Seed.Files {
		local, ok := set.Local(x.Position.Group)
		if !ok {
			return fmt.Errorf("initial snapshot of group %d: %w", x.Position.Group, groups.ErrNoReplica)
		}
		g := local.State
		if index, _ := g.Applied(); index > 0 {
			continue
		}
		in, err := dir.FS().Open(link.SeedPath(files, x.Position.Group))
		if err != nil {
			return fmt.Errorf("initial snapshot of group %d: %w", x.Position.Group, err)
		}
		observed := io.TeeReader(in, activity.Writer(ctx, "loading its initial snapshot"))
		if err := errors.Join(g.Seed(ctx, observed, conf), in.Close()); err != nil {
			return fmt.Errorf("initial snapshot of group %d: %w", x.Position.Group, err)
		}
	}
	r.Taken = true
	return errors.Join(writeSeed(dir, r), dir.FS().RemoveAll(files))
}
