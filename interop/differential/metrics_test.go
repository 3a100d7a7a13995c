package differential

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/internal/loopback"
	"github.com/understudy-mq/understudy/interop/internal/harness"
)

// metricsFile has RabbitMQ's samples, without the series that Understudy is declared to omit.
const metricsFile = "testdata/metrics.txt"

// metricFamilies are the values of the parameter "family" in RabbitMQ 4.2.5.
var metricFamilies = strings.Fields(`
	auth_attempt_detailed_metrics auth_attempt_metrics channel_exchange_metrics channel_metrics channel_process_metrics
	channel_queue_exchange_metrics channel_queue_metrics connection_churn_metrics connection_coarse_metrics connection_metrics
	exchange_bindings exchange_metrics exchange_names node_coarse_metrics node_metrics node_persister_metrics queue_coarse_metrics
	queue_consumer_count queue_delivery_metrics queue_exchange_metrics queue_metrics ra_metrics stream_consumer_metrics vhost_status`)

// afterAMQP10 is /metrics under another name, for the scrape that follows the AMQP 1.0 traffic.
const afterAMQP10 = "/metrics?amqp10"

func metricRoutes() []string {
	const detailed = "/metrics/detailed?family="
	routes := []string{
		"/metrics", "/metrics/per-object", "/metrics/memory-breakdown", "/metrics/detailed", detailed + "unknown",
		detailed + "queue_coarse_metrics&vhost=shop", detailed + "queue_coarse_metrics&vhost=missing",
		detailed + "queue_consumer_count&vhost=shop&vhost=%2F", detailed + "queue_consumer_count&family=queue_metrics&vhost=shop",
		detailed + "exchange_metrics&family=vhost_status&vhost=shop",
	}
	for _, family := range metricFamilies {
		routes = append(routes, detailed+family)
	}
	return routes
}

// monitored is a cluster with the address of each node's metrics port.
type monitored struct {
	nodes []target
	ports []string
}

func startMonitored(t *testing.T, nodes int) monitored {
	b := monitored{ports: loopback.Addresses(t, nodes)}
	switched := t.TempDir() // RabbitMQ's configuration opens all routes of the port
	check(t, os.WriteFile(filepath.Join(switched, "rabbitmq.conf"), nil, 0o600))
	c := harness.Start(t, harness.Options{Nodes: nodes, NodeArgs: func(n *harness.Node) []string {
		return []string{"--config", switched, "--metrics", b.ports[n.ID-1]}
	}})
	if nodes > 1 {
		check(t, c.StopBalancing(t.Context()))
	}
	for _, n := range c.Members() {
		b.nodes = append(b.nodes, target{address: n.AMQP, admin: "http://" + n.Admin})
	}
	b.nameCluster(t)
	return b
}

const clusterName = "production"

func (b monitored) nameCluster(t *testing.T) {
	_, err := b.nodes[0].call(t.Context(), http.MethodPut, "cluster-name", jsonObject{"name": clusterName})
	check(t, err)
}

func fetch(ctx context.Context, url string) ([]byte, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return nil, err
	}
	request.SetBasicAuth("guest", "guest")
	answer, err := apiClient.Do(request)
	if err != nil {
		return nil, err
	}
	defer answer.Body.Close()
	body, err := io.ReadAll(answer.Body)
	if answer.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("%s: %s %s", url, answer.Status, body)
	}
	return body, err
}

// samples has the values of a route by series. A series is written "name{label=value,...}", without
// the prefix "rabbitmq_".
type samples map[string]float64

var (
	sampleLine = regexp.MustCompile(`(?m)^(?:rabbitmq_)?(\w+)(\{.*\})? (\S+)$`)
	labelPair  = regexp.MustCompile(`(\w+)="([^"]*)"`)
	// onEveryNode matches the metrics that each node repeats. All others are summed over the nodes.
	onEveryNode = regexp.MustCompile(`^(identity_info|build_info|cluster_vhost_status)$`)
)

func (b monitored) scrape(ctx context.Context, route string) (samples, error) {
	all := samples{}
	for i, port := range b.ports {
		text, err := fetch(ctx, "http://"+port+route)
		if err != nil {
			return nil, err
		}
		for _, m := range sampleLine.FindAllStringSubmatch(string(text), -1) {
			value, err := strconv.ParseFloat(m[3], 64)
			if err != nil {
				return nil, err
			}
			if i == 0 || !onEveryNode.MatchString(m[1]) {
				all[seriesOf(m[1], m[2])] += value
			}
		}
	}
	return all, nil
}

// seriesOf returns a series in the form in which the brokers are compared.
func seriesOf(name, labels string) string {
	var kept []string
	for _, pair := range labelPair.FindAllStringSubmatch(labels, -1) {
		label, value := pair[1], pair[2]
		if bound, err := strconv.ParseFloat(value, 64); err == nil && label == "le" {
			value = fmt.Sprint(bound)
		}
		if slices.Contains(namingLabels, label) {
			value = "*"
		}
		if !omittedLabels.MatchString(name + " " + label) {
			kept = append(kept, label+"="+value)
		}
	}
	slices.Sort(kept)
	return name + "{" + strings.Join(kept, ",") + "}"
}

// compareSamples returns the undeclared differences on a route. Understudy may have further
// metrics, and further series with the value 0.
func compareSamples(route string, ours, theirs samples) error {
	var differences []string
	names := map[string]bool{}
	for series, want := range theirs {
		name, _, _ := strings.Cut(series, "{")
		names[name] = true
		if got, ok := ours[series]; (!ok || got != want) && !isDeclared(route, series, ours, theirs) {
			differences = append(differences, fmt.Sprintf("%s: ours %v (exported: %t), theirs %v", series, got, ok, want))
		}
	}
	for series, got := range ours {
		name, _, _ := strings.Cut(series, "{")
		compared := names[name] || strings.HasPrefix(route, "/metrics/detailed")
		if _, ok := theirs[series]; compared && !ok && got != 0 && !isDeclared(route, series, ours, theirs) {
			differences = append(differences, fmt.Sprintf("%s: ours %v, theirs absent", series, got))
		}
	}
	if len(differences) == 0 {
		return nil
	}
	slices.Sort(differences)
	return fmt.Errorf("%s\n\t%s", route, strings.Join(differences, "\n\t"))
}

// scraper returns the samples of a route.
type scraper func(ctx context.Context, route string) (samples, error)

// awaitAgreement waits until two brokers agree on some routes, because both count some events after
// their replies.
func awaitAgreement(t *testing.T, ours, theirs scraper, routes ...string) {
	t.Helper()
	var differences error
	if harness.Await(harness.Timeout, func(context.Context) error {
		differences = nil
		for _, route := range routes {
			got, ourErr := ours(t.Context(), route)
			want, theirErr := theirs(t.Context(), route)
			differences = errors.Join(differences, ourErr, theirErr, compareSamples(route, got, want))
		}
		if differences != nil {
			time.Sleep(time.Second) // Await alone would keep a processor busy
		}
		return differences
	}) != nil {
		t.Error(differences)
	}
}

func recordedSamples(_ context.Context, route string) (samples, error) {
	text, err := os.ReadFile(metricsFile)
	_, section, found := strings.Cut(string(text), "GET "+route+"\n")
	if !found {
		return nil, errors.Join(err, fmt.Errorf("%s lacks %s", metricsFile, route))
	}
	section, _, _ = strings.Cut(section, "\n\n")
	all := samples{}
	for line := range strings.SplitSeq(section, "\n") {
		series, value, _ := strings.Cut(line, "\t")
		if all[series], err = strconv.ParseFloat(value, 64); err != nil {
			return nil, err
		}
	}
	return all, nil
}

func compareWithRecording(t *testing.T, nodes int) {
	b := startMonitored(t, nodes)
	sendTraffic(t, b.nodes...)
	awaitAgreement(t, b.scrape, recordedSamples, metricRoutes()...)
	sendTraffic10(t, b.nodes[0])
	awaitAgreement(t, b.scrape, recordedSamples, afterAMQP10)
}

func TestMetricsMatchTheRecording(t *testing.T) { compareWithRecording(t, 1) }

func TestAWrongSampleIsDetected(t *testing.T) {
	const series = "queue_messages{queue=a}"
	for _, ours := range []samples{{}, {series: 2}, {"queue_messages{name=a}": 1}, {series: 1, "queue_messages{}": 1}} {
		if compareSamples("/metrics", ours, samples{series: 1}) == nil {
			t.Errorf("%v passes", ours)
		}
	}
}

// RabbitMQ's package lacks the plugin for delayed messages, so the expected values are written out.
func TestDelayedMessagesAreCounted(t *testing.T) {
	n := harness.Start(t, harness.Options{}).Node(1)
	x := newTraffic(t, n.URL())
	x.declare("due", "classic", nil)
	check(t, x.channel.ExchangeDeclare("later", "x-delayed-message", true, false, false, false, amqp.Table{"x-delayed-type": "fanout"}))
	check(t, x.channel.QueueBind("due", "", "later", false, nil))
	for _, millis := range []int{3_600_000, 3_600_000, 1} {
		check(t, x.channel.Publish("later", "", false, false, amqp.Publishing{
			Headers:      amqp.Table{"x-delay": millis},
			DeliveryMode: amqp.Persistent,
		}))
	}
	x.consume("due", 1, nil)
	twoWait := func(ctx context.Context) error {
		for path, want := range map[string]string{
			"/api/exchanges/%2F/later": `"messages_delayed":2`,
			"/api/exchanges":           `"messages_delayed":2`,
			"/metrics":                 "\nrabbitmq_exchange_messages_delayed 2\n",
			"/metrics/per-object":      `rabbitmq_exchange_messages_delayed{vhost="/",exchange="later"} 2`,
		} {
			if text, err := n.Do(ctx, http.MethodGet, path, nil); !strings.Contains(string(text), want) {
				return errors.Join(err, fmt.Errorf("%s lacks %s", path, want))
			}
		}
		return nil
	}
	harness.Eventually(t, twoWait)
	check(t, x.connection.Close())
	_, err := n.Terminate(t.Context())
	check(t, errors.Join(err, n.Start()))
	harness.Eventually(t, twoWait)
}
