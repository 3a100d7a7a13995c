package management

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"log/slog"
	"maps"
	"math"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/access/httpauth"
	"github.com/understudy-mq/understudy/cmd/internal/access/identity"
	"github.com/understudy-mq/understudy/cmd/internal/access/identity/ldap"
	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/internal/limits"
	"github.com/understudy-mq/understudy/session/auth"
)

const (
	loginLasts        = api.LoginLasts
	loginIdles        = time.Hour
	loginsMax         = 1000        // applies separately to active and to ended logins; see surplus
	loginSyncInterval = time.Minute // how often a node sends its logins to the other nodes
)

// Logins keeps the browser logins of the web UI. They are held in memory, and shared between the
// nodes so that any node accepts a login's cookie. It implements admin.Logins.
type Logins struct {
	table      logins
	contacts   *Contacts
	accounts   *Accounts
	identities *identity.Service
	renewer    Renewer
	log        *slog.Logger
}

// login is a browser login as it is sent between nodes. It has ages instead of times, because the
// nodes' clocks may differ.
type login struct {
	Hash   string `json:"hash"`            // the hash of the secret, which only the browser has
	User   string `json:"user,omitempty"`  // "" requests the receiver's record of this login
	Owner  string `json:"owner,omitempty"` // the principal of a token or LDAP user; version 0.3.0 omits it
	Proof  string `json:"proof,omitempty"`
	AgeMS  int64  `json:"age_ms,omitempty"`
	IdleMS int64  `json:"idle_ms,omitempty"`
	Ended  bool   `json:"ended,omitempty"`
	// Password is the password that an LDAP server has accepted. It is encrypted with the cookie's
	// secret, which no node stores. Members that run version 0.3.0 omit it.
	Password []byte `json:"password,omitempty"`
	// External has the identity of a token or LDAP user. It can be large, so it is sent only when it
	// is new, or requested.
	External *external `json:"external,omitempty"`
}

func (l login) with(e *external) login {
	l.External = e
	return l
}

// logins is a node's table of browser logins, by the hash of their secrets. An ended login is kept
// for as long as another node could consider it valid.
type logins struct {
	mu     sync.Mutex
	known  map[string]knownLogin
	log    *slog.Logger
	asking chan struct{} // a semaphore, held while the other nodes are asked about an unknown login
}

type knownLogin struct {
	user, proof string // proof is a hash of the user's password and tags at login
	owner       string // "" for a local user
	password    []byte // see login.Password
	begun, used time.Time
	ended       bool
	external    *external // nil unless the user is a token or LDAP user
	leaseEnd    time.Time // until then a request is renewing this version of external
	recheckAt   time.Time // until then the directory is not asked about password, because it has failed
}

// principal returns the unique identifier of the login's user.
func (l *knownLogin) principal() string {
	if l.proof == externalProof {
		return cmp.Or(l.owner, externalProof+":"+l.user) // an older member's report has only the name
	}
	return auth.Principal(l.user, "")
}

func (l *knownLogin) over(now time.Time) bool {
	return l.ended || now.Sub(l.begun) >= loginLasts || now.Sub(l.used) >= loginIdles
}

// exchange merges another node's logins into the table, and returns this node's previous records of
// the same logins.
func (l *logins) exchange(now time.Time, told []login) (answer []login) {
	l.mu.Lock()
	defer l.mu.Unlock()
	answer = []login{}
	for _, x := range told {
		was, there := l.known[x.Hash]
		if x.User != "" {
			l.keep(now, x.Hash, was.merged(now, x))
		}
		if there && x.User == "" {
			answer = append(answer, was.told(now, x.Hash).with(was.external))
		} else if there {
			answer = append(answer, was.told(now, x.Hash))
		}
	}
	return answer
}

// merged returns the login combined with another node's record of it.
func (l *knownLogin) merged(now time.Time, x login) knownLogin {
	is := knownLogin{
		user: x.User, owner: cmp.Or(l.owner, x.Owner), proof: x.Proof, ended: x.Ended || l.ended, recheckAt: l.recheckAt,
		begun: now.Add(-time.Duration(x.AgeMS) * time.Millisecond), used: now.Add(-time.Duration(x.IdleMS) * time.Millisecond),
	}
	if l.used.After(is.used) {
		is.used = l.used
	}
	if !is.ended {
		is.external = newer(l.external, x.External)
		is.password = l.password
		if is.password == nil {
			is.password = x.Password
		}
	}
	if x.External != nil {
		is.owner = x.External.Owner
	}
	if is.external == l.external {
		is.leaseEnd = l.leaseEnd
	}
	return is
}

func (l *knownLogin) told(now time.Time, hash string) login {
	return login{
		Hash: hash, User: l.user, Owner: l.owner, Proof: l.proof, Password: l.password,
		AgeMS: now.Sub(l.begun).Milliseconds(), IdleMS: now.Sub(l.used).Milliseconds(), Ended: l.ended,
	}
}

// keep stores a login, and makes room if necessary. Ended logins are counted apart from the others:
// they must not displace a valid one, and a node that missed the logout must not revive them. The
// caller holds the lock.
func (l *logins) keep(now time.Time, hash string, x knownLogin) {
	if l.known == nil {
		l.known = map[string]knownLogin{}
	}
	was, there := l.known[hash]
	l.known[hash] = x
	if len(l.known) <= loginsMax || there && was.ended == x.ended {
		return
	}
	var alike []string
	for other, y := range l.known {
		if now.Sub(y.begun) >= loginLasts {
			delete(l.known, other)
		} else if y.ended == x.ended {
			alike = append(alike, other)
		}
	}
	if len(alike) > loginsMax {
		surplus := l.surplus(now, alike)
		if x := l.known[surplus]; !x.over(now) {
			limits.Logins.Report(l.log, "user '"+x.user+"'")
		}
		delete(l.known, surplus)
	}
}

// surplus returns the hash of the web UI login to evict when there are too many. That is an idle
// one, or else the least recently used one of the principal that has the most, so that a user who
// logs in very often displaces nobody else. The caller holds the lock.
func (l *logins) surplus(now time.Time, hashes []string) string {
	counts := map[string]int{}
	weights := make(map[string]int, len(hashes))
	for _, hash := range hashes {
		x := l.known[hash]
		counts[x.principal()]++
	}
	for _, hash := range hashes {
		x := l.known[hash]
		if weights[hash] = counts[x.principal()]; now.Sub(x.used) >= loginIdles {
			weights[hash] = math.MaxInt
		}
	}
	return slices.MinFunc(hashes, func(a, b string) int {
		return cmp.Or(cmp.Compare(weights[b], weights[a]), l.known[a].used.Compare(l.known[b].used), strings.Compare(a, b))
	})
}

// use looks up a login, and resets its idle time unless it has ended or expired.
func (l *logins) use(now time.Time, hash string) (x knownLogin, known bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	x, known = l.known[hash]
	if known && !x.over(now) {
		x.used = now
		l.known[hash] = x
		known = x.proof != externalProof || x.external != nil // the periodic exchange omits the external part
	}
	return x, known
}

// all drops the logins that have reached their maximum age, and returns the rest for the other
// nodes.
func (l *logins) all(now time.Time) (list []login) {
	l.mu.Lock()
	defer l.mu.Unlock()
	maps.DeleteFunc(l.known, func(_ string, x knownLogin) bool { return now.Sub(x.begun) >= loginLasts })
	for hash, x := range l.known {
		list = append(list, x.told(now, hash))
	}
	return list
}

// syncLogins sends logins to all running nodes, and merges their responses into the table.
func (s *Logins) syncLogins(ctx context.Context, of []login) {
	for _, known := range askAll(ctx, s.contacts, loginsMethod, loginsRequest{Logins: of}) {
		s.table.exchange(time.Now(), known)
	}
}

// shareLogins tells the other nodes which logins are in use and which have ended.
func (s *Logins) shareLogins(ctx context.Context) {
	if all := s.table.all(time.Now()); all != nil {
		s.syncLogins(ctx, all)
	}
}

func hashOf(secret string) string {
	sum := sha256.Sum256([]byte(secret))
	return hex.EncodeToString(sum[:])
}

// proofOf returns a hash that changes when a user's password or tags change.
func proofOf(u auth.User) string {
	return hashOf(strings.Join(append([]string{u.Algorithm, u.PasswordHash}, u.Tags...), "\x00"))
}

// BeginLogin returns the secret of a new login of an authenticated caller, or "" if the caller is
// no user of the cluster. grant is the result of an OAuth 2 sign-in, and nil for other logins.
func (s *Logins) BeginLogin(ctx context.Context, caller api.Whoami, grant []byte) string {
	return s.beginLogin(ctx, caller, grant, "")
}

// BeginPasswordLogin begins a web UI login for a caller who has given a password. If an LDAP
// or HTTP server has checked the password, the login lasts only while that server accepts it.
func (s *Logins) BeginPasswordLogin(ctx context.Context, caller api.Whoami, password string) string {
	return s.beginLogin(ctx, caller, nil, password)
}

func (s *Logins) beginLogin(ctx context.Context, caller api.Whoami, grant []byte, password string) string {
	secret := rand.Text()
	x := login{Hash: hashOf(secret), User: caller.Name}
	var rechecked bool
	if caller.External != nil {
		x.Proof, x.External = externalProof, s.externalOf(caller.External, secret, grant, 0)
		rechecked = x.External.Backend == ldap.Parameter || x.External.Backend == httpauth.Name
	} else if u, there := s.accounts.Registry().User(caller.Name); there {
		x.Proof = proofOf(u)
		rechecked = u.PasswordHash == ""
	} else {
		return ""
	}
	if rechecked && password != "" {
		x.Password = loginCipher(secret, forPassword).Seal(nil, nil, []byte(password), nil)
	}
	s.syncLogins(ctx, []login{x})
	return secret
}

// LoggedIn returns the user whose login has the secret, and false if the login is unknown or no
// longer valid.
func (s *Logins) LoggedIn(ctx context.Context, secret string, peer net.Addr) (api.Whoami, bool) {
	x := s.findLogin(ctx, hashOf(secret))
	if x.over(time.Now()) {
		return api.Whoami{}, false
	}
	if x.external != nil {
		who, err := s.externalUser(ctx, secret, x)
		if err == nil && x.password != nil {
			err = s.recheckPassword(ctx, secret, x)
		}
		if err != nil {
			s.log.Debug("a browser login is not valid", "user", x.user, "error", err)
			return api.Whoami{}, false
		}
		return api.Whoami{Name: who.User, Tags: who.Tags, External: who}, true
	}
	u, same := s.sameUser(x)
	if !same {
		s.accounts.Refresh() // this node's copy of the users may be stale
		u, same = s.sameUser(x)
	}
	if !same || !u.MayComeFrom(peer) || u.PasswordHash != "" && !s.identities.Uses(identity.LocalName) {
		return api.Whoami{}, false
	}
	if u.PasswordHash == "" { // a directory has checked the password
		if err := s.recheckPassword(ctx, secret, x); err != nil {
			s.log.Debug("a browser login is not valid", "user", x.user, "error", err)
			return api.Whoami{}, false
		}
	}
	return api.Whoami{Name: u.Name, Tags: u.Tags}, true
}

// sameUser returns a login's user, and reports whether the password and tags are unchanged since
// the login.
func (s *Logins) sameUser(x knownLogin) (auth.User, bool) {
	u, there := s.accounts.Registry().User(x.user)
	return u, there && proofOf(u) == x.proof
}

// findLogin returns a login and marks it as used. An unknown login may predate this node's start,
// so the other nodes are asked. Only one such request runs at a time, so that invented secrets
// cannot flood the nodes.
func (s *Logins) findLogin(ctx context.Context, hash string) knownLogin {
	if x, known := s.table.use(time.Now(), hash); known {
		return x
	}
	select {
	case s.table.asking <- struct{}{}:
		defer func() { <-s.table.asking }()
	case <-ctx.Done(): // the caller has given up
		return knownLogin{}
	}
	x, known := s.table.use(time.Now(), hash)
	if !known {
		s.syncLogins(ctx, []login{{Hash: hash}})
		x, _ = s.table.use(time.Now(), hash)
	}
	return x
}

// EndLogin ends a login on all nodes, and returns its latest OAuth 2 grant, if it has one.
func (s *Logins) EndLogin(ctx context.Context, secret string) (grant []byte) {
	hash := hashOf(secret)
	x := s.findLogin(ctx, hash)
	if x.user != "" {
		x.ended = true
		s.syncLogins(ctx, []login{x.told(time.Now(), hash)})
	}
	return x.external.grant(secret)
}
