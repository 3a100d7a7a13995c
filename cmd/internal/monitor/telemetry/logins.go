package telemetry

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/understudy-mq/understudy/cmd/internal/access/identity"
)

// WatchLogins exports the counters and the state of the login backends.
func (m *Metrics) WatchLogins(status func() identity.Status) error {
	return m.registry.Register(loginCollector(status))
}

type loginCollector func() identity.Status

var (
	loginsDesc = prometheus.NewDesc("understudy_logins_total",
		"Passwords and tokens that were checked for AMQP and HTTP logins.", []string{"backend", "result"}, nil)
	refreshesDesc = prometheus.NewDesc("understudy_login_refreshes_total",
		"New tokens that connected clients presented.", []string{"result"}, nil)
	keyFetchesDesc = prometheus.NewDesc("understudy_oauth_key_fetches_total",
		"Requests for the signing keys of OAuth 2 providers.", []string{"result"}, nil)
	backendUpDesc = prometheus.NewDesc("understudy_login_backend_up",
		"1 if a configured login backend answered its last probe, else 0.", []string{"backend"}, nil)
)

func (loginCollector) Describe(to chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{loginsDesc, refreshesDesc, keyFetchesDesc, backendUpDesc} {
		to <- d
	}
}

func (status loginCollector) Collect(to chan<- prometheus.Metric) {
	count := func(d *prometheus.Desc, c identity.Count, labels ...string) {
		to <- prometheus.MustNewConstMetric(d, prometheus.CounterValue, float64(c.Succeeded), append(labels, "succeeded")...)
		to <- prometheus.MustNewConstMetric(d, prometheus.CounterValue, float64(c.Failed), append(labels, "failed")...)
	}
	s := status()
	for backend, c := range s.Logins {
		count(loginsDesc, c, backend)
	}
	count(refreshesDesc, s.Refreshes)
	count(keyFetchesDesc, s.KeyFetches)
	for backend, failure := range s.Probes {
		up := 0.0
		if failure == "" {
			up = 1
		}
		to <- prometheus.MustNewConstMetric(backendUpDesc, prometheus.GaugeValue, up, backend)
	}
}
