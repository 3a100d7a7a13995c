package audit

import (
	"cmp"
	"context"
	"sync/atomic"
)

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

// Caller is the party that has made a request. Nodes exchange it.
type Caller struct {
	Principal string `json:"principal"`
	Peer      string `json:"peer,omitempty"` // its address

	recorded *atomic.Bool // see Watch; may be nil
}

type callerKey struct{}

// NewContext returns a context for the requests of a caller.
func NewContext(ctx context.Context, c Caller) context.Context {
	return context.WithValue(ctx, callerKey{}, c)
}

// CallerOf returns the caller of a request. Work that no request has caused is the Node's.
func CallerOf(ctx context.Context) Caller {
	if c, ok := ctx.Value(callerKey{}).(Caller); ok {
		return c
	}
	return Caller{Principal: Node}
}

// Watch returns a context for one request, in which NeedsRecord works.
func Watch(ctx context.Context, c Caller) context.Context {
	c.recorded = new(atomic.Bool)
	return NewContext(ctx, c)
}

// NeedsRecord reports whether no change was attributed to a request so far, and Unchanged was not called.
func NeedsRecord(ctx context.Context) bool {
	recorded := CallerOf(ctx).recorded
	return recorded == nil || !recorded.Load()
}

// Unchanged notes that a watched request needs no record, because it changes nothing.
func Unchanged(ctx context.Context) { CallerOf(ctx).settle() }

func (c Caller) settle() {
	if c.recorded != nil {
		c.recorded.Store(true)
	}
}

// PrincipalOf returns the principal of a request's caller.
func PrincipalOf(ctx context.Context) string { return CallerOf(ctx).Principal }

// Did returns an event as one that the caller has caused.
func (c Caller) Did(e Event) Event {
	e.Principal = c.Principal
	e.Peer = cmp.Or(e.Peer, c.Peer)
	if e.IsChange() {
		c.settle()
	}
	return e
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
