package management_test

import (
	"encoding/json"
	"reflect"
	"slices"
	"testing"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/node"
	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest"
)

func historyAt(t *testing.T, n *node.Node) (h api.History) {
	t.Helper()
	_, text := ask(t, n, "/api/history")
	if err := json.Unmarshal([]byte(text), &h); err != nil {
		t.Fatalf("%v: %s", err, text)
	}
	return h
}

func TestTheClusterHistoryOutlivesTheNodeThatHadTheClients(t *testing.T) {
	t.Parallel()
	configs := nodetest.Together(t, 3)
	var nodes []*node.Node
	for _, c := range configs {
		nodes = append(nodes, start(t, c))
	}
	ready(t, nodes...)
	client := dial(t, nodes[2])
	busy := func(row []float64) bool {
		return row[1+slices.Index(api.HistoryTotalFields, "messages_ready")] > 0 &&
			row[1+slices.Index(api.HistoryTotalFields, "publish")] > 0
	}
	var sample []float64
	eventually(t, "node 1 has a sample of the publishes at node 3", func() bool {
		send(t, client, "q", "x")
		h := historyAt(t, nodes[0])
		for _, row := range h.Nodes["understudy@1"] {
			if len(row) != 1+len(h.Fields) {
				t.Fatalf("a sample %v for the fields %v", row, h.Fields)
			}
		}
		if i := slices.IndexFunc(h.Totals, busy); i >= 0 {
			sample = h.Totals[i]
		}
		return sample != nil
	})
	stop(t, nodes[2])
	if h := historyAt(t, nodes[0]); !slices.ContainsFunc(h.Totals, func(row []float64) bool { return reflect.DeepEqual(row, sample) }) {
		t.Errorf("the sample %v is gone with node 3: %v", sample, h.Totals)
	}
	restarted := start(t, configs[2])
	ready(t, restarted)
	eventually(t, "the restarted node has imported the sample", func() bool {
		return slices.ContainsFunc(historyAt(t, restarted).Totals, func(row []float64) bool { return row[0] == sample[0] })
	})
}
