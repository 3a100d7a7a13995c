package harness_test

import (
	"context"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/internal/testing/checker"
	"github.com/understudy-mq/understudy/internal/testing/load"
	"github.com/understudy-mq/understudy/interop/internal/harness"
)

func TestMain(m *testing.M) { os.Exit(harness.Main(m)) }

func TestALoadSurvivesAKilledNodeAndItsHistoryPasses(t *testing.T) {
	node := harness.Start(t, harness.Options{}).Node(1)
	ctx, cancel := context.WithTimeout(t.Context(), 5*harness.Timeout)
	defer cancel()
	l, err := load.Start(ctx, load.Options{
		URLs:          []string{node.URL()},
		Rate:          500,
		Seed:          1,
		BothProtocols: true,
		Queues:        []load.Queue{{Name: "one", Producers: 2, Consumers: 1}, {Name: "two", Producers: 1, Consumers: 2}},
	})
	if err != nil {
		t.Fatal(err)
	}
	defer l.Stop()
	confirmed(t, l, 300)
	node.Kill9()
	if err := node.Start(); err != nil {
		t.Fatal(err)
	}
	confirmed(t, l, 300)
	if l.Breaks() == 0 {
		t.Error("no connection is said to have broken")
	}
	l.StopProducers()
	if err := l.WaitEmpty(ctx); err != nil {
		t.Fatal(err)
	}
	l.StopConsumers()
	if err := l.Drain(ctx); err != nil {
		t.Fatal(err)
	}
	report := checker.Check(l.History, l.Single)
	t.Log(report)
	if !report.OK() || report.Confirmed < 600 {
		t.Error(strings.Join(report.Examples, "\n"))
	}
	if err := l.Delete(ctx); err != nil {
		t.Error(err)
	}
}

func confirmed(t *testing.T, l *load.Load, n int64) {
	t.Helper()
	was := l.History.Confirmed()
	if err := harness.Await(harness.Timeout, func(context.Context) error {
		if now := l.History.Confirmed() - was; now < n {
			return fmt.Errorf("%d of %d confirmed", now, n)
		}
		return nil
	}); err != nil {
		t.Fatal(err)
	}
}

func TestAMixedLoadSurvivesAKilledNodeAndItsHistoryPasses(t *testing.T) {
	node := harness.Start(t, harness.Options{}).Node(1)
	ctx, cancel := context.WithTimeout(t.Context(), 5*harness.Timeout)
	defer cancel()
	queues, rules := load.Mixture("test")
	l, err := load.Start(ctx, load.Options{
		URLs:          []string{node.URL()},
		Rate:          60,
		Prefetch:      10,
		Seed:          2,
		BothProtocols: true,
		Queues:        queues,
		Rules:         rules,
	})
	if err != nil {
		t.Fatal(err)
	}
	defer l.Stop()
	confirmed(t, l, 600)
	node.Kill9()
	if err := node.Start(); err != nil {
		t.Fatal(err)
	}
	confirmed(t, l, 600)
	l.StopProducers()
	l.StopConsumers()
	if err := l.Drain(ctx); err != nil {
		t.Fatal(err)
	}
	report := l.Mixed()
	t.Log(report)
	if !report.OK() {
		t.Error(strings.Join(report.Examples, "\n"))
	}
	for what, n := range map[string]int{
		"expired":        report.Deaths["expired"],
		"maxlen":         report.Deaths["maxlen"],
		"rejected":       report.Deaths["rejected"],
		"delivery_limit": report.Deaths["delivery_limit"],
		"dropped":        report.Dropped,
		"refused":        report.Refused,
		"transactions":   report.Batches,
	} {
		if n < 10 {
			t.Errorf("%s: %d, too few to show anything", what, n)
		}
	}
	if err := l.Delete(ctx); err != nil {
		t.Error(err)
	}
}
