package auth

import (
	"encoding/binary"
	"fmt"
	"iter"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/understudy-mq/understudy/core"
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

// Registry is the users and permissions of the cluster as this node knows them: an immutable
// snapshot that is replaced as a whole.
type Registry struct {
	current  atomic.Pointer[snapshot]
	updating sync.Mutex
	loopback []string
	patterns map[string]*pattern.Pattern // the current snapshot's compiled patterns, by text; guarded by updating
}

var _ Users = (*Registry)(nil)

// snapshot is an immutable state of all local users and their permissions, or of one external
// user's login.
type snapshot struct {
	version  uint64
	users    map[string]*profile
	external *term // set only in the snapshot of a Lease
}

type profile struct {
	user   User
	id     uint64 // tells the user from an earlier one of that name
	limits Limits
	vhosts map[string]*grant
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
	r := &Registry{loopback: loopback}
	r.current.Store(&snapshot{})
	return r
}

// Version returns the version that was passed to the last Update.
func (r *Registry) Version() uint64 { return r.current.Load().version }

// User returns the user of that name.
func (r *Registry) User(name string) (User, bool) {
	p := r.current.Load().users[name]
	if p == nil {
		return User{}, false
	}
	return p.user, true
}

// Users yields the local users, in no order.
func (r *Registry) Users() iter.Seq[User] {
	return func(yield func(User) bool) {
		for _, p := range r.current.Load().users {
			if !yield(p.user) {
				return
			}
		}
	}
}

// Count returns the number of users.
func (r *Registry) Count() int { return len(r.current.Load().users) }

// UserID returns a value that tells a user from earlier and later ones of that name, or nil if there is no such user.
func (r *Registry) UserID(user string) []byte {
	if p := r.current.Load().users[user]; p != nil {
		return binary.AppendUvarint(nil, p.id)
	}
	return nil
}

// Limits returns a user's limits. An unknown user has none.
func (r *Registry) Limits(user string) Limits {
	if p := r.current.Load().users[user]; p != nil {
		return p.limits
	}
	return Limits{-1, -1}
}

// MayEnter reports whether a user has any permission entry for a vhost.
func (r *Registry) MayEnter(user, vhost string) bool {
	p := r.current.Load().users[user]
	return p != nil && p.vhosts[vhost] != nil
}

// Update replaces all users and permissions. version identifies the new state.
func (r *Registry) Update(version uint64, users []core.UserInfo, permissions []core.PermissionInfo, topics []core.TopicPermissionInfo) {
	r.updating.Lock()
	defer r.updating.Unlock()
	old := r.patterns
	r.patterns = make(map[string]*pattern.Pattern)
	s := &snapshot{version: version, users: make(map[string]*profile, len(users))}
	for _, u := range users {
		s.users[u.Name] = &profile{
			user: User{
				Name:         u.Name,
				PasswordHash: u.Hash,
				Algorithm:    u.Algorithm,
				Tags:         u.Tags,
				LoopbackOnly: slices.Contains(r.loopback, u.Name),
				Revised:      u.Revised,
			},
			id:     u.Created,
			limits: Limits{u.MaxConnections, u.MaxChannels},
			vhosts: map[string]*grant{},
		}
	}
	for _, p := range permissions {
		if u := s.users[p.User]; u != nil {
			u.vhosts[p.Vhost] = r.grant(old, p.Configure, p.Write, p.Read)
		}
	}
	for _, t := range topics {
		r.addTopic(old, s, t)
	}
	r.current.Store(s)
}

func (r *Registry) addTopic(old map[string]*pattern.Pattern, s *snapshot, t core.TopicPermissionInfo) {
	u := s.users[t.User]
	if u == nil || u.vhosts[t.Vhost] == nil {
		return
	}
	expand := strings.NewReplacer("{username}", regexp.QuoteMeta(t.User), "{vhost}", regexp.QuoteMeta(t.Vhost)).Replace
	in := u.vhosts[t.Vhost]
	if in.topics == nil {
		in.topics = map[string]*grant{}
	}
	write := expand(t.Write)
	read := expand(t.Read)
	g := r.grant(old, "", write, read)
	g.templates = [operations]string{Write: write, Read: read}
	in.topics[t.Exchange] = g
}

func (r *Registry) grant(old map[string]*pattern.Pattern, configure, write, read string) *grant {
	g := &grant{}
	for op, text := range map[Operation]string{Configure: configure, Write: write, Read: read} {
		g.patterns[op] = r.compile(old, text)
	}
	return g
}

// compile compiles a pattern, or reuses an earlier compilation. For an empty or invalid pattern it
// returns nil, which matches nothing.
func (r *Registry) compile(old map[string]*pattern.Pattern, text string) *pattern.Pattern {
	if text == "" {
		return nil
	}
	re, ok := r.patterns[text]
	if !ok {
		if re, ok = old[text]; !ok {
			re, _ = pattern.Compile(text)
		}
		r.patterns[text] = re
	}
	return re
}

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
