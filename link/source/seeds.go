package source

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/google/uuid"

	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/internal/panics"
	"github.com/understudy-mq/understudy/link/wire"
	"github.com/understudy-mq/understudy/replication"
)

const (
	seedsMax    = 2                // snapshots kept ready at a time: they take the room of the state
	seedIdle    = 10 * time.Minute // a snapshot that nobody has asked for goes
	seedTimeout = 5 * time.Second  // how long a request waits for a snapshot to be ready before it is told to ask again
)

// Exporter cuts a snapshot of a group; *replication.Group is one.
type Exporter interface {
	Export(ctx context.Context) (*replication.Export, error)
}

// Seeds are snapshots of the whole cluster that wait for their standbys, as files of this node.
// They are not synced: no start takes them up, and a standby whose download a power cut broke off
// begins with another seed.
type Seeds struct {
	// Room says why there is no room for another seed on this node's disk, nil if there is. Nil is not
	// asked.
	Room func() error
	// Groups returns the groups of a seed: at first those that the Seeds were opened with.
	Groups func() map[uint64]Exporter

	fs     vfs.FS
	dir    string
	logger *slog.Logger
	now    func() time.Time

	mu    sync.Mutex
	seeds map[string]*spool // by reader
}

// spool is a seed that is being made, or ready.
type spool struct {
	wire.Seed
	dir   string
	ready chan struct{} // closed once Files is whole or err is set
	err   error
	used  time.Time
}

// OpenSeeds makes the place for snapshots at dir; what an earlier process left there goes.
func OpenSeeds(dir string, groups map[uint64]Exporter, logger *slog.Logger) (*Seeds, error) {
	return OpenSeedsOn(vfs.Default, dir, groups, logger)
}

// OpenSeedsOn is OpenSeeds on the file system of a data directory, which may encrypt the files.
func OpenSeedsOn(fs vfs.FS, dir string, groups map[uint64]Exporter, logger *slog.Logger) (*Seeds, error) {
	if err := fs.RemoveAll(dir); err != nil {
		return nil, fmt.Errorf("directory of initial snapshots: %w", err)
	}
	all := func() map[uint64]Exporter { return groups }
	return &Seeds{Groups: all, fs: fs, dir: dir, logger: logger, now: time.Now, seeds: map[string]*spool{}}, nil
}

var errTooManySeeds = errors.New("this node has reached its limit of initial snapshots: try again in 10 minutes, or use another node")

// get answers the seed of a reader, which is begun where there is none.
func (s *Seeds) get(reader string, base wire.Seed) (*spool, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.expire()
	if p := s.seeds[reader]; p != nil {
		p.used = s.now()
		return p, nil
	}
	if len(s.seeds) >= seedsMax {
		return nil, errTooManySeeds
	}
	base.ID = uuid.NewString()
	p := &spool{Seed: base, dir: filepath.Join(s.dir, base.ID), ready: make(chan struct{}), used: s.now()}
	s.seeds[reader] = p
	go s.make(p)
	return p, nil
}

// expire drops what failed or was not asked for in a while. s.mu is held.
func (s *Seeds) expire() {
	for reader, p := range s.seeds {
		select {
		case <-p.ready:
		default:
			continue
		}
		if p.err != nil || s.now().Sub(p.used) > seedIdle {
			delete(s.seeds, reader)
			_ = s.fs.RemoveAll(p.dir)
		}
	}
}

// drop removes a reader's seed, unless it is still being made: that one goes when nobody asks for
// it.
func (s *Seeds) drop(reader string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if p := s.seeds[reader]; p != nil {
		p.used = time.Time{}
		s.expire()
	}
}

// make writes every group's snapshot to a file.
func (s *Seeds) make(p *spool) {
	defer close(p.ready)
	defer panics.Recover(s.logger, panics.Link, func() { p.err = errors.New("creating the initial snapshot panicked: see the node's log") })
	if s.Room != nil {
		if p.err = s.Room(); p.err != nil {
			s.logger.Warn("an initial snapshot for a standby is refused", "error", p.err)
			return
		}
	}
	if p.err = s.fs.MkdirAll(p.dir, 0o700); p.err != nil {
		return
	}
	for _, g := range slices.Sorted(maps.Keys(s.Groups())) {
		f, err := s.write(p, g)
		if err != nil {
			p.err = fmt.Errorf("snapshot of group %d: %w", g, err)
			s.logger.Error("an initial snapshot for a standby could not be created", "error", p.err)
			return
		}
		p.Files = append(p.Files, f)
	}
	s.logger.Info("an initial snapshot for a standby is ready", "seed", p.ID, "groups", len(p.Files))
}

func (s *Seeds) write(p *spool, group uint64) (f wire.SeedFile, err error) {
	cut, err := s.Groups()[group].Export(context.Background())
	if err != nil {
		return f, err
	}
	defer func() { err = errors.Join(err, cut.Close()) }()
	out, err := s.fs.Create(filepath.Join(p.dir, strconv.FormatUint(group, 10)), vfs.WriteCategoryUnspecified)
	if err != nil {
		return f, err
	}
	sum := sha256.New()
	f.Bytes, err = cut.WriteTo(io.MultiWriter(sum, out))
	f.Position = wire.Position{Group: group, Position: entry.Position{Index: cut.Index(), Term: cut.Term(), Hash: cut.Hash}}
	f.Stamp, f.Fingerprint, f.SHA256 = cut.Stamp, cut.Fingerprint, hex.EncodeToString(sum.Sum(nil))
	return f, errors.Join(err, out.Close())
}

// open finds a file of a seed that is ready.
func (s *Seeds) open(id, group string) (vfs.File, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, p := range s.seeds {
		if p.ID != id {
			continue
		}
		p.used = s.now()
		g, err := strconv.ParseUint(group, 10, 64)
		if err != nil || s.Groups()[g] == nil {
			return nil, os.ErrNotExist
		}
		return s.fs.Open(filepath.Join(p.dir, strconv.FormatUint(g, 10)))
	}
	return nil, os.ErrNotExist
}

// seed has a snapshot made, and answers its files once it is ready.
func (s *Server) seed(w http.ResponseWriter, r *http.Request) {
	var q wire.SeedRequest
	if !s.decode(w, r, &q) {
		return
	}
	if reason := s.admits(q.Reader, q.Standby); reason != "" {
		s.refuse(w, r, http.StatusConflict, reason)
		return
	}
	if s.o.Seeds == nil {
		http.NotFound(w, r)
		return
	}
	s.hold(q.Reader, q.Standby)
	id := s.o.Identity()
	p, err := s.o.Seeds.get(q.Reader, wire.Seed{Cluster: id.Cluster, Generation: id.Generation})
	if err != nil {
		s.refuse(w, r, http.StatusServiceUnavailable, err.Error())
		return
	}
	select {
	case <-p.ready:
	case <-time.After(seedTimeout):
		wire.WriteJSON(w, http.StatusAccepted, wire.Seed{ID: p.ID})
		return
	case <-r.Context().Done():
		return
	}
	if p.err != nil {
		s.refuse(w, r, http.StatusServiceUnavailable, p.err.Error())
		return
	}
	wire.WriteJSON(w, http.StatusOK, p.Seed)
}

// hold keeps the log from before the snapshot on, under the name that the standby will read with.
// While the snapshot is fetched each request renews it.
func (s *Server) hold(reader, standby string) {
	s.mu.Lock()
	known := s.readers[reader]
	s.mu.Unlock()
	logs := s.o.CurrentLogs()
	positions := make([]wire.Position, 0, len(logs))
	for _, g := range slices.Sorted(maps.Keys(logs)) {
		at := wire.Position{Group: g, Position: entry.Position{Index: logs[g].Status().Applied}}
		if known != nil && known.Positions[g].Index > 0 && known.Positions[g].Index < at.Index {
			at = known.Positions[g]
		}
		positions = append(positions, at)
	}
	s.note(reader, standby, 0, positions)
}

// seedFile answers a part of a group's snapshot, the one that its Range asks for.
func (s *Server) seedFile(w http.ResponseWriter, r *http.Request) {
	if s.o.Seeds == nil {
		http.NotFound(w, r)
		return
	}
	f, err := s.o.Seeds.open(r.PathValue("id"), r.PathValue("group"))
	if err != nil {
		s.refuse(w, r, http.StatusNotFound, "this node does not have that initial snapshot")
		return
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		s.refuse(w, r, http.StatusServiceUnavailable, "this node cannot read that initial snapshot")
		return
	}
	w.Header().Set("Content-Type", "application/octet-stream")
	http.ServeContent(w, r, "", time.Time{}, io.NewSectionReader(f, 0, info.Size()))
}
