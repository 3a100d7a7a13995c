//go:build interop

package compatibility

import (
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strings"

	"github.com/prometheus/common/expfmt"
	"github.com/prometheus/common/model"
	amqp "github.com/rabbitmq/amqp091-go"
)

// A query of Prometheus depends on a metric's type, on the names of its labels, and on the series
// that its selectors match. The program records these for each metric and each value of a label.

var (
	// countedMetrics have values that only the program's traffic decides.
	countedMetrics = regexp.MustCompile(`^rabbitmq_(global_messages_|(detailed_)?queue_(messages(_ready|_unacked)?|consumers)$|queues$)`)
	// varyingLabels have values that depend on the build, the host or the cluster.
	varyingLabels = regexp.MustCompile(`version$|^(rabbitmq_cluster(_permanent_id)?|cluster_id|channel|connection|problem|severity|level)$`)
)

func readMetrics(r *run) {
	c := r.consuming()
	defer c.close()
	c.queue("counted", deadLettering("x-max-length", 2)).queue("dead", nil).bind("counted", "#", "amq.topic", nil)
	c.queue("dropping", amqp.Table{"x-queue-type": "quorum", "x-max-length": 1}).bind("dropping", "#", "amq.topic", nil)
	c.publish("amq.topic", "k", "a", "b", "c").publish("amq.direct", "none", "d")
	c.take("counted", func(m amqp.Delivery) error { return m.Reject(true) })
	c.take("counted", func(m amqp.Delivery) error { return m.Reject(false) })
	acknowledge := func(m amqp.Delivery) error { return m.Ack(false) }
	r.see("traffic", c.take("dead", acknowledge).take("dead", acknowledge).drain("counted").result())
	for _, path := range []string{"/metrics", "/metrics/per-object", "/metrics/detailed?family=queue_coarse_metrics&vhost=shop"} {
		if status, text := r.request("guest", "GET", path, ""); status == http.StatusOK {
			r.seeMetrics(strings.Split(path, "?")[0]+" ", text)
		}
	}
}

func (r *run) seeMetrics(prefix, text string) {
	parser := expfmt.NewTextParser(model.UTF8Validation)
	families, err := parser.TextToMetricFamilies(strings.NewReader(text))
	r.must(err)
	for name, family := range families {
		r.see(prefix+"type of "+name, family.GetType())
		var labels []string
		sums := map[string]float64{}
		for _, series := range family.GetMetric() {
			value := series.GetCounter().GetValue() + series.GetGauge().GetValue() + series.GetUntyped().GetValue()
			sums[name] += value
			for _, label := range series.GetLabel() {
				labels = append(labels, label.GetName())
				if !varyingLabels.MatchString(label.GetName()) {
					sums[fmt.Sprintf("%s{%s=%q}", name, label.GetName(), label.GetValue())] += value
				}
			}
		}
		slices.Sort(labels)
		r.see(prefix+"labels of "+name, slices.Compact(labels))
		for selector, sum := range sums {
			if countedMetrics.MatchString(name) {
				r.see(prefix+"sum("+selector+")", sum)
			} else {
				r.see(prefix+selector, "matches")
			}
		}
	}
}
