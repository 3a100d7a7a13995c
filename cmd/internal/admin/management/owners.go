package management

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
	// escapePrefix has a control character, which no user name has. Earlier releases find no such
	// user, and so do not run the bridge.
	escapePrefix = "--local\t"
	// unknownAuthor is never stored. It has a control character too, and so no rights.
	unknownAuthor = "(unknown\tauthor)"
)

func isReservedOwner(owner string) bool {
	return owner == identity.NodeOwner || identity.IsExternalOwner(owner)
}

// actingUser returns the owner that a change is stored under, for the name of the request's caller.
// The owner of the data directory is not a user: like the definitions of a start, its bridges run
// as an administrator.
func actingUser(ctx context.Context, by string) string {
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

// localCaller returns by if the request's caller is the local user of that name, and otherwise "".
func localCaller(ctx context.Context, by string) string {
	loads := by == identity.NodeOwner && audit.PrincipalOf(ctx) == audit.Node
	if loads || api.IsLocal(ctx) || auth.FromContext(ctx) != nil {
		return ""
	}
	return by
}

// LocalOwner returns the local user that a stored owner stands for.
func (a *Accounts) LocalOwner(owner string) (auth.User, bool) {
	if isReservedOwner(owner) {
		return auth.User{}, false
	}
	return a.registry.User(strings.TrimPrefix(owner, escapePrefix))
}

// OwnerAdministers reports whether a stored owner has the rights of an administrator.
func (a *Accounts) OwnerAdministers(owner string) bool {
	u, _ := a.LocalOwner(owner)
	return owner == identity.NodeOwner || slices.Contains(u.Tags, api.TagAdministrator)
}
