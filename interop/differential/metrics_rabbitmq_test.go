//go:build interop

package differential

import (
	"fmt"
	"maps"
	"net"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/understudy-mq/understudy/internal/loopback"
	"github.com/understudy-mq/understudy/interop/internal/harness"
)

func startMonitoredRabbitMQ(t *testing.T) monitored {
	ports := loopback.Addresses(t, 1)
	host, port, err := net.SplitHostPort(ports[0])
	check(t, err)
	dir := t.TempDir()
	settings := fmt.Appendf(nil, "prometheus.tcp.ip = %s\nprometheus.tcp.port = %s\ncollect_statistics_interval = 500\n", host, port)
	check(t, os.WriteFile(filepath.Join(dir, "metrics.conf"), settings, 0o644))
	t.Setenv("RABBITMQ_CONFIG_FILES", dir)
	admin, amqp := harness.StartRabbitMQ(t, "rabbitmq_prometheus")
	u, err := url.Parse(amqp)
	check(t, err)
	b := monitored{[]target{{address: u.Host, admin: admin}}, ports}
	b.nameCluster(t)
	return b
}

func TestMetricsMatchRabbitMQ(t *testing.T) {
	node, rabbit := startMonitored(t, 1), startMonitoredRabbitMQ(t)
	server := startPrometheus(t, node, rabbit)
	var recording []byte
	compareRoutes := func(routes ...string) {
		awaitAgreement(t, node.scrape, rabbit.scrape, routes...)
		for _, route := range routes {
			recording = appendRecording(t, recording, rabbit, route)
		}
	}
	sendTraffic(t, node.nodes...)
	sendTraffic(t, rabbit.nodes...)
	compareRoutes(metricRoutes()...)
	t.Run("queries", server.compareQueries)
	sendTraffic10(t, node.nodes[0])
	sendTraffic10(t, rabbit.nodes[0])
	compareRoutes(afterAMQP10)
	if *record {
		check(t, os.WriteFile(metricsFile, recording, 0o644))
	}
}

func appendRecording(t *testing.T, text []byte, rabbit monitored, route string) []byte {
	all, err := rabbit.scrape(t.Context(), route)
	check(t, err)
	text = fmt.Appendf(text, "GET %s\n", route)
	for _, series := range slices.Sorted(maps.Keys(all)) {
		if tolerates(otherValue, route, series) {
			all[series] = 0 // keeps the file stable
		}
		if !tolerates(onlyTheirs, route, series) {
			text = fmt.Appendf(text, "%s\t%v\n", series, all[series])
		}
	}
	return append(text, '\n')
}

func TestThreeNodesDoNotMultiplyMetrics(t *testing.T) { compareWithRecording(t, 3) }
