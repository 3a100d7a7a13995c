package node

import (
	"context"
	"net"

	"github.com/understudy-mq/understudy/cmd/internal/cluster/discovery"
	"github.com/understudy-mq/understudy/cmd/internal/site/rejoin"
	"github.com/understudy-mq/understudy/cmd/internal/site/standby"
	"github.com/understudy-mq/understudy/internal/platform"
)

// mayHaveGrown reports whether the data directory may be a copy from before other nodes joined. A node on
// loopback, as with the default settings, expects no others and starts without a wait.
func (n *Node) mayHaveGrown() bool {
	host, _, _ := net.SplitHostPort(n.cfg.Peer) // the settings were validated
	return !platform.IsLoopback(host) || len(rejoin.PlannedPeers(n.dir)) > 0
}

// awaitsCallers reports whether a single node listens for later members before it elects itself. With a witness,
// that wait would turn each restart into a failover, and the standby notices an older copy instead.
func (n *Node) awaitsCallers() bool {
	return !n.seededNow && n.mayHaveGrown() && (n.cfg.Witness == "" || len(rejoin.PlannedPeers(n.dir)) > 0)
}

// lookForStandby makes a node with an unfinished initial snapshot join its standby cluster, if that is
// running already. A second snapshot would begin another history under the same cluster id.
func (n *Node) lookForStandby(ctx context.Context) error {
	cluster, err := standby.UnfinishedSeed(n.dir)
	if err != nil || cluster == "" || !n.mayHaveGrown() {
		return err
	}
	if !n.dir.Identity().Joined { // otherwise a crash has interrupted the steps below
		port, err := peerPort(n)
		if err != nil {
			return err
		}
		place, err := discovery.AwaitCall(ctx, port, cluster, rejoin.PlannedPeers(n.dir))
		if err != nil || place.ID == 0 {
			return explainPeerPort(err)
		}
		if err := n.dir.Join(n.cfg.NodeID, cluster, place.Groups); err != nil {
			return err
		}
	}
	n.log.Warn("the data directory is a copy from before the standby cluster formed: this node joins that cluster")
	return standby.DiscardSeed(n.dir)
}
