package replication

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"
)

// A node without a replica fetches a group's snapshot from another node, one chunk per request.

const (
	chunkBytes = 1 << 20
	// exportsMax limits the snapshots that other nodes are fetching from this one.
	exportsMax = 16
	// exportTimeout is how long the nodes that send and fetch a snapshot wait for each other.
	exportTimeout = time.Minute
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
		if r, err = l.n.relay(ctx, id, relayed{verb: relayExport, group: l.g.id}, exportTimeout); err != nil {
			continue
		}
		s := &fetchedSnapshot{n: l.n, from: id, id: r.uvarint(), index: r.uvarint(), term: r.uvarint()}
		return &Export{Snapshot: s, Hash: r.uvarint(), Stamp: int64(r.uvarint()), Fingerprint: r.uvarint(), Replayed: r.uvarint()}, nil
	}
	return nil, l.unanswered(err)
}

// fetchedSnapshot is a Snapshot that is streamed from another node. It can be written only once.
type fetchedSnapshot struct {
	n           *Node
	from, id    uint64
	index, term uint64
}

func (s *fetchedSnapshot) Index() uint64                      { return s.index }
func (s *fetchedSnapshot) Term() uint64                       { return s.term }
func (s *fetchedSnapshot) Conf() []byte                       { return nil }
func (s *fetchedSnapshot) WriteTo(w io.Writer) (int64, error) { return s.WriteWhole(w) }

func (s *fetchedSnapshot) WriteWhole(w io.Writer) (written int64, err error) {
	for {
		r, err := s.n.relay(s.n.ctx, s.from, relayed{verb: relayChunk, numbers: [4]uint64{s.id}}, exportTimeout)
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
	_, _ = s.n.relay(s.n.ctx, s.from, relayed{verb: relayEndExport, numbers: [4]uint64{s.id}}, relayTimeout)
	return nil
}

// lentExport is a snapshot that another node is fetching from this one.
type lentExport struct {
	ctx    context.Context
	stop   context.CancelFunc
	chunks chan chunk
}

// chunk is a part of a snapshot. The last one has no data.
type chunk struct {
	data []byte
	err  error
}

// lendExport takes a snapshot for another node, and appends its id and description to out.
func (n *Node) lendExport(ctx context.Context, g *Group, out []byte) ([]byte, error) {
	x := &lentExport{chunks: make(chan chunk)}
	id := nonce()
	x.ctx, x.stop = context.WithCancel(n.ctx)
	n.relays.mu.Lock()
	n.relays.exports[id] = x
	crowded := len(n.relays.exports) > exportsMax
	n.relays.mu.Unlock()
	if crowded {
		n.endExport(id)
		return nil, fmt.Errorf("it is sending %d snapshots already", exportsMax)
	}
	e, err := g.Export(ctx)
	if err != nil {
		n.endExport(id)
		return nil, err
	}
	out = appendNumbers(out, id, e.Index(), e.Term(), e.Hash, uint64(e.Stamp), e.Fingerprint, e.Replayed)
	n.spawn(func(context.Context) {
		defer n.endExport(id)
		w := bufio.NewWriterSize(x, chunkBytes)
		_, err := e.WriteWhole(w)
		_ = x.send(chunk{err: errors.Join(err, w.Flush(), e.Close())}) // fails only if the other node has stopped fetching
	})
	return out, nil
}

func (x *lentExport) Write(b []byte) (int, error) {
	for part := range slices.Chunk(b, chunkBytes) {
		if err := x.send(chunk{data: slices.Clone(part)}); err != nil {
			return 0, err
		}
	}
	return len(b), nil
}

func (x *lentExport) send(c chunk) error {
	select {
	case x.chunks <- c:
		return nil
	case <-time.After(exportTimeout):
		x.stop()
	case <-x.ctx.Done():
	}
	return errExportGone
}

// nextChunk appends to out the next chunk of a snapshot that another node is fetching.
func (n *Node) nextChunk(ctx context.Context, id uint64, out []byte) ([]byte, error) {
	n.relays.mu.Lock()
	x := n.relays.exports[id]
	n.relays.mu.Unlock()
	if x == nil {
		return nil, errExportGone
	}
	select {
	case c := <-x.chunks:
		return append(out, c.data...), c.err
	case <-x.ctx.Done():
	case <-ctx.Done():
	}
	return nil, errExportGone
}

func (n *Node) endExport(id uint64) {
	n.relays.mu.Lock()
	defer n.relays.mu.Unlock()
	if x := n.relays.exports[id]; x != nil {
		x.stop()
		delete(n.relays.exports, id)
	}
}
