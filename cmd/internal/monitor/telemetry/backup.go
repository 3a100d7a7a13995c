package telemetry

import (
	"math"

	"github.com/prometheus/client_golang/prometheus"
)

// WatchBackup adds the age of the last good backup in seconds; age returns nil if none is known.
func (m *Metrics) WatchBackup(age func() *float64) error {
	return m.registry.Register(prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "understudy_backup_age_seconds", Help: "Age of the latest backup's recovery point; +Inf if no backup is known.",
	}, func() float64 {
		if seconds := age(); seconds != nil {
			return *seconds
		}
		return math.Inf(1)
	}))
}
