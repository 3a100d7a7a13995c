package auth

import (
	"context"
	"errors"
	"time"
)

// Grants are the permissions of an external user. They are immutable, except for a Remote.
type Grants interface {
	// In returns the permissions in a vhost, or nil if the user may not enter it.
	In(vhost string) Rights
}

// Rights are the permissions of an external user in one vhost. They are immutable.
type Rights interface {
	// Allows reports whether an operation on a queue or exchange is allowed.
	Allows(op Operation, name string) bool
	// AllowsSome reports whether an operation is granted for any name at all.
	AllowsSome(op Operation) bool
	// AllowsKey reports whether a routing key may be used with a topic exchange.
	AllowsKey(op Operation, exchange, key string) bool
	// AllowsEveryKey reports whether AllowsKey is true whatever the key.
	AllowsEveryKey(op Operation, exchange string) bool
}

// Origin ties an external user's login to the backend, OAuth 2 or LDAP, that granted it and can
// check it again.
type Origin interface {
	// Backend returns the backend's name, such as "oauth2".
	Backend() string
	// Current returns the given identity if nothing has changed, or else the same user with new
	// rights. An error ends the login, and its text is for the client. Current must not block.
	Current(who *Identity) (*Identity, error)
	// Record returns JSON without a secret, from which the backend rebuilds the identity on
	// another node.
	Record() []byte
}

// ErrExpired ends a login whose credential has expired. The text is RabbitMQ's.
var ErrExpired = errors.New("credential expired")

// External reports whether the user's rights come from a token or a directory.
func (who *Identity) External() bool { return who != nil && who.Grants != nil }

// Current returns the identity as it is now: unchanged, or the same user with new rights. Errors:
// ErrExpired; those of Origin.Current.
func (who *Identity) Current() (*Identity, error) {
	if !who.Expires.IsZero() && !time.Now().Before(who.Expires) {
		return nil, ErrExpired
	}
	if who.Origin == nil {
		return who, nil
	}
	now, err := who.Origin.Current(who)
	if err == nil && !now.Same(who) {
		return nil, errors.New("the login rules now identify another user: log in again")
	}
	return now, err
}

// Principal returns the value that tells the user from every other user of any backend. It is never
// empty. An external user's principal is its Owner.
func (who *Identity) Principal() string { return Principal(who.User, who.Owner) }

// Principal returns the principal for a stored user name and owner. A local user's owner is stored
// as "", and its principal is "local:" followed by the name. No backend is named "local".
func Principal(user, owner string) string {
	if owner == "" {
		return "local:" + user
	}
	return owner
}

// Same reports whether two identities are those of one user.
func (who *Identity) Same(other *Identity) bool {
	return who.User == other.User && who.Owner == other.Owner
}

type externalKey struct{}

// NewContext returns a context for a request of an external user. who may be nil.
func NewContext(ctx context.Context, who *Identity) context.Context {
	if !who.External() {
		return ctx
	}
	return context.WithValue(ctx, externalKey{}, who)
}

// FromContext returns the external user of a request, or nil for a local user.
func FromContext(ctx context.Context) *Identity {
	who, _ := ctx.Value(externalKey{}).(*Identity)
	return who
}
