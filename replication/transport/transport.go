package transport

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/understudy-mq/understudy/internal/fair"
	"github.com/understudy-mq/understudy/internal/panics"
	"github.com/understudy-mq/understudy/internal/peersecret"
	"github.com/understudy-mq/understudy/internal/platform"
	"github.com/understudy-mq/understudy/internal/task"
)

// Options configure a Transport. The functions are called from its goroutines, and must not be nil
// unless their comments allow it.
type Options struct {
	Self      uint64 // 0 for a node without a cluster, which takes only inquiries and needs no other function
	Listen    string // the address to listen on; "" disables listening
	Advertise string // where others reach this node; Listen if ""
	TLS       *tls.Config
	Guard     *peersecret.Guard // secures connections with a shared secret, inside TLS if that is set too; may be nil
	Network   platform.Network  // nil is the operating system's

	ClusterID func() string
	Fresh     func() bool
	Admit     func(Hello) error
	// Adopt durably sets the result of ClusterID, before a node without one takes a cluster's data. May be nil.
	Adopt func(cluster string) error
	// Committed returns the value of Hello.Committed. May be nil.
	Committed func() uint64
	// Recovers tells the peers that this node does not vote once it learns that it has lost its data.
	Recovers bool
	// Called gets the handshakes of members that dial a node without a cluster. May be nil.
	Called func(Hello)

	// Receive takes a frame; an error closes the connection.
	Receive func(from uint64, f Frame) error
	// Connected is called for each new connection that carries bulk data, such as entries, to a peer.
	Connected func(peer uint64)
	// HungUp is called when a peer closes the connection that carries its heartbeats and votes, as
	// happens when its process dies. It is also called when a peer is cut off, because only small packets
	// reach it. May be nil.
	HungUp func(peer uint64)
	// Snapshot receives a snapshot, and returns nil once it is on disk.
	Snapshot func(ctx context.Context, from, group uint64, header []byte, r io.ReadCloser) error
	// Inquired answers the question of Transport.Inquire. If it is nil or returns nil, the inquiry is refused.
	Inquired func(ctx context.Context, question []byte) []byte
	// PeerAddr overrides a peer's address unless it returns "". May be nil.
	PeerAddr func(peer uint64) string
	// ConnectionsMax limits the concurrent incoming connections; a further one displaces another, or is
	// closed. The default is 1024.
	ConnectionsMax int

	Logger *slog.Logger

	// TickOrigin is the time from which the intervals between pings are counted. It may be zero.
	TickOrigin time.Time
}

const (
	pingEvery  = time.Second
	silenceMax = 4 * time.Second
	writeMax   = 10 * time.Second
	backoffMin = 50 * time.Millisecond
	backoffMax = time.Second
)

var errUnexpected = errors.New("an unexpected frame")

// Transport connects a node with its peers. See the package's documentation.
type Transport struct {
	first     firstCluster
	opts      Options
	host      platform.Host
	listener  net.Listener
	ctx       context.Context
	cancel    context.CancelFunc
	wait      sync.WaitGroup
	accepted  fair.Room
	callers   callers
	began     time.Time
	traffic   atomic.Uint64
	lastLate  atomic.Pointer[time.Time] // when a ping to any peer was last late
	claim     atomic.Pointer[claim]
	transfers sync.Map // the *chunkReader of each incoming snapshot, by transferID

	mu        sync.Mutex
	peers     map[uint64]*peer
	errorLogs map[uint64]*errorLog // for incoming connections, by peer
	closed    bool
}

// Start listens and begins to accept peers.
func Start(o Options) (*Transport, error) {
	o.Advertise = cmp.Or(o.Advertise, o.Listen)
	o.ConnectionsMax = cmp.Or(o.ConnectionsMax, 1024)
	t := &Transport{opts: o, began: time.Now(), peers: map[uint64]*peer{}, errorLogs: map[uint64]*errorLog{}}
	t.callers.Network = platform.Host{Network: o.Network}
	t.host.Network = &t.callers
	t.ctx, t.cancel = context.WithCancel(task.WithOrigin(context.Background(), o.TickOrigin))
	if o.Listen == "" {
		return t, nil
	}
	l, err := t.listen()
	if err != nil {
		t.cancel()
		return nil, fmt.Errorf("listen for peers: %w", err)
	}
	t.listener = l
	if o.TLS != nil {
		t.listener = tls.NewListener(l, o.TLS)
	}
	t.wait.Go(func() { task.Restart(t.ctx, t.opts.Logger, panics.Peer, func(context.Context) { t.accept() }) })
	return t, nil
}

// Addr returns the listener's address, or nil if there is no listener.
func (t *Transport) Addr() net.Addr {
	if t.listener == nil {
		return nil
	}
	return t.listener.Addr()
}

// Send queues a frame. It never blocks; false means that it was dropped.
func (t *Transport) Send(to uint64, f Frame) bool {
	p := t.peer(to)
	if p == nil || p.cut() {
		return false
	}
	return p.pipe(f.Urgent).put(f)
}

// SetPeer sets a peer's address, and starts connecting to it.
func (t *Transport) SetPeer(id uint64, address string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.closed || id == t.opts.Self {
		return
	}
	if p := t.peers[id]; p != nil {
		p.setAddress(address)
		return
	}
	p := newPeer(t, id, address)
	t.peers[id] = p
	t.wait.Go(func() { task.Restart(p.ctx, t.opts.Logger, panics.Peer, p.bulk.run) })
	t.wait.Go(func() { task.Restart(p.ctx, t.opts.Logger, panics.Peer, p.urgent.run) })
}

// Refusal returns why the last attempt to connect to a peer was refused at the hello, or "" if it
// was not. byPeer reports whether the peer refused this node, rather than the reverse.
func (t *Transport) Refusal(id uint64) (reason string, byPeer bool) {
	p := t.peer(id)
	if p == nil {
		return "", false
	}
	p.bulk.mu.Lock()
	err := p.bulk.dialed
	p.bulk.mu.Unlock()
	if byPeer = errors.Is(err, errPeerRefuses); byPeer || errors.Is(err, ErrRefused) {
		reason = err.Error()
	}
	return reason, byPeer
}

// RemovePeer closes the connections to a peer and forgets it.
func (t *Transport) RemovePeer(id uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if p := t.peers[id]; p != nil {
		p.cancel()
		delete(t.peers, id)
	}
}

// Close ends all connections and waits for every goroutine.
func (t *Transport) Close() error {
	t.mu.Lock()
	t.closed = true
	t.mu.Unlock()
	t.cancel()
	var err error
	if t.listener != nil {
		err = t.listener.Close()
	}
	t.wait.Wait()
	return err
}

func (t *Transport) address(id uint64) string {
	if t.opts.PeerAddr != nil {
		if a := t.opts.PeerAddr(id); a != "" {
			return a
		}
	}
	p := t.peer(id)
	if p == nil {
		return ""
	}
	return p.currentAddress()
}

// peer returns a known peer, or nil.
func (t *Transport) peer(id uint64) *peer {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.peers[id]
}

func (t *Transport) peerIDs() []uint64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.Sorted(maps.Keys(t.peers))
}

// connect opens a connection to a peer's address, without the handshake.
func (t *Transport) connect(ctx context.Context, to uint64) (net.Conn, error) {
	a := t.address(to)
	if a == "" {
		return nil, fmt.Errorf("node %d has no known address", to)
	}
	return t.connectTo(ctx, a)
}

// dial opens a connection for the given purpose (role) to a peer: through the node via, or directly
// if via is 0.
func (t *Transport) dial(ctx context.Context, to, via uint64, r role) (net.Conn, *frameReader, error) {
	ctx, cancel := context.WithTimeout(ctx, handshakeTime)
	defer cancel()
	conn, err := t.connect(ctx, cmp.Or(via, to))
	if err != nil {
		return nil, nil, err
	}
	stop := context.AfterFunc(ctx, func() { _ = conn.Close() })
	if via != 0 {
		err = t.requestDetour(conn, via, to)
	}
	var fr *frameReader
	if err == nil {
		fr, err = t.greet(conn, to, r)
	}
	if !stop() {
		err = fmt.Errorf("no reply to the handshake: %w", ctx.Err())
	}
	if err != nil {
		_ = conn.Close()
		return nil, nil, err
	}
	return conn, fr, nil
}
