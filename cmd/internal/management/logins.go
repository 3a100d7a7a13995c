package management

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"log/slog"
	"maps"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/internal/limits"
	"github.com/understudy-mq/understudy/session/auth"
)

const (
	loginLasts      = api.LoginLasts
	loginIdles      = time.Hour
	loginsMax       = 1000        // that are known at once: the one that was used longest ago makes way
	loginsToldEvery = time.Minute // to the other nodes, so that each knows what is in use
)

// login is a login of the web page, as nodes tell each other of it. They tell ages: their clocks may differ.
type login struct {
	Hash   string `json:"hash"`           // of its secret, which the browser alone has
	User   string `json:"user,omitempty"` // "" asks what the other knows of it
	Proof  string `json:"proof,omitempty"`
	AgeMS  int64  `json:"age_ms,omitempty"`
	IdleMS int64  `json:"idle_ms,omitempty"`
	Ended  bool   `json:"ended,omitempty"`
}

// logins are those that a node knows, by the hashes of their secrets. An ended one is kept for as long as another node could take it for good.
type logins struct {
	mu     sync.Mutex
	known  map[string]knownLogin
	log    *slog.Logger
	asking chan struct{} // full while the others are asked about one
}

type knownLogin struct {
	user, proof string // the proof is of the password and tags that it was begun with
	begun, used time.Time
	ended       bool
}

func (l *knownLogin) over(now time.Time) bool {
	return l.ended || now.Sub(l.begun) >= loginLasts || now.Sub(l.used) >= loginIdles
}

// exchange takes what another node tells, and answers what is known of the same logins here.
func (l *logins) exchange(now time.Time, told []login) (answer []login) {
	l.mu.Lock()
	defer l.mu.Unlock()
	answer = []login{}
	for _, x := range told {
		was, there := l.known[x.Hash]
		if x.User != "" {
			is := knownLogin{x.User, x.Proof, now.Add(-time.Duration(x.AgeMS) * time.Millisecond), now.Add(-time.Duration(x.IdleMS) * time.Millisecond), x.Ended || was.ended}
			if was.used.After(is.used) {
				is.used = was.used
			}
			l.keep(now, x.Hash, is)
		}
		if there {
			answer = append(answer, was.told(now, x.Hash))
		}
	}
	return answer
}

func (l *knownLogin) told(now time.Time, hash string) login {
	return login{Hash: hash, User: l.user, Proof: l.proof, AgeMS: now.Sub(l.begun).Milliseconds(), IdleMS: now.Sub(l.used).Milliseconds(), Ended: l.ended}
}

// keep makes room where that is needed. The caller holds the lock.
func (l *logins) keep(now time.Time, hash string, x knownLogin) {
	if l.known == nil {
		l.known = map[string]knownLogin{}
	}
	l.known[hash] = x
	if len(l.known) > loginsMax {
		maps.DeleteFunc(l.known, func(_ string, x knownLogin) bool { return now.Sub(x.begun) >= loginLasts })
	}
	if len(l.known) > loginsMax {
		oldest := slices.MinFunc(slices.Collect(maps.Keys(l.known)), func(a, b string) int {
			return cmp.Or(l.known[a].used.Compare(l.known[b].used), strings.Compare(a, b))
		})
		if x := l.known[oldest]; !x.over(now) {
			limits.Logins.Report(l.log, "user '"+x.user+"'")
		}
		delete(l.known, oldest)
	}
}

// use answers a login that is not over, and takes note that it is used.
func (l *logins) use(now time.Time, hash string) (x knownLogin, known bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	x, known = l.known[hash]
	if known && !x.over(now) {
		x.used = now
		l.known[hash] = x
	}
	return x, known
}

// all are told to the other nodes.
func (l *logins) all(now time.Time) (list []login) {
	l.mu.Lock()
	defer l.mu.Unlock()
	maps.DeleteFunc(l.known, func(_ string, x knownLogin) bool { return now.Sub(x.begun) >= loginLasts })
	for hash, x := range l.known {
		list = append(list, x.told(now, hash))
	}
	return list
}

// tellLogins has all nodes know what each knows of some logins.
func (c *Cluster) tellLogins(ctx context.Context, of []login) {
	for _, known := range askAll[[]login](ctx, c, question{Want: "logins", Logins: of}) {
		c.logins.exchange(time.Now(), known)
	}
}

// shareLogins has the nodes tell each other what logins are used and which have ended, until ctx is done: one that was cut off hears it late.
func (c *Cluster) shareLogins(ctx context.Context) {
	tick := time.NewTicker(loginsToldEvery)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		if all := c.logins.all(time.Now()); all != nil {
			c.tellLogins(ctx, all)
		}
	}
}

func hashOf(secret string) string {
	sum := sha256.Sum256([]byte(secret))
	return hex.EncodeToString(sum[:])
}

// proofOf changes with a user's password and tags.
func proofOf(u auth.User) string {
	return hashOf(strings.Join(append([]string{u.Algorithm, u.PasswordHash}, u.Tags...), "\x00"))
}

// BeginLogin answers the secret of a new login of a user who has shown a password; "" for one whom the cluster does not know.
func (c *Cluster) BeginLogin(ctx context.Context, user string) string {
	u, there := c.accounts.Registry().User(user)
	if !there {
		return ""
	}
	secret := rand.Text()
	c.tellLogins(ctx, []login{{Hash: hashOf(secret), User: user, Proof: proofOf(u)}})
	return secret
}

// LoggedIn answers whose login a secret is; false where it is over, or there is none.
func (c *Cluster) LoggedIn(ctx context.Context, secret string, peer net.Addr) (api.Whoami, bool) {
	x := c.findLogin(ctx, hashOf(secret))
	if x.over(time.Now()) {
		return api.Whoami{}, false
	}
	u, same := c.sameUser(x)
	if !same {
		c.accounts.Refresh() // what is known of users is a moment old
		u, same = c.sameUser(x)
	}
	if !same || !u.MayComeFrom(peer) {
		return api.Whoami{}, false
	}
	return api.Whoami{Name: u.Name, Tags: u.Tags}, true
}

// sameUser says whether a user has the password and tags that a login was begun with.
func (c *Cluster) sameUser(x knownLogin) (auth.User, bool) {
	u, there := c.accounts.Registry().User(x.user)
	return u, there && proofOf(u) == x.proof
}

// findLogin answers a login, and takes note that it is used. The other nodes are asked about one that began before this one's start, by one call
// after the other: whoever makes secrets up keeps the nodes busy with one question at most.
func (c *Cluster) findLogin(ctx context.Context, hash string) knownLogin {
	if x, known := c.logins.use(time.Now(), hash); known {
		return x
	}
	select {
	case c.logins.asking <- struct{}{}:
		defer func() { <-c.logins.asking }()
	case <-ctx.Done(): // nobody waits for the answer any more
		return knownLogin{}
	}
	x, known := c.logins.use(time.Now(), hash)
	if !known {
		c.tellLogins(ctx, []login{{Hash: hash}})
		x, _ = c.logins.use(time.Now(), hash)
	}
	return x
}

// EndLogin ends a login on all nodes.
func (c *Cluster) EndLogin(ctx context.Context, secret string) {
	hash := hashOf(secret)
	x := c.findLogin(ctx, hash)
	if x.user != "" {
		x.ended = true
		c.tellLogins(ctx, []login{x.told(time.Now(), hash)})
	}
}
