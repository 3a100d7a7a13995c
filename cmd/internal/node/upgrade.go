package node

import (
	"context"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/admin"
	"github.com/understudy-mq/understudy/cmd/internal/api"
)

var _ admin.Upgrades = (*Node)(nil)

// Upgrade returns the progress of an upgrade: the nodes' versions and feature levels.
func (n *Node) Upgrade(ctx context.Context) api.Upgrade {
	var versions []string
	for _, member := range n.management.Nodes(ctx) { // in the members' order
		versions = append(versions, member.Version())
	}
	return n.levels.Upgrade(versions)
}

// FinishUpgrade implements admin.Upgrades.
func (n *Node) FinishUpgrade(ctx context.Context) error { return n.levels.FinishUpgrade(ctx) }

// PostponeUpgrade implements admin.Upgrades.
func (n *Node) PostponeUpgrade(ctx context.Context, length time.Duration) error {
	return n.levels.Postpone(ctx, length)
}
