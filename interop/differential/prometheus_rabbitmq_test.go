//go:build interop

package differential

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"math"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/internal/loopback"
	"github.com/understudy-mq/understudy/interop/internal/harness"
)

var dashboardFile = flag.String("dashboard", "", "a Grafana dashboard, such as RabbitMQ-Overview.json, whose queries TestMetricsMatchRabbitMQ compares")

// prometheus is the URL of a real server. It scrapes both brokers, with a job for each route. The
// label "namespace" is "ours" or "theirs".
type prometheus string

// scrapeJob spells bucket bounds as Prometheus 3 does by itself, and as dashboards expect.
const scrapeJob = `
- job_name: %s
  metrics_path: %s
  params: {family: [%s]}
  static_configs: [{targets: [%q], labels: {namespace: ours}}, {targets: [%q], labels: {namespace: theirs}}]
  metric_relabel_configs:
  - {source_labels: [le], target_label: le, regex: '(\d{1,6})', replacement: '${1}.0'}
  - {source_labels: [le], target_label: le, regex: '(\d)0{6}', replacement: '${1}e+06'}
  - {source_labels: [le], target_label: le, regex: '(\d)0{7}', replacement: '${1}e+07'}
  - {source_labels: [le], target_label: le, regex: '(\d)0{8}', replacement: '${1}e+08'}`

// startPrometheus returns when every route of both brokers has been scraped.
func startPrometheus(t *testing.T, ours, theirs monitored) prometheus {
	config := "global: {scrape_interval: 2s}\nscrape_configs:"
	for _, job := range []string{"aggregated", "per-object", "detailed", "memory-breakdown"} {
		path := strings.TrimSuffix("/metrics/"+job, "/aggregated")
		config += fmt.Sprintf(scrapeJob, job, path, strings.Join(metricFamilies, ","), ours.ports[0], theirs.ports[0])
	}
	address := loopback.Addresses(t, 1)[0]
	cmd := exec.Command("prometheus", "--config.file=config.yaml",
		"--storage.tsdb.path=data", "--web.listen-address="+address, "--log.level=warn")
	cmd.Dir = t.TempDir()
	cmd.Stderr = os.Stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	check(t, os.WriteFile(filepath.Join(cmd.Dir, "config.yaml"), []byte(config), 0o644))
	if err := cmd.Start(); err != nil {
		t.Fatalf("%v: make clients installs it", err)
	}
	t.Cleanup(func() { _, _ = cmd.Process.Kill(), cmd.Wait() })
	p := prometheus("http://" + address)
	harness.Eventually(t, func(ctx context.Context) error {
		time.Sleep(500 * time.Millisecond) // Eventually alone would keep a processor busy
		_, err := p.query(ctx, "sum(up) == 8", "")
		return err
	})
	return p
}

// query returns the sorted values of an expression at a time, or now if that is "". An empty result
// is an error.
func (p prometheus) query(ctx context.Context, expression, at string) (values []float64, err error) {
	text, err := fetch(ctx, string(p)+"/api/v1/query?time="+at+"&query="+url.QueryEscape(expression))
	var answer struct {
		Data struct{ Result []struct{ Value [2]any } }
	}
	if err := errors.Join(err, json.Unmarshal(text, &answer)); err != nil || len(answer.Data.Result) == 0 {
		return nil, errors.Join(err, fmt.Errorf("%s has no result", expression))
	}
	for _, r := range answer.Data.Result {
		value, err := strconv.ParseFloat(fmt.Sprint(r.Value[1]), 64)
		if err != nil {
			return nil, err
		}
		values = append(values, value)
	}
	slices.Sort(values)
	return values, nil
}

var timeRange = regexp.MustCompile(`\[[$\w]+\]`)

// evaluate runs a dashboard's query for one broker. Rates cover the whole test and end at the
// broker's last scrape, so that they do not depend on timing.
func (p prometheus) evaluate(ctx context.Context, query, broker, endpoint string) ([]float64, error) {
	scraped, err := p.query(ctx, fmt.Sprintf(`timestamp(up{namespace=%q, job=%q})`, broker, endpoint), "")
	if err != nil {
		return nil, err
	}
	variables := strings.NewReplacer("$namespace", broker, "$endpoint", endpoint, "$rabbitmq_cluster", clusterName, "irate(", "rate(")
	return p.query(ctx, timeRange.ReplaceAllString(variables.Replace(query), "[1h]"), fmt.Sprintf("%.3f", scraped[0]))
}

// queries returns the queries of the dashboard file. Without a file, it returns queries that select
// a cluster and a route, as dashboards do.
func queries(t *testing.T) (list []string) {
	if *dashboardFile != "" {
		text, err := os.ReadFile(*dashboardFile)
		check(t, err)
		for _, m := range regexp.MustCompile(`"expr":\s*("(?:[^"\\]|\\.)+")`).FindAllSubmatch(text, -1) {
			var query string
			check(t, json.Unmarshal(m[1], &query))
			list = append(list, query)
		}
		return list
	}
	const selected = `rabbitmq_identity_info{namespace="$namespace", rabbitmq_endpoint="$endpoint", rabbitmq_cluster="$rabbitmq_cluster"}`
	for name := range strings.FieldsSeq(`identity_info queues channels connections queue_messages_ready queue_messages_unacked
		global_consumers global_publishers queues_created_total global_messages_received_total global_messages_routed_total
		global_messages_delivered_total message_size_bytes_bucket{le="1e+06"} process_open_fds`) {
		series := "rabbitmq_" + name
		if strings.HasSuffix(name, "_total") {
			series = "rate(" + series + "[1m])"
		}
		list = append(list, "sum("+series+" and on(job, instance) "+selected+")")
	}
	return list
}

// compareQueries requires equal results. For a query about the process or its host, it requires as
// many results.
func (p prometheus) compareQueries(t *testing.T) {
	list := queries(t)
	if len(list) == 0 {
		t.Fatalf("%s has no queries", *dashboardFile)
	}
	for _, query := range list {
		agree := func(a, b float64) bool {
			return math.Abs(a-b) <= 1e-6*math.Abs(b) || matches("rabbitmq_"+hostMetrics, query)
		}
		for _, endpoint := range []string{"aggregated", "per-object"} {
			harness.Eventually(t, func(ctx context.Context) error {
				ours, ourErr := p.evaluate(ctx, query, "ours", endpoint)
				theirs, theirErr := p.evaluate(ctx, query, "theirs", endpoint)
				if err := errors.Join(ourErr, theirErr); err != nil || !slices.EqualFunc(ours, theirs, agree) {
					time.Sleep(500 * time.Millisecond) // Eventually alone would keep a processor busy
					return errors.Join(err, fmt.Errorf("%s, %s: ours %v, theirs %v", endpoint, query, ours, theirs))
				}
				return nil
			})
		}
	}
	t.Logf("%d queries agree", len(list))
}
