package upgrade

import (
	"context"
	"fmt"

	"github.com/understudy-mq/understudy/interop/internal/harness"
)

// hasLevel7 reports whether the release has feature level 7: exact sessions with leases, and the cluster's
// replication mode.
func (r Release) hasLevel7() bool { return r.hasLevel6() && r.Version != "0.6.0" }

// addReplicationMode sets a mode that lets the cluster serve without its standby, as it must after a restore.
func addReplicationMode(n *harness.Node) error {
	const mode = `{"value":{"link-confirm":"bounded","link-max-lag":"600s","link-on-loss":"degrade(1s)"}}`
	return sendAll(n, request{"PUT", "global-parameters/replication-mode", mode})
}

func tellReplicationMode(ctx context.Context, n *harness.Node, tell func(string, ...any)) error {
	var modes []struct{ Vhost, Mode string }
	if err := n.Get(ctx, "/api/link/modes", &modes); err != nil {
		return err
	}
	for _, m := range modes {
		tell("vhost %s: replication is %s", m.Vhost, m.Mode)
	}
	return nil
}

// servesAtTheFloor returns an error unless a node that is ready has feature level 7 or a later one.
func servesAtTheFloor(ctx context.Context, n *harness.Node) error {
	var u struct{ Level int }
	if err := n.Get(ctx, "/api/upgrade", &u); err != nil || u.Level >= 7 {
		return err
	}
	return fmt.Errorf("node %d serves at feature level %d", n.ID, u.Level)
}
