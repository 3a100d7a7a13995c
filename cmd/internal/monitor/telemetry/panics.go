package telemetry

import (
	"log/slog"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/understudy-mq/understudy/internal/panics"
)

// countPanics registers counters of the recovered panics that the logger has recorded, by the part
// of the node in which they occurred.
func (m *Metrics) countPanics() {
	for _, scope := range panics.Scopes() {
		m.registry.MustRegister(prometheus.NewCounterFunc(prometheus.CounterOpts{
			Name: "understudy_panics_total", Help: "Panics that the node has recovered from, by the kind of work that each ended.",
			ConstLabels: prometheus.Labels{"scope": string(scope)},
		}, func() float64 { return float64(panics.Recorded(m.logger)[scope].Count) }))
	}
}

// contained wraps a Prometheus collector, so that a panic in it loses only its own metrics and not
// the whole scrape.
type contained struct {
	prometheus.Collector
	log *slog.Logger
}

// Collect implements prometheus.Collector.
func (c contained) Collect(ch chan<- prometheus.Metric) {
	defer panics.Recover(c.log, panics.Exporter, nil)
	c.Collector.Collect(ch)
}
