package tracing

import "github.com/understudy-mq/understudy/core"

// Attribute names from OpenTelemetry's semantic conventions, which are written for clients, as far
// as they fit a broker. messaging.operation.type is omitted, because dashboards count clients by
// it. The messaging.* names are not stable yet; schema identifies their version.
const (
	schema = "https://opentelemetry.io/schemas/1.45.0"

	keySystem      = "messaging.system"
	keyOperation   = "messaging.operation.name"
	keyDestination = "messaging.destination.name" // exchange:key:queue
	keyRoutingKey  = "messaging.rabbitmq.destination.routing_key"
	keyMessageID   = "messaging.message.id"
	keyBodySize    = "messaging.message.body.size"
	keyDeliveryTag = "messaging.rabbitmq.message.delivery_tag"
	keyErrorType   = "error.type"
	keyPeer        = "network.peer.address"
	keyPeerPort    = "network.peer.port"

	system  = "rabbitmq" // the value that clients' spans have
	service = "understudy"
)

// Attribute names that are specific to Understudy.
const (
	keyVhost       = "understudy.vhost"
	keyNumber      = "understudy.message.number"
	keyQueues      = "understudy.queues" // the number of queues that the message was routed to
	keyAttempt     = "understudy.attempt"
	keyMultiple    = "understudy.multiple"
	keyPublishedAt = "understudy.published_at"
	keyPublishedBy = "understudy.published_by" // the node that received the publish
	keyGeneration  = "understudy.generation"   // the number of the cluster's promotions
	keyNode        = "understudy.node"

	eventLogged    = "logged"
	eventCommitted = "committed"
)

// operations maps each kind of event in a message's life to the first word of its span name. A
// queue or exchange name follows it.
var operations = [...]string{
	core.StepPublished:    "publish",
	core.StepDelivered:    "deliver",
	core.StepAccepted:     "ack",
	core.StepRejected:     "reject",
	core.StepReturned:     "requeue",
	core.StepExpired:      "expire",
	core.StepDropped:      "drop",
	core.StepDeadLettered: "dead-letter",
	core.StepReplicated:   "replicate",
}
