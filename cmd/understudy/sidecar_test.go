package main

import (
	"io"
	"net/http"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/cmd/internal/host/certs/certstest"
	"github.com/understudy-mq/understudy/internal/loopback"
)

// startSidecar starts a sidecar that gets its node from the environment.
func startSidecar(t *testing.T, to string, args ...string) *server {
	t.Helper()
	ports := loopback.Addresses(t, 2)
	s := &server{t: t, amqp: "amqp://guest:guest@" + ports[0], admin: "http://" + ports[1]}
	s.cmd = program(t, append([]string{"sidecar", "--listen", ports[0], "--metrics", ports[1]}, args...)...)
	s.cmd.Env = append(s.cmd.Env, "UNDERSTUDY_TO="+to)
	s.start()
	return s
}

func (s *server) page(path string) (status int, text string) {
	s.t.Helper()
	answer, err := http.Get(s.admin + path)
	succeeds(s.t, err)
	defer answer.Body.Close()
	body, err := io.ReadAll(answer.Body)
	succeeds(s.t, err)
	return answer.StatusCode, string(body)
}

func (s *server) wantPage(path string, status int, text string) {
	s.t.Helper()
	if got, body := s.page(path); got != status || !strings.Contains(body, text) {
		s.t.Errorf("%s: %d with %q, want %d with %q", path, got, body, status, text)
	}
}

func (s *server) awaitMetric(line string) {
	s.t.Helper()
	for began := time.Now(); time.Since(began) < timeout; time.Sleep(50 * time.Millisecond) {
		if _, body := s.page("/metrics"); strings.Contains(body, line) {
			return
		}
	}
	s.wantPage("/metrics", http.StatusOK, line)
}

func declareExclusive(t *testing.T, url string) *amqp.Channel {
	t.Helper()
	conn, err := amqp.Dial(url)
	succeeds(t, err)
	ch, err := conn.Channel()
	succeeds(t, err)
	_, err = ch.QueueDeclare("mine", false, false, true, false, nil)
	succeeds(t, err)
	return ch
}

func TestAnApplicationGetsItsExclusiveQueueAgainAfterItsSidecarEnds(t *testing.T) {
	t.Parallel()
	node := serveNode(t)
	to := strings.Replace(node.amqp, "guest:guest@", "", 1)
	s := startSidecar(t, to)
	declareExclusive(t, s.amqp)
	s.signal(syscall.SIGKILL)
	s.exit()

	s = startSidecar(t, to, "--stop-timeout", "8s") // the last quarter is for closing the connections
	closed := declareExclusive(t, s.amqp).NotifyClose(make(chan *amqp.Error, 1))
	s.wantPage("/metrics", http.StatusOK, "understudy_sidecar_protected_connections 1\n")
	if out, _, _ := run(t, "connections", "list", "--admin-url", node.admin); !strings.Contains(out, " hidden ") {
		t.Errorf("the connections are\n%s", out)
	}
	s.signal(syscall.SIGTERM)
	if code := s.exit(); code != 0 || !strings.Contains(s.log.String(), "a node") {
		t.Errorf("exit %d after\n%s", code, s.log)
	}
	if why := <-closed; why == nil || why.Code != amqp.ConnectionForced {
		t.Errorf("the application was closed with %v", why)
	}
	declareExclusive(t, node.amqp)
}

func TestASidecarStaysAliveInAnOutageAndStopsInTime(t *testing.T) {
	t.Parallel()
	node := serveNode(t)
	s := startSidecar(t, strings.Replace(node.amqp, "guest:guest@", "", 1), "--stop-timeout", "100ms")
	ch := declareExclusive(t, s.amqp)
	node.signal(syscall.SIGKILL)
	node.exit()
	succeeds(t, ch.Publish("", "mine", false, false, amqp.Publishing{}))
	s.wantPage("/health/active", http.StatusServiceUnavailable, "no node accepts")
	s.wantPage("/health/live", http.StatusOK, "ok")
	s.wantPage("/health/ready", http.StatusOK, "ok")
	s.signal(syscall.SIGTERM)
	if code := s.exit(); code != exitFailure || !strings.Contains(s.log.String(), "1 publishes were discarded") {
		t.Errorf("exit %d after\n%s", code, s.log)
	}
}

func TestAStoppingSidecarServesUntilItsApplicationCloses(t *testing.T) {
	t.Parallel()
	node := serveNode(t)
	s := startSidecar(t, strings.Replace(node.amqp, "guest:guest@", "", 1), "--stop-timeout", "1h", "--long-jobs")
	conn, err := amqp.Dial(s.amqp)
	succeeds(t, err)
	s.signal(syscall.SIGHUP) // is ignored
	s.signal(syscall.SIGTERM)
	time.Sleep(3 * time.Second) // a job that is longer than the stop of an idle sidecar
	_, err = conn.Channel()
	succeeds(t, err)
	succeeds(t, conn.Close())
	if code := s.exit(); code != 0 {
		t.Errorf("exit %d after\n%s", code, s.log)
	}
}

func TestASidecarThatHasDiscardedAPublishSaysSoAtItsStop(t *testing.T) {
	t.Parallel()
	node := serveNode(t)
	address := strings.Trim(strings.TrimPrefix(node.amqp, "amqp://guest:guest@"), "/")
	s := startSidecar(t, address, "--outage-timeout", "3s")
	ch := declareExclusive(t, s.amqp)
	node.signal(syscall.SIGKILL)
	node.exit()
	succeeds(t, ch.Publish("", "mine", false, false, amqp.Publishing{}))

	// The vhost is deleted while the node listens elsewhere, so the publish can never be stored.
	data := node.data
	node = serveNode(t, "--data", data)
	if _, errors, code := run(t, "vhosts", "delete", "/", "--yes", "--admin-url", node.admin); code != 0 {
		t.Fatal(errors)
	}
	node.signal(syscall.SIGKILL)
	node.exit()
	serveNode(t, "--data", data, "--amqp", address)
	s.awaitMetric("understudy_sidecar_discarded_publishes_total 1\n")
	s.signal(syscall.SIGTERM)
	if code := s.exit(); code != exitFailure || !strings.Contains(s.log.String(), "discarded before the stop") {
		t.Errorf("exit %d after\n%s", code, s.log)
	}
}

func TestASidecarUsesRenewedCertificates(t *testing.T) {
	t.Parallel()
	ca := certstest.New(t)
	own, _ := ca.Issue("node")
	address := loopback.Addresses(t, 1)[0]
	serveNode(t, "--amqps", address, "--tls-cert", own.Cert, "--tls-key", own.Key, "--tls-ca", own.CA, "--tls-login-from", "common_name")
	old, _ := certstest.New(t).Issue("stranger")
	to := strings.Replace(address, "127.0.0.1", "amqps://localhost", 1)
	s := startSidecar(t, to, "--tls-ca", old.CA, "--tls-cert", old.Cert, "--tls-key", old.Key)
	renewed, _ := ca.Issue("guest")
	succeeds(t, os.Rename(renewed.Cert, old.Cert))
	succeeds(t, os.Rename(renewed.Key, old.Key))
	succeeds(t, os.Remove(old.CA))
	succeeds(t, os.Symlink(own.CA, old.CA))
	conn, err := amqp.DialConfig(s.amqp, amqp.Config{SASL: []amqp.Authentication{&amqp.ExternalAuth{}}})
	succeeds(t, err)
	succeeds(t, conn.Close())
}

func TestASidecarExplainsWrongFlags(t *testing.T) {
	ports := loopback.Addresses(t, 2)
	to := "--to " + ports[0]
	for args, want := range map[string]string{
		"":                                   "UNDERSTUDY_TO",
		"--to amqp://app:secret@" + ports[0]: "no login",
		to + " --memory-limit 64":            "at least 1MiB",
		to + " --outage-timeout 0s":          "positive",
		to + " --metrics nowhere":            "--metrics must be",
		to + " --tls-key key.pem":            "both --tls-cert and --tls-key",
	} {
		_, errors, code := run(t, strings.Fields("sidecar --listen "+ports[1]+" "+args)...)
		if code != exitUsage || !strings.Contains(errors, want) || strings.Contains(errors, "secret") {
			t.Errorf("%s: exit %d with %q, want %q", args, code, errors, want)
		}
	}
}
