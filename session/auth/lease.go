package auth

import (
	"errors"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/understudy-mq/understudy/internal/panics"
)

// ErrOtherOwner means that a connection tried to refresh its login with another user's credential.
var ErrOtherOwner = errors.New("the new credential belongs to another user")

// Lease is the identity of one connection of an external user, which a refresh or the backend may
// replace, and which may end. It is safe from any goroutine.
type Lease struct {
	current atomic.Pointer[snapshot]

	mu       sync.Mutex
	watchers map[*func()]struct{}
	log      *slog.Logger
	timer    *time.Timer // for the expiry; runs only while there are watchers
}

// term is the state of an external user's login between two changes, such as token refreshes.
type term struct {
	who   *Identity
	ended error // why nothing is allowed any more
	last  atomic.Pointer[vhostGrant]
}

type vhostGrant struct {
	vhost string
	grant *grant
}

// grantIn returns the user's permissions in a vhost, or nil.
func (t *term) grantIn(vhost string) *grant {
	if t.ended != nil {
		return nil
	}
	x := t.last.Load()
	if x == nil || x.vhost != vhost {
		x = &vhostGrant{vhost: vhost}
		if r := t.who.Remote(); r != nil { // EnterWith checks the vhost, because this method must not block
			x.grant = &grant{remote: r}
		} else if rights := t.who.Grants.In(vhost); rights != nil {
			x.grant = &grant{rights: rights}
		}
		t.last.Store(x)
	}
	return x.grant
}

// NewLease returns a Lease, which tracks the rights and the expiry of an external user's login. It
// returns nil for a local user or a nil identity.
func NewLease(who *Identity) *Lease {
	if !who.External() {
		return nil
	}
	l := &Lease{}
	l.set(who, nil)
	return l
}

// Identity returns the user's latest identity, even after the login has expired or been revoked.
func (l *Lease) Identity() *Identity { return l.current.Load().external.who }

// set replaces the current state of the login. The caller holds l.mu.
func (l *Lease) set(who *Identity, ended error) {
	l.current.Store(&snapshot{external: &term{who: who, ended: ended}})
	l.arm()
}

// arm starts or stops the timer that notifies the watchers of the login's expiry. The caller holds
// l.mu.
func (l *Lease) arm() {
	if l.timer != nil {
		l.timer.Stop()
		l.timer = nil
	}
	if t := l.current.Load().external; len(l.watchers) > 0 && t.ended == nil && !t.who.Expires.IsZero() {
		l.timer = time.AfterFunc(min(time.Until(t.who.Expires), clockInterval), l.due)
	}
}

// clockInterval bounds the time for which a jump of the wall clock goes unnoticed.
const clockInterval = time.Minute

func (l *Lease) due() {
	l.mu.Lock()
	log := l.log
	l.mu.Unlock()
	_ = panics.Try(log, panics.Connection, func() error {
		defer l.notify() // the watchers get the result
		return l.Check()
	})
	l.mu.Lock()
	defer l.mu.Unlock()
	l.arm()
}

// Check brings the user's rights up to date, and returns an error if the login has expired or been
// revoked. Such an error is final.
func (l *Lease) Check() error {
	for {
		// The backend may have to parse a token, so it is asked without l.mu. Ending a watch takes
		// l.mu, and happens on the apply goroutine.
		before := l.current.Load()
		if ended := before.external.ended; ended != nil {
			return ended
		}
		who, err := before.external.who.Current()
		if l.update(before, who, err) {
			return err
		}
	}
}

// update stores the result of rechecking the login with its backend. It returns false instead if
// the login's state was replaced during the check.
func (l *Lease) update(checked *snapshot, who *Identity, err error) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case l.current.Load() != checked:
		return false
	case err != nil:
		l.set(checked.external.who, err)
	case who != checked.external.who:
		l.set(who, nil)
	}
	return true
}

// Renew replaces the identity with that of a new credential, and calls the watchers. It returns
// ErrOtherOwner for another user's credential, and Check's error if Check has already found the
// login ended.
func (l *Lease) Renew(who *Identity) error {
	if err := l.replace(who); err != nil {
		return err
	}
	l.notify()
	return nil
}

func (l *Lease) replace(who *Identity) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	t := l.current.Load().external
	switch {
	case t.ended != nil:
		return t.ended
	case !who.External() || !who.Same(t.who):
		return ErrOtherOwner
	}
	l.set(who, nil)
	return nil
}

// Watch calls f after each Renew, at the expiry and periodically before it, until stop is called. f
// should call Check. log receives f's panics, and may be nil.
func (l *Lease) Watch(log *slog.Logger, f func()) (stop func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.watchers == nil {
		l.watchers = map[*func()]struct{}{}
	}
	l.watchers[&f] = struct{}{}
	l.log = log
	l.arm()
	return func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		delete(l.watchers, &f)
		if len(l.watchers) == 0 {
			l.arm()
		}
	}
}

func (l *Lease) notify() {
	l.mu.Lock()
	watchers := slices.Collect(maps.Keys(l.watchers))
	l.mu.Unlock()
	for _, f := range watchers {
		(*f)()
	}
}

// EnterWith returns the permission checker of an external user for a vhost, or false if the user
// has no access to it. A local user of the same name contributes only connection and channel
// limits, no permissions.
func (r *Registry) EnterWith(l *Lease, vhost string, isTopic func(exchange string) bool) (*Access, bool) {
	if isTopic == nil {
		isTopic = func(string) bool { return true }
	}
	t := l.current.Load().external
	if r := t.who.Remote(); t.grantIn(vhost) == nil || (r != nil && r.In(vhost) == nil) {
		return nil, false
	}
	return &Access{registry: r, source: &l.current, user: t.who.User, vhost: vhost, isTopic: isTopic}, true
}
