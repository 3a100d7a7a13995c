package manual

import (
	"context"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/johannesboyne/gofakes3"
	"github.com/johannesboyne/gofakes3/backend/s3mem"
	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/interop/internal/harness"
)

const (
	declaredPair = "declared#from-six-hosts-to-a-protected-pair"
	changes      = "declared#change-the-deployment"
	httpClients  = "declared#terraform-and-other-http-clients"
)

func TestADeclaredPairTakesThreeCommandsOnEachHostAndSevenOthers(t *testing.T) {
	all, err := pages()
	must(t, err)
	hosts := &sites{roles: roles{primary: firstSite, standby: secondSite}}
	commands := map[string]int{}
	for _, step := range stepsOf(all, declaredPair) {
		text := strings.ReplaceAll(step.block.text, "\\\n", "")
		n := strings.Count(hostComment.ReplaceAllString(text, ""), "\n") + strings.Count(text, "&&")
		if !hostComment.MatchString(text) {
			commands[localhost] += n
			continue
		}
		for _, host := range hosts.hostsOf(text) {
			commands[host] += n
		}
	}
	for host, n := range commands {
		if n > 7 || (n > 3 && host != localhost) {
			t.Errorf("%s takes %d commands", host, n)
		}
	}
}

// declared follows the page on the declared deployment.
type declared struct {
	*deployment
	password string
}

// deploy follows the page's first section.
func deploy(t *testing.T) *declared {
	all, err := pages()
	must(t, err)
	t.Cleanup(func() { save(t, all["declared"]) })
	steps := stepsOf(all, declaredPair)
	d := &declared{deployment: newDeployment(t, all)}
	d.run(strings.TrimSpace(steps[0].block.text)+d.provideThirdParties(), localhost)
	d.moveToLoopback()
	d.password = strings.TrimSpace(d.run("cat mq/password", localhost))
	for _, step := range steps[1:] {
		d.take(step.block)
	}
	d.await("understudy backup show", func(output string) bool { return strings.HasPrefix(squeeze(output), "State running") })
	return d
}

func TestADeclaredPairKeepsAConfirmedMessageThroughTheLossOfItsPrimary(t *testing.T) {
	t.Parallel()
	d := deploy(t)
	steps := stepsOf(d.pages, declaredPair)
	distribute, startNodes, check := steps[1].block, steps[2].block, steps[5].block
	d.awaitMonitoring()
	ch := d.connect("admin:"+d.password, 2*harness.Timeout)
	d.rotateSecrets()
	putQueue := d.startBalancer()
	putQueue("orders")

	d.publish(ch, "before")
	d.awaitDashboard()
	if strings.HasPrefix(d.run("understudy health active --admin-url https://10.0.1.1:15672 || true", localhost), "ok") {
		d.exchangeSites() // a busy host has caused a failover
	}
	d.destroy(nodesOf(d.primary)...)
	d.publish(ch, "after")
	for _, want := range []string{"before", "after", ""} {
		if got, _, err := ch.Get("orders", true); err != nil || string(got.Body) != want {
			t.Fatalf("got the message %q (error: %v), want %q", got.Body, err, want)
		}
	}

	survivor := map[string]string{firstSite: "west", secondSite: "east"}[d.primary]
	d.awaitQuery(fmt.Sprintf(`understudy_vhost_queues{vhost="/", site=%q} == 1`, survivor))

	// The same files make the lost site the standby, which HTTP clients must avoid although it is listed first.
	d.take(distribute)
	d.takeOn(nodesOf(d.primary), startNodes)
	d.take(check)
	putQueue("invoices")
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// rotateSecrets follows the section on changes once for each step of its rotation.
func (d *declared) rotateSecrets() {
	steps := stepsOf(d.pages, changes)
	described, example, old := d.run("cat mq/deployment.yaml", localhost), steps[0].block.text, d.run("cat mq/peer-secret", localhost)
	settings, _, _ := strings.Cut(example, "rotate:")
	for _, added := range []string{example, strings.ReplaceAll(example, ": add", ": use"), settings} {
		d.file("mq/deployment.yaml", d.localize(described, localhost)+added)
		write, distribute, _ := strings.Cut(steps[1].block.text, "\n")
		d.run(write, localhost)
		d.moveToLoopback()
		d.run(distribute, localhost)
		for _, step := range steps[2:] {
			d.take(step.block)
		}
	}
	if now := d.run("cat 10.0.0.1/etc/peer-secret", localhost); strings.Contains(now, strings.TrimSpace(old)) {
		d.t.Fatal("a node still has the old secret")
	}
}

// provideThirdParties provides what the page lists before its steps, and returns the flags for its own S3 store.
func (d *declared) provideThirdParties() (flags string) {
	d.startWitness(d.witness)
	buckets := s3mem.New()
	must(d.t, buckets.CreateBucket("backups"))
	store := httptest.NewTLSServer(gofakes3.New(buckets).Server())
	d.t.Cleanup(func() {
		d.kill()
		store.Close()
	})
	d.file("s3-ca.crt", string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: store.Certificate().Raw})))
	d.file("s3-keys", "a-key:a-secret-key\n")
	alerts, err := os.ReadFile("../../../deploy/monitoring/alerts.yaml")
	must(d.t, err)
	d.file("alerts.yaml", string(alerts))
	return " --s3-endpoint " + store.URL + " --s3-ca s3-ca.crt\n"
}

// moveToLoopback gives the written files the test's ports and directories. The longer delay keeps a
// busy test host from causing a failover.
func (d *declared) moveToLoopback() {
	d.run("rm -rf written; cp -a mq written", localhost)
	edit := func(name, host, defaults string) {
		text, err := os.ReadFile(filepath.Join(d.dir, "mq", name))
		must(d.t, err)
		d.file(filepath.Join("mq", name), d.localize(strings.ReplaceAll(string(text), "0.0.0.0:", host+":")+defaults, host))
	}
	for host := range strings.FieldsSeq(d.run("ls mq/hosts", localhost)) {
		edit("hosts/"+host+"/understudy.yaml", host, "link: :7500\nfailover-after: 10s\n")
	}
	edit("sidecar/sidecar.env", "127.0.3.1", "UNDERSTUDY_LISTEN=127.0.0.1:5672\n")
	edit("prometheus/prometheus.yml", localhost, "")
	edit("operator.env", localhost, "")
	d.run("prometheus_address=10.0.3.2:9090", localhost)
}

// take runs a block on the hosts that it names, or else on the reader's computer.
func (d *declared) take(b *block) {
	d.t.Helper()
	if hostComment.MatchString(b.text) {
		d.takeOn(d.hostsOf(b.text), b)
		return
	}
	compare(d.t, b, func(suffix string) string { return d.run(strings.TrimSpace(b.text)+suffix, localhost) })
}

// takeOn runs a block in the home directories of hosts, which have only what the reader has copied there.
func (d *declared) takeOn(hosts []string, b *block) {
	d.t.Helper()
	for _, host := range hosts {
		d.run("cd "+host+"/home\n"+strings.ReplaceAll(b.text, firstSite+"1", host), loopbackOf(host))
	}
}

// awaitHTTP repeats a request until it succeeds, and its response has a text.
func (d *declared) awaitHTTP(method, target, body, want string) {
	d.t.Helper()
	client := http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	harness.Eventually(d.t, func(ctx context.Context) error {
		time.Sleep(pollInterval)
		r, err := http.NewRequestWithContext(ctx, method, target, strings.NewReader(body))
		if err != nil {
			return err
		}
		r.Header.Set("Content-Type", "application/json")
		response, err := client.Do(r)
		if err != nil {
			return err
		}
		defer response.Body.Close()
		text, err := io.ReadAll(response.Body)
		if err == nil && (response.StatusCode/100 != 2 || !strings.Contains(string(text), want)) {
			return fmt.Errorf("%s %s: %s: %s", method, target, response.Status, text)
		}
		return err
	})
}

// awaitMonitoring waits until Prometheus has the alerts, and scrapes the sidecar, and six nodes in two jobs.
func (d *declared) awaitMonitoring() {
	d.t.Helper()
	d.awaitHTTP(http.MethodGet, d.localize(prometheusAPI, localhost)+"rules", "", "UnderstudyDown")
	d.awaitQuery(`sum(up) == 13 and sum(up{site="east"}) == 6 and sum(up{site="west"}) == 6`)
}

const prometheusAPI = "http://10.0.3.2:9090/api/v1/"

// awaitQuery waits until Prometheus has a result for a query.
func (d *declared) awaitQuery(expr string) {
	d.t.Helper()
	d.awaitHTTP(http.MethodGet, d.localize(prometheusAPI, localhost)+"query?query="+url.QueryEscape(expr), "", `"value"`)
}

// awaitDashboard waits until the first row of the dashboard has data, and so have the panels of a vhost's size and problems.
func (d *declared) awaitDashboard() {
	d.t.Helper()
	d.run("understudy vhosts limits set / max-bytes 1GiB && understudy queues pause orders", localhost)
	text, err := os.ReadFile("../../../deploy/monitoring/dashboard.json")
	must(d.t, err)
	var dashboard struct {
		Panels []struct {
			Title   string
			GridPos struct{ Y int }
			Targets []struct{ Expr string }
		}
	}
	must(d.t, json.Unmarshal(text, &dashboard))
	for _, p := range dashboard.Panels {
		for _, target := range p.Targets {
			if p.GridPos.Y == 1 || p.Title == "Stored bytes" || p.Title == "Problems of vhosts" {
				d.awaitQuery(strings.NewReplacer("$broker", ".*", "$vhost", "/").Replace(target.Expr))
			}
		}
	}
	d.run("understudy queues resume orders", localhost)
}

// startBalancer follows the section for HTTP clients. The function that it returns declares a queue as
// Terraform's provider does.
func (d *declared) startBalancer() (putQueue func(name string)) {
	steps := stepsOf(d.pages, httpClients)
	d.file("haproxy.cfg", d.localize(steps[0].block.text, localhost))
	d.run("PATH=$PATH:/usr/sbin\n{\n"+steps[1].block.text+"} >haproxy.log 2>&1", localhost)
	login := d.run(`echo -n "${RABBITMQ_ENDPOINT/\/\////$RABBITMQ_USERNAME:$RABBITMQ_PASSWORD@}"`, localhost)
	queues := d.localize(login, localhost) + "/api/queues/%2F/"
	return func(name string) {
		d.t.Helper()
		d.awaitHTTP(http.MethodPut, queues+name, `{"durable": true}`, "")
		d.awaitHTTP(http.MethodGet, queues+name, "", name)
	}
}

func (d *declared) sidecarURL(login string) string {
	return "amqp://" + login + "@" + localhost + ":" + d.ports["5672"]
}

// connect opens the application's only channel. It has no code to reconnect, and ends after a time.
func (d *declared) connect(login string, lifetime time.Duration) *amqp.Channel {
	var conn *amqp.Connection
	harness.Eventually(d.t, func(context.Context) (err error) {
		conn, err = amqp.Dial(d.sidecarURL(login))
		return err
	})
	watchdog := time.AfterFunc(lifetime, func() { _ = conn.CloseDeadline(time.Now()) })
	d.t.Cleanup(func() {
		watchdog.Stop()
		_ = conn.CloseDeadline(time.Now())
	})
	ch, err := conn.Channel()
	must(d.t, err)
	must(d.t, ch.Confirm(false))
	return ch
}

func (d *declared) publish(ch *amqp.Channel, body string) {
	d.t.Helper()
	confirm, err := ch.PublishWithDeferredConfirm("", "orders", true, false, amqp.Publishing{Body: []byte(body)})
	must(d.t, err)
	if !confirm.Wait() {
		d.t.Fatalf("the message %q is not confirmed", body)
	}
}
