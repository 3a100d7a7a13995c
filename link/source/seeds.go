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
	seedsMax    = 2                // snapshots kept at once; each takes as much disk space as the state
	seedIdle    = 10 * time.Minute // a snapshot expires after this long without a request
	seedUnused  = 30 * time.Second // after this long without a download, a snapshot makes room for another
	seedTimeout = 5 * time.Second  // how long a request waits for a snapshot before the client must ask again
)

// Exporter takes a snapshot of a group. *replication.Group implements it.
type Exporter interface {
	Export(ctx context.Context) (*replication.Export, error)
}

// Seeds stores snapshots of the whole cluster as local files, for standbys to download. The files
// are not synced, because they are deleted at the next start; an interrupted download then begins
// again with a new snapshot.
type Seeds struct {
	// Room returns an error if this node's disk has no room for another snapshot. May be nil.
	Room func() error
	// Groups returns the groups to include in a snapshot. The default returns those given to
	// OpenSeeds.
	Groups func() map[uint64]Exporter

	fs     vfs.FS
	dir    string
	logger *slog.Logger
	now    func() time.Time

	mu    sync.Mutex
	seeds map[string]*spool // keyed by the reader's name
}

// spool is a cluster snapshot that is being written, or is ready for download.
type spool struct {
	wire.Seed
	dir   string
	ready chan struct{} // closed once Files is complete or err is set
	err   error
	used  time.Time
	// downloads counts the requests that are reading its files.
	downloads int
}

// OpenSeeds returns a Seeds that stores its files in dir, and deletes any that an earlier process
// left there.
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

var errTooManySeeds = errors.New("this node has reached its limit of initial snapshots: try again once another download has ended, or use another node")

// get returns the snapshot for a standby or backup, and starts creating one if there is none.
func (s *Seeds) get(reader string, base wire.Seed) (*spool, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.expire(seedIdle)
	if p := s.seeds[reader]; p != nil {
		p.used = s.now()
		return p, nil
	}
	if len(s.seeds) >= seedsMax {
		s.expire(seedUnused) // a reader does not report that its download is complete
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

// expire deletes the snapshots that have failed or were not used for some time. s.mu is held.
func (s *Seeds) expire(idle time.Duration) {
	for reader, p := range s.seeds {
		select {
		case <-p.ready:
		default:
			continue
		}
		if p.err != nil || (p.downloads == 0 && s.now().Sub(p.used) > idle) {
			delete(s.seeds, reader)
			_ = s.fs.RemoveAll(p.dir)
		}
	}
}

// drop deletes the snapshot made for a standby or backup. One that is still being written expires
// later.
func (s *Seeds) drop(reader string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if p := s.seeds[reader]; p != nil {
		p.used = time.Time{}
		s.expire(seedIdle)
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
	export, err := s.Groups()[group].Export(context.Background())
	if err != nil {
		return f, err
	}
	defer func() { err = errors.Join(err, export.Close()) }()
	out, err := s.fs.Create(filepath.Join(p.dir, strconv.FormatUint(group, 10)), vfs.WriteCategoryUnspecified)
	if err != nil {
		return f, err
	}
	sum := sha256.New()
	f.Bytes, err = export.WriteTo(io.MultiWriter(sum, out))
	f.Position = wire.Position{Group: group, Position: entry.Position{Index: export.Index(), Term: export.Term(), Hash: export.Hash}}
	f.Stamp = export.Stamp
	f.Fingerprint = export.Fingerprint
	f.SHA256 = hex.EncodeToString(sum.Sum(nil))
	return f, errors.Join(err, out.Close())
}

// open opens one group's file of a snapshot, which is kept until finish has closed the file.
func (s *Seeds) open(id, group string) (f vfs.File, finish func(), err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, p := range s.seeds {
		if p.ID != id {
			continue
		}
		p.used = s.now()
		g, err := strconv.ParseUint(group, 10, 64)
		if err != nil || s.Groups()[g] == nil {
			return nil, nil, os.ErrNotExist
		}
		f, err = s.fs.Open(filepath.Join(p.dir, strconv.FormatUint(g, 10)))
		if err != nil {
			return nil, nil, err
		}
		p.downloads++
		return f, func() { s.finishDownload(p, f) }, nil
	}
	return nil, nil, os.ErrNotExist
}

func (s *Seeds) finishDownload(p *spool, f vfs.File) {
	_ = f.Close() // it was only read
	s.mu.Lock()
	defer s.mu.Unlock()
	p.downloads--
	if !p.used.IsZero() { // unless it was dropped meanwhile
		p.used = s.now()
	}
}

// seed handles a snapshot request. It responds with the list of files if the snapshot is ready in
// time, and otherwise with 202 Accepted.
func (s *Server) seed(w http.ResponseWriter, r *http.Request) {
	var q wire.SeedRequest
	if !s.decode(w, r, &q) || !s.checkReader(w, r, q.Reader, q.Standby) {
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

// hold starts log retention for a standby or backup before its snapshot is taken. Each snapshot
// request renews it.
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

// seedFile serves the requested byte range of a group's snapshot.
func (s *Server) seedFile(w http.ResponseWriter, r *http.Request) {
	if s.o.Seeds == nil {
		http.NotFound(w, r)
		return
	}
	f, finish, err := s.o.Seeds.open(r.PathValue("id"), r.PathValue("group"))
	if err != nil {
		s.refuse(w, r, http.StatusNotFound, "this node does not have that initial snapshot")
		return
	}
	defer finish()
	info, err := f.Stat()
	if err != nil {
		s.refuse(w, r, http.StatusServiceUnavailable, "this node cannot read that initial snapshot")
		return
	}
	w.Header().Set("Content-Type", "application/octet-stream")
	http.ServeContent(w, r, "", time.Time{}, io.NewSectionReader(f, 0, info.Size()))
}
