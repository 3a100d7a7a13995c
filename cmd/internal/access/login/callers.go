package login

import (
	"cmp"
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"net"

	"github.com/understudy-mq/understudy/amqp"
	"github.com/understudy-mq/understudy/cmd/internal/access/audit"
	"github.com/understudy-mq/understudy/cmd/internal/access/httpauth"
	"github.com/understudy-mq/understudy/cmd/internal/access/identity"
	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/session"
	"github.com/understudy-mq/understudy/session/auth"
)

// Password authenticates an AMQP client by password or token.
func (s *Service) Password(user, password string, peer net.Addr) (*auth.Identity, error) {
	how := ""
	if _, ok := peer.(Bridge); ok {
		how = "within the process"
	}
	return s.client(&s.attempts.amqp091, Credentials{User: user, Password: password, Peer: peer}, how)
}

// Certificate authenticates an AMQP client that uses SASL EXTERNAL, and returns the user's name.
func (s *Service) Certificate(cert *x509.Certificate, peer net.Addr) (string, error) {
	return s.certified(&s.attempts.amqp091, cert, peer)
}

func (s *Service) certified(counts *tally, cert *x509.Certificate, peer net.Addr) (string, error) {
	return amqp.NameOf(s.client(counts, Credentials{Certificate: cert, Peer: peer}, "certificate "+cert.SerialNumber.Text(16)))
}

// client authenticates a messaging client, and records the attempt. how describes the mechanism in
// the audit log. Only a *session.Error is shown to the client; other errors are only logged.
func (s *Service) client(counts *tally, c Credentials, how string) (*auth.Identity, error) {
	if err := s.undecided(); err != nil {
		return nil, &session.Error{Code: core.CodeConnectionForced, Text: err.Error()}
	}
	who, err := s.Authenticate(context.Background(), c)
	if c.other != nil && errors.As(err, new(*auth.Refusal)) {
		c = *c.other
		who, err = s.Authenticate(context.Background(), c)
	}
	if errors.As(err, new(identity.Unavailable)) {
		return nil, &session.Error{Code: core.CodeConnectionForced, Text: s.silent(c, err).Error()}
	}
	s.count(counts, c, who, err)
	if err != nil {
		s.recordRefusal(c, reasonOf(err))
		return nil, errors.New(reasonOf(err))
	}
	s.recordLogin(c, who, cmp.Or(who.Owner, how))
	return who, nil
}

func (s *Service) recordLogin(c Credentials, who *auth.Identity, text string) {
	s.o.Audit(audit.Event{Event: "login", User: who.User, Principal: who.Principal(), Peer: peerText(c.Peer), Text: text})
}

// recordRefusal records the name that the caller claimed, and credits the attempt to no user.
func (s *Service) recordRefusal(c Credentials, text string) {
	s.o.Audit(audit.Event{Event: "login_refused", User: s.userOf(c), Principal: audit.Anonymous, Peer: peerText(c.Peer), Text: text})
}

// silent logs why a backend cannot check a login, and returns an error without details for the
// unauthenticated caller.
func (s *Service) silent(c Credentials, err error) error {
	s.o.Logger.Warn("cannot check a login", "user", s.userOf(c), "from", peerText(c.Peer), "error", err)
	if errors.As(err, new(httpauth.Error)) {
		s.recordRefusal(c, err.Error())
		return fmt.Errorf("the login cannot be checked now, because %w: try again", err)
	}
	if errors.Is(err, identity.ErrBusy) {
		return fmt.Errorf("the login cannot be checked now, because %w: try again", identity.ErrBusy)
	}
	return errors.New("the login cannot be checked now, because the directory does not answer: try again")
}

func (s *Service) count(protocol *tally, c Credentials, who *auth.Identity, err error) {
	protocol.note(err)
	if c.Certificate == nil {
		s.o.Identities.CountLogin(s.o.Identities.BackendOf(c.secret(), who), err)
	}
}

// Anonymous returns the identity of an admin API caller without credentials, if allowed: until
// users are replicated, a standby's loopback callers are administrators without a password.
func (s *Service) Anonymous(peer net.Addr) (api.Whoami, bool) {
	at, ok := peer.(*net.TCPAddr)
	if !ok || !at.IP.IsLoopback() || !s.awaitsUsers() {
		return api.Whoami{}, false
	}
	return api.Whoami{Name: s.o.DefaultUser, Tags: api.Tags{api.TagAdministrator}, System: audit.Loopback}, true
}

var errForming = errors.New("cluster is forming")

// Admin authenticates a caller of the admin API. Known users are accepted even while the node has
// no quorum. A refusal in that state, or before any user is known, is an api.Unavailable.
func (s *Service) Admin(user, password string, peer net.Addr) (api.Whoami, error) {
	return s.admin(Credentials{User: user, Password: password, Peer: peer})
}

// Bearer authenticates a caller of the admin API by token, with the same rules as Admin.
func (s *Service) Bearer(token string, peer net.Addr) (api.Whoami, error) {
	return s.admin(Credentials{Password: token, Bearer: true, Peer: peer})
}

func (s *Service) admin(c Credentials) (api.Whoami, error) {
	if who, ok := s.Anonymous(c.Peer); ok {
		return who, nil
	}
	if s.o.Accounts.Registry().Version() == 0 {
		return api.Whoami{}, api.Unavailable{Err: fmt.Errorf("users are not known yet: %w", cmp.Or(s.undecided(), errForming))}
	}
	who, err := s.Authenticate(context.Background(), c)
	if errors.As(err, new(identity.Unavailable)) {
		return api.Whoami{}, api.Unavailable{Err: s.silent(c, err)}
	}
	if why := s.undecided(); err != nil && why != nil {
		return api.Whoami{}, api.Unavailable{Err: fmt.Errorf("%w; the login does not match the users that this node knew last", why)}
	}
	s.count(&s.attempts.http, c, who, err)
	if r := (*auth.Refusal)(nil); errors.As(err, &r) {
		s.recordRefusal(c, "admin API: "+r.Reason)
		return api.Whoami{}, errors.New(r.Reason) // logged, but not shown to the caller
	}
	if err != nil {
		return api.Whoami{}, err
	}
	if who.External() {
		if s.callers.isNew(who.User, who.Owner) {
			s.recordLogin(c, who, "admin API: "+who.Owner)
		}
		return api.Whoami{Name: who.User, Tags: append([]string{}, who.Tags...), External: who}, nil
	}
	return api.Whoami{Name: who.User, Tags: who.Tags}, nil
}

func peerText(peer net.Addr) string {
	if peer == nil {
		return ""
	}
	return peer.String()
}
