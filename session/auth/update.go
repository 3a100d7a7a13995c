package auth

import (
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/pattern"
)

// patternsKept limits the compiled patterns that a Registry remembers, so that permissions can share them.
const patternsKept = 4096

// Account is the new state of a user, and of some of its permissions.
type Account struct {
	core.UserInfo
	Deleted bool
	// Vhosts are those in which the next two fields replace all of the user's permissions.
	Vhosts      []string
	Permissions []core.PermissionInfo
	Topics      []core.TopicPermissionInfo
}

// Update replaces all users and permissions. version identifies the new state. Calls of Update and Amend must not overlap.
func (r *Registry) Update(version uint64, users []core.UserInfo, permissions []core.PermissionInfo, topics []core.TopicPermissionInfo) {
	accounts := map[string]*Account{}
	for u := range r.Users() {
		a := &Account{UserInfo: core.UserInfo{Name: u.Name}, Deleted: true}
		for vhost := range r.profile(u.Name).vhosts.Range {
			a.Vhosts = append(a.Vhosts, vhost.(string))
		}
		accounts[u.Name] = a
	}
	for _, u := range users {
		if accounts[u.Name] == nil {
			accounts[u.Name] = new(Account)
		}
		accounts[u.Name].UserInfo, accounts[u.Name].Deleted = u, false
	}
	for _, p := range permissions {
		if a := accounts[p.User]; a != nil {
			a.Permissions = append(a.Permissions, p)
		}
	}
	for _, t := range topics {
		if a := accounts[t.User]; a != nil {
			a.Topics = append(a.Topics, t)
		}
	}
	r.Amend(version, accounts)
}

// Amend changes some users, and leaves the cached decisions of all others valid.
func (r *Registry) Amend(version uint64, accounts map[string]*Account) {
	for _, a := range accounts {
		r.amend(a)
	}
	r.version.Store(version) // last, or a login with a former password could be cached for the new version
}

func (r *Registry) amend(a *Account) {
	source, old := r.source(a.Name), r.profile(a.Name)
	if old != nil && (a.Deleted || old.id != a.Created) { // its sessions must not pass to a later user of that name
		source.Store(new(snapshot))
		r.users.Delete(a.Name)
		r.count.Add(-1)
		old = nil
	}
	if a.Deleted {
		return
	}
	p := &profile{
		user: User{
			Name: a.Name, PasswordHash: a.Hash, Algorithm: a.Algorithm, Tags: a.Tags, Revised: a.Revised,
			LoopbackOnly: slices.Contains(r.loopback, a.Name),
		},
		id: a.Created, limits: Limits{a.MaxConnections, a.MaxChannels}, vhosts: new(sync.Map),
	}
	if old != nil {
		p.vhosts = old.vhosts
	} else {
		source = new(atomic.Pointer[snapshot])
	}
	grants := r.grantsOf(a)
	for vhost, g := range grants {
		p.vhosts.Store(vhost, g)
	}
	for _, vhost := range a.Vhosts {
		if grants[vhost] == nil {
			p.vhosts.Delete(vhost)
		}
	}
	source.Store(&snapshot{local: p}) // after the grants, or a session could cache a former one for good
	if old == nil {
		r.users.Store(a.Name, source)
		r.count.Add(1)
	}
}

// grantsOf compiles an account's permissions, by vhost.
func (r *Registry) grantsOf(a *Account) map[string]*grant {
	grants := make(map[string]*grant, len(a.Permissions))
	for _, p := range a.Permissions {
		grants[p.Vhost] = r.grant(p.Configure, p.Write, p.Read)
	}
	for _, t := range a.Topics {
		in := grants[t.Vhost]
		if in == nil {
			continue
		}
		if in.topics == nil {
			in.topics = map[string]*grant{}
		}
		expand := strings.NewReplacer("{username}", regexp.QuoteMeta(t.User), "{vhost}", regexp.QuoteMeta(t.Vhost)).Replace
		write, read := expand(t.Write), expand(t.Read)
		g := r.grant("", write, read)
		g.templates = [operations]string{Write: write, Read: read}
		in.topics[t.Exchange] = g
	}
	return grants
}

func (r *Registry) grant(configure, write, read string) *grant {
	return &grant{patterns: [operations]*pattern.Pattern{Configure: r.compile(configure), Write: r.compile(write), Read: r.compile(read)}}
}

// compile compiles a pattern, or reuses an earlier compilation. For an empty or invalid pattern it
// returns nil, which matches nothing.
func (r *Registry) compile(text string) *pattern.Pattern {
	re, known := r.patterns[text]
	if known || text == "" {
		return re
	}
	if len(r.patterns) >= patternsKept {
		clear(r.patterns)
	}
	re, _ = pattern.Compile(text)
	r.patterns[text] = re
	return re
}
