package management_test

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/cmd/internal/node"
)

// scrape gets a path from the metrics port, without credentials.
func scrape(t *testing.T, n *node.Node, path string) string {
	t.Helper()
	port := address(n, "http/prometheus")
	if path != "/metrics" {
		port = "guest:guest@" + address(n, "http")
	}
	a, err := http.Get("http://" + port + path)
	if err != nil {
		t.Fatal(err)
	}
	defer a.Body.Close()
	text, err := io.ReadAll(a.Body)
	if err != nil || a.StatusCode != http.StatusOK || !strings.HasPrefix(a.Header.Get("Content-Type"), "text/plain") {
		t.Fatalf("%s: %s, %v, %.200s", path, a.Status, err, text)
	}
	return string(text)
}

// Prometheus requires a metric's lines to be adjacent, and rejects or drops duplicates.
func TestMetricsOfSingleQueuesAreNamedAsInRabbitMQ(t *testing.T) {
	settings := settings(t, 1)
	settings.Metrics = "127.0.0.1:0"
	n := start(t, settings)
	ready(t, n)
	client := dial(t, n)
	ch, err := client.Channel()
	if err != nil {
		t.Fatal(err)
	}
	const name = `a"b\c`
	for _, queue := range []string{name, "other"} {
		if _, err := ch.QueueDeclare(queue, true, false, false, false, nil); err != nil {
			t.Fatal(err)
		}
	}
	send(t, client, name, "x")
	labels := `{vhost="/",queue="a\"b\\c"}`
	eventually(t, "the message is counted", func() bool {
		return strings.Contains(scrape(t, n, "/metrics/per-object"), "rabbitmq_queue_messages_ready"+labels+" 1\n")
	})

	all := scrape(t, n, "/metrics/per-object")
	for _, line := range []string{
		"rabbitmq_queue_messages" + labels + " 1", `rabbitmq_queue_consumers{vhost="/",queue="other"} 0`, "rabbitmq_queues 2",
		`rabbitmq_queue_messages_published_total{queue_vhost="/",queue="a\"b\\c"} 1`,
		`rabbitmq_exchange_messages_published_total{vhost="/",exchange="amq.topic"} 0`,
		"# TYPE rabbitmq_queue_messages_acked_total counter",
	} {
		if !strings.Contains(all, "\n"+line+"\n") {
			t.Errorf("/metrics/per-object lacks %s", line)
		}
	}
	for name, times := range count(all, "# TYPE ") {
		if times > 1 {
			t.Errorf("%s is told %d times", name, times)
		}
	}

	coarse := scrape(t, n, "/metrics/detailed?family=queue_coarse_metrics&family=node_metrics&vhost=%2F&queue=^a")
	if !strings.Contains(coarse, "\nrabbitmq_detailed_queue_messages_ready"+labels+" 1\n") ||
		!strings.Contains(coarse, "\nrabbitmq_detailed_process_max_fds ") ||
		strings.Contains(coarse, "other") || strings.Contains(coarse, "consumers") {
		t.Errorf("/metrics/detailed of one family and queue: %s", coarse)
	}
	if none := scrape(t, n, "/metrics/detailed?family=queue_coarse_metrics&vhost=none"); strings.Contains(none, "{vhost=") {
		t.Errorf("of a vhost that is not there: %s", none)
	}
	if cluster := scrape(t, n, "/metrics/detailed?family=vhost_status&family=exchange_bindings"); !strings.Contains(cluster,
		`rabbitmq_cluster_vhost_status{vhost="/"} 1`) {
		t.Errorf("of the cluster: %s", cluster)
	}

	talk(t, n, []exchange{{http.MethodGet, "/metrics/per-object", "", http.StatusOK, "rabbitmq_queue_messages_ready{"}})
	if a, err := http.Get(fmt.Sprint("http://", address(n, "http"), "/metrics/per-object")); err != nil ||
		a.StatusCode != http.StatusUnauthorized {
		t.Errorf("the admin port names queues to whoever asks: %v, %v", a, err)
	}
}

// count counts the lines that start with mark, grouped by the first word after it.
func count(text, mark string) map[string]int {
	times := map[string]int{}
	for line := range strings.Lines(text) {
		if rest, ok := strings.CutPrefix(line, mark); ok {
			name, _, _ := strings.Cut(rest, " ")
			times[name]++
		}
	}
	return times
}

// A queue is sampled in the background, even if no request has asked for it yet.
func TestTheFirstRequestForAQueueHasSamples(t *testing.T) {
	n := start(t, settings(t, 1))
	ready(t, n)
	client := dial(t, n)
	ch, err := client.Channel()
	if err != nil {
		t.Fatal(err)
	}
	if _, err := ch.QueueDeclare("q", true, false, false, false, nil); err != nil {
		t.Fatal(err)
	}
	send(t, client, "q", "x")
	const path = "/api/queues/%2f/q?lengths_age=60&lengths_incr=1&msg_rates_age=60&msg_rates_incr="
	eventually(t, "samples", func() bool {
		_, answer := ask(t, n, path+"1")
		return strings.Contains(answer, `"avg_rate":`) && strings.Contains(answer, `{"sample":1,`)
	})
	talk(t, n, []exchange{{http.MethodGet, path + "0", "", http.StatusBadRequest, "Invalid range parameters: age 60, incr 0"}})
}

func TestMetricsPerObjectAppliesOnlyToTheMetricsPort(t *testing.T) {
	settings := settings(t, 1)
	settings.Metrics = "127.0.0.1:0"
	settings.MetricsPerObject = true
	n := start(t, settings)
	ready(t, n)
	talk(t, n, []exchange{{http.MethodPut, "/api/queues/%2f/orders", `{"durable":true}`, http.StatusCreated, ""}})
	if !strings.Contains(scrape(t, n, "/metrics"), `rabbitmq_queue_messages{vhost="/",queue="orders"} 0`) {
		t.Error("the metrics port has no series for the queue")
	}
	if _, text := ask(t, n, "/metrics"); strings.Contains(text, "orders") {
		t.Error("the admin port names a queue on a route that needs no login")
	}
}
