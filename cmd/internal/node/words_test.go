package node

import (
	"context"
	"strings"
	"testing"

	amqp10 "github.com/Azure/go-amqp"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/cmd/internal/host/datadir"
	"github.com/understudy-mq/understudy/cmd/internal/site/standby"
	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest"
	"github.com/understudy-mq/understudy/core/entry"
)

// Short aliases for the helpers of package nodetest.
const timeout = nodetest.Timeout

type exchange = nodetest.Exchange

var (
	settings, address, eventually = nodetest.Settings, nodetest.Address, nodetest.Eventually
	ready, stop                   = nodetest.Ready[*Node], nodetest.Stop[*Node]
	ask, request, talk, talkAs    = nodetest.Ask, nodetest.Request, nodetest.Talk, nodetest.TalkAs
	adminCall, newUser, permit    = nodetest.Call, nodetest.NewUser, nodetest.Permit
	vhostPath, vhostOf, urlPath   = nodetest.VhostPath, nodetest.VhostOf, nodetest.URLPath
	dial, dialAs                  = nodetest.Dial, nodetest.DialAs
	simulate                      = nodetest.Simulate
	inVhost                       = nodetest.InVhost
	send, take                    = nodetest.Send, nodetest.Take
	wantClosed, wantReply         = nodetest.WantClosed, nodetest.WantReply
)

// dial10 connects to a vhost as guest, with AMQP 1.0.
func dial10(ctx context.Context, n *Node, vhost string) (*amqp10.Conn, error) {
	conn, err := nodetest.Connect("tcp", address(n, protocolAMQP))
	if err != nil {
		return nil, err
	}
	return amqp10.NewConn(ctx, conn, &amqp10.ConnOptions{HostName: "vhost:" + vhost, SASLType: amqp10.SASLTypePlain("guest", "guest")})
}

// local returns a node's replica of a group.
func local(n *Node, group uint64) *groups.Replica {
	r, _ := n.groups.Local(group)
	return r
}

// tested is the description of the binary that tests give when they open a data directory.
var tested = datadir.Program{Version: "0.2.0", Level: entry.Level}

// wantError checks that an error's text contains all of parts.
func wantError(t *testing.T, err error, parts ...string) {
	t.Helper()
	if err == nil {
		t.Fatalf("no error, want one with %q", parts)
	}
	for _, p := range parts {
		if !strings.Contains(err.Error(), p) {
			t.Errorf("error %q does not say %q", err, p)
		}
	}
}

// wantUnlocked checks that no node holds a data directory.
func wantUnlocked(t *testing.T, path string) {
	t.Helper()
	dir, err := datadir.Open(nil, path, tested)
	if err != nil {
		t.Fatal(err)
	}
	_ = dir.Close()
}

// Aliases for names in package standby, because variables called standby shadow that package in the
// tests.
const (
	standbyReason, parkedMax         = api.StandbyReason, standby.ParkedMax
	handingOver, rewindDir           = standby.HandingOver, standby.RewindDir
	seedFile, seedDir, promotionFile = standby.SeedFile, standby.SeedDir, standby.PromotionFile
)

var (
	readerName, rewind      = standby.ReaderName, standby.Rewind
	errNoRewind, formerName = standby.ErrNoRewind, standby.FormerName
)
