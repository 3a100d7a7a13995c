package management

import (
	"context"

	"github.com/understudy-mq/understudy/cmd/internal/api"
)

// actingUser returns the user that a change is stored under. The owner of the data directory is not
// a user: like the definitions of a start, its bridges run as an administrator.
func actingUser(ctx context.Context, by string) string {
	if by == api.LocalCaller && api.IsLocal(ctx) {
		return LoadedBy
	}
	return by
}
