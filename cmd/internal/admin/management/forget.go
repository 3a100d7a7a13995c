package management

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/understudy-mq/understudy/cmd/internal/api"
)

// Forget makes all nodes stop retaining the log for a reader that is not connected. Errors:
// api.Conflict, api.NotFound, and api.Unavailable if a node could not be told.
func (c *Cluster) Forget(ctx context.Context, name string) error {
	for _, r := range c.o.Link.Facts().Readers {
		if r.Name == name && r.Connected() {
			return api.Conflict{Err: fmt.Errorf("%s is connected: stop it first", name)}
		}
	}
	answers := askAll(ctx, c, forgetMethod, forgetRequest{Name: name})
	for _, id := range c.groups.Members() {
		if _, answered := answers[id]; !answered {
			return api.Unavailable{Err: fmt.Errorf("%s is unreachable or runs an older release, and may still retain the log for %s: "+
				"repeat this once it is back or upgraded", api.NodeName(id), name)}
		}
	}
	if !slices.Contains(slices.Collect(maps.Values(answers)), true) {
		return api.NotFound{Err: fmt.Errorf("no log is retained for %q: understudy link status lists the names", name)}
	}
	return nil
}
