package identity

import (
	"errors"
	"strings"
)

// The stored owner of a shovel or federation link is a local user's name, or has one of these
// forms.
const (
	// NodeOwner owns the bridges that come from --load-definitions or from the admin socket. They
	// run with an administrator's rights.
	NodeOwner = "--load-definitions"
	// ExternalOwnerPrefix precedes the principal of an OAuth 2 or LDAP user. Such an owner gives a
	// bridge no rights, because the bridge would outlive the token or directory entry that has them.
	ExternalOwnerPrefix = "--external "
)

// IsExternalOwner reports whether an external user owns a bridge.
func IsExternalOwner(owner string) bool { return strings.HasPrefix(owner, ExternalOwnerPrefix) }

// ErrExternalOwner refuses a bridge that would need the rights of an external user.
var ErrExternalOwner = errors.New("a bridge outlives a login, so it cannot use the rights of an OAuth 2 or LDAP user, " +
	"or of a user of an HTTP authentication service: " +
	"give each URI of a shovel a user and password, or define the bridge as a local user")
