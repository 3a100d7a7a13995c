package transport

import (
	"fmt"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/internal/replay"
	"github.com/understudy-mq/understudy/internal/simnet"
)

func TestANodeThatStartsIsReachableWithoutAPause(t *testing.T) {
	for quarter := range time.Duration(4) {
		replay.Test(t, func(t *testing.T) {
			network := simnet.New(time.Millisecond)
			start := func(id, peer uint64) *end {
				e := newEnd(id)
				e.opts.Listen = ":7400"
				e.opts.Network = network.Host(fmt.Sprint("n", id))
				e.start(t)
				e.SetPeer(peer, fmt.Sprint("n", peer, ":7400"))
				return e
			}
			first := start(1, 2)
			time.Sleep(5*backoffMax + quarter*backoffMax/4)
			start(2, 1)
			time.Sleep(backoffMin)
			if !first.Send(2, Frame{Kind: Raft}) || !first.Send(2, Frame{Kind: Raft, Urgent: true}) {
				t.Errorf("the node is not connected %v after its start", backoffMin)
			}
		})
	}
}
