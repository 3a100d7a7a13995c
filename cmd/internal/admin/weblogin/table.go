package weblogin

import (
	"cmp"
	"log/slog"
	"maps"
	"math"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/understudy-mq/understudy/internal/limits"
	"github.com/understudy-mq/understudy/session/auth"
)

// Login is a browser login as it is sent between nodes. It has ages instead of times, because the
// nodes' clocks may differ.
type Login struct {
	Hash   string `json:"hash"`            // the hash of the secret, which only the browser has
	User   string `json:"user,omitempty"`  // "" requests the receiver's record of this login
	Owner  string `json:"owner,omitempty"` // the principal of a token or LDAP user
	Proof  string `json:"proof,omitempty"`
	AgeMS  int64  `json:"age_ms,omitempty"`
	IdleMS int64  `json:"idle_ms,omitempty"`
	Ended  bool   `json:"ended,omitempty"`
	// Password is the password that an LDAP server has accepted. It is encrypted with the cookie's
	// secret, which no node stores.
	Password []byte `json:"password,omitempty"`
	// External has the identity of a token or LDAP user. It can be large, so it is sent only when it
	// is new, or requested.
	External *external `json:"external,omitempty"`
}

func (l Login) with(e *external) Login {
	l.External = e
	return l
}

// table has a node's browser logins, by the hash of their secrets. An ended login is kept
// for as long as another node could consider it valid.
type table struct {
	mu     sync.Mutex
	known  map[string]knownLogin
	log    *slog.Logger
	asking chan struct{} // a semaphore, held while the other nodes are asked about an unknown login
}

type knownLogin struct {
	user, proof string // proof is a hash of the user's password and tags at login
	owner       string // "" for a local user
	password    []byte // see Login.Password
	begun, used time.Time
	ended       bool
	external    *external // nil unless the user is a token or LDAP user
	leaseEnd    time.Time // until then a request is renewing this version of external
	recheckAt   time.Time // until then the directory is not asked about password, because it has failed
}

// principal returns the unique identifier of the login's user.
func (l *knownLogin) principal() string {
	if l.proof == externalProof {
		return l.owner
	}
	return auth.Principal(l.user, "")
}

func (l *knownLogin) over(now time.Time) bool {
	return l.ended || now.Sub(l.begun) >= loginLasts || now.Sub(l.used) >= loginIdles
}

// exchange merges another node's logins into the table, and returns this node's previous records of
// the same logins.
func (l *table) exchange(now time.Time, told []Login) (answer []Login) {
	l.mu.Lock()
	defer l.mu.Unlock()
	answer = []Login{}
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
func (l *knownLogin) merged(now time.Time, x Login) knownLogin {
	is := knownLogin{
		user: x.User, owner: x.Owner, proof: x.Proof, ended: x.Ended || l.ended, recheckAt: l.recheckAt,
		begun: now.Add(-time.Duration(x.AgeMS) * time.Millisecond), used: now.Add(-time.Duration(x.IdleMS) * time.Millisecond),
	}
	if l.used.After(is.used) {
		is.used = l.used
	}
	if !is.ended {
		is.external = newer(l.external, x.External)
		is.password = x.Password
	}
	if x.External != nil {
		is.owner = x.External.Owner
	}
	if is.external == l.external {
		is.leaseEnd = l.leaseEnd
	}
	return is
}

func (l *knownLogin) told(now time.Time, hash string) Login {
	return Login{
		Hash: hash, User: l.user, Owner: l.owner, Proof: l.proof, Password: l.password,
		AgeMS: now.Sub(l.begun).Milliseconds(), IdleMS: now.Sub(l.used).Milliseconds(), Ended: l.ended,
	}
}

// keep stores a login, and makes room if necessary. Ended logins are counted apart from the others:
// they must not displace a valid one, and a node that missed the logout must not revive them. The
// caller holds the lock.
func (l *table) keep(now time.Time, hash string, x knownLogin) {
	if l.known == nil {
		l.known = map[string]knownLogin{}
	}
	was, there := l.known[hash]
	l.known[hash] = x
	if len(l.known) <= loginsMax || (there && was.ended == x.ended) {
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
func (l *table) surplus(now time.Time, hashes []string) string {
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
func (l *table) use(now time.Time, hash string) (x knownLogin, known bool) {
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
func (l *table) all(now time.Time) (list []Login) {
	l.mu.Lock()
	defer l.mu.Unlock()
	maps.DeleteFunc(l.known, func(_ string, x knownLogin) bool { return now.Sub(x.begun) >= loginLasts })
	for hash, x := range l.known {
		list = append(list, x.told(now, hash))
	}
	return list
}
