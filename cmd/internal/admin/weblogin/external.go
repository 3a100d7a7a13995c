package weblogin

import (
	"context"
	"crypto/aes"
	"crypto/cipher"
	"crypto/hkdf"
	"crypto/sha256"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/internal/task"
	"github.com/understudy-mq/understudy/session/auth"
)

const (
	// externalProof marks the web UI login of a token or LDAP user. It takes the place of the hash of
	// password and tags that a local user's login has.
	externalProof = "external"
	// renewalLease is how long one request has the sole right to renew a login's token. It is also
	// the pause after a failed attempt, and exceeds the time limit of Renewer.Renew.
	renewalLease = 15 * time.Second
	// renewalWait is how long a request whose token has expired waits for another to renew it.
	renewalWait = 9 * time.Second
)

// Renewer refreshes the tokens of users who have signed in at a provider; see signin.Flow.
type Renewer interface {
	Renewable(grant []byte) bool
	// Renew gets a new token from the OAuth 2 provider. It returns an api.Unavailable if the same
	// refresh token may be tried again.
	Renew(ctx context.Context, grant []byte) (who *auth.Identity, next []byte, err error)
}

// external is the part of a login from which any node restores a token or LDAP user. A renewal
// replaces it with the next version.
type external struct {
	Version int    `json:"version"`
	Backend string `json:"backend"`
	Owner   string `json:"owner"`
	Record  []byte `json:"record"`
	// Grant has the refresh token. It is encrypted with the cookie's secret, which no node stores.
	Grant   []byte `json:"grant,omitempty"`
	RenewAt int64  `json:"renew_at,omitempty"` // Unix ms; 0 for never
}

// newer returns the later of two versions of a login's token or LDAP data, either of which may be
// nil.
func newer(a, b *external) *external {
	if a == nil || (b != nil && b.Version > a.Version) {
		return b
	}
	return a
}

// The purposes of the keys that are derived from a cookie's secret.
const (
	forGrant    = "grant"
	forPassword = "password"
)

func loginCipher(secret, purpose string) cipher.AEAD {
	key, _ := hkdf.Key(sha256.New, []byte(secret), nil, purpose, 32) // these sizes cannot fail
	block, _ := aes.NewCipher(key)
	aead, _ := cipher.NewGCMWithRandomNonce(block)
	return aead
}

// grant returns a login's decrypted OAuth 2 grant, which has the refresh token, or nil if there is
// none.
func (e *external) grant(secret string) []byte {
	if e == nil {
		return nil
	}
	grant, _ := loginCipher(secret, forGrant).Open(nil, nil, e.Grant, nil)
	return grant
}

func (s *Service) externalOf(who *auth.Identity, secret string, grant []byte, version int) *external {
	e := &external{Version: version, Backend: who.Origin.Backend(), Owner: who.Owner, Record: who.Origin.Record()}
	if grant == nil {
		return e
	}
	e.Grant = loginCipher(secret, forGrant).Seal(nil, nil, grant, nil)
	if !who.Expires.IsZero() && s.renewer.Renewable(grant) {
		e.RenewAt = who.Expires.Add(-time.Until(who.Expires) / 4).UnixMilli()
	}
	return e
}

var errOtherUser = errors.New("the login rules now identify another user")

func (s *Service) restore(e *external) (*auth.Identity, error) {
	who, err := s.identities.Restore(e.Backend, e.Record)
	if err != nil {
		return nil, err
	}
	if who.Principal() != e.Owner {
		return nil, errOtherUser
	}
	return who.Current()
}

// externalUser returns the present identity of a login, and renews its token if that is due.
func (s *Service) externalUser(ctx context.Context, secret string, x knownLogin) (*auth.Identity, error) {
	who, err := s.restore(x.external)
	if at := x.external.RenewAt; at == 0 || (err == nil && (time.Now().UnixMilli() < at || time.Now().Before(x.leaseEnd))) {
		return who, err
	}
	// A provider may issue a new refresh token each time, which must be stored even if the browser
	// leaves.
	if s.leaseRenewal(context.WithoutCancel(ctx), hashOf(secret), x) {
		s.renew(context.WithoutCancel(ctx), secret, x, err == nil)
	} else if err == nil {
		return who, nil
	}
	if x = s.awaitRenewal(ctx, hashOf(secret), x.external.Version, err != nil); x.over(time.Now()) {
		return nil, errors.New("the login has ended")
	}
	return s.restore(x.external)
}

// leaseRenewal reports whether this request may renew a login. Behind a load balancer several nodes
// try at once, and providers revoke a refresh token that is used twice. The running node with the
// lowest ID decides. A node that has a later version sends it instead.
func (s *Service) leaseRenewal(ctx context.Context, hash string, x knownLogin) bool {
	answers := groups.CallRunning(ctx, s.groups, renewMethod, loginsRequest{Logins: []Login{x.told(time.Now(), hash).with(x.external)}})
	current := len(answers) > 0
	for _, a := range answers {
		s.table.exchange(time.Now(), []Login{a.Login})
		current = current && !a.Login.Ended && a.Login.External == nil
	}
	return current && answers[slices.Min(slices.Collect(maps.Keys(answers)))].Granted
}

// Lease is a node's answer to a request for the sole right to renew a login's OAuth 2 token.
type Lease struct {
	Granted bool  `json:"granted"`
	Login   Login `json:"login"` // with External only if that is later than the requester's
}

func (l *table) lease(now time.Time, told []Login) Lease {
	if len(told) != 1 || told[0].External == nil {
		return Lease{}
	}
	l.exchange(now, told)
	l.mu.Lock()
	defer l.mu.Unlock()
	hash := told[0].Hash
	x := l.known[hash]
	answer := Lease{Login: x.told(now, hash)}
	switch {
	case x.external == nil: // the login has ended
	case x.external.Version > told[0].External.Version:
		answer.Login.External = x.external
	case !now.Before(x.leaseEnd):
		x.leaseEnd = now.Add(renewalLease)
		answer.Granted = true
		l.known[hash] = x
	}
	return answer
}

// renew gets a new token for a login, and sends the outcome to all nodes. valid is whether the old
// token is still valid.
func (s *Service) renew(ctx context.Context, secret string, x knownLogin, valid bool) {
	who, grant, err := s.renewer.Renew(ctx, x.external.grant(secret))
	if err == nil && who.Owner != x.external.Owner {
		err = errors.New("the new token is of another user")
	}
	told := x.told(time.Now(), hashOf(secret))
	if err == nil {
		told.External = s.externalOf(who, secret, grant, x.external.Version+1)
	} else {
		told.Ended = !valid || !errors.As(err, new(api.Unavailable))
		s.log.Warn("the token of a browser login was not refreshed", "user", x.user, "ended", told.Ended, "error", err)
	}
	s.syncLogins(ctx, []Login{told})
}

// awaitRenewal returns a web UI login. With wait, it first waits until another request has renewed
// the login's token, or the login has ended.
func (s *Service) awaitRenewal(ctx context.Context, hash string, version int, wait bool) knownLogin {
	ctx, cancel := context.WithTimeout(ctx, renewalWait)
	defer cancel()
	for {
		x, known := s.table.use(time.Now(), hash)
		if !known {
			return knownLogin{}
		}
		if !wait || x.over(time.Now()) || x.external.Version > version || ctx.Err() != nil {
			return x
		}
		task.Sleep(ctx, 50*time.Millisecond)
	}
}
