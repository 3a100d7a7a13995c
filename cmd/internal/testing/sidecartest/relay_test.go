package sidecartest

import (
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"math"
	"math/rand/v2"
	"net"
	"strings"
	"sync"
	"time"

	"github.com/understudy-mq/understudy/amqp/v091/wire"
	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest"
)

// The methods of the extension that the tests need, from amqp/sidecar/PROTOCOL.md.
const (
	idHello   wire.ID = 0xF000<<16 | 1
	idResumed wire.ID = 0xF000<<16 | 4
	idMark    wire.ID = 0xF000<<16 | 5
	idNote    wire.ID = 0xF000<<16 | 11
	idMove    wire.ID = 0xF000<<16 | 15
	idQuery   wire.ID = 0xF000<<16 | 18
)

// verdict is the fate of a frame between the sidecar and a node.
type verdict int

const (
	pass        verdict = iota
	suggestMove         // a suggestion to move to link.twin precedes the frame
	discard
	cutBefore
	cutWithin
	cutAfter
)

// rule judges a frame. up is set for one to the node.
type rule func(l *link, f *wire.Frame, up bool) verdict

// relay applies a rule to the sidecar's connections.
type relay struct {
	mu     sync.Mutex
	rule   rule
	recent []checked
	active time.Time       // of the last frame, other than those of an idle connection
	broken map[string]bool // the sessions whose last connection was cut

}

// link is one connection from the sidecar to a node.
type link struct {
	net.Conn
	relay       *relay
	read, ready []byte
	cut         bool
	twin        string // another address of the same node

	session string
	open    bool
	missed  bool   // a frame was discarded
	offset  uint64 // of the next frame of input
	pending int    // frames of output since the last mark
}

type checked struct {
	up      bool
	channel uint16
	method  wire.ID
	verdict verdict
}

func (r *relay) lastFrames() string {
	r.mu.Lock()
	defer r.mu.Unlock()
	var text strings.Builder
	for _, x := range r.recent {
		fmt.Fprintf(&text, "up=%v channel=%d %v verdict=%d\n", x.up, x.channel, x.method, x.verdict)
	}
	return text.String()
}

func (r *relay) set(next rule) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.rule = next
}

func (r *relay) dial(_ context.Context, network, address string) (net.Conn, error) {
	nc, err := nodetest.Connect(network, address)
	return &link{Conn: nc, relay: r}, err
}

// quiet reports whether all connections have been up and idle for a time.
func (r *relay) quiet(idle time.Duration) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.broken) > 0 && time.Since(r.active) < 1500*time.Millisecond {
		return false
	}
	r.broken = nil
	return time.Since(r.active) >= idle
}

func methodOf(f *wire.Frame) wire.ID {
	if f.Type != wire.FrameMethod {
		return 0
	}
	id, _, _ := wire.SplitMethod(f.Payload)
	return id
}

// fromApplication reports whether a frame is part of the application's conversation.
func fromApplication(f *wire.Frame) bool {
	return f.Type != wire.FrameHeartbeat && (methodOf(f).Class() != 0xF000 || f.Channel != 0)
}

func (l *link) decide(f *wire.Frame, up bool) (v verdict) {
	r := l.relay
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.rule != nil {
		v = r.rule(l, f, up)
	}
	if v == pass && l.missed && f.Type != wire.FrameHeartbeat && !up {
		v = cutBefore
	}
	l.missed = l.missed || v == discard
	if fromApplication(f) || v != pass {
		r.active = time.Now()
	}
	r.recent = append(r.recent[max(len(r.recent)-60, 0):], checked{up, f.Channel, methodOf(f), v})
	l.follow(f, up)
	if v > suggestMove {
		if r.broken == nil {
			r.broken = map[string]bool{}
		}
		r.broken[l.session] = true
	}
	return v
}

func (l *link) follow(f *wire.Frame, up bool) {
	switch id := methodOf(f); {
	case id == idHello:
		l.session = string(f.Payload[5 : 5+f.Payload[4]])
	case id == idResumed:
		rest := f.Payload[5+f.Payload[4]:]
		for range 3 {
			var n int
			l.offset, n = binary.Uvarint(rest)
			rest = rest[n:]
		}
	case id == wire.IDConnectionOpenOk:
		l.open = true
		delete(l.relay.broken, l.session)
	case id == idMark:
		l.pending = 0
	case l.open && up && (fromApplication(f) || id == idNote):
		l.offset += uint64(len(f.Payload) + wire.FrameOverhead)
	case l.open && fromApplication(f):
		l.pending++
	}
}

// filter returns the bytes that pass of the complete frames of b, and the rest of b.
func (l *link) filter(b []byte, up bool) (passed, rest []byte, cut bool) {
	for {
		var f wire.Frame
		n, err := wire.Parse(b, math.MaxInt32, &f)
		if err != nil { // a protocol header, or another protocol
			return append(passed, b...), nil, false
		}
		if n == 0 {
			return passed, b, false
		}
		v := l.decide(&f, up)
		if v == suggestMove {
			passed = appendMove(passed, l.twin)
			v = pass
		}
		passed = append(passed, b[:map[verdict]int{pass: n, cutWithin: n / 2, cutAfter: n}[v]]...)
		if v >= cutBefore {
			return passed, nil, true
		}
		b = b[n:]
	}
}

func (l *link) Write(b []byte) (int, error) {
	passed, _, cut := l.filter(b, true) // the sidecar writes whole frames
	_, err := l.Conn.Write(passed)
	if cut {
		_ = l.Close()
		return 0, io.ErrClosedPipe
	}
	return len(b), err
}

func (l *link) Read(b []byte) (int, error) {
	for len(l.ready) == 0 {
		if l.cut {
			return 0, io.ErrClosedPipe
		}
		n, err := l.Conn.Read(b)
		if err != nil {
			return 0, err
		}
		l.ready, l.read, l.cut = l.filter(append(l.read, b[:n]...), false)
	}
	n := copy(b, l.ready)
	l.ready = l.ready[n:]
	return n, nil
}

// everyInputFrame cuts the connection after each frame of input, the first time that it is sent.
func everyInputFrame(*rand.Rand) rule {
	next := map[string]uint64{}
	return func(l *link, f *wire.Frame, up bool) verdict {
		if !up || !l.open || !fromApplication(f) || l.offset < next[l.session] {
			return pass
		}
		next[l.session] = l.offset + 1
		return cutAfter
	}
}

// everyOutputFrame cuts the connection before each frame of output, one frame later each time. It starts again
// once a mark has passed.
func everyOutputFrame(*rand.Rand) rule {
	allowed := map[string]int{}
	return func(l *link, f *wire.Frame, up bool) verdict {
		completes := methodOf(f) == idMark && l.pending > 0
		switch {
		case up || !l.open || (!fromApplication(f) && !completes):
		case l.pending >= allowed[l.session]:
			allowed[l.session]++
			return cutBefore
		case completes:
			allowed[l.session] = 0
		}
		return pass
	}
}

// randomFrames cuts the connection at any frame, also in a handshake. Cuts become rarer until the traffic
// pauses, so that a long resend can complete.
func randomFrames(r *rand.Rand) rule {
	oneIn := 15 + r.IntN(40)
	cuts := 0
	return func(l *link, _ *wire.Frame, _ bool) verdict {
		if l.relay.broken == nil {
			cuts = 0
		}
		if r.IntN(oneIn+3*cuts) > 0 {
			return pass
		}
		cuts++
		return cutBefore + verdict(r.IntN(3))
	}
}

// unheard discards the output of the open connections. A connection that has missed some is cut instead of
// getting more.
func unheard(l *link, f *wire.Frame, up bool) verdict {
	if up || !l.open || f.Type == wire.FrameHeartbeat || methodOf(f) == wire.IDConnectionClose {
		return pass
	}
	return discard
}

func cutAll(*link, *wire.Frame, bool) verdict { return cutBefore }

func cutAtClose(_ *link, f *wire.Frame, _ bool) verdict {
	if methodOf(f) == wire.IDConnectionClose {
		return cutBefore
	}
	return pass
}

func cutAtPublish(_ *link, f *wire.Frame, _ bool) verdict {
	if methodOf(f) == wire.IDBasicPublish {
		return cutBefore
	}
	return pass
}
