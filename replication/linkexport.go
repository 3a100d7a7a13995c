package replication

import (
	"context"
	"errors"
	"io"
	"time"

	"github.com/understudy-mq/understudy/internal/longlock"
	"github.com/understudy-mq/understudy/internal/panics"
	"github.com/understudy-mq/understudy/internal/task"
)

// A node without a replica fetches a group's snapshot from another node, one chunk per request.

const (
	chunkBytes = 1 << 20
	// exportsMax limits the snapshots that other nodes are fetching from this one. A reader
	// keeps one open for each group, and reads one at a time.
	exportsMax = 8192
	// exportTimeout is how long the nodes that send and fetch a snapshot wait for each other.
	exportTimeout = time.Minute
	// repeatable, in the request for a snapshot and at the end of the response, says that it can be read several times.
	repeatable = 1
)

var errExportGone = errors.New("the transfer of the snapshot was interrupted")

// Export takes a snapshot of the group for a standby or backup, on this node or on another that has
// a replica.
func (l LinkLog) Export(ctx context.Context) (e *Export, err error) {
	if l.g.HasReplica() {
		if e, err = l.g.Export(ctx); !errors.Is(err, errNoReplica) {
			return e, err
		}
	}
	for _, id := range l.others(l.g.Status()) {
		var r *reader
		q := relayed{verb: relayExport, group: l.g.id, numbers: [4]uint64{repeatable}}
		if r, err = l.n.relay(ctx, id, q, exportTimeout); err != nil {
			continue
		}
		s := &fetchedSnapshot{n: l.n, from: id, id: r.uvarint(), index: r.uvarint(), term: r.uvarint()}
		e = &Export{Snapshot: s, Hash: r.uvarint(), Stamp: int64(r.uvarint()), Fingerprint: r.uvarint(), Replayed: r.uvarint()}
		s.ctx, s.cancel = context.WithCancelCause(l.n.ctx)
		e.ctx = s.ctx
		go s.keep()
		return e, nil
	}
	return nil, l.unanswered(err)
}

// fetchedSnapshot is a Snapshot that is streamed from another node.
type fetchedSnapshot struct {
	n           *Node
	from, id    uint64
	index, term uint64
	ctx         context.Context
	cancel      context.CancelCauseFunc

	writing longlock.Mutex
	number  uint64 // of the last request for a pass or a chunk
}

func (s *fetchedSnapshot) Index() uint64                      { return s.index }
func (s *fetchedSnapshot) Term() uint64                       { return s.term }
func (s *fetchedSnapshot) Retained() int64                    { return 0 }
func (s *fetchedSnapshot) Conf() []byte                       { return nil }
func (s *fetchedSnapshot) WriteTo(w io.Writer) (int64, error) { return s.WriteWhole(w) }

// keep tells the other node regularly that the snapshot is still needed.
func (s *fetchedSnapshot) keep() {
	defer panics.Recover(s.n.logger, panics.Link, nil)
	for task.Sleep(s.ctx, exportTimeout/6) {
		if _, err := s.request(relayKeepExport, 0); err != nil {
			s.cancel(err)
		}
	}
}

// request sends a numbered request, and repeats it if the connection is interrupted.
func (s *fetchedSnapshot) request(verb, number uint64) (*reader, error) {
	q := relayed{verb: verb, numbers: [4]uint64{s.id, number}}
	ctx, cancel := context.WithTimeout(s.ctx, exportTimeout)
	defer cancel()
	for {
		r, err := s.n.relay(ctx, s.from, q, exportTimeout/3)
		if err == nil || errors.As(err, new(relayRefusal)) || !task.Sleep(ctx, relayPause) {
			return r, err
		}
	}
}

func (s *fetchedSnapshot) WriteWhole(w io.Writer) (written int64, err error) {
	s.writing.Lock()
	defer s.writing.Unlock()
	s.number++
	if _, err := s.request(relayRepeatExport, s.number); err != nil {
		return 0, err
	}
	for {
		s.number++
		r, err := s.request(relayChunk, s.number)
		if err != nil || len(r.b) == 0 {
			return written, err
		}
		n, err := w.Write(r.b)
		written += int64(n)
		if err != nil {
			return written, err
		}
	}
}

// Close tells the other node to release the snapshot. It ignores a failure, because that node also
// releases the snapshot after exportTimeout.
func (s *fetchedSnapshot) Close() error {
	s.cancel(errExportGone)
	_, _ = s.n.relay(s.n.ctx, s.from, relayed{verb: relayEndExport, numbers: [4]uint64{s.id}}, relayTimeout)
	return nil
}
