package api

import (
	"cmp"
	"time"

	"github.com/understudy-mq/understudy/session/auth"
)

// Error is the body of every error response.
type Error struct {
	Error  string `json:"error"`
	Reason string `json:"reason"`
	// Faults lists every error in a definitions file.
	Faults []string `json:"faults,omitempty"`
}

// Page is the response to a listing with ?page=N.
type Page struct {
	FilteredCount int `json:"filtered_count"` // rows that match the name filter
	ItemCount     int `json:"item_count"`     // rows on this page
	Items         any `json:"items"`
	Page          int `json:"page"`
	PageCount     int `json:"page_count"`
	PageSize      int `json:"page_size"`
	TotalCount    int `json:"total_count"`
}

// Health is the response of /health/* and /api/health/checks/*.
type Health struct {
	Status    string     `json:"status"` // ok or failed
	Reason    string     `json:"reason,omitempty"`
	Alarms    []Alarm    `json:"alarms,omitempty"`
	Port      int        `json:"port,omitempty"`
	Protocol  string     `json:"protocol,omitempty"`
	Missing   any        `json:"missing,omitempty"` // the port or protocol that was asked for
	Ports     []int      `json:"ports,omitempty"`
	Protocols []string   `json:"protocols,omitempty"`
	Expired   []Expiring `json:"expired,omitempty"`
	Warnings  []string   `json:"warnings,omitempty"` // limits of a check that has passed, from a node of 0.7.0
}

// Overview is /api/overview.
type Overview struct {
	ManagementVersion string         `json:"management_version"`
	RatesMode         string         `json:"rates_mode"`
	ExchangeTypes     []Named        `json:"exchange_types"`
	ProductName       string         `json:"product_name"`
	ProductVersion    string         `json:"product_version"`
	RabbitMQVersion   string         `json:"rabbitmq_version"` // see CompatibleVersion
	ClusterName       string         `json:"cluster_name"`
	ClusterTags       map[string]any `json:"cluster_tags"`
	DisableStats      bool           `json:"disable_stats"`
	EnableQueueTotals bool           `json:"enable_queue_totals"`
	// UnavailableVhosts are missing from the totals, because no replica of their groups answers.
	UnavailableVhosts []string       `json:"unavailable_vhosts,omitempty"`
	DefaultQueueType  string         `json:"default_queue_type"`            // for vhosts without their own default
	OperatorPolicies  bool           `json:"is_op_policy_updating_enabled"` // always true
	Node              string         `json:"node"`
	ObjectTotals      ObjectTotals   `json:"object_totals"`
	QueueTotals       map[string]any `json:"queue_totals"`
	Traffic
	Listeners []Listener `json:"listeners"`
	Contexts  []Context  `json:"contexts"`
}

// Traffic has an object's message counters since the responding node started.
type Traffic struct {
	MessageStats map[string]any `json:"message_stats"`
	ChurnRates   map[string]any `json:"churn_rates"`
}

// Rate is the rate at which a counter increases.
type Rate struct {
	Rate float64 `json:"rate"` // per second
	// The following fields are set only if the request specifies a Range.
	Samples     []Sample `json:"samples,omitempty"` // the newest first
	Average     *float64 `json:"avg,omitempty"`
	AverageRate *float64 `json:"avg_rate,omitempty"`
}

// Sample is a counter's value at one time.
type Sample struct {
	Sample    uint64 `json:"sample"`
	Timestamp int64  `json:"timestamp"` // Unix ms
}

// Range requests samples of the last Age, one per Interval. The zero Range requests none.
type Range struct{ Age, Interval time.Duration }

// Ranges has one Range for queue lengths and one for message rates.
type Ranges struct{ Lengths, Rates Range }

// Context describes an HTTP listener.
type Context struct {
	Node        string `json:"node"`
	Description string `json:"description"`
	Path        string `json:"path"`
	IP          string `json:"ip"`
	Port        string `json:"port"`
}

// ObjectTotals counts a cluster's objects by kind.
type ObjectTotals struct {
	Channels    int `json:"channels"`
	Connections int `json:"connections"`
	Consumers   int `json:"consumers"`
	Exchanges   int `json:"exchanges"`
	Queues      int `json:"queues"`

	RetainedMessages int `json:"retained_messages,omitzero"` // of MQTT; RabbitMQ has no such field
}

// QueueTotals counts messages.
type QueueTotals struct {
	Messages               uint64 `json:"messages"`
	MessagesReady          uint64 `json:"messages_ready"`
	MessagesUnacknowledged uint64 `json:"messages_unacknowledged"`
}

// Listener is one listening address.
type Listener struct {
	Node      string `json:"node"`
	Protocol  string `json:"protocol"` // amqp, amqp/ssl, http, clustering
	IPAddress string `json:"ip_address"`
	Port      int    `json:"port"`
}

// Node is one row of /api/nodes. An unreachable node has only its name, running set to false, and
// zeros in the fields that typed clients require.
type Node struct {
	Name            string        `json:"name"`
	Type            string        `json:"type"`
	Running         bool          `json:"running"`
	BeingDrained    bool          `json:"being_drained"`
	OSPid           string        `json:"os_pid"`
	Uptime          int64         `json:"uptime"`                  // ms
	FDUsed          int           `json:"fd_used,omitempty"`       // open file descriptors
	FDTotal         int           `json:"fd_total"`                // the limit on file descriptors
	SocketsUsed     int           `json:"sockets_used,omitempty"`  // client and listening sockets
	SocketsTotal    int           `json:"sockets_total,omitempty"` // the sockets that fit within fd_total
	MemUsed         int64         `json:"mem_used,omitempty"`      // resident bytes
	MemLimit        int64         `json:"mem_limit"`               // the memory alarm's threshold in bytes, 0 for none
	MemAlarm        bool          `json:"mem_alarm"`
	DiskFree        int64         `json:"disk_free,omitempty"` // bytes
	DiskFreeLimit   int64         `json:"disk_free_limit"`     // 0 for none
	DiskFreeAlarm   bool          `json:"disk_free_alarm"`
	ProcUsed        int           `json:"proc_used,omitempty"` // goroutines
	ProcTotal       int           `json:"proc_total"`          // always ProcessesMax
	RunQueue        int           `json:"run_queue"`           // goroutines that wait for a processor
	Processors      int           `json:"processors"`
	RatesMode       string        `json:"rates_mode"`
	Partitions      []string      `json:"partitions"` // always empty: a minority serves no clients
	ExchangeTypes   []Named       `json:"exchange_types,omitempty"`
	AuthMechanisms  []Named       `json:"auth_mechanisms,omitempty"`
	Applications    []Application `json:"applications,omitempty"`
	EnabledPlugins  []string      `json:"enabled_plugins"`            // RabbitMQ plugins whose features are built in
	RabbitMQVersion string        `json:"rabbitmq_version,omitempty"` // see CompatibleVersion
	DBDir           string        `json:"db_dir,omitempty"`           // the data directory
	NotReady        string        `json:"not_ready,omitempty"`        // why the node does not serve clients
	Outdated        bool          `json:"outdated,omitempty"`         // another member supports a higher feature level
	// IncompleteReplicas are the node's replicas that do not count as copies.
	IncompleteReplicas []IncompleteReplica `json:"incomplete_replicas,omitempty"`
	// ConfirmWaits has the parts that the node has measured lately. An idle node can have none.
	ConfirmWaits []ConfirmWait `json:"confirm_waits,omitempty"`
}

// ConfirmWait is the time that one part typically adds to a confirm.
type ConfirmWait struct {
	Part   string `json:"part"` // scheduling, disk, peers or standby
	Millis int64  `json:"ms"`
	Slow   bool   `json:"slow"`
}

// Version returns the Understudy version that the node runs.
func (n *Node) Version() string {
	for _, a := range n.Applications {
		if a.Name == Product {
			return a.Version
		}
	}
	return ""
}

// Product is this program's name among a node's applications.
const Product = "understudy"

// ProcessesMax is RabbitMQ's default limit on Erlang processes. Goroutines have no limit, but
// monitoring tools divide proc_used by this value.
const ProcessesMax = 1_048_576

// Named describes a capability of a node, such as an exchange type.
type Named struct {
	Name        string `json:"name"`
	Description string `json:"description"`
	Enabled     bool   `json:"enabled"`
}

// Application is a software component of a node, as RabbitMQ lists its Erlang applications.
type Application struct {
	Name        string `json:"name"`
	Description string `json:"description"`
	Version     string `json:"version"`
}

// QueueBasics is one row of /api/queues with disable_stats=true.
type QueueBasics struct {
	Name       string         `json:"name"`
	Vhost      string         `json:"vhost"`
	Type       string         `json:"type"`
	Durable    bool           `json:"durable"`
	AutoDelete bool           `json:"auto_delete"`
	Exclusive  bool           `json:"exclusive"`
	Arguments  map[string]any `json:"arguments"`
	State      string         `json:"state"`
	Node       string         `json:"node"`     // the leader of the queue's Raft group
	Internal   bool           `json:"internal"` // always false
	// Policy and OperatorPolicy are the names of the policies that apply, null for none.
	Policy         *string `json:"policy"`
	OperatorPolicy *string `json:"operator_policy"`
	// EffectivePolicyDefinition is the policy merged with the operator policy.
	EffectivePolicyDefinition map[string]any `json:"effective_policy_definition"`
	Leader                    string         `json:"leader,omitempty"`         // a node; quorum queues and streams only
	Members                   []string       `json:"members,omitempty"`        // nodes; quorum queues and streams only
	Online                    []string       `json:"online,omitempty"`         // the members that are running
	DeliveryLimit             any            `json:"delivery_limit,omitempty"` // quorum queues only: a number, or "unlimited"
}

// QueueWithTotals is one row of /api/queues with disable_stats=true and enable_queue_totals=true.
type QueueWithTotals struct {
	QueueBasics
	QueueTotals
}

// Queue is one row of /api/queues.
type Queue struct {
	QueueBasics
	QueueTotals
	MessagesDetails               Rate `json:"messages_details"`
	MessagesReadyDetails          Rate `json:"messages_ready_details"`
	MessagesUnacknowledgedDetails Rate `json:"messages_unacknowledged_details"`
	Consumers                     int  `json:"consumers"`
	Paused                        bool `json:"paused,omitempty"`       // deliveries from the queue are paused
	DeadLetters                   bool `json:"dead_letters,omitempty"` // the next message is a dead letter
	// MessagesPersistent counts all messages, because each is on disk whatever its delivery mode.
	MessagesPersistent uint64 `json:"messages_persistent"`
	MemoryBytes        uint64 `json:"memory"` // the queue's approximate memory use
	QueueBytes
	QueueResidence
	// ConsumerCapacity is 1 while consumers take messages at once, otherwise 0. ConsumerUtilisation
	// is its older name.
	ConsumerCapacity    float64 `json:"consumer_capacity"`
	ConsumerUtilisation float64 `json:"consumer_utilisation"`
	// HeadMessageTimestamp is the timestamp property of the first ready message, null for none.
	HeadMessageTimestamp *int64 `json:"head_message_timestamp"`
	// IdleSince is absent while messages pass, and if none has passed since the node's start.
	IdleSince string `json:"idle_since,omitempty"`
	// SingleActiveConsumerTag names the active consumer of a single-active-consumer queue; null if
	// there is none.
	SingleActiveConsumerTag *string        `json:"single_active_consumer_tag"`
	MessageStats            map[string]any `json:"message_stats"`
	// Waiting describes the limit that delays the queue's dead letters. It is absent if none does.
	Waiting string `json:"waiting,omitempty"`
	// Fragments is absent in an ordinary vhost.
	Fragments []QueueFragment `json:"fragments,omitempty"`
	// MessageGroups is absent unless the queue has message groups.
	MessageGroups *MessageGroupCounts `json:"message_groups,omitempty"`
	*Stream
}

// QueueFragment is a queue's part in one fragment of its vhost.
type QueueFragment struct {
	Group          uint64 `json:"group"`
	Ready          int    `json:"messages_ready"`
	Unacknowledged int    `json:"messages_unacknowledged"`
	Consumers      int    `json:"consumers"`
	// The limits that apply in this fragment; -1 for none.
	MaxLength      int64 `json:"max_length"`
	MaxLengthBytes int64 `json:"max_length_bytes"`
}

// Stream has the additional fields in the row of a stream.
type Stream struct {
	Segments       int            `json:"segments"`
	FirstTimestamp int64          `json:"first_timestamp"` // the oldest message's time, Unix ms; 0 for none
	Readers        map[string]int `json:"readers"`         // consumers by node
	FirstOffset    uint64         `json:"first_offset"`    // the oldest message's offset
	NextOffset     uint64         `json:"next_offset"`     // the offset that the next message will get
}

// QueueBytes has the stored size of a queue's messages, including their properties. RabbitMQ counts
// only bodies.
type QueueBytes struct {
	MessageBytes               uint64 `json:"message_bytes"`
	MessageBytesReady          uint64 `json:"message_bytes_ready"`
	MessageBytesUnacknowledged uint64 `json:"message_bytes_unacknowledged"`
	// MessageBytesPersistent covers all messages, because each is on disk whatever its delivery mode.
	MessageBytesPersistent uint64 `json:"message_bytes_persistent"`
}

// QueueResidence counts the messages that are held in memory, or were moved out of it. All counts
// are 0, because messages are read from the log. Monitoring tools expect the fields.
type QueueResidence struct {
	MessagesRAM               uint64 `json:"messages_ram"`
	MessagesReadyRAM          uint64 `json:"messages_ready_ram"`
	MessagesUnacknowledgedRAM uint64 `json:"messages_unacknowledged_ram"`
	MessagesPagedOut          uint64 `json:"messages_paged_out"`
	MessageBytesRAM           uint64 `json:"message_bytes_ram"`
	MessageBytesPagedOut      uint64 `json:"message_bytes_paged_out"`
}

// QueueDetails is /api/queues/VHOST/NAME.
type QueueDetails struct {
	Queue
	ConsumerDetails      []Consumer `json:"consumer_details"`
	May                  []string   `json:"may"`                    // the caller's permissions: configure, write, read
	ExclusiveConsumerTag *string    `json:"exclusive_consumer_tag"` // null for none
}

// Exchange is one row of /api/exchanges.
type Exchange struct {
	Name       string         `json:"name"`
	Vhost      string         `json:"vhost"`
	Type       string         `json:"type"`
	Durable    bool           `json:"durable"`
	AutoDelete bool           `json:"auto_delete"`
	Internal   bool           `json:"internal"`
	Arguments  map[string]any `json:"arguments"`
	// Policy and OperatorPolicy are the names of the policies that apply, null for none.
	Policy         *string        `json:"policy"`
	OperatorPolicy *string        `json:"operator_policy"`
	MessageStats   map[string]any `json:"message_stats"`
	// MessagesDelayed is the number of messages that wait at an x-delayed-message exchange. Other
	// types omit it.
	MessagesDelayed *int `json:"messages_delayed,omitempty"`
}

// ExchangeDetails is /api/exchanges/VHOST/NAME.
type ExchangeDetails struct {
	Exchange
	May []string `json:"may"` // the caller's permissions for it: configure, write, read
}

// Binding is one row of /api/bindings.
type Binding struct {
	Source          string         `json:"source"`
	Vhost           string         `json:"vhost"`
	Destination     string         `json:"destination"`
	DestinationType string         `json:"destination_type"` // queue or exchange
	RoutingKey      string         `json:"routing_key"`
	Arguments       map[string]any `json:"arguments"`
	PropertiesKey   string         `json:"properties_key"`
	UniqueKey       string         `json:"-"` // accepted in a path in place of PropertiesKey
}

// QueueRef names a queue inside another row.
type QueueRef struct {
	Name  string `json:"name"`
	Vhost string `json:"vhost"`
}

// Consumer is one row of /api/consumers.
type Consumer struct {
	ConsumerTag    string         `json:"consumer_tag"`
	Queue          QueueRef       `json:"queue"`
	AckRequired    bool           `json:"ack_required"`
	Exclusive      bool           `json:"exclusive"`
	PrefetchCount  uint32         `json:"prefetch_count"`
	Active         bool           `json:"active"`
	ActivityStatus string         `json:"activity_status"`
	Arguments      map[string]any `json:"arguments"`
	TimeoutMillis  int64          `json:"consumer_timeout"` // the time allowed for settling a delivery
	ChannelDetails ChannelRef     `json:"channel_details"`
	*Reading
}

// Reading has the additional fields in the row of a stream's consumer.
type Reading struct {
	Offset uint64 `json:"offset"` // the offset of the consumer's first unsettled message
	Lag    uint64 `json:"lag"`    // the number of messages from Offset to the stream's end
}

// ChannelRef names a consumer's channel.
type ChannelRef struct {
	Name           string `json:"name"`
	ConnectionName string `json:"connection_name"`
	Node           string `json:"node"`
	Number         uint16 `json:"number"`
	User           string `json:"user"`
	PeerHost       string `json:"peer_host"`
	PeerPort       int    `json:"peer_port"`
}

// Connection is one row of /api/connections.
type Connection struct {
	Type             string         `json:"type"` // always "network"
	Name             string         `json:"name"`
	UserProvidedName string         `json:"user_provided_name,omitempty"`
	ContainerID      string         `json:"container_id,omitempty"` // AMQP 1.0 only
	ClientID         string         `json:"client_id,omitempty"`    // MQTT's client id, or STOMP's session
	Node             string         `json:"node"`
	User             string         `json:"user"`
	Owner            string         `json:"owner,omitempty"` // identifies an OAuth 2 or LDAP user
	Vhost            string         `json:"vhost"`
	Protocol         string         `json:"protocol"`
	State            string         `json:"state"`
	SSL              bool           `json:"ssl"`
	PeerHost         string         `json:"peer_host"`
	PeerPort         int            `json:"peer_port"`
	Host             string         `json:"host"`
	Port             int            `json:"port"`
	Channels         int            `json:"channels"`
	ChannelMax       uint16         `json:"channel_max"`
	FrameMax         uint32         `json:"frame_max"`
	TimeoutSeconds   int64          `json:"timeout"` // heartbeat, 0 for none
	ReceivedBytes    uint64         `json:"recv_oct"`
	SentBytes        uint64         `json:"send_oct"`
	ConnectedAt      int64          `json:"connected_at"` // Unix ms
	ClientProperties map[string]any `json:"client_properties"`
	AuthMechanism    string         `json:"auth_mechanism,omitempty"`
	// ExactResume is set if a sidecar hides failovers from the connection's application.
	ExactResume  bool             `json:"exact_resume"`
	MessageStats *ConnectionStats `json:"message_stats,omitempty"`
	// Group is the Raft group of its vhost, or of its fragment. It is absent during the handshake.
	Group uint64 `json:"group,omitempty"`
	// UserWhoPerformedAction repeats User, as in RabbitMQ.
	UserWhoPerformedAction string `json:"user_who_performed_action"`
}

// Whoami is /api/whoami.
type Whoami struct {
	Name string   `json:"name"`
	Tags []string `json:"tags"`
	// External is the identity of a caller who is not a local user, and otherwise nil.
	External *auth.Identity `json:"-"`
	// System is the principal of a caller who is not a user, and otherwise "".
	System string `json:"-"`
}

// Principal returns the value that tells the caller from all others of the same name.
func (w Whoami) Principal() string {
	if w.External != nil {
		return w.External.Principal()
	}
	return cmp.Or(w.System, auth.Principal(w.Name, ""))
}

// Is reports whether the caller is the user with that name and owner.
func (w Whoami) Is(user, owner string) bool { return w.Principal() == auth.Principal(user, owner) }

// Account is Whoami with the kind of the user.
type Account struct {
	Whoami
	Internal  bool   `json:"is_internal_user"` // false for an OAuth 2 or LDAP user
	Principal string `json:"principal"`        // as in the audit log
}

// Cluster is /api/cluster.
type Cluster struct {
	ID     string `json:"id"`
	Node   uint64 `json:"node"` // the responding node
	Groups int    `json:"groups"`
	Ready  bool   `json:"ready"`
	Reason string `json:"reason,omitempty"` // why the node is not ready
	// ReadOnly says why the node writes nothing at present (a full disk).
	ReadOnly string   `json:"read_only,omitempty"`
	Version  string   `json:"version"`
	Members  []Member `json:"members"`
	Removed  []uint64 `json:"removed,omitempty"` // ids of former members
	// BackupAge is the age of the newest moment that a backup contains; absent if no backup is known.
	BackupAge *float64 `json:"backup_age_seconds,omitempty"`
	// Incomplete is as in Status. TargetSize is the number of nodes in RabbitMQ's configuration, or 0 if
	// that has none.
	Incomplete string `json:"incomplete,omitempty"`
	// Filling says why a node that began without data fails its probes; empty once it has the data.
	Filling     string `json:"filling,omitempty"`
	TargetSize  int    `json:"target_size,omitempty"`
	AwaitsPeers bool   `json:"awaits_peers,omitempty"` // as in Status
}

// ReachedTargetSize reports whether the node is ready, in a cluster of at least the configured size.
func (c *Cluster) ReachedTargetSize() bool {
	return c.Ready && c.Incomplete == "" && len(c.Members) >= c.TargetSize
}

// Member is one node of the cluster.
type Member struct {
	ID      uint64   `json:"id"`
	Address string   `json:"address"`
	Role    string   `json:"role"`  // in the system group: voter or learner; or proxy
	Leads   []uint64 `json:"leads"` // the groups that the member leads
	// Running is true if the member has just answered this node. State is as in NodeStatus.
	Running bool   `json:"running"`
	State   string `json:"state"`
	// Alarms lists the resources that the member is low on: memory or disk.
	Alarms []string `json:"alarms"`

	Zone     string   `json:"zone"`
	Weight   int      `json:"weight"` // 0 for a proxy
	Draining bool     `json:"draining"`
	Replicas []uint64 `json:"replicas"` // the data groups of which it is a voter or a learner

	// RabbitMQName is the member's name in RabbitMQ's configuration, such as rabbit@host.
	RabbitMQName string `json:"rabbitmq_name,omitempty"`
}

// NewMember is the body of POST /api/cluster/members.
type NewMember struct {
	ID      uint64 `json:"id"`
	Address string `json:"address"`
	Role    string `json:"role,omitempty"` // proxy, or else replica
}

// Transfer is the body of POST /api/cluster/transfer-leader.
type Transfer struct {
	Group uint64 `json:"group"`
	ID    uint64 `json:"id"`
}

// Group is one row of /api/groups: a group as the answering node sees it.
type Group struct {
	Group       uint64   `json:"group"`
	Leader      uint64   `json:"leader"` // 0 for none
	Term        uint64   `json:"term"`
	Applied     uint64   `json:"applied"`
	Fingerprint string   `json:"fingerprint"` // hex, of the state at Applied
	Role        string   `json:"role"`        // leader, follower, candidate, learner, remote
	Commit      uint64   `json:"commit"`
	Voters      []uint64 `json:"voters"`
	Learners    []uint64 `json:"learners"`
	FirstIndex  uint64   `json:"first_index"`
	LastIndex   uint64   `json:"last_index"`
	Error       string   `json:"error,omitempty"` // why the group has stopped

	// Rule and Class (durable, confirmed, memory or single) are empty for the system group.
	Rule     string       `json:"rule"`
	Class    string       `json:"class"`
	Replicas int          `json:"replicas"`       // the number that the placement rule specifies
	Move     *ReplicaMove `json:"move,omitempty"` // the move in progress, if any

	// OutgoingVoters are the former voters during a swap. The group then needs a majority of them too.
	OutgoingVoters []uint64 `json:"outgoing_voters,omitempty"`
}

// Fingerprint is one row in the output of the fingerprint subcommand.
type Fingerprint struct {
	Group       uint64 `json:"group"`
	Applied     uint64 `json:"applied"`
	Term        uint64 `json:"term"`
	Fingerprint string `json:"fingerprint"`
}
