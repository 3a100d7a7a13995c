package transport

import (
	"cmp"
	"context"
	"errors"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/understudy-mq/understudy/internal/panics"
	"github.com/understudy-mq/understudy/internal/task"
)

const (
	bulkBytesMax   = 128 << 20
	urgentBytesMax = 4 << 20
)

// peer holds the outgoing connections to another node.
type peer struct {
	id     uint64
	ctx    context.Context
	cancel context.CancelFunc
	bulk   *pipe
	urgent *pipe
	stuckness

	comparing, avoidsDirect atomic.Bool // see lossy.go

	mu      sync.Mutex
	address string
}

func newPeer(t *Transport, id uint64, address string) *peer {
	p := &peer{id: id, address: address}
	p.ctx, p.cancel = context.WithCancel(t.ctx)
	shared := &errorLog{begun: time.Now()}
	p.bulk = newPipe(t, p, roleBulk, bulkBytesMax, shared)
	p.urgent = newPipe(t, p, roleUrgent, urgentBytesMax, shared)
	return p
}

func (p *peer) pipe(urgent bool) *pipe {
	if urgent {
		return p.urgent
	}
	return p.bulk
}

func (p *peer) setAddress(a string) {
	p.mu.Lock()
	p.address = a
	p.mu.Unlock()
}

func (p *peer) currentAddress() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.address
}

// pipe is one outgoing connection and the frames that wait for it.
type pipe struct {
	t     *Transport
	peer  *peer
	to    uint64
	role  role
	limit int

	errorLog *errorLog   // shared by the peer's two pipes
	redial   task.Signal // ends the pause between two dials
	trips    roundTrips

	mu     sync.Mutex // guards the fields from conn to bytes
	conn   net.Conn   // nil unless the connection is open; each change discards the queue
	since  time.Time  // when conn last changed
	via    uint64     // the node that forwards the connection; 0 for none
	dialed error      // the result of the last direct dial
	queue  []Frame    // empty unless conn is set
	bytes  int        // the size of the queued frames; a frame that would take it above limit is dropped
	wake   chan struct{}
}

func newPipe(t *Transport, to *peer, r role, limit int, shared *errorLog) *pipe {
	return &pipe{t: t, peer: to, to: to.id, role: r, limit: limit, errorLog: shared, redial: task.NewSignal(), wake: make(chan struct{}, 1)}
}

func (p *pipe) put(f Frame) bool {
	size := f.size()
	p.mu.Lock()
	if p.conn == nil || p.bytes+size > p.limit {
		p.mu.Unlock()
		return false
	}
	p.queue = append(p.queue, f)
	p.bytes += size + prefixBytes
	p.mu.Unlock()
	select {
	case p.wake <- struct{}{}:
	default:
	}
	return true
}

func (p *pipe) take(spare []Frame) []Frame {
	p.mu.Lock()
	defer p.mu.Unlock()
	frames := p.queue
	p.queue = spare[:0]
	p.t.traffic.Add(uint64(p.bytes))
	p.bytes = 0
	return frames
}

func (p *pipe) set(conn net.Conn, via uint64) {
	p.mu.Lock()
	p.conn = conn
	p.queue = nil
	p.bytes = 0
	p.since = time.Now()
	p.via = via
	p.mu.Unlock()
}

// hangUp closes the connection, if it is open. The pipe then dials again.
func (p *pipe) hangUp() {
	p.mu.Lock()
	conn := p.conn
	p.mu.Unlock()
	if conn != nil {
		_ = conn.Close()
	}
}

// run connects, and connects again, until ctx ends.
func (p *pipe) run(ctx context.Context) {
	for {
		conn, fr := p.awaitDirect(ctx)
		if conn == nil {
			return
		}
		err := p.stand(ctx, conn, fr)
		if ctx.Err() != nil {
			return
		}
		p.log(err)
		if !task.Sleep(ctx, backoffMin) {
			return
		}
	}
}

// awaitDirect dials until it has a direct connection, and meanwhile connects through other nodes.
// It returns nil when ctx ends.
func (p *pipe) awaitDirect(ctx context.Context) (net.Conn, *frameReader) {
	endDetours := p.beginDetours(ctx)
	defer endDetours()
	for pauses := task.Doubling(backoffMin, backoffMax); ; {
		p.awaitAllowed(ctx)
		conn, fr, err := p.dial(ctx, 0)
		p.mu.Lock()
		p.dialed = err
		p.mu.Unlock()
		if err == nil && p.peer.avoidsDirect.Load() { // the avoidance has begun during the dial
			_ = conn.Close()
			continue
		}
		if err == nil || ctx.Err() != nil {
			return conn, fr
		}
		p.log(err)
		select {
		case <-time.After(pauses.NextBackOff()):
		case <-p.redial:
		case <-ctx.Done():
			return nil, nil
		}
	}
}

// dialBack ends the pause before the next dial to a peer that has just connected. A node that has
// started would otherwise count as unreachable for up to backoffMax.
func (t *Transport) dialBack(h Hello) {
	if p := t.peer(h.From); p != nil {
		p.pipe(h.role == roleUrgent).redial.Wake()
	}
}

// log logs a connection failure, unless the same one was logged recently.
func (p *pipe) log(err error) {
	if err == nil {
		return
	}
	if suppressed, say := p.errorLog.tell(err, time.Now()); say {
		p.t.opts.Logger.Log(p.t.ctx, p.errorLog.level(err, time.Now()), "no connection to a peer",
			"peer", p.to, "error", err, "failures_before", suppressed)
	}
}

// stand sends frames on a direct connection until it fails. If it lasted for soundAfter, the
// failure is logged even if the same error was logged before.
func (p *pipe) stand(ctx context.Context, conn net.Conn, fr *frameReader) error {
	begun := time.Now()
	err := p.serve(ctx, conn, fr, 0)
	if time.Since(begun) > soundAfter {
		p.errorLog.over(time.Now())
	}
	return err
}

// serve sends the queued frames until the connection fails. It also fails if pongs stop arriving,
// which detects a peer that no longer reads and a network that drops everything.
func (p *pipe) serve(ctx context.Context, conn net.Conn, fr *frameReader, via uint64) error {
	failed := make(chan error, 1)
	go func() {
		err := panics.Try(p.t.opts.Logger, panics.Peer, func() error { return p.readPongs(conn, fr) })
		failed <- err
		if errors.Is(err, errStuck) { // a write may be waiting
			_ = conn.Close()
		}
	}()
	stop := context.AfterFunc(ctx, func() { _ = conn.Close() })
	p.set(conn, via)
	if p.role == roleBulk {
		p.peer.noteConnected()
	}
	switch {
	case via != 0 && p.role == roleBulk:
		p.t.opts.Logger.Warn("a peer is reached only through another node: check the network", "peer", p.to, "via", via)
	case via == 0 && p.errorLog.connected():
		p.t.opts.Logger.Info("reconnected to a peer", "peer", p.to)
	}
	err := panics.Try(p.t.opts.Logger, panics.Peer, func() error {
		if p.role == roleBulk {
			p.t.opts.Connected(p.to)
		}
		return p.send(conn, failed)
	})
	p.set(nil, 0)
	stop()
	_ = conn.Close()
	readErr := <-failed
	p.trips.reset()
	if errors.Is(readErr, errStuck) {
		p.noteStuck()
		return readErr
	}
	return cmp.Or(err, readErr)
}

// send writes all queued frames in one vectored write each time it is woken. It returns nil if the
// goroutine that reads pongs has failed.
func (p *pipe) send(conn net.Conn, failed chan error) error {
	ping := time.NewTicker(pingEvery)
	defer ping.Stop()
	var frames []Frame
	var out writer
	pinged := time.Now()
	for pings := 0; ; {
		select {
		case err := <-failed:
			failed <- err
			return nil
		case <-ping.C:
			ping.Reset(task.UntilTick(p.t.ctx, p.pingInterval()))
			pings++
			pinged = time.Now()
			frames = append(p.take(frames), p.ping(pings))
		case <-p.wake:
			frames = p.take(frames)
		}
		if len(frames) == 0 {
			continue
		}
		now := time.Now()
		if p.role == roleBulk && needsPing(frames, now.Sub(pinged)) {
			pinged = now
			frames = append(frames, Frame{Kind: kindPing, Group: p.t.stamp()})
		}
		if err := conn.SetWriteDeadline(now.Add(writeMax)); err != nil {
			return err
		}
		if err := out.write(conn, frames); err != nil {
			return err
		}
		clear(frames)
	}
}

// smallBytes is the payload size up to which copying is cheaper than one more buffer in a vectored
// write.
const smallBytes = 4096

// writer assembles frames for a vectored write. It copies prefixes and small payloads into one
// buffer, and references large payloads.
type writer struct {
	buf    []byte
	pieces net.Buffers
}

func (w *writer) write(conn net.Conn, frames []Frame) error {
	need := 0
	for i := range frames {
		need += prefixBytes
		if n := len(frames[i].Payload); n <= smallBytes {
			need += n
		}
	}
	if cap(w.buf) < need { // grow the buffer first, because the pieces must point into one array
		w.buf = make([]byte, 0, 2*need)
	}
	b, from := w.buf[:0], 0
	pieces := w.pieces[:0]
	for i := range frames {
		f := &frames[i]
		b = appendPrefix(b, f)
		if len(f.Payload) <= smallBytes {
			b = append(b, f.Payload...)
		} else {
			pieces = append(pieces, b[from:], f.Payload)
			from = len(b)
		}
		for _, r := range f.Rest {
			if from < len(b) {
				pieces = append(pieces, b[from:])
				from = len(b)
			}
			pieces = append(pieces, r)
		}
	}
	if from < len(b) {
		pieces = append(pieces, b[from:])
	}
	w.pieces = pieces
	whole := pieces
	_, err := whole.WriteTo(conn)
	clear(w.pieces)
	return err
}
