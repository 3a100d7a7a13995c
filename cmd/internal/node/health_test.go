package node

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/cmd/internal/api"
)

// mayStop asks a node whether it may be stopped.
func mayStop(t *testing.T, n *Node) bool {
	t.Helper()
	status, _ := ask(t, n, "/health/may-stop")
	return status == http.StatusOK
}

func TestGivenThreeNodesOfWhichOneIsDownNeitherOfTheOthersMayStop(t *testing.T) {
	simulate(t, func(t *testing.T) {
		nodes := trio(t)
		for i, n := range nodes {
			// A node may stop only after the others have reported that they are ready.
			eventually(t, fmt.Sprintf("node %d may stop", i+1), func() bool { return mayStop(t, n) })
		}
		stop(t, nodes[2])
		for i, n := range nodes[:2] {
			if mayStop(t, n) {
				t.Errorf("node %d may stop while node 3 is down", i+1)
			}
		}
		client := dial(t, nodes[0])
		for range 100 {
			send(t, client, "q", "x")
		}
		nodes[2] = start(t, nodes[2].cfg)
		ready(t, nodes[2])
		if q, _ := nodes[2].management.Queue("/", "q", api.Ranges{}); q.Messages != 100 {
			t.Errorf("a node that is ready again has %d of 100 messages", q.Messages)
		}
		for i, n := range nodes {
			eventually(t, fmt.Sprintf("node %d may stop again", i+1), func() bool { return mayStop(t, n) })
		}
	})
}

func TestANodeAloneMayStopAndIsReadyOnceItIsRegisteredInEveryGroup(t *testing.T) {
	n := start(t, settings(t, 1))
	ready(t, n)
	if !mayStop(t, n) {
		t.Error("it may not")
	}
	for _, g := range n.groups.All() { // a registered node has applied all earlier entries of the group
		n.groups.SetRegistered(g, false)
		if status, text := ask(t, n, "/health/ready"); status != http.StatusServiceUnavailable ||
			!strings.Contains(text, fmt.Sprintf("catching up with group %d", g)) {
			t.Errorf("without group %d: %d %s", g, status, text)
		}
		n.groups.SetRegistered(g, true)
	}
}
