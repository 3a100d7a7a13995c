package sidecar

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/url"
	"strings"
	"time"
)

// The defaults of Options.
const (
	DefaultOutageTimeout = 10 * time.Minute
	DefaultMemoryLimit   = 256 << 20
)

// Options configure a Sidecar. Only URLs is required.
type Options struct {
	// URLs name nodes of either site, or a load balancer, as amqp://HOST:PORT or amqps://HOST:PORT. One is
	// enough. The login and the vhost come from the application.
	URLs []string
	// NoDiscovery keeps the sidecar from using the addresses that the nodes announce.
	NoDiscovery bool
	// TLS is for amqps. nil trusts the system's certificate authorities. Its client certificate is used only
	// for applications on this host.
	TLS *tls.Config
	// RootCAs, unless it is nil, replaces TLS.RootCAs for each connection, so that the authorities can change.
	RootCAs func() *x509.CertPool
	// OutageTimeout is how long an application waits for a node before its connection is closed. Its publishes
	// wait for as long as the sidecar runs.
	OutageTimeout time.Duration
	// MemoryLimit limits the input and output that all connections buffer, in bytes. Beyond it, the sidecar
	// stops keeping publishes for an asynchronous standby, and slows publishers and deliveries down.
	MemoryLimit int64
	// DialContext connects to a node. nil uses TCP.
	DialContext func(ctx context.Context, network, address string) (net.Conn, error)
	// Logger gets a line for each failover and each problem. nil means slog.Default().
	Logger *slog.Logger
	// LookupHost returns the IP addresses of a name, each of which counts as a node. nil uses the system's resolver,
	// or leaves names to DialContext if that is set.
	LookupHost func(ctx context.Context, host string) ([]string, error)
	// LongJobs keeps the connection of an application on this host while its socket is open, even if the
	// application misses its heartbeats.
	LongJobs bool
}

// complete checks the options, fills in the defaults, and returns the addresses of the URLs.
func (o *Options) complete() (addresses []string, err error) {
	if len(o.URLs) == 0 {
		return nil, errors.New("the sidecar needs the URL of a node, such as amqp://broker.example.com")
	}
	if o.OutageTimeout < 0 || o.MemoryLimit < 0 {
		return nil, errors.New("the sidecar's outage timeout and memory limit must not be negative")
	}
	secured := 0
	for i, text := range o.URLs {
		address, secure, err := parseURL(text)
		if err != nil {
			return nil, fmt.Errorf("the sidecar's URL %d %w", i+1, err) // the text may contain a password
		}
		addresses = append(addresses, address)
		if secure {
			secured++
		}
	}
	if (secured > 0 || o.TLS != nil || o.RootCAs != nil) && secured < len(addresses) {
		return nil, errors.New("with TLS, all of the sidecar's URLs must begin with amqps://")
	}
	if secured > 0 && o.TLS == nil {
		o.TLS = &tls.Config{MinVersion: tls.VersionTLS12}
	}
	o.OutageTimeout = cmp.Or(o.OutageTimeout, DefaultOutageTimeout)
	o.MemoryLimit = cmp.Or(o.MemoryLimit, DefaultMemoryLimit)
	o.Logger = cmp.Or(o.Logger, slog.Default())
	if o.DialContext == nil {
		o.DialContext = new(net.Dialer).DialContext
		if o.LookupHost == nil {
			o.LookupHost = net.DefaultResolver.LookupHost
		}
	}
	return addresses, nil
}

func parseURL(text string) (address string, secure bool, err error) {
	if !strings.Contains(text, "://") {
		text = "amqp://" + text
	}
	u, err := url.Parse(text)
	if err != nil || u.Hostname() == "" || (u.Scheme != "amqp" && u.Scheme != "amqps") {
		return "", false, errors.New("must have the form amqp://HOST:PORT or amqps://HOST:PORT")
	}
	if u.User != nil || strings.Trim(u.Path, "/") != "" || u.RawQuery != "" {
		return "", false, errors.New("must have no login, vhost or query: put those into the application's URL")
	}
	port := "5672"
	if u.Scheme == "amqps" {
		port = "5671"
	}
	return net.JoinHostPort(u.Hostname(), cmp.Or(u.Port(), port)), u.Scheme == "amqps", nil
}
