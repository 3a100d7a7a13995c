package node

import (
	"context"

	"github.com/understudy-mq/understudy/cmd/internal/cluster/fragments"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/session"
)

// newFragments creates the service for fragmented vhosts. The broker and the accounts do not exist
// yet.
func newFragments(n *Node) *fragments.Service {
	return fragments.New(fragments.Options{
		Groups: n.groups, Logger: n.log, Home: n.vhostHome, AwaitStandby: n.holding.awaitStandby,
		Vhosts: func() []core.RegisteredVhost { return n.accounts.FragmentedVhosts() },
		Request: func(ctx context.Context, v session.Fragmented, user string, commands []entry.Addressed) ([]session.Event, error) {
			return n.broker.RequestTopology(ctx, v, user, commands)
		},
	})
}
