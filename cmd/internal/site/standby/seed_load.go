package standby

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/cmd/internal/host/datadir"
	"github.com/understudy-mq/understudy/cmd/internal/host/splitfile"
	"github.com/understudy-mq/understudy/cmd/internal/monitor/activity"
	"github.com/understudy-mq/understudy/link"
	"github.com/understudy-mq/understudy/link/wire"
	"github.com/understudy-mq/understudy/replication"
	"github.com/understudy-mq/understudy/replication/durable"
)

// seedBytes returns the size of a snapshot's files.
func seedBytes(s wire.Seed) (sum int64) {
	for _, f := range s.Files {
		sum += f.Bytes
	}
	return sum
}

// roomToLoad returns the disk space that the files of a snapshot and their loading need together.
func roomToLoad(s wire.Seed) int64 {
	bytes := seedBytes(s)
	return min(2*bytes, bytes+bytes/64+splitfile.PartBytes(bytes))
}

// Load makes each group's snapshot its state, and removes the files, also those left by a process
// that crashed. It is idempotent. free is the free disk space. If that is not ample for a second
// copy, the files shrink as they are read, and an interrupted Load needs a new download.
func (r *Seed) Load(ctx context.Context, dir *datadir.Dir, set *groups.Set, peer string, free int64) error {
	if r.Taken {
		return dir.FS().RemoveAll(dir.Path(SeedDir))
	}
	if r.renew != nil {
		defer r.renew(ctx)()
	}
	total := seedBytes(r.Seed.Seed)
	if total > splitfile.PartBytes(0) && free < total+total/2 {
		r.Whole = false
		r.Consumed = true
		if err := writeSeed(dir, r); err != nil {
			return err
		}
	}
	conf := replication.FirstMembership(set.Self(), peer)
	progress := &loadProgress{ctx: ctx, report: r.report, total: total}
	for _, x := range r.Seed.Files {
		if err := r.loadGroup(ctx, dir, set, x, conf, progress); err != nil {
			return fmt.Errorf("initial snapshot of group %d: %w", x.Position.Group, err)
		}
	}
	r.Whole = true
	r.Consumed = false
	r.Taken = true
	if err := writeSeed(dir, r); err != nil {
		return err
	}
	return dir.FS().RemoveAll(dir.Path(SeedDir))
}

func (r *Seed) loadGroup(ctx context.Context, dir *datadir.Dir, set *groups.Set, x wire.SeedFile, conf []byte, p *loadProgress) error {
	local, ok := set.Local(x.Position.Group)
	if !ok {
		return groups.ErrNoReplica
	}
	if index, _ := local.State.Applied(); index > 0 {
		p.total -= x.Bytes
		return nil
	}
	fs := splitfile.FS{FS: dir.FS(), Consumes: r.Consumed}
	path := link.SeedPath(dir.Path(SeedDir), x.Position.Group)
	in, err := fs.Open(path)
	if err != nil {
		return err
	}
	if err := errors.Join(local.State.Seed(ctx, io.TeeReader(in, p), conf), in.Close()); err != nil || !r.Consumed {
		return err
	}
	return fs.Remove(path)
}

// loadProgress is a writer that reports the bytes that were loaded.
type loadProgress struct {
	ctx         context.Context
	report      *seedReport // may be nil
	done, total int64
}

func (p *loadProgress) Write(b []byte) (int, error) {
	p.done += int64(len(b))
	activity.Note(p.ctx, "loading its copy of the data")
	if p.report != nil {
		p.report.advance("loading", p.done, p.total)
	}
	return len(b), nil
}

// startOver removes the remains of a snapshot whose files were partly consumed. The store has
// nothing else, because the node runs no Raft group until its snapshot is taken.
func (r *Seed) startOver(dir *datadir.Dir) error {
	if err := removeSeedData(dir); err != nil {
		return err
	}
	*r = Seed{Standby: r.Standby, Source: r.Source}
	return writeSeed(dir, r)
}

// UnfinishedSeed returns the id of the cluster whose initial snapshot the node has yet to load, or "".
func UnfinishedSeed(dir *datadir.Dir) (cluster string, err error) {
	r, err := readSeed(dir)
	if err != nil || r == nil || r.Taken {
		return "", err
	}
	return r.Standby, nil
}

// DiscardSeed removes an unfinished initial snapshot and its record.
func DiscardSeed(dir *datadir.Dir) error {
	if err := removeSeedData(dir); err != nil {
		return err
	}
	return dir.Remove(SeedFile)
}

func removeSeedData(dir *datadir.Dir) error {
	for _, name := range []string{SeedDir, datadir.StoreDir, datadir.StreamsDir} {
		if err := dir.FS().RemoveAll(dir.Path(name)); err != nil {
			return fmt.Errorf("cannot remove a partly loaded initial snapshot: %w", err)
		}
	}
	return durable.SyncDir(dir.FS(), dir.Path())
}
