package login

import (
	"context"
	"net"
	"strconv"

	"github.com/understudy-mq/understudy/cmd/internal/access/audit"
	"github.com/understudy-mq/understudy/cmd/internal/access/identity"
	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/session/auth"
)

// Explain says why a login from peer would be accepted or refused, and lists its rights in vhosts.
// by is the administrator who asks.
func (s *Service) Explain(ctx context.Context, by string, peer net.Addr, x api.Explain, vhosts []string) api.Explanation {
	ctx, cancel := context.WithTimeout(ctx, loginTimeout)
	defer cancel()
	s.o.Accounts.Refresh()
	secret := identity.Secret{User: x.Username, Password: x.Password, Bearer: x.Username == "", Peer: peer}
	e := s.o.Identities.Explain(ctx, secret, vhosts)
	s.o.Audit(audit.Event{
		Event: "login_explained", By: by, Principal: audit.PrincipalOf(ctx), User: auth.Loggable(x.Username),
		Text: e.Backend + ", accepted: " + strconv.FormatBool(e.Accepted),
	})
	if !e.Accepted || e.Owner != "" {
		return e
	}
	for _, p := range s.o.Accounts.Permissions(e.User, "") {
		for op, pattern := range []string{auth.Configure: p.Configure, auth.Write: p.Write, auth.Read: p.Read} {
			if pattern != "" {
				e.Rights = append(e.Rights, api.Right{Vhost: p.Vhost, Permission: auth.Operation(op).String(), Name: pattern})
			}
		}
	}
	return e
}
