//go:build interop

package haproxy

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	amqp10 "github.com/Azure/go-amqp"
	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/internal/loopback"
	"github.com/understudy-mq/understudy/interop/internal/harness"
)

func TestMain(m *testing.M) { os.Exit(harness.Main(m)) }

// remote is an address of the test's namespace that does not count as loopback.
const remote = "192.0.2.7"

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func run(t *testing.T, program string, args ...string) {
	t.Helper()
	if out, err := exec.Command(program, args...).CombinedOutput(); err != nil {
		t.Fatalf("%s: %v\n%s", program, err, out)
	}
}

// logins has a login for each AMQP version. The password is the user's name.
var logins = map[string]func(nc net.Conn, user string) error{
	"0-9-1": func(nc net.Conn, user string) error {
		_, err := amqp.Open(nc, amqp.Config{Vhost: "/", SASL: []amqp.Authentication{&amqp.PlainAuth{Username: user, Password: user}}})
		return err
	},
	"1.0": func(nc net.Conn, user string) error {
		_, err := amqp10.NewConn(context.Background(), nc, &amqp10.ConnOptions{SASLType: amqp10.SASLTypePlain(user, user)})
		return err
	},
}

func TestANodeBehindHAProxySeesTheClientsAddress(t *testing.T) {
	if !harness.InNamespace(t) {
		return
	}
	run(t, "ip", "link", "set", "lo", "up")
	run(t, "ip", "address", "add", remote+"/32", "dev", "lo")
	cert := filepath.Join(t.TempDir(), "node.crt")
	run(t, "openssl", "req", "-x509", "-newkey", "ed25519", "-nodes", "-subj", "/CN=node", "-addext", "subjectAltName=DNS:localhost",
		"-out", cert, "-keyout", cert+".key")
	pem, err := os.ReadFile(cert)
	must(t, err)
	client := &tls.Config{RootCAs: x509.NewCertPool(), ServerName: "localhost"}
	client.RootCAs.AppendCertsFromPEM(pem)
	amqps := loopback.Addresses(t, 1)[0]
	n := harness.StartNode(t, harness.Options{Args: []string{
		"--proxy-protocol-from=127.0.0.1", "--amqps=" + amqps, "--tls-cert=" + cert, "--tls-key=" + cert + ".key",
	}})
	must(t, n.Put(t.Context(), "/api/users/app", `{"password":"app","tags":""}`))
	must(t, n.Put(t.Context(), "/api/permissions/%2F/app", `{"configure":".*","write":".*","read":".*"}`))
	for _, option := range []string{"send-proxy", "send-proxy-v2"} {
		for server, secure := range map[string]*tls.Config{n.AMQP: nil, amqps: client} {
			front := startHAProxy(t, server, option)
			for version, login := range logins {
				t.Run(fmt.Sprintf("%s, TLS %v, AMQP %s", option, secure != nil, version), func(t *testing.T) {
					must(t, login(connect(t, "127.0.0.1", front, secure), "guest"))
					refused := connect(t, remote, front, secure)
					if login(refused, "guest") == nil {
						t.Error("guest logged in from a remote address")
					}
					wantAudited(t, n, refused)
					admitted := connect(t, remote, front, secure)
					must(t, login(admitted, "app"))
					wantListed(t, n, listed{admitted.LocalAddr().String() + " -> " + front, remote, secure != nil})
				})
			}
		}
	}
	if log := n.LogTail(1 << 20); strings.Contains(log, "PROXY") {
		t.Errorf("HAProxy's health checks caused a warning:\n%s", log)
	}
}

// startHAProxy returns the address of a new balancer in front of server.
func startHAProxy(t *testing.T, server, option string) string {
	front := loopback.Addresses(t, 1)[0]
	file := filepath.Join(t.TempDir(), "haproxy.cfg")
	must(t, os.WriteFile(file, fmt.Appendf(nil, `global
	maxconn 100
listen amqp
	bind %s
	mode tcp
	timeout connect 1m
	timeout client 3m
	timeout server 3m
	server node %s check %s
`, front, server, option), 0o600))
	cmd := exec.CommandContext(t.Context(), "haproxy", "-db", "-f", file)
	cmd.Stderr = t.Output()
	must(t, cmd.Start())
	t.Cleanup(func() { _ = cmd.Wait() })
	return front
}

// connect retries until HAProxy listens.
func connect(t *testing.T, from, to string, secure *tls.Config) (nc net.Conn) {
	dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(from)}}
	harness.Eventually(t, func(ctx context.Context) (err error) {
		nc, err = dialer.DialContext(ctx, "tcp", to)
		return err
	})
	t.Cleanup(func() { _ = nc.Close() })
	if secure != nil {
		return tls.Client(nc, secure)
	}
	return nc
}

type listed struct {
	Name string `json:"name"`
	Peer string `json:"peer_host"`
	SSL  bool   `json:"ssl"`
}

func wantListed(t *testing.T, n *harness.Node, want listed) {
	var rows []listed
	must(t, n.Get(t.Context(), "/api/connections", &rows))
	if !slices.Contains(rows, want) {
		t.Errorf("the connections %v do not include %v", rows, want)
	}
}

func wantAudited(t *testing.T, n *harness.Node, nc net.Conn) {
	harness.Eventually(t, func(context.Context) error {
		log, err := os.ReadFile(filepath.Join(n.Data, "audit.jsonl"))
		if err == nil && !strings.Contains(string(log), nc.LocalAddr().String()) {
			return fmt.Errorf("the audit log does not name %s:\n%s", nc.LocalAddr(), log)
		}
		return err
	})
}
