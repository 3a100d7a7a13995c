package management_test

import (
	"context"
	"log/slog"
	"slices"
	"testing"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/config"
	"github.com/understudy-mq/understudy/cmd/internal/host/alarm"
	"github.com/understudy-mq/understudy/cmd/internal/node"
	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest"
)

// Short aliases for the helpers of package nodetest.
const timeout = nodetest.Timeout

type exchange = nodetest.Exchange

var (
	settings, address, eventually = nodetest.Settings, nodetest.Address, nodetest.Eventually
	stop                          = nodetest.Stop[*running]
	ask, request, talk, talkAs    = nodetest.Ask, nodetest.Request, nodetest.Talk, nodetest.TalkAs
	adminCall, newUser, permit    = nodetest.Call, nodetest.NewUser, nodetest.Permit
	vhostPath, vhostOf, urlPath   = nodetest.VhostPath, nodetest.VhostOf, nodetest.URLPath
	dial, dialAs, channelAs       = nodetest.Dial, nodetest.DialAs, nodetest.ChannelAs
	dialVhost, inVhost            = nodetest.DialVhost, nodetest.InVhost
	send, take                    = nodetest.Send, nodetest.Take
	wantClosed, wantReply         = nodetest.WantClosed, nodetest.WantReply
)

// running is a node that knows whether it was stopped.
type running struct {
	*node.Node
	stopped bool
}

// Stop implements nodetest.Node.
func (r *running) Stop(ctx context.Context) error {
	r.stopped = true
	return r.Node.Stop(ctx)
}

// ready waits until the nodes serve clients, and each gets answers from the others of its cluster.
// A node is ready with a quorum, which may be before it has connected to every peer.
func ready(t *testing.T, nodes ...*running) {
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

// start starts a node that is stopped when the test ends, if it was not before.
func start(t *testing.T, c config.Config) *running {
	t.Helper()
	return startOn(t, c, alarm.Reading{MemoryTotal: 16 << 30, DiskFree: 500 << 30, DiskTotal: 1 << 40})
}

// startOn starts a node whose memory and disk gauges return the given reading.
func startOn(t *testing.T, c config.Config, machine alarm.Reading) *running {
	t.Helper()
	n, err := node.Start(context.Background(), node.Options{
		Config: c, Version: "test", Logger: slog.New(slog.DiscardHandler), FS: nodetest.Host().FS,
		Fatal:  func(err error) { t.Errorf("node %d: fatal: %v", c.NodeID, err) },
		Gauges: func() alarm.Reading { return machine },
	})
	if err != nil {
		t.Fatal(err)
	}
	r := &running{Node: n}
	t.Cleanup(func() {
		if !r.stopped {
			stop(t, r)
		}
	})
	return r
}
