package sidecar

import (
	"context"
	"crypto/sha256"
	"fmt"
	"sync"
	"time"

	"github.com/understudy-mq/understudy/amqp/v091/wire"
	"github.com/understudy-mq/understudy/internal/panics"
	"github.com/understudy-mq/understudy/internal/task"
)

// Libraries allow a handshake as little as three seconds, but wait much longer for other replies. Early in an outage,
// the sidecar therefore answers the handshake of a known login itself. It reads no further frame until a node has
// checked that login. php-amqplib allows a close the same three seconds, so the sidecar can answer that too.

const (
	// answerDelay is how long a handshake waits for a node first.
	answerDelay = 750 * time.Millisecond
	// closeAnswerDelay is how long a close waits for a node first. The next tick, within a second, answers it.
	closeAnswerDelay = time.Second
	// shortOutage is the time in which a failover normally ends. Afterwards, new connections are left to their
	// libraries' timeouts, and publishers get connection.blocked.
	shortOutage = 15 * time.Second
	// loginMemory is how long an accepted login stays known, and knownLoginCount how many do.
	loginMemory     = 24 * time.Hour
	knownLoginCount = 4096
)

// knownLogins has the logins that nodes have recently accepted.
type knownLogins struct {
	mu       sync.Mutex
	greeting map[bool]greeting // by conn.local, because only a local application is offered EXTERNAL
	accepted map[[sha256.Size]byte]time.Time
}

// greeting is a node's half of the handshake.
type greeting struct {
	start  []byte // the frame connection.start
	limits wire.ConnectionTune
}

// loginKey identifies a connection's credentials together with a connection.open, which may be nil.
func (c *conn) loginKey(open []byte) [sha256.Size]byte {
	m := decodeStartOk(c.login.startOk)
	return sha256.Sum256(fmt.Appendf(nil, "%v %q %q %q", c.local, m.Mechanism, m.Response, open))
}

func (k *knownLogins) add(c *conn, g greeting) {
	credentials, withVhost := c.loginKey(nil), c.loginKey(c.login.open)
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.accepted == nil || len(k.accepted) >= knownLoginCount {
		k.accepted = map[[sha256.Size]byte]time.Time{}
		k.greeting = map[bool]greeting{}
	}
	k.greeting[c.local] = g
	k.accepted[credentials] = time.Now()
	k.accepted[withVhost] = time.Now()
}

// remove forgets a login that a node has refused.
func (k *knownLogins) remove(c *conn) {
	if c.login.startOk != nil {
		k.mu.Lock()
		defer k.mu.Unlock()
		delete(k.accepted, c.loginKey(c.login.open))
	}
}

func (k *knownLogins) has(key [sha256.Size]byte) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	return time.Since(k.accepted[key]) < loginMemory
}

func (k *knownLogins) greetingFor(c *conn) greeting {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.greeting[c.local]
}

// answerIfLate answers the application's handshake if no node does so in time. The result stops that, and waits.
func (c *conn) answerIfLate() (stop func()) {
	ctx, cancel := context.WithCancel(c.ctx)
	done := make(chan struct{})
	timer := time.AfterFunc(answerDelay, func() {
		defer close(done)
		defer panics.Recover(c.s.o.Logger, panics.Connection, c.abort)
		if err := c.answerHandshake(); err != nil {
			c.refuseOpening(err)
			c.cancel()
		}
		for c.answered && c.heartbeat() > 0 && task.Sleep(ctx, c.heartbeat()/2) {
			_ = c.app.put(wire.AppendHeartbeat(nil)) // keepWaiting notices a closed socket
		}
	})
	return func() {
		cancel()
		if !timer.Stop() {
			<-done
		}
	}
}

// answerHandshake continues the application's handshake for as long as its login is a known one.
func (c *conn) answerHandshake() error {
	known := &c.s.logins
	g := known.greetingFor(c)
	if g.start == nil || c.s.nodes.outage() >= shortOutage {
		return nil
	}
	if err := c.askLogin(g.start); err != nil || !known.has(c.loginKey(nil)) {
		return err
	}
	if err := c.askVhost(&g.limits); err != nil || !known.has(c.loginKey(c.login.open)) {
		return err
	}
	c.answered = true
	return c.app.put(wire.AppendMethod(nil, 0, &wire.ConnectionOpenOk{}))
}

// answerLateClose answers the application's connection.close if no node does so in time. The session still ends in order,
// as after the application's exit. c.mu is held.
func (c *conn) answerLateClose() {
	// An application without confirms takes the answer as proof that its publishes are stored.
	stored := c.isApplied(c.mark.Stored) && c.lost == nil
	// The application's next connection would find its queue locked, its jobs taken, or an auto-delete queue about to end.
	holdsNothing := !c.consumes && !c.gets && !c.locks && c.hello.Name == "" && c.front == nil
	if c.wantsOk && stored && holdsNothing && overdue(c.inputEnded, closeAnswerDelay) {
		c.dismiss(closeOk())
	}
}

// refuseOpening tells an application why its connection does not open.
func (c *conn) refuseOpening(err error) {
	c.login.mu.Lock()
	defer c.login.mu.Unlock()
	if why := final(err); why != nil && c.app.put(why.frame()) == nil {
		f, err := c.app.next(closeTimeout) // closing the socket before the reply would reset it
		if err == nil && f.Channel != 0 {  // the application has sent its first channel.open
			_, _ = c.app.next(closeTimeout)
		}
	}
}
