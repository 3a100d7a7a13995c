package management

import (
	"context"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/session/auth"
)

// actingUser returns the user that a change is stored under. The owner of the data directory is not
// a user: like the definitions of a start, its bridges run as an administrator. An external
// user is never stored under a name that a local user may have.
func actingUser(ctx context.Context, by string) string {
	if by == api.LocalCaller && api.IsLocal(ctx) {
		return LoadedBy
	}
	if who := auth.FromContext(ctx); who != nil && who.User == by {
		return externalPrefix + by
	}
	return by
}
