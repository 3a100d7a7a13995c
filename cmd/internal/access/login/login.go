package login

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"strings"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/access/audit"
	"github.com/understudy-mq/understudy/cmd/internal/access/identity"
	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/host/certs"
	"github.com/understudy-mq/understudy/session/auth"
)

// Accounts is this node's copy of the local users and their permissions.
type Accounts interface {
	// Refresh updates the Registry from the system group.
	Refresh()
	Registry() *auth.Registry
	Users() []api.User
	Permissions(user, vhost string) []api.Permission
	// LocalOwner returns the local user that the stored owner of a bridge stands for.
	LocalOwner(owner string) (auth.User, bool)
}

// Options configure a Service.
type Options struct {
	Accounts Accounts
	// Users checks local users. Identities uses the same Authenticator.
	Users      *auth.Authenticator
	Identities *identity.Service
	Logger     *slog.Logger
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
	attempts attempts
	callers  seenCallers
}

// New returns a Service.
func New(o Options) *Service { return &Service{o: o} }

// loginTimeout bounds the wait for an external backend.
const loginTimeout = 8 * time.Second

// Credentials are what a caller presents.
type Credentials struct {
	User, Password string
	// Bearer is set if Password was given as a token.
	Bearer bool
	// Certificate is a verified client certificate. It replaces User and Password.
	Certificate *x509.Certificate
	// Peer is the caller's address: a Bridge for a connection within the process. May be nil.
	Peer net.Addr
	// Vhost and ClientID are "" unless the protocol names them before the login.
	Vhost, ClientID string

	other *Credentials // as sasl.Credentials.Other
}

func (c Credentials) secret() identity.Secret {
	return identity.Secret{User: c.User, Password: c.Password, Bearer: c.Bearer, Peer: c.Peer, Vhost: c.Vhost, ClientID: c.ClientID}
}

// Authenticate returns the identity for the credentials.
// Errors: *auth.Refusal, identity.Unavailable; that of ctx.
func (s *Service) Authenticate(ctx context.Context, c Credentials) (*auth.Identity, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, loginTimeout)
	defer cancel()
	return s.byNewestRules(func() (*auth.Identity, error) {
		if c.Certificate != nil {
			if !s.o.Identities.Uses(identity.LocalName) {
				return nil, &auth.Refusal{Reason: "a certificate logs in only a local user, and the setting auth-backends omits local"}
			}
			return s.o.Users.Certified(s.userOf(c), c.Peer)
		}
		if b, ok := c.Peer.(Bridge); ok && c.User == b.Owner && c.Password == "" {
			who, err := s.Owner(b)
			if err != nil {
				return nil, &auth.Refusal{Reason: err.Error()}
			}
			return who, nil
		}
		who, err := s.o.Identities.Login(ctx, c.secret(), nil) // a Bridge is not a loopback address
		if err != nil {
			return nil, err
		}
		return withOwnPrincipal(who)
	})
}

// withOwnPrincipal refuses an external identity that would share the principal, and so the sessions
// and limits, of a local user or of the node. It does not rely on the backends to prevent that.
func withOwnPrincipal(who *auth.Identity) (*auth.Identity, error) {
	principal := who.Principal()
	reserved := strings.HasPrefix(principal, auth.Principal("", "")) || strings.HasPrefix(principal, audit.SystemPrefix)
	if who.External() && reserved {
		const format = "user '%s' - the login backend gave the owner %q, which does not identify an external user"
		return nil, &auth.Refusal{Reason: fmt.Sprintf(format, who.User, who.Owner)}
	}
	return who, nil
}

// byNewestRules repeats a failed check if the users or the login rules have changed: they lag the
// system group by a moment.
func (s *Service) byNewestRules(check func() (*auth.Identity, error)) (*auth.Identity, error) {
	a := s.o.Accounts
	users := a.Registry().Version()
	rules := s.o.Identities.Version()
	who, err := check()
	if err == nil {
		return who, nil
	}
	a.Refresh()
	if a.Registry().Version() != users || s.o.Identities.Version() != rules {
		return check()
	}
	return nil, err
}

// userOf returns the user that credentials name. For a certificate that is the first of its names
// that belongs to a user, else its first name, else "".
func (s *Service) userOf(c Credentials) string {
	if c.Certificate == nil {
		return auth.Loggable(c.User)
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
		return errors.New(api.StandbyReason)
	}
	return s.o.Stale()
}

// awaitsUsers reports whether the cluster is a standby that has not replicated any user yet.
func (s *Service) awaitsUsers() bool { return s.o.Standby() && s.o.Accounts.Registry().Version() == 0 }
