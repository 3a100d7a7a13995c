package differential

import "strings"

// omitted are the fields of RabbitMQ's that Understudy lacks.
var omitted = strings.Join(strings.Fields(`
	garbage_collection reductions(_details)? cached_segments pending_raft_commands storage_version open_files internal_owner totals type_specific
	erlang_(full_)?version crypto_lib_version statistics_db_event_queue sample_retention_policies node_tags
	listeners.(socket_opts|tls) contexts.(cowboy|ssl)_opts exchange_types.internal_purpose message_stats.disk_(reads|writes)(_details)?
	incoming outgoing deliveries publishe(s|rs) messages?_(bytes_)?dlx messages_ready_(high|normal|returned)
	(recv|send)_(cnt|pend|oct_details) auth_mechanism peer_cert_\w+ ssl_\w+
	callbacks (experiment|require)_level explanation original_\w+_name
	blocked_status remaining_unacked local_(channel|connection)`), "|")

// omittedOfNodes are the fields of RabbitMQ's /api/nodes that Understudy lacks.
var omittedOfNodes = strings.Join(strings.Fields(`
	(io|gc|mnesia|msg_store|queue_index)_\w+ (channel|connection|queue)_(created|closed|declared|deleted) context_switches \w+_details
	cluster_links contexts (config|log)_files mem_calculation_strategy metrics_gc_queue_length net_ticktime ra_open_file_metrics`), "|")

const (
	absent    = `^"\(missing\)"$`
	unset     = `= (\(missing\)|null|""|\[\]|\{\})$`
	anyAnswer = `^(\d{3}|["\[{0-9-]|true|false|null)`
)

// httpDeclarations are the documented differences in the HTTP API and in definitions.
var httpDeclarations = []declaration{
	{"Omitted fields", `^field (\.items)?\.(` + omitted + `) `, absent, anyAnswer, false},
	{"Omitted fields", `^field \.(` + omittedOfNodes + `) of GET /nodes`, absent, anyAnswer, false},
	{"Omitted fields", `^field \.message_stats of GET \S*channels|^field \.(recv|send)_oct of GET /vhosts(/.vhost.)? `,
		absent, anyAnswer, false},
	{"Omitted fields", `^field \.user_who_performed_action of (\w+ /exchanges|definitions of exchanges)`, absent, anyAnswer, false},
	{"Omitted fields", `^field (\.items)?\.exclusive_consumer_tag of GET /queues(/.vhost.|/detailed)? `, absent, anyAnswer, false},
	{"Omitted fields", `^field (\.items)?\.online .*enable_queue_totals`, absent, `^null$`, false},
	{"Omitted fields", `^field \.(metadata|description|limits) of GET /definitions/|^field \.(component|value) of GET /shovels/vhost`, absent, anyAnswer, false},
	{"Omitted fields", `^field \.vhosts.metadata.protected_from_deletion `, absent, `^false$`, false},
	{"Omitted fields", `^field  of GET /extensions`, `^\[\]$`, `javascript`, false},

	{"Listed values", `^field \S*arguments.x-queue-type `, absent, `^"classic"$`, false},
	{"Listed values", `^field \.(properties|value) `, `^\{\}$`, `^\[\]$`, false},
	{"Listed values", `^field (\.limits.max-channels)? .* = -1$`, `^(\[\]|"\(missing\)")$`, `-1`, false},
	{"Listed values", `^field .* of GET /queues/.vhost. .*sort=(auto_delete|nothing)&sort_reverse=true`, anyAnswer, anyAnswer, false},
	{"Listed values", `^field \.queues.arguments.void `, `^null$`, `^"string"$`, false},
	{"Listed values", `^field (\.items)?\.single_active_consumer_tag `, `^null$`, `^"string"$`, false},
	{"Listed values", `^field \.missing of GET /health/checks/protocol-listener`, `^"string"$`, `^\["string"\]$`, false},

	{"HTTP status", `^[A-Z]+ /`, `^403$`, `^401$`, false},
	{"HTTP status", `^[A-Z]+ /|^definitions of`, `^(40[034]|412)$`, `^500$`, false},
	{"HTTP status", `^GET /definitions/.vhost. `, `^200 json .*"vhost":"v(é|日本)`, `^500$`, false},
	{"HTTP status", `^(GET /definitions/missing|PUT /(permissions|topic-permissions|user-limits)/)`, `^404$`, `^400$`, false},
	{"HTTP status", `^GET /(exchanges|queues)/\S+/bindings`, `^404$`, `^200 json \[(\{[^}]*\}[^}]*"source":""[^}]*\})?\]$`, false},
	{"HTTP status", `^DELETE /exchanges/.vhost./amq.default`, `^404$`, `^401$`, false},
	{"HTTP status", `^POST /auth/hash_password/`, `^200 json \{"ok":"string"\}$`, `^405$`, false},
	{"HTTP status", `^DELETE /topic-permissions/`, `^204$`, `^404$`, false},
	{"HTTP status", `^PUT /topic-permissions/\S+ as`, `^201$`, `^204$`, false},
	{"HTTP status", `^definitions of exchanges with \.name = ""$`, `^200 then 404$`, `^204 then 404$`, false},
	{"HTTP status", `^definitions of vhosts with \.limits = `, `^200 then 200$`, `^204 then 200$`, false},

	{"HTTP access", `^GET /(global-parameters|user-limits)\S* as [^g]`, `^403$`, `^(200|404)`, false},
	{"HTTP access", `^(PUT|DELETE) /global-parameters\S* as policymaker`, `^403$`, `^(20[14]|404)$`, true},
	{"HTTP access", `^GET /(vhosts/[^/]+|(operator-)?policies/\S+/\S+) as [^g]`, `^(200|404)`, `^401$`, false},

	// Keys that RabbitMQ requires have defaults, and numbers and booleans may be in quotes.
	{"Request bodies", ` with \S+ (` + unset + `|= "(5|true)"$)`, `^20[014] then`, `^(400|500)$`, false},
	{"Request bodies", `^PUT /users/\S+ with \.(limits|permissions)|/get with \.truncate = -1`, `^20[01] then`, `^(400|500)$`, false},
	{"Request bodies", `^field \.durable of PUT .* with (\.durable = \(missing\)|\. = .*)$`, `^true$`, `^false$`, false},
	{"Request bodies", `^field (\.vhosts)?(\.metadata)?\.(description|tags) of GET /(vhosts|definitions)`,
		`^("(é|d)"|\["a"(,"b")?\])$`, `^(""|\[\])$`, false},
	{"Request bodies", `^PUT /users/\S+ with \.password_hash = \(missing\)`, `^400$`, `^201 then`, false},
	{"Request bodies", `^field \.password_hash of (definitions of users|PUT /users/\S+) with \.password_hash = \(missing\)`, `^""$`, `^"string"$`, false},
	{"Request bodies", `^definitions of global_parameters with \.value = \(missing\)`, `^204 then 404$`, `^204 then 200`, false},
	// RabbitMQ stores or skips these values without checking them.
	{"Request bodies", `^field \S* of .* with \.(value\.|metadata\.)?(description|tags|hashing_algorithm|routing_key|apply-to) ` + unset,
		anyAnswer, `^(null|""|"(null|undefined)(~HASH)?")$`, false},
	{"Request bodies", `^field \.(durable|auto_delete|internal) of definitions of exchanges with \S+ = null$`,
		`^(true|false)$`, `^null$`, false},
	{"Request bodies", `^field \S*(tags|durable|auto_delete|internal) of .* with \S*(tags|durable|auto_delete|internal) = "(5|true)"$`,
		anyAnswer, `^("5"|"?true"?)$`, false},
	{"Request bodies", ` with \S*\.(description|hashing_algorithm|password_hash|routing_key|exchange|read|write|uri) = (\[.*\]|\{\}|-?[0-9.]+|true)$`, `^400$`, `^20[14] then`, false},
	{"Request bodies", ` with \S*\.(arguments = \["x"\]|(priority|count|truncate) = 1.5|(count|delivery_mode) = -1|(hashing_algorithm|password_hash) = "(5|true)")$`, `^400$`, `^20[014] then`, false},
	{"Request bodies", ` with \.(exchange = (null|\(missing\))|(name|source) = "")$`, `^400$`, `^20[14] then`, false},
	{"Request bodies", `^definitions of (\w+ with \. = |exchanges with \.(durable|auto_delete|internal) = (\[|\{|""|"5"|-?\d))`, `^400$`, `^204 then`, false},

	{"Mirroring keys", `^export of .*ha-mode`, `^204$`, `^400$`, true},
}
