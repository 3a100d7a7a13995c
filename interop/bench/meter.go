package bench

import (
	"fmt"
	"slices"
	"time"

	"github.com/understudy-mq/understudy/internal/loadgen"
)

type meter struct{ *loadgen.Meter }

func newMeter() *meter { return &meter{loadgen.NewMeter()} }

// latencies returns the percentiles of the latencies sampled since the last call.
func (m *meter) latencies() (confirm, e2e percentiles) {
	confirms, deliveries := m.Samples()
	return percentilesOf(confirms), percentilesOf(deliveries)
}

// percentiles summarises latencies in milliseconds. All are 0 if there are no samples.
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

// confirmsOf returns the percentiles of all rounds' confirm latencies together. A median over the
// rounds would hide a broker that stalls in only a few of them.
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
