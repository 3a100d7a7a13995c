package telemetry

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/understudy-mq/understudy/core"
)

// WatchReports adds the counts of messages to the event exchange, the log exchange and the
// firehose.
func (m *Metrics) WatchReports(counts func(exchange string) (published, dropped uint64)) {
	for _, exchange := range []string{core.ExchangeEvent, core.ExchangeLog, core.ExchangeTrace} {
		for i, result := range []string{"published", "dropped"} {
			m.registry.MustRegister(prometheus.NewCounterFunc(prometheus.CounterOpts{
				Name:        "understudy_reports_total",
				Help:        "Events, log lines and firehose messages of this node, by exchange and result.",
				ConstLabels: prometheus.Labels{"exchange": exchange, "result": result},
			}, func() float64 {
				published, dropped := counts(exchange)
				return float64([]uint64{published, dropped}[i])
			}))
		}
	}
}
