package weblogin

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"log/slog"
	"net"
	"strconv"
	"strings"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/access/accounts"
	"github.com/understudy-mq/understudy/cmd/internal/access/httpauth"
	"github.com/understudy-mq/understudy/cmd/internal/access/identity"
	"github.com/understudy-mq/understudy/cmd/internal/access/identity/ldap"
	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/peer"
	"github.com/understudy-mq/understudy/internal/task"
	"github.com/understudy-mq/understudy/session/auth"
)

const (
	loginLasts        = api.LoginLasts
	loginIdles        = time.Hour
	loginsMax         = 1000        // applies separately to active and to ended logins; see surplus
	loginSyncInterval = time.Minute // how often a node sends its logins to the other nodes
)

var (
	loginsMethod = peer.Method[loginsRequest, []Login]{Name: "logins"}
	renewMethod  = peer.Method[loginsRequest, Lease]{Name: "renew-login"}
)

type loginsRequest struct {
	Logins []Login `json:"logins,omitempty"`
}

// Options configure New.
type Options struct {
	Groups     *groups.Set
	Accounts   *accounts.Service
	Identities *identity.Service
	Renewer    Renewer
	Logger     *slog.Logger
}

// Service keeps the browser logins of the web UI. It implements admin.Logins.
type Service struct {
	table      table
	groups     *groups.Set
	accounts   *accounts.Service
	identities *identity.Service
	renewer    Renewer
	log        *slog.Logger
}

// New returns a Service, and registers its handlers for the other nodes.
func New(o Options) *Service {
	s := &Service{
		table:      table{log: o.Logger, asking: make(chan struct{}, 1)},
		groups:     o.Groups,
		accounts:   o.Accounts,
		identities: o.Identities,
		renewer:    o.Renewer,
		log:        o.Logger,
	}
	loginsMethod.Serve(o.Groups.Peers(), func(q loginsRequest) []Login { return s.table.exchange(time.Now(), q.Logins) })
	renewMethod.Serve(o.Groups.Peers(), func(q loginsRequest) Lease { return s.table.lease(time.Now(), q.Logins) })
	return s
}

// Task returns the task that sends this node's logins to the other nodes.
func (s *Service) Task() task.Task {
	return task.Every("browser logins", loginSyncInterval, s.shareLogins)
}

// syncLogins sends logins to all running nodes, and merges their responses into the table.
func (s *Service) syncLogins(ctx context.Context, of []Login) {
	for _, known := range groups.CallRunning(ctx, s.groups, loginsMethod, loginsRequest{Logins: of}) {
		s.table.exchange(time.Now(), known)
	}
}

// shareLogins tells the other nodes which logins are in use and which have ended.
func (s *Service) shareLogins(ctx context.Context) {
	if all := s.table.all(time.Now()); all != nil {
		s.syncLogins(ctx, all)
	}
}

func hashOf(secret string) string {
	sum := sha256.Sum256([]byte(secret))
	return hex.EncodeToString(sum[:])
}

// proofOf returns a hash that changes when a user's password or tags change. Without the revision,
// changing them back would revive the logins that have ended. Until there is one, the hash must be
// that of 0.7.0, whose nodes check the same logins.
func proofOf(u auth.User) string {
	parts := append([]string{u.Algorithm, u.PasswordHash}, u.Tags...)
	if u.Revised != 0 {
		parts = append(parts, strconv.FormatUint(u.Revised, 10))
	}
	return hashOf(strings.Join(parts, "\x00"))
}

// BeginLogin returns the secret of a new login of an authenticated caller, or "" if the caller is
// no user of the cluster. grant is the result of an OAuth 2 sign-in, and nil for other logins.
func (s *Service) BeginLogin(ctx context.Context, caller api.Whoami, grant []byte) string {
	return s.beginLogin(ctx, caller, grant, "")
}

// BeginPasswordLogin begins a web UI login for a caller who has given a password. If an LDAP
// or HTTP server has checked the password, the login lasts only while that server accepts it.
func (s *Service) BeginPasswordLogin(ctx context.Context, caller api.Whoami, password string) string {
	return s.beginLogin(ctx, caller, nil, password)
}

func (s *Service) beginLogin(ctx context.Context, caller api.Whoami, grant []byte, password string) string {
	secret := rand.Text()
	x := Login{Hash: hashOf(secret), User: caller.Name}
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
	s.syncLogins(ctx, []Login{x})
	return secret
}

// LoggedIn returns the user whose login has the secret, and false if the login is unknown or no
// longer valid.
func (s *Service) LoggedIn(ctx context.Context, secret string, peer net.Addr) (api.Whoami, bool) {
	x := s.findLogin(ctx, hashOf(secret))
	if x.over(time.Now()) {
		return api.Whoami{}, false
	}
	if x.external != nil {
		who, err := s.externalUser(ctx, secret, x)
		if err == nil && x.password != nil {
			err = s.recheckPassword(ctx, secret, x)
		} else if errors.As(err, new(*ldap.Refusal)) { // otherwise the login would return with the account
			s.EndLogin(ctx, secret)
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
	if !same || !u.MayComeFrom(peer) || (u.PasswordHash != "" && !s.identities.Uses(identity.LocalName)) {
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
func (s *Service) sameUser(x knownLogin) (auth.User, bool) {
	u, there := s.accounts.Registry().User(x.user)
	return u, there && proofOf(u) == x.proof
}

// findLogin returns a login and marks it as used. An unknown login may predate this node's start,
// so the other nodes are asked. Only one such request runs at a time, so that invented secrets
// cannot flood the nodes.
func (s *Service) findLogin(ctx context.Context, hash string) knownLogin {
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
		s.syncLogins(ctx, []Login{{Hash: hash}})
		x, _ = s.table.use(time.Now(), hash)
	}
	return x
}

// EndLogin ends a login on all nodes, and returns its latest OAuth 2 grant, if it has one.
func (s *Service) EndLogin(ctx context.Context, secret string) (grant []byte) {
	hash := hashOf(secret)
	x := s.findLogin(ctx, hash)
	if x.user != "" {
		x.ended = true
		x.password = nil
		s.syncLogins(context.WithoutCancel(ctx), []Login{x.told(time.Now(), hash)})
	}
	return x.external.grant(secret)
}
