package source

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"
	"time"

	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/link/wire"
)

const (
	// A reader requests up to rangesAtOnce consecutive ranges. They all stay in memory, so that an
	// interrupted download continues at once. Released readers request ranges of largestRange.
	rangesAtOnce  = 4
	smallestRange = 1 << 20
	largestRange  = 16 << 20
	// seekTimeout is how long a request waits for its first byte before the reader must ask again.
	// Readers give up after 30 s of silence.
	seekTimeout = 25 * time.Second
	// renewInterval is how often a download renews its reader's log retention.
	renewInterval = time.Second
)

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
	if q.Renews != "" {
		s.renew(q.Reader, q.Standby)
		wire.WriteJSON(w, http.StatusOK, wire.Seed{ID: q.Renews})
		return
	}
	s.hold(q.Reader, q.Standby)
	id := s.o.Identity()
	p, err := s.o.Seeds.get(q, wire.Seed{Cluster: id.Cluster, Generation: id.Generation})
	if err != nil {
		s.refuse(w, r, http.StatusServiceUnavailable, err.Error())
		return
	}
	select {
	case <-p.ready:
		wire.WriteJSON(w, http.StatusOK, p.Seed)
	case <-p.ctx.Done():
		s.refuse(w, r, http.StatusServiceUnavailable, context.Cause(p.ctx).Error())
	case <-time.After(seedTimeout):
		wire.WriteJSON(w, http.StatusAccepted, wire.SeedAnswer{Seed: wire.Seed{ID: p.ID}, Measured: p.measured.Load()})
	case <-r.Context().Done():
	}
}

// hold starts log retention for a standby or backup before its snapshot is taken. A repeated
// request does not advance it.
func (s *Server) hold(reader, standby string) {
	known := s.positions(reader)
	logs := s.o.CurrentLogs()
	positions := make([]wire.Position, 0, len(logs))
	for _, g := range slices.Sorted(maps.Keys(logs)) {
		at := wire.Position{Group: g, Position: entry.Position{Index: logs[g].Status().Applied}}
		if known[g].Index > 0 && known[g].Index < at.Index {
			at = known[g]
		}
		positions = append(positions, at)
	}
	s.note(reader, standby, 0, positions)
}

// renew extends a standby's log retention at its present positions. A backup's heartbeats do that.
func (s *Server) renew(reader, standby string) {
	known := s.positions(reader)
	if len(known) == 0 || wire.IsBackup(reader) {
		return
	}
	positions := make([]wire.Position, 0, len(known))
	for _, g := range slices.Sorted(maps.Keys(known)) {
		positions = append(positions, known[g])
	}
	s.note(reader, standby, 0, positions)
}

// positions returns the positions, by group, that were last noted for a reader.
func (s *Server) positions(reader string) map[uint64]wire.Position {
	s.mu.Lock()
	defer s.mu.Unlock()
	if r := s.readers[reader]; r != nil {
		return maps.Clone(r.Positions)
	}
	return nil
}

// seedFile serves the requested byte range of a group's snapshot. It responds with 202 Accepted
// while it is still reading the bytes before that range.
func (s *Server) seedFile(w http.ResponseWriter, r *http.Request) {
	if s.o.Seeds == nil {
		http.NotFound(w, r)
		return
	}
	p, file, err := s.o.Seeds.find(r.PathValue("id"), r.PathValue("group"))
	if err != nil {
		s.refuse(w, r, http.StatusNotFound, err.Error())
		return
	}
	d := &download{ctx: r.Context(), server: s, snapshot: p, file: file}
	switch err := d.seek(r.Header.Get("Range")); {
	case errors.Is(err, errSeeking):
		w.WriteHeader(http.StatusAccepted)
	case err != nil:
		s.refuse(w, r, http.StatusServiceUnavailable, "this node cannot read that initial snapshot: "+err.Error())
	default:
		w.Header().Set("Content-Type", "application/octet-stream")
		http.ServeContent(w, r, "", time.Time{}, io.NewSectionReader(d, 0, p.Files[file].Bytes))
	}
}

// download is one request for a range of a file.
type download struct {
	ctx      context.Context
	server   *Server
	snapshot *snapshot
	file     int
	pass     *pass
}

var errSeeking = errors.New("the range has not been reached yet")

// seek waits for the first byte that a Range header names.
func (d *download) seek(header string) (err error) {
	var first, last int64
	_, _ = fmt.Sscanf(header, "bytes=%d-%d", &first, &last) // ServeContent checks the header
	first = max(first, 0)
	total := d.snapshot.Files[d.file].Bytes
	size := min(max(last+1-first, smallestRange), largestRange)
	if last+1 == total && !d.snapshot.reads(d.file) {
		size = largestRange // the short final range has overtaken the earlier ones, whose size is unknown
	}
	d.pass, err = d.snapshot.passAt(d.file, first, rangesAtOnce*size)
	if err != nil || first >= total {
		return err
	}
	ctx, cancel := context.WithTimeout(d.ctx, seekTimeout)
	defer cancel()
	_, before := d.pass.Span()
	_, err = d.pass.At(ctx, first)
	if _, after := d.pass.Span(); errors.Is(err, context.DeadlineExceeded) && after > before {
		d.advanced(false)
		return errSeeking
	}
	return err
}

// ReadAt implements io.ReaderAt.
func (d *download) ReadAt(b []byte, offset int64) (n int, err error) {
	for n < len(b) && err == nil {
		var part []byte
		part, err = d.pass.At(d.ctx, offset+int64(n))
		n += copy(b[n:], part)
	}
	if files := d.snapshot.Files; n > 0 {
		d.advanced(d.file == len(files)-1 && offset+int64(n) == files[d.file].Bytes)
	}
	return n, err
}

// advanced records the download's progress, which keeps the snapshot and the log after it.
func (d *download) advanced(atEnd bool) {
	p := d.snapshot
	p.owner.mu.Lock()
	p.used = time.Now()
	p.sent = p.sent || atEnd
	due := p.used.Sub(p.renewed) >= renewInterval && p.ctx.Err() == nil
	if due {
		p.renewed = p.used
	}
	p.owner.mu.Unlock()
	if due {
		d.server.renew(p.reader, p.standby)
	}
}
