package transport

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"time"

	"github.com/understudy-mq/understudy/internal/longlock"
	"github.com/understudy-mq/understudy/internal/panics"
	"github.com/understudy-mq/understudy/internal/task"
)

const (
	chunkBytes = 256 << 10
	// stallMax is the timeout for sending or receiving one chunk of a snapshot. stageMax is how long
	// the receiver may take to sync the snapshot after its last chunk.
	stallMax          = 30 * time.Second
	stageMax          = 5 * time.Minute
	keepAliveInterval = stallMax / 3
	// A transfer that has reached resumeBytes waits up to resumeTimeout for a new connection. A
	// shorter one is cheaper to repeat.
	resumeBytes   = 4 << 20
	resumeTimeout = 2 * time.Minute
	resumePause   = 500 * time.Millisecond
)

var (
	errRewind   = errors.New("the receiver lacks bytes that were sent")
	errReceiver = errors.New("the receiver of a snapshot reports")
)

// Stream sends a snapshot's header and body over a separate connection. It returns nil once the
// receiver confirms that the snapshot is on disk. If the connection breaks, the transfer resumes on
// a new one. body is then written again, and the bytes that the receiver has are skipped.
func (t *Transport) Stream(ctx context.Context, to, group uint64, header []byte, body io.WriterTo) error {
	w := &chunkWriter{t: t, ctx: ctx, to: to, group: group, header: header, buf: make([]byte, 0, chunkBytes), hangUp: func() {}}
	defer func() { w.hangUp() }()
	if err := w.connect(kindStream); err != nil {
		return fmt.Errorf("connect for a snapshot: %w", err)
	}
	defer w.keepAlive()()
	for {
		_, err := body.WriteTo(w)
		if err == nil {
			err = w.finish()
		}
		if err == nil {
			return nil
		}
		if !errors.Is(err, errRewind) {
			return fmt.Errorf("send a snapshot: %w", err)
		}
		w.buf = w.buf[:0]
		w.offset = 0
	}
}

// chunkWriter splits a snapshot's bytes into frames.
type chunkWriter struct {
	t         *Transport
	ctx       context.Context
	to, group uint64
	header    []byte

	mu     longlock.Mutex // held while the connection is used; guards the next four fields
	conn   net.Conn
	fr     *frameReader
	hangUp func()
	wrote  time.Time // when the last frame was written

	buf      []byte
	offset   int64 // of buf in the snapshot
	received int64 // the receiver had the chunks before this offset when the transfer last resumed
}

// keepAlive sends empty chunks while the snapshot's source is silent, so that the receiver waits.
func (w *chunkWriter) keepAlive() (stop func()) {
	ctx, cancel := context.WithCancel(w.ctx)
	go func() {
		defer panics.Recover(w.t.opts.Logger, panics.Peer, nil)
		for task.Sleep(ctx, keepAliveInterval) {
			w.mu.Lock()
			if time.Since(w.wrote) >= keepAliveInterval && w.frame(kindChunk, nil) != nil {
				w.hangUp() // the next chunk resumes the transfer
			}
			w.mu.Unlock()
		}
	}()
	return cancel
}

// connect replaces the connection, and sends the header in a frame of the given kind.
func (w *chunkWriter) connect(k Kind) error {
	w.hangUp()
	conn, fr, err := w.t.dial(w.ctx, w.to, w.t.Detour(w.to), roleStream)
	if err != nil {
		return err
	}
	stop := context.AfterFunc(w.ctx, func() { _ = conn.Close() })
	w.conn = conn
	w.fr = fr
	w.hangUp = func() {
		stop()
		_ = conn.Close()
	}
	return w.frame(k, w.header)
}

func (w *chunkWriter) Write(p []byte) (int, error) {
	n := len(p)
	for len(p) > 0 {
		k := min(len(p), chunkBytes-len(w.buf))
		w.buf = append(w.buf, p[:k]...)
		p = p[k:]
		if len(w.buf) == chunkBytes {
			if err := w.flush(); err != nil {
				return 0, err
			}
		}
	}
	return n, nil
}

func (w *chunkWriter) flush() error {
	if len(w.buf) == 0 {
		return nil
	}
	err := w.persist(func() error {
		switch {
		case w.offset >= w.received:
			return w.frame(kindChunk, w.buf)
		case time.Since(w.wrote) > keepAliveInterval/2: // detects a connection that breaks while bytes are skipped
			return w.frame(kindChunk, nil)
		}
		return w.ctx.Err()
	})
	w.offset += int64(len(w.buf))
	w.buf = w.buf[:0]
	return err
}

// finish sends the rest of the snapshot, and waits for the receiver's confirmation.
func (w *chunkWriter) finish() error {
	if err := w.flush(); err != nil {
		return err
	}
	return w.persist(func() error {
		if err := w.frame(kindEnd, nil); err != nil {
			return err
		}
		_, err := w.reply(kindTaken, stageMax)
		return err
	})
}

// persist repeats send on a new connection until it succeeds. It returns errRewind if the receiver
// needs earlier bytes first.
func (w *chunkWriter) persist(send func() error) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	for {
		cause := send()
		if cause == nil || errors.Is(cause, errReceiver) || max(w.offset, w.received) < resumeBytes {
			return cause
		}
		if err := w.resume(); err != nil {
			return fmt.Errorf("%w, and the transfer cannot resume: %w", cause, err)
		}
		w.t.opts.Logger.Info("a snapshot transfer resumes", "peer", w.to, "group", w.group, "bytes", w.received, "error", cause)
		if w.received < w.offset {
			return errRewind
		}
	}
}

// resume connects again, and learns how much the receiver has.
func (w *chunkWriter) resume() (err error) {
	for began := time.Now(); time.Since(began) < resumeTimeout; {
		if !task.Sleep(w.ctx, resumePause) {
			return w.ctx.Err()
		}
		if err = w.connect(kindResume); err != nil {
			continue
		}
		var offset []byte
		offset, err = w.reply(kindResume, stallMax)
		switch {
		case err == nil && len(offset) == 8:
			w.received = int64(binary.BigEndian.Uint64(offset))
			return nil
		case err == nil:
			return errUnexpected
		case errors.Is(err, errReceiver):
			return err
		}
	}
	return err
}

// reply returns the payload of the receiver's next frame, which must have the given kind.
func (w *chunkWriter) reply(k Kind, timeout time.Duration) ([]byte, error) {
	if err := w.conn.SetReadDeadline(time.Now().Add(timeout)); err != nil {
		return nil, err
	}
	f, err := w.fr.next()
	if err == nil && f.Kind != k {
		err = fmt.Errorf("%w: %s", errReceiver, f.Payload)
	}
	return f.Payload, err
}

func (w *chunkWriter) frame(k Kind, payload []byte) error {
	w.wrote = time.Now()
	if err := w.conn.SetWriteDeadline(w.wrote.Add(stallMax)); err != nil {
		return err
	}
	return writeFrame(w.conn, Frame{Kind: k, Group: w.group, Payload: payload})
}
