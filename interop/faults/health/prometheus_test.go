package health

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/internal/loopback"
	"github.com/understudy-mq/understudy/internal/testing/load"
	"github.com/understudy-mq/understudy/interop/internal/harness"
)

const monitoring = "../../../deploy/monitoring/"

// prometheus is a real server that scrapes the live nodes of a primary and its standby, with the
// shipped alert rules.
type prometheus struct{ address, targets string }

func startPrometheus(t *testing.T, r *rig) *prometheus {
	dir := t.TempDir()
	p := &prometheus{loopback.Addresses(t, 1)[0], filepath.Join(dir, "targets.json")}
	p.scrape(t, r)
	rules, err := filepath.Abs(monitoring + "alerts.yaml")
	must(t, err)
	config := write(t, filepath.Join(dir, "prometheus.yaml"), fmt.Sprintf(`
global: {scrape_interval: 2s, evaluation_interval: 2s}
rule_files: [%q]
scrape_configs:
  - {job_name: understudy, file_sd_configs: &nodes [{files: [%q]}]}
  - job_name: vhosts
    metrics_path: /metrics/vhosts
    basic_auth: {username: guest, password: guest}
    file_sd_configs: *nodes`, rules, p.targets))
	cmd := exec.Command("prometheus", "--config.file", config, "--storage.tsdb.path", filepath.Join(dir, "data"),
		"--web.listen-address", p.address, "--log.level", "error")
	cmd.Stderr = os.Stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if err := cmd.Start(); err != nil {
		t.Fatalf("%v: make clients installs it", err)
	}
	t.Cleanup(func() { _, _ = cmd.Process.Kill(), cmd.Wait() })
	return p
}

// scrape makes the nodes that run now the targets.
func (p *prometheus) scrape(t *testing.T, r *rig) {
	targets := []any{}
	for site, cluster := range map[string]*harness.Cluster{"east": r.primary, "west": r.standby} {
		for _, n := range live(cluster) {
			targets = append(targets, map[string]any{"targets": []string{n.Admin}, "labels": map[string]string{"site": site}})
		}
	}
	text, err := json.Marshal(targets)
	must(t, err)
	write(t, p.targets, string(text))
}

// query returns the labels of each series of an instant query.
func (p *prometheus) query(ctx context.Context, expr string) (series []map[string]string, err error) {
	q, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+p.address+"/api/v1/query?query="+url.QueryEscape(expr), nil)
	if err != nil {
		return nil, err
	}
	answer, err := http.DefaultClient.Do(q)
	if err != nil {
		return nil, err
	}
	defer answer.Body.Close()
	var body struct {
		Error string
		Data  struct {
			Result []struct{ Metric map[string]string }
		}
	}
	if err := json.NewDecoder(answer.Body).Decode(&body); err != nil || body.Error != "" {
		return nil, fmt.Errorf("%s: %s %s, %v", expr, answer.Status, body.Error, err)
	}
	for _, r := range body.Data.Result {
		series = append(series, r.Metric)
	}
	return series, nil
}

// await waits until a query has results, or until it has none.
func (p *prometheus) await(t *testing.T, expr string, results bool) {
	t.Helper()
	harness.Eventually(t, func(ctx context.Context) error {
		series, err := p.query(ctx, expr)
		if err == nil && len(series) > 0 == results {
			return nil
		}
		time.Sleep(500 * time.Millisecond) // Await alone would keep a processor busy
		return errors.Join(fmt.Errorf("%s returns %v", expr, series), err)
	})
}

func (p *prometheus) awaitFiring(t *testing.T, alerts string) {
	t.Helper()
	for _, name := range strings.Fields(alerts) {
		p.await(t, fmt.Sprintf(`ALERTS{alertstate="firing", alertname="Understudy%s"}`, name), true)
	}
}

func (p *prometheus) awaitQuiet(t *testing.T) {
	t.Helper()
	p.await(t, "ALERTS", false)
}

// healthyPair leaves a pair alone, under traffic, for longer than any rule waits. No alert may
// fire, and every panel of the dashboard has to have data.
func healthyPair(t *testing.T, r *rig) (expectation, func()) {
	if p := r.prometheus; p != nil {
		clients, err := load.Start(t.Context(), load.Options{
			URLs:   r.primary.URLs(),
			Queues: []load.Queue{{Name: "work", Producers: 1}},
			Rate:   1,
		})
		must(t, err)
		defer clients.Stop()
		p.await(t, `min(count_over_time(understudy_health[10m])) >= 35 and count(up == 1) == 12`, true)
		if series, err := p.query(t.Context(), `count_over_time(ALERTS{alertstate="firing"}[10m])`); err != nil || len(series) > 0 {
			t.Errorf("alerts on a healthy pair: %v, %v", series, err)
		}
		// This pair has none of these. The test of the declared deployment queries their panels.
		absent := regexp.MustCompile(`_problem|_protected|_witness_|_backup_|_sidecar_|_vhost_limit`)
		variables := strings.NewReplacer("$broker", ".*", "$site", ".+", "$vhost", ".+", "$instance", ".+", "$__rate_interval", "1m")
		for _, expr := range dashboardQueries(t) {
			p.await(t, variables.Replace(expr), !absent.MatchString(expr))
		}
	}
	return green, func() {}
}
