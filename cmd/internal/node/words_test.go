package node

import (
	"github.com/understudy-mq/understudy/cmd/internal/groups"
	"github.com/understudy-mq/understudy/cmd/internal/nodetest"
)

// The words of nodetest, short.
const timeout = nodetest.Timeout

type exchange = nodetest.Exchange

var (
	settings, address, eventually = nodetest.Settings, nodetest.Address, nodetest.Eventually
	ready, stop                   = nodetest.Ready[*Node], nodetest.Stop[*Node]
	ask, request, talk, talkAs    = nodetest.Ask, nodetest.Request, nodetest.Talk, nodetest.TalkAs
	adminCall, newUser, permit    = nodetest.Call, nodetest.NewUser, nodetest.Permit
	vhostPath, vhostOf, urlPath   = nodetest.VhostPath, nodetest.VhostOf, nodetest.URLPath
	dial, dialAs                  = nodetest.Dial, nodetest.DialAs
	inVhost                       = nodetest.InVhost
	send, take                    = nodetest.Send, nodetest.Take
	wantClosed, wantReply         = nodetest.WantClosed, nodetest.WantReply
)

// local returns a node's replica of a group.
func local(n *Node, group uint64) *groups.Replica {
	r, _ := n.groups.Local(group)
	return r
}
