package encryption

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/host/datadir"
	"github.com/understudy-mq/understudy/cmd/internal/host/keyring"
	"github.com/understudy-mq/understudy/internal/atrest"
	"github.com/understudy-mq/understudy/internal/task"
)

// Intervals of the background work.
const (
	fileInterval    = time.Second // between two reads of a key file
	commandInterval = time.Minute // between two runs of a key command
	countInterval   = time.Minute // between two counts of the files
	pendingInterval = 5 * time.Second
)

// Options configure a Service.
type Options struct {
	Node   string
	Dir    *datadir.Dir
	Keys   keyring.Source
	Spare  func() int64 // free bytes above the disk alarm
	Logger *slog.Logger
}

// Service manages the encryption of one node's data directory.
type Service struct {
	o      Options
	wanted chan struct{} // signals that a rewrite was requested

	reloading sync.Mutex
	counting  sync.Mutex
	latest    atomic.Pointer[usage]

	mu         sync.Mutex // guards the following fields
	keyErr     error
	rewriting  bool
	rewritten  int64
	rewriteErr error
}

// New returns the service of an open data directory.
func New(o Options) *Service {
	s := &Service{o: o, wanted: make(chan struct{}, 1)}
	s.latest.Store(&usage{})
	return s
}

// Encrypts reports whether new files are encrypted.
func (s *Service) Encrypts() bool { return s.current() != atrest.KeyID{} }

func (s *Service) current() atrest.KeyID {
	if fs := s.o.Dir.Encrypting(); fs != nil {
		return fs.Current()
	}
	return atrest.KeyID{}
}

// WatchKeys applies changes of the master keys until ctx ends.
func (s *Service) WatchKeys(ctx context.Context) {
	if s.o.Keys.IsZero() {
		return
	}
	s.logKey()
	interval := fileInterval
	if s.o.Keys.Command != "" {
		interval = commandInterval
	}
	for task.Tick(ctx, interval) {
		_ = s.reload(ctx) // it is logged, and shown as a problem
	}
}

// Run regularly sums the file sizes by encryption key, and on request rewrites the files with the
// current key, until ctx ends.
func (s *Service) Run(ctx context.Context) {
	if s.o.Keys.IsZero() {
		return
	}
	for {
		if time.Since(s.latest.Load().at) >= countInterval || s.Last().PendingBytes > 0 {
			s.count()
		}
		select {
		case <-s.wanted:
			s.finishRewrite(ctx, s.rewrite(ctx))
		case <-time.After(pendingInterval):
		case <-ctx.Done():
			return
		}
	}
}

// reload reads the master keys and applies them.
func (s *Service) reload(ctx context.Context) error {
	s.reloading.Lock()
	defer s.reloading.Unlock()
	before := s.current()
	masters, err := s.o.Keys.Load(ctx)
	if ctx.Err() != nil {
		return ctx.Err()
	}
	if err == nil {
		err = s.o.Dir.UseKeys(masters)
	}
	if s.current() != before {
		s.logKey()
	}
	s.mu.Lock()
	known := s.keyErr != nil
	s.keyErr = err
	s.mu.Unlock()
	if err != nil && !known {
		s.o.Logger.Warn("cannot use the encryption keys; the former ones stay in use", "error", err)
	}
	return err
}

func (s *Service) logKey() {
	if ring, _ := s.o.Dir.Keys(); s.Encrypts() {
		s.o.Logger.Info("new files are encrypted", "key", ring.Master())
	} else {
		s.o.Logger.Info("new files are not encrypted")
	}
}

// usage records how many bytes on disk each data key encrypts.
type usage struct {
	bytes map[atrest.KeyID]int64 // by data key; nil before the first count
	at    time.Time
	err   error
}

// count lists the files and sums their sizes by key. It caches the result only if Run will refresh
// it.
func (s *Service) count() ([]*datadir.File, usage) {
	s.counting.Lock()
	defer s.counting.Unlock()
	files, err := s.o.Dir.Files()
	u := usage{map[atrest.KeyID]int64{}, time.Now(), err}
	for _, f := range files {
		u.bytes[f.Key] += f.Bytes
	}
	if !s.o.Keys.IsZero() {
		s.latest.Store(&u)
	}
	return files, u
}

// Status returns the node's encryption status, after reading the key file again and summing the
// file sizes by key.
func (s *Service) Status() api.NodeEncryption {
	if s.o.Keys.File != "" {
		_ = s.reload(context.Background()) // describe reports the error
	}
	_, u := s.count()
	return s.describe(u)
}

// Last returns the node's encryption status with the file sizes of the latest scan. It does not
// touch the disk.
func (s *Service) Last() api.NodeEncryption { return s.describe(*s.latest.Load()) }

func (s *Service) describe(u usage) api.NodeEncryption {
	ring, masters := s.o.Dir.Keys()
	s.mu.Lock()
	defer s.mu.Unlock()
	n := api.NodeEncryption{
		Node: s.o.Node, State: api.EncryptionOff, Keys: []api.EncryptionKey{}, PlainBytes: u.bytes[atrest.KeyID{}],
		Rewriting: s.rewriting, RewrittenBytes: s.rewritten, RewriteError: text(s.rewriteErr), KeyError: text(s.keyErr), Error: text(u.err),
	}
	if !ring.Current().IsZero() {
		n.State, n.Key = api.EncryptionOn, ring.Master()
	}
	for id, bytes := range u.bytes {
		if id != (atrest.KeyID{}) {
			n.EncryptedBytes += bytes
		}
		if id != ring.Current().ID {
			n.PendingBytes += bytes
		}
	}
	needed := n.State == api.EncryptionOn || n.EncryptedBytes > 0 || u.bytes == nil || u.err != nil
	ids, bytes := masters.IDs(), map[string]int64{}
	for _, k := range ring.Keys() {
		bytes[k.Origin] += u.bytes[k.ID]
		if !slices.Contains(ids, k.Origin) && (bytes[k.Origin] > 0 || (needed && k.Origin == ring.Master())) {
			ids = append(ids, k.Origin)
		}
	}
	for _, id := range ids {
		n.Keys = append(n.Keys, api.EncryptionKey{ID: id, Bytes: bytes[id], Needed: (id == ring.Master() && needed) || n.KeyError != ""})
	}
	if n.KeyError == "" && n.EncryptedBytes > 0 && !slices.Contains(masters.IDs(), ring.Master()) {
		n.KeyError = s.o.Keys.String() + " lacks key " + ring.Master() + ", which encrypted files need until they are rewritten"
	}
	return n
}

func text(err error) string {
	if err == nil {
		return ""
	}
	return err.Error()
}
