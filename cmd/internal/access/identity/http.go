package identity

import (
	"errors"
	"slices"

	"github.com/understudy-mq/understudy/cmd/internal/access/httpauth"
	"github.com/understudy-mq/understudy/session/auth"
)

func (s *Service) loginByHTTP(x Secret, t *Trace) (*auth.Identity, error) {
	if u := (auth.User{LoopbackOnly: slices.Contains(s.o.Loopback, x.User)}); !u.MayComeFrom(x.Peer) {
		return nil, t.Fail("address", "user '%s' can only connect via localhost", x.User)
	}
	if err := s.httpFailures.Check(x.User, x.Peer); err != nil {
		return nil, err
	}
	who, err := s.CheckByHTTP(x, t)
	if err == nil {
		s.httpFailures.Succeeded(x.User, x.Peer)
		t.Pass("password", "the HTTP authentication service accepts it, and decides each permission when it is used")
	}
	return who, err
}

// CheckByHTTP has the HTTP backend, which must be configured, check a password without the limit on
// failed attempts. t may be nil. Errors: *auth.Refusal, Unavailable.
func (s *Service) CheckByHTTP(x Secret, t *Trace) (*auth.Identity, error) {
	who, err := s.o.HTTP.Login(httpauth.Credentials{
		User: x.User, Password: x.Password, Owner: Owner(httpauth.Name, x.User), Peer: x.Peer, Uncached: t != nil,
		Vhost: x.Vhost, ClientID: x.ClientID,
	})
	if errors.As(err, new(httpauth.Error)) {
		return nil, Unavailable{err}
	}
	return who, err
}
