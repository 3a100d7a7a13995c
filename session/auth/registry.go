package auth

import (
	"encoding/binary"
	"fmt"
	"iter"
	"sync"
	"sync/atomic"

	"github.com/understudy-mq/understudy/core/pattern"
	"github.com/understudy-mq/understudy/internal/limits"
)

// PatternBytesMax bounds a permission's pattern.
const PatternBytesMax = 1024

// CheckPattern returns an error if a permission's pattern is invalid or too large.
func CheckPattern(text string) error {
	if len(text) > PatternBytesMax {
		return fmt.Errorf("pattern of %d bytes, at most %d are allowed", len(text), PatternBytesMax)
	}
	_, err := pattern.CompileBounded(text)
	if err != nil {
		return fmt.Errorf("pattern %.100q: %w", text, err)
	}
	return nil
}

// Registry is the users and permissions of the cluster as this node knows them.
type Registry struct {
	users    sync.Map // *atomic.Pointer[snapshot] by name
	count    atomic.Int64
	version  atomic.Uint64
	loopback []string
	patterns map[string]*pattern.Pattern // compiled patterns, by text; only updates use it
}

var _ Users = (*Registry)(nil)

// snapshot is a state of one local user, or of one external user's login. Every change replaces it.
type snapshot struct {
	local    *profile // nil once the user is deleted
	external *term    // set only in the snapshot of a Lease
}

type profile struct {
	user   User
	id     uint64 // tells the user from an earlier one of that name
	limits Limits
	vhosts *sync.Map // *grant by vhost; the profiles of one user share it, because it may be large
}

// grantIn returns the user's permissions in a vhost, or nil. p may be nil.
func (p *profile) grantIn(vhost string) *grant {
	if p == nil {
		return nil
	}
	value, _ := p.vhosts.Load(vhost)
	g, _ := value.(*grant)
	return g
}

// Limits are a user's maximum connections and channels across the cluster; -1 means unlimited.
type Limits struct{ Connections, Channels int }

// grant is what a user may do in a vhost.
type grant struct {
	patterns  [operations]*pattern.Pattern
	templates [operations]string // the texts of a topic permission's patterns
	topics    map[string]*grant  // permissions for routing keys, by exchange; Configure is unused
	rights    Rights             // an external user's permissions, which replace the other fields
	remote    *Remote            // set instead of rights if an Authorizer decides
}

// NewRegistry returns an empty Registry. The named users are LoopbackOnly. The default is guest,
// whose password is well known.
func NewRegistry(loopback ...string) *Registry {
	if loopback == nil {
		loopback = []string{"guest"}
	}
	return &Registry{loopback: loopback, patterns: map[string]*pattern.Pattern{}}
}

// Version returns the version that was passed to the last Update or Amend.
func (r *Registry) Version() uint64 { return r.version.Load() }

// source returns the place of a user's snapshots, or nil. A later user of the same name has another.
func (r *Registry) source(user string) *atomic.Pointer[snapshot] {
	value, _ := r.users.Load(user)
	source, _ := value.(*atomic.Pointer[snapshot])
	return source
}

// profile returns a user's current state, or nil.
func (r *Registry) profile(user string) *profile {
	if source := r.source(user); source != nil {
		return source.Load().local
	}
	return nil
}

// User returns the user of that name.
func (r *Registry) User(name string) (User, bool) {
	p := r.profile(name)
	if p == nil {
		return User{}, false
	}
	return p.user, true
}

// Users yields the local users, in no order.
func (r *Registry) Users() iter.Seq[User] {
	return func(yield func(User) bool) {
		for _, source := range r.users.Range {
			if p := source.(*atomic.Pointer[snapshot]).Load().local; p != nil && !yield(p.user) {
				return
			}
		}
	}
}

// Count returns the number of users.
func (r *Registry) Count() int { return int(r.count.Load()) }

// UserID returns a value that tells a user from earlier and later ones of that name, or nil if there is no such user.
func (r *Registry) UserID(user string) []byte {
	if p := r.profile(user); p != nil {
		return binary.AppendUvarint(nil, p.id)
	}
	return nil
}

// Limits returns a user's limits. An unknown user has none.
func (r *Registry) Limits(user string) Limits {
	if p := r.profile(user); p != nil {
		return p.limits
	}
	return Limits{-1, -1}
}

// MayEnter reports whether a user has any permission entry for a vhost.
func (r *Registry) MayEnter(user, vhost string) bool { return r.profile(user).grantIn(vhost) != nil }

// verdict is the result of matching a name against a permission.
type verdict uint8

// The results are ordered from denied to allowed, so that max combines those of several permissions
// of which any one suffices.
const (
	denied    verdict = iota
	undecided         // denied, because the pattern reached its backtracking limit
	allowed
)

// check matches a name against the pattern of an operation. A nil grant denies everything.
func (g *grant) check(op Operation, name string) verdict {
	switch {
	case g == nil:
		return denied
	case op == Any:
		return max(g.check(Configure, name), g.check(Write, name), g.check(Read, name))
	case g.rights != nil && g.rights.Allows(op, name):
		return allowed
	case g.patterns[op] == nil:
		return denied
	case g.patterns[op].MatchString(name):
		return allowed
	}
	// Find out whether the match failed only because it reached the backtracking limit. With a step
	// limit of 0, a pattern that needs no backtracking stops at once; any other runs again.
	if _, steps := g.patterns[op].Evaluate(name, 0); g.patterns[op].GaveUp(steps) {
		return undecided
	}
	return denied
}

// refusal returns RabbitMQ's text for a refused operation. If the permission pattern reached its
// backtracking limit, the text says so.
func (v verdict) refusal(op Operation, object, vhost, user string) string {
	text := fmt.Sprintf("%s access to %s in vhost '%s' refused for user '%s'", op, object, vhost, user)
	if v == undecided {
		// The cause comes first, because AMQP 0-9-1 truncates a reply text at 255 bytes.
		return "the permission's pattern reached the backtracking limit of " + limits.PatternSteps.Value +
			" instructions (simplify the pattern): " + text
	}
	return text
}
