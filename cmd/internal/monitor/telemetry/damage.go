package telemetry

import (
	"errors"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/understudy-mq/understudy/internal/damage"
)

// WatchDamage adds this node's damaged files, and the progress of the check that searches for them.
func (m *Metrics) WatchDamage(found *damage.Registry, checkedBytes, passes func() uint64) error {
	counter := func(name, help string, value func() uint64) error {
		read := func() float64 { return float64(value()) }
		return m.registry.Register(prometheus.NewCounterFunc(prometheus.CounterOpts{Name: name, Help: help}, read))
	}
	damaged := prometheus.GaugeOpts{Name: "understudy_damaged_files", Help: "Damaged files that this node has yet to repair."}
	repaired := func() uint64 { return found.Status().Repaired }
	return errors.Join(
		m.registry.Register(prometheus.NewGaugeFunc(damaged, func() float64 { return float64(len(found.Status().Files)) })),
		counter("understudy_repaired_files_total", "Damaged files that this node has repaired.", repaired),
		counter("understudy_scrub_bytes_total", "Bytes that the background check of this node's files has read.", checkedBytes),
		counter("understudy_scrub_passes_total", "Complete background checks of this node's files.", passes))
}
