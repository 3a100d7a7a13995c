package config

import (
	"cmp"
	"fmt"
	"math"
	"net/netip"
	"path"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"github.com/understudy-mq/understudy/amqp/endpoint"
	"github.com/understudy-mq/understudy/amqp/v091/wire"
	"github.com/understudy-mq/understudy/session"
)

// FrameBytesMax bounds --frame-max, because each connection may buffer a whole frame.
const FrameBytesMax = 1 << 20

const handshakeSecondsMax = 3600

var (
	timestampModes = map[string]session.Timestamps{
		"off": session.TimestampsOff, "add": session.TimestampsAdd, "overwrite": session.TimestampsOverwrite,
	}
	// unescapedPath matches URL paths that need no escaping.
	unescapedPath = regexp.MustCompile(`^[\w.~/-]*$`)
	// adminPaths are served with and without a prefix, and so cannot be one.
	adminPaths = []string{"/api", "/static", "/metrics", "/health", "/debug"}
)

// bindClients declares the flags that say how clients connect and publish.
func (c *Config) bindClients(f *pflag.FlagSet) {
	f.StringVar(&c.ProxyProtocolFrom, "proxy-protocol-from", c.ProxyProtocolFrom,
		"IP addresses and networks of load balancers, which must then begin client connections with a PROXY header (version 1 or 2)")
	f.BoolVar(&c.TLSRequireClientCert, "tls-require-client-cert", c.TLSRequireClientCert,
		"refuse TLS clients that have no certificate from --tls-ca")
	f.StringVar(&c.AdminPathPrefix, "admin-path-prefix", c.AdminPathPrefix,
		"path of the web UI and the admin API, such as /rabbitmq; the API also stays at /api")
	f.Int64Var(&c.HeartbeatSeconds, "heartbeat-seconds", c.HeartbeatSeconds,
		"heartbeat that is proposed to AMQP 0-9-1 clients, and the idle timeout of AMQP 1.0 clients (0: none)")
	f.Int64Var(&c.HandshakeTimeout, "handshake-timeout", c.HandshakeTimeout,
		"seconds that an AMQP client has to open its connection (0: 10)")
	f.Int64Var(&c.TLSHandshakeTimeout, "tls-handshake-timeout", c.TLSHandshakeTimeout,
		"seconds that a client has for its TLS handshake (0: 5)")
	f.IntVar(&c.ChannelMax, "channel-max", c.ChannelMax, "maximum number of channels of an AMQP 0-9-1 connection (0: 65535)")
	f.Int64Var(&c.FrameMax, "frame-max", c.FrameMax, "maximum size of an AMQP frame, 4KiB to 1MiB (0: 1MiB)")
	f.StringVar(&c.IncomingTimestamps, "incoming-timestamps", c.IncomingTimestamps,
		"give messages their time of arrival: off, add (keep a publisher's own values) or overwrite; the same on every node")
}

func (c Config) checkClients(f *Faults) {
	if c.AMQP == "" && c.AMQPS == "" {
		f.add("amqp", "is off, so no client could connect: give an address, or set --amqps, such as :5671")
	}
	if c.TLSRequireClientCert && c.TLSCA == "" {
		f.add("tls-require-client-cert", "requires --tls-ca, the CA that signs the clients' certificates")
	}
	if _, err := c.Balancers(); err != nil {
		f.add("proxy-protocol-from", "%v", err)
	}
	if p := c.PathPrefix(); p != "" && (!unescapedPath.MatchString(p) || path.Clean(p) != p) {
		f.add("admin-path-prefix", "%q is not a plain path: expected letters, digits and -._~/, such as /rabbitmq", c.AdminPathPrefix)
	} else if slices.Contains(adminPaths, p) {
		f.add("admin-path-prefix", "the admin port uses %s itself: choose another path, such as /rabbitmq", p)
	}
	if c.HeartbeatSeconds < 0 || c.HeartbeatSeconds > math.MaxUint16 {
		f.add("heartbeat-seconds", "%d is out of range: expected 0 to %d", c.HeartbeatSeconds, math.MaxUint16)
	}
	checkHandshakeTimeout(f, "handshake-timeout", c.HandshakeTimeout)
	checkHandshakeTimeout(f, "tls-handshake-timeout", c.TLSHandshakeTimeout)
	if c.ChannelMax < 0 || c.ChannelMax > math.MaxUint16 {
		f.add("channel-max", "%d is out of range: expected 0 to %d", c.ChannelMax, math.MaxUint16)
	}
	if c.FrameMax != 0 && (c.FrameMax < wire.FrameMaxMin || c.FrameMax > FrameBytesMax) {
		f.add("frame-max", "%d is out of range: expected %d to %d bytes; a larger message uses several frames",
			c.FrameMax, wire.FrameMaxMin, FrameBytesMax)
	}
	if _, ok := timestampModes[c.IncomingTimestamps]; !ok {
		f.add("incoming-timestamps", "%q is not a mode: expected off, add or overwrite", c.IncomingTimestamps)
	}
}

func checkHandshakeTimeout(f *Faults, setting string, seconds int64) {
	if seconds < 0 || seconds > handshakeSecondsMax {
		f.add(setting, "%d is out of range: expected 0 to %d", seconds, handshakeSecondsMax)
	}
}

// Balancers returns the networks of --proxy-protocol-from.
func (c Config) Balancers() (networks []netip.Prefix, _ error) {
	for _, text := range list(c.ProxyProtocolFrom) {
		network, _ := netip.ParsePrefix(text)
		if ip, err := netip.ParseAddr(text); err == nil && ip.Zone() == "" {
			network = netip.PrefixFrom(ip, ip.BitLen())
		}
		if network.Addr().Is4In6() {
			network = netip.PrefixFrom(network.Addr().Unmap(), network.Bits()-96)
		}
		if !network.IsValid() {
			return nil, fmt.Errorf("%q is not an IP address or a network, such as 10.0.0.5 or 10.1.0.0/24", text)
		}
		networks = append(networks, network)
	}
	return networks, nil
}

// PathPrefix returns --admin-path-prefix with a leading slash and no trailing one, or "" for none.
func (c Config) PathPrefix() string {
	return strings.TrimRight("/"+strings.TrimPrefix(c.AdminPathPrefix, "/"), "/")
}

// Tuning returns the values that the node proposes to AMQP clients.
func (c Config) Tuning() endpoint.Tuning {
	return endpoint.Tuning{
		Heartbeat:  time.Duration(c.HeartbeatSeconds) * time.Second,
		ChannelMax: uint16(c.ChannelMax),
		FrameMax:   uint32(cmp.Or(c.FrameMax, FrameBytesMax)),
	}
}

// Timestamps returns the mode of --incoming-timestamps.
func (c Config) Timestamps() session.Timestamps { return timestampModes[c.IncomingTimestamps] }
