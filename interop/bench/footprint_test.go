package bench

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"net/http/httptest"
	"os"
	"path/filepath"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/internal/loadgen"
	"github.com/understudy-mq/understudy/internal/loopback"
	"github.com/understudy-mq/understudy/interop/internal/harness"
)

// go test ./interop/bench -run Footprint -count=1 -v -args -measure
// [-only=idle,idle-tls,empty-queue]
//
// TestTheIdleFootprint measures by how much a node's memory grows for a connection with a
// channel, and for an empty queue. Without -measure it shows that this can be measured.
func TestTheIdleFootprint(t *testing.T) {
	for _, x := range []struct {
		name                string
		connections, queues int
		secure              bool
	}{{"idle", 10_000, 0, false}, {"idle-tls", 10_000, 0, true}, {"empty-queue", 0, 100_000, false}} {
		calm := 85 * time.Second // long enough for the first heartbeats, and then for the node to notice that it is idle
		if !*measuring {
			x.connections = x.connections / 1000
			x.queues = x.queues / 1000
			calm = 0
		}
		if !wanted(x.name) {
			continue
		}
		t.Run(x.name, func(t *testing.T) {
			address := loopback.Addresses(t, 1)[0]
			file, trust := certificate(t)
			c := harness.Start(t, harness.Options{Direct: true, Args: []string{"--amqps", address, "--tls-cert", file, "--tls-key", file}})
			url := c.URLs()[0]
			l := load{name: x.name, queues: x.queues}
			before := resident(t, c.Node(1))
			must(t, l.arrange(url, l.declare))
			if x.secure {
				url = "amqps://guest:guest@" + address
			}
			for range x.connections {
				conn, err := amqp.DialConfig(url, amqp.Config{TLSClientConfig: trust})
				must(t, err)
				t.Cleanup(func() { _ = conn.Close() })
				_, err = conn.Channel()
				must(t, err)
			}
			loadgen.Wait(t.Context(), calm)
			n := int64(x.connections + x.queues)
			t.Logf("%s: %d bytes resident for each of %d", x.name, (resident(t, c.Node(1))-before)/n, n)
		})
	}
}

func resident(t *testing.T, n *harness.Node) int64 {
	bytes, err := n.VmRSS()
	must(t, err)
	return bytes
}

// certificate returns a file with httptest's certificate and key, and a client configuration that
// trusts the certificate.
func certificate(t *testing.T) (file string, trust *tls.Config) {
	s := httptest.NewTLSServer(nil)
	defer s.Close()
	key, err := x509.MarshalPKCS8PrivateKey(s.TLS.Certificates[0].PrivateKey)
	must(t, err)
	file, trust = filepath.Join(t.TempDir(), "node.pem"), &tls.Config{RootCAs: x509.NewCertPool()}
	trust.RootCAs.AddCert(s.Certificate())
	text := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: s.Certificate().Raw})
	must(t, os.WriteFile(file, append(text, pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key})...), 0o600))
	return file, trust
}
