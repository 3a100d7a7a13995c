package login

import (
	"context"
	"crypto/x509"
	"errors"
	"net"

	"github.com/understudy-mq/understudy/cmd/internal/audit"
	"github.com/understudy-mq/understudy/cmd/internal/certs"
	"github.com/understudy-mq/understudy/cmd/internal/management"
	"github.com/understudy-mq/understudy/cmd/internal/standby"
	"github.com/understudy-mq/understudy/session/auth"
)

// Options configure a Service.
type Options struct {
	Accounts *management.Accounts
	// CertificateName selects the part of a client certificate that names the user: certs.UsersOf.
	CertificateName string
	// DefaultUser is the name of loopback callers on a standby that has no users yet.
	DefaultUser string
	// Standby reports whether the cluster is a standby.
	Standby func() bool
	// Stale returns an error if this node may have missed changes of users.
	Stale func() error
	Audit func(audit.Event)
}

// Service authenticates the users of one node.
type Service struct {
	o        Options
	users    *auth.Authenticator
	attempts attempts
}

// New returns a Service.
func New(o Options) *Service {
	return &Service{o: o, users: auth.New(auth.Options{Users: o.Accounts.Registry()})}
}

// Credentials are what a caller presents.
type Credentials struct {
	User, Password string
	// Certificate is a verified client certificate. It replaces User and Password.
	Certificate *x509.Certificate
	// Peer is the caller's address: a Bridge for a connection within the process. May be nil.
	Peer net.Addr
}

// Authenticate returns the identity for the credentials. Errors: *auth.Refusal; that of ctx.
func (s *Service) Authenticate(ctx context.Context, c Credentials) (*auth.Identity, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	return byNewestUsers(s.o.Accounts, func() (*auth.Identity, error) {
		if c.Certificate != nil {
			return s.users.Certified(s.userOf(c), c.Peer)
		}
		if b, ok := c.Peer.(Bridge); ok && c.User == b.Owner && c.Password == "" {
			who, err := s.Owner(b)
			if err != nil {
				return nil, &auth.Refusal{Reason: err.Error()}
			}
			return who, nil
		}
		return s.users.Authenticate(c.User, c.Password, c.Peer) // a Bridge is not a loopback address
	})
}

// byNewestUsers repeats a failed check if the users have changed: the registry lags the system
// group by a moment.
func byNewestUsers(a *management.Accounts, check func() (*auth.Identity, error)) (*auth.Identity, error) {
	known := a.Registry().Version()
	who, err := check()
	if err == nil {
		return who, nil
	}
	if a.Refresh(); a.Registry().Version() != known {
		return check()
	}
	return nil, err
}

// userOf returns the user that credentials name. For a certificate that is the first of its names
// that belongs to a user, else its first name, else "".
func (s *Service) userOf(c Credentials) string {
	if c.Certificate == nil {
		return c.User
	}
	names := certs.UsersOf(c.Certificate, s.o.CertificateName)
	for _, name := range names {
		if _, known := s.o.Accounts.Registry().User(name); known {
			return name
		}
	}
	return append(names, "")[0]
}

// undecided returns an error if logins cannot be checked reliably now.
func (s *Service) undecided() error {
	if s.awaitsUsers() {
		s.o.Accounts.Refresh()
	}
	if s.awaitsUsers() {
		return errors.New(standby.Reason)
	}
	return s.o.Stale()
}

// awaitsUsers reports whether the cluster is a standby that has not replicated any user yet.
func (s *Service) awaitsUsers() bool { return s.o.Standby() && s.o.Accounts.Registry().Version() == 0 }
