package bench

import (
	"slices"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/interop/internal/encrypted"
	"github.com/understudy-mq/understudy/interop/internal/harness"
)

// encryptionLosses are the shares of throughput that encryption may cost, by the size of a body.
var encryptionLosses = map[int]float64{256: 0.10, 4096: 0.25}

// go test ./interop/bench -run EncryptionCost -count=1 -timeout 40m -v -args -measure
// [-before=BINARY] [-rounds=10] [-only=NAME]
//
// TestEncryptionCost measures nodes with a key against nodes without one, and those against the
// binary of -before. Without -measure it shows that this can be measured.
func TestEncryptionCost(t *testing.T) {
	chosen := []load{named("raw")}
	times := 1
	warmup := spell
	lasts := spell
	if *measuring {
		chosen, times, warmup, lasts = []load{named("lib"), named("lib-4096")}, *rounds, 2*time.Second, time.Second
		for _, name := range []string{"raw", "raw3"} {
			large := named(name)
			large.name, large.bytes = name+"-4096", 4096
			chosen = append(chosen, named(name), large)
		}
	}
	for _, l := range chosen {
		if !wanted(l.name) {
			continue
		}
		t.Run(l.name, func(t *testing.T) {
			start := func(name, against string, o harness.Options) *side {
				o.Nodes, o.Direct = l.nodes, true
				return &side{name: name, against: against, load: l, broker: nodes{harness.Start(t, o)}}
			}
			off := start("off", "before", harness.Options{})
			on := start("on", "off", harness.Options{Args: encrypted.NewKeys(t).Args()})
			all := sides{off, on}
			if *before != "" {
				all = append(all, start("before", "", harness.Options{Binary: *before}))
			}
			must(t, all.take(times, warmup, lasts))
			var losses []float64
			for i := range on.rounds {
				losses = append(losses, 1-on.rounds[i].consumeRate/off.rounds[i].consumeRate)
			}
			slices.Sort(losses)
			loss := (losses[(times-1)/2] + losses[times/2]) / 2
			allowed := encryptionLosses[l.bytes]
			t.Logf("%s, %d bytes, %d rounds: encryption costs %.1f %% of throughput, and may cost %.0f %%%v",
				l.name, l.bytes, times, 100*loss, 100*allowed, all)
			if *measuring && loss > allowed {
				t.Error("that is too much")
			}
		})
	}
}
