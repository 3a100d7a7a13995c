package accounts

import (
	"context"
	"slices"
	"strings"

	"github.com/understudy-mq/understudy/cmd/internal/access/audit"
	"github.com/understudy-mq/understudy/cmd/internal/access/identity"
	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/core/entry"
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
	// which no user name has.
	escapePrefix = "--local\t"
	// standInSuffix follows the name of a deleted user in that of its stand-in: a hidden user without a
	// password, which keeps the tags and permissions for the bridges of the deleted one. They thus continue,
	// and gain no rights.
	standInSuffix = "\t(deleted)"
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

// OwnerName returns the name of the local user that the stored owner of a bridge stands for, or "".
func OwnerName(owner string) string {
	if isReservedOwner(owner) {
		return ""
	}
	return strings.TrimPrefix(owner, escapePrefix)
}

// LocalOwner returns the local user with whose rights the bridges of a stored owner run.
func (s *Service) LocalOwner(owner string) (auth.User, bool) {
	if u, ok := s.registry.User(OwnerName(owner)); ok {
		return u, true
	}
	return s.registry.User(OwnerName(owner) + standInSuffix)
}

// IsStandIn reports whether a name is that of a hidden user, which keeps the rights of a deleted one for its bridges.
func IsStandIn(user string) bool { return strings.HasSuffix(user, standInSuffix) }

// replaceStandIn deletes the stand-in of a user, and creates a new one if the user owns bridges.
func (s *Service) replaceStandIn(ctx context.Context, name string) error {
	u, exists := s.registry.User(name)
	if !exists { // a repeated deletion must leave the stand-in
		return nil
	}
	err := s.deleteStandIn(ctx, name)
	if s.o.OwnsBridges == nil || !s.o.OwnsBridges(ctx, name) {
		return err
	}
	standIn := name + standInSuffix
	propose := func(command func(request uint64) entry.Command) {
		if err == nil {
			_, err = s.Propose(ctx, command)
		}
	}
	propose(func(request uint64) entry.Command {
		return &entry.UserPut{Request: request, Name: standIn, Tags: strings.Join(u.Tags, ",")}
	})
	for _, p := range s.TopicPermissions(name, "") {
		propose(func(request uint64) entry.Command {
			return &entry.TopicPermissionSet{
				Request: request, User: standIn, Vhost: p.Vhost, Exchange: p.Exchange, Write: p.Write, Read: p.Read,
			}
		})
	}
	for _, p := range s.Permissions(name, "") {
		propose(func(request uint64) entry.Command {
			return &entry.PermissionSet{
				Request: request, User: standIn, Vhost: p.Vhost, Configure: p.Configure, Write: p.Write, Read: p.Read,
			}
		})
	}
	return err
}

// deleteStandIn deletes the stand-in of a user, if there is one.
func (s *Service) deleteStandIn(ctx context.Context, name string) (err error) {
	if _, ok := s.registry.User(name + standInSuffix); ok {
		_, err = s.Propose(ctx, func(request uint64) entry.Command {
			return &entry.UserDelete{Request: request, Name: name + standInSuffix}
		})
	}
	return err
}

// OwnerAdministers reports whether the stored owner of a bridge has the rights of an administrator.
func (s *Service) OwnerAdministers(owner string) bool {
	u, _ := s.LocalOwner(owner)
	return owner == identity.NodeOwner || slices.Contains(u.Tags, api.TagAdministrator)
}
