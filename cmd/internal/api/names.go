package api

import (
	"strconv"
	"time"
)

// CompatibleVersion is the RabbitMQ version whose behaviour and API Understudy matches. Tools read
// it to choose their requests.
const CompatibleVersion = "4.3.5"

// NodePrefix precedes the id in a node's name.
const NodePrefix = "understudy@"

// NodeName returns a node's name in listings.
func NodeName(id uint64) string { return NodePrefix + strconv.FormatUint(id, 10) }

// The user tags, as in RabbitMQ.
const (
	TagAdministrator = "administrator"
	TagMonitoring    = "monitoring"
	TagPolicymaker   = "policymaker"
	TagManagement    = "management"
)

// The limits that a user may have.
const (
	LimitConnections = "max-connections"
	LimitChannels    = "max-channels"
)

// The limits that a vhost may have, besides LimitConnections.
const (
	LimitQueues         = "max-queues"
	LimitBytes          = "max-bytes"
	LimitPublishRate    = "max-publish-rate"
	LimitConnectionRate = "max-connection-rate"
)

var (
	// BudgetLimits are the limits of a vhost that RabbitMQ does not have.
	BudgetLimits = []string{LimitBytes, LimitPublishRate, LimitConnectionRate}
	// VhostLimitNames are all limits of a vhost.
	VhostLimitNames = append([]string{LimitConnections, LimitQueues}, BudgetLimits...)
)

// LoginLasts is the maximum duration of a web UI login.
const LoginLasts = 8 * time.Hour

// ExchangeTypes are the types that a client can declare.
var ExchangeTypes = []Named{
	{Name: "direct", Description: "by exact routing key", Enabled: true},
	{Name: "fanout", Description: "to all bindings", Enabled: true},
	{Name: "topic", Description: "by patterns over the routing key", Enabled: true},
	{Name: "headers", Description: "by headers", Enabled: true},
	{Name: "x-consistent-hash", Description: "by a hash of the routing key, weighted", Enabled: true},
	{Name: "x-modulus-hash", Description: "by a hash of the routing key", Enabled: true},
	{Name: "x-random", Description: "to one random binding", Enabled: true},
	{Name: "x-local-random", Description: "to one random binding; all queues of a vhost are on the same nodes", Enabled: true},
	{Name: "x-jms-topic", Description: "by the selectors of RabbitMQ's JMS client", Enabled: true},
	{Name: "x-delayed-message", Description: "as another type, after a delay", Enabled: true},
	{Name: "x-message-deduplication", Description: "to all bound queues, without duplicates", Enabled: true},
}
