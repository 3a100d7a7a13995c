package ldap

import (
	"bytes"
	"context"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync"
	"time"
	"unicode"
	"unicode/utf8"

	"golang.org/x/sync/singleflight"

	"github.com/understudy-mq/understudy/cmd/internal/access/identity"
	"github.com/understudy-mq/understudy/cmd/internal/host/certs"
	"github.com/understudy-mq/understudy/internal/task"
	"github.com/understudy-mq/understudy/session/auth"
)

const (
	// passwordBytesMax bounds the passwords that are sent to a server.
	passwordBytesMax = 1024
	// lookupTimeout bounds all the requests of one login, at all servers.
	lookupTimeout = 20 * time.Second
)

// Settings are a node's own part of the configuration.
type Settings struct {
	Servers []string // URLs, in the order in which they are tried
	TLS     certs.Files
	BindDN  string // empty for anonymous searches
	// Password returns the password of the account BindDN. It is called for each bind, so a new one
	// needs no restart.
	Password func() (string, error)
}

// Directory is the login backend for LDAP.
type Directory struct {
	host    identity.Host
	servers *servers
	now     func() time.Time
	salt    []byte
	flights singleflight.Group
	wake    task.Signal
	life    context.Context // ends when Run returns
	stop    context.CancelFunc

	mu      sync.Mutex
	text    []byte
	rules   *Rules // nil if there are none
	members map[string]*member
	logins  map[string]cachedLogin // by the name in lower case
	// accounts maps a login name, with case and spaces normalized, to the DN that was found for it.
	accounts map[string]string
}

var _ identity.Backend = (*Directory)(nil)

// cachedLogin is a password that the directory has accepted.
type cachedLogin struct {
	digest     string
	member     *member
	verifiedAt time.Time
}

// New returns a Directory without rules. It checks the files of the settings, and connects nowhere.
func New(host identity.Host, s Settings) (*Directory, error) {
	tlsFor, err := certs.Verifying(s.TLS, host.Logger)
	if err != nil {
		return nil, fmt.Errorf("--ldap-tls-ca, --ldap-tls-cert or --ldap-tls-key: %w", err)
	}
	dial := &dialer{
		tls: tlsFor, alwaysTLS: s.TLS != certs.Files{}, bindDN: s.BindDN, password: s.Password,
		timeout: answerTimeout, connect: new(net.Dialer).DialContext,
	}
	if s.BindDN != "" {
		if _, err := s.Password(); err != nil {
			return nil, err
		}
	}
	d := &Directory{
		host: host, now: time.Now, salt: []byte(rand.Text()), wake: task.NewSignal(),
		members: map[string]*member{}, logins: map[string]cachedLogin{}, accounts: map[string]string{},
	}
	d.servers = &servers{
		dialer: dial,
		slots:  make(chan struct{}, connectionsMax),
		now:    func() time.Time { return d.now() },
		log:    host.Logger,
	}
	for _, url := range s.Servers {
		at, err := parseServer(url)
		if err != nil {
			return nil, fmt.Errorf("--ldap-servers: %w", err)
		}
		d.servers.list = append(d.servers.list, at)
	}
	d.life, d.stop = context.WithCancel(context.Background())
	return d, nil
}

// Name implements identity.Backend.
func (*Directory) Name() string { return Parameter }

// Check implements identity.Backend.
func (*Directory) Check(rules []byte) error {
	_, err := ParseRules(rules)
	return err
}

// Configure implements identity.Backend. New rules apply to connected users at once.
func (d *Directory) Configure(text []byte) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if bytes.Equal(text, d.text) {
		return
	}
	old := d.rules
	d.text = bytes.Clone(text)
	d.rules = nil
	if text != nil {
		var err error
		if d.rules, err = ParseRules(text); err != nil {
			d.host.Logger.Error("the global parameter ldap is invalid, so LDAP logins are off: set it again", "error", err)
		}
	}
	sameLookup := old != nil && d.rules != nil && old.Lookup == d.rules.Lookup
	if !sameLookup {
		clear(d.logins)
		clear(d.accounts)
	}
	for _, m := range d.members {
		if d.rules == nil || old.Authorization != d.rules.Authorization {
			d.remove(m, errors.New("the rules for LDAP logins were removed or replaced"))
			continue
		}
		m.grant(d.rules)
		if !sameLookup {
			m.readAt = time.Time{}
			m.retryAt = time.Time{}
		}
	}
	d.wake.Wake()
}

func (d *Directory) currentRules() *Rules {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.rules
}

// Enabled implements identity.Backend. A node without servers is enabled too, so that Probe reports
// the missing setting before a failover needs it.
func (d *Directory) Enabled() bool { return d.currentRules() != nil }

// Probe implements identity.Backend.
func (d *Directory) Probe(ctx context.Context) error {
	if r := d.currentRules(); r != nil {
		return d.servers.ask(ctx, r.probe)
	}
	return nil
}

// Login implements identity.Backend.
func (d *Directory) Login(_ context.Context, name, password string, t *identity.Trace) (*auth.Identity, error) {
	who, err := d.login(name, password, t)
	return who, loginError(name, err, t)
}

// loginError converts an error to those of identity.Backend.
func loginError(name string, err error, t *identity.Trace) error {
	switch {
	case err == nil:
		return nil
	case isRefusal(err):
		return t.Fail("directory", "user '%s' - %v", name, err)
	}
	return identity.Unavailable{Err: err}
}

func (d *Directory) login(name, password string, t *identity.Trace) (*auth.Identity, error) {
	r := d.currentRules()
	if r == nil {
		return nil, refuse("there are no rules for LDAP logins")
	}
	if err := checkCredentials(name, password); err != nil {
		return nil, err
	}
	if r.Authorization == ByLocal {
		if u, known := d.host.Local(name); !known || u.PasswordHash != "" {
			return nil, refuse("with authorization %q, a local user of this name without a password is required", ByLocal)
		}
	}
	if t != nil {
		e, err := d.authenticate(r, name, password, t)
		if err != nil {
			return nil, err
		}
		return d.identityOf(r, newMember(r, e), name)
	}
	m, err := d.verify(r, name, password)
	if err != nil {
		return nil, err
	}
	return d.identityOf(r, m, name)
}

// loginAgain checks the password of an LDAP user who has logged in before. Unlike a first login, it
// succeeds even if a local user of the same name has been created since.
func (d *Directory) loginAgain(name, password string) (*auth.Identity, error) {
	r := d.currentRules()
	if r == nil || r.Authorization == ByLocal {
		return d.login(name, password, nil)
	}
	if err := checkCredentials(name, password); err != nil {
		return nil, err
	}
	m, err := d.verify(r, name, password)
	if err != nil {
		return nil, err
	}
	return m.identity()
}

func checkCredentials(name, password string) error {
	switch {
	case password == "":
		return refuse("blank password")
	case len(password) > passwordBytesMax:
		return refuse("the password has more than %d bytes", passwordBytesMax)
	case name == "" || !utf8.ValidString(name) || strings.ContainsFunc(name, unicode.IsControl):
		return refuse("the name is empty, is not UTF-8 or has control characters")
	}
	return nil
}

// identityOf returns the identity of an LDAP user who has logged in under the given name.
func (d *Directory) identityOf(r *Rules, m *member, name string) (*auth.Identity, error) {
	if r.Authorization == ByLocal {
		return d.localIdentity(r, m, name)
	}
	if u, known := d.host.Local(m.name); known && u.PasswordHash != "" {
		return nil, refuse("the directory spells the name '%s', which belongs to a local user with a password", m.name)
	}
	return m.identity()
}

// localIdentity returns the identity of the local user whose permissions an LDAP login gets. LDAP
// ignores case and local names do not, so several local users may match one account. Only one of
// them is accepted, so that a client cannot choose by varying the spelling.
func (d *Directory) localIdentity(r *Rules, m *member, name string) (*auth.Identity, error) {
	u, known := d.host.Local(name)
	if !known {
		return nil, refuse("the local user was deleted")
	}
	preferred := []string{foldName(name)}
	if r.readsEntry() {
		preferred = []string{m.name, foldName(m.name), foldName(name)}
	}
	for _, other := range preferred {
		if other == name {
			break
		}
		if namesake, known := d.host.Local(other); known && namesake.PasswordHash == "" {
			return nil, refuse("the account belongs to the local user '%s': log in with that name, or delete that user", other)
		}
	}
	return &auth.Identity{User: u.Name, Tags: u.Tags}, nil
}

// verify checks a password by the cache or by the directory. Equal logins at the same time share
// one lookup.
func (d *Directory) verify(r *Rules, name, password string) (*member, error) {
	mac := hmac.New(sha256.New, d.salt)
	mac.Write([]byte(name + "\x00" + password))
	digest := string(mac.Sum(nil))
	key := strings.ToLower(name)
	if m := d.cached(key, digest, r.cacheTime()); m != nil {
		return m, nil
	}
	result, err, _ := d.flights.Do("login "+digest, func() (any, error) {
		if m := d.cached(key, digest, r.cacheTime()); m != nil {
			return m, nil
		}
		began := d.now()
		e, err := d.authenticate(r, name, password, nil)
		return d.store(r, key, cachedLogin{digest: digest, verifiedAt: began}, e, err)
	})
	if err == nil {
		return result.(*member), nil
	}
	if m := d.cached(key, digest, seconds(r.OfflineSeconds)); m != nil && !isRefusal(err) {
		return m, nil
	}
	return nil, err
}

func (d *Directory) cached(key, digest string, age time.Duration) *member {
	d.mu.Lock()
	defer d.mu.Unlock()
	c, now := d.logins[key], d.now()
	if !hmac.Equal([]byte(c.digest), []byte(digest)) || now.Sub(c.verifiedAt) >= age || c.member.ended() {
		return nil
	}
	c.member.usedAt = now
	return c.member
}

// store records the outcome of a login at the directory.
func (d *Directory) store(r *Rules, key string, c cachedLogin, e entry, err error) (*member, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if err != nil {
		if isRefusal(err) && d.logins[key].digest == c.digest { // a wrong guess must not evict the cached password
			delete(d.logins, key)
		}
		return nil, err
	}
	if c.member, err = d.update(r, e, c.verifiedAt); err == nil {
		d.logins[key] = c
	}
	return c.member, err
}

func (d *Directory) authenticate(r *Rules, name, password string, t *identity.Trace) (entry, error) {
	e, err := d.lookUp(func(c *conn) (entry, error) { return r.authenticate(c, name, password, t) })
	if r.readsEntry() {
		d.noteAccount(name, e.dn)
	}
	return e, err
}

// lookUp runs requests about a user. Several callers may wait for the result, so it is not bound to
// the context of any of them.
func (d *Directory) lookUp(requests func(*conn) (entry, error)) (e entry, err error) {
	ctx, cancel := context.WithTimeout(d.life, lookupTimeout)
	defer cancel()
	err = d.servers.ask(ctx, func(c *conn) (err error) {
		e, err = requests(c)
		return err
	})
	return e, err
}
