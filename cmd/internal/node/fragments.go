package node

import (
	"context"

	"github.com/understudy-mq/understudy/cmd/internal/fragments"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/session"
)

// newFragments creates the service for fragmented vhosts. The broker does not exist yet.
func (n *Node) newFragments() *fragments.Service {
	return fragments.New(fragments.Options{
		Groups: n.groups, Logger: n.log, AwaitStandby: n.holding.awaitStandby,
		Request: func(ctx context.Context, v session.Fragmented, user string, commands []entry.Addressed) ([]session.Event, error) {
			return n.broker.RequestTopology(ctx, v, user, commands)
		},
	})
}

// reconcileFragments completes interrupted changes of topology, until ctx is done.
func (n *Node) reconcileFragments(ctx context.Context) {
	n.fragments.Run(ctx, func() (list []session.Fragmented) {
		for _, v := range n.accounts.FragmentedVhosts() {
			list = append(list, fragments.Of(v))
		}
		return list
	})
}

// readableHome is vhostHome for reads of the topology: of a fragmented vhost it returns a fragment
// that is available.
func (n *Node) readableHome(name string) (session.Home, bool) {
	home, ok := n.vhostHome(name)
	if home.Fragments != "" {
		home.Group = n.fragments.Readable(home)
	}
	return home, ok
}
