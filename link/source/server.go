package source

import (
	"context"
	"log/slog"
	"maps"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/link/wire"
	"github.com/understudy-mq/understudy/replication"
)

// Log is a group's log on this node. *replication.Group implements it.
type Log interface {
	// ReadLink returns the applied entries after a position, at least one if there is any.
	ReadLink(index, term, hash uint64, bytesMax int) (replication.LinkRead, error)
	Status() replication.Status
	// Committed returns an index beyond which nothing was committed at the time of the call. It fails
	// when ctx ends.
	Committed(ctx context.Context) (index uint64, err error)
	// Changed returns a channel that is closed at the next change of Status.
	Changed() <-chan struct{}
}

// relayingLog is an optional interface of a Log that may read from other nodes.
type relayingLog interface {
	// Read returns the applied entries after a position, and gives up when ctx ends.
	Read(ctx context.Context, index, term, hash uint64, bytesMax int) (replication.LinkRead, error)
	// AwaitEntry returns when there is an entry after index, or when ctx ends.
	AwaitEntry(ctx context.Context, index uint64)
}

var (
	_ Log         = (*replication.Group)(nil)
	_ Log         = replication.LinkLog{}
	_ relayingLog = replication.LinkLog{}
)

// Identity describes the cluster whose log is served.
type Identity struct {
	Cluster    string
	Generation entry.Generation
	Former     string // the cluster in whose place this one was promoted
	Role       string // primary, standby, promoted
	Fenced     bool
	// Joining is set until the node has received its cluster's state. Only Cluster is valid meanwhile.
	Joining bool
}

// Notes records the positions of standbys and backups, for log retention and synchronous confirms.
type Notes interface {
	// Note records that a reader has all entries up to these positions, and the feature level that its
	// members support.
	Note(reader, standby string, level uint64, positions []wire.Position)
	// Done ends the log retention for a standby or backup.
	Done(reader string)
	// Returned records that the former primary with this UUID is rejoining as a standby.
	Returned(former string)
	// Held returns the state of this node's log retention for a standby or backup, or nil if there is
	// none.
	Held(reader string) *wire.Hold
	// Hurried reports whether confirms in the group wait for the standby, so that entries must be sent
	// without a batching delay.
	Hurried(group uint64) bool
	// CatchingUp records that a standby has received or stored more of a backlog. It must not block.
	CatchingUp(reader string)

	// BackedUp records that a backup of this cluster can be restored up to a time (Unix ms).
	BackedUp(until int64)
	// JobReported records the heartbeat of a complete backup that names its destination.
	JobReported(*wire.Beat)

	// Called records the heartbeat of a standby whose positions this node cannot check, as without a quorum.
	Called(reader string)
	// Reachable reports whether this node has lately heard from a node of its cluster.
	Reachable(node uint64) bool
	// Diverged records that a standby has entries that this cluster has lost, and reports whether an
	// operator has given them up. mayFence reports that the standby is allowed to stop this cluster.
	Diverged(ctx context.Context, standby string, d wire.Divergence, mayFence bool) (givenUp bool)
}

// Failover exchanges the messages of automatic failover with standbys that have the permission to
// fence this cluster.
type Failover interface {
	// Beat receives the failover message in a heartbeat of the standby with the given UUID.
	Beat(standby string, note []byte)
	// Answer returns the failover message for the answer to a heartbeat.
	Answer() []byte
}

// Options configure a Server.
type Options struct {
	Failover Failover // may be nil
	Node     uint64
	Logs     map[uint64]Log
	// CurrentLogs replaces Logs in a cluster that may add groups. May be nil.
	CurrentLogs func() map[uint64]Log
	Identity    func() Identity
	Notes       Notes
	Switch      Switch // handles drain and fence requests
	Seeds       *Seeds // nil disables initial snapshots
	// Cuts returns the positions up to which this cluster had replayed the former primary with the
	// given UUID, provided that the log since the promotion still exists. Errors that wrap ErrConflict
	// are permanent. If Cuts is nil, rewinding is not offered.
	Cuts   func(former string) ([]wire.Cut, error)
	Read   *Tokens // tokens that allow reading; may be nil if Open is set
	Fence  *Tokens // tokens that allow reading and fencing
	Open   bool    // the listener checks client certificates, so reading needs no token
	Logger *slog.Logger
	// Trusted reports whether a caller has a pinned key, which may read and fence. May be nil.
	Trusted func(*http.Request) bool
	// Alert returns this node's worst problem for its standbys, or nil. May be nil.
	Alert func() *wire.Alert
	// Repairs returns wire.BeatAnswer.Repairs. May be nil.
	Repairs func() bool
	// Avoided returns wire.BeatAnswer.Avoided. May be nil.
	Avoided func() bool
	// LastBackup returns wire.BeatAnswer.LastBackup. May be nil.
	LastBackup func() int64
	// Entrances returns wire.BeatAnswer.Entrances. May be nil.
	Entrances func() string
	// Site returns the name of this cluster's site. May be nil.
	Site func() string
	// Clients has the client addresses of both clusters. May be nil.
	Clients wire.AddressBook
}

// Server is the HTTP handler of the link port.
type Server struct {
	o        Options
	mux      *http.ServeMux
	buffers  sync.Pool
	contacts contacts
	streams  streams

	mu      sync.Mutex
	readers map[string]*Reader
	warned  time.Time // when a refused token was last logged as a warning
}

// Reader is a standby or backup that reads from this node.
type Reader struct {
	Name, Standby string
	Seen          time.Time
	Level         uint64
	Positions     map[uint64]wire.Position
	answers       map[uint64]time.Time // when a read was last answered, by group
}

// New returns a Server with the link's routes.
func New(o Options) *Server {
	if o.CurrentLogs == nil {
		o.CurrentLogs = func() map[uint64]Log { return o.Logs }
	}
	s := &Server{o: o, mux: http.NewServeMux(), readers: map[string]*Reader{}}
	s.streams.ctx, s.streams.cancel = context.WithCancel(context.Background())
	s.buffers.New = func() any { return new(buffer) }
	s.mux.HandleFunc("POST "+wire.PathRead, s.reading(s.read))
	s.mux.HandleFunc("POST "+wire.PathBeat, s.reading(s.beat))
	s.mux.HandleFunc("POST "+wire.PathSeed, s.reading(s.seed))
	s.mux.HandleFunc("GET "+wire.PathSeed+"/{id}/{group}", s.reading(compressing(s.seedFile)))
	s.mux.HandleFunc("POST "+wire.PathRewind, s.reading(s.rewind))
	s.mux.HandleFunc("POST "+wire.PathDrain, s.fencing(s.drain))
	s.mux.HandleFunc("POST "+wire.PathFence, s.fencing(s.fence))
	return s
}

func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	r.Body = http.MaxBytesReader(w, r.Body, wire.BodyBytesMax)
	s.mux.ServeHTTP(w, r)
}

var _ http.Handler = (*Server)(nil)

// reading wraps a handler so that it requires permission to read.
func (s *Server) reading(next http.HandlerFunc) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		switch {
		case s.mayRead(r):
			next(w, r)
		case !s.o.Read.any() && !s.o.Fence.any():
			http.NotFound(w, r)
		default:
			s.refuse(w, r, http.StatusUnauthorized, "the link token is missing or wrong")
		}
	}
}

// fencing wraps a handler so that it requires permission to fence.
func (s *Server) fencing(next http.HandlerFunc) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		token := bearer(r)
		switch {
		case s.mayFence(r):
			next(w, r)
		case !s.o.Read.any() && !s.o.Fence.any() && !s.o.Open:
			http.NotFound(w, r)
		case s.o.Open || (token != "" && s.o.Read.has(token)):
			s.refuse(w, r, http.StatusForbidden, "this token may read, not fence: add it to --link-fence-token-file on the primary")
		default:
			s.refuse(w, r, http.StatusUnauthorized, "the link token is missing or wrong")
		}
	}
}

func (s *Server) mayRead(r *http.Request) bool {
	token := bearer(r)
	return s.o.Open || (token != "" && s.o.Read.has(token)) || s.mayFence(r)
}

func (s *Server) trusts(r *http.Request) bool { return s.o.Trusted != nil && s.o.Trusted(r) }

func (s *Server) mayFence(r *http.Request) bool {
	token := bearer(r)
	return (token != "" && s.o.Fence.has(token)) || s.trusts(r)
}

func bearer(r *http.Request) string {
	token, _ := strings.CutPrefix(r.Header.Get("Authorization"), "Bearer ")
	return token
}

func (s *Server) refuse(w http.ResponseWriter, r *http.Request, status int, reason string) {
	s.o.Logger.Log(r.Context(), s.logLevel(status), "link request refused", "path", r.URL.Path,
		"from", r.RemoteAddr, "status", status, "reason", reason)
	s.contacts.noteRefusal(time.Now(), r, status)
	wire.WriteJSON(w, status, wire.Refusal{Reason: reason})
}

// warnEvery limits the warnings about refused tokens, because a misconfigured standby retries
// several times a second.
const warnEvery = time.Minute

// logLevel returns the level at which to log a refusal.
func (s *Server) logLevel(status int) slog.Level {
	if status != http.StatusUnauthorized && status != http.StatusForbidden {
		return slog.LevelDebug
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if time.Since(s.warned) < warnEvery {
		return slog.LevelDebug
	}
	s.warned = time.Now()
	return slog.LevelWarn
}

// decode parses a request's JSON body. On failure it sends an error response and returns false.
func (s *Server) decode(w http.ResponseWriter, r *http.Request, v any) bool {
	if err := wire.ReadJSON(r.Body, v); err != nil {
		s.refuse(w, r, http.StatusBadRequest, err.Error())
		return false
	}
	return true
}

// checkReader reports whether a standby or backup may be served. If not, it responds with 409
// Conflict, or with 503 Service Unavailable if another node may serve the request.
func (s *Server) checkReader(w http.ResponseWriter, r *http.Request, reader, standby string) bool {
	switch reason := s.admits(reader, standby); reason {
	case "":
		return true
	case reasonJoining:
		s.refuse(w, r, http.StatusServiceUnavailable, reason)
	default:
		s.refuse(w, r, http.StatusConflict, reason)
	}
	return false
}

// admits returns the reason to refuse a standby or backup, or "" if it may be served.
func (s *Server) admits(reader, standby string) string {
	id := s.o.Identity()
	switch {
	case reader == "" || len(reader) > wire.NameBytesMax || len(standby) > wire.NameBytesMax:
		return "a reader needs a name of 1 to 128 bytes"
	case id.Cluster == "":
		return "this cluster is still forming"
	case standby == id.Cluster:
		return ReasonSelf
	case id.Joining:
		return reasonJoining
	case id.Role == RoleStandby:
		return ReasonStandby
	}
	return ""
}

// RoleStandby is the Identity.Role of a cluster that replays another.
const RoleStandby = "standby"

// Reasons for refusing a standby or backup.
const (
	ReasonSelf    = "the source is the standby itself"
	ReasonStandby = "this cluster is a standby itself: replicate from its primary"
	reasonJoining = "this node has not received its cluster's state yet: try again, or use another node"
)

// note records the log positions of a standby or backup.
func (s *Server) note(reader, standby string, level uint64, positions []wire.Position) {
	s.o.Notes.Note(reader, standby, level, positions)
	s.mu.Lock()
	defer s.mu.Unlock()
	r := s.readers[reader]
	if r == nil {
		if len(s.readers) >= readersMax {
			return
		}
		r = &Reader{Name: reader, Positions: map[uint64]wire.Position{}, answers: map[uint64]time.Time{}}
		s.readers[reader] = r
	}
	r.Standby = standby
	r.Level = level
	r.Seen = time.Now()
	for _, p := range positions {
		if s.o.CurrentLogs()[p.Group] != nil {
			r.Positions[p.Group] = p
		}
	}
}

// sinceAnswer returns the time since the reader's last read of the group was answered.
func (s *Server) sinceAnswer(q wire.ReadRequest) time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	if r := s.readers[q.Reader]; r != nil {
		return time.Since(r.answers[q.After.Group])
	}
	return pace
}

// answered records the time at which a read is answered.
func (s *Server) answered(q wire.ReadRequest) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if r := s.readers[q.Reader]; r != nil {
		r.answers[q.After.Group] = time.Now()
	}
}

// readersMax limits the standbys and backups that are remembered, because callers choose their own
// names.
const readersMax = 64

// Readers returns the standbys and backups that have contacted this node since it started.
func (s *Server) Readers() []Reader {
	s.mu.Lock()
	defer s.mu.Unlock()
	list := make([]Reader, 0, len(s.readers))
	for _, r := range s.readers {
		c := *r
		c.Positions = maps.Clone(r.Positions)
		c.answers = nil
		list = append(list, c)
	}
	return list
}
