package login

import (
	"cmp"
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"net"

	"github.com/understudy-mq/understudy/amqp"
	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/audit"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/session"
	"github.com/understudy-mq/understudy/session/auth"
)

// Password authenticates an AMQP client by password, and returns the user's name.
func (s *Service) Password(user, password string, peer net.Addr) (string, error) {
	how := ""
	if _, ok := peer.(Bridge); ok {
		how = "within the process"
	}
	return s.client(Credentials{User: user, Password: password, Peer: peer}, how)
}

// Certificate authenticates an AMQP client that uses SASL EXTERNAL, and returns the user's name.
func (s *Service) Certificate(cert *x509.Certificate, peer net.Addr) (string, error) {
	return s.client(Credentials{Certificate: cert, Peer: peer}, "certificate "+cert.SerialNumber.Text(16))
}

// client authenticates an AMQP client, and records the attempt. how is the audit log's text.
func (s *Service) client(c Credentials, how string) (string, error) {
	if err := s.undecided(); err != nil {
		return "", &session.Error{Code: core.CodeConnectionForced, Text: err.Error()}
	}
	name, err := amqp.NameOf(s.Authenticate(context.Background(), c))
	s.attempts.amqp091.note(err)
	e := audit.Event{Event: "login", User: s.userOf(c), Peer: peerText(c.Peer), Text: how}
	if err != nil {
		e.Event, e.Text = "login_refused", err.Error()
	}
	s.o.Audit(e)
	return name, err
}

// Anonymous returns the identity of an admin API caller without credentials, if allowed: until
// users are replicated, a standby's loopback callers are administrators without a password.
func (s *Service) Anonymous(peer net.Addr) (api.Whoami, bool) {
	at, ok := peer.(*net.TCPAddr)
	if !ok || !at.IP.IsLoopback() || !s.awaitsUsers() {
		return api.Whoami{}, false
	}
	return api.Whoami{Name: s.o.DefaultUser, Tags: api.Tags{api.TagAdministrator}}, true
}

var errForming = errors.New("cluster is forming")

// Admin authenticates a caller of the admin API. Known users are accepted even while the node has
// no quorum. A refusal in that state, or before any user is known, is an api.Unavailable.
func (s *Service) Admin(user, password string, peer net.Addr) (api.Whoami, error) {
	if who, ok := s.Anonymous(peer); ok {
		return who, nil
	}
	if s.o.Accounts.Registry().Version() == 0 {
		return api.Whoami{}, api.Unavailable{Err: fmt.Errorf("users are not known yet: %w", cmp.Or(s.undecided(), errForming))}
	}
	who, err := s.Authenticate(context.Background(), Credentials{User: user, Password: password, Peer: peer})
	if why := s.undecided(); err != nil && why != nil {
		return api.Whoami{}, api.Unavailable{Err: fmt.Errorf("%w; the login does not match the users that this node knew last", why)}
	}
	s.attempts.http.note(err)
	if r := (*auth.Refusal)(nil); errors.As(err, &r) {
		s.o.Audit(audit.Event{Event: "login_refused", User: user, Peer: peerText(peer), Text: "admin API: " + r.Reason})
		return api.Whoami{}, errors.New(r.Reason) // for the log only
	}
	if err != nil {
		return api.Whoami{}, err
	}
	return api.Whoami{Name: who.User, Tags: who.Tags}, nil
}

func peerText(peer net.Addr) string {
	if peer == nil {
		return ""
	}
	return peer.String()
}
