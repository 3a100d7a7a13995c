package harness

import (
	"bytes"
	"fmt"
	"io"
	"net"
	"sync"
	"time"
)

// gate blocks or delays the bytes from one node to another, whichever of them opened the
// connection.
type gate struct {
	mu    sync.Mutex
	cut   bool
	delay time.Duration
	moved chan struct{} // closed and renewed at every change
}

func newGate() *gate { return &gate{moved: make(chan struct{})} }

func (g *gate) set(change func(*gate)) {
	g.mu.Lock()
	defer g.mu.Unlock()
	change(g)
	close(g.moved)
	g.moved = make(chan struct{})
}

// pass waits until a chunk that arrived at the given time may be forwarded. It returns false if the
// connection ends first.
func (g *gate) pass(came time.Time, end <-chan struct{}) bool {
	for {
		g.mu.Lock()
		cut, wait, moved := g.cut, time.Until(came.Add(g.delay)), g.moved
		g.mu.Unlock()
		if !cut && wait <= 0 {
			return true
		}
		var due <-chan time.Time
		if !cut {
			due = time.After(wait)
		}
		select {
		case <-due:
		case <-moved:
		case <-end:
			return false
		}
	}
}

// proxy forwards the connections that one node dials to another.
type proxy struct {
	listener net.Listener
	target   string
	route    router
	end      chan struct{}
	wg       sync.WaitGroup
}

// router returns a new connection's gates, which can block or delay its traffic: from the dialling
// node, and back to it. Without them the connection is closed.
type router func(near net.Conn) (_ net.Conn, out, in *gate)

func startProxy(target string, out, in *gate) (*proxy, error) {
	return startRouter(target, func(near net.Conn) (net.Conn, *gate, *gate) { return near, out, in })
}

func startRouter(target string, route router) (*proxy, error) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, fmt.Errorf("proxy to %s: %w", target, err)
	}
	p := &proxy{listener: l, target: target, route: route, end: make(chan struct{})}
	p.wg.Go(p.accept)
	return p, nil
}

func (p *proxy) address() string { return p.listener.Addr().String() }

func (p *proxy) close() {
	close(p.end)
	_ = p.listener.Close()
	p.wg.Wait()
}

func (p *proxy) accept() {
	for {
		near, err := p.listener.Accept()
		if err != nil {
			return
		}
		p.wg.Go(func() { p.serve(near) })
	}
}

// serve forwards one connection. It dials only once traffic is no longer blocked, because no
// connection can be made across a partition.
func (p *proxy) serve(accepted net.Conn) {
	defer func() { _ = accepted.Close() }()
	near, out, in := p.route(accepted)
	if out == nil || !out.pass(time.Now(), p.end) {
		return
	}
	far, err := net.DialTimeout("tcp", p.target, 2*time.Second)
	if err != nil {
		return
	}
	defer func() { _ = far.Close() }()
	done := make(chan struct{})
	var once sync.Once
	over := func() { once.Do(func() { close(done) }) }
	p.wg.Go(func() {
		defer over()
		p.pump(far, near, out, done)
	})
	p.wg.Go(func() {
		defer over()
		p.pump(near, far, in, done)
	})
	select {
	case <-done:
	case <-p.end:
		over()
	}
}

type chunk struct {
	came time.Time
	data []byte
}

// pump copies bytes from src to dst with any block or delay that the test has set. Separate
// goroutines read and write, so that a delay adds latency without reducing bandwidth. A channel
// limits the bytes in transit.
func (p *proxy) pump(dst io.Writer, src io.Reader, g *gate, done <-chan struct{}) {
	under := make(chan chunk, 64)
	p.wg.Go(func() {
		defer close(under)
		buf := make([]byte, 64<<10)
		for {
			n, err := src.Read(buf)
			if n > 0 {
				select {
				case under <- chunk{time.Now(), bytes.Clone(buf[:n])}:
				case <-done:
					return
				}
			}
			if err != nil {
				return
			}
		}
	})
	for c := range under {
		if !g.pass(c.came, done) {
			return
		}
		if _, err := dst.Write(c.data); err != nil {
			return
		}
	}
	g.pass(time.Now(), done) // an end of stream does not cross a cut either
}
