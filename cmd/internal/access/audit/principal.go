package audit

import "context"

// SystemPrefix starts the principals that are not users. No login backend has that name.
const SystemPrefix = "system:"

// The principals that are not users. auth.Principal returns those of users.
const (
	Node      = SystemPrefix + "node"      // the node itself, also when it loads definitions
	Socket    = SystemPrefix + "socket"    // a caller of admin.sock without credentials
	Loopback  = SystemPrefix + "loopback"  // a local caller of a standby that has no users yet
	Anonymous = SystemPrefix + "anonymous" // a caller that has not logged in
	// Unknown marks a line that names a user without a principal, which is a bug of its writer.
	Unknown = SystemPrefix + "unknown"
)

type principalKey struct{}

// NewContext returns a context for the requests of a principal.
func NewContext(ctx context.Context, principal string) context.Context {
	return context.WithValue(ctx, principalKey{}, principal)
}

// PrincipalOf returns the principal of a request. Work that no request has caused is the Node's.
func PrincipalOf(ctx context.Context) string {
	if principal, ok := ctx.Value(principalKey{}).(string); ok {
		return principal
	}
	return Node
}

// principal returns the principal of a line. It is never derived from a name, because users of
// different backends may share one.
func (e *Event) principal() string {
	switch {
	case e.Principal != "":
		return e.Principal
	case e.By != "" || e.User != "":
		return Unknown
	case e.Peer != "":
		return Anonymous
	}
	return Node
}
