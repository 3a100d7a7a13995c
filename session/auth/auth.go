package auth

import (
	"cmp"
	"fmt"
	"net"
	"net/netip"
	"time"

	"github.com/understudy-mq/understudy/internal/fair"
)

// nameBytesMax bounds user names, as AMQP's short strings do.
const nameBytesMax = 255

// Identity is a user who has logged in.
type Identity struct {
	User string
	Tags []string // RabbitMQ's: "administrator", "monitoring", ...

	// The following fields are set only for an external user, who has no entry in the Registry.

	// Owner tells the user from all others of the same name. It owns the user's named sessions.
	Owner   string
	Grants  Grants
	Expires time.Time // zero for never
	Origin  Origin    // may be nil
}

// User is a local user's login record.
type User struct {
	Name         string
	PasswordHash string
	Algorithm    string // hash algorithm; "" means AlgorithmSHA256
	Tags         []string
	LoopbackOnly bool
	Revised      uint64 // see core.UserInfo
}

// MayComeFrom reports whether the user may log in from an address.
func (u User) MayComeFrom(peer net.Addr) bool { return !u.LoopbackOnly || fair.IPOf(peer).IsLoopback() }

// Users looks up local users.
type Users interface {
	// User returns the user of that name. It may be called from several goroutines.
	User(name string) (User, bool)
}

// Static is a set of users that does not change.
type Static map[string]User

var _ Users = Static(nil)

// User returns the user of that name.
func (s Static) User(name string) (User, bool) {
	u, ok := s[name]
	return u, ok
}

// Refusal is the error of a login that failed.
type Refusal struct {
	Reason string // for the log only; names the user
}

// Error returns a generic text that is safe to show to the client.
func (r *Refusal) Error() string { return "login was refused" }

func refuse(format string, args ...any) error { return &Refusal{Reason: fmt.Sprintf(format, args...)} }

// Options are what an Authenticator needs.
type Options struct {
	Users Users
	// Former returns the hash of a password that a user may still give after its change, or "". It may be nil.
	Former func(User) (hash, algorithm string)
	Now    func() time.Time // defaults to time.Now
	Limit  Limit
	// Iterations is the PBKDF2 cost of the dummy hash that a refused login computes if the user has no
	// PBKDF2 hash, so that all refusals take equally long. 0 means the cost that HashSlowly uses.
	Iterations int
}

// Authenticator verifies the logins of local users.
type Authenticator struct {
	users    Users
	former   func(User) (hash, algorithm string)
	limiter  *limiter
	verifier *verifier
}

// New makes an Authenticator. Now and Limit have defaults.
func New(o Options) *Authenticator {
	if o.Now == nil {
		o.Now = time.Now
	}
	o.Iterations = cmp.Or(o.Iterations, iterations)
	if o.Former == nil {
		o.Former = func(User) (_, _ string) { return "", "" }
	}
	return &Authenticator{
		users: o.Users, former: o.Former, limiter: newLimiter(o.Limit.withDefaults(), o.Now), verifier: newVerifier(o.Iterations),
	}
}

// Authenticate logs a user in by password. peer is the client's own address (from the PROXY header
// only where that is trusted). The error is a *Refusal.
func (a *Authenticator) Authenticate(user, password string, peer net.Addr) (*Identity, error) {
	if len(user) > nameBytesMax {
		return nil, refuse("user name of %d bytes, at most %d are allowed", len(user), nameBytesMax)
	}
	u, known := a.users.User(user)
	from := fair.IPOf(peer)
	byUser := known && u.MayComeFrom(peer)
	if a.limiter.spent(from, user, byUser) {
		return nil, tooMany(user, from)
	}
	var begun attempt
	// an unknown user's empty hash never matches
	matches, ok := a.matchesEither(fair.SourceOfIP(from), u, password, func(matched bool) (ok bool) {
		if matched && byUser && password != "" {
			begun, ok = a.limiter.beginFree(from, user)
		} else {
			begun, ok = a.limiter.begin(from, user, byUser)
		}
		return ok
	})
	switch {
	case !ok:
		return nil, tooMany(user, from)
	case password == "":
		return nil, refuse("user '%s' - blank password", user)
	case known && !u.MayComeFrom(peer):
		return nil, refuse("user '%s' can only connect via localhost", user)
	case !known || !matches:
		return nil, refuse("user '%s' - invalid credentials", user)
	}
	begun.succeeded()
	return &Identity{User: u.Name, Tags: u.Tags}, nil
}

// matchesEither is verifier.matches for a user's password and its former one. Both cost one attempt together.
func (a *Authenticator) matchesEither(from fair.Source, u User, password string, pay func(matched bool) bool) (ok, paid bool) {
	v := a.verifier
	hash, algorithm := a.former(u)
	if hash == "" {
		return v.matches(from, u.PasswordHash, u.Algorithm, password, pay)
	}
	key := cacheKey(v.secret, algorithm+hash, password)
	if v.knows(key) { // otherwise each such login would take a slow hash for the new password
		return v.matches(from, hash, algorithm, password, pay)
	}
	if ok, paid = v.matches(from, u.PasswordHash, u.Algorithm, password, pay); ok || !paid {
		return ok, paid
	}
	if ok, _ = v.matches(from, hash, algorithm, password, func(bool) bool { return true }); ok {
		v.remember(key)
	}
	return ok, true
}

func tooMany(user string, from netip.Addr) error {
	return refuse("user '%s' - too many failed attempts of this user or from %s", user, from)
}

// Certified logs in the user that a verified client certificate names, without a password. peer is
// as for Authenticate. The error is a *Refusal.
func (a *Authenticator) Certified(user string, peer net.Addr) (*Identity, error) {
	if len(user) > nameBytesMax {
		return nil, refuse("user name of %d bytes in a certificate, at most %d are allowed", len(user), nameBytesMax)
	}
	u, known := a.users.User(user)
	from := fair.IPOf(peer)
	switch {
	case user == "":
		return nil, refuse("certificate from %s names no user", from)
	case !known:
		return nil, refuse("user '%s' of a certificate does not exist", user)
	case !u.MayComeFrom(peer):
		return nil, refuse("user '%s' can only connect via localhost", user)
	}
	return &Identity{User: u.Name, Tags: u.Tags}, nil
}
