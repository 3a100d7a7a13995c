package node

import (
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/admin/management"
	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/config"
	"github.com/understudy-mq/understudy/cmd/internal/host/certs/certstest"
	"github.com/understudy-mq/understudy/cmd/internal/testing/mqtttest"
	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest"
)

// crowdSize exceeds the number of handshakes, and of the connections of every port but the clients'.
const crowdSize = 1050

// The addresses of the clients in these tests.
const (
	crowdIP    = "127.0.0.2"
	visitorIP  = "127.0.0.3"
	balancerIP = "127.0.0.4"
)

// door is a listener, and the way in which a client begins to talk to it.
type door struct {
	name, address string
	greeting      string      // gets a reply, but only once it is complete
	tls           *tls.Config // nil without TLS
	proxied       bool        // clients come through the load balancer
}

func mqttGreeting(id string) string {
	body := mqtttest.Text("MQTT") + "\x04\xc2\x00\x00" + mqtttest.Text(id) + mqtttest.Text("guest") + mqtttest.Text("guest")
	return string([]byte{0x10, byte(len(body))}) + body
}

func doorOf(t *testing.T, l api.Listener, secure *tls.Config) door {
	d := door{name: l.Protocol, address: net.JoinHostPort(l.IPAddress, fmt.Sprint(l.Port))}
	kind, _ := api.ClientPortOf(l.Protocol)
	if kind.TLS || l.Protocol == protocolPrometheusTLS {
		d.tls = secure
	}
	switch {
	case kind.WebSocket:
		d.greeting = "GET /ws HTTP/1.1\r\nHost: node\r\n\r\n"
	case kind.Protocol == "amqp":
		d.greeting = "AMQP\x00\x00\x09\x01"
	case kind.Protocol == "mqtt":
		d.greeting = mqttGreeting("visitor")
	case kind.Protocol == "stomp":
		d.greeting = "CONNECT\naccept-version:1.2\nlogin:guest\npasscode:guest\n\n\x00"
	case l.Protocol == management.ProtocolClustering:
		d.greeting = "USPEER\r\n"
	case l.Protocol == protocolHTTP, l.Protocol == protocolPrometheus, l.Protocol == protocolPrometheusTLS, l.Protocol == protocolLink:
		d.greeting = "POST /missing HTTP/1.1\r\nHost: node\r\nContent-Length: 2\r\n\r\n{}"
	default:
		t.Fatalf("add the listener %q to this test", l.Protocol)
	}
	return d
}

// dial connects from an address, and sends the first bytes.
func (d door) dial(t *testing.T, from, first string) net.Conn {
	t.Helper()
	if d.proxied {
		first = "PROXY TCP4 " + from + " 127.0.0.1 1000 2000\r\n" + first
		from = balancerIP
	}
	conn := nodetest.ConnectFrom(t, from, d.address)
	if first != "" {
		_, _ = io.WriteString(conn, first) // the node may have closed the connection
	}
	return conn
}

// unfinished returns the start of a handshake, after which the node waits for more.
func (d door) unfinished() string {
	if d.tls != nil {
		return "\x16\x03\x01\x02\x00\x01"
	}
	return d.greeting[:len(d.greeting)-1]
}

// visit returns an error unless a client gets a reply within half a second.
func (d door) visit(t *testing.T, from string) error {
	conn := d.dial(t, from, "")
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(500 * time.Millisecond))
	if d.tls != nil {
		conn = tls.Client(conn, d.tls)
	}
	if _, err := io.WriteString(conn, d.greeting); err != nil {
		return err
	}
	_, err := conn.Read(make([]byte, 1))
	if d.name == management.ProtocolClustering && errors.Is(err, os.ErrDeadlineExceeded) {
		return nil // the node has kept the connection, and waits for the hello
	}
	return err
}

// checkCrowded visits a door while a crowd has sent the same bytes on each of its connections.
func (d door) checkCrowded(t *testing.T, sent string, visitors ...string) {
	var conns []net.Conn
	for range crowdSize {
		conns = append(conns, d.dial(t, crowdIP, sent))
	}
	time.Sleep(time.Second) // until then the crowd counts as honest
	for _, from := range visitors {
		if err := d.visit(t, from); err != nil {
			t.Errorf("%s (proxied: %v): %s is not served beside a crowd that has sent %q: %v", d.name, d.proxied, from, sent, err)
		}
	}
	for _, conn := range conns {
		_ = conn.Close()
	}
	settle()
}

// withAllDoors runs a test on a node that has every kind of listener.
func withAllDoors(t *testing.T, change func(*config.Config), test func(t *testing.T, n *Node, doors []door)) {
	nodetest.Simulate(t, func(t *testing.T) {
		authority := certstest.New(t)
		files, _ := authority.Issue("node")
		c := nodetest.Settings(t, 1)
		c.TLSCert = files.Cert
		c.TLSKey = files.Key
		c.MetricsTLSCert = files.Cert
		c.MetricsTLSKey = files.Key
		c.ProxyProtocolFrom = balancerIP
		c.LinkServeTokenFile = filepath.Join(t.TempDir(), "token")
		wantSuccess(t, os.WriteFile(c.LinkServeTokenFile, []byte(strings.Repeat("t", 32)), 0o600))
		for _, address := range []*string{
			&c.AMQPS, &c.WebAMQP, &c.WebAMQPS, &c.MQTT, &c.MQTTS, &c.WebMQTT, &c.WebMQTTS,
			&c.STOMP, &c.STOMPS, &c.WebSTOMP, &c.WebSTOMPS, &c.Metrics, &c.MetricsTLS,
		} {
			*address = "127.0.0.1:0"
		}
		change(&c)
		n := start(t, c)
		nodetest.Ready(t, n)
		for _, p := range n.wantedPorts() {
			if p.address == "" {
				t.Fatalf("turn --%s on in this test", p.flag)
			}
		}
		var doors []door
		for _, l := range n.Listeners() {
			doors = append(doors, doorOf(t, l, &tls.Config{RootCAs: authority.Pool(), ServerName: "localhost"}))
		}
		test(t, n, doors)
	})
}

func TestOneAddressCannotOccupyAnyListener(t *testing.T) {
	withAllDoors(t, func(*config.Config) {}, func(t *testing.T, _ *Node, doors []door) {
		for _, d := range doors {
			d.checkCrowded(t, "", visitorIP, crowdIP)
			d.checkCrowded(t, d.unfinished(), visitorIP)
		}
	})
}

func TestClientsOfALoadBalancerCountUnderTheirOwnAddresses(t *testing.T) {
	withAllDoors(t, func(*config.Config) {}, func(t *testing.T, _ *Node, doors []door) {
		for _, d := range doors[:2] { // without and with TLS
			d.proxied = true
			d.checkCrowded(t, d.unfinished(), visitorIP)
		}
	})
}

func TestUnfinishedHandshakesGiveWayAtTheLimitOfConnections(t *testing.T) {
	withAllDoors(t, func(c *config.Config) { c.ConnectionsMax = 100 }, func(t *testing.T, n *Node, doors []door) {
		open := nodetest.Dial(t, n)
		doors[0].checkCrowded(t, "", visitorIP, crowdIP)
		doors[0].checkCrowded(t, doors[0].unfinished(), visitorIP)
		nodetest.Send(t, open, "q", "an open connection is never displaced")
	})
}

func TestASlowFleetBehindOneAddressLosesNoConnection(t *testing.T) {
	withAllDoors(t, func(*config.Config) {}, func(t *testing.T, n *Node, _ []door) {
		d := door{address: nodetest.Address(n, "mqtt")}
		var fleet []net.Conn
		for range min(2*crowdSize, n.ClientsMax()) {
			fleet = append(fleet, d.dial(t, crowdIP, "\x10"))
		}
		time.Sleep(5 * time.Second)
		for i, conn := range fleet {
			_, _ = io.WriteString(conn, strings.TrimPrefix(mqttGreeting(fmt.Sprint(i)), "\x10")) // the read fails too
		}
		for i, conn := range fleet {
			reply := make([]byte, 4)
			if _, err := io.ReadFull(conn, reply); string(reply) != "\x20\x02\x00\x00" {
				t.Fatalf("device %d gets %q instead of a CONNACK: %v", i, reply, err)
			}
		}
	})
}
