package migrate

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/understudy-mq/understudy/cmd/internal/api"
)

// otherPlugins returns a finding for each enabled plugin that this broker does not have, except for
// login plugins.
func otherPlugins(enabled []string) (list []Finding) {
	for _, name := range slices.Compact(slices.Sorted(slices.Values(enabled))) {
		if !isLoginPlugin(name) && !slices.Contains(api.BuiltInPlugins, name) && !slices.Contains(api.ProtocolPlugins, name) {
			list = append(list, finding("plugin "+name+" is enabled", "there is no such plugin: check that nothing depends on it"))
		}
	}
	return list
}

// protocolPlugins returns the steps that the clients of MQTT and STOMP need.
func protocolPlugins(enabled []string) (list []Finding) {
	for _, name := range api.ProtocolPlugins {
		if api.Enables(enabled, name) {
			list = append(list, finding("plugin "+name+" is enabled",
				"its listener is off by default: set "+api.PluginSetting(name)+" to on, or start with RabbitMQ's configuration"))
		}
	}
	if api.Enables(enabled, "rabbitmq_mqtt") {
		list = append(list, finding("MQTT sessions and retained messages are not migrated",
			"let the subscribers empty their queues first and subscribe again here, and publish the retained messages again"))
	}
	return list
}

// vhost is a vhost as RabbitMQ's management API lists it.
type vhost struct {
	Name    string
	Tracing bool
}

// firehoses names the vhosts whose firehose is on.
func firehoses(vhosts []vhost) (list []Finding) {
	for _, v := range vhosts {
		if v.Tracing {
			list = append(list, finding(
				"vhost '"+v.Name+"' has the firehose on",
				`RabbitMQ does not export that: turn it on here with PUT /api/vhosts/NAME {"tracing": true}`,
			))
		}
	}
	return list
}

// bridgeFindings returns a finding for each shovel and federation upstream.
func bridgeFindings(parameters []api.Parameter) (list []Finding) {
	for _, p := range parameters {
		if !isBridge(p.Component) {
			continue
		}
		what := p.Component + " " + called(p.Name, p.Vhost)
		list = append(list, finding(what,
			"migrate import leaves it at RabbitMQ until you move it with migrate bridges; definitions import would start a second copy"))
		var value map[string]any
		_ = json.Unmarshal(p.Value, &value) // the import reports a value that is no object
		if value["trust-user-id"] == true {
			list = append(list, finding(what+" has trust-user-id", "the user-id of another user is removed from its messages"))
		}
		if uris := fmt.Sprint(value["src-uri"], value["dest-uri"], value["uri"]); strings.Contains(uris, "localhost") ||
			strings.Contains(uris, "127.0.0.1") {
			list = append(list, finding(
				what+" connects to localhost", "localhost will be an Understudy node's host: use amqp:///VHOST for this cluster",
			))
		}
	}
	return list
}
