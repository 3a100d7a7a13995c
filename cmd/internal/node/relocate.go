package node

import (
	"context"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/cluster/relocate"
)

// A new client of a vhost that is paused for its move or a node's stop waits up to moveWait, which is below the
// connection timeouts of client libraries.
const (
	moveWait = 5 * time.Second
	movePoll = 20 * time.Millisecond
)

// newRelocator creates the service that moves vhosts.
func newRelocator(n *Node) *relocate.Service {
	return relocate.New(relocate.Options{
		Groups: n.groups, Drain: n.drain, Logger: n.log, ClusterID: n.ClusterID,
		MayLoseEntries:  func(group uint64) bool { return n.mover.MayLoseEntries(group) },
		StandbyPosition: n.gate.Position,
		Readers:         n.site.Readers,
		Disk:            n.space,
		Blocked:         n.alarms.BlockedIn,
	})
}

// awaitMove implements session.Options.AwaitVhost.
func (n *Node) awaitMove(ctx context.Context, name string) {
	holdClient(ctx, func() bool {
		v, _ := n.accounts.Vhost(name)
		return !v.Relocation.Halted || n.drain.Admit(name)
	})
}

// admitDirect implements session.Options.AdmitDirect. The client waits, because a stopped node may return at once.
func (n *Node) admitDirect(ctx context.Context, group uint64) error {
	holdClient(ctx, func() bool { return n.drain.GroupRefusal(group) == nil })
	return n.drain.GroupRefusal(group)
}

// holdClient waits until a new client may enter, for at most moveWait.
func holdClient(ctx context.Context, mayEnter func() bool) {
	for waited := time.Duration(0); waited < moveWait && ctx.Err() == nil && !mayEnter(); waited += movePoll {
		time.Sleep(movePoll)
	}
}

// checkVhostData implements session.Options.CheckVhost.
func (n *Node) checkVhostData(ctx context.Context, name string, group uint64) error {
	v, _ := n.accounts.Vhost(name)
	if err := n.drain.Refusal(name); err != nil && v.Relocation.Halted {
		return err
	}
	return n.relocator.CheckData(ctx, v, group)
}
