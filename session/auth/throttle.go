package auth

import (
	"net"
	"time"

	"github.com/understudy-mq/understudy/internal/fair"
)

// Throttle limits the failed logins of an external backend by the rules that an Authenticator
// applies to local users. It has its own accounts, so one backend's failures lock out no user of
// another. It is safe from any goroutine.
type Throttle struct{ limiter *limiter }

// NewThrottle returns a Throttle. Zero fields of l have defaults.
func NewThrottle(l Limit) *Throttle { return &Throttle{newLimiter(l.withDefaults(), time.Now)} }

// Check returns a *Refusal if too many logins have failed. user is "" if it is not known.
func (t *Throttle) Check(user string, peer net.Addr) error {
	if from := fair.IPOf(peer); t.limiter.spent(from, user, user != "") {
		return tooMany(user, from)
	}
	return nil
}

// Failed counts a failed login.
func (t *Throttle) Failed(user string, peer net.Addr) {
	t.limiter.begin(fair.IPOf(peer), user, user != "")
}

// Succeeded remembers the address of a successful login, so that other clients' failed logins do
// not lock the user out there.
func (t *Throttle) Succeeded(user string, peer net.Addr) {
	t.limiter.mu.Lock()
	defer t.limiter.mu.Unlock()
	t.limiter.pairs.open(pair{fair.SourceOf(peer), user})
}
