package management

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/access/accounts"
	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/relocate"
	"github.com/understudy-mq/understudy/cmd/internal/monitor/health"
	"github.com/understudy-mq/understudy/core"
)

// heldTimeout limits the question whether the groups of a moved vhost have it.
const heldTimeout = time.Second

// movedVhosts returns the vhosts that are moving, or whose data is missing.
func movedVhosts(a *accounts.Service) (list []health.MovedVhost) {
	for _, v := range a.RelocatedVhosts() {
		missing := relocate.MissingGroups(v)
		if v.Relocation.Moving || missing != nil {
			partly := len(missing) < len(v.Groups())
			list = append(list, health.MovedVhost{Name: v.Name, Move: relocate.Describe(v), Missing: missing, Partly: partly})
		}
	}
	return list
}

// vhostMovesHere counts the vhosts that are moving to or from a group with a replica on this node.
func (c *Cluster) vhostMovesHere() (moves int) {
	local := func(group uint64) bool {
		_, ok := c.groups.Local(group)
		return ok
	}
	for _, v := range movedVhosts(c.accounts) {
		if v.Move.Running() && (local(v.Move.From) || slices.ContainsFunc(v.Move.To, local)) {
			moves++
		}
	}
	return moves
}

// mayUpdateInGroups reports whether the command that creates or updates a vhost may be sent to its
// groups. That command would create a moved vhost anew in a group that lacks it, and so hide the
// loss. The error says that the data is known to be missing.
func (c *Cluster) mayUpdateInGroups(ctx context.Context, v core.RegisteredVhost) (bool, error) {
	if v.Relocation.Record == "" {
		return true, nil
	}
	if relocate.MissingGroups(v) != nil {
		return false, api.Conflict{Err: fmt.Errorf("vhost '%s' exists, but its data is missing: run understudy problems", v.Name)}
	}
	ctx, cancel := context.WithTimeout(ctx, heldTimeout)
	defer cancel()
	answers, _ := vhostByID.AskEach(ctx, c.groups, v.Groups(), v.ID)
	return !slices.ContainsFunc(v.Groups(), func(group uint64) bool { return !answers[group].OK }), nil
}
