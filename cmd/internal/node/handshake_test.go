package node

import (
	"crypto/tls"
	"io"
	"net"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/config"
)

func TestAStalledHandshakeEndsAfterItsConfiguredTimeout(t *testing.T) {
	for _, x := range []struct {
		amqpSeconds, tlsSeconds int64
		amqp, tls               time.Duration
	}{
		{0, 0, 10 * time.Second, 5 * time.Second},
		{2, 20, 2 * time.Second, 20 * time.Second},
		{30, 1, 30 * time.Second, time.Second},
	} {
		change := func(c *config.Config) {
			c.HandshakeTimeout = x.amqpSeconds
			c.TLSHandshakeTimeout = x.tlsSeconds
		}
		withAllDoors(t, change, func(t *testing.T, _ *Node, doors []door) {
			for _, d := range doors {
				kind, _ := api.ClientPortOf(d.name)
				if kind.TLS {
					d.checkStalled(t, d.dial(t, visitorIP, ""), d.unfinished(), x.tls)
				}
				if kind.Protocol != "amqp" {
					continue
				}
				starts := []string{"AM", d.greeting}
				if kind.WebSocket {
					starts = []string{"GE", upgradeRequest}
				}
				for _, sent := range starts {
					conn := d.dial(t, visitorIP, "")
					if kind.TLS {
						conn = tls.Client(conn, d.tls)
					}
					d.checkStalled(t, conn, sent, x.amqp)
				}
			}
		})
	}
}

const upgradeRequest = "GET /ws HTTP/1.1\r\nHost: node\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n" +
	"Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\n\r\n"

// checkStalled sends the start of a handshake, and checks when the node closes the connection.
func (d door) checkStalled(t *testing.T, conn net.Conn, sent string, want time.Duration) {
	t.Helper()
	began := time.Now()
	wantSuccess(t, conn.SetDeadline(began.Add(time.Minute)))
	_, err := io.WriteString(conn, sent)
	wantSuccess(t, err)
	_, _ = io.Copy(io.Discard, conn) // a reset ends the connection too
	if took := time.Since(began).Round(time.Second); took != want {
		t.Errorf("%s: a client that has sent %q stays for %v, want %v", d.name, sent, took, want)
	}
}
