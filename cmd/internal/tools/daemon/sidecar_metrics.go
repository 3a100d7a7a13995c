package daemon

import (
	"context"
	"encoding/json"
	"net/http"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	"golang.org/x/sync/singleflight"

	"github.com/understudy-mq/understudy/amqp/sidecar"
)

// sidecarRoutes serves a sidecar's metrics, and health checks at the same paths as a node's.
func sidecarRoutes(s *sidecar.Sidecar) http.Handler {
	mux := http.NewServeMux()
	mux.Handle("GET /metrics", promhttp.HandlerFor(sidecarMetrics(s), promhttp.HandlerOpts{DisableCompression: true}))
	// These two pass during an outage: a restart would end the connections that are waiting.
	for _, path := range []string{"/health/live", "/health/ready"} {
		mux.HandleFunc("GET "+path, func(w http.ResponseWriter, _ *http.Request) { writeHealth(w, nil) })
	}
	var checks singleflight.Group
	mux.HandleFunc("GET /health/active", func(w http.ResponseWriter, _ *http.Request) {
		_, err, _ := checks.Do("", func() (any, error) { return nil, checkSidecar(context.Background(), s) })
		writeHealth(w, err)
	})
	return mux
}

func writeHealth(w http.ResponseWriter, problem error) {
	w.Header().Set("Content-Type", "application/json")
	answer := map[string]string{"status": "ok"}
	if problem != nil {
		w.WriteHeader(http.StatusServiceUnavailable)
		answer = map[string]string{"status": "failed", "reason": problem.Error()}
	}
	_ = json.NewEncoder(w).Encode(answer)
}

func sidecarMetrics(s *sidecar.Sidecar) *prometheus.Registry {
	const prefix = "understudy_sidecar_"
	r := prometheus.NewRegistry()
	gauge := func(name, help string, value func() float64) {
		r.MustRegister(prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: prefix + name, Help: help}, value))
	}
	counter := func(name, help string, value func() float64) {
		r.MustRegister(prometheus.NewCounterFunc(prometheus.CounterOpts{Name: prefix + name, Help: help}, value))
	}
	gauge("protected_connections", "Connections that will resume exactly.", func() float64 { return float64(s.Stats().Protected) })
	gauge("unprotected_connections", "Connections that are only forwarded.", func() float64 { return float64(s.Stats().Unprotected) })
	gauge("waiting_connections", "Connections that wait for a node.", func() float64 { return float64(s.Stats().Waiting) })
	gauge("buffered_bytes", "Input that is kept for resending, and output that applications have not read.",
		func() float64 { return float64(s.Stats().BufferedBytes) })
	counter("failovers_total", "Failovers that were hidden.", func() float64 { return float64(s.Stats().Failovers) })
	counter("pause_seconds_total", "Sum of the pauses of hidden failovers.", func() float64 { return s.Stats().Paused.Seconds() })
	counter("resumes_total", "Connections that were resumed.", func() float64 { return float64(s.Stats().Resumes) })
	counter("lost_connections_total", "Connections that were closed because they could not resume exactly.",
		func() float64 { return float64(s.Stats().Lost) })
	counter("refused_connections_total", "Connections that were closed for bad input.",
		func() float64 { return float64(s.Stats().Refused) })
	counter("overflows_total", "Times that publishes which a standby lacked were no longer kept, because of the memory limit.",
		func() float64 { return float64(s.Stats().Overflows) })
	counter("discarded_publishes_total", "Publishes that were given up before a node was known to have stored them.",
		func() float64 { return float64(s.Stats().Discarded) })
	return r
}
