package accounts

import (
	"context"
	"slices"

	"github.com/understudy-mq/understudy/cmd/internal/access/audit"
	"github.com/understudy-mq/understudy/cmd/internal/access/identity"
	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/session/auth"
)

// The context of a token or LDAP user's request has that user's identity (auth.FromContext).
// Whatever looks up a caller by name must ask the context first: a local user may have the same
// name.

// LocalCaller returns by if the request's caller is the local user of that name, and otherwise "".
func LocalCaller(ctx context.Context, by string) string {
	loads := by == identity.NodeOwner && audit.PrincipalOf(ctx) == audit.Node
	if loads || api.IsLocal(ctx) || auth.FromContext(ctx) != nil {
		return ""
	}
	return by
}

// Enter returns the permissions of a request's caller in a vhost.
func (s *Service) Enter(ctx context.Context, user, vhost string, isTopic func(string) bool) (*auth.Access, bool) {
	if lease := auth.NewLease(auth.FromContext(ctx)); lease != nil {
		return s.registry.EnterWith(lease, vhost, isTopic)
	}
	return s.registry.Enter(LocalCaller(ctx, user), vhost, isTopic)
}

// Tagged reports whether a request's caller has a tag.
func (s *Service) Tagged(ctx context.Context, user, tag string) bool {
	if who := auth.FromContext(ctx); who != nil {
		return slices.Contains(who.Tags, tag)
	}
	u, _ := s.registry.User(LocalCaller(ctx, user))
	return slices.Contains(u.Tags, tag)
}

// MayUse returns the names of the permissions that a user has for a queue, for the web UI's
// buttons. It returns all names for a user of an HTTP authentication service, which decides only on
// use.
func (s *Service) MayUse(ctx context.Context, user, vhost, queue string) []string {
	may := []string{}
	access, enters := s.Enter(ctx, user, vhost, nil)
	for _, x := range []auth.Operation{auth.Configure, auth.Write, auth.Read} {
		if enters && (access.Remote() != nil || access.May(x, auth.Queue, queue) == "") {
			may = append(may, x.String())
		}
	}
	return may
}
