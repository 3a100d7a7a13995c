package ldap

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/access/identity"
	"github.com/understudy-mq/understudy/internal/panics"
	"github.com/understudy-mq/understudy/internal/task"
	"github.com/understudy-mq/understudy/session/auth"
)

const (
	// rereaders is the number of users whose groups are read again at the same time.
	rereaders = 8
	// memory is how long a user without a connection or a cached login is remembered.
	memory = time.Hour
)

// member is a user of the directory who has logged in. All the user's identities have it as their
// origin, so one reading of the groups updates them all.
type member struct {
	name, dn string // the DN is that of ownerDN
	standing atomic.Pointer[standing]

	// The following fields are guarded by Directory.mu.
	groups, scopes          []string
	readAt, retryAt, usedAt time.Time
}

// standing is an LDAP user's current identity, or the reason why the user's access was revoked.
type standing struct {
	who *auth.Identity
	err error
}

var _ auth.Origin = (*member)(nil)

func newMember(r *Rules, e entry) *member {
	m := &member{name: e.name, dn: ownerDN(e.dn), groups: e.groups}
	m.grant(r)
	return m
}

// grant derives the identity from the groups, and reports whether it has changed.
func (m *member) grant(r *Rules) bool {
	list := r.scopesOf(m.groups)
	if m.standing.Load() != nil && slices.Equal(list, m.scopes) {
		return false
	}
	m.scopes = list
	scopes := identity.ParseScopes(list, identity.ScopeOptions{Variables: map[string]string{"username": m.name}})
	m.standing.Store(&standing{who: &auth.Identity{
		User: m.name, Tags: scopes.Tags(), Owner: identity.Owner(Parameter, m.dn), Grants: scopes, Origin: m,
	}})
	return true
}

func (m *member) ended() bool { return m.standing.Load().err != nil }

// Backend implements auth.Origin.
func (*member) Backend() string { return Parameter }

// Current implements auth.Origin.
func (m *member) Current(*auth.Identity) (*auth.Identity, error) {
	s := m.standing.Load()
	return s.who, s.err
}

// identity returns the LDAP user's current identity, or a login refusal if access was revoked.
func (m *member) identity() (*auth.Identity, error) {
	who, err := m.Current(nil)
	if err != nil {
		return nil, refuse("%v", err)
	}
	return who, nil
}

// record identifies an LDAP user to another node, which then reads the user's groups itself.
type record struct {
	Name string `json:"name"`
	DN   string `json:"dn"`
	// Password is set only by PasswordRecord.
	Password []byte `json:"password,omitempty"`
}

// PasswordRecord encodes an LDAP login that has succeeded, so that Restore can check its password
// again later. The result contains the password, and must be kept secret.
func PasswordRecord(name, password string) []byte {
	text, _ := json.Marshal(record{Name: name, Password: []byte(password)}) // strings cannot fail
	return text
}

// Record implements auth.Origin.
func (m *member) Record() []byte {
	text, _ := json.Marshal(record{Name: m.name, DN: m.dn}) // strings cannot fail
	return text
}

var errReplaced = refuse("the name now belongs to another entry of the directory")

// update stores a user's directory entry. began is when the lookup started. The caller holds d.mu.
func (d *Directory) update(r *Rules, e entry, began time.Time) (*member, error) {
	if d.rules == nil || d.rules.Lookup != r.Lookup {
		return nil, &Unavailable{"its rules have just changed"}
	}
	m := d.members[e.name]
	if m != nil && m.dn != ownerDN(e.dn) {
		d.remove(m, errReplaced)
		m = nil
	}
	if m == nil {
		m = newMember(d.rules, e)
		d.members[e.name] = m
	}
	if !began.Before(m.readAt) { // a slow reading does not undo a later one
		m.groups = e.groups
		m.readAt = began
		if m.grant(d.rules) {
			d.wake.Wake()
		}
	}
	m.usedAt = d.now()
	return m, nil
}

// remove revokes the access of all logins of an LDAP user. The caller holds d.mu.
func (d *Directory) remove(m *member, reason error) {
	m.standing.Store(&standing{err: fmt.Errorf("user '%s' is no longer authorized: %w", m.name, reason)})
	if d.members[m.name] == m {
		delete(d.members, m.name)
	}
	d.wake.Wake()
}

// Restore implements identity.Backend. It reads the user's groups unless they are recent. If the
// directory is unavailable, the last known groups hold, as they do for a connection. For a
// PasswordRecord it has the errors of Login.
func (d *Directory) Restore(text []byte) (*auth.Identity, error) {
	var of record
	if err := json.Unmarshal(text, &of); err != nil {
		return nil, err
	}
	if of.Password != nil {
		who, err := d.loginAgain(of.Name, string(of.Password))
		return who, loginError(of.Name, err, nil)
	}
	d.mu.Lock()
	r, m := d.rules, d.members[of.Name]
	if r == nil || r.Authorization != ByGroups {
		d.mu.Unlock()
		return nil, errors.New("the rules for LDAP logins were removed or replaced")
	}
	stale := m == nil || d.due(m)
	if m != nil {
		m.usedAt = d.now()
	}
	d.mu.Unlock()
	if stale {
		switch fresh, err := d.reread(r, of.Name); {
		case err == nil:
			m = fresh
		case isRefusal(err):
			return nil, err
		case m == nil:
			return nil, identity.Unavailable{Err: err}
		}
	}
	if m.dn != of.DN {
		return nil, errReplaced
	}
	return m.Current(nil)
}

// due reports whether a user's LDAP groups must be read again. The caller holds d.mu.
func (d *Directory) due(m *member) bool {
	now := d.now()
	return now.Sub(m.readAt) >= d.rules.rereadAge() && !now.Before(m.retryAt)
}

// interval is the time between two checks for users whose LDAP groups must be read again.
func (r *Rules) interval() time.Duration { return min(seconds(r.RefreshSeconds)/20, 15*time.Second) }

// reread reads a user's entry and groups as the bind account, and applies the result.
func (d *Directory) reread(r *Rules, name string) (*member, error) {
	result, err, _ := d.flights.Do("read "+name, func() (any, error) {
		began := d.now()
		e, err := d.lookUp(func(c *conn) (entry, error) { return r.read(c, name, began) })
		if err == nil && e.name != name {
			err = refuse("the directory now spells the name '%s'", e.name)
		}
		d.mu.Lock()
		defer d.mu.Unlock()
		switch m := d.members[name]; {
		case err == nil:
			return d.update(r, e, began)
		case m == nil:
		case !isRefusal(err):
			m.retryAt = d.now().Add(r.interval())
		case d.rules.Lookup == r.Lookup && !began.Before(m.readAt):
			d.host.Logger.Info("an LDAP user has lost access", "user", name, "reason", err)
			d.remove(m, errors.New("the account is disabled or no longer in the directory; the log has the reason"))
		}
		return nil, err
	})
	if err != nil {
		return nil, err
	}
	return result.(*member), nil
}

// Run implements identity.Backend: it keeps the rights of connected users current.
func (d *Directory) Run(ctx context.Context) {
	context.AfterFunc(ctx, d.stop)
	var notifier sync.WaitGroup
	defer notifier.Wait()
	changed := task.NewSignal()
	notifier.Go(func() { // in its own goroutine, so that a slow refresh delays no revocation
		task.Restart(ctx, d.host.Logger, panics.Task, func(ctx context.Context) { d.notify(ctx, changed) })
	})
	task.Restart(ctx, d.host.Logger, panics.Task, func(ctx context.Context) {
		for ctx.Err() == nil {
			var next <-chan time.Time
			if r := d.currentRules(); r != nil {
				d.round(r)
				next = time.After(r.interval())
			}
			select {
			case <-ctx.Done():
			case <-changed:
			case <-next:
			}
		}
	})
}

// notify makes the sessions check their permissions after each change of the LDAP rules or of a
// user's groups, and then signals changed.
func (d *Directory) notify(ctx context.Context, changed task.Signal) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-d.wake:
		}
		d.host.Changed()
		changed.Wake()
	}
}

// round refreshes the outdated LDAP groups of connected users. It ends early if the directory is
// unavailable.
func (d *Directory) round(r *Rules) {
	names := d.dueNames(d.host.Connected())
	var next, failures atomic.Int64
	var workers sync.WaitGroup
	for range min(rereaders, len(names)) {
		workers.Go(func() {
			defer panics.Recover(d.host.Logger, panics.Task, nil)
			for i := next.Add(1); i <= int64(len(names)) && failures.Load() < rereaders; i = next.Add(1) {
				if _, err := d.reread(r, names[i-1]); err != nil && !isRefusal(err) {
					failures.Add(1)
				} else {
					failures.Store(0)
				}
			}
		})
	}
	workers.Wait()
}

// dueNames returns the connected users whose LDAP groups must be read again, in no fixed order. It
// also removes expired cache entries.
func (d *Directory) dueNames(connected []*auth.Identity) []string {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.rules == nil {
		return nil
	}
	now, due := d.now(), map[string]bool{}
	for _, who := range connected {
		if m, ours := who.Origin.(*member); ours && !m.ended() {
			if m.usedAt = now; d.due(m) {
				due[m.name] = true
			}
		}
	}
	cached := max(d.rules.cacheTime(), seconds(d.rules.OfflineSeconds))
	maps.DeleteFunc(d.logins, func(_ string, c cachedLogin) bool { return now.Sub(c.verifiedAt) >= cached || c.member.ended() })
	for _, m := range d.members {
		if now.Sub(m.usedAt) >= max(memory, cached) {
			d.remove(m, errors.New("the login has expired"))
		}
	}
	return slices.Collect(maps.Keys(due))
}
