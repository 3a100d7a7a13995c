package bench

import (
	"fmt"
	"slices"
	"time"

	"github.com/understudy-mq/understudy/internal/loadgen"
)

type meter struct{ *loadgen.Meter }

func newMeter() *meter { return &meter{loadgen.NewMeter()} }

// latencies are of the samples since the last call.
func (m *meter) latencies() (confirm, e2e percentiles) {
	confirms, deliveries := m.Samples()
	return percentilesOf(confirms), percentilesOf(deliveries)
}

// percentiles are of latencies, in milliseconds; 0 without samples.
type percentiles struct {
	p50, p90, p99, p999 float64
	samples             []time.Duration
}

func percentilesOf(ds []time.Duration) (x percentiles) {
	if len(ds) == 0 {
		return x
	}
	slices.Sort(ds)
	at := func(perMille int) float64 {
		return float64(ds[min(len(ds)*perMille/1000, len(ds)-1)].Microseconds()) / 1000
	}
	return percentiles{at(500), at(900), at(990), at(999), ds}
}

// confirmsOf are the latencies of all rounds together. A broker that stands still now and then does
// so in a few rounds only, which a median of the rounds would leave out.
func confirmsOf(rounds []figures) percentiles {
	var all []time.Duration
	for _, f := range rounds {
		all = append(all, f.confirm.samples...)
	}
	return percentilesOf(all)
}

func (x percentiles) String() string {
	return fmt.Sprintf("p50 %6.2f p99 %6.2f p99.9 %6.2f ms", x.p50, x.p99, x.p999)
}
