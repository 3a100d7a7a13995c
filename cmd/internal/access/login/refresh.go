package login

import (
	"context"
	"errors"
	"net"

	"github.com/understudy-mq/understudy/cmd/internal/access/audit"
	"github.com/understudy-mq/understudy/cmd/internal/access/identity"
	"github.com/understudy-mq/understudy/session/auth"
)

// errRefresh refuses a client's new secret, in the words that RabbitMQ uses.
var errRefresh = errors.New("New secret was refused by one of the backends")

// Refresh checks the new token or password of a connected AMQP client, and extends the client's
// login. A local user's login never expires, so any secret except a token is accepted from such a
// user. The error is sent to the client.
func (s *Service) Refresh(user string, lease *auth.Lease, secret string, peer net.Addr) error {
	c := Credentials{User: user, Password: secret, Peer: peer}
	backend := s.o.Identities.BackendFor(c.secret())
	var err error
	switch {
	case lease == nil && backend != identity.OAuthName:
		return nil
	case lease == nil:
		err = auth.ErrOtherOwner
	default:
		// A client that logged in with a token must refresh with one. Its new secret must not be sent to
		// another backend, such as LDAP.
		origin := lease.Identity().Origin
		c.Bearer = origin != nil && origin.Backend() == identity.OAuthName
		err = s.renew(lease, c)
	}
	if errors.As(err, new(identity.Unavailable)) {
		return nil // the connection keeps the rights that it has, as it would without a refresh
	}
	s.o.Identities.CountRefresh(err)
	if err == nil {
		return nil
	}
	principal := auth.Principal(user, "")
	if lease != nil {
		principal = lease.Identity().Principal()
	}
	text := "refresh: " + reasonOf(err)
	s.o.Audit(audit.Event{Event: "login_refused", User: user, Principal: principal, Peer: peerText(peer), Text: text})
	s.o.Logger.Warn("refresh refused", "user", user, "from", peerText(peer), "reason", reasonOf(err))
	return errRefresh
}

func (s *Service) renew(lease *auth.Lease, c Credentials) error {
	who, err := s.Authenticate(context.Background(), c)
	// The client does not repeat a refresh, so retry a busy backend while the old token is valid.
	for errors.Is(err, identity.ErrBusy) && lease.Check() == nil {
		who, err = s.Authenticate(context.Background(), c)
	}
	if err != nil {
		return err
	}
	return lease.Renew(who)
}

// reasonOf returns the text of an error for the log.
func reasonOf(err error) string {
	if r := (*auth.Refusal)(nil); errors.As(err, &r) {
		return r.Reason
	}
	return err.Error()
}
