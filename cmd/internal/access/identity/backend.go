package identity

import (
	"context"
	"crypto/sha256"
	"fmt"
	"log/slog"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/understudy-mq/understudy/session/auth"
)

// Backend authenticates one kind of external user. Its methods are called from any goroutine.
type Backend interface {
	// Name is also the name of the global parameter that has the backend's rules.
	Name() string
	// Check validates a value of the global parameter that holds the backend's rules.
	Check(rules []byte) error
	// Configure receives the global parameter with the backend's rules after each change; nil means
	// that it is not set. It is also called on a standby, and must not block.
	Configure(rules []byte)
	// Enabled reports whether the backend is configured.
	Enabled() bool
	// Login checks a password or token, which is never empty. t is nil unless an administrator has
	// asked why a login succeeds or fails; such a check should bypass caches. Errors: *auth.Refusal,
	// Unavailable.
	Login(ctx context.Context, user, password string, t *Trace) (*auth.Identity, error)
	// Restore rebuilds an identity from its auth.Origin's Record.
	Restore(record []byte) (*auth.Identity, error)
	// Probe returns an error if the backend's servers do not answer.
	Probe(ctx context.Context) error
	// Run does the backend's background work until ctx ends.
	Run(ctx context.Context)
}

// Host is what a node offers to a Backend.
type Host struct {
	// Local returns the local user of a name.
	Local func(name string) (auth.User, bool)
	// Connected returns the identities of the external users that have a session on this node.
	Connected func() []*auth.Identity
	// Changed makes every session ask its auth.Origin for the current rights, and closes those that
	// must end. The caller must not hold a lock that its Origin takes.
	Changed func()
	Logger  *slog.Logger
}

// Unavailable is the error of a login that cannot be checked now. It is not counted as a failure.
type Unavailable struct{ Err error }

func (u Unavailable) Error() string { return u.Err.Error() }
func (u Unavailable) Unwrap() error { return u.Err }

// Owner builds an external user's principal (auth.Identity.Owner) from the strings that identify
// the user in a backend. Different strings give different results. The result is printable, and a
// long one is replaced by a digest.
func Owner(backend string, parts ...string) string {
	escape := strings.NewReplacer("%", "%25", "#", "%23")
	escaped := make([]string, len(parts))
	for i, p := range parts {
		escaped[i] = escape.Replace(p)
	}
	owner := backend + ":" + strings.Join(escaped, "#")
	if len(owner) > nameBytesMax || !utf8.ValidString(owner) || strings.ContainsFunc(owner, unicode.IsControl) {
		return fmt.Sprintf("%s:%%sha256:%x", backend, sha256.Sum256([]byte(owner)))
	}
	return owner
}
