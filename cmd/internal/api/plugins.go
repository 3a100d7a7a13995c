package api

import (
	"slices"
	"strings"
)

// BuiltInPlugins are RabbitMQ's plugins whose features are part of this broker, and the plugins
// that only support those. The list is sorted.
var BuiltInPlugins = []string{
	"rabbitmq_amqp1_0", "rabbitmq_auth_backend_oauth2", "rabbitmq_auth_mechanism_ssl",
	"rabbitmq_consistent_hash_exchange", "rabbitmq_delayed_message_exchange",
	"rabbitmq_event_exchange", "rabbitmq_exchange_federation", "rabbitmq_federation",
	"rabbitmq_federation_common", "rabbitmq_federation_management", "rabbitmq_jms_topic_exchange",
	"rabbitmq_management", "rabbitmq_management_agent", "rabbitmq_message_deduplication",
	"rabbitmq_prometheus", "rabbitmq_queue_federation", "rabbitmq_random_exchange",
	"rabbitmq_shovel", "rabbitmq_shovel_management", "rabbitmq_web_dispatch",
}

// ProtocolPlugins are RabbitMQ's plugins whose listeners are off by default. The list is sorted.
var ProtocolPlugins = []string{"rabbitmq_mqtt", "rabbitmq_stomp", "rabbitmq_web_mqtt", "rabbitmq_web_stomp"}

// Enables reports whether a list of plugins has one of the ProtocolPlugins, or a plugin that
// depends on it.
func Enables(plugins []string, plugin string) bool {
	return slices.ContainsFunc(plugins, func(name string) bool {
		name = strings.TrimSuffix(name, "_examples")
		return name == plugin || strings.Replace(name, "_web_", "_", 1) == plugin
	})
}

// ListenerPlugins returns the ProtocolPlugins that RabbitMQ would need for the listeners.
func ListenerPlugins(listeners []Listener) []string {
	var needed []string
	for _, l := range listeners {
		p, _ := ClientPortOf(l.Protocol)
		needed = append(needed, p.Plugin)
	}
	return slices.DeleteFunc(slices.Clone(ProtocolPlugins), func(plugin string) bool { return !Enables(needed, plugin) })
}

// PluginSetting returns the setting that opens the plain listener of one of the ProtocolPlugins.
func PluginSetting(plugin string) string {
	return strings.ReplaceAll(strings.TrimPrefix(plugin, "rabbitmq_"), "_", "-")
}
