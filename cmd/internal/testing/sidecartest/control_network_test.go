package sidecartest

import (
	"context"
	"errors"
	"net"
	"sync"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest"
	"github.com/understudy-mq/understudy/internal/task"
)

// hop is a part of the network that can fail. Bytes wait in it, as they do in TCP.
type hop struct {
	mu      sync.Mutex
	changed chan struct{}
	defects map[*defect]bool
	sockets map[net.Conn]bool // true for the ends that face the callers
}

// defect is a fault of a hop.
type defect struct {
	refuses            bool
	holdsUp, holdsDown bool
	delay              time.Duration
	leadsTo            string // for new connections
	killsCallers       bool   // cut closes only their ends, so the bytes that they have sent still arrive
}

func newHop() *hop {
	return &hop{changed: make(chan struct{}), defects: map[*defect]bool{}, sockets: map[net.Conn]bool{}}
}

func (h *hop) begin(t defect) (end func()) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.defects[&t] = true
	return func() {
		h.mu.Lock()
		defer h.mu.Unlock()
		delete(h.defects, &t)
		close(h.changed)
		h.changed = make(chan struct{})
	}
}

// cut is begin, and also ends all connections.
func (h *hop) cut(t defect) (end func()) {
	end = h.begin(t)
	h.mu.Lock()
	defer h.mu.Unlock()
	for nc, facesCaller := range h.sockets {
		if facesCaller || !t.killsCallers {
			_ = nc.Close()
		}
	}
	return end
}

func (h *hop) state() (sum defect, changed <-chan struct{}) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for t := range h.defects {
		sum = defect{
			refuses: sum.refuses || t.refuses, holdsUp: sum.holdsUp || t.holdsUp, holdsDown: sum.holdsDown || t.holdsDown,
			delay: max(sum.delay, t.delay), leadsTo: max(sum.leadsTo, t.leadsTo),
		}
	}
	return sum, h.changed
}

// pass waits until a request gets through, and returns its real destination.
func (h *hop) pass(ctx context.Context, to string) (string, error) {
	t, changed := h.state()
	for ; t.holdsUp && ctx.Err() == nil; t, changed = h.state() {
		select {
		case <-changed:
		case <-ctx.Done():
		}
	}
	switch {
	case ctx.Err() != nil || (t.delay > 0 && !task.Sleep(ctx, t.delay)):
		return "", ctx.Err()
	case t.refuses:
		return "", errors.New("connection refused")
	case t.leadsTo != "":
		return t.leadsTo, nil
	}
	return to, nil
}

// gated is a connection that is not read while its hop holds.
type gated struct {
	net.Conn
	h *hop
}

func (g gated) Read(b []byte) (int, error) {
	_, _ = g.h.pass(context.Background(), "") // the read reports a closed connection
	return g.Conn.Read(b)
}

// dialThrough connects to an address by way of hops.
func dialThrough(ctx context.Context, address string, hops ...*hop) (_ net.Conn, err error) {
	for _, h := range hops {
		if address, err = h.pass(ctx, address); err != nil {
			return nil, err
		}
	}
	far, err := nodetest.Connect("tcp", address)
	if err != nil {
		return nil, err
	}
	return through(far, hops...), nil
}

// through returns a connection whose bytes pass hops on their way to and from far.
func through(far net.Conn, hops ...*hop) net.Conn {
	theirs, near := net.Pipe()
	track := func(open bool) {
		for _, h := range hops {
			h.mu.Lock()
			for _, nc := range []net.Conn{near, far} {
				h.sockets[nc] = nc == near
				if !open {
					delete(h.sockets, nc)
				}
			}
			h.mu.Unlock()
		}
	}
	track(true)
	go func() {
		var both sync.WaitGroup
		both.Go(func() { pump(far, near, hops, func(t defect) bool { return t.holdsUp }) })
		pump(near, far, hops, func(t defect) bool { return t.holdsDown })
		both.Wait()
		track(false)
	}()
	return theirs
}

func pump(to, from net.Conn, hops []*hop, holds func(defect) bool) {
	type packet struct {
		data []byte // nil ends the stream
		sent time.Time
		next chan *packet
	}
	line := make(chan *packet, 1)
	go func(tail chan *packet) {
		for b, open := make([]byte, 2048), true; open; {
			n, _ := from.Read(b)
			p := &packet{append([]byte(nil), b[:n]...), time.Now(), make(chan *packet, 1)}
			tail <- p
			tail, open = p.next, n > 0
		}
	}(line)
	defer to.Close()
	for p := <-line; ; p = <-p.next {
		for _, h := range hops {
			t, changed := h.state()
			for ; holds(t); t, changed = h.state() {
				<-changed
			}
			time.Sleep(time.Until(p.sent.Add(t.delay)))
		}
		if p.data == nil {
			return
		}
		_, _ = to.Write(p.data) // the other direction ends a broken connection
	}
}
