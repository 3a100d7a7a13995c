package management_test

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/config"
	"github.com/understudy-mq/understudy/cmd/internal/host/alarm"
	"github.com/understudy-mq/understudy/cmd/internal/host/certs/certstest"
	"github.com/understudy-mq/understudy/cmd/internal/node"
	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest"
)

// problemsAt returns the id and node of each problem that n reports.
func problemsAt(t *testing.T, n *node.Node) []string {
	t.Helper()
	status, text := ask(t, n, "/api/problems")
	var all []api.Problem
	if err := json.Unmarshal([]byte(text), &all); status != 200 || err != nil {
		t.Fatalf("%d %s", status, text)
	}
	list := []string{}
	for _, p := range all {
		list = append(list, strings.TrimSpace(p.ID+" "+p.Node))
	}
	return slices.Compact(list)
}

func TestTheUserGuestIsAProblemOnceThereAreOthers(t *testing.T) {
	n := start(t, settings(t, 1))
	ready(t, n)
	if all := problemsAt(t, n); len(all) > 0 {
		t.Errorf("at a new node: %q", all)
	}
	adminCall(t, n, "PUT", "/api/users/boss", `{"password":"secret","tags":"administrator"}`, 201)
	if all := problemsAt(t, n); !slices.Equal(all, []string{"guest"}) {
		t.Errorf("with guest and another user: %q", all)
	}
	talkAs(t, n, "boss:secret", []exchange{
		{"PUT", "/api/users/guest", `{"password":"other","tags":"administrator"}`, 204, ""},
		{"GET", "/api/problems", "", 200, "[]"},
	})
}

func TestANodeThatIsShortOfEverythingSaysSo(t *testing.T) {
	c := settings(t, 1)
	files, _ := certstest.New(t).Issue("server") // the certificate expires within a month
	c.AMQPS, c.TLSCert, c.TLSKey, c.DiskFreeMin = "127.0.0.1:0", files.Cert, files.Key, config.Default().DiskFreeMin
	n := startOn(t, c, alarm.Reading{MemoryUsed: 15 << 30, MemoryTotal: 16 << 30, DiskFree: 1 << 20, DiskTotal: 1 << 40})
	ready(t, n)
	eventually(t, "all is seen", func() bool {
		all := problemsAt(t, n)
		slices.Sort(all)
		return slices.Equal(all, []string{"certificate-expires understudy@1", "disk understudy@1", "memory understudy@1"})
	})
}

func TestEveryNodeSaysWhichOneIsSilentAndWhenThereIsNoMajority(t *testing.T) {
	t.Parallel()
	var nodes []*node.Node
	for _, c := range nodetest.Together(t, 3) {
		nodes = append(nodes, start(t, c))
	}
	ready(t, nodes...)
	stop(t, nodes[2])
	for _, n := range nodes[:2] {
		eventually(t, "the others know who is silent", func() bool {
			return slices.Equal(problemsAt(t, n), []string{"node-silent understudy@3"})
		})
	}
	stop(t, nodes[1])
	eventually(t, "no group has a leader", func() bool { return slices.Contains(problemsAt(t, nodes[0]), "no-leader") })
}

func TestTheHistoryHasPublishedMessagesAndTheirRate(t *testing.T) {
	t.Parallel()
	n := start(t, settings(t, 1))
	ready(t, n)
	client := dial(t, n)
	eventually(t, "a sample has the messages and their rate", func() bool {
		send(t, client, "q", "x")
		_, text := ask(t, n, "/api/history")
		var h api.History
		if err := json.Unmarshal([]byte(text), &h); err != nil || h.StepSeconds != 5 {
			t.Fatalf("%v: %s", err, text)
		}
		for _, sample := range h.Nodes["understudy@1"] {
			if sample[1+slices.Index(h.Fields, "messages_ready")] > 0 && sample[1+slices.Index(h.Fields, "publish")] > 0 &&
				sample[1+slices.Index(h.Fields, "mem_used")] > 0 {
				return true
			}
		}
		return false
	})
}
