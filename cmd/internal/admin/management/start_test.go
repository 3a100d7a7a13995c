package management_test

import (
	"slices"
	"testing"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/config"
	"github.com/understudy-mq/understudy/cmd/internal/host/alarm"
	"github.com/understudy-mq/understudy/cmd/internal/node"
	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest"
	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest/launch"
)

// Short aliases for the helpers of package nodetest.
const timeout = nodetest.Timeout

type exchange = nodetest.Exchange

var (
	settings, address, eventually = nodetest.Settings, nodetest.Address, nodetest.Eventually
	start, stop                   = launch.Node, nodetest.Stop[*node.Node]
	ask, request, talk, talkAs    = nodetest.Ask, nodetest.Request, nodetest.Talk, nodetest.TalkAs
	adminCall, newUser, permit    = nodetest.Call, nodetest.NewUser, nodetest.Permit
	vhostPath, vhostOf, urlPath   = nodetest.VhostPath, nodetest.VhostOf, nodetest.URLPath
	dial, dialAs, channelAs       = nodetest.Dial, nodetest.DialAs, nodetest.ChannelAs
	dialVhost, inVhost            = nodetest.DialVhost, nodetest.InVhost
	send, take                    = nodetest.Send, nodetest.Take
	wantClosed, wantReply         = nodetest.WantClosed, nodetest.WantReply
)

// ready waits until the nodes serve clients, and each gets answers from the others of its cluster.
// A node is ready with a quorum, which may be before it has connected to every peer.
func ready(t *testing.T, nodes ...*node.Node) {
	t.Helper()
	nodetest.Ready(t, nodes...)
	for _, n := range nodes {
		for _, peer := range nodes {
			if peer == n || peer.ClusterID() != n.ClusterID() {
				continue
			}
			answers := func(x api.Node) bool { return x.Name == peer.Name() && x.Running }
			eventually(t, n.Name()+" lists "+peer.Name(), func() bool {
				return slices.ContainsFunc(n.Management().Nodes(t.Context()), answers)
			})
		}
	}
}

// startOn starts a node whose memory and disk gauges return the given reading.
func startOn(t *testing.T, c config.Config, machine alarm.Reading) *node.Node {
	t.Helper()
	o := launch.Options(t, c)
	o.Gauges = func() alarm.Reading { return machine }
	return nodetest.Start(t, node.Start, o)
}
