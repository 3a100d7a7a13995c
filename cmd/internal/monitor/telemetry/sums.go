package telemetry

import (
	"slices"
	"strings"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/understudy-mq/understudy/core"
)

// sumCollector gives /metrics the sum of each per-object metric, under the same name. Its counters
// come from the node's totals, so that they do not fall when an object is deleted.
type sumCollector struct{ sources Sources }

var _ prometheus.Collector = sumCollector{}

// Describe implements prometheus.Collector. It describes nothing, so the registry checks the
// metrics when it gathers them.
func (sumCollector) Describe(chan<- *prometheus.Desc) {}

// Collect implements prometheus.Collector.
func (c sumCollector) Collect(ch chan<- prometheus.Metric) {
	collectSums(ch, c.sources.EachQueue, queueLengths, queueDetails, []metric[queue]{streamSegments})
	collectSums(ch, c.sources.EachChannel, channelDetails)
	collectSums(ch, only(c.sources.Connections()), connectionBytes, []metric[Connection]{connectionChannels})

	m := c.sources.Messages()
	exchanges := exchange{
		Counters: core.ExchangeCounters{In: m.Published, Confirmed: m.Confirmed, Returned: m.Returned, Dropped: m.Dropped},
	}
	collectSums(ch, only(exchanges), exchangePublishes("exchange_"), exchangePublishes("channel_"))
	queues := queue{Counters: core.QueueCounters{
		Published:      m.copies(),
		Delivered:      m.Delivered,
		DeliveredNoAck: m.DeliveredNoAck,
		Redelivered:    m.Redelivered,
		Got:            m.Got,
		GotNoAck:       m.GotNoAck,
		GotEmpty:       m.GotEmpty,
		Acknowledged:   m.Acknowledged,
	}}
	collectSums(ch, only(queues), queueDeliveries("queue_"), queueDeliveries("channel_"),
		[]metric[queue]{queueArrivals("queue_"), queueArrivals("queue_exchange_")})
}

// only returns a function that visits one object.
func only[T any](object T) func(visit func(*T)) {
	return func(visit func(*T)) { visit(&object) }
}

// collectSums sends each metric's sum over the objects.
func collectSums[T any](ch chan<- prometheus.Metric, objects func(visit func(*T)), lists ...[]metric[T]) {
	metrics := slices.Concat(lists...)
	sums := make([]uint64, len(metrics))
	objects(func(object *T) {
		for i, m := range metrics {
			sums[i] += m.value(object)
		}
	})
	for i, m := range metrics {
		kind := prometheus.GaugeValue
		if strings.HasSuffix(m.name, "_total") {
			kind = prometheus.CounterValue
		}
		ch <- prometheus.MustNewConstMetric(prometheus.NewDesc(prefixPlain+m.name, m.help, nil, nil), kind, float64(sums[i]))
	}
}
