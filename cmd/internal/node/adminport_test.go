package node

import (
	"bufio"
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/host/certs"
	"github.com/understudy-mq/understudy/cmd/internal/host/certs/certstest"
	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest"
)

// secured starts a node whose admin port speaks HTTPS.
func secured(t *testing.T) (*Node, *certstest.Authority, certs.Files) {
	t.Helper()
	authority := certstest.New(t)
	files, _ := authority.Issue("admin")
	c := settings(t, 1)
	c.AdminTLSCert = files.Cert
	c.AdminTLSKey = files.Key
	c.Metrics = "127.0.0.1:0"
	n := start(t, c)
	ready(t, n)
	return n, authority, files
}

// byName replaces 127.0.0.1 in an address by localhost, the name in the test certificates.
func byName(address string) string { return strings.Replace(address, "127.0.0.1", "localhost", 1) }

// visitor is a client of the admin port that keeps its connection.
type visitor struct {
	*tls.Conn
	in *bufio.Reader
}

func visit(t *testing.T, n *Node, a *certstest.Authority) visitor {
	t.Helper()
	c, err := tls.Dial("tcp", address(n, protocolHTTPS), &tls.Config{RootCAs: a.Pool(), ServerName: "localhost"})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close() })
	return visitor{c, bufio.NewReader(c)}
}

// ask gets a path, and returns the response and the serial number of the server's certificate.
func (v visitor) ask(t *testing.T, path string) (*http.Response, int64) {
	t.Helper()
	if err := v.SetDeadline(time.Now().Add(timeout)); err != nil {
		t.Fatal(err)
	}
	fmt.Fprintf(v, "GET %s HTTP/1.1\r\nHost: localhost\r\n\r\n", path)
	answer, err := http.ReadResponse(v.in, nil)
	if err != nil {
		t.Fatal(err)
	}
	_, _ = io.Copy(io.Discard, answer.Body)
	return answer, v.ConnectionState().PeerCertificates[0].SerialNumber.Int64()
}

func TestARenewedCertificateIsUsedWithoutClosingConnections(t *testing.T) {
	n, authority, files := secured(t)
	before := visit(t, n, authority)
	answer, first := before.ask(t, "/health/ready")
	if answer.StatusCode != http.StatusOK || !strings.HasPrefix(answer.Header.Get("Strict-Transport-Security"), "max-age=") {
		t.Errorf("%s %v", answer.Status, answer.Header)
	}
	_, renewed := authority.Issue("admin")
	for _, file := range []string{files.Cert, files.Key} { // file times may be too coarse to show the change
		if err := os.Chtimes(file, time.Time{}, time.Now().Add(time.Minute)); err != nil {
			t.Fatal(err)
		}
	}
	if _, serial := visit(t, n, authority).ask(t, "/health/ready"); serial != renewed || serial == first {
		t.Errorf("the next handshake shows certificate %d, want %d", serial, renewed)
	}
	if answer, _ := before.ask(t, "/health/ready"); answer.StatusCode != http.StatusOK {
		t.Errorf("who came before is told %s", answer.Status)
	}
}

func TestWithACertificateTheAdminPortSpeaksHTTPSAlone(t *testing.T) {
	n, _, _ := secured(t)
	answer, err := http.Get("http://" + address(n, protocolHTTPS) + "/health/ready")
	if err != nil || answer.StatusCode != http.StatusBadRequest {
		t.Errorf("in the clear it answers %v, %v", answer, err)
	}
	c := settings(t, 2)
	c.AdminTLSCert, c.AdminTLSKey = "/no/such/cert", "/no/such/key"
	_, err = Start(context.Background(), options(t, c))
	wantError(t, err, "--admin-tls-cert: ", "/no/such/cert")
}

func TestThePortForMetricsIsPlainAndShowsThemAndHealthAlone(t *testing.T) {
	t.Parallel()
	n, _, _ := secured(t)
	for path, want := range map[string]int{
		"/metrics":            200,
		"/metrics/per-object": 403,
		"/metrics/detailed":   403,
		"/health/live":        200,
		"/health/ready":       200,
		"/health/may-stop":    200,
		"/":                   404,
		"/metrics/vhosts":     404,
		"/api/login":          404,
		"/api/overview":       404,
		"/api/whoami":         404,
		"/debug/pprof/":       404,
	} {
		answer, err := http.Get("http://" + address(n, protocolPrometheus) + path)
		if err != nil || answer.StatusCode != want {
			t.Errorf("%s: %v, %v, want %d", path, answer, err, want)
		}
	}
	n.serveStarting("it waits", map[string]http.HandlerFunc{"/api/link": func(http.ResponseWriter, *http.Request) {}})
	for path, want := range map[string]int{"/health/live": 200, "/health/ready": 503, "/api/link": 404} {
		w := httptest.NewRecorder()
		n.metricsHandler.ServeHTTP(w, httptest.NewRequest("GET", path, nil))
		if w.Code != want {
			t.Errorf("before the node has started, %s: %d, want %d", path, w.Code, want)
		}
	}
}

func TestThePortForMetricsCanHaveACertificateOfItsOwn(t *testing.T) {
	simulate(t, func(t *testing.T) {
		authority := certstest.New(t)
		files, _ := authority.Issue("metrics")
		c := settings(t, 1)
		c.MetricsTLS = "127.0.0.1:0"
		c.MetricsTLSCert = files.Cert
		c.MetricsTLSKey = files.Key
		n := start(t, c)
		ready(t, n)
		plain := nodetest.ConnectFrom(t, "127.0.0.1", address(n, protocolPrometheusTLS))
		conn := tls.Client(plain, &tls.Config{RootCAs: authority.Pool(), ServerName: "localhost"})
		v := visitor{conn, bufio.NewReader(conn)}
		for path, want := range map[string]int{"/metrics": 200, "/health/ready": 200, "/api/overview": 404} {
			if answer, _ := v.ask(t, path); answer.StatusCode != want {
				t.Errorf("%s: %s, want %d", path, answer.Status, want)
			}
		}
		if watched := n.management.Certificates(); len(watched) != 1 || watched[0].Listener != protocolPrometheusTLS {
			t.Errorf("the expiry of these certificates is watched: %v", watched)
		}
	})
}

func TestANodeJoinsByHTTPS(t *testing.T) {
	simulate(t, func(t *testing.T) {
		first, _, files := secured(t)
		at := byName(address(first, protocolHTTPS))
		c := settings(t, 2)
		for _, wrong := range []struct{ join, says string }{
			{"http://" + at, "start its URL with https://"},
			{"https://" + at, "with --admin-ca"},
		} {
			c.Join = wrong.join
			_, err := Start(context.Background(), options(t, c))
			wantError(t, err, wrong.says)
		}
		c.AdminCA = files.CA
		ready(t, start(t, c))
	})
}
