//go:build interop

package migration

import (
	"strings"
	"testing"
)

func (b brokers) trialTakesNothing(t *testing.T) {
	p := b.pair(t, "trial")
	for _, queue := range []string{"jobs", "audit"} {
		p.declare(p.there, queue, "amq.direct", "job", nil)
	}
	p.importDefinitions()
	p.fill(p.there, "job", 100)
	if out := p.migrate("try"); !strings.Contains(out, "publishes to the default exchange") {
		t.Errorf("the trial does not name its limits:\n%s", out)
	}
	p.fill(p.there, "job", 1500)
	if n := p.take(p.here, "jobs", 1500); n != 1500 {
		t.Errorf("%d different copies have arrived", n)
	}
	p.awaitLength(p.here, "audit", exactly(1500))
	t.Log(p.migrate("status"), p.migrate("stop", "--purge"))
	p.awaitLength(p.here, "audit", exactly(0))
	p.awaitLength(p.there, "jobs", exactly(1600))
	p.awaitNoOwnQueues()
}
