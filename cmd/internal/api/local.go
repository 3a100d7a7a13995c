package api

import "context"

// LocalCaller is the name under which the audit log shows the owner of a node's data directory.
// It grants nothing, and a user may have it too: authority and principal come from the context.
const LocalCaller = "(local)"

type localKey struct{}

// AsLocal marks a request as one of the data directory's owner, who is not a user of the cluster
// and may do everything in every vhost.
func AsLocal(ctx context.Context) context.Context { return context.WithValue(ctx, localKey{}, true) }

// IsLocal reports whether AsLocal has marked the request.
func IsLocal(ctx context.Context) bool { return ctx.Value(localKey{}) != nil }
