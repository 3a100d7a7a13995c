package witness

import (
	"context"
	"errors"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/understudy-mq/understudy/internal/testing/checker"
	"github.com/understudy-mq/understudy/internal/testing/load"
	"github.com/understudy-mq/understudy/interop/internal/harness"
)

// traffic is a load whose clients try the nodes of both sites.
type traffic struct {
	*load.Load
	rig *rig
}

// startTraffic returns once the clients are served, and the pair is protected if failover is on.
// One queue keeps its messages until the end.
func (r *rig) startTraffic(furtherURLs ...string) traffic {
	ctx, cancel := context.WithTimeout(r.t.Context(), harness.Timeout)
	defer cancel()
	l, err := load.Start(ctx, load.Options{
		URLs:   slices.Concat(r.sites[first].URLs(), r.sites[second].URLs(), furtherURLs),
		Queues: []load.Queue{{Name: "consumed", Producers: 1, Consumers: 1}, {Name: "kept", Producers: 1}},
		Rate:   10,
		Dial:   (&net.Dialer{Timeout: 300 * time.Millisecond}).DialContext, // clients then try the next node

		BacklogMax: 1 << 20, // the kept messages must not pause the producers
	})
	check(r.t, err)
	r.t.Cleanup(l.Stop)
	clients := traffic{l, r}
	clients.awaitProgress()
	r.await(first, "protected", func(s status) bool { return s.Failover.Protected || s.Failover.Summary == "" })
	return clients
}

func (l traffic) awaitProgress() {
	l.rig.t.Helper()
	confirmed, delivered := l.History.Confirmed(), l.History.Delivered()
	harness.Eventually(l.rig.t, func(context.Context) error {
		if l.History.Confirmed() < confirmed+3 || l.History.Delivered() < delivered+3 {
			return errors.New("the clients are not served")
		}
		return nil
	})
}

// awaitFailover is called after the loss of the primary, and waits until the standby serves the
// clients.
func (l traffic) awaitFailover() {
	l.rig.t.Helper()
	lost := time.Now()
	l.History.LoseSite()
	l.rig.awaitActive(second)
	l.rig.t.Logf("the standby took over after %v", time.Since(lost).Round(time.Millisecond))
	l.awaitProgress()
}

// verify stops the clients, drains the queues and checks the history of every message.
func (l traffic) verify() {
	t := l.rig.t
	t.Helper()
	l.StopProducers()
	l.StopConsumers()
	ctx, cancel := context.WithTimeout(t.Context(), harness.Timeout)
	defer cancel()
	check(t, l.Drain(ctx))
	if report := checker.Check(l.History, l.Single); !report.OK() {
		t.Errorf("%v\n%s", report, strings.Join(report.Examples, "\n"))
	}
}
