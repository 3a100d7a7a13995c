package telemetry

import (
	"encoding/hex"
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

// Spans count what became of the spans of traced messages, and the publishers' contexts that are
// none.
type Spans struct{ Sent, Failed, Dropped, Malformed uint64 }

// WatchSpans adds them.
func (m *Metrics) WatchSpans(spans func() Spans) {
	for result, value := range map[string]func(Spans) uint64{
		"sent":    func(s Spans) uint64 { return s.Sent },
		"failed":  func(s Spans) uint64 { return s.Failed },
		"dropped": func(s Spans) uint64 { return s.Dropped },
	} {
		m.registry.MustRegister(prometheus.NewCounterFunc(prometheus.CounterOpts{
			Name:        "understudy_trace_spans_total",
			Help:        "Spans of traced messages, by what became of them.",
			ConstLabels: prometheus.Labels{"result": result},
		}, func() float64 { return float64(value(spans())) }))
	}
	m.registry.MustRegister(prometheus.NewCounterFunc(prometheus.CounterOpts{
		Name: "understudy_trace_malformed_total", Help: "Messages whose traceparent header is none.",
	}, func() float64 { return float64(spans().Malformed) }))
}

// newSteps makes the metric that leads from a number to a trace: for each range of times it has the
// newest as an exemplar.
func newSteps() *prometheus.HistogramVec {
	return prometheus.NewHistogramVec(prometheus.HistogramOpts{
		Name:    "understudy_trace_step_seconds",
		Help:    "Time from the publish of a traced message to a step of its way, by step. In OpenMetrics, exemplars name traces.",
		Buckets: prometheus.ExponentialBuckets(0.001, 4, 12), // 1 ms to 70 minutes
	}, []string{"step"})
}

// Step notes that a traced message has come to a step of its way, so long after its publish. One
// goroutine calls it.
//
// An exemplar costs more than a span does, and a scrape shows one for each bucket. So there is one
// a second, and one for each step that is twice as late as that.
func (m *Metrics) Step(step string, age time.Duration, trace [16]byte) {
	at := slices.IndexFunc(m.examples, func(x example) bool { return x.step == step })
	if at < 0 {
		at, m.examples = len(m.examples), append(m.examples, example{step: step, to: m.steps.WithLabelValues(step)})
	}
	x, age := &m.examples[at], max(0, age)
	if age <= 2*x.age && time.Since(x.given) < time.Second {
		x.to.Observe(age.Seconds())
		return
	}
	x.age = age
	x.given = time.Now()
	x.to.(prometheus.ExemplarObserver).ObserveWithExemplar(age.Seconds(), prometheus.Labels{"trace_id": hex.EncodeToString(trace[:])})
}

// example is the newest exemplar of a kind of step.
type example struct {
	step  string
	to    prometheus.Observer
	age   time.Duration
	given time.Time
}
