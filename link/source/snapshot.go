package source

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/internal/panics"
	"github.com/understudy-mq/understudy/link/internal/window"
	"github.com/understudy-mq/understudy/link/wire"
	"github.com/understudy-mq/understudy/replication"
)

var errChanged = errors.New("its bytes have changed since they were measured")

// snapshot is an open snapshot of every group, for one reader. It is read once to find the sizes
// and checksums, and again for the download.
type snapshot struct {
	wire.Seed
	owner           *Seeds
	reader, standby string

	ctx      context.Context // ends when the snapshot is released, and has the reason
	release  context.CancelCauseFunc
	ready    chan struct{} // closed once Files and contents are complete
	contents []content     // in the order of Files
	measured atomic.Int64  // the bytes that the first reading has covered
	exports  []*replication.Export
	passes   sync.WaitGroup

	// owner.mu guards these fields.
	used, renewed time.Time // the reader's last progress, and the last renewal of its log retention
	sent          bool      // the end of the last file has been requested
	pass          *pass
}

// content produces the bytes of one group's snapshot.
type content struct {
	io.WriterTo
	crc uint32
}

// pass is one reading of a file for its download.
type pass struct {
	*window.Window
	file int
	stop context.CancelFunc
}

// prepare takes and measures the snapshot of every group.
func (p *snapshot) prepare() error {
	groups := p.owner.groups()
	for _, g := range slices.Sorted(maps.Keys(groups)) {
		if err := p.add(g, groups[g]); err != nil {
			return fmt.Errorf("snapshot of group %d: %w", g, err)
		}
	}
	close(p.ready)
	return nil
}

func (p *snapshot) add(group uint64, from Exporter) error {
	export, err := from.Export(p.ctx)
	if err != nil {
		return err
	}
	c := content{WriterTo: export}
	p.exports = append(p.exports, export)
	context.AfterFunc(export.Context(), func() {
		defer panics.Recover(p.owner.logger, panics.Link, nil)
		p.release(context.Cause(export.Context()))
	})
	sum := sha256.New()
	crc := crc32.NewIEEE()
	size, err := c.WriteTo(io.MultiWriter(sum, crc, observer(func(n int) error {
		p.measured.Add(int64(n))
		return context.Cause(p.ctx)
	})))
	c.crc = crc.Sum32()
	p.contents = append(p.contents, c)
	p.Files = append(p.Files, wire.SeedFile{
		Position:    wire.Position{Group: group, Position: entry.Position{Index: export.Index(), Term: export.Term(), Hash: export.Hash}},
		Fingerprint: export.Fingerprint,
		Stamp:       export.Stamp,
		Bytes:       size,
		SHA256:      hex.EncodeToString(sum.Sum(nil)),
	})
	return err
}

// observer is a writer that only reports the size of each write.
type observer func(bytes int) error

func (o observer) Write(b []byte) (int, error) { return len(b), o(len(b)) }

// reads reports whether a pass over a file has begun.
func (p *snapshot) reads(file int) bool {
	p.owner.mu.Lock()
	defer p.owner.mu.Unlock()
	return p.pass != nil && p.pass.file == file
}

// passAt returns a pass over a file that has not left offset behind, and keeps windowBytes in
// memory. It ends any other pass.
func (p *snapshot) passAt(file int, offset, windowBytes int64) (*pass, error) {
	p.owner.mu.Lock()
	defer p.owner.mu.Unlock()
	if p.ctx.Err() != nil {
		return nil, context.Cause(p.ctx)
	}
	if old := p.pass; old != nil {
		old.Widen(windowBytes)
		if start, _ := old.Span(); old.file == file && start <= offset {
			return old, nil
		}
		old.stop()
	}
	ctx, stop := context.WithCancel(p.ctx)
	next := &pass{window.New(windowBytes), file, stop}
	p.pass = next
	p.passes.Go(func() {
		next.Fill(ctx, func(w io.Writer) error {
			err := panics.Try(p.owner.logger, panics.Link, func() error { return p.contents[file].repeat(w) })
			if err != nil && ctx.Err() == nil {
				p.release(fmt.Errorf("snapshot of group %d: %w", p.Files[file].Position.Group, err))
			}
			return err
		})
	})
	return next, nil
}

// repeat writes the content, and fails if it differs from the measured one.
func (c content) repeat(w io.Writer) error {
	crc := crc32.NewIEEE()
	_, err := c.WriteTo(io.MultiWriter(crc, w))
	if err == nil && crc.Sum32() != c.crc {
		return errChanged
	}
	return err
}

// close frees the memory and the log of a released snapshot.
func (p *snapshot) close() (err error) {
	p.owner.mu.Lock()
	p.pass = nil
	p.owner.mu.Unlock()
	p.passes.Wait()
	for _, export := range p.exports {
		err = errors.Join(err, export.Close())
	}
	return err
}
