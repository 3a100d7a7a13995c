package link

import (
	"context"
	"fmt"
	"log/slog"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/link/internal/notestest"
	"github.com/understudy-mq/understudy/link/source"
	"github.com/understudy-mq/understudy/link/wire"
	"github.com/understudy-mq/understudy/replication"
)

// timeout bounds every wait of these tests.
const timeout = time.Minute

// eventually polls a condition, and fails the test after timeout.
func eventually(t *testing.T, what string, is func() bool) {
	t.Helper()
	for end := time.Now().Add(timeout); !is(); time.Sleep(2 * time.Millisecond) {
		if time.Now().After(end) {
			t.Fatalf("never: %s", what)
		}
	}
}

// history is a fake log of one group, which the primary's nodes share.
type history struct {
	mu      sync.Mutex
	entries []replication.LinkEntry // the first element has index 2
	first   uint64                  // the index of the first entry that is not purged
	moved   chan struct{}
}

func newHistory() *history { return &history{first: 2, moved: make(chan struct{})} }

func (h *history) add(term uint64, data ...string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, d := range data {
		next := h.end().Next(term, []byte(d))
		h.entries = append(h.entries, replication.LinkEntry{
			Index: next.Index, Term: term, Own: d == "", Data: []byte(d), Hash: next.Hash, Fingerprint: next.Hash ^ 7, Printed: true,
		})
	}
	close(h.moved)
	h.moved = make(chan struct{})
}

// many adds n entries.
func (h *history) many(term uint64, n int) {
	data := make([]string, n)
	for i := range data {
		data[i] = fmt.Sprintf("entry %d of term %d", i, term)
	}
	h.add(term, data...)
}

// at returns the position of entries[i], whose log index is i+2. h.mu is held.
func (h *history) at(i int) entry.Position {
	if i < 0 {
		return entry.Origin()
	}
	e := h.entries[i]
	return entry.Position{Index: e.Index, Term: e.Term, Hash: e.Hash}
}

func (h *history) end() entry.Position { return h.at(len(h.entries) - 1) }

func (h *history) last() entry.Position {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.end()
}

// purge drops the entries before first.
func (h *history) purge(first uint64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.first = first
}

// ReadLink implements source.Log.
func (h *history) ReadLink(index, term, hash uint64, bytesMax int) (replication.LinkRead, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	r := replication.LinkRead{Status: replication.ReadEntries, Applied: h.end().Index, First: h.first}
	switch {
	case index+1 < h.first:
		r.Status = replication.ReadPurged
		return r, nil
	case index > r.Applied:
		r.Status = replication.ReadAhead
		return r, nil
	}
	if h.at(int(index)-2) != (entry.Position{Index: index, Term: term, Hash: hash}) {
		r.Status = replication.ReadMismatch
		return r, nil
	}
	for _, e := range h.entries[index-1:] {
		bytesMax -= len(e.Data)
		if bytesMax < 0 && len(r.Entries) > 0 {
			break
		}
		r.Entries = append(r.Entries, e)
	}
	return r, nil
}

// Status implements source.Log.
func (h *history) Status() replication.Status { return replication.Status{Applied: h.last().Index} }

// Committed implements source.Log. The fake primary always has a quorum.
func (h *history) Committed(context.Context) (uint64, error) { return h.last().Index, nil }

// Changed implements source.Log.
func (h *history) Changed() <-chan struct{} {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.moved
}

var _ source.Log = (*history)(nil)

// notes records the log positions that standbys report to the fake primary.
type notes struct {
	notestest.Ignored
	mu   sync.Mutex
	list map[string]wire.Position
}

func (n *notes) Note(reader, _ string, _ uint64, ps []wire.Position) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, p := range ps {
		n.list[reader] = p
	}
}

func (n *notes) Hurried(uint64) bool { return true }

func (n *notes) of(reader string) wire.Position {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.list[reader]
}

// replica is a fake Replica, which by default applies forwarded entries at once.
type replica struct {
	mu        sync.Mutex
	s         Standing
	applied   []entry.Replay
	lose      int // number of upcoming forwarded entries to drop
	slow      int // number of forwarded entries to leave unapplied
	kept      []entry.Replay
	limit     int // the highest number of unapplied entries so far
	moved     chan struct{}
	diverging uint64 // the index at which the state differs
}

func newReplica() *replica {
	return &replica{s: Standing{Role: Standby, Leads: true, Position: entry.Origin()}, moved: make(chan struct{})}
}

func (r *replica) Standing() Standing {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.s
}

func (r *replica) set(change func(*Standing)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	change(&r.s)
}

func (r *replica) Replay(entries []entry.Replay) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, e := range entries {
		if r.lose > 0 {
			r.lose--
			continue
		}
		r.kept = append(r.kept, e)
		r.limit = max(r.limit, len(r.kept))
	}
	r.apply()
	return nil
}

// apply applies the forwarded entries except the last r.slow. r.mu is held.
func (r *replica) apply() {
	for len(r.kept) > r.slow {
		e := r.kept[0]
		r.kept = r.kept[1:]
		if e.Position != r.s.Position.Next(e.Position.Term, e.Inner) {
			continue
		}
		if e.Position.Index == r.diverging {
			r.s.Diverged = "the state differs"
			continue
		}
		r.s.Position, r.s.Source = e.Position, e.Source
		r.s.SourceGeneration = e.Generation
		r.applied = append(r.applied, e)
	}
	close(r.moved)
	r.moved = make(chan struct{})
}

func (r *replica) hold(n int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.slow = n
	r.apply()
}

func (r *replica) Wait(ctx context.Context, index uint64) {
	for {
		r.mu.Lock()
		there, moved := r.s.Position.Index >= index, r.moved
		r.mu.Unlock()
		if there {
			return
		}
		select {
		case <-moved:
		case <-ctx.Done():
			return
		}
	}
}

// sourceNode is a node of the primary with its link port.
type sourceNode struct {
	*httptest.Server
	source *source.Server
	log    *history
	notes  *notes
	id     source.Identity
}

func (n *sourceNode) address() string { return strings.TrimPrefix(n.URL, "http://") }

const (
	sourceID  = "the-source"
	standbyID = "the-standby"
)

var sourceGeneration = entry.Generation{Number: 3, Cluster: sourceID}

func serve(t *testing.T, log *history, change func(*source.Options)) *sourceNode {
	t.Helper()
	id := source.Identity{Cluster: sourceID, Generation: sourceGeneration, Role: "primary"}
	n := &sourceNode{log: log, notes: &notes{list: map[string]wire.Position{}}, id: id}
	o := source.Options{
		Node: 1, Logs: map[uint64]source.Log{1: log}, Notes: n.notes, Logger: slog.New(slog.DiscardHandler), Open: true,
		Identity: func() source.Identity { return n.id },
	}
	if change != nil {
		change(&o)
	}
	n.source = source.New(o)
	n.Server = httptest.NewServer(n.source)
	t.Cleanup(n.Close)
	return n
}

// Close closes the port and ends the streams.
func (n *sourceNode) Close() {
	n.source.Close()
	n.Server.Close()
}

// tokenFile writes lines to a temporary file, and returns its path.
func tokenFile(t *testing.T, lines ...string) string {
	t.Helper()
	name := filepath.Join(t.TempDir(), "token")
	if err := os.WriteFile(name, []byte(strings.Join(lines, "\n")), 0o600); err != nil {
		t.Fatal(err)
	}
	return name
}

// follow starts a standby node's replication from the primary at the given addresses.
func follow(t *testing.T, r *replica, token string, addresses ...string) *Link {
	t.Helper()
	return followReading(t, r, token, nil, addresses...)
}

// followReading starts replication for a standby that can decode only the entries that readable
// accepts.
func followReading(t *testing.T, r *replica, token string, readable func([]byte) error, addresses ...string) *Link {
	t.Helper()
	return followWith(t, r, Options{Readable: readable, Addresses: addresses, TokenFile: token})
}

// followWith starts a standby node's replication with custom options.
func followWith(t *testing.T, r *replica, o Options) *Link {
	t.Helper()
	o.Name = func() string { return "reader" }
	o.Cluster = func() string { return standbyID }
	o.Groups = []uint64{1}
	o.Replicas = map[uint64]Replica{1: r}
	o.Logger = discard()
	o.Active = func() bool { return r.Standing().Role == Standby }
	l := New(o)
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	go func() {
		defer close(done)
		l.Run(ctx)
	}()
	t.Cleanup(func() {
		cancel()
		<-done
	})
	return l
}

func (l *Link) only() Follower { return l.Followers()[0] }

func discard() *slog.Logger { return slog.New(slog.DiscardHandler) }
