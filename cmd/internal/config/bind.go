package config

import (
	"github.com/spf13/pflag"
)

// bind declares the flags, in the order of the manual's reference. Each sets its field of c.
func (c *Config) bind(f *pflag.FlagSet) {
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
	f.StringVar(&c.AMQP, "amqp", c.AMQP, "listen address for AMQP 0-9-1 and 1.0 clients without TLS, or off; --amqps turns it off unless it is set")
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
	f.StringVar(&c.Peer, "peer", c.Peer, "address for traffic between the nodes")
	f.StringVar(&c.ExtraListeners, "extra-listeners", c.ExtraListeners,
		"further listen addresses: amqp://HOST:PORT, likewise amqps, mqtt, web-stomp and so on, or http for the admin port without TLS")
}

func (c *Config) bindCluster(f *pflag.FlagSet) {
	f.StringVar(&c.Cluster, "cluster", c.Cluster,
		"initial members, 1=HOST:PEERPORT,2=...; ignored once the node has data (default: this node alone)")
	f.StringVar(&c.Join, "join", c.Join, "nodes of a cluster to join as a learner, URL,...: peer://HOST:PORT, which needs the peer secret or certificates, or an admin URL, where it logs in as --default-user; retries for two minutes. With --cluster, only a node that is not an initial member, or was removed, joins; it becomes a voter automatically")
	f.IntVar(&c.Groups, "groups", c.Groups, "number of Raft groups for vhosts at the first start, 1 to 64; 'groups add' makes more")
	f.StringVar(&c.Role, "role", c.Role, "replica, or proxy for a node that serves clients and holds no messages; a proxy requires --join")
	f.StringVar(&c.HostName, "host-name", c.HostName,
		"name of the host on which this node's container or virtual machine runs; replicas that share one are a problem")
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
	c.bindDeclared(f)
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
		"age of the last backup above which a problem is reported, in seconds or as a duration such as 8d; 0 for 26h once one has run")
	f.StringVar(&c.LinkTLSCert, "link-tls-cert", c.LinkTLSCert,
		"certificate for replication: the primary's server certificate or a standby's client certificate (PEM; reloaded when it changes)")
	f.StringVar(&c.LinkTLSKey, "link-tls-key", c.LinkTLSKey, "private key of --link-tls-cert (PEM)")
	f.StringVar(&c.LinkTLSCA, "link-tls-ca", c.LinkTLSCA,
		"CA that verifies the other cluster; on a primary it makes client certificates mandatory (PEM)")
}

func (c *Config) bindWitness(f *pflag.FlagSet) {
	f.StringVar(&c.Witness, "witness", c.Witness, "store at a third location for automatic failover: consul://HOST:PORT/PATH, etcd://HOST:PORT/PATH or s3://HOST/BUCKET/PATH, with commas between several HOST:PORT; etcd+http:// and the like turn TLS off")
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
		"vhost of clients that name none; a new cluster creates it, with all permissions for --default-user")
	f.StringVar(&c.PasswordHashing, "password-hashing", c.PasswordHashing,
		"hash for new passwords: pbkdf2, or RabbitMQ's weaker sha256 or sha512, which RabbitMQ and all its tools can read")
	f.StringVar(&c.DefaultQueueType, "default-queue-type", c.DefaultQueueType,
		"default queue type of new vhosts that name none: classic, quorum or stream; the same on every node")
	f.StringVar(&c.Loopback, "loopback-users", c.Loopback, "users that may connect only from the node's own host, USER,..., or none")
	f.StringVar(&c.LoadDefinitions, "load-definitions", c.LoadDefinitions,
		"file or directory of RabbitMQ definitions (JSON), imported at the first start and at each start after a change; at the first start its users replace --default-user")
	f.BoolVar(&c.SkipRefused, "skip-refused", c.SkipRefused, "skip and log the invalid entries of --load-definitions, and import the rest")
	f.BoolVar(&c.ShovelPredeclared, "shovel-predeclared", c.ShovelPredeclared,
		"the default of a shovel's src-predeclared and dest-predeclared: it waits for its queues instead of declaring them")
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
		"free disk space below which publishers are blocked: sizes and percentages, of which the lowest applies (0: only a reserve of up to 64 MiB)")
	f.Float64Var(&c.DrainSeconds, "drain-seconds", c.DrainSeconds,
		"time limit for a graceful shutdown, in seconds or as a duration such as 1m; consumers get half of it to acknowledge")
	f.Float64Var(&c.ConsumerTimeoutSeconds, "consumer-timeout-seconds", c.ConsumerTimeoutSeconds,
		"time to acknowledge a delivery unless its consumer, queue or policy sets one, in seconds or as a duration such as 4h (0: no limit)")
	c.bindQuorum(f)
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
			"permitted (read permission suffices, except for events in /), or auto (permitted, unless the stored data of the cluster asks "+
			"for a tag; the default with RabbitMQ's configuration)")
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
