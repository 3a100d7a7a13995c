package rabbitkeys

import (
	"slices"
	"strings"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/placement"
	"github.com/understudy-mq/understudy/cmd/internal/text/jsontext"
	"github.com/understudy-mq/understudy/cmd/internal/text/rabbitfile"
)

var logLevels = map[string]string{
	"debug": "debug", "info": "info", "notice": "info", "warning": "warn",
	"error": "error", "critical": "error", "alert": "error", "emergency": "error", "none": "error",
}

func (t *translator) definitions() {
	t.get("definitions.import_backend") // the path or the URL implies it
	for _, key := range []string{"definitions.local.path", "load_definitions", "management.load_definitions"} {
		switch e, first := t.get(key), t.Settings["load-definitions"].Text; {
		case !isSet(e) || e.Value == "none" || e.Value == first:
		case first == "":
			t.set("load-definitions", e.Value, e)
		default:
			t.report(blocker, e, "definitions are loaded from one path: put the files into one directory, and name that")
		}
	}
	t.OnlyDefinedUsers = t.Settings["load-definitions"].Text != "" && !t.owns("default-user")
	if e := t.get("cluster_name"); isSet(e) {
		t.Parameters = append(t.Parameters, api.GlobalParameter{Name: e.Key, Value: jsontext.Marshal(e.Value)})
	}
	if list, origin := t.items("cluster_tags"); isSet(origin) {
		tags := map[string]string{}
		for _, e := range list {
			tags[strings.TrimPrefix(e.Key, "cluster_tags.")] = e.Value
		}
		t.Parameters = append(t.Parameters, api.GlobalParameter{Name: "cluster_tags", Value: jsontext.Marshal(tags)})
	}
}

func (t *translator) messages() {
	kind := t.get("default_queue_type") // may name a module, such as rabbit_quorum_queue
	t.set("default-queue-type", strings.TrimSuffix(strings.TrimPrefix(kind.Value, "rabbit_"), "_queue"), kind)
	t.set("incoming-timestamps", "add", t.get("plugin.rabbitmq_message_timestamp"))
	t.choose("incoming-timestamps", t.get("message_interceptors.incoming.set_header_timestamp.overwrite"),
		map[string]string{"true": "overwrite", "false": "add"})
	t.carry("quorum-relaxed-checks", "quorum_queue.property_equivalence.relaxed_checks_on_redeclaration")
	t.carry("shovel-predeclared", "shovel.topology.predeclared")

	const global = "default_consumer_prefetch.true" // the term is {Global, Count}
	t.carryNumber("default-consumer-prefetch", "default_consumer_prefetch.false", t.number)
	t.carryNumber("default-consumer-prefetch", global, t.number)
	if e := t.entries[global]; isSet(e) && e.Value != "0" {
		t.report(problem, e, "the count limits each consumer, but not the sum of a channel's: write {false, COUNT}")
	}
}

func (t *translator) logs() {
	t.choose("log-level", t.get("log.console.level", "log.default.level", "log.file.level"), logLevels)
	t.choose("log-format", t.get("log.console.formatter", "log.file.formatter"), map[string]string{"plaintext": "text", "json": "json"})
	t.choose("log-exchange-level", t.get("log.exchange.level"), logLevels)
	t.carry("log-exchange", "log.exchange")
	t.carry("event-exchange-vhost", "event_exchange.vhost")
	if isSet(t.get("plugin.rabbitmq_event_exchange")) && t.value("event-exchange-vhost") == "" {
		t.carry("event-exchange-vhost", "default_vhost")
	}
}

func (t *translator) plugins() {
	known := slices.Concat(api.BuiltInPlugins, api.ProtocolPlugins)
	for _, e := range t.entries.Below(rabbitfile.Plugin) {
		name := strings.TrimPrefix(e.Key, rabbitfile.Plugin)
		if !t.used[e.Key] && !slices.Contains(known, name) && !strings.HasSuffix(name, "prometheus") {
			t.report(problem, e, "there is no such plugin: check that nothing depends on it, and disable it")
		}
		t.used[e.Key] = true
	}
}

// zone translates the node tag by which RabbitMQ spreads the replicas of quorum queues.
func (t *translator) zone() {
	const tags = "node_tags."
	chosen := t.get("quorum_queue.member_placement_tag")
	switch tag := t.get(tags + chosen.Value); {
	case !isSet(chosen), t.owns("zone"):
	case !isSet(tag):
		t.report(problem, chosen, "this node has no such tag, so it counts as a zone of its own: set "+tags+chosen.Value)
	case placement.CheckZone(tag.Value) != nil:
		t.report(problem, tag, placement.CheckZone(tag.Value).Error())
	default:
		t.set("zone", tag.Value, tag)
	}
	for _, e := range t.entries.Below(tags) {
		if !t.used[e.Key] {
			t.report(problem, e, "tags are not shown: if this one is the node's zone, name it in quorum_queue.member_placement_tag")
		}
	}
}
