package sidecar

import (
	"context"
	"crypto/sha256"
	"sync"
	"time"

	"github.com/understudy-mq/understudy/amqp/sidecar/internal/state"
	"github.com/understudy-mq/understudy/amqp/v091/wire"
	"github.com/understudy-mq/understudy/internal/panics"
	"github.com/understudy-mq/understudy/internal/task"
)

// Libraries allow a handshake as little as three seconds, but wait much longer for other replies. Early in an outage,
// the sidecar therefore answers the handshake of a known login itself. It reads no further frame until a node has
// checked that login.

const (
	// answerDelay is how long a handshake waits for a node first.
	answerDelay = 750 * time.Millisecond
	// loginMemory is how long an accepted login stays known, and knownLoginCount how many do.
	loginMemory     = 24 * time.Hour
	knownLoginCount = 4096
)

// knownLogins has the logins that nodes have recently accepted.
type knownLogins struct {
	mu       sync.Mutex
	greeting map[bool]greeting // by login.local, because only a local application is offered EXTERNAL
	accepted map[[sha256.Size]byte]time.Time
	newest   map[account]*login // for the input of connections whose own logins are refused by now
}

// greeting is a node's half of the handshake.
type greeting struct {
	start        []byte // the frame connection.start
	limits       wire.ConnectionTune
	defaultVhost string // "" for "/"
}

func (k *knownLogins) add(x *login, o *opening) {
	withoutVhost, withVhost := x.key(nil), x.key(x.open)
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.accepted == nil || len(k.accepted) >= knownLoginCount {
		k.accepted = map[[sha256.Size]byte]time.Time{}
		k.greeting = map[bool]greeting{}
		k.newest = map[account]*login{}
	}
	k.greeting[x.local] = o.greeting
	k.accepted[withoutVhost] = time.Now()
	k.accepted[withVhost] = time.Now()
	k.newest[x.account] = x
}

// successor returns a login for the same user and vhost that a node has accepted later than a refused one, or nil. Repeating
// that one could lock the account.
func (k *knownLogins) successor(refused *login) *login {
	k.mu.Lock()
	defer k.mu.Unlock()
	if x := k.newest[refused.account]; x != nil && x.account != (account{}) && x.accepted.After(refused.accepted) {
		return x
	}
	return nil
}

// remove forgets a login that a node has refused.
func (k *knownLogins) remove(x *login) {
	if x.startOk != nil {
		k.mu.Lock()
		defer k.mu.Unlock()
		delete(k.accepted, x.key(x.open))
	}
}

func (k *knownLogins) has(key [sha256.Size]byte) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	return time.Since(k.accepted[key]) < loginMemory
}

func (k *knownLogins) greetingFor(x *login) greeting {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.greeting[x.local]
}

// answerIfLate answers the application's handshake if no node does so in time. The result stops that, waits, and reports
// whether the application has had connection.open-ok.
func (x *login) answerIfLate(c *conn) (stop func() (answered bool)) {
	ctx, cancel := context.WithCancel(c.ctx)
	done := make(chan struct{})
	answered := false
	timer := time.AfterFunc(answerDelay, func() {
		defer close(done)
		defer panics.Recover(c.s.o.Logger, panics.Connection, c.abort)
		var err error
		if answered, err = x.answerHandshake(); err != nil {
			x.refuse(err)
			c.cancel()
		}
		for answered && x.tuning.Heartbeat > 0 && task.Sleep(ctx, x.peer().Heartbeat/2) {
			_ = x.app.put(wire.AppendHeartbeat(nil)) // isWaiting notices a closed socket
		}
	})
	return func() bool {
		cancel()
		if !timer.Stop() {
			<-done
		}
		return answered
	}
}

// answerHandshake continues the application's handshake for as long as its login is a known one.
func (x *login) answerHandshake() (complete bool, err error) {
	known := &x.app.s.logins
	g := known.greetingFor(x)
	if g.start == nil || x.app.s.nodes.outage() >= state.ShortOutage {
		return false, nil
	}
	if err := x.askLogin(g.start); err != nil || !known.has(x.key(nil)) {
		return false, err
	}
	if err := x.askVhost(&g); err != nil || !known.has(x.key(x.open)) {
		return false, err
	}
	return true, x.app.put(wire.AppendMethod(nil, 0, &wire.ConnectionOpenOk{}))
}
