package replication

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/understudy-mq/understudy/internal/longlock"
	"github.com/understudy-mq/understudy/internal/panics"
)

// lentExport is a snapshot that another node is fetching from this one.
type lentExport struct {
	export *Export
	ctx    context.Context
	stop   context.CancelFunc
	idle   *time.Timer // ends the loan when the other node is silent

	mu     longlock.Mutex // guards the fields below
	pass   *io.PipeReader // the current reading of the snapshot, or nil
	number uint64         // of the last request
	chunk  []byte         // the response to that request, in case it is repeated
}

// lendExport takes a snapshot for another node, and appends its id and description to out.
func (n *Node) lendExport(ctx context.Context, g *Group, out []byte) ([]byte, error) {
	e, err := g.Export(ctx)
	if err != nil {
		return nil, err
	}
	id := nonce()
	x := &lentExport{export: e}
	x.ctx, x.stop = context.WithCancel(e.Context())
	x.idle = time.AfterFunc(exportTimeout, func() { x.stop() })
	n.relays.mu.Lock()
	n.relays.exports[id] = x
	crowded := len(n.relays.exports) > exportsMax
	n.relays.mu.Unlock()
	n.spawn(func(context.Context) {
		<-x.ctx.Done()
		x.idle.Stop()
		n.endExport(id)
		n.warn("cannot close a snapshot", e.Close())
	})
	if crowded {
		x.stop()
		return nil, fmt.Errorf("it is sending %d snapshots already", exportsMax)
	}
	return appendNumbers(out, id, e.Index(), e.Term(), e.Hash, uint64(e.Stamp), e.Fingerprint, e.Replayed, repeatable), nil
}

// lent returns a snapshot that another node is fetching, and extends the loan.
func (n *Node) lent(id uint64) (*lentExport, error) {
	n.relays.mu.Lock()
	defer n.relays.mu.Unlock()
	x := n.relays.exports[id]
	if x == nil {
		return nil, errExportGone
	}
	x.idle.Reset(exportTimeout)
	return x, nil
}

// repeatExport makes the next chunk of a lent snapshot its first.
func (n *Node) repeatExport(id, number uint64) error {
	x, err := n.lent(id)
	if err != nil {
		return err
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	if number < x.number {
		return errExportGone
	}
	if x.pass != nil {
		_ = x.pass.Close()
	}
	r, w := io.Pipe()
	x.pass = r
	x.number = number
	n.spawn(func(context.Context) {
		defer context.AfterFunc(x.ctx, func() { _ = r.Close() })()
		_ = w.CloseWithError(panics.Try(n.logger, panics.Link, func() error {
			_, err := x.export.WriteWhole(w)
			return err
		}))
	})
	return nil
}

// nextChunk appends to out the next chunk of a lent snapshot. The last chunk is empty.
func (n *Node) nextChunk(id, number uint64, out []byte) ([]byte, error) {
	x, err := n.lent(id)
	if err != nil {
		return nil, err
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.pass == nil || number < x.number {
		return nil, errExportGone
	}
	if number > x.number {
		var chunk bytes.Buffer
		if _, err := chunk.ReadFrom(io.LimitReader(x.pass, chunkBytes)); err != nil {
			return nil, errors.Join(err, context.Cause(x.ctx))
		}
		x.number = number
		x.chunk = chunk.Bytes()
	}
	return append(out, x.chunk...), nil
}

func (n *Node) endExport(id uint64) {
	n.relays.mu.Lock()
	defer n.relays.mu.Unlock()
	if x := n.relays.exports[id]; x != nil {
		x.stop()
		delete(n.relays.exports, id)
	}
}
