package tracing

import "github.com/understudy-mq/understudy/core"

// The names of OpenTelemetry's conventions, which are those of clients, as far as they fit a
// broker. messaging.operation.type is left out: dashboards count clients by it. All messaging.* are
// in development; schema says of which version they are.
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

	system  = "rabbitmq" // as the spans of clients say
	service = "understudy"
)

// Our own.
const (
	keyVhost       = "understudy.vhost"
	keyNumber      = "understudy.message.number"
	keyQueues      = "understudy.queues" // how many a message came to
	keyAttempt     = "understudy.attempt"
	keyMultiple    = "understudy.multiple"
	keyPublishedAt = "understudy.published_at"
	keyPublishedBy = "understudy.published_by" // a node
	keyGeneration  = "understudy.generation"   // of the cluster: how often it was promoted
	keyNode        = "understudy.node"

	eventLogged    = "logged"
	eventCommitted = "committed"
)

// operations are what spans are called, before the name of a queue or exchange.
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
