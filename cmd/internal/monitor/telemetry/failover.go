package telemetry

import "github.com/prometheus/client_golang/prometheus"

// Failover is a node's view of automatic failover.
type Failover struct {
	Protected      bool
	ExposedSeconds float64
	Failovers      uint64
	WitnessAge     *float64 // in seconds; nil if the witness has never answered
}

type failoverCollector struct {
	read func() *Failover

	protected, exposed, failovers, witnessAge *prometheus.Desc
}

// WatchFailover adds the metrics of automatic failover. They are absent while read returns nil.
func (m *Metrics) WatchFailover(read func() *Failover) error {
	desc := func(name, help string) *prometheus.Desc {
		return prometheus.NewDesc("understudy_link_"+name, help, nil, nil)
	}
	return m.registry.Register(contained{&failoverCollector{
		read:       read,
		protected:  desc("protected", "1 if the standby takes over automatically when the primary is lost now."),
		exposed:    desc("exposed_seconds_total", "Time for which automatic failover was enabled but not possible."),
		failovers:  desc("failovers_total", "Automatic failovers to this cluster since the node started."),
		witnessAge: desc("witness_contact_age_seconds", "Time since the witness last returned a valid record to this cluster."),
	}, m.logger})
}

// Describe implements prometheus.Collector.
func (c *failoverCollector) Describe(ch chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{c.protected, c.exposed, c.failovers, c.witnessAge} {
		ch <- d
	}
}

// Collect implements prometheus.Collector.
func (c *failoverCollector) Collect(ch chan<- prometheus.Metric) {
	f := c.read()
	if f == nil {
		return
	}
	ch <- prometheus.MustNewConstMetric(c.protected, prometheus.GaugeValue, truth(f.Protected))
	ch <- prometheus.MustNewConstMetric(c.exposed, prometheus.CounterValue, f.ExposedSeconds)
	ch <- prometheus.MustNewConstMetric(c.failovers, prometheus.CounterValue, float64(f.Failovers))
	if f.WitnessAge != nil {
		ch <- prometheus.MustNewConstMetric(c.witnessAge, prometheus.GaugeValue, *f.WitnessAge)
	}
}
