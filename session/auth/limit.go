package auth

import (
	"cmp"
	"container/list"
	"net/netip"
	"sync"
	"time"

	"github.com/understudy-mq/understudy/internal/fair"
)

// Limit is the rate limit for failed logins. Zero fields have defaults.
type Limit struct {
	Burst  int           // failures allowed at once, per source address and per user; default 100
	Every  time.Duration // interval at which one more failure is allowed; default 100 ms
	Places int           // size of each table: of sources, of users and of their pairs; default 4096
}

func (l Limit) withDefaults() Limit {
	l.Burst = cmp.Or(l.Burst, 100)
	l.Every = cmp.Or(l.Every, 100*time.Millisecond)
	l.Places = cmp.Or(l.Places, 4096)
	return l
}

// limiter rate-limits failed logins. An attempt is charged when it begins, so that parallel
// attempts gain nothing, and refunded if it succeeds. It is charged to its source address and to
// its user. If the user has logged in from that source before, only the account of that pair is
// charged. Failures from other addresses, or of other users at the same address, thus cannot lock
// the user out. A login whose password has matched without a slow hash is not charged at all.
type limiter struct {
	now     func() time.Time
	mu      sync.Mutex
	sources *accounts[netip.Prefix]
	users   *accounts[string]
	pairs   *accounts[pair]
}

type pair struct {
	source netip.Prefix
	user   string
}

func newLimiter(l Limit, now func() time.Time) *limiter {
	return &limiter{now: now, sources: newAccounts[netip.Prefix](l), users: newAccounts[string](l), pairs: newAccounts[pair](l)}
}

// attempt is a login that has begun.
type attempt struct {
	limiter *limiter
	pair    pair
	known   bool // charged only to the pair of source and user
	byUser  bool // charged to the user as well as the source
	free    bool // not charged
}

// begin counts a login attempt towards the rate limits, and reports whether it is allowed. byUser
// says whether the per-user limit applies. It is false for a user who cannot log in from this
// address anyway, and for an unknown user, because invented names would evict the counters of real
// users.
func (l *limiter) begin(from netip.Addr, user string, byUser bool) (attempt, bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	now := l.now()
	a := attempt{limiter: l, pair: pair{fair.SourceOfIP(from), user}, byUser: byUser}
	if a.known = l.knows(a.pair, from, byUser); a.known {
		return a, l.pairs.pay(a.pair, now)
	}
	if !l.sources.pay(a.pair.source, now) {
		return a, false
	}
	if byUser && !l.users.pay(user, now) {
		l.sources.payBack(a.pair.source)
		return a, false
	}
	return a, true
}

// beginFree is begin for a login that is certain to succeed. It charges nothing: many such logins at
// once could otherwise reach the limit before the first of them is refunded.
func (l *limiter) beginFree(from netip.Addr, user string) (attempt, bool) {
	return attempt{limiter: l, pair: pair{fair.SourceOfIP(from), user}, free: true}, !l.spent(from, user, true)
}

// knows reports whether a login comes from loopback or from an address where the user has logged in
// before. Such an attempt counts only towards the rate limit of that pair of address and user. l.mu
// is held.
func (l *limiter) knows(p pair, from netip.Addr, byUser bool) bool {
	return byUser && (from.IsLoopback() || l.pairs.has(p))
}

// spent reports whether the rate limit would refuse a login attempt now, without counting one.
func (l *limiter) spent(from netip.Addr, user string, byUser bool) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	now := l.now()
	p := pair{fair.SourceOfIP(from), user}
	if l.knows(p, from, byUser) {
		return l.pairs.spent(p, now)
	}
	return l.sources.spent(p.source, now) || (byUser && l.users.spent(user, now))
}

// succeeded takes a successful login back out of the rate limit's counts, and remembers that the
// user has logged in from this address.
func (a attempt) succeeded() {
	l := a.limiter
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case a.known:
		l.pairs.payBack(a.pair)
	case !a.free:
		l.sources.payBack(a.pair.source)
		if a.byUser {
			l.users.payBack(a.pair.user)
		}
	}
	l.pairs.open(a.pair)
}

// accounts holds the rate-limit state of up to Limit.Places keys, and evicts the least recently
// used.
type accounts[K comparable] struct {
	limit  Limit
	byKey  map[K]*list.Element // the values are *account[K]
	recent list.List           // most recently used first
}

// account is the failed-login counter of one address, user or pair of both, expressed as the time
// at which it is back at zero. Each failure moves that time on by Limit.Every.
type account[K comparable] struct {
	key  K
	owes time.Time
}

func newAccounts[K comparable](l Limit) *accounts[K] {
	return &accounts[K]{limit: l, byKey: make(map[K]*list.Element)}
}

func (s *accounts[K]) has(key K) bool { return s.byKey[key] != nil }

// open returns the failed-login counter of a key, and creates it if necessary.
func (s *accounts[K]) open(key K) *account[K] {
	if e := s.byKey[key]; e != nil {
		s.recent.MoveToFront(e)
		return e.Value.(*account[K])
	}
	if s.recent.Len() >= s.limit.Places {
		delete(s.byKey, s.recent.Remove(s.recent.Back()).(*account[K]).key)
	}
	a := &account[K]{key: key}
	s.byKey[key] = s.recent.PushFront(a)
	return a
}

// pay counts one login attempt for a key, or returns false if the key has reached its rate limit.
func (s *accounts[K]) pay(key K, now time.Time) bool {
	a := s.open(key)
	if a.owes.Before(now) {
		a.owes = now
	}
	if s.exhausted(a, now) {
		return false
	}
	a.owes = a.owes.Add(s.limit.Every)
	return true
}

// spent reports whether a key has reached its limit of failed logins. It marks an existing counter
// as recently used.
func (s *accounts[K]) spent(key K, now time.Time) bool {
	return s.byKey[key] != nil && s.exhausted(s.open(key), now)
}

func (s *accounts[K]) exhausted(a *account[K], now time.Time) bool {
	return a.owes.Sub(now) > time.Duration(s.limit.Burst-1)*s.limit.Every
}

func (s *accounts[K]) payBack(key K) {
	if e := s.byKey[key]; e != nil {
		a := e.Value.(*account[K])
		a.owes = a.owes.Add(-s.limit.Every)
	}
}
