package fair

import (
	"container/list"
	"crypto/tls"
	"net"
	"sync"
	"time"
)

// grace is how long a client may be silent, or hold a turn, before it counts as stalled.
const grace = time.Second

// Room holds connections, and chooses the one that gives way when its user's limit is reached. The
// zero value is an empty Room.
type Room struct {
	mu         sync.Mutex
	idle, busy lines[Place]
}

// Place is a connection in a Room.
type Place struct {
	room    *Room
	socket  net.Conn
	evicted chan struct{}

	// The following fields are guarded by room.mu.
	source  Source
	since   time.Time     // when the connection last became idle or busy
	in      *lines[Place] // nil once the connection has left
	element *list.Element
}

// Enter adds an idle connection.
func (r *Room) Enter(nc net.Conn) *Place {
	if secure, ok := nc.(*tls.Conn); ok { // whose Close may wait for the peer
		nc = secure.NetConn()
	}
	p := &Place{room: r, socket: nc, evicted: make(chan struct{}), source: SourceOf(nc.RemoteAddr())}
	r.mu.Lock()
	defer r.mu.Unlock()
	p.join(&r.idle)
	return p
}

// Len returns the number of connections.
func (r *Room) Len() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.idle.total + r.busy.total
}

// Displace closes a connection in favour of one from the address newcomer, and returns its socket. It
// returns nil if the newcomer has no better claim than any of them.
func (r *Room) Displace(newcomer net.Addr) net.Conn {
	r.mu.Lock()
	p := r.weakest(SourceOf(newcomer))
	found := p != nil && p.leave()
	r.mu.Unlock()
	if !found {
		return nil
	}
	p.close()
	return p.socket
}

// weakest returns the connection that gives way to a newcomer, or nil.
func (r *Room) weakest(newcomer Source) *Place {
	from := r.idle.longest()
	if r.dominates(newcomer) {
		from = newcomer
	} else if busiest := r.busy.longest(); r.dominates(busiest) {
		from = busiest
	}
	hasMore := r.count(from) > r.count(newcomer)+1
	if p := r.idle.oldest(from); p != nil && (hasMore || time.Since(p.since) >= grace) {
		return p
	}
	if hasMore && r.dominates(from) {
		return r.busy.newest(from)
	}
	return nil
}

func (r *Room) count(s Source) int { return r.idle.length(s) + r.busy.length(s) }

func (r *Room) dominates(s Source) bool { return 2*r.count(s) > r.idle.total+r.busy.total }

// SetIdle records that the node waits for the connection's first or next request.
func (p *Place) SetIdle() {
	p.room.mu.Lock()
	defer p.room.mu.Unlock()
	if p.leave() {
		p.join(&p.room.idle)
	}
}

// SetBusy records that the connection is in use.
func (p *Place) SetBusy() {
	p.room.mu.Lock()
	defer p.room.mu.Unlock()
	if p.leave() {
		p.join(&p.room.busy)
	}
}

// SetSource counts the connection under another source, such as that of its PROXY header.
func (p *Place) SetSource(s Source) {
	p.room.mu.Lock()
	defer p.room.mu.Unlock()
	if in := p.in; s != p.source && p.leave() {
		p.source = s
		p.join(in)
	}
}

// Leave removes the connection from its Room, and reports whether it was still there.
func (p *Place) Leave() bool {
	p.room.mu.Lock()
	defer p.room.mu.Unlock()
	return p.leave()
}

// Evict closes the connection, unless it has left its Room.
func (p *Place) Evict() {
	if p.Leave() {
		p.close()
	}
}

// Evicted returns a channel that is closed when the connection was displaced or evicted.
func (p *Place) Evicted() <-chan struct{} { return p.evicted }

func (p *Place) join(in *lines[Place]) {
	p.since = time.Now()
	p.in = in
	p.element = in.add(p.source, p)
}

func (p *Place) leave() (wasIn bool) {
	if p.in == nil {
		return false
	}
	p.in.remove(p.source, p.element)
	p.in = nil
	return true
}

func (p *Place) close() {
	_ = p.socket.Close() // its owner notices, and cleans up
	close(p.evicted)
}
