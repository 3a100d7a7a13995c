package accounts

import (
	"context"
	"slices"
	"strings"

	"github.com/understudy-mq/understudy/cmd/internal/access/audit"
	"github.com/understudy-mq/understudy/cmd/internal/access/identity"
	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/session/auth"
)

// A bridge, or the author's record of a policy, stores its owner as one string. Releases fixed that
// form, so it is not a principal. It is one of:
//
//   - a local user's name, after escapePrefix if the name looks like one of the other forms;
//   - identity.ExternalOwnerPrefix and an external user's principal (e1e4aebd stored the name);
//   - identity.NodeOwner, for the node and its socket.
const (
	// escapePrefix escapes a user name that is stored as a bridge's owner. It has a control character,
	// which no user name has. Earlier releases find no such user, and so do not run the bridge.
	escapePrefix = "--local\t"
)

func isReservedOwner(owner string) bool {
	return owner == identity.NodeOwner || identity.IsExternalOwner(owner)
}

// ActingUser returns the name to store as the owner of a bridge that the request's caller sets. A
// caller on the data directory's socket is not a user: its bridges run as an administrator, like
// those of definitions loaded at startup.
func ActingUser(ctx context.Context, by string) string {
	switch who := auth.FromContext(ctx); {
	case who != nil && who.User == by:
		return identity.ExternalOwnerPrefix + who.Principal()
	case api.IsLocal(ctx) && by == api.LocalCaller:
		return identity.NodeOwner
	case audit.PrincipalOf(ctx) == auth.Principal(by, "") && isReservedOwner(by):
		return escapePrefix + by
	}
	return by
}

// LocalOwner returns the local user that the stored owner of a bridge stands for.
func (s *Service) LocalOwner(owner string) (auth.User, bool) {
	if isReservedOwner(owner) {
		return auth.User{}, false
	}
	return s.registry.User(strings.TrimPrefix(owner, escapePrefix))
}

// OwnerAdministers reports whether the stored owner of a bridge has the rights of an administrator.
func (s *Service) OwnerAdministers(owner string) bool {
	u, _ := s.LocalOwner(owner)
	return owner == identity.NodeOwner || slices.Contains(u.Tags, api.TagAdministrator)
}
