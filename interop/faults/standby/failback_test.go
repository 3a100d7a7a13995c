package standby

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/interop/internal/harness"
)

// rejoinWhole has the former primary of a cluster rejoin, and checks that it replicates.
func rejoinWhole(t *testing.T, primary, former *harness.Cluster, messages int) {
	t.Helper()
	out := understudy(t, "standby", "rejoin", "--admin-url", "http://"+primary.Node(2).Admin)
	if !strings.Contains(string(out), "is now standby") {
		t.Fatalf("rejoin printed %s", out)
	}
	err := harness.Await(harness.Timeout, func(ctx context.Context) error {
		for _, n := range former.Members() {
			l, err := n.LinkStatus(ctx)
			q, queueErr := n.Queue(ctx, "work")
			if err != nil || queueErr != nil || l.Role != "standby" || int(q.Messages) != messages {
				return fmt.Errorf("node %d is a %s with %d of %d messages: %v, %v", n.ID, l.Role, q.Messages, messages, err, queueErr)
			}
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}

// The former primary's settings never change, and its processes are not restarted for the rejoin.
func TestAFailbackIsOneCommandAndKeepsTheUnreplicatedMessages(t *testing.T) {
	t.Parallel()
	p := harness.StartPair(t, harness.PairOptions{Nodes: 3, Seeded: true, Args: []string{"--groups", "1"}})
	a, b := p.Source, p.Standby
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	put(t, a.Node(1), "a", "b")
	must(p.WaitCaughtUp(harness.Timeout))
	p.CutLinks()
	tail := []string{"c", "d", "e"}
	put(t, a.Node(1), tail...)
	_, err := b.Node(1).Promote(t.Context(), "promote")
	must(err)
	put(t, b.Node(1), "f")
	p.HealLinks()

	pid := a.Node(1).Pid()
	rejoinWhole(t, b, a, 3)
	if a.Node(1).Pid() != pid {
		t.Error("the process was restarted")
	}
	for _, n := range a.Members() {
		files, _ := filepath.Glob(filepath.Join(n.Data, "lost-tail-*.jsonl"))
		formers, _ := filepath.Glob(filepath.Join(n.Data, "former", "*"))
		if len(files) != 1 || len(formers) != 1 {
			t.Fatalf("node %d has %v and %v", n.ID, files, formers)
		}
		exported, err := os.ReadFile(files[0])
		must(err)
		listed := understudy(t, "standby", "lost-tail", "--data", formers[0], "--admin-url", "http://"+b.Node(1).Admin)
		if !slices.Equal(lostIDs(t, exported), tail) || !slices.Equal(lostIDs(t, listed), tail) {
			t.Errorf("node %d has exported %v, and lost-tail lists %v", n.ID, lostIDs(t, exported), lostIDs(t, listed))
		}
	}
	if !slices.ContainsFunc(a.Members(), func(n *harness.Node) bool {
		return strings.Contains(n.LogTail(1<<20), "rewound to the promotion")
	}) {
		t.Error("no node was rewound")
	}

	a.KillAll()
	for _, n := range a.Members() {
		must(n.Start())
	}
	must(a.WaitReady(harness.Timeout))
	must(harness.Await(harness.Timeout, func(ctx context.Context) error {
		_, err := a.Node(3).Promote(ctx, "switchover")
		return err
	}))
	put(t, a.Node(1), "g")
	rejoinWhole(t, a, b, 4)
}
