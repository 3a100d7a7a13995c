package window

import (
	"context"
	"errors"
	"io"
	"sync"
)

const chunkBytes = 256 << 10

// ErrPassed means that the requested bytes have left the window.
var ErrPassed = errors.New("the bytes are no longer in memory")

// Window holds the newest bytes of one pass over a source.
type Window struct {
	mu         sync.Mutex
	chunks     [][]byte // each has chunkBytes, except the source's last
	start, end int64    // the chunks have the offsets start <= offset < end
	size       int64    // the bytes to keep before the newest chunk
	wanted     int64    // the highest offset that a reader has asked for
	err        error    // why no more chunks follow; io.EOF after the last
	changed    chan struct{}
}

// New returns a Window that keeps at least size bytes.
func New(size int64) *Window { return &Window{size: size, changed: make(chan struct{})} }

// Widen makes the window keep at least size bytes from now on.
func (w *Window) Widen(size int64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.size = max(w.size, size)
}

// Span returns the offsets of the bytes in memory, start <= offset < end.
func (w *Window) Span() (start, end int64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.start, w.end
}

// Fill runs produce, whose writes wait for the readers, and fail once ctx has ended. The readers get
// the last bytes only if produce succeeds, and otherwise its error.
func (w *Window) Fill(ctx context.Context, produce func(io.Writer) error) {
	f := &filler{ctx: ctx, w: w}
	err := produce(f)
	if err == nil {
		err = f.flush()
	}
	if err == nil {
		err = io.EOF
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.err = err
	w.notify()
}

// At waits for the byte at offset, and returns it with some of the following ones. The caller must
// not change them. Errors: ErrPassed, io.EOF, and those of ctx and of the producer.
func (w *Window) At(ctx context.Context, offset int64) ([]byte, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if offset > w.wanted {
		w.wanted = offset
		w.notify()
	}
	for offset >= w.end {
		if w.err != nil {
			return nil, w.err
		}
		if err := w.wait(ctx); err != nil {
			return nil, err
		}
	}
	if offset < w.start {
		return nil, ErrPassed
	}
	return w.chunks[(offset-w.start)/chunkBytes][offset%chunkBytes:], nil
}

func (w *Window) notify() {
	close(w.changed)
	w.changed = make(chan struct{})
}

// wait releases w.mu until the next change.
func (w *Window) wait(ctx context.Context) error {
	changed := w.changed
	w.mu.Unlock()
	defer w.mu.Lock()
	select {
	case <-changed:
	case <-ctx.Done():
	}
	return context.Cause(ctx)
}

// filler divides the producer's bytes into chunks.
type filler struct {
	ctx   context.Context
	w     *Window
	chunk []byte
}

func (f *filler) Write(b []byte) (written int, err error) {
	for written < len(b) {
		if len(f.chunk) == chunkBytes {
			if err := f.flush(); err != nil {
				return written, err
			}
			f.chunk = make([]byte, 0, chunkBytes)
		}
		n := min(len(b)-written, chunkBytes-len(f.chunk))
		f.chunk = append(f.chunk, b[written:written+n]...)
		written += n
	}
	return written, nil
}

// flush adds the chunk to the window, once a reader has asked for it or for a later one.
func (f *filler) flush() error {
	w := f.w
	w.mu.Lock()
	defer w.mu.Unlock()
	for w.wanted < w.end {
		if err := w.wait(f.ctx); err != nil {
			return err
		}
	}
	for w.end-w.start >= w.size+chunkBytes {
		w.chunks[0] = nil
		w.chunks = w.chunks[1:]
		w.start += chunkBytes
	}
	w.chunks = append(w.chunks, f.chunk)
	w.end += int64(len(f.chunk))
	w.notify()
	return context.Cause(f.ctx)
}
