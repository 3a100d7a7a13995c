package endpoint

import (
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/understudy-mq/understudy/amqp/internal/linger"
)

// An MQTT client awaits no reply to its DISCONNECT, so its next CONNECT can overtake the last
// packets of its previous connection. The takeover would discard them, and publish the will. A new
// connection therefore lets its predecessor on this node process the input that has arrived.

const (
	// catchUpQuiet is the timeout of the read with which a connection finds the end of its input.
	catchUpQuiet = time.Millisecond
	// catchUpWait bounds the wait for a connection that keeps sending, or that the broker cannot read.
	catchUpWait = time.Second
)

// clientKey identifies a subscriber session. It includes the user, so that a client can delay only
// the connections of its own user.
type clientKey struct{ vhost, user, clientID string }

// subscriber is the connection of a subscriber session.
type subscriber struct {
	key  clientKey
	conn *Conn
	left chan struct{} // closed when the connection has submitted its last command

	successors []chan struct{} // closed at the end of the input; belongs to the reading goroutine
}

// subscribers has the latest connection of each subscriber session on this node. It is safe from
// any goroutine.
type subscribers struct {
	mu     sync.Mutex
	latest map[clientKey]*subscriber
}

func (l *subscribers) add(key clientKey, c *Conn) *subscriber {
	x := &subscriber{key: key, conn: c, left: make(chan struct{})}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.latest[key] = x
	return x
}

// remove forgets a connection that has submitted its last command. x may be nil.
func (l *subscribers) remove(x *subscriber) {
	if x == nil {
		return
	}
	close(x.left)
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.latest[x.key] == x {
		delete(l.latest, x.key)
	}
}

// awaitInput returns when the session's present connection, if there is one, has submitted the
// commands of all its input, or after catchUpWait.
func (l *subscribers) awaitInput(key clientKey) {
	l.mu.Lock()
	x := l.latest[key]
	l.mu.Unlock()
	if x == nil {
		return
	}
	caughtUp := make(chan struct{})
	x.conn.Call(func() { x.successors = append(x.successors, caughtUp) })
	limit := time.NewTimer(catchUpWait)
	defer limit.Stop()
	select {
	case <-caughtUp:
	case <-x.left:
	case <-limit.C:
	}
}

// hasSuccessors reports whether new connections wait for the end of this one's input. x may be nil.
func (x *subscriber) hasSuccessors() bool { return x != nil && len(x.successors) > 0 }

// releaseSuccessors is called after a read has timed out. On a busy host the timeout can pass before
// the read begins, so it also checks the socket.
func (x *subscriber) releaseSuccessors() {
	if x.conn.hasUnreadInput() {
		return
	}
	for _, caughtUp := range x.successors {
		close(caughtUp)
	}
	x.successors = nil
}

// hasUnreadInput reports whether the operating system has bytes for the connection.
func (c *Conn) hasUnreadInput() bool {
	n := 0
	linger.Control(c.transport(), func(fd int) { n, _, _ = unix.Recvfrom(fd, make([]byte, 1), unix.MSG_PEEK) })
	return n > 0
}
