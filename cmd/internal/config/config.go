package config

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"github.com/understudy-mq/understudy/cmd/internal/alarm"
	"github.com/understudy-mq/understudy/cmd/internal/certs"
)

// GroupsMax bounds the data groups of a cluster.
const GroupsMax = 64

// MessageBytesMax bounds what --max-message-bytes may be set to.
const MessageBytesMax = 128 << 20

// What a standby does with AMQP clients until it is promoted.
const (
	ClientsRefuse = "refuse" // closes them with 320 once they have opened a vhost
	ClientsPark   = "park"   // lets them wait
)

// NoLoopbackUsers has everybody log in from everywhere.
const NoLoopbackUsers = "none"

// linkDefault is where the link is served when --link is not given.
const linkDefault = ":7500"

// Config is what `serve` runs with. Every key is a flag, an UNDERSTUDY_ variable and a key of the YAML file by the same
// name.
type Config struct {
	Data   string `yaml:"data"`
	NodeID uint64 `yaml:"node-id"`

	AMQP  string `yaml:"amqp"`
	AMQPS string `yaml:"amqps"` // "" is off
	Admin string `yaml:"admin"`
	Peer  string `yaml:"peer"`

	Metrics string `yaml:"metrics"` // "" is off

	Cluster string `yaml:"cluster"` // 1=HOST:PORT,2=...; "" is this node alone
	Join    string `yaml:"join"`    // URL,...; "" is none
	Groups  int    `yaml:"groups"`  // data groups, beside the system group

	TLSCert      string `yaml:"tls-cert"`
	TLSKey       string `yaml:"tls-key"`
	TLSCA        string `yaml:"tls-ca"`
	TLSLoginFrom string `yaml:"tls-login-from"` // certs.CommonName or certs.DistinguishedName
	AdminTLSCert string `yaml:"admin-tls-cert"` // "" is a plain admin port
	AdminTLSKey  string `yaml:"admin-tls-key"`
	AdminCA      string `yaml:"admin-ca"` // "" is the system's authorities
	PeerTLSCert  string `yaml:"peer-tls-cert"`
	PeerTLSKey   string `yaml:"peer-tls-key"`
	PeerTLSCA    string `yaml:"peer-tls-ca"`

	Link           string `yaml:"link"`        // the source's side; "" is :7500 once there is a token or an authority
	LinkSource     string `yaml:"link-source"` // HOST:LINKPORT,... of the source; "" for no standby
	LinkTokenFile  string `yaml:"link-token-file"`
	Standby        bool   `yaml:"standby"`
	LinkSeed       uint64 `yaml:"link-seed"` // node id, 0 for none
	StandbyClients string `yaml:"standby-clients"`

	LinkServeTokenFile  string  `yaml:"link-serve-token-file"`
	LinkFenceTokenFile  string  `yaml:"link-fence-token-file"`
	LinkHoldSeconds     float64 `yaml:"link-hold-seconds"`
	LinkHoldDiskPercent int     `yaml:"link-hold-disk-percent"`
	LinkTLSCert         string  `yaml:"link-tls-cert"`
	LinkTLSKey          string  `yaml:"link-tls-key"`
	LinkTLSCA           string  `yaml:"link-tls-ca"`

	DefaultUser     string `yaml:"default-user"`
	DefaultPass     string `yaml:"default-pass"` // "" is none, which only guest may have
	DefaultPassFile string `yaml:"default-pass-file"`
	Loopback        string `yaml:"loopback-users"` // USER,... or NoLoopbackUsers

	LoadDefinitions string `yaml:"load-definitions"` // a file or folder; "" is none
	SkipRefused     bool   `yaml:"skip-refused"`

	BridgeHosts string `yaml:"bridge-hosts"` // "" is everywhere

	MaxMessageBytes int64   `yaml:"max-message-bytes"`
	MemoryHigh      float64 `yaml:"memory-high"`   // share; 0 is off
	DiskFreeMin     string  `yaml:"disk-free-min"` // alarm.ParseFloors
	DrainSeconds    float64 `yaml:"drain-seconds"`

	AMQPAdvertise      string `yaml:"amqp-advertise"` // HOST:PORT; "" is the peer address's host and the AMQP port
	SessionExpiryMax   int64  `yaml:"session-expiry-max"`
	SessionsPerUserMax int64  `yaml:"sessions-per-user-max"`

	OTLPEndpoint       string `yaml:"otlp-endpoint"` // URL; "" is off, or what OTEL_EXPORTER_OTLP_ENDPOINT says
	Trace              string `yaml:"trace"`         // core.ParseSampling; "" is follow, or what OTEL_TRACES_SAMPLER says
	TracesPerSecondMax int64  `yaml:"traces-per-second-max"`
	TraceInject        bool   `yaml:"trace-inject"`

	LogLevel  string `yaml:"log-level"`
	LogFormat string `yaml:"log-format"`
}

// Default is a node alone, with no set-up.
func Default() Config {
	return Config{
		Data:           "./understudy-data",
		NodeID:         1,
		AMQP:           ":5672",
		Admin:          ":15672",
		Peer:           "127.0.0.1:7400",
		Groups:         4,
		TLSLoginFrom:   certs.DistinguishedName,
		StandbyClients: ClientsRefuse,

		LinkHoldSeconds:     3600,
		LinkHoldDiskPercent: 80,

		DefaultUser:     guest,
		Loopback:        guest,
		MaxMessageBytes: 16 << 20,
		MemoryHigh:      0.6,
		DiskFreeMin:     "1GiB,5%",
		DrainSeconds:    10,

		SessionExpiryMax:   86400,
		SessionsPerUserMax: 1_000_000,

		TracesPerSecondMax: 1000,

		LogLevel:  "info",
		LogFormat: "text",
	}
}

// Flags declares the flags of `serve` with their defaults.
func Flags(f *pflag.FlagSet) {
	c := Default()
	c.bind(f)
}

// former are names that settings had once, and still go by.
var former = map[string]string{"prometheus": "metrics"}

// bind declares the flags; each sets its field of c.
func (c *Config) bind(f *pflag.FlagSet) {
	f.SetNormalizeFunc(func(_ *pflag.FlagSet, name string) pflag.NormalizedName {
		return pflag.NormalizedName(cmp.Or(former[name], name))
	})
	f.StringVar(&c.Data, "data", c.Data, "folder for everything that the node keeps")
	f.Uint64Var(&c.NodeID, "node-id", c.NodeID, "this node's number, unique in the cluster")
	f.StringVar(&c.AMQP, "amqp", c.AMQP, "address for clients, AMQP 0-9-1 and 1.0")
	f.StringVar(&c.AMQPS, "amqps", c.AMQPS, "address for clients over TLS (off unless set; needs --tls-cert and --tls-key)")
	f.StringVar(&c.Admin, "admin", c.Admin, "address for HTTP: admin API, /metrics, /health")
	f.StringVar(&c.Metrics, "metrics", c.Metrics, "address for /metrics, its /per-object and /detailed, and /health, without TLS and passwords, :15692 as in RabbitMQ (off unless set)")
	f.StringVar(&c.Peer, "peer", c.Peer, "address for the other nodes")
	f.StringVar(&c.Cluster, "cluster", c.Cluster, "the first members, 1=HOST:PEERPORT,2=...; ignored once the node has data (default this node alone)")
	f.StringVar(&c.Join, "join", c.Join, "admin URLs of a cluster, URL,...; the node joins it as a learner, asking as --default-user; it waits two minutes for one that is not up yet. Beside --cluster: only a node that is no first member, or was removed, joins, and it becomes a voter by itself")
	f.IntVar(&c.Groups, "groups", c.Groups, "data groups, 1 to 64, fixed at the first start")
	f.StringVar(&c.TLSCert, "tls-cert", c.TLSCert, "certificate for --amqps (PEM; read again when it changes)")
	f.StringVar(&c.TLSKey, "tls-key", c.TLSKey, "key of --tls-cert (PEM)")
	f.StringVar(&c.TLSCA, "tls-ca", c.TLSCA, "authorities by which clients' certificates are checked, if they show one (PEM)")
	f.StringVar(&c.TLSLoginFrom, "tls-login-from", c.TLSLoginFrom, "what of a client's certificate is the user's name with EXTERNAL: distinguished_name (as CN=bob,O=org) or common_name")
	f.StringVar(&c.AdminTLSCert, "admin-tls-cert", c.AdminTLSCert, "certificate of the admin port, which speaks HTTPS alone then (PEM; read again when it changes)")
	f.StringVar(&c.AdminTLSKey, "admin-tls-key", c.AdminTLSKey, "key of --admin-tls-cert (PEM)")
	f.StringVar(&c.AdminCA, "admin-ca", c.AdminCA, "authority by which the admin ports of --join are checked (PEM; default the system's authorities)")
	f.StringVar(&c.PeerTLSCert, "peer-tls-cert", c.PeerTLSCert, "certificate between nodes (PEM; read again when it changes)")
	f.StringVar(&c.PeerTLSKey, "peer-tls-key", c.PeerTLSKey, "key of --peer-tls-cert (PEM)")
	f.StringVar(&c.PeerTLSCA, "peer-tls-ca", c.PeerTLSCA, "authority by which nodes check each other (PEM)")
	f.StringVar(&c.Link, "link", c.Link, "address for standbys that follow this cluster (default :7500 once a link token or authority is set; without TLS on loopback only)")
	f.StringVar(&c.LinkSource, "link-source", c.LinkSource, "link addresses of the cluster to follow, HOST:LINKPORT,...")
	f.StringVar(&c.LinkTokenFile, "link-token-file", c.LinkTokenFile, "file with the token that is shown to the source (read again when it changes)")
	f.BoolVar(&c.Standby, "standby", c.Standby, "an empty cluster becomes the standby of --link-source; of no effect on any other")
	f.Uint64Var(&c.LinkSeed, "link-seed", c.LinkSeed, "id of the node that begins with a snapshot of the source; of no effect once it has data")
	f.StringVar(&c.StandbyClients, "standby-clients", c.StandbyClients, "what a standby does with AMQP clients: refuse or park")
	f.StringVar(&c.LinkServeTokenFile, "link-serve-token-file", c.LinkServeTokenFile, "file with the tokens that may read this cluster's log, one a line, two at most")
	f.StringVar(&c.LinkFenceTokenFile, "link-fence-token-file", c.LinkFenceTokenFile, "file with the tokens that may also drain and fence this cluster")
	f.Float64Var(&c.LinkHoldSeconds, "link-hold-seconds", c.LinkHoldSeconds, "how long the log is kept for a standby that is silent")
	f.IntVar(&c.LinkHoldDiskPercent, "link-hold-disk-percent", c.LinkHoldDiskPercent, "how full the volume may be before nothing is kept for standbys, and little for members that are far behind")
	f.StringVar(&c.LinkTLSCert, "link-tls-cert", c.LinkTLSCert, "certificate of the link, on either side (PEM; read again when it changes)")
	f.StringVar(&c.LinkTLSKey, "link-tls-key", c.LinkTLSKey, "key of --link-tls-cert (PEM)")
	f.StringVar(&c.LinkTLSCA, "link-tls-ca", c.LinkTLSCA, "authority by which the other side of the link is checked (PEM)")
	f.StringVar(&c.DefaultUser, "default-user", c.DefaultUser, "the administrator that a new cluster has; another one than guest needs a password")
	f.StringVar(&c.DefaultPass, passKey, c.DefaultPass, "password of --default-user, which others of this machine can see in a flag (default guest for guest)")
	f.StringVar(&c.DefaultPassFile, "default-pass-file", c.DefaultPassFile, "file that holds the password of --default-user")
	f.StringVar(&c.Loopback, "loopback-users", c.Loopback, "users that may connect from the node's own machine only, USER,..., or none")
	f.StringVar(&c.LoadDefinitions, "load-definitions", c.LoadDefinitions, "RabbitMQ definitions (JSON), a file or a folder of them, loaded at the first start, where their users take the place of --default-user, and at later ones when they have changed")
	f.BoolVar(&c.SkipRefused, "skip-refused", c.SkipRefused, "leave out what is refused of --load-definitions, with a line in the log, and load the rest")
	f.StringVar(&c.BridgeHosts, "bridge-hosts", c.BridgeHosts, "where shovels may connect, HOST,...: names, *.DOMAIN, addresses and networks such as 10.0.0.0/8 (default everywhere but link-local addresses, which are never allowed)")
	f.Int64Var(&c.MaxMessageBytes, "max-message-bytes", c.MaxMessageBytes, "largest message body taken, in bytes (at most 134217728)")
	f.Float64Var(&c.MemoryHigh, "memory-high", c.MemoryHigh, "share of the machine's or control group's memory from which publishers have to wait (0: no limit)")
	f.StringVar(&c.DiskFreeMin, "disk-free-min", c.DiskFreeMin, "free disk space below which publishers have to wait: sizes and percentages of the disk, of which the lowest counts (0: no limit)")
	f.Float64Var(&c.DrainSeconds, "drain-seconds", c.DrainSeconds, "how long a node that was told to stop may take to hand over")
	f.StringVar(&c.AMQPAdvertise, "amqp-advertise", c.AMQPAdvertise, "HOST:PORT that clients are told to find this node at (default the host of --peer and the port of --amqp)")
	f.Int64Var(&c.SessionExpiryMax, "session-expiry-max", c.SessionExpiryMax, "longest that a session outlives its connection, in seconds")
	f.Int64Var(&c.SessionsPerUserMax, "sessions-per-user-max", c.SessionsPerUserMax, "named sessions that a user may have in a vhost, attached or not")
	f.StringVar(&c.OTLPEndpoint, "otlp-endpoint", c.OTLPEndpoint, "URL of an OpenTelemetry collector that gets spans of traced messages, http://HOST:4318 or, with gRPC, http://HOST:4317 (default $OTEL_EXPORTER_OTLP_ENDPOINT, else off)")
	f.StringVar(&c.Trace, "trace", c.Trace, "which messages are traced: follow (what their publishers have sampled), off, or a share such as 0.01, which is of those without a traceparent (default $OTEL_TRACES_SAMPLER, else follow)")
	f.Int64Var(&c.TracesPerSecondMax, "traces-per-second-max", c.TracesPerSecondMax, "messages that the node begins to trace in a second")
	f.BoolVar(&c.TraceInject, "trace-inject", c.TraceInject, "give traced messages that have no traceparent one of their delivery's, so that consumers go on in its trace")
	f.StringVar(&c.LogLevel, "log-level", c.LogLevel, "debug, info, warn or error")
	f.StringVar(&c.LogFormat, "log-format", c.LogFormat, "text or json, on standard error")
}

// Files returns the settings that name files to read.
func (c *Config) Files() []*string {
	return []*string{
		&c.DefaultPassFile, &c.LoadDefinitions, &c.TLSCert, &c.TLSKey, &c.TLSCA, &c.AdminTLSCert, &c.AdminTLSKey, &c.AdminCA,
		&c.PeerTLSCert, &c.PeerTLSKey, &c.PeerTLSCA, &c.LinkTokenFile, &c.LinkServeTokenFile, &c.LinkFenceTokenFile,
		&c.LinkTLSCert, &c.LinkTLSKey, &c.LinkTLSCA,
	}
}

// Drain is how long a drain may take.
func (c Config) Drain() time.Duration { return time.Duration(c.DrainSeconds * float64(time.Second)) }

// Alarms are the limits of memory and disk.
func (c Config) Alarms() alarm.Limits {
	floors, _ := alarm.ParseFloors(c.DiskFreeMin) // Validate has looked
	return alarm.Limits{MemoryHigh: c.MemoryHigh, DiskFree: floors}
}

// LinkHold is how long the log is kept for a standby that is silent.
func (c Config) LinkHold() time.Duration {
	return time.Duration(c.LinkHoldSeconds * float64(time.Second))
}

// LinkSources is --link-source as a list.
func (c Config) LinkSources() []string { return list(c.LinkSource) }

// LinkAddress is where standbys are served, "" for nowhere: without a token or an authority nobody could come. Without TLS
// an address that names no host is loopback's.
func (c Config) LinkAddress() string {
	if c.LinkServeTokenFile == "" && c.LinkFenceTokenFile == "" && c.LinkTLSCA == "" {
		return ""
	}
	address := cmp.Or(c.Link, linkDefault)
	if c.LinkTLSCert == "" && strings.HasPrefix(address, ":") {
		return "127.0.0.1" + address
	}
	return address
}

// LoopbackUsers is --loopback-users as a list.
func (c Config) LoopbackUsers() []string {
	if c.Loopback == NoLoopbackUsers {
		return nil
	}
	return list(c.Loopback)
}

// BridgeHostList is --bridge-hosts as a list.
func (c Config) BridgeHostList() []string { return list(c.BridgeHosts) }

// JoinURLs is --join as a list.
func (c Config) JoinURLs() []string { return list(c.Join) }

// Members is --cluster by node id; this node alone, by its peer address, if it is empty.
func (c Config) Members() (map[uint64]string, error) {
	if c.Cluster == "" {
		return map[uint64]string{c.NodeID: c.Peer}, nil
	}
	members := make(map[uint64]string)
	for _, m := range list(c.Cluster) {
		id, address, err := ParseMember(m)
		if err != nil {
			return nil, err
		}
		if _, twice := members[id]; twice {
			return nil, fmt.Errorf("node %d is named twice", id)
		}
		members[id] = address
	}
	return members, nil
}

// ParseAddresses reads HOST:PORT,... of others; an error names the first that is none.
func ParseAddresses(text string) ([]string, error) {
	addresses := list(text)
	for _, a := range addresses {
		if err := checkAddress(a, true); err != nil {
			return nil, err
		}
	}
	return addresses, nil
}

// ParseMember reads ID=HOST:PORT.
func ParseMember(s string) (id uint64, address string, err error) {
	left, address, ok := strings.Cut(s, "=")
	if !ok {
		return 0, "", fmt.Errorf("%q is not ID=HOST:PORT", s)
	}
	id, err = strconv.ParseUint(left, 10, 64)
	if err != nil || id == 0 {
		return 0, "", fmt.Errorf("%q does not begin with a node id (1 or more)", s)
	}
	if err := checkAddress(address, true); err != nil {
		return 0, "", fmt.Errorf("%q: %w", s, err)
	}
	return id, address, nil
}

func list(s string) []string {
	var out []string
	for _, part := range strings.Split(s, ",") {
		if part = strings.TrimSpace(part); part != "" {
			out = append(out, part)
		}
	}
	return out
}
