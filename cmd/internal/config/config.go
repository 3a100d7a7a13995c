package config

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/understudy-mq/understudy/amqp/endpoint"
	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/host/alarm"
	"github.com/understudy-mq/understudy/cmd/internal/host/certs"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/session/auth"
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
// YAML file. The tag "as" names the forms that a setting takes (see kinds). The settings are grouped
// by subject, so that a package can take only its own. The groups do not show in the keys.
type Config struct {
	NodeSettings       `yaml:",inline"`
	ListenerSettings   `yaml:",inline"`
	MQTTSettings       `yaml:",inline"`
	STOMPSettings      `yaml:",inline"`
	WebSettings        `yaml:",inline"`
	ClusterSettings    `yaml:",inline"`
	TLSSettings        `yaml:",inline"`
	LinkSettings       `yaml:",inline"`
	WitnessSettings    `yaml:",inline"`
	SitesSettings      `yaml:",inline"`
	BackupSettings     `yaml:",inline"`
	EncryptionSettings `yaml:",inline"`
	DefaultSettings    `yaml:",inline"`
	LDAPSettings       `yaml:",inline"`
	AuthSettings       `yaml:",inline"`
	DefinitionSettings `yaml:",inline"`
	LimitSettings      `yaml:",inline"`
	DeliverySettings   `yaml:",inline"`
	ClientSettings     `yaml:",inline"`
	ReportSettings     `yaml:",inline"`
	RabbitMQSettings   `yaml:",inline"`
}

// NodeSettings say which node this is, and where its data is.
type NodeSettings struct {
	Data   string `yaml:"data" as:"path"`
	NodeID uint64 `yaml:"node-id"`
}

// ListenerSettings are the ports for AMQP, administration, peers and metrics, and the terms of their connections.
type ListenerSettings struct {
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
	HandshakeTimeout     int64  `yaml:"handshake-timeout" as:"whole-seconds"`
	TLSHandshakeTimeout  int64  `yaml:"tls-handshake-timeout" as:"whole-seconds"`
	ChannelMax           int    `yaml:"channel-max"`
	FrameMax             int64  `yaml:"frame-max" as:"size"`
	IncomingTimestamps   string `yaml:"incoming-timestamps" as:"choice"`

	ExtraListeners string `yaml:"extra-listeners" as:"listeners"` // PROTOCOL://HOST:PORT,...
}

// MQTTSettings configure the MQTT listeners.
type MQTTSettings struct {
	MQTT                 string  `yaml:"mqtt" as:"optional"`
	MQTTS                string  `yaml:"mqtts" as:"optional"`
	WebMQTT              string  `yaml:"web-mqtt" as:"optional"`
	WebMQTTS             string  `yaml:"web-mqtts" as:"optional"`
	MQTTVhost            string  `yaml:"mqtt-vhost"`
	MQTTExchange         string  `yaml:"mqtt-exchange"`
	MQTTIgnoreRetain     bool    `yaml:"mqtt-ignore-retain"`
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
}

// STOMPSettings configure the STOMP listeners.
type STOMPSettings struct {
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
}

// WebSettings configure the WebSocket listeners.
type WebSettings struct {
	WebAMQP        string `yaml:"web-amqp" as:"optional"`
	WebAMQPS       string `yaml:"web-amqps" as:"optional"`
	WebMQTTPath    string `yaml:"web-mqtt-path"`
	WebSTOMPPath   string `yaml:"web-stomp-path"`
	WebSTOMPFrames string `yaml:"web-stomp-frames" as:"choice"`
	WebOrigins     string `yaml:"web-origins" as:"origins"`
	WebTLSCert     string `yaml:"web-tls-cert" as:"path"`
	WebTLSKey      string `yaml:"web-tls-key" as:"path"`
}

// ClusterSettings name the node's cluster, and its part in the placement of replicas.
type ClusterSettings struct {
	Cluster string `yaml:"cluster" as:"members"` // 1=HOST:PORT,2=...; "" is this node alone
	Join    string `yaml:"join" as:"urls"`       // URL,...; "" is none
	Groups  int    `yaml:"groups"`               // data groups, in addition to the system group

	Role                string  `yaml:"role" as:"choice"`
	Zone                string  `yaml:"zone"` // "" is a zone of its own
	HostName            string  `yaml:"host-name"`
	Weight              int     `yaml:"weight"`
	ReplaceAfterSeconds float64 `yaml:"replace-after-seconds" as:"seconds"`
}

// TLSSettings protect the ports for clients, administration and peers.
type TLSSettings struct {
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
}

// LinkSettings configure replication between clusters.
type LinkSettings struct {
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
}

// WitnessSettings say how to reach the witness.
type WitnessSettings struct {
	Witness          string `yaml:"witness"`
	WitnessTokenFile string `yaml:"witness-token-file" as:"tokens"`
	WitnessTLSCert   string `yaml:"witness-tls-cert" as:"path"`
	WitnessTLSKey    string `yaml:"witness-tls-key" as:"path"`
	WitnessTLSCA     string `yaml:"witness-tls-ca" as:"path"`
}

// SitesSettings declare the deployment's sites and their protection.
type SitesSettings struct {
	Sites             string  `yaml:"sites" as:"sites"` // SITE=HOST:LINKPORT,...
	FormerHosts       string  `yaml:"former-hosts" as:"names"`
	SitesSecretFile   string  `yaml:"sites-secret-file" as:"path"`
	ReplicationMode   string  `yaml:"replication-mode" as:"choice"` // "" leaves it to the commands, as do Failover and BackupTo
	ReplicationOnLoss string  `yaml:"replication-on-loss"`
	Failover          string  `yaml:"failover" as:"choice"`
	FailoverAfter     float64 `yaml:"failover-after" as:"seconds"`
}

// BackupSettings declare backups, a restore or a recovery.
type BackupSettings struct {
	BackupTo                string `yaml:"backup-to"`
	BackupKeep              int    `yaml:"backup-keep"`
	KeepsDefault            bool   `yaml:"-"` // backup-keep is given, with the value of its default
	BackupEncryptTo         string `yaml:"backup-encrypt-to" as:"keys"`
	BackupS3Endpoint        string `yaml:"backup-s3-endpoint" as:"url"`
	BackupS3Region          string `yaml:"backup-s3-region"`
	BackupS3CA              string `yaml:"backup-s3-ca" as:"path"`
	BackupS3CredentialsFile string `yaml:"backup-s3-credentials-file" as:"path"`

	RestoreFrom         string `yaml:"restore-from"`
	RestoreAt           string `yaml:"restore-at"`
	RestoreBackup       string `yaml:"restore-backup"`
	RestoreIdentityFile string `yaml:"restore-identity-file" as:"path"`
	RecoverFrom         string `yaml:"recover-from"` // NODE@CLUSTER-ID
}

// EncryptionSettings supply the master keys of the data directory.
type EncryptionSettings struct {
	EncryptionKeyFile    string `yaml:"encryption-key-file" as:"path"`
	EncryptionKeyCommand string `yaml:"encryption-key-command"`
}

// DefaultSettings give a new cluster's first user and vhost, and the defaults for later ones.
type DefaultSettings struct {
	DefaultUser     string `yaml:"default-user"`
	DefaultPass     string `yaml:"default-pass"` // "" is none, which only guest may have
	DefaultPassFile string `yaml:"default-pass-file" as:"path"`
	DefaultVhost    string `yaml:"default-vhost"`
	Loopback        string `yaml:"loopback-users" as:"names"` // USER,... or NoLoopbackUsers

	PasswordHashing  string `yaml:"password-hashing" as:"choice"`
	DefaultQueueType string `yaml:"default-queue-type" as:"choice"`
}

// LDAPSettings configure logins by LDAP.
type LDAPSettings struct {
	LDAPServers          string `yaml:"ldap-servers" as:"ldap-urls"`
	LDAPBindDN           string `yaml:"ldap-bind-dn"`
	LDAPBindPasswordFile string `yaml:"ldap-bind-password-file" as:"path"`
	LDAPTLSCA            string `yaml:"ldap-tls-ca" as:"path"`
	LDAPTLSCert          string `yaml:"ldap-tls-cert" as:"path"`
	LDAPTLSKey           string `yaml:"ldap-tls-key" as:"path"`
}

// AuthSettings order the login backends, and configure the one that uses HTTP.
type AuthSettings struct {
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
}

// DefinitionSettings name the definitions to load, and restrict their shovels and federation links.
type DefinitionSettings struct {
	LoadDefinitions string `yaml:"load-definitions" as:"path"` // a file or directory; "" is none
	SkipRefused     bool   `yaml:"skip-refused"`

	BridgeHosts       string `yaml:"bridge-hosts" as:"hosts"` // "" is everywhere
	ShovelPredeclared bool   `yaml:"shovel-predeclared"`
}

// LimitSettings limit the node's use of memory, disk and time.
type LimitSettings struct {
	MaxMessageBytes int64   `yaml:"max-message-bytes" as:"size"`
	HistoryHours    float64 `yaml:"history-hours" as:"hours"`
	HistoryBytes    int64   `yaml:"history-bytes" as:"size"`
	MemoryHigh      float64 `yaml:"memory-high" as:"share"` // share; 0 is off
	MemoryHighBytes int64   `yaml:"memory-high-bytes" as:"size"`
	ConnectionsMax  int     `yaml:"connections-max"`
	DiskFreeMin     string  `yaml:"disk-free-min" as:"floors"` // alarm.ParseFloors
	DrainSeconds    float64 `yaml:"drain-seconds" as:"seconds"`
}

// DeliverySettings are the rules for deliveries.
type DeliverySettings struct {
	ConsumerTimeoutSeconds float64 `yaml:"consumer-timeout-seconds" as:"seconds"` // 0 is no timeout

	QuorumDeliveryLimit int64 `yaml:"quorum-delivery-limit"` // -1 is no limit
	QuorumNackCounts    bool  `yaml:"quorum-nack-counts"`
	QuorumRequeueToBack bool  `yaml:"quorum-requeue-to-back"`

	QuorumTimeoutReleases bool `yaml:"quorum-timeout-releases"`
	QuorumRelaxedChecks   bool `yaml:"quorum-relaxed-checks"`

	DefaultConsumerPrefetch int `yaml:"default-consumer-prefetch"` // 0 is no limit
}

// ClientSettings say what the node tells its clients, and limit what they may keep in it.
type ClientSettings struct {
	ProductName string `yaml:"product-name" as:"choice"`

	AMQPAdvertise      string `yaml:"amqp-advertise" as:"address"` // HOST:PORT; "" is the peer address's host and the AMQP port
	SessionExpiryMax   int64  `yaml:"session-expiry-max" as:"whole-seconds"`
	SessionsPerUserMax int64  `yaml:"sessions-per-user-max"`

	ParkedSessionsPerUserMax    int64 `yaml:"parked-sessions-per-user-max"`
	MQTTWillsPerUserMax         int64 `yaml:"mqtt-wills-per-user-max"`
	MQTTWillBytesPerUserMax     int64 `yaml:"mqtt-will-bytes-per-user-max" as:"size"`
	MQTTRetainedPerUserMax      int64 `yaml:"mqtt-retained-per-user-max"`
	MQTTRetainedBytesPerUserMax int64 `yaml:"mqtt-retained-bytes-per-user-max" as:"size"`
}

// ReportSettings configure traces, the log and events.
type ReportSettings struct {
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
}

// RabbitMQSettings control the use of RabbitMQ's configuration.
type RabbitMQSettings struct {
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

		MQTTExchange:         mqtt.Exchange,
		MQTTPrefetch:         int(mqtt.Prefetch),
		MQTTSessionExpiryMax: int64(mqtt.SessionExpiryMax.Seconds()),
		MQTTQueueType:        mqtt.QueueType,
		MQTTTopicAliasMax:    int(mqtt.TopicAliasMax),
		MQTTConnectBytesMax:  int64(mqtt.ConnectBytesMax),
		MQTTPacketBytesMax:   int64(mqtt.PacketBytesMax),
		MQTTAnonymousUser:    mqtt.AnonymousUser,
		MQTTLoginTimeout:     10,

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

		AuthHTTPMethod:         "post",
		AuthHTTPRequestTimeout: 5,

		LinkHoldSeconds:     3600,
		LinkHoldDiskPercent: 80,
		FailoverAfter:       failoverAfterDefault,
		BackupKeep:          api.DefaultBackupPlan().Keep,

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

		PasswordHashing:    "pbkdf2",
		DefaultQueueType:   "classic",
		TracesPerSecondMax: 1000,

		LogLevel:  "info",
		LogFormat: "text",

		LogExchangeLevel:   "info",
		ReportReaders:      ReadersTagged,
		EventExchangeVhost: "/",
	}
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
		&c.SitesSecretFile, &c.BackupS3CA, &c.BackupS3CredentialsFile, &c.RestoreIdentityFile,
	}
}

// Product returns the product name that the broker announces to AMQP clients, or "" if ProductName
// is invalid.
func (c Config) Product() string {
	return map[string]string{"rabbitmq": "RabbitMQ", "understudy": "Understudy"}[strings.ToLower(c.ProductName)]
}

// NewVhostQueueType returns --default-queue-type as a vhost stores it: "" stands for classic.
func (c Config) NewVhostQueueType() string { return strings.TrimPrefix(c.DefaultQueueType, "classic") }

var hashAlgorithms = map[string]string{"pbkdf2": auth.AlgorithmSlow, "sha256": auth.AlgorithmSHA256, "sha512": auth.AlgorithmSHA512}

// HashAlgorithm returns the algorithm of --password-hashing, or "" if it names none.
func (c Config) HashAlgorithm() string { return hashAlgorithms[c.PasswordHashing] }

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
func (c LinkSettings) LinkHold() time.Duration {
	return time.Duration(c.LinkHoldSeconds * float64(time.Second))
}

// LinkSources returns --link-source as a list.
func (c LinkSettings) LinkSources() []string { return list(c.LinkSource) }

// LinkAddress returns the listen address for replication. It is empty without a token or a CA,
// because no standby could authenticate. Without TLS, an address without a host means loopback.
func (c LinkSettings) LinkAddress() string {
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

// PeerScheme begins a URL of --join that names a peer port.
const PeerScheme = "peer"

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
