package differential

import "regexp"

// namingLabels have values that each broker chooses. Only their presence is compared.
var namingLabels = []string{"channel", "rabbitmq_node", "rabbitmq_cluster_permanent_id", "rabbitmq_version"}

// omittedLabels matches "METRIC LABEL" for the labels that only one broker has. Series are summed
// over them. The rows "Labels" and "Raft metrics" of docs/differences.md give the reasons.
var omittedLabels = regexp.MustCompile(`^(detailed_)?(channel_\w+_total channel|queue_(exchange_)?messages_published_total (channel|exchange\w*)|` +
	`build_info (erlang|prometheus|product)_\w+|raft_\w+ \w+)$`)

// tolerance is the way in which a series may differ.
type tolerance int

const (
	onlyTheirs tolerance = iota
	onlyOurs
	otherValue // both brokers have the series
	higher     // both have it, and Understudy's value is higher
	twoMore    // Understudy's value includes the two publishes that the traffic leaves uncommitted
)

// hostMetrics describe the process or its host.
const hostMetrics = `(process_\w+|disk_space_\w+|resident_memory_limit_bytes|erlang_uptime_seconds|memory_other_system_bytes)`

// raftMetrics are those of RabbitMQ's Raft metrics that Understudy has.
const raftMetrics = `raft_(term|commit_index|last_(applied|index|written_index)|snapshot_index|commit_latency_seconds)`

// required matches metrics that Understudy must export, although it omits others with the same
// prefix.
var required = regexp.MustCompile(`^(detailed_)?(` + hostMetrics + `|` + raftMetrics + `)\{`)

// metricDeclarations are the documented differences in metrics.
var metricDeclarations = []struct {
	subject   string // names the row in docs/differences.md that gives the reason
	tolerance tolerance
	pattern   string // matches the start of "SERIES ROUTE", without the prefix "detailed_"
}{
	{"Erlang metrics", onlyTheirs, `erlang_|memory_|telemetry_scrape_|\w+_reductions_total|connection_\w+_packets`},
	{"Storage metrics", onlyTheirs, `io_|schema_db_|msg_store_|queue_(index|disk)_|queue_messages\w*_(ram|paged_out)`},
	{"Raft metrics", onlyTheirs, `raft_`},
	{"Raft metrics", otherValue, raftMetrics},
	{"Resource use", otherValue, hostMetrics + `|queue_process_memory_bytes|connection_\w+_bytes_total`},
	{"Oldest message", onlyTheirs, `queue_head_message_timestamp`},
	{"Unconfirmed messages", onlyTheirs, `channel_messages_unconfirmed`},
	{"Queue bytes and capacity", higher, `queue_messages\w*_bytes|queue_messages_persistent\{\}`},
	{"Queue bytes and capacity", otherValue, `queue_consumer_(capacity|utilisation)`},
	{"Queue bytes and capacity", onlyOurs, `queue_(messages\w*_bytes|messages_persistent|consumer_\w+)\{queue=history,`},
	{"Messages published to a queue", onlyOurs, `queue_(exchange_)?messages_published_total\{queue=dead,`},
	{"Messages published to a queue", otherValue, `queue_(exchange_)?messages_published_total\{queue=full,`},
	{"Stream consumers", onlyTheirs, `channel_\w+\{queue=history,`},
	{"Stream consumers", otherValue, `queue_messages_(delivered_ack|acked)_total\{queue=history,`},
	{"Stream consumers", onlyOurs, `channel_messages_(delivered_ack|acked)_total\{queue=history,`},
	{"Open transactions", twoMore, `(exchange|channel)_messages_published_total\{(exchange=events,|\})`},
	{"Open transactions", higher, `channel_messages_unacked`},
	{"Logins", otherValue, `auth_attempts_(succeeded_)?total\{protocol=http`},
	{"Logins", onlyTheirs, `auth_attempts_\w+\{protocol=amqp10`},
	{"Logins", higher, `auth_attempts_.*\?amqp10`},
	{"Listed objects", onlyOurs, `cluster_exchange_(name|bindings)\{exchange=(amq\.[\w.]+)?,`},
	{"Listed objects", onlyTheirs, `(exchange_messages|cluster_vhost_status).*vhost=/\} .*vhost=shop`},
	{"AMQP 1.0 clients", otherValue, `message_size_bytes_sum\{protocol=amqp10.*\?amqp10`},
	{"AMQP 1.0 clients", higher, `(channel|connection_channels|(exchange|queue)_\w+_total|global_\w+_consume_\w+\{protocol=amqp10).*\?amqp10`},
}

func tolerates(kind tolerance, route, series string) bool {
	if kind == onlyTheirs && required.MatchString(series) {
		return false
	}
	for _, d := range metricDeclarations {
		if d.tolerance == kind && matches("^(detailed_)?("+d.pattern+")", series+" "+route) {
			return true
		}
	}
	return false
}

func isDeclared(route, series string, ours, theirs samples) bool {
	got, inOurs := ours[series]
	want, inTheirs := theirs[series]
	switch {
	case !inOurs:
		return tolerates(onlyTheirs, route, series)
	case !inTheirs:
		return tolerates(onlyOurs, route, series)
	}
	return tolerates(otherValue, route, series) || (got > want && tolerates(higher, route, series)) ||
		(got == want+2 && tolerates(twoMore, route, series))
}
