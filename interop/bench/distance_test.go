package bench

import (
	"flag"
	"fmt"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/interop/internal/harness"
)

var stateBytes = flag.Int64("state", 5e9, "bytes of queued messages with which a standby is paired")

// distantPair returns the options of a pair whose link crosses a WAN, if there is one.
func distantPair(nodes int, wan *harness.WAN) harness.PairOptions {
	o := harness.PairOptions{Nodes: nodes, Direct: true}
	if wan != nil {
		o.LinkHost = harness.WANHost
	}
	return o
}

// TestDistantSites measures synchronous confirms between two clusters of three nodes, by round trip
// and packet loss. Without -measure it runs one load on single nodes over loopback.
func TestDistantSites(t *testing.T) {
	steady := load{name: "steady", queues: 1, bytes: 256, window: 1000, prefetch: 1000, ackEvery: 1, rate: 250}
	full := load{name: "full", queues: 1, bytes: 256, window: 1000, prefetch: 2000, ackEvery: 1}
	pair := func(t *testing.T, n int, binary string, wan *harness.WAN) broker {
		o := distantPair(n, wan)
		o.SourceBinary, o.StandbyBinary = binary, binary
		p := harness.StartPair(t, o)
		must(t, p.RequireSync(t.Context(), "block"))
		return nodes{p.Source}
	}
	if !*measuring {
		alternate(t, &condition{name: "sync", load: steady, broker: pair(t, 1, "", nil)})
		return
	}
	if !harness.InNamespace(t) {
		return
	}
	wan := harness.StartWAN(t)
	for _, millis := range []int{40, 100} {
		t.Run(fmt.Sprint(millis, "ms"), func(t *testing.T) {
			// New connections for each distance: TCP sizes its window by the shortest round trip so far.
			wan.SetLoss(0)
			wan.SetRoundTrip(time.Duration(millis) * time.Millisecond)
			var all []*condition
			conditions := func(name string, b broker, null bool) {
				add := func(l load, loss int) {
					l.null = null
					all = append(all, &condition{
						name: fmt.Sprintf("%s, %d ms, %.1f %% loss, %s", l.name, millis, float64(loss)/10, name), load: l, broker: b,
						during: func() func() {
							wan.SetLoss(loss)
							return func() {}
						},
					})
				}
				add(full, 0)
				if millis == 40 {
					add(full, 1)
					add(steady, 0)
				}
			}
			for _, v := range versions() {
				conditions(v[0], pair(t, 3, v[1], wan), false)
			}
			conditions("minimal broker", startMinimal(t, 3, 3, nil), true)
			alternate(t, all...)
		})
	}
}

// TestLargeState measures, with a round trip of 40 ms between the sites, how long a standby takes
// to start from a primary with -state bytes of messages, to catch up with an hour of 1,000 messages
// a second, and to be promoted.
func TestLargeState(t *testing.T) {
	state := load{name: "state", queues: 4, bytes: 4096, window: 1000}
	outage := load{name: "outage", queues: 1, bytes: 256, window: 1000}
	stored := 100
	missed := 100
	timeout := harness.Timeout
	var wan *harness.WAN
	if *measuring {
		if !wanted(state.name) || !harness.InNamespace(t) {
			return
		}
		stored = int(*stateBytes) / state.bytes
		missed = 3600 * 1000
		timeout = 30 * time.Minute
		wan = harness.StartWAN(t)
		wan.SetRoundTrip(40 * time.Millisecond)
	}
	o := distantPair(1, wan)
	o.Seeded = true
	p := harness.NewPair(t, o)
	must(t, p.StartSource())
	must(t, p.ChooseAsync())
	standby := p.Standby.Node(1)
	timed := func(step string, do func()) {
		began, sent := time.Now(), int64(0)
		if wan != nil {
			sent = -wan.Bytes.Load()
		}
		do()
		if wan != nil {
			sent += wan.Bytes.Load()
		}
		t.Logf("%s: %.1f s, %d MB between the sites", step, time.Since(began).Seconds(), sent/1e6)
	}
	follow := func() {
		must(t, standby.Start())
		must(t, p.WaitCaughtUp(timeout))
	}
	state.fill(t, nodes{p.Source}, stored)
	timed("pairing", follow)
	standby.Kill9()
	outage.fill(t, nodes{p.Source}, missed)
	timed("catching up", follow)
	must(t, p.WaitCaughtUp(timeout))
	p.Source.KillAll()
	timed("promotion", func() {
		_, err := standby.Promote(t.Context(), "promote")
		must(t, err)
	})
	queues, err := standby.Queues(t.Context())
	must(t, err)
	var held int
	for _, q := range queues {
		held += int(q.Messages)
	}
	if held < stored+missed {
		t.Errorf("the promoted standby has %d of %d confirmed messages", held, stored+missed)
	}
}
