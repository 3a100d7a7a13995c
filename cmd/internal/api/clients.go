package api

import (
	"encoding/json"
	"time"
)

// ConnectionRef identifies the connection to which a listed object, such as a channel, belongs.
type ConnectionRef struct {
	Name     string `json:"name"`
	PeerHost string `json:"peer_host"`
	PeerPort int    `json:"peer_port"`
}

// ConnectionStats counts a connection's messages.
type ConnectionStats struct {
	Published   uint64 `json:"publish"`
	PublishRate Rate   `json:"publish_details"`
	Delivered   uint64 `json:"deliver_get"`
	DeliverRate Rate   `json:"deliver_get_details"`
}

// Channel is one row of /api/channels.
type Channel struct {
	Name                   string        `json:"name"`
	Number                 uint16        `json:"number"`
	Node                   string        `json:"node"`
	User                   string        `json:"user"`
	Owner                  string        `json:"owner,omitempty"` // identifies an OAuth 2 or LDAP user
	UserWhoPerformedAction string        `json:"user_who_performed_action"`
	Vhost                  string        `json:"vhost"`
	State                  string        `json:"state"`
	Confirm                bool          `json:"confirm"`
	Transactional          bool          `json:"transactional"`
	PrefetchCount          uint32        `json:"prefetch_count"`
	GlobalPrefetchCount    uint32        `json:"global_prefetch_count"`
	ConsumerCount          int           `json:"consumer_count"`
	MessagesUnacknowledged int           `json:"messages_unacknowledged"`
	MessagesUnconfirmed    int           `json:"messages_unconfirmed"` // always 0: listings see only confirmed publishes
	MessagesUncommitted    int           `json:"messages_uncommitted"`
	AcksUncommitted        int           `json:"acks_uncommitted"`
	ConnectionDetails      ConnectionRef `json:"connection_details"`
}

// ChannelDetails is /api/channels/NAME.
type ChannelDetails struct {
	Channel
	ConsumerDetails []Consumer `json:"consumer_details"`
}

// Alarm is a resource that a node runs short of.
type Alarm struct {
	Node     string `json:"node"`
	Resource string `json:"resource"` // memory or disk
}

// Expiring describes one of a node's certificates and its expiry.
type Expiring struct {
	Node     string    `json:"node"`
	Listener string    `json:"listener"` // the protocol that uses the certificate
	File     string    `json:"cert_file"`
	Subject  string    `json:"subject"`
	NotAfter time.Time `json:"not_after"`
	Error    string    `json:"error,omitempty"` // why the certificate cannot be read
}

// LoginAttempts is one row of /api/auth/attempts/NODE: logins since the node's start.
type LoginAttempts struct {
	Protocol  string `json:"protocol"` // amqp091, http, mqtt or stomp
	All       uint64 `json:"auth_attempts"`
	Failed    uint64 `json:"auth_attempts_failed"`
	Succeeded uint64 `json:"auth_attempts_succeeded"`
}

// FeatureFlag is one row of /api/feature-flags.
type FeatureFlag struct {
	Name       string `json:"name"`
	State      string `json:"state"` // always "enabled"
	Stability  string `json:"stability"`
	ProvidedBy string `json:"provided_by"`
	Desc       string `json:"desc"`
	DocURL     string `json:"doc_url"`
}

// DeprecatedFeature is one row of /api/deprecated-features.
type DeprecatedFeature struct {
	Name       string `json:"name"`
	State      string `json:"state"` // permitted or denied
	Phase      string `json:"deprecation_phase"`
	ProvidedBy string `json:"provided_by"`
	Desc       string `json:"desc"`
	DocURL     string `json:"doc_url"`
}

// Name is the body of PUT /api/cluster-name.
type Name struct {
	Name string `json:"name"`
}

// GlobalParameter is one row of /api/global-parameters.
type GlobalParameter struct {
	Name  string          `json:"name"`
	Value json.RawMessage `json:"value"`
}
