package transport

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/understudy-mq/understudy/internal/panics"
	"github.com/understudy-mq/understudy/internal/task"
)

// A detour is a connection to a peer through a third node, which only copies bytes. The two ends
// greet each other as on a direct connection, so every check and guarantee applies.

const (
	// The pause between attempts to connect to a peer through a third node doubles from
	// firstDetourPause to lastDetourPause, because most unreachable peers are simply down.
	firstDetourPause = 500 * time.Millisecond
	lastDetourPause  = 8 * time.Second
	// forwardAfter is how long a node must have been connected to a peer before it forwards other
	// nodes' connections to that peer. After the peer restarts, the other nodes thus have time to
	// connect to it directly.
	forwardAfter = 2 * backoffMax
)

// Detour returns the third node that forwards this node's connection to a peer, or 0 if there is
// none.
func (t *Transport) Detour(id uint64) (via uint64) {
	p := t.peer(id)
	if p == nil {
		return 0
	}
	p.bulk.mu.Lock()
	defer p.bulk.mu.Unlock()
	return p.bulk.via
}

// reachesDirectly reports whether a direct connection to a peer has lasted for forwardAfter.
func (t *Transport) reachesDirectly(id uint64) bool {
	p := t.peer(id)
	if p == nil {
		return false
	}
	p.bulk.mu.Lock()
	defer p.bulk.mu.Unlock()
	return p.bulk.conn != nil && p.bulk.via == 0 && time.Since(p.bulk.since) >= forwardAfter
}

// forwarders returns the nodes that may be able to forward a connection to a peer.
func (t *Transport) forwarders(to uint64) []uint64 {
	if refusal, _ := t.Refusal(to); refusal != "" {
		return nil
	}
	return slices.DeleteFunc(t.peerIDs(), func(id uint64) bool { return id == to || !t.reachesDirectly(id) })
}

// beginDetours tries, in the background, to connect to the peer through other nodes. end stops that
// and waits for it.
func (p *pipe) beginDetours(ctx context.Context) (end func()) {
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	running.Go(func() { task.Restart(ctx, p.t.opts.Logger, panics.Peer, p.runDetours) })
	return func() {
		cancel()
		running.Wait()
	}
}

func (p *pipe) runDetours(ctx context.Context) {
	pauses := task.Doubling(firstDetourPause, lastDetourPause)
	pause := pauses.NextBackOff()
	for turn := p.t.opts.Self + p.to; ctx.Err() == nil && (p.peer.avoidsDirect.Load() || task.Sleep(ctx, pause)); turn++ {
		ids := p.t.forwarders(p.to)
		if len(ids) == 0 {
			p.peer.allowDirect()
			continue
		}
		via := ids[turn%uint64(len(ids))]
		conn, fr, err := p.dial(ctx, via)
		if err == nil {
			pauses.Reset()
			err = p.serve(ctx, conn, fr, via)
		}
		pause = pauses.NextBackOff()
		p.peer.allowDirect()
		p.t.opts.Logger.Debug("no detour to a peer", "peer", p.to, "via", via, "error", err)
	}
}

// requestDetour asks the node at the other end of conn to forward the connection to a peer.
func (t *Transport) requestDetour(conn net.Conn, via, to uint64) error {
	fr, err := t.greet(conn, via, roleDetour)
	if err != nil {
		return err
	}
	if err := writeFrame(conn, Frame{Kind: kindDetour, Group: to}); err != nil {
		return err
	}
	f, err := fr.next()
	if err == nil && f.Kind != kindDetour {
		err = fmt.Errorf("node %d reports: %s", via, f.Payload)
	}
	return err
}

// forward serves a node's request to forward its connection to another peer. The request names a
// peer, never an address.
func (t *Transport) forward(conn net.Conn, fr *frameReader) error {
	f, err := fr.next()
	if err != nil {
		return err
	}
	if f.Kind != kindDetour {
		return errUnexpected
	}
	onward, err := t.connectOnward(f.Group)
	if err != nil {
		return writeFrame(conn, Frame{Kind: kindRefusal, Payload: []byte(err.Error())})
	}
	defer onward.Close()
	stop := context.AfterFunc(t.ctx, func() { _ = onward.Close() })
	defer stop()
	if err := errors.Join(writeFrame(conn, Frame{Kind: kindDetour}), conn.SetDeadline(time.Time{})); err != nil {
		return err
	}
	t.wait.Go(func() {
		defer panics.Recover(t.opts.Logger, panics.Peer, nil)
		defer conn.Close()
		_, _ = io.Copy(conn, onward) // the two ends report their connection's failure
	})
	_, _ = io.Copy(expiringWriter{onward}, conn)
	return nil
}

func (t *Transport) connectOnward(to uint64) (net.Conn, error) {
	if !t.reachesDirectly(to) {
		return nil, fmt.Errorf("it does not reach node %d either", to)
	}
	ctx, cancel := context.WithTimeout(t.ctx, handshakeTime)
	defer cancel()
	return t.connect(ctx, to)
}

// expiringWriter lets a connection fail once nothing has been written for stageMax, the longest
// that any kind of connection may be silent. That ends a forwarded connection of which both ends
// have vanished.
type expiringWriter struct{ conn net.Conn }

func (w expiringWriter) Write(b []byte) (int, error) {
	if err := w.conn.SetDeadline(time.Now().Add(stageMax)); err != nil {
		return 0, err
	}
	return w.conn.Write(b)
}
