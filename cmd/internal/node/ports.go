package node

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log"
	"log/slog"
	"math"
	"net"
	"net/http"
	"strings"
	"time"

	"github.com/understudy-mq/understudy/amqp/listener"
	"github.com/understudy-mq/understudy/cmd/internal/admin/management"
	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/host/certs"
	"github.com/understudy-mq/understudy/cmd/internal/site/pairing"
	"github.com/understudy-mq/understudy/internal/panics"
	"github.com/understudy-mq/understudy/internal/task"
)

// port is a listening socket and its protocol.
type port struct {
	net.Listener
	protocol string
}

// The protocols of ports, as RabbitMQ names them.
const (
	protocolAMQP  = "amqp"
	protocolAMQPS = "amqp/ssl"
	protocolHTTP  = "http"
	protocolHTTPS = "https"
	protocolLink  = "link"

	protocolPrometheus    = "http/prometheus"
	protocolPrometheusTLS = management.ProtocolPrometheusTLS
)

// listen opens the ports early, so that an address in use fails the start. Later steps serve them.
func (n *Node) listen() (err error) {
	n.linkPort = pairing.NewPort(n.linkHost, n.keys, &n.cfg)
	n.linkPort.Follow(&n.plan)
	n.onClose(n.closePorts)
	if n.cfg.TLSCert != "" {
		files := certs.Files{Cert: n.cfg.TLSCert, Key: n.cfg.TLSKey, CA: n.cfg.TLSCA, RequireClient: n.cfg.TLSRequireClientCert}
		if n.clientTLS, err = certs.Server(files, n.log); err != nil {
			return err
		}
	}
	if n.cfg.WebTLSCert != "" {
		if n.webTLS, err = certs.Server(certs.Files{Cert: n.cfg.WebTLSCert, Key: n.cfg.WebTLSKey}, n.log); err != nil {
			return fmt.Errorf("--web-tls-cert: %w", err)
		}
	}
	if err := n.readAdminTLS(); err != nil {
		return fmt.Errorf("--admin-tls-cert: %w", err)
	}
	if n.cfg.MetricsTLS != "" {
		if n.metricsTLS, err = certs.Server(certs.Files{Cert: n.cfg.MetricsTLSCert, Key: n.cfg.MetricsTLSKey}, n.log); err != nil {
			return fmt.Errorf("--metrics-tls-cert: %w", err)
		}
	}
	restrictTLS(n.cfg.RabbitMQ, "metrics-tls-cert", n.metricsTLS)
	restrictTLS(n.cfg.RabbitMQ, "tls-cert", n.clientTLS)
	restrictTLS(n.cfg.RabbitMQ, "admin-tls-cert", n.adminTLS)
	restrictTLS(n.cfg.RabbitMQ, "web-tls-cert", n.webTLS)
	for _, l := range n.wantedPorts() {
		if l.address == "" {
			continue
		}
		open, err := n.open(l)
		if err != nil {
			return occupied(l.flag, err)
		}
		if l.protocol == protocolLink {
			open = n.linkPort.Share(open)
		}
		n.listeners = append(n.listeners, port{open, l.protocol})
	}
	return nil
}

func (n *Node) open(p wantedPort) (net.Listener, error) {
	if p.protocol == protocolLink { // the settings allow it beyond loopback only with TLS
		return n.o.host().ListenAs(p.address)
	}
	return n.o.host().Listen("tcp", p.address)
}

// wantedPort is a listener in the settings. Its address is empty if it is off.
type wantedPort struct{ protocol, flag, address string }

func (n *Node) wantedPorts() (all []wantedPort) {
	for _, p := range api.ClientPorts {
		all = append(all, wantedPort{p.Name, p.Setting, n.cfg.Address(p)})
	}
	web := protocolHTTP
	if n.adminTLS != nil {
		web = protocolHTTPS
	}
	all = append(all,
		wantedPort{web, "admin", n.cfg.Admin},
		wantedPort{protocolLink, "link", n.cfg.LinkAddress()},
		wantedPort{protocolPrometheus, "metrics", n.cfg.Metrics},
		wantedPort{protocolPrometheusTLS, "metrics-tls", n.cfg.MetricsTLS})
	for _, l := range n.cfg.Extra() {
		p, _ := api.ClientPortOf(l.Protocol)
		all = append(all, wantedPort{cmp.Or(p.Name, l.Protocol), "extra-listeners", l.Address})
	}
	return all
}

// closePorts also ends the admin server of a node that has not finished its start.
func (n *Node) closePorts() error {
	n.runner.Stop()
	for _, l := range n.listeners {
		_ = l.Close() // a server may have closed it
	}
	n.linkPort.Close()
	return nil
}

// occupied adds the flag's name and a remedy to an error from listening on an address.
func occupied(flag string, err error) error {
	return fmt.Errorf("--%s: %w (choose another address, or stop the process that uses it)", flag, err)
}

// ClientsMax returns how many clients may be connected: the limit of open files, less the shares of
// the log, the store and the other ports, or --connections-max if that is lower.
func (n *Node) ClientsMax() int {
	stats := n.groups.Node().Stats()
	return min(n.shares.Clients(stats.Segments-stats.Retired), cmp.Or(n.o.Live.Now().ConnectionsMax, math.MaxInt))
}

// These timeouts limit how long a slow or idle HTTP client can hold a connection.
const (
	httpHeaderTimeout = 10 * time.Second
	httpReadTimeout   = 30 * time.Second
	httpIdleTimeout   = 2 * time.Minute
)

// serveOn serves those of the ports that have the given protocol, until the node stops. It uses TLS
// if secure is not nil.
func (n *Node) serveOn(ports []port, protocol string, h http.Handler, secure *tls.Config, connectionsMax int) *http.Server {
	var open listener.Count
	scope := panics.Request
	if protocol == protocolLink {
		scope = panics.Link
	}
	s := &http.Server{
		Handler: n.contained(scope, h), ConnState: open.Note,
		ReadHeaderTimeout: httpHeaderTimeout, ReadTimeout: httpReadTimeout, IdleTimeout: httpIdleTimeout,
		ErrorLog: log.New(httpErrorLog{n.log}, "", 0),
	}
	limit := func() int { return connectionsMax }
	for _, p := range ports {
		if p.protocol != protocol {
			continue
		}
		var l net.Listener = listener.New(p.Listener, listener.Options{Open: open.Open, Max: limit, Displace: open.Displace, Logger: n.log})
		if secure != nil {
			l = tls.NewListener(l, secure)
		}
		n.runner.Start(task.Once(protocol+" port", scope, func(ctx context.Context) {
			context.AfterFunc(ctx, func() { _ = s.Close() })
			defer s.Close() // waits until the connections are closed too
			if err := s.Serve(l); !errors.Is(err, http.ErrServerClosed) {
				n.o.Fatal(fmt.Errorf("%s port: %w", protocol, err))
			}
		}))
	}
	return s
}

// httpErrorLog passes the error log of net/http to slog. A failed TLS handshake is the client's
// fault, and is logged at info level. An aborted one is usually a port probe, and is logged at
// debug level.
type httpErrorLog struct{ log *slog.Logger }

func (c httpErrorLog) Write(line []byte) (int, error) {
	text := strings.TrimSpace(string(line))
	level := slog.LevelError
	if strings.Contains(text, "TLS handshake error") {
		level = slog.LevelInfo
		if strings.HasSuffix(text, "EOF") || strings.HasSuffix(text, "connection reset by peer") {
			level = slog.LevelDebug
		}
	}
	c.log.Log(context.Background(), level, text)
	return len(line), nil
}

// Listeners returns the node's open ports.
func (n *Node) Listeners() []api.Listener {
	rows := make([]api.Listener, 0, len(n.listeners)+1)
	add := func(protocol, address string) {
		host, port := management.HostPort(address)
		rows = append(rows, api.Listener{Node: n.Name(), Protocol: protocol, IPAddress: host, Port: port})
	}
	for _, l := range n.listeners {
		add(l.protocol, l.Addr().String())
	}
	if l := n.linkPort.Listener(); l != nil {
		add(protocolLink, l.Addr().String())
	}
	add(management.ProtocolClustering, n.plan.Peer)
	return rows
}

// Describe returns one line with the node's id, its cluster and its listening addresses.
func (n *Node) Describe() string {
	s := fmt.Sprintf("node %d of cluster %s", n.plan.Node, n.ClusterID())
	for _, l := range n.listeners {
		s += fmt.Sprintf(", %s on %s", l.protocol, l.Addr())
	}
	return s
}

// explainPeerPort applies occupied to an error from opening the peer port, and returns any other unchanged.
func explainPeerPort(err error) error {
	if at, ok := errors.AsType[*net.OpError](err); ok && at.Op == "listen" {
		return occupied("peer", at)
	}
	return err
}
