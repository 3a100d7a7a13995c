package telemetry

import (
	"strconv"
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

// Placement has this node's numbers of replicas, leaders and moves in the data groups.
type Placement struct {
	Zone, Role               string
	Draining                 bool
	Replicas, Leaders, Moves int
	ApplyTime                map[uint64]time.Duration // by group, for the groups with a replica here
}

// placementCollector exports only this node's figures, so that the series grow with the number of
// nodes and not with its square.
type placementCollector struct {
	read func() Placement

	info, draining, replicas, leaders, moves, apply *prometheus.Desc
}

// WatchPlacement adds the node's replicas, leaders and moves.
func (m *Metrics) WatchPlacement(read func() Placement) error {
	desc := func(name, help string, labels ...string) *prometheus.Desc {
		return prometheus.NewDesc("understudy_"+name, help, labels, nil)
	}
	return m.registry.Register(contained{&placementCollector{
		read:     read,
		info:     desc("node_info", "Always 1, with this node's zone and its role: replica or proxy.", "zone", "role"),
		draining: desc("node_draining", "1 from nodes drain until this node is removed or the drain is cancelled."),
		replicas: desc("node_replicas", "Data groups that have a replica on this node."),
		leaders:  desc("node_leaders", "Data groups that this node leads."),
		moves:    desc("node_moves", "Moves of a replica, a leader or a vhost in progress, to or from this node."),
		apply: desc("group_apply_seconds_total",
			"Time that this node's replica has spent applying entries. A group cannot exceed a rate of 1.", "group"),
	}, m.logger})
}

// Describe implements prometheus.Collector.
func (c *placementCollector) Describe(ch chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{c.info, c.draining, c.replicas, c.leaders, c.moves, c.apply} {
		ch <- d
	}
}

// Collect implements prometheus.Collector.
func (c *placementCollector) Collect(ch chan<- prometheus.Metric) {
	p := c.read()
	gauge := func(d *prometheus.Desc, v float64, labels ...string) {
		ch <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, v, labels...)
	}
	gauge(c.info, 1, p.Zone, p.Role)
	gauge(c.draining, truth(p.Draining))
	gauge(c.replicas, float64(p.Replicas))
	gauge(c.leaders, float64(p.Leaders))
	gauge(c.moves, float64(p.Moves))
	for group, d := range p.ApplyTime {
		ch <- prometheus.MustNewConstMetric(c.apply, prometheus.CounterValue, d.Seconds(), strconv.FormatUint(group, 10))
	}
}
