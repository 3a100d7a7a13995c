package weblogin

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/access/httpauth"
	"github.com/understudy-mq/understudy/cmd/internal/access/identity"
	"github.com/understudy-mq/understudy/cmd/internal/access/identity/ldap"
	"github.com/understudy-mq/understudy/session/auth"
)

// recheckPause is how long a web UI login is accepted without a new password check after the LDAP
// server has failed.
const recheckPause = 15 * time.Second

// recheckPassword returns an error unless the LDAP or HTTP server still accepts the password of a
// login. The directory's cache answers most calls. A refusal ends the login on all nodes, so that
// the old password does not lock the account out. During an outage the login stays valid, as a
// connection does.
func (s *Service) recheckPassword(ctx context.Context, secret string, x knownLogin) error {
	password, err := loginCipher(secret, forPassword).Open(nil, nil, x.password, nil)
	if err != nil {
		return errors.New("the login has no password that can be checked again")
	}
	if time.Now().Before(x.recheckAt) {
		return nil
	}
	who, err := s.checkAgain(x, string(password))
	var refusal *auth.Refusal
	switch {
	case errors.As(err, new(identity.Unavailable)):
		s.table.pauseRechecks(time.Now(), hashOf(secret))
		return nil
	case errors.As(err, &refusal):
		s.log.Info("the directory has ended a browser login", "user", x.user, "reason", refusal.Reason)
		s.EndLogin(ctx, secret)
	case err == nil && who.Principal() != x.principal():
		return errOtherUser
	}
	return err
}

// checkAgain passes a login's password to the backend that has accepted it. A change of the tags
// that an HTTP service gives is a refusal, as a change of a local user's tags is.
func (s *Service) checkAgain(x knownLogin, password string) (*auth.Identity, error) {
	if x.external == nil || x.external.Backend != httpauth.Name {
		return s.identities.Restore(ldap.Parameter, ldap.PasswordRecord(x.user, password))
	}
	before, err := s.restore(x.external)
	if err != nil {
		return nil, err
	}
	who, err := s.identities.CheckByHTTP(identity.Secret{User: x.user, Password: password}, nil)
	if err == nil && !slices.Equal(slices.Sorted(slices.Values(who.Tags)), slices.Sorted(slices.Values(before.Tags))) {
		return nil, &auth.Refusal{Reason: "the user's tags have changed"}
	}
	return who, err
}

func (l *table) pauseRechecks(now time.Time, hash string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if x, known := l.known[hash]; known {
		x.recheckAt = now.Add(recheckPause)
		l.known[hash] = x
	}
}
