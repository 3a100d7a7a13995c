package telemetry

import (
	"encoding/hex"
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

// Spans counts the spans of traced messages by outcome, and the malformed trace contexts that
// publishers sent.
type Spans struct{ Sent, Failed, Dropped, Malformed uint64 }

// WatchSpans adds the span counters.
func (m *Metrics) WatchSpans(spans func() Spans) {
	for result, value := range map[string]func(Spans) uint64{
		"sent":    func(s Spans) uint64 { return s.Sent },
		"failed":  func(s Spans) uint64 { return s.Failed },
		"dropped": func(s Spans) uint64 { return s.Dropped },
	} {
		m.registry.MustRegister(prometheus.NewCounterFunc(prometheus.CounterOpts{
			Name:        "understudy_trace_spans_total",
			Help:        "Spans of traced messages, by export result.",
			ConstLabels: prometheus.Labels{"result": result},
		}, func() float64 { return float64(value(spans())) }))
	}
	m.registry.MustRegister(prometheus.NewCounterFunc(prometheus.CounterOpts{
		Name: "understudy_trace_malformed_total", Help: "Messages with a malformed traceparent header.",
	}, func() float64 { return float64(spans().Malformed) }))
}

// newSteps returns the latency histogram of traced messages. Each bucket has a recent trace as its
// exemplar, which links the metric to traces.
func newSteps() *prometheus.HistogramVec {
	return prometheus.NewHistogramVec(prometheus.HistogramOpts{
		Name:    "understudy_trace_step_seconds",
		Help:    "Time from a traced message's publish to each later step. OpenMetrics exemplars carry trace ids.",
		Buckets: prometheus.ExponentialBuckets(0.001, 4, 12), // 1 ms to 70 minutes
	}, []string{"step"})
}

// Step records that a traced message has reached a step. age is the time since its publish. Only
// one goroutine may call Step.
//
// An exemplar costs more than a span, and a scrape shows only one per bucket. Step therefore
// records one a second, and another whenever age is twice that of the last exemplar.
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

// example is the newest Prometheus exemplar for one kind of event in a traced message's life, such
// as a delivery.
type example struct {
	step  string
	to    prometheus.Observer
	age   time.Duration
	given time.Time
}
