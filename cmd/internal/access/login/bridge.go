package login

import (
	"fmt"
	"slices"

	"github.com/understudy-mq/understudy/cmd/internal/access/identity"
	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/session/auth"
)

// Bridge is the address of a shovel or federation link that connects within the process. It logs in
// as its owner without a password, or as another user with the password of its URI.
type Bridge struct{ Owner, Vhost, Title string }

// Network implements net.Addr.
func (Bridge) Network() string { return "process" }

func (b Bridge) String() string { return b.Title }

// Owner returns the identity with whose permissions a bridge runs. Bridges from the definitions
// that a node was started with run as an administrator.
func (s *Service) Owner(b Bridge) (*auth.Identity, error) {
	accounts := s.o.Accounts
	if b.Owner == identity.NodeOwner {
		for _, u := range accounts.Users() {
			if slices.Contains(u.Tags, api.TagAdministrator) && accounts.Registry().MayEnter(u.Name, b.Vhost) {
				return &auth.Identity{User: u.Name, Tags: u.Tags}, nil
			}
		}
		return nil, fmt.Errorf("the bridge runs as an administrator, but none has permissions in vhost '%s': grant them", b.Vhost)
	}
	if identity.IsExternalOwner(b.Owner) {
		return nil, identity.ErrExternalOwner
	}
	u, known := accounts.LocalOwner(b.Owner)
	if !known {
		return nil, fmt.Errorf("the bridge's owner, user '%s', no longer exists: define the bridge again", b.Owner)
	}
	return &auth.Identity{User: u.Name, Tags: u.Tags}, nil
}
