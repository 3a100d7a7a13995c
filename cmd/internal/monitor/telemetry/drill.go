package telemetry

import "github.com/prometheus/client_golang/prometheus"

// WatchDrills adds the time of the last drill that passed, in Unix seconds.
func (m *Metrics) WatchDrills(passed func() float64) error {
	return m.registry.Register(prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "understudy_link_drill_success_timestamp_seconds",
		Help: "Unix time at which a drill last passed on this node; 0 if none has.",
	}, passed))
}
