package config

import (
	"errors"
	"fmt"
	"log/slog"
	"math"
	"net"
	"net/url"
	"strconv"
	"strings"

	"github.com/understudy-mq/understudy/cmd/internal/bridge"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/placement"
	"github.com/understudy-mq/understudy/cmd/internal/host/alarm"
	"github.com/understudy-mq/understudy/cmd/internal/host/certs"
	"github.com/understudy-mq/understudy/cmd/internal/monitor/tracing"
	"github.com/understudy-mq/understudy/cmd/internal/text/safetext"
	"github.com/understudy-mq/understudy/internal/platform"
)

// Faults is everything that is wrong with a configuration.
type Faults []error

func (f Faults) Error() string { return errors.Join(f...).Error() }

// Unwrap lists the faults.
func (f Faults) Unwrap() []error { return f }

func (f *Faults) add(key, format string, args ...any) {
	*f = append(*f, fault{key: key, text: fmt.Sprintf(format, args...)})
}

func (f Faults) orNil() error {
	if len(f) == 0 {
		return nil
	}
	return f
}

// fault is an error in one setting. origin names the file and line, or the environment variable,
// that the value came from.
type fault struct{ key, text, origin string }

func (f fault) Error() string {
	if f.origin == "" {
		return fmt.Sprintf("--%s: %s", f.key, f.text)
	}
	return fmt.Sprintf("--%s: %s (%s)", f.key, f.text, f.origin)
}

// Validate returns Faults with everything that is wrong, or nil.
func (c Config) Validate() error { return c.faults().orNil() }

func (c Config) faults() (f Faults) {
	c.checkNode(&f)
	c.checkClientPorts(&f)
	c.checkAddresses(&f)
	c.checkFrontEnds(&f)
	c.checkWebSocket(&f)
	c.checkClients(&f)
	c.checkMembers(&f)
	c.checkPlacement(&f)
	c.checkTLS(&f)
	c.checkLDAP(&f)
	c.checkAuthBackends(&f)
	c.checkAuthHTTP(&f)
	c.checkLink(&f)
	c.checkDeclared(&f)
	c.checkLimits(&f)
	c.checkTracing(&f)
	c.checkEncryption(&f)
	c.checkExtraListeners(&f)
	return f
}

func (c Config) checkNode(f *Faults) {
	if c.Data == "" {
		f.add("data", "is empty: name a directory, such as /var/lib/understudy")
	}
	if c.NodeID == 0 {
		f.add("node-id", "must be 1 or more")
	}
	if c.Groups < 1 || c.Groups > GroupsMax {
		f.add("groups", "%d is out of range: expected 1 to %d", c.Groups, GroupsMax)
	}
	if c.DefaultUser == "" {
		f.add("default-user", "must not be empty")
	}
	if v := c.DefaultVhost; v == "" || len(v) > 255 || safetext.Escape(v) != v || strings.ContainsAny(v, "\t\r\n") {
		f.add("default-vhost", "%q is not a vhost name: expected 1 to 255 bytes without control characters", v)
	}
	if c.DefaultPass != "" && c.DefaultPassFile != "" {
		f.add("default-pass-file", "cannot be combined with --default-pass: remove one of them")
	}
	if c.HashAlgorithm() == "" {
		f.add("password-hashing", "%q is not a hash: expected pbkdf2, sha256 or sha512", c.PasswordHashing)
	}
	if t := c.DefaultQueueType; t != "classic" && t != "quorum" && t != "stream" {
		f.add("default-queue-type", "%q is not a queue type: expected classic, quorum or stream", t)
	}
	var level slog.Level
	if err := level.UnmarshalText([]byte(c.LogLevel)); err != nil {
		f.add("log-level", "%q is not a log level: expected debug, info, warn or error", c.LogLevel)
	}
	if err := level.UnmarshalText([]byte(c.LogExchangeLevel)); err != nil {
		f.add("log-exchange-level", "%q is not a log level: expected debug, info, warn or error", c.LogExchangeLevel)
	}
	if r := c.ReportReaders; r != ReadersAuto && r != ReadersTagged && r != ReadersPermitted {
		f.add("report-readers", "%q is not a choice of readers: expected auto, tagged or permitted", r)
	}
	if c.Product() == "" {
		f.add("product-name", "%q is not a product name: expected rabbitmq or understudy", c.ProductName)
	}
	if c.LogFormat != "text" && c.LogFormat != "json" {
		f.add("log-format", "%q is not a log format: expected text or json", c.LogFormat)
	}
}

func (c Config) checkAddresses(f *Faults) {
	for _, a := range []struct {
		key, address string
		host         bool // must name a host: others dial it
	}{{"admin", c.Admin, false}, {"peer", c.Peer, false}, {"metrics", c.Metrics, false}, {"metrics-tls", c.MetricsTLS, false}} {
		if strings.HasPrefix(a.key, "metrics") && a.address == "" {
			continue
		}
		if err := checkAddress(a.address, a.host); err != nil {
			f.add(a.key, "%v", err)
		}
	}
	if _, err := bridge.NewGuard(c.BridgeHostList()); err != nil {
		f.add("bridge-hosts", "%v", err)
	}
	if c.AMQPAdvertise != "" {
		if err := checkAddress(c.AMQPAdvertise, true); err != nil {
			f.add("amqp-advertise", "%v", err)
		}
	}
}

// checkAddress checks for HOST:PORT. An address that is dialled needs a host and a port above 0.
func checkAddress(address string, dialled bool) error {
	host, port, err := net.SplitHostPort(address)
	if err != nil {
		return fmt.Errorf("%q is not HOST:PORT, such as 10.0.0.1:5672", address)
	}
	if dialled && host == "" {
		return fmt.Errorf("%q has no host: expected HOST:PORT, such as 10.0.0.1:7400", address)
	}
	n, err := strconv.ParseUint(port, 10, 16)
	if err != nil {
		return fmt.Errorf("%q has an invalid port: expected a number from 0 to 65535", address)
	}
	if dialled && n == 0 {
		return fmt.Errorf("%q has port 0, which cannot be connected to: expected 1 to 65535", address)
	}
	return nil
}

func (c Config) checkMembers(f *Faults) {
	if c.Cluster != "" {
		members, err := c.Members()
		switch {
		case err != nil:
			f.add("cluster", "%v", err)
		case members[c.NodeID] == "" && c.Join == "" && c.Sites == "":
			f.add("cluster", "does not list this node (--node-id %d): add it, or set --join", c.NodeID)
		}
	}
	for _, u := range c.JoinURLs() {
		p, err := url.Parse(u)
		switch {
		case err != nil || p.Host == "" || (p.Scheme != "http" && p.Scheme != "https" && (p.Scheme != PeerScheme || p.Port() == "")):
			f.add("join", "%q is not the URL of an admin port, such as http://10.0.0.1:15672, nor one such as peer://10.0.0.1:7400", u)
		case p.Scheme == PeerScheme && !c.hasPeerSecret() && c.PeerTLSCert == "":
			f.add("join", "%s needs the cluster's --peer-secret-file or --peer-tls-cert", u)
		}
	}
	if c.Join != "" && checkAddress(c.Peer, true) != nil {
		f.add("peer", "%q cannot be reached by the other nodes: --join requires a host and a port, such as 10.0.0.2:7400", c.Peer)
	}
}

func (c Config) checkPlacement(f *Faults) {
	first, _ := c.Members()
	switch {
	case c.Role != RoleReplica && c.Role != RoleProxy:
		f.add("role", "%q is not a role: expected %s or %s", c.Role, RoleReplica, RoleProxy)
	case c.Proxy() && c.Join == "" && c.Sites == "":
		f.add("role", "a proxy is added to a running cluster: set --join")
	case c.Proxy() && c.Cluster != "" && first[c.NodeID] != "":
		f.add("role", "a proxy cannot be an initial member: remove node %d from --cluster", c.NodeID)
	}
	if err := placement.CheckSite(c.SiteName); c.SiteName != "" && err != nil {
		f.add("site-name", "%v", err)
	}
	if err := placement.CheckZone(c.Zone); c.Zone != "" && err != nil {
		f.add("zone", "%v", err)
	}
	if strings.ContainsFunc(c.HostName, func(r rune) bool { return r <= ' ' || r > '~' }) || len(c.HostName) > 253 {
		f.add("host-name", "must be a name of at most 253 ASCII characters without spaces")
	}
	if c.Weight < 1 || c.Weight > weightMax {
		f.add("weight", "%d is out of range: expected 1 to %d; for a node without replicas use --role proxy", c.Weight, weightMax)
	}
	if year := 365 * 24 * 3600.0; !(c.ReplaceAfterSeconds >= 1 && c.ReplaceAfterSeconds <= year) {
		f.add("replace-after-seconds", "%v is out of range: expected 1 second to a year", c.ReplaceAfterSeconds)
	}
}

func (c Config) checkTLS(f *Faults) {
	if c.TLSLoginFrom != certs.DistinguishedName && c.TLSLoginFrom != certs.CommonName {
		f.add("tls-login-from", "%q is not a certificate field: expected %s or %s",
			c.TLSLoginFrom, certs.DistinguishedName, certs.CommonName)
	}
	if (c.AdminTLSCert == "") != (c.AdminTLSKey == "") {
		f.add("admin-tls-cert", "must be set together with --admin-tls-key")
	}
	if c.MetricsTLS != "" && (c.MetricsTLSCert == "" || c.MetricsTLSKey == "") {
		f.add("metrics-tls", "needs a certificate: set --metrics-tls-cert and --metrics-tls-key")
	}
	peer := 0
	for _, s := range []string{c.PeerTLSCert, c.PeerTLSKey, c.PeerTLSCA} {
		if s != "" {
			peer++
		}
	}
	if peer != 0 && peer != 3 {
		f.add("peer-tls-cert", "must be set together with --peer-tls-key and --peer-tls-ca")
	}
	c.checkPeerSecret(f)
}

func (c Config) checkLink(f *Faults) {
	for _, a := range c.LinkSources() {
		if err := checkAddress(a, true); err != nil {
			f.add("link-source", "%v", err)
		}
	}
	if c.LinkSource == "" && (c.Standby || c.LinkSeed != 0) {
		f.add("link-source", "is required by --standby and --link-seed: list the primary's link addresses, such as 10.0.0.1:7500")
	}
	if c.Standby && c.Join != "" && c.Cluster == "" {
		f.add("standby", "cannot be combined with --join: a joining node takes its cluster's role, so remove --standby")
	}
	if c.LoadDefinitions != "" && (c.Standby || c.LinkSeed != 0) {
		f.add("load-definitions", "cannot be combined with --standby or --link-seed: a standby gets its definitions from the primary")
	}
	if c.StandbyClients != ClientsRefuse && c.StandbyClients != ClientsPark {
		f.add("standby-clients", "%q is not a mode: expected %s or %s", c.StandbyClients, ClientsRefuse, ClientsPark)
	}
	if (c.LinkTLSCert == "") != (c.LinkTLSKey == "") {
		f.add("link-tls-cert", "must be set together with --link-tls-key")
	}
	if address := c.LinkAddress(); address != "" {
		if err := checkAddress(address, false); err != nil {
			f.add("link", "%v", err)
		} else if c.LinkTLSCert == "" && !loopback(address) {
			f.add("link", "%q is reachable from other hosts: set --link-tls-cert and --link-tls-key, or use a loopback address", address)
		}
	} else if c.Link != "" {
		if err := checkAddress(c.Link, false); err != nil { // for pairing
			f.add("link", "%v", err)
		}
	}
	c.checkWitness(f)
	c.checkPairing(f)
	if !(c.LinkHoldSeconds >= 1 && c.LinkHoldSeconds <= 30*24*3600) {
		f.add("link-hold-seconds", "%v seconds is out of range: expected 1s to 30d", c.LinkHoldSeconds)
	}
	if !(c.BackupAgeMax >= 0 && c.BackupAgeMax <= 366*24*3600) {
		f.add("backup-age-max", "%v seconds is out of range: expected 0 to 366d", c.BackupAgeMax)
	}
	if c.LinkHoldDiskPercent < 1 || c.LinkHoldDiskPercent > 100 {
		f.add("link-hold-disk-percent", "%d is out of range: expected 1%% to 100%%", c.LinkHoldDiskPercent)
	}
}

func (c Config) checkPairing(f *Faults) {
	if c.PairFile != "" && c.LinkSource != "" {
		f.add("pair-file", "cannot be combined with --link-source: the invitation names the primary; remove one of them")
	}
	if c.LinkAdvertise != "" {
		if err := checkAddress(c.LinkAdvertise, true); err != nil {
			f.add("link-advertise", "%v", err)
		}
	}
}

// loopback reports whether a listen address is reachable only from this host.
func loopback(address string) bool {
	host, _, err := net.SplitHostPort(address)
	return err == nil && platform.IsLoopback(host)
}

func (c Config) checkTracing(f *Faults) {
	if c.OTLPEndpoint != "" {
		if err := tracing.CheckEndpoint(c.OTLPEndpoint); err != nil {
			f.add("otlp-endpoint", "%v", err)
		}
	}
	if c.Trace != "" {
		if err := tracing.CheckSampling(c.Trace); err != nil {
			f.add("trace", "%v", err)
		}
	}
	if c.TracesPerSecondMax < 1 || c.TracesPerSecondMax > 1_000_000 {
		f.add("traces-per-second-max", "%d is out of range: expected 1 to 1000000 (--trace off disables tracing)", c.TracesPerSecondMax)
	}
}

func (c Config) checkLimits(f *Faults) {
	if !(c.HistoryHours >= 0 && c.HistoryHours <= 365*24) {
		f.add("history-hours", "%v hours is out of range: expected 0 (off) to 365d", c.HistoryHours)
	}
	if c.HistoryBytes < -1 {
		f.add("history-bytes", "%d is out of range: expected -1 (half of the spare disk), 0 (off) or a size", c.HistoryBytes)
	}
	if c.MaxMessageBytes < 1 || c.MaxMessageBytes > MessageBytesMax {
		f.add("max-message-bytes", "%d is out of range: expected 1 to %d bytes (%dMiB)",
			c.MaxMessageBytes, MessageBytesMax, MessageBytesMax>>20)
	}
	if !(c.MemoryHigh >= 0 && c.MemoryHigh <= 1) {
		f.add("memory-high", "%v is out of range: expected 0 to 1, or a percentage such as 60%%", c.MemoryHigh)
	}
	if c.MemoryHighBytes < 0 {
		f.add("memory-high-bytes", "must be 0 or more")
	}
	if c.ConnectionsMax < 0 {
		f.add("connections-max", "must be 0 or more")
	}
	if _, err := alarm.ParseFloors(c.DiskFreeMin); err != nil {
		f.add("disk-free-min", "%v", err)
	}
	if !(c.ConsumerTimeoutSeconds >= 0 && c.ConsumerTimeoutSeconds <= consumerTimeoutMax) {
		f.add("consumer-timeout-seconds", "%v seconds is out of range: expected up to 3650d, or 0 for no limit", c.ConsumerTimeoutSeconds)
	}
	checkRange(f, "default-consumer-prefetch", c.DefaultConsumerPrefetch, 0, math.MaxUint16)
	checkRange(f, "quorum-delivery-limit", c.QuorumDeliveryLimit, -1, math.MaxUint16-1) // a message counts its failures in 16 bits
	if c.SessionExpiryMax < 1 || c.SessionExpiryMax > math.MaxUint32 {
		f.add("session-expiry-max", "%d is out of range: expected 1 to %d seconds", c.SessionExpiryMax, uint32(math.MaxUint32))
	}
	if c.SessionsPerUserMax < 1 || c.SessionsPerUserMax > math.MaxUint32 {
		f.add("sessions-per-user-max", "%d is out of range: expected 1 to %d", c.SessionsPerUserMax, uint32(math.MaxUint32))
	}
	checkRange(f, "parked-sessions-per-user-max", c.ParkedSessionsPerUserMax, 1, math.MaxUint32)
	if !(c.DrainSeconds >= 0 && c.DrainSeconds <= 3600) {
		f.add("drain-seconds", "%v seconds is out of range: expected 0 to 1h", c.DrainSeconds)
	}
}
