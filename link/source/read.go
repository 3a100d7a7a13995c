package source

import (
	"bufio"
	"context"
	"io"
	"log/slog"
	"net/http"
	"time"

	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/internal/feature"
	"github.com/understudy-mq/understudy/internal/invariant"
	"github.com/understudy-mq/understudy/internal/task"
	"github.com/understudy-mq/understudy/link/wire"
	"github.com/understudy-mq/understudy/replication"
)

const (
	logReadBytes = 1 << 20 // size of one read from the log
	// pace is the minimum time between two responses with a group's entries to one standby or backup.
	// It batches entries, because a response costs both sides more than its entries do. It does not
	// apply while a confirm waits for the standby, or to a stream that is catching up.
	pace = 20 * time.Millisecond
	// proveTimeout is how long a heartbeat waits for a quorum to confirm the commit index, before it
	// is answered without that index.
	proveTimeout = 500 * time.Millisecond
)

// buffer is a reusable write buffer for answers.
type buffer struct{ w *bufio.Writer }

func (b *buffer) to(w io.Writer) *bufio.Writer {
	if b.w == nil {
		b.w = bufio.NewWriterSize(w, 32<<10)
	} else {
		b.w.Reset(w)
	}
	return b.w
}

// read returns the entries after a position, as soon as there are any.
func (s *Server) read(w http.ResponseWriter, r *http.Request) {
	var q wire.ReadRequest
	if !s.decode(w, r, &q) || !s.checkLevel(w, r, q.Level) || !s.checkReader(w, r, q.Reader, q.Standby) {
		return
	}
	log := s.o.CurrentLogs()[q.After.Group]
	if log == nil {
		s.refuse(w, r, http.StatusConflict, "this cluster has no such Raft group: both clusters need the same --groups")
		return
	}
	known := s.acknowledges(q) && counts(locate(r.Context(), log, q.After))
	if known {
		s.note(q.Reader, q.Standby, q.Level, []wire.Position{q.After})
	}
	if s.upgrade(w, r, log, q, known) {
		return
	}
	s.await(r.Context(), log, q)
	s.answered(q)
	s.answer(w, log, q)
}

// checkLevel refuses a standby or backup that could not apply this cluster's log. A level of 0 is unknown.
func (s *Server) checkLevel(w http.ResponseWriter, r *http.Request, level uint64) bool {
	older := level > 0 && level < feature.Floor
	if older {
		s.refuse(w, r, http.StatusConflict, "the standby or backup runs a release older than "+feature.FloorRelease+
			": stop all its nodes, and upgrade them together")
	}
	return !older
}

// acknowledges reports whether a request for entries also acknowledges the earlier ones, which
// requires that the caller is a standby of this cluster. A node that has missed a switchover still
// asks for the log of its former primary.
func (s *Server) acknowledges(q wire.ReadRequest) bool {
	return !wire.IsBackup(q.Reader) && (q.Cluster == "" || q.Cluster == s.o.Identity().Cluster)
}

// await waits until there is an entry after the position, and the minimum time between two
// responses (pace) has elapsed.
func (s *Server) await(ctx context.Context, log Log, q wire.ReadRequest) {
	ctx, cancel := context.WithTimeout(ctx, time.Duration(min(max(q.WaitMillis, 0), wire.WaitMillisMax))*time.Millisecond)
	defer cancel()
	if early := pace - s.sinceAnswer(q); early > 0 && !s.o.Notes.Hurried(q.After.Group) {
		task.Sleep(ctx, early)
	}
	awaitEntry(ctx, log, q.After.Index, nil)
}

// awaitEntry returns when there is an entry after index, at the next tick, or when ctx ends. tick
// may be nil, and must otherwise tick every keepAlive.
func awaitEntry(ctx context.Context, log Log, index uint64, tick <-chan time.Time) {
	for ctx.Err() == nil {
		changed, status := log.Changed(), log.Status()
		if status.Applied > index {
			return
		}
		if relay, ok := log.(relayingLog); ok && status.Remote {
			if tick != nil {
				var cancel context.CancelFunc
				ctx, cancel = context.WithTimeout(ctx, keepAlive)
				defer cancel()
			}
			relay.AwaitEntry(ctx, index)
			return
		}
		select {
		case <-changed:
		case <-tick:
			return
		case <-ctx.Done():
		}
	}
}

func (s *Server) answer(w http.ResponseWriter, log Log, q wire.ReadRequest) {
	head, first, err := s.begin(log, q)
	if err != nil {
		wire.WriteJSON(w, http.StatusServiceUnavailable, wire.Refusal{Reason: "this node cannot read its log: " + err.Error()})
		return
	}
	w.Header().Set("Content-Type", "application/octet-stream")
	b := s.buffers.Get().(*buffer)
	defer s.buffers.Put(b)
	out := b.to(w)
	writeEntries(wire.NewWriter(out, head), log, q, first, func(entry.Position) {})
	_ = out.Flush() // a reader that misses the end frame reads again
}

func answerBytes(q wire.ReadRequest) int { return min(max(q.BytesMax, 1), wire.ReadBytesMax) }

// begin returns the header and the first entries of an answer.
func (s *Server) begin(log Log, q wire.ReadRequest) (wire.Head, []replication.LinkEntry, error) {
	id, at := s.o.Identity(), q.After
	first, err := log.ReadLink(at.Index, at.Term, at.Hash, min(logReadBytes, answerBytes(q)))
	if err != nil {
		level := slog.LevelError
		if log.Status().Remote { // the group's own nodes report why it is unavailable
			level = slog.LevelDebug
		}
		s.o.Logger.Log(context.Background(), level, "the log cannot be read for a standby",
			"group", at.Group, "after", at.Index, "error", err)
		return wire.Head{}, nil, err
	}
	head := wire.Head{
		Status: statuses[first.Status], Cluster: id.Cluster, Generation: id.Generation, Node: s.o.Node,
		Applied: first.Applied, Stamp: first.Stamp, First: first.First, Term: first.Term, Hash: first.Hash,
	}
	if q.Cluster != "" && q.Cluster != id.Cluster {
		head.Status = wire.Mismatch
		first.Entries = nil
	}
	return head, first.Entries, nil
}

var statuses = map[replication.ReadStatus]wire.Status{
	replication.ReadEntries: wire.Entries, replication.ReadPurged: wire.Purged,
	replication.ReadMismatch: wire.Mismatch, replication.ReadAhead: wire.Ahead,
}

// writeEntries completes an answer with entries and those after them, up to the request's limit in
// bytes or the applied index. It calls sending before each entry, and returns the last position.
func writeEntries(
	out *wire.Writer, log Log, q wire.ReadRequest, entries []replication.LinkEntry, sending func(entry.Position),
) entry.Position {
	last, left := q.After.Position, answerBytes(q)
	for len(entries) > 0 {
		for _, e := range entries {
			invariant.Check(e.Index == last.Index+1, "the entries for a standby have a gap or a repeat")
			last = entry.Position{Index: e.Index, Term: e.Term, Hash: e.Hash}
			item := wire.Item{Position: last, Data: e.Data}
			if e.Printed {
				item.Fingerprint = e.Fingerprint
			}
			sending(last)
			if out.Item(item) != nil {
				return last
			}
			left -= len(e.Data)
		}
		if left <= 0 {
			break
		}
		r, err := log.ReadLink(last.Index, last.Term, last.Hash, min(logReadBytes, left))
		if err != nil {
			break // the entries sent so far are complete
		}
		entries = r.Entries
	}
	_ = out.End()
	return last
}

// beat records a standby's position in every group, and returns this node's applied indexes.
func (s *Server) beat(w http.ResponseWriter, r *http.Request) {
	var q wire.Beat
	if !s.decode(w, r, &q) || !s.checkLevel(w, r, q.Level) || !s.checkReader(w, r, q.Reader, q.Standby) {
		return
	}
	id, now := s.o.Identity(), s.now().UnixMilli()
	var compared comparisons
	var divergence wire.Divergence
	// A failover message can make this cluster fence itself, so it needs the same token as a fence.
	paired := s.o.Failover != nil && q.Failover != nil && q.Cluster == id.Cluster && s.mayFence(r)
	if paired {
		s.o.Failover.Beat(q.Standby, q.Failover)
	}
	if q.Restorable > 0 && q.Cluster == id.Cluster && wire.IsBackup(q.Reader) {
		s.o.Notes.BackedUp(q.Restorable)
		if q.Destination != "" {
			s.o.Notes.JobReported(&q)
		}
	}
	if s.o.Seeds != nil && q.Restorable > 0 && wire.IsBackup(q.Reader) { // a complete backup has stored its snapshot
		s.o.Seeds.drop(q.Reader)
	}
	if s.o.Seeds != nil && len(q.Positions) > 0 && !wire.IsBackup(q.Reader) {
		s.o.Seeds.dropSent(q.Reader)
	}
	if q.Done && wire.IsBackup(q.Reader) { // only a backup may end its own log retention
		s.done(q.Reader)
	} else if q.Cluster == "" || q.Cluster == id.Cluster {
		s.contacts.noteAlert(time.Now(), &q)
		s.contacts.noteSite(&q)
		s.contacts.noteReadiness(time.Now(), &q)
		s.contacts.noteStorage(time.Now(), &q)
		compared, divergence = s.notePositions(r, &q)
	}
	a := wire.BeatAnswer{
		Cluster:    id.Cluster,
		Generation: id.Generation,
		Node:       s.o.Node,
		Role:       id.Role,
		Fenced:     id.Fenced,
		Hold:       s.o.Notes.Held(q.Reader),
		Backups:    true,
		Former:     id.Former,
		Now:        now,
		Divergence: divergence,
	}
	if paired {
		a.Failover = s.o.Failover.Answer()
	}
	if q.Cluster == id.Cluster {
		a.Clients = s.exchangeAddresses(r, &q)
	}
	if s.o.Site != nil {
		a.Site = s.o.Site()
	}
	a.Repairs = s.o.Repairs != nil && s.o.Repairs()
	a.Avoided = s.o.Avoided != nil && s.o.Avoided()
	if s.o.LastBackup != nil {
		a.LastBackup = s.o.LastBackup()
	}
	if s.o.Entrances != nil {
		a.Entrances = s.o.Entrances()
	}
	if s.o.Alert != nil {
		a.Alert = s.o.Alert()
	}
	for g, log := range s.o.CurrentLogs() {
		now := log.Status()
		a.Groups = append(a.Groups, wire.GroupBeat{
			Group:     g,
			Applied:   now.Applied,
			Leads:     now.Leader == s.o.Node,
			Committed: compared[g].committed,
			Relayed:   now.Remote,
		})
	}
	wire.WriteJSON(w, http.StatusOK, a)
}

// exchangeAddresses records a standby's client addresses, and returns this cluster's.
func (s *Server) exchangeAddresses(r *http.Request, q *wire.Beat) *wire.ClientAddresses {
	if s.o.Clients == nil || q.Clients == nil || wire.IsBackup(q.Reader) {
		return nil
	}
	if !s.mayFence(r) { // sidecars would send their applications' logins there, with no certificate to check
		q.Clients.Plain = nil
	}
	s.o.Clients.Heard(q.Reader, *q.Clients)
	return new(s.o.Clients.Own())
}

// done forgets a standby or backup, and releases its log retention and its snapshot.
func (s *Server) done(reader string) {
	s.o.Notes.Done(reader)
	if s.o.Seeds != nil {
		s.o.Seeds.drop(reader)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.readers, reader)
}
