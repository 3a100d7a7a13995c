package ctl

import (
	"fmt"
	"hash/fnv"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/understudy-mq/understudy/cmd/internal/api"
)

// listing is a command that prints one route of the API as a table.
type listing struct {
	route          string // segments of the path; each is a template for expand
	standard, more string // the default columns, and the others that may be selected
	streamed       bool   // RabbitMQ streams this table, and prints no blank line if it is empty
	// adapt converts a row from the admin API to the row that rabbitmqctl prints. A column that a row
	// lacks is empty.
	adapt func(row object)
}

func (l listing) columns() []string { return words(l.standard, l.more) }

var listings = map[string]listing{
	"list_users":                  {route: "users", standard: "user tags", adapt: func(r object) { r["user"] = r["name"] }},
	"list_permissions":            {route: "vhosts {vhost} permissions", standard: "user configure write read"},
	"list_user_permissions":       {route: "users {0} permissions", standard: "vhost configure write read"},
	"list_topic_permissions":      {route: "vhosts {vhost} topic-permissions", standard: "user exchange write read"},
	"list_user_topic_permissions": {route: "users {0} topic-permissions", standard: "vhost exchange write read"},
	"list_policies":               {route: "policies {vhost}", standard: policyColumns, adapt: asJSON("definition")},
	"list_operator_policies":      {route: "operator-policies {vhost}", standard: policyColumns, adapt: asJSON("definition")},
	"list_parameters":             {route: "parameters", standard: "component name value", adapt: asJSON("value")},
	"list_global_parameters":      {route: "global-parameters", standard: "name value", adapt: asJSON("value")},
	"list_feature_flags":          {route: "feature-flags", standard: "name state", more: "stability provided_by desc doc_url"},
	"list_vhosts": {
		route: "vhosts", standard: "name", more: "description tags default_queue_type tracing cluster_state protected_from_deletion",
		adapt: func(r object) {
			r["cluster_state"] = term{pairs(r["cluster_state"], "%s").text, r["cluster_state"]}
			r["tracing"], r["protected_from_deletion"] = r["tracing"] == true, r["protected_from_deletion"] == true
		},
	},
	"list_queues": {
		route: "queues {vhost}", standard: "name messages", streamed: true, adapt: adaptQueue,
		more: "durable auto_delete arguments policy operator_policy effective_policy_definition pid owner_pid exclusive " +
			"exclusive_consumer_pid exclusive_consumer_tag messages_ready messages_unacknowledged messages_ready_ram " +
			"messages_unacknowledged_ram messages_ram messages_persistent message_bytes message_bytes_ready " +
			"message_bytes_unacknowledged message_bytes_ram message_bytes_persistent head_message_timestamp disk_reads disk_writes " +
			"consumers consumer_utilisation consumer_capacity memory state type leader members online",
	},
	"list_exchanges": {
		route: "exchanges {vhost}", standard: "name type", more: "durable auto_delete internal arguments policy", streamed: true,
		adapt: func(r object) { r["arguments"] = fieldTable(r["arguments"]) },
	},
	"list_bindings": {
		route:    "bindings {vhost}",
		standard: "source_name source_kind destination_name destination_kind routing_key arguments",
		streamed: true,
		adapt: func(r object) {
			r["source_name"], r["source_kind"], r["arguments"] = r["source"], "exchange", fieldTable(r["arguments"])
			r["destination_name"], r["destination_kind"] = r["destination"], r["destination_type"]
		},
	},
	"list_connections": {
		route: "connections", standard: "user peer_host peer_port state", streamed: true, adapt: adaptConnection,
		more: "pid name port host ssl ssl_protocol ssl_key_exchange ssl_cipher ssl_hash peer_cert_subject peer_cert_issuer " +
			"peer_cert_validity channels protocol auth_mechanism vhost container_id timeout frame_max channel_max client_properties " +
			"recv_oct recv_cnt send_oct send_cnt send_pend connected_at",
	},
	"list_mqtt_connections":     mqttListing,
	"list_web_mqtt_connections": mqttListing,
	"list_stomp_connections": {
		route: "connections", standard: "session_id conn_name", streamed: true, adapt: adaptFrontEnd,
		more: frontEndColumns + "connection version auth_login auth_mechanism peer_addr channels channel_max frame_max client_properties",
	},
	"list_channels": {
		route: "channels", standard: "pid user consumer_count messages_unacknowledged", streamed: true,
		more: "connection name number vhost transactional confirm messages_uncommitted acks_uncommitted messages_unconfirmed " +
			"prefetch_count global_prefetch_count",
		adapt: func(r object) {
			r["pid"], r["connection"] = pid(r["node"], r["name"]), pid(r["node"], field(r["connection_details"], "name"))
		},
	},
	"list_consumers": {
		route: "consumers {vhost}", standard: "queue_name channel_pid consumer_tag ack_required prefetch_count active arguments",
		more: "activity_status", streamed: true,
		adapt: func(r object) {
			r["queue_name"], r["arguments"] = field(r["queue"], "name"), fieldTable(r["arguments"])
			r["channel_pid"] = pid(field(r["channel_details"], "node"), field(r["channel_details"], "name"))
		},
	},
}

const frontEndColumns = "protocol connection_state host port peer_host peer_port ssl "

var mqttListing = listing{
	route: "connections", standard: "client_id conn_name", streamed: true, adapt: adaptFrontEnd,
	more: frontEndColumns + "pid vhost user recv_oct send_oct",
}

const policyColumns = "vhost name pattern apply-to definition priority"

var listingCommands = []command{
	{
		usage:  "list_queues [COLUMN...] [--online] [--offline] [--local]",
		banner: "Timeout: {seconds}.0 seconds ...\nListing queues for vhost {vhost} ...", run: listQueues,
	},
	{usage: "list_exchanges [COLUMN...]", banner: "Listing exchanges for vhost {vhost} ...", run: list},
	{usage: "list_bindings [COLUMN...]", banner: "Listing bindings for vhost {vhost}...", run: list},
	{usage: "list_connections [COLUMN...]", banner: "Listing connections ...", run: list},
	{usage: "list_mqtt_connections [COLUMN...] [--verbose]", banner: "Listing MQTT connections ...", run: listProtocol("MQTT")},
	{usage: "list_web_mqtt_connections [COLUMN...] [--verbose]", banner: "Listing Web MQTT connections ...", run: listProtocol("Web MQTT")},
	{usage: "list_stomp_connections [COLUMN...] [--verbose]", banner: "Listing STOMP connections ...", run: listProtocol("STOMP")},
	{usage: "list_channels [COLUMN...]", banner: "Listing channels ...", run: list},
	{usage: "list_consumers [COLUMN...]", banner: "Listing consumers in vhost {vhost} ...", run: list},
}

// selected returns the columns that a listing command prints.
func (c *call) selected() []string {
	if c.on("verbose") {
		return listings[c.command.name()].columns()
	}
	if columns := words(c.args...); len(columns) > 0 && c.command.syntax().first == "[COLUMN...]" {
		return columns
	}
	return words(listings[c.command.name()].standard)
}

func (c *call) checkColumns() error {
	known := listings[c.command.name()].columns()
	for _, name := range c.selected() {
		if !slices.Contains(known, name) {
			return c.misuse(fmt.Sprintf("Info key(s) %s are not supported. The columns are: %s", name, strings.Join(known, " ")))
		}
	}
	return nil
}

func list(c *call) error { return c.list("", func(object) bool { return true }) }

// list fetches a listing from the admin API, and prints the rows for which keep returns true. For a
// vhost that does not exist it prints an empty table.
func (c *call) list(query string, keep func(object) bool) error {
	l := listings[c.command.name()]
	var rows []object
	if err := c.get(c.route(l.route)+query, &rows); orMissing(err, nil) != nil {
		return err
	}
	rows = slices.DeleteFunc(rows, func(r object) bool { return !keep(r) })
	if l.adapt != nil {
		for _, row := range rows {
			l.adapt(row)
		}
	}
	c.table(c.selected(), rows, l.streamed)
	return nil
}

func listQueues(c *call) error {
	all := !c.on("online") && !c.on("offline") && !c.on("local")
	return c.list("?columns=name,vhost,node,state,"+strings.Join(c.selected(), ","), func(r object) bool {
		online := r["state"] != "down" && r["node"] != ""
		stateMatches := (c.on("online") && online) || (c.on("offline") && !online)
		return all || stateMatches || (c.on("local") && r["node"] == c.node)
	})
}

// listProtocol returns a command that lists the connections of one protocol.
func listProtocol(name string) func(*call) error {
	return func(c *call) error {
		return c.list("", func(r object) bool { return strings.HasPrefix(cellText(r["protocol"]), name+" ") })
	}
}

// adaptFrontEnd adds the columns of MQTT and STOMP connections.
func adaptFrontEnd(r object) {
	quoted := func(text string) term { return term{strconv.Quote(text), text} }
	r["version"] = quoted(strings.TrimPrefix(cellText(r["protocol"]), "STOMP "))
	r["session_id"] = quoted(cellText(r["client_id"]))
	adaptConnection(r)
	r["conn_name"] = r["name"]
	r["connection"] = r["pid"]
	r["connection_state"] = r["state"]
	r["auth_login"] = r["user"]
	r["peer_addr"] = r["peer_host"]
}

func adaptQueue(r object) {
	r["arguments"], r["effective_policy_definition"] = fieldTable(r["arguments"]), pairs(r["effective_policy_definition"], `<<"%s">>`)
	r["pid"] = pid(r["node"], fmt.Sprintf("%q %q", r["vhost"], r["name"]))
	if r["leader"] == nil {
		r["leader"] = r["node"]
	}
}

func adaptConnection(r object) {
	r["pid"], r["client_properties"] = pid(r["node"], r["name"]), fieldTable(r["client_properties"])
	if version, ok := map[any][]int{"AMQP 0-9-1": {0, 9, 1}, "AMQP 1-0": {1, 0}, "AMQP 1.0": {1, 0}}[r["protocol"]]; ok {
		r["protocol"] = term{"{" + strings.Trim(jsonText(version), "[]") + "}", version}
	} else {
		r["protocol"] = term{strings.ReplaceAll(api.ProtocolTerm(cellText(r["protocol"])), ",", ", "), r["protocol"]}
	}
	for _, name := range []string{"host", "peer_host"} {
		if ip, err := netip.ParseAddr(cellText(r[name])); err == nil && ip.Is4() {
			r[name] = term{ip.String(), ip.As4()}
		}
	}
}

// asJSON returns a function that replaces one column of a row with its JSON text.
func asJSON(column string) func(object) {
	return func(r object) { r[column] = jsonText(r[column]) }
}

func field(v any, name string) any {
	m, _ := v.(object)
	return m[name]
}

// pid returns an identifier in the form of an Erlang process id, which scripts pass on to
// close_connection. It is a hash of the object's name.
func pid(node, name any) string {
	h := fnv.New64a()
	fmt.Fprint(h, name)
	return fmt.Sprintf("<%v.%d.%d.0>", node, h.Sum64()>>32, uint32(h.Sum64()))
}
