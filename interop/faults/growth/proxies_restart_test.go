//go:build interop

package growth

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/interop/checker"
	"github.com/understudy-mq/understudy/interop/harness"
	"github.com/understudy-mq/understudy/interop/load"
)

// Each round kills the three nodes in turn, and then stops them in good order.
func TestGrowthCase02ClientsOfAProxyNoticeNoRestartOfAnotherNode(t *testing.T) {
	c, proxies := harness.StartWithProxies(t, harness.Options{Nodes: 3, Args: []string{"--groups", "1"}}, 1)
	rounds, rate := max(*runs, 1), 50
	if *long {
		rounds, rate = cmp.Or(*runs, 5), 1000
	}
	accepts := load.Manner{Verdict: func(uint64) load.Verdict { return load.Accept }} // so nothing is redelivered
	l, err := load.Start(t.Context(), load.Options{
		URLs: []string{proxies[0].URL()}, Rate: rate, Seed: *seed, BothProtocols: true, Heartbeat: 10 * time.Second,
		Queues: []load.Queue{{Name: "single", Producers: 2, Consumers: 1, Manner: accepts}, {Name: "shared", Producers: 2, Consumers: 3, Manner: accepts}},
	})
	must(t, err)
	defer l.Stop()
	awaitDeliveries := func(want int64) {
		t.Helper()
		must(t, harness.Await(harness.Patience, func(context.Context) error {
			if l.History.Delivered() < want {
				return fmt.Errorf("%d of %d messages are delivered", l.History.Delivered(), want)
			}
			return nil
		}))
	}
	for turn := range 6 * rounds {
		awaitDeliveries(l.History.Delivered() + 100)
		n := c.Node(turn%3 + 1)
		if turn%6 < 3 {
			n.Kill9()
		} else {
			_, err := n.Terminate(t.Context())
			must(t, err)
		}
		awaitDeliveries(l.History.Delivered() + 100)
		must(t, errors.Join(n.Start(), c.WaitReady(harness.Patience)))
	}
	l.StopProducers()
	awaitDeliveries(l.History.Confirmed()) // not an empty queue: the proxy may still be fetching bodies from a replica
	l.StopConsumers()
	report := checker.Check(l.History, l.Single)
	if t.Log(report); !report.OK() || report.Redelivered+report.Unknown > 0 || l.Breaks() > 0 {
		t.Errorf("%d connections have ended; %v", l.Breaks(), report.Examples)
	}
}
