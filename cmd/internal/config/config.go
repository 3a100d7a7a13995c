package config

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"github.com/understudy-mq/understudy/amqp/endpoint"
	"github.com/understudy-mq/understudy/cmd/internal/host/alarm"
	"github.com/understudy-mq/understudy/cmd/internal/host/certs"
	"github.com/understudy-mq/understudy/core"
)

// GroupsMax bounds the data groups of a cluster.
const GroupsMax = 64

// MessageBytesMax bounds what --max-message-bytes may be set to.
const MessageBytesMax = 128 << 20

// How a standby treats AMQP clients until it is promoted.
const (
	ClientsRefuse = "refuse" // closes them with 320 once they have opened a vhost
	ClientsPark   = "park"   // lets them wait
)

// The roles of a node.
const (
	RoleReplica = "replica" // holds replicas and serves clients
	RoleProxy   = "proxy"   // only serves clients
)

// weightMax bounds --weight.
const weightMax = 1000

// NoLoopbackUsers lets every user connect from any host.
const NoLoopbackUsers = "none"

// linkDefault is the listen address for replication to a standby when --link is not given.
const linkDefault = ":7500"

// Config holds the settings of `serve`. Each is a flag, an UNDERSTUDY_ variable and a key of the
// YAML file. The tag "as" names the forms that a setting takes (see kinds).
type Config struct {
	Data   string `yaml:"data" as:"path"`
	NodeID uint64 `yaml:"node-id"`

	AMQP  string `yaml:"amqp" as:"optional"`  // "" is off
	AMQPS string `yaml:"amqps" as:"optional"` // "" is off
	Admin string `yaml:"admin" as:"listener"`
	Peer  string `yaml:"peer" as:"listener"`

	Metrics          string `yaml:"metrics" as:"optional"`     // "" is off
	MetricsTLS       string `yaml:"metrics-tls" as:"optional"` // "" is off
	MetricsTLSCert   string `yaml:"metrics-tls-cert" as:"path"`
	MetricsTLSKey    string `yaml:"metrics-tls-key" as:"path"`
	MetricsPerObject bool   `yaml:"metrics-per-object"`

	ProxyProtocolFrom    string `yaml:"proxy-protocol-from" as:"networks"`
	TLSRequireClientCert bool   `yaml:"tls-require-client-cert"`
	AdminPathPrefix      string `yaml:"admin-path-prefix"`
	HeartbeatSeconds     int64  `yaml:"heartbeat-seconds" as:"whole-seconds"`
	ChannelMax           int    `yaml:"channel-max"`
	FrameMax             int64  `yaml:"frame-max" as:"size"`
	IncomingTimestamps   string `yaml:"incoming-timestamps" as:"choice"`

	ExtraListeners string `yaml:"extra-listeners" as:"listeners"` // PROTOCOL://HOST:PORT,...

	MQTT                 string  `yaml:"mqtt" as:"optional"`
	MQTTS                string  `yaml:"mqtts" as:"optional"`
	WebMQTT              string  `yaml:"web-mqtt" as:"optional"`
	WebMQTTS             string  `yaml:"web-mqtts" as:"optional"`
	MQTTVhost            string  `yaml:"mqtt-vhost"`
	MQTTExchange         string  `yaml:"mqtt-exchange"`
	MQTTPrefetch         int     `yaml:"mqtt-prefetch"`
	MQTTSessionExpiryMax int64   `yaml:"mqtt-session-expiry-max" as:"whole-seconds"`
	MQTTQueueType        string  `yaml:"mqtt-queue-type" as:"choice"`
	MQTTTopicAliasMax    int     `yaml:"mqtt-topic-alias-max"`
	MQTTConnectBytesMax  int64   `yaml:"mqtt-connect-bytes-max" as:"size"`
	MQTTPacketBytesMax   int64   `yaml:"mqtt-packet-bytes-max" as:"size"`
	MQTTKeepUnauthorized bool    `yaml:"mqtt-keep-unauthorized"`
	MQTTIgnoreColons     bool    `yaml:"mqtt-ignore-colons"`
	MQTTCertLogin        bool    `yaml:"mqtt-cert-login"`
	MQTTAnonymousUser    string  `yaml:"mqtt-anonymous-user"`
	MQTTAnonymousPass    string  `yaml:"mqtt-anonymous-pass"`
	MQTTLoginTimeout     float64 `yaml:"mqtt-login-timeout" as:"seconds"`

	STOMP                string  `yaml:"stomp" as:"optional"`
	STOMPS               string  `yaml:"stomps" as:"optional"`
	WebSTOMP             string  `yaml:"web-stomp" as:"optional"`
	WebSTOMPS            string  `yaml:"web-stomps" as:"optional"`
	STOMPVhost           string  `yaml:"stomp-vhost"`
	STOMPTopicExchange   string  `yaml:"stomp-topic-exchange"`
	STOMPNackRequeue     bool    `yaml:"stomp-nack-requeue"`
	STOMPImplicitConnect bool    `yaml:"stomp-implicit-connect"`
	STOMPHideServerInfo  bool    `yaml:"stomp-hide-server-info"`
	STOMPTrailingLF      bool    `yaml:"stomp-trailing-lf"`
	STOMPFrameBytesMax   int64   `yaml:"stomp-frame-bytes-max" as:"size"`
	STOMPCertLogin       bool    `yaml:"stomp-cert-login"`
	STOMPAnonymousUser   string  `yaml:"stomp-anonymous-user"`
	STOMPAnonymousPass   string  `yaml:"stomp-anonymous-pass"`
	STOMPLoginTimeout    float64 `yaml:"stomp-login-timeout" as:"seconds"`

	WebMQTTPath    string `yaml:"web-mqtt-path"`
	WebSTOMPPath   string `yaml:"web-stomp-path"`
	WebSTOMPFrames string `yaml:"web-stomp-frames" as:"choice"`
	WebOrigins     string `yaml:"web-origins" as:"origins"`
	WebTLSCert     string `yaml:"web-tls-cert" as:"path"`
	WebTLSKey      string `yaml:"web-tls-key" as:"path"`

	Cluster string `yaml:"cluster" as:"members"` // 1=HOST:PORT,2=...; "" is this node alone
	Join    string `yaml:"join" as:"urls"`       // URL,...; "" is none
	Groups  int    `yaml:"groups"`               // data groups, in addition to the system group

	Role                string  `yaml:"role" as:"choice"`
	Zone                string  `yaml:"zone"` // "" is a zone of its own
	Weight              int     `yaml:"weight"`
	ReplaceAfterSeconds float64 `yaml:"replace-after-seconds" as:"seconds"`

	TLSCert      string `yaml:"tls-cert" as:"path"`
	TLSKey       string `yaml:"tls-key" as:"path"`
	TLSCA        string `yaml:"tls-ca" as:"path"`
	TLSLoginFrom string `yaml:"tls-login-from" as:"choice"` // certs.CommonName or certs.DistinguishedName
	AdminTLSCert string `yaml:"admin-tls-cert" as:"path"`   // "" is a plain admin port
	AdminTLSKey  string `yaml:"admin-tls-key" as:"path"`
	AdminCA      string `yaml:"admin-ca" as:"path"` // "" is the system's CAs
	PeerTLSCert  string `yaml:"peer-tls-cert" as:"path"`
	PeerTLSKey   string `yaml:"peer-tls-key" as:"path"`
	PeerTLSCA    string `yaml:"peer-tls-ca" as:"path"`

	PeerSecret          string `yaml:"peer-secret"`
	PeerSecretFile      string `yaml:"peer-secret-file" as:"path"`
	PeerSecretAlternate string `yaml:"peer-secret-alternate"`
	PeerSecretOptional  bool   `yaml:"peer-secret-optional"`

	Link           string `yaml:"link" as:"listener"`         // the primary's side; "" is :7500 once there is a token or a CA
	LinkSource     string `yaml:"link-source" as:"addresses"` // HOST:LINKPORT,... of the primary; "" for no standby
	LinkTokenFile  string `yaml:"link-token-file" as:"tokens"`
	SiteName       string `yaml:"site-name"`
	LinkCompress   bool   `yaml:"link-compress"`
	Standby        bool   `yaml:"standby"`
	LinkSeed       uint64 `yaml:"link-seed"` // node id, 0 for none
	StandbyClients string `yaml:"standby-clients" as:"choice"`

	PairFile      string `yaml:"pair-file" as:"path"`
	LinkAdvertise string `yaml:"link-advertise" as:"address"` // "" is derived from Link and Peer

	LinkServeTokenFile  string  `yaml:"link-serve-token-file" as:"tokens"`
	LinkFenceTokenFile  string  `yaml:"link-fence-token-file" as:"tokens"`
	LinkHoldSeconds     float64 `yaml:"link-hold-seconds" as:"seconds"`
	LinkHoldDiskPercent int     `yaml:"link-hold-disk-percent" as:"percent"`
	BackupAgeMax        float64 `yaml:"backup-age-max" as:"seconds"`
	S3InstanceRole      bool    `yaml:"s3-instance-role"`
	LinkTLSCert         string  `yaml:"link-tls-cert" as:"path"`
	LinkTLSKey          string  `yaml:"link-tls-key" as:"path"`
	LinkTLSCA           string  `yaml:"link-tls-ca" as:"path"`

	Witness          string `yaml:"witness"`
	WitnessTokenFile string `yaml:"witness-token-file" as:"tokens"`
	WitnessTLSCert   string `yaml:"witness-tls-cert" as:"path"`
	WitnessTLSKey    string `yaml:"witness-tls-key" as:"path"`
	WitnessTLSCA     string `yaml:"witness-tls-ca" as:"path"`

	EncryptionKeyFile    string `yaml:"encryption-key-file" as:"path"`
	EncryptionKeyCommand string `yaml:"encryption-key-command"`

	DefaultUser     string `yaml:"default-user"`
	DefaultPass     string `yaml:"default-pass"` // "" is none, which only guest may have
	DefaultPassFile string `yaml:"default-pass-file" as:"path"`
	DefaultVhost    string `yaml:"default-vhost"`
	Loopback        string `yaml:"loopback-users" as:"names"` // USER,... or NoLoopbackUsers

	DefaultQueueType string `yaml:"default-queue-type" as:"choice"`

	LDAPServers          string `yaml:"ldap-servers" as:"ldap-urls"`
	LDAPBindDN           string `yaml:"ldap-bind-dn"`
	LDAPBindPasswordFile string `yaml:"ldap-bind-password-file" as:"path"`
	LDAPTLSCA            string `yaml:"ldap-tls-ca" as:"path"`
	LDAPTLSCert          string `yaml:"ldap-tls-cert" as:"path"`
	LDAPTLSKey           string `yaml:"ldap-tls-key" as:"path"`

	AuthBackends              string  `yaml:"auth-backends" as:"backends"`
	AuthHTTPUserPath          string  `yaml:"auth-http-user-path" as:"url"`
	AuthHTTPVhostPath         string  `yaml:"auth-http-vhost-path" as:"url"`
	AuthHTTPResourcePath      string  `yaml:"auth-http-resource-path" as:"url"`
	AuthHTTPTopicPath         string  `yaml:"auth-http-topic-path" as:"url"`
	AuthHTTPMethod            string  `yaml:"auth-http-method" as:"choice"`
	AuthHTTPRequestTimeout    float64 `yaml:"auth-http-request-timeout" as:"seconds"`
	AuthHTTPConnectionTimeout float64 `yaml:"auth-http-connection-timeout" as:"seconds"`
	AuthHTTPTLSCA             string  `yaml:"auth-http-tls-ca" as:"path"`
	AuthHTTPTLSCert           string  `yaml:"auth-http-tls-cert" as:"path"`
	AuthHTTPTLSKey            string  `yaml:"auth-http-tls-key" as:"path"`
	AuthHTTPTLSServerName     string  `yaml:"auth-http-tls-server-name"`
	AuthCacheSeconds          float64 `yaml:"auth-cache-seconds" as:"seconds"`
	AuthCacheRefusals         bool    `yaml:"auth-cache-refusals"`

	LoadDefinitions string `yaml:"load-definitions" as:"path"` // a file or directory; "" is none
	SkipRefused     bool   `yaml:"skip-refused"`

	BridgeHosts string `yaml:"bridge-hosts" as:"hosts"` // "" is everywhere

	MaxMessageBytes int64   `yaml:"max-message-bytes" as:"size"`
	HistoryHours    float64 `yaml:"history-hours" as:"hours"`
	HistoryBytes    int64   `yaml:"history-bytes" as:"size"`
	MemoryHigh      float64 `yaml:"memory-high" as:"share"` // share; 0 is off
	MemoryHighBytes int64   `yaml:"memory-high-bytes" as:"size"`
	ConnectionsMax  int     `yaml:"connections-max"`
	DiskFreeMin     string  `yaml:"disk-free-min" as:"floors"` // alarm.ParseFloors
	DrainSeconds    float64 `yaml:"drain-seconds" as:"seconds"`

	ConsumerTimeoutSeconds float64 `yaml:"consumer-timeout-seconds" as:"seconds"` // 0 is no timeout

	QuorumDeliveryLimit int64 `yaml:"quorum-delivery-limit"` // -1 is no limit
	QuorumNackCounts    bool  `yaml:"quorum-nack-counts"`
	QuorumRequeueToBack bool  `yaml:"quorum-requeue-to-back"`

	ProductName string `yaml:"product-name" as:"choice"`

	AMQPAdvertise      string `yaml:"amqp-advertise" as:"address"` // HOST:PORT; "" is the peer address's host and the AMQP port
	SessionExpiryMax   int64  `yaml:"session-expiry-max" as:"whole-seconds"`
	SessionsPerUserMax int64  `yaml:"sessions-per-user-max"`

	ParkedSessionsPerUserMax    int64 `yaml:"parked-sessions-per-user-max"`
	MQTTWillsPerUserMax         int64 `yaml:"mqtt-wills-per-user-max"`
	MQTTWillBytesPerUserMax     int64 `yaml:"mqtt-will-bytes-per-user-max" as:"size"`
	MQTTRetainedPerUserMax      int64 `yaml:"mqtt-retained-per-user-max"`
	MQTTRetainedBytesPerUserMax int64 `yaml:"mqtt-retained-bytes-per-user-max" as:"size"`

	OTLPEndpoint       string `yaml:"otlp-endpoint" as:"url"` // URL; "" is off, or what OTEL_EXPORTER_OTLP_ENDPOINT says
	Trace              string `yaml:"trace" as:"sampling"`    // core.ParseSampling; "" is follow, or what OTEL_TRACES_SAMPLER says
	TracesPerSecondMax int64  `yaml:"traces-per-second-max"`
	TraceInject        bool   `yaml:"trace-inject"`

	LogLevel  string `yaml:"log-level" as:"choice"`
	LogFormat string `yaml:"log-format" as:"choice"`

	ReportReaders      string `yaml:"report-readers" as:"choice"`
	LogExchange        bool   `yaml:"log-exchange"`
	LogExchangeLevel   string `yaml:"log-exchange-level" as:"choice"`
	EventExchangeVhost string `yaml:"event-exchange-vhost"` // "" for no event exchange

	RabbitMQConfig bool   `yaml:"rabbitmq-config"`
	RabbitMQIgnore string `yaml:"rabbitmq-ignore" as:"names"`
	RabbitMQ       Switch `yaml:"-"`
}

// Default returns the settings of a single node that needs no setup.
func Default() Config {
	tuning := endpoint.DefaultTuning()
	mqtt := endpoint.DefaultMQTT()
	stomp := endpoint.DefaultSTOMP()
	quotas := core.DefaultQuotas()
	return Config{
		Data:           "./understudy-data",
		NodeID:         1,
		AMQP:           ":5672",
		Admin:          ":15672",
		Peer:           "127.0.0.1:7400",
		Groups:         4,
		TLSLoginFrom:   certs.DistinguishedName,
		StandbyClients: ClientsRefuse,

		HeartbeatSeconds:   int64(tuning.Heartbeat.Seconds()),
		ChannelMax:         int(tuning.ChannelMax),
		FrameMax:           int64(tuning.FrameMax),
		IncomingTimestamps: "off",

		MQTTVhost:            mqtt.Vhost,
		MQTTExchange:         mqtt.Exchange,
		MQTTPrefetch:         int(mqtt.Prefetch),
		MQTTSessionExpiryMax: int64(mqtt.SessionExpiryMax.Seconds()),
		MQTTQueueType:        mqtt.QueueType,
		MQTTTopicAliasMax:    int(mqtt.TopicAliasMax),
		MQTTConnectBytesMax:  int64(mqtt.ConnectBytesMax),
		MQTTPacketBytesMax:   int64(mqtt.PacketBytesMax),
		MQTTAnonymousUser:    mqtt.AnonymousUser,
		MQTTLoginTimeout:     10,

		STOMPVhost:         stomp.Vhost,
		STOMPTopicExchange: stomp.TopicExchange,
		STOMPNackRequeue:   stomp.NackRequeue,
		STOMPTrailingLF:    stomp.TrailingLF,
		STOMPFrameBytesMax: int64(stomp.FrameBytesMax),
		STOMPAnonymousUser: stomp.AnonymousUser,
		STOMPLoginTimeout:  10,

		WebMQTTPath:    "/ws",
		WebSTOMPPath:   "/ws",
		WebSTOMPFrames: "text",

		Role:                RoleReplica,
		Weight:              1,
		ReplaceAfterSeconds: 300,

		AuthHTTPMethod:         "get",
		AuthHTTPRequestTimeout: 5,

		LinkHoldSeconds:     3600,
		LinkHoldDiskPercent: 80,

		DefaultUser:     guest,
		DefaultVhost:    "/",
		Loopback:        guest,
		MaxMessageBytes: 16 << 20,
		HistoryHours:    24,
		HistoryBytes:    -1,
		MemoryHigh:      0.6,
		DiskFreeMin:     "1GiB,5%",
		DrainSeconds:    10,

		ProductName:        "rabbitmq",
		SessionExpiryMax:   86400,
		SessionsPerUserMax: 1_000_000,

		ParkedSessionsPerUserMax:    int64(quotas.ParkedSessions),
		MQTTWillsPerUserMax:         int64(quotas.Wills),
		MQTTWillBytesPerUserMax:     int64(quotas.WillBytes),
		MQTTRetainedPerUserMax:      int64(quotas.Retained),
		MQTTRetainedBytesPerUserMax: int64(quotas.RetainedBytes),

		ConsumerTimeoutSeconds: 1800,
		QuorumDeliveryLimit:    core.DefaultDeliveryLimit,

		DefaultQueueType:   "classic",
		TracesPerSecondMax: 1000,

		LogLevel:  "info",
		LogFormat: "text",

		LogExchangeLevel:   "info",
		ReportReaders:      ReadersAuto,
		EventExchangeVhost: "/",
	}
}

// former maps the old names of settings, which still work, to their current names.
var former = map[string]string{"prometheus": "metrics"}

// bind declares the flags, in the order of the manual's reference. Each sets its field of c.
func (c *Config) bind(f *pflag.FlagSet) {
	f.SetNormalizeFunc(func(_ *pflag.FlagSet, name string) pflag.NormalizedName {
		return pflag.NormalizedName(cmp.Or(former[name], name))
	})
	c.bindNode(f)
	c.bindCluster(f)
	c.bindTLS(f)
	c.bindReplication(f)
	c.bindWitness(f)
	c.bindEncryption(f)
	c.bindDefinitions(f)
	c.bindLDAP(f)
	c.bindAuth(f)
	c.bindLimits(f)
	c.bindTracing(f)
	c.bindLogging(f)
	c.bindRabbitMQ(f)
}

func (c *Config) bindNode(f *pflag.FlagSet) {
	f.StringVar(&c.Data, "data", c.Data, "data directory of this node")
	f.Uint64Var(&c.NodeID, "node-id", c.NodeID, "ID of this node, unique in the cluster")
	f.StringVar(&c.AMQP, "amqp", c.AMQP, "listen address for AMQP 0-9-1 and 1.0 clients without TLS, or off")
	f.StringVar(&c.AMQPS, "amqps", c.AMQPS, "listen address for AMQP over TLS (off by default; requires --tls-cert and --tls-key)")
	c.bindClients(f)
	c.bindMQTT(f)
	c.bindSTOMP(f)
	c.bindWebSocket(f)
	f.StringVar(&c.ProductName, "product-name", c.ProductName,
		"product name reported to AMQP clients: rabbitmq, or understudy, with which Celery and RabbitMQ's AMQP 1.0 libraries lose features")
	f.StringVar(&c.Admin, "admin", c.Admin, "listen address for the web UI, the admin API, /metrics and /health")
	f.StringVar(&c.Metrics, "metrics", c.Metrics, "listen address for /metrics and /health without TLS or authentication, such as :15692 (off by default)")
	f.StringVar(&c.MetricsTLS, "metrics-tls", c.MetricsTLS, "like --metrics, but with TLS, such as :15691 (off by default)")
	f.StringVar(&c.MetricsTLSCert, "metrics-tls-cert", c.MetricsTLSCert, "certificate for --metrics-tls (PEM; reloaded when it changes)")
	f.StringVar(&c.MetricsTLSKey, "metrics-tls-key", c.MetricsTLSKey, "private key of --metrics-tls-cert (PEM)")
	f.BoolVar(&c.MetricsPerObject, "metrics-per-object", c.MetricsPerObject,
		"on the metrics port, serve /metrics with a series for each queue, channel and connection instead of sums")
	f.StringVar(&c.Peer, "peer", c.Peer, "address for Raft traffic between the nodes")
	f.StringVar(&c.ExtraListeners, "extra-listeners", c.ExtraListeners,
		"further listen addresses: amqp://HOST:PORT, likewise amqps, mqtt, web-stomp and so on, or http for the admin port without TLS")
}

func (c *Config) bindCluster(f *pflag.FlagSet) {
	f.StringVar(&c.Cluster, "cluster", c.Cluster,
		"initial members, 1=HOST:PEERPORT,2=...; ignored once the node has data (default: this node alone)")
	f.StringVar(&c.Join, "join", c.Join, "admin URLs of a cluster to join as a learner, URL,...; authenticates as --default-user and retries for two minutes. With --cluster, only a node that is not an initial member, or was removed, joins; it becomes a voter automatically")
	f.IntVar(&c.Groups, "groups", c.Groups, "number of Raft groups for vhosts at the first start, 1 to 64; 'groups add' makes more")
	f.StringVar(&c.Role, "role", c.Role, "replica, or proxy for a node that serves clients and holds no messages; a proxy requires --join")
	f.StringVar(&c.Zone, "zone", c.Zone, "failure domain of this node, such as a rack or an availability zone; a group's replicas are spread over zones")
	f.IntVar(&c.Weight, "weight", c.Weight, "this node's share of replicas and leaders relative to the other nodes, 1 to 1000")
	f.Float64Var(&c.ReplaceAfterSeconds, "replace-after-seconds", c.ReplaceAfterSeconds,
		"time after which the replicas of an unreachable node are replaced, in seconds or as a duration such as 10m; the same on every node")
}

func (c *Config) bindTLS(f *pflag.FlagSet) {
	f.StringVar(&c.TLSCert, "tls-cert", c.TLSCert, "server certificate for --amqps, --mqtts and --stomps (PEM; reloaded when it changes)")
	f.StringVar(&c.TLSKey, "tls-key", c.TLSKey, "private key of --tls-cert (PEM)")
	f.StringVar(&c.TLSCA, "tls-ca", c.TLSCA, "CA that verifies client certificates, if clients present one (PEM)")
	f.StringVar(&c.TLSLoginFrom, "tls-login-from", c.TLSLoginFrom,
		"certificate field that is the user name for EXTERNAL: distinguished_name (such as CN=bob,O=org) or common_name")
	f.StringVar(&c.AdminTLSCert, "admin-tls-cert", c.AdminTLSCert,
		"server certificate for the admin port, which then accepts only HTTPS (PEM; reloaded when it changes)")
	f.StringVar(&c.AdminTLSKey, "admin-tls-key", c.AdminTLSKey, "private key of --admin-tls-cert (PEM)")
	f.StringVar(&c.AdminCA, "admin-ca", c.AdminCA, "CA that verifies the admin ports of --join (PEM; default: the system's CAs)")
	f.StringVar(&c.PeerTLSCert, "peer-tls-cert", c.PeerTLSCert, "certificate for mTLS between the nodes (PEM; reloaded when it changes)")
	f.StringVar(&c.PeerTLSKey, "peer-tls-key", c.PeerTLSKey, "private key of --peer-tls-cert (PEM)")
	f.StringVar(&c.PeerTLSCA, "peer-tls-ca", c.PeerTLSCA, "CA that verifies the other nodes (PEM)")
	c.bindPeerSecret(f)
}

func (c *Config) bindReplication(f *pflag.FlagSet) {
	f.StringVar(&c.Link, "link", c.Link, "listen address for replication to standbys and backups (default: once paired, the host of --peer and its port plus 100; with a link token or CA, :7500, on loopback unless it has TLS)")
	f.StringVar(&c.PairFile, "pair-file", c.PairFile, "file with the output of 'standby invite': start an empty cluster as the inviting cluster's standby; ignored once the node is paired")
	f.StringVar(&c.LinkAdvertise, "link-advertise", c.LinkAdvertise,
		"HOST:PORT at which the paired site reaches this node's link port, if not at --link, as behind NAT")
	f.StringVar(&c.LinkSource, "link-source", c.LinkSource, "replication addresses of the primary's nodes, HOST:LINKPORT,...")
	f.StringVar(&c.LinkTokenFile, "link-token-file", c.LinkTokenFile,
		"file with the token to present to the primary (reloaded when it changes)")
	f.StringVar(&c.SiteName, "site-name", c.SiteName,
		"name of this cluster's site, such as london, for the status at both sites; the same on every node")
	f.BoolVar(&c.LinkCompress, "link-compress", c.LinkCompress,
		"ask the primary to compress entries and snapshots, for a link that is slow or paid by the byte")
	f.BoolVar(&c.Standby, "standby", c.Standby, "start an empty cluster as the standby of --link-source; ignored if the cluster has data")
	f.Uint64Var(&c.LinkSeed, "link-seed", c.LinkSeed,
		"ID of the node that loads the initial snapshot from the primary; ignored once it has data")
	f.StringVar(&c.StandbyClients, "standby-clients", c.StandbyClients,
		"how a standby treats AMQP clients: refuse, or park (keep them waiting until it is promoted)")
	f.StringVar(&c.LinkServeTokenFile, "link-serve-token-file", c.LinkServeTokenFile,
		"file with the tokens that may read this cluster's log: one per line, at most two")
	f.StringVar(&c.LinkFenceTokenFile, "link-fence-token-file", c.LinkFenceTokenFile,
		"file with the tokens that let a standby read this cluster's log and also fence it in a switchover")
	f.Float64Var(&c.LinkHoldSeconds, "link-hold-seconds", c.LinkHoldSeconds,
		"log retention for an unreachable standby, in seconds or as a duration such as 6h")
	f.IntVar(&c.LinkHoldDiskPercent, "link-hold-disk-percent", c.LinkHoldDiskPercent,
		"disk usage above which no log is retained for standbys, and little for lagging members")
	f.BoolVar(&c.S3InstanceRole, "s3-instance-role", c.S3InstanceRole,
		"get S3 credentials for backups and the witness from the cloud's instance metadata service, if there are no others")
	f.Float64Var(&c.BackupAgeMax, "backup-age-max", c.BackupAgeMax,
		"age of the last backup above which a problem is reported, in seconds or as a duration such as 26h; 0 for no check")
	f.StringVar(&c.LinkTLSCert, "link-tls-cert", c.LinkTLSCert,
		"certificate for replication: the primary's server certificate or a standby's client certificate (PEM; reloaded when it changes)")
	f.StringVar(&c.LinkTLSKey, "link-tls-key", c.LinkTLSKey, "private key of --link-tls-cert (PEM)")
	f.StringVar(&c.LinkTLSCA, "link-tls-ca", c.LinkTLSCA,
		"CA that verifies the other cluster; on a primary it makes client certificates mandatory (PEM)")
}

func (c *Config) bindWitness(f *pflag.FlagSet) {
	f.StringVar(&c.Witness, "witness", c.Witness, "store at a third location for automatic failover: consul://HOST:PORT/PATH, etcd://HOST:PORT/PATH or s3://HOST/BUCKET/PATH; etcd+http:// and the like turn TLS off")
	f.StringVar(&c.WitnessTokenFile, "witness-token-file", c.WitnessTokenFile,
		"file with Consul's ACL token, USER:PASSWORD for etcd, or ACCESS_KEY:SECRET_KEY for S3")
	f.StringVar(&c.WitnessTLSCert, "witness-tls-cert", c.WitnessTLSCert, "client certificate for the witness (PEM)")
	f.StringVar(&c.WitnessTLSKey, "witness-tls-key", c.WitnessTLSKey, "private key of --witness-tls-cert (PEM)")
	f.StringVar(&c.WitnessTLSCA, "witness-tls-ca", c.WitnessTLSCA, "CA that verifies the witness (PEM; default: the system's CAs)")
}

func (c *Config) bindEncryption(f *pflag.FlagSet) {
	f.StringVar(&c.EncryptionKeyFile, "encryption-key-file", c.EncryptionKeyFile,
		"file with the keys that encrypt the data directory, one per line, the current one first (reloaded when it changes)")
	f.StringVar(&c.EncryptionKeyCommand, keyCommandKey, c.EncryptionKeyCommand,
		"shell command that prints the data directory's encryption keys, as from Vault or a KMS (run at the start, and every minute)")
}

func (c *Config) bindDefinitions(f *pflag.FlagSet) {
	f.StringVar(&c.DefaultUser, "default-user", c.DefaultUser,
		"administrator created with a new cluster; any name but guest requires a password")
	f.StringVar(&c.DefaultPass, passKey, c.DefaultPass, "password of --default-user; as a flag it is visible to other users of this host (default: guest for guest)")
	f.StringVar(&c.DefaultPassFile, "default-pass-file", c.DefaultPassFile, "file with the password of --default-user")
	f.StringVar(&c.DefaultVhost, "default-vhost", c.DefaultVhost,
		"vhost created with a new cluster, in which --default-user has all permissions")
	f.StringVar(&c.DefaultQueueType, "default-queue-type", c.DefaultQueueType,
		"default queue type of new vhosts that name none: classic, quorum or stream; the same on every node")
	f.StringVar(&c.Loopback, "loopback-users", c.Loopback, "users that may connect only from the node's own host, USER,..., or none")
	f.StringVar(&c.LoadDefinitions, "load-definitions", c.LoadDefinitions,
		"file or directory of RabbitMQ definitions (JSON), imported at the first start and at each start after a change; at the first start its users replace --default-user")
	f.BoolVar(&c.SkipRefused, "skip-refused", c.SkipRefused, "skip and log the invalid entries of --load-definitions, and import the rest")
	f.StringVar(&c.BridgeHosts, "bridge-hosts", c.BridgeHosts,
		"hosts that shovels and federation may connect to, HOST,...: names, *.DOMAIN, addresses and networks such as 10.0.0.0/8 (default: any; link-local addresses are never allowed)")
}

func (c *Config) bindLDAP(f *pflag.FlagSet) {
	f.StringVar(&c.LDAPServers, "ldap-servers", c.LDAPServers,
		"LDAP servers in the order in which to try them, ldaps://HOST[:PORT],...; ldap:// uses StartTLS, except on loopback without --ldap-tls-ca or --ldap-tls-cert; the global parameter ldap has the rules")
	f.StringVar(&c.LDAPBindDN, "ldap-bind-dn", c.LDAPBindDN,
		"account that searches the directory for users and groups (default: anonymous)")
	f.StringVar(&c.LDAPBindPasswordFile, "ldap-bind-password-file", c.LDAPBindPasswordFile,
		"file with the password of --ldap-bind-dn (reloaded when it changes)")
	f.StringVar(&c.LDAPTLSCA, "ldap-tls-ca", c.LDAPTLSCA, "CA that verifies the LDAP servers (PEM; default: the system's CAs)")
	f.StringVar(&c.LDAPTLSCert, "ldap-tls-cert", c.LDAPTLSCert, "client certificate for the LDAP servers (PEM; reloaded when it changes)")
	f.StringVar(&c.LDAPTLSKey, "ldap-tls-key", c.LDAPTLSKey, "private key of --ldap-tls-cert (PEM)")
}

func (c *Config) bindLimits(f *pflag.FlagSet) {
	f.Float64Var(&c.HistoryHours, "history-hours", c.HistoryHours,
		"how long the message history is kept, including the bodies of consumed messages; 0 turns it off")
	f.Int64Var(&c.HistoryBytes, "history-bytes", c.HistoryBytes,
		"disk space that the message history may add; -1 is half of the spare space, and 0 turns it off")
	f.Int64Var(&c.MaxMessageBytes, "max-message-bytes", c.MaxMessageBytes,
		"maximum size of a message body, in bytes or such as 16MiB (at most 128MiB)")
	f.Float64Var(&c.MemoryHigh, "memory-high", c.MemoryHigh,
		"share of the host's or cgroup's memory above which publishers are blocked, such as 0.6 or 60% (0: no limit)")
	f.Int64Var(&c.MemoryHighBytes, "memory-high-bytes", c.MemoryHighBytes,
		"memory use above which publishers are blocked, such as 2GiB; unless it is 0, it replaces --memory-high")
	f.IntVar(&c.ConnectionsMax, "connections-max", c.ConnectionsMax,
		"maximum number of client connections to this node (0: as the limit of open files allows)")
	f.StringVar(&c.DiskFreeMin, "disk-free-min", c.DiskFreeMin,
		"free disk space below which publishers are blocked: sizes and percentages, of which the lowest applies (0: no limit)")
	f.Float64Var(&c.DrainSeconds, "drain-seconds", c.DrainSeconds,
		"time limit for a graceful shutdown, in seconds or as a duration such as 1m")
	f.Float64Var(&c.ConsumerTimeoutSeconds, "consumer-timeout-seconds", c.ConsumerTimeoutSeconds,
		"time to acknowledge a delivery unless its consumer, queue or policy sets one, in seconds or as a duration such as 4h (0: no limit); the same on every node")
	c.quorumFlags(f)
	f.StringVar(&c.AMQPAdvertise, "amqp-advertise", c.AMQPAdvertise,
		"HOST:PORT that is advertised to clients for this node (default: the host of --peer and the port of --amqp, or of --amqps if --amqp is off)")
	f.Int64Var(&c.SessionExpiryMax, "session-expiry-max", c.SessionExpiryMax,
		"maximum time that a session outlives its connection, in seconds or as a duration such as 12h")
	f.Int64Var(&c.SessionsPerUserMax, "sessions-per-user-max", c.SessionsPerUserMax,
		"maximum number of named sessions per user and vhost, connected or not")
	f.Int64Var(&c.ParkedSessionsPerUserMax, "parked-sessions-per-user-max", c.ParkedSessionsPerUserMax,
		"number of sessions without a connection, per user and vhost, at which new persistent sessions are refused")
}

func (c *Config) bindTracing(f *pflag.FlagSet) {
	f.StringVar(&c.OTLPEndpoint, "otlp-endpoint", c.OTLPEndpoint,
		"URL of an OpenTelemetry collector for the spans of traced messages: http://HOST:4318, or http://HOST:4317 for gRPC (default: $OTEL_EXPORTER_OTLP_ENDPOINT, else off)")
	f.StringVar(&c.Trace, "trace", c.Trace, "messages to trace: off; follow, for those that their publishers sampled; or a share such as 1%, for those and that share of the messages without a traceparent (default: $OTEL_TRACES_SAMPLER, else follow)")
	f.Int64Var(&c.TracesPerSecondMax, "traces-per-second-max", c.TracesPerSecondMax,
		"maximum number of traces that this node starts per second")
	f.BoolVar(&c.TraceInject, "trace-inject", c.TraceInject,
		"add a traceparent to traced messages that have none, so that consumers continue the trace")
}

func (c *Config) bindLogging(f *pflag.FlagSet) {
	f.StringVar(&c.LogLevel, "log-level", c.LogLevel, "log level: debug, info, warn or error")
	f.StringVar(&c.LogFormat, "log-format", c.LogFormat, "format of the log on standard error: text or json")
	f.BoolVar(&c.LogExchange, "log-exchange", c.LogExchange,
		"also publish the log to amq.rabbitmq.log in vhost /, with the level as routing key; set it on every node")
	f.StringVar(&c.ReportReaders, "report-readers", c.ReportReaders,
		"readers of events, the log exchange and the firehose: tagged (monitoring or administrator), "+
			"permitted (read permission suffices, except for events in /), or auto (tagged if version 0.4 created the cluster, otherwise permitted)")
	f.StringVar(&c.LogExchangeLevel, "log-exchange-level", c.LogExchangeLevel, "log level of --log-exchange: debug, info, warn or error")
	f.StringVar(&c.EventExchangeVhost, "event-exchange-vhost", c.EventExchangeVhost,
		"vhost of amq.rabbitmq.event, whose readers see the events of all vhosts (in / they need the monitoring tag); empty for no event exchange; the same on every node")
}

func (c *Config) bindRabbitMQ(f *pflag.FlagSet) {
	f.BoolVar(&c.RabbitMQConfig, "rabbitmq-config", c.RabbitMQConfig,
		"read RabbitMQ's configuration from its usual files and variables, and use its default ports; Understudy's own settings override it")
	f.StringVar(&c.RabbitMQIgnore, "rabbitmq-ignore", c.RabbitMQIgnore,
		"keys of RabbitMQ that cannot be honoured and that the node may do without, KEY,...; a key includes those below it, and * is any text")
}

// Proxy reports whether the node holds no replicas of data groups.
func (c *Config) Proxy() bool { return c.Role == RoleProxy }

// ReplaceAfter returns ReplaceAfterSeconds as a duration.
func (c *Config) ReplaceAfter() time.Duration {
	return time.Duration(c.ReplaceAfterSeconds * float64(time.Second))
}

// Files returns the settings that name files to read.
func (c *Config) Files() []*string {
	return []*string{
		&c.EncryptionKeyFile, &c.DefaultPassFile, &c.LoadDefinitions, &c.TLSCert, &c.TLSKey,
		&c.TLSCA, &c.AdminTLSCert, &c.AdminTLSKey, &c.AdminCA, &c.PeerSecretFile, &c.MetricsTLSCert, &c.MetricsTLSKey,
		&c.PeerTLSCert, &c.PeerTLSKey, &c.PeerTLSCA, &c.LinkTokenFile, &c.LinkServeTokenFile, &c.LinkFenceTokenFile,
		&c.LinkTLSCert, &c.LinkTLSKey, &c.LinkTLSCA, &c.WitnessTokenFile, &c.WitnessTLSCert, &c.WitnessTLSKey, &c.WitnessTLSCA,
		&c.PairFile, &c.LDAPBindPasswordFile, &c.LDAPTLSCA, &c.LDAPTLSCert, &c.LDAPTLSKey,
		&c.AuthHTTPTLSCA, &c.AuthHTTPTLSCert, &c.AuthHTTPTLSKey, &c.WebTLSCert, &c.WebTLSKey,
	}
}

// Product returns the product name that the broker announces to AMQP clients, or "" if ProductName
// is invalid.
func (c Config) Product() string {
	return map[string]string{"rabbitmq": "RabbitMQ", "understudy": "Understudy"}[strings.ToLower(c.ProductName)]
}

// NewVhostQueueType returns --default-queue-type as a vhost stores it: "" stands for classic.
func (c Config) NewVhostQueueType() string { return strings.TrimPrefix(c.DefaultQueueType, "classic") }

// Drain returns the time limit for a graceful shutdown.
func (c Config) Drain() time.Duration { return time.Duration(c.DrainSeconds * float64(time.Second)) }

// Alarms returns the limits for memory and disk.
func (c Config) Alarms() alarm.Limits {
	floors, _ := alarm.ParseFloors(c.DiskFreeMin) // Validate has checked it
	return alarm.Limits{MemoryHigh: c.MemoryHigh, MemoryFixed: uint64(c.MemoryHighBytes), DiskFree: floors}
}

// BackupAgeLimit returns the age above which the last backup is a problem, or 0 for no check.
func (c Config) BackupAgeLimit() time.Duration {
	return time.Duration(c.BackupAgeMax * float64(time.Second))
}

// HistoryWindow returns how long the message history is kept, or 0 if it is off.
func (c *Config) HistoryWindow() time.Duration {
	if c.HistoryBytes == 0 {
		return 0
	}
	return time.Duration(c.HistoryHours * float64(time.Hour))
}

// LinkHold returns how long the log is retained for an unreachable standby.
func (c Config) LinkHold() time.Duration {
	return time.Duration(c.LinkHoldSeconds * float64(time.Second))
}

// LinkSources returns --link-source as a list.
func (c Config) LinkSources() []string { return list(c.LinkSource) }

// LinkAddress returns the listen address for replication. It is empty without a token or a CA,
// because no standby could authenticate. Without TLS, an address without a host means loopback.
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

// LoopbackUsers returns --loopback-users as a list.
func (c Config) LoopbackUsers() []string {
	if c.Loopback == NoLoopbackUsers {
		return nil
	}
	return list(c.Loopback)
}

// BridgeHostList returns --bridge-hosts as a list.
func (c Config) BridgeHostList() []string { return list(c.BridgeHosts) }

// JoinURLs returns --join as a list.
func (c Config) JoinURLs() []string { return list(c.Join) }

// Members returns the addresses of --cluster by node ID, or only this node's if it is empty.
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
			return nil, fmt.Errorf("node %d is listed twice: give each node its own ID", id)
		}
		members[id] = address
	}
	return members, nil
}

// ParseAddresses parses HOST:PORT,... of remote nodes. An error names the first invalid address.
func ParseAddresses(text string) ([]string, error) {
	addresses := list(text)
	for _, a := range addresses {
		if err := checkAddress(a, true); err != nil {
			return nil, err
		}
	}
	return addresses, nil
}

// ParseMember parses ID=HOST:PORT.
func ParseMember(s string) (id uint64, address string, err error) {
	left, address, ok := strings.Cut(s, "=")
	if !ok {
		return 0, "", fmt.Errorf("%q is not ID=HOST:PORT, such as 2=10.0.0.2:7400", s)
	}
	id, err = strconv.ParseUint(left, 10, 64)
	if err != nil || id == 0 {
		return 0, "", fmt.Errorf("%q does not begin with a node ID of 1 or more, as in 2=10.0.0.2:7400", s)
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

// The values of Config.ReportReaders.
const (
	ReadersAuto      = "auto"
	ReadersTagged    = "tagged"
	ReadersPermitted = "permitted"
)
