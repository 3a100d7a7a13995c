package api

// BuiltInPlugins are RabbitMQ's plugins whose features are part of this broker, and the plugins
// that only support those. The list is sorted.
var BuiltInPlugins = []string{
	"rabbitmq_amqp1_0", "rabbitmq_auth_backend_oauth2", "rabbitmq_auth_mechanism_ssl",
	"rabbitmq_consistent_hash_exchange", "rabbitmq_delayed_message_exchange",
	"rabbitmq_event_exchange", "rabbitmq_exchange_federation", "rabbitmq_federation",
	"rabbitmq_federation_common", "rabbitmq_federation_management",
	"rabbitmq_management", "rabbitmq_management_agent", "rabbitmq_message_deduplication",
	"rabbitmq_prometheus", "rabbitmq_queue_federation", "rabbitmq_random_exchange",
	"rabbitmq_shovel", "rabbitmq_shovel_management", "rabbitmq_web_dispatch",
}
