package telemetry

import (
	"math"

	"github.com/prometheus/client_golang/prometheus"
)

// WatchBackup adds the age of the last good backup in seconds; age returns nil if none is known. It
// also adds the Unix time at which the automatic backups were verified.
func (m *Metrics) WatchBackup(age func() *float64, verified func() float64) error {
	if err := m.registry.Register(prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "understudy_backup_verified_timestamp_seconds",
		Help: "When all automatic backups were last found intact; 0 if never, or if one is damaged.",
	}, verified)); err != nil {
		return err
	}
	return m.registry.Register(prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "understudy_backup_age_seconds", Help: "Age of the latest backup's recovery point; +Inf if no backup is known.",
	}, func() float64 {
		if seconds := age(); seconds != nil {
			return *seconds
		}
		return math.Inf(1)
	}))
}
