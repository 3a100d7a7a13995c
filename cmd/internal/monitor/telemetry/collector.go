package telemetry

import (
	"slices"
	"strconv"
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

// row is one metric that a scrape reads.
type row struct {
	desc  *prometheus.Desc
	kind  prometheus.ValueType
	value func(*reading) float64
}

// reading holds the values that are read once per scrape.
type reading struct {
	messages Messages
	totals   Totals
	sessions Sessions
	log      Log
	alarms   Alarms
}

type groupRow struct {
	desc  *prometheus.Desc
	kind  prometheus.ValueType
	value func(Group) float64
}

type collector struct {
	id      Identity
	sources Sources
	started time.Time

	identity *prometheus.Desc
	build    *prometheus.Desc
	sizes    *prometheus.Desc
	ready    *prometheus.Desc
	rows     []row
	groups   []groupRow
	process  []processRow
}

type processRow struct {
	desc  *prometheus.Desc
	value func() (float64, bool)
}

var _ prometheus.Collector = (*collector)(nil)

// protocol labels the message counters as RabbitMQ does.
var protocol = prometheus.Labels{"protocol": "amqp091"}

func newCollector(id Identity, s Sources) *collector {
	c := &collector{id: id, sources: s, started: time.Now()}
	c.identity = prometheus.NewDesc("rabbitmq_identity_info", "Always 1; the labels identify the node and its cluster.",
		[]string{"rabbitmq_node", "rabbitmq_cluster", "rabbitmq_endpoint"}, nil)
	c.build = prometheus.NewDesc("rabbitmq_build_info", "Versions.",
		[]string{"rabbitmq_version", "product_name", "product_version"}, nil)
	c.sizes = prometheus.NewDesc("rabbitmq_message_size_bytes", "Size of the bodies published.", nil, protocol)
	c.ready = prometheus.NewDesc("understudy_ready", "1 if the node has a quorum and has caught up, also on a standby.", nil, nil)
	c.rows = slices.Concat(totalRows(), messageRows(), sessionRows(), logRows(), alarmRows())
	c.groups = groupRows()
	c.process = c.processRows()
	return c
}

// Describe implements prometheus.Collector.
func (c *collector) Describe(ch chan<- *prometheus.Desc) {
	ch <- c.identity
	ch <- c.build
	ch <- c.sizes
	ch <- c.ready
	for _, r := range c.rows {
		ch <- r.desc
	}
	for _, r := range c.groups {
		ch <- r.desc
	}
	for _, r := range c.process {
		ch <- r.desc
	}
}

// Collect implements prometheus.Collector.
func (c *collector) Collect(ch chan<- prometheus.Metric) {
	cluster := c.sources.ClusterID()
	ch <- prometheus.MustNewConstMetric(c.identity, prometheus.GaugeValue, 1, c.id.Node, cluster, "prometheus")
	ch <- prometheus.MustNewConstMetric(c.build, prometheus.GaugeValue, 1, c.id.RabbitMQ, "Understudy", c.id.Version)
	ch <- prometheus.MustNewConstMetric(c.ready, prometheus.GaugeValue, truth(c.sources.Ready()))
	now := reading{c.sources.Messages(), c.sources.Totals(), c.sources.Sessions(), c.sources.Log(), c.sources.Alarms()}
	ch <- sizes(c.sizes, &now.messages)
	for _, r := range c.rows {
		ch <- prometheus.MustNewConstMetric(r.desc, r.kind, r.value(&now))
	}
	for _, g := range c.sources.Groups() {
		for _, r := range c.groups {
			ch <- prometheus.MustNewConstMetric(r.desc, r.kind, r.value(g), strconv.FormatUint(g.Group, 10))
		}
	}
	for _, r := range c.process {
		if v, ok := r.value(); ok {
			ch <- prometheus.MustNewConstMetric(r.desc, prometheus.GaugeValue, v)
		}
	}
}

func truth(b bool) float64 {
	if b {
		return 1
	}
	return 0
}

func totalRows() []row {
	gauge := func(name, help string, value func(*Totals) uint64) row {
		return row{prometheus.NewDesc(name, help, nil, nil), prometheus.GaugeValue,
			func(r *reading) float64 { return float64(value(&r.totals)) }}
	}
	global := func(name, help string, value func(*Totals) uint64) row {
		return row{prometheus.NewDesc("rabbitmq_global_"+name, help, nil, protocol), prometheus.GaugeValue,
			func(r *reading) float64 { return float64(value(&r.totals)) }}
	}
	return []row{
		gauge("rabbitmq_queues", "Queues of the groups that this node leads.", func(t *Totals) uint64 { return t.Queues }),
		gauge("rabbitmq_consumers", "Consumers of the queues that this node leads.", func(t *Totals) uint64 { return t.Consumers }),
		gauge("rabbitmq_queue_messages_ready",
			"Ready messages of the queues that this node leads.", func(t *Totals) uint64 { return t.Ready }),
		gauge("rabbitmq_queue_messages_unacked",
			"Unacknowledged messages of the queues that this node leads.", func(t *Totals) uint64 { return t.Unacked }),
		gauge("rabbitmq_queue_messages", "Messages of the queues that this node leads.", func(t *Totals) uint64 {
			return t.Ready + t.Unacked
		}),
		gauge("rabbitmq_connections", "Client connections.", func(t *Totals) uint64 { return t.Connections }),
		gauge("rabbitmq_process_open_tcp_sockets", "Sockets of clients.", func(t *Totals) uint64 { return t.Sockets }),
		gauge("rabbitmq_process_max_tcp_sockets",
			"Maximum number of client sockets within the limit of open files.", func(t *Totals) uint64 {
				return t.SocketsMax
			}),
		gauge("rabbitmq_channels", "Open channels.", func(t *Totals) uint64 { return t.Channels }),
		global("publishers", "Channels of this node's clients that have published.", func(t *Totals) uint64 { return t.Publishers }),
		global("consumers", "Consumers of this node's clients.", func(t *Totals) uint64 { return t.OwnConsumers }),
		gauge("understudy_sessions_attached", "Named sessions with a connection, in the groups that this node leads.",
			func(t *Totals) uint64 { return t.SessionsAttached }),
		gauge("understudy_sessions_detached", "Named sessions without a connection, in the groups that this node leads.",
			func(t *Totals) uint64 { return t.SessionsDetached }),
	}
}

// sessionRows returns the session counters. Every replica counts the same events, so they must not
// be summed over nodes.
func sessionRows() []row {
	counter := func(name, help string, value func(*Sessions) uint64) row {
		return row{prometheus.NewDesc("understudy_sessions_"+name+"_total",
			help+" Each replica counts its whole Raft group, so do not sum over nodes.", nil, nil),
			prometheus.CounterValue,
			func(r *reading) float64 { return float64(value(&r.sessions)) }}
	}
	return []row{
		counter("resumed", "Sessions that were resumed on another connection.", func(s *Sessions) uint64 { return s.Resumed }),
		counter("taken_over", "Sessions that another connection took over.", func(s *Sessions) uint64 { return s.TakenOver }),
		counter("expired", "Sessions that expired before a client resumed them.", func(s *Sessions) uint64 { return s.Expired }),
		counter("redelivered", "Deliveries sent again after a resume.", func(s *Sessions) uint64 { return s.Redelivered }),
		counter("duplicates_dropped", "Publishes dropped as duplicates.", func(s *Sessions) uint64 { return s.Duplicates }),
	}
}

func logRows() []row {
	read := func(name, help string, kind prometheus.ValueType, value func(*Log) float64) row {
		return row{prometheus.NewDesc("understudy_log_"+name, help, nil, nil), kind,
			func(r *reading) float64 { return value(&r.log) }}
	}
	count := prometheus.CounterValue
	gauge := prometheus.GaugeValue
	return []row{
		read("written_bytes_total", "Bytes written to the Raft log.", count, func(l *Log) float64 { return float64(l.Bytes) }),
		read("writes_total", "Writes to the Raft log.", count, func(l *Log) float64 { return float64(l.Writes) }),
		read("syncs_total", "fdatasyncs of the log.", count, func(l *Log) float64 { return float64(l.Syncs) }),
		read("segments", "Files of the Raft log.", gauge, func(l *Log) float64 { return float64(l.Segments) }),
		read("bytes", "Size of the files of the Raft log.", gauge, func(l *Log) float64 { return float64(l.SegmentBytes) }),
	}
}

// groupRows returns the metrics of a Raft group. A metric that RabbitMQ 3 and 4 both have is
// exported under both names, for their dashboards.
func groupRows() []groupRow {
	labelled := func(name, help string, kind prometheus.ValueType, value func(Group) float64) groupRow {
		return groupRow{prometheus.NewDesc(name, help, []string{"group"}, nil), kind, value}
	}
	gauge := prometheus.GaugeValue // OpenMetrics gives all counters the ending _total
	raft := func(name, help string, value func(Group) float64) groupRow {
		return labelled("rabbitmq_raft_"+name, help, gauge, value)
	}
	return []groupRow{
		labelled("understudy_group_leader", "Node id of the leader, 0 for none.", gauge, func(g Group) float64 {
			return float64(g.Leader)
		}),
		labelled("understudy_group_leads", "1 if this node leads the Raft group.", gauge, func(g Group) float64 { return truth(g.Leads) }),
		labelled("understudy_group_applied", "Index of the last applied Raft entry.", gauge, func(g Group) float64 {
			return float64(g.Applied)
		}),
		labelled("understudy_group_first_index", "Index of the oldest entry in the Raft log.", gauge, func(g Group) float64 {
			return float64(g.First)
		}),
		labelled("understudy_group_stopped", "1 if an error has stopped the Raft group on this node.", gauge, func(g Group) float64 {
			return truth(g.Stopped)
		}),
		labelled("rabbitmq_raft_term", "Raft term.", gauge, func(g Group) float64 { return float64(g.Term) }),
		labelled("rabbitmq_raft_term_total", "Raft term.", gauge, func(g Group) float64 { return float64(g.Term) }),
		raft("commit_index", "Index of the last committed Raft entry.", func(g Group) float64 { return float64(g.Commit) }),
		raft("log_commit_index", "Index of the last committed Raft entry.", func(g Group) float64 { return float64(g.Commit) }),
		raft("log_last_applied_index", "Index of the last applied Raft entry.", func(g Group) float64 { return float64(g.Applied) }),
		raft("last_written_index", "Index of the last entry in the Raft log.", func(g Group) float64 { return float64(g.Last) }),
		raft("log_last_written_index", "Index of the last entry in the Raft log.", func(g Group) float64 { return float64(g.Last) }),
		raft("snapshot_index", "Index of the last entry that was compacted from the Raft log.", func(g Group) float64 {
			return float64(max(g.First, 1) - 1)
		}),
		raft("log_snapshot_index", "Index of the last entry that was compacted from the Raft log.", func(g Group) float64 {
			return float64(max(g.First, 1) - 1)
		}),
		raft("commit_latency_seconds", "Time until the node's newest batch was applied.", latency),
		raft("entry_commit_latency_seconds", "Time until the node's newest batch was applied.", latency),
	}
}

func latency(g Group) float64 { return g.CommitLatency.Seconds() }

func (c *collector) processRows() []processRow {
	desc := func(name, help string) *prometheus.Desc { return prometheus.NewDesc(name, help, nil, nil) }
	return []processRow{
		{desc("rabbitmq_process_resident_memory_bytes", "Resident memory."), residentBytes},
		{desc("rabbitmq_process_open_fds", "Open file descriptors."), openFiles},
		{desc("rabbitmq_process_max_fds", "Limit of open file descriptors."), maxFiles},
		{desc("rabbitmq_disk_space_available_bytes", "Free space on the volume of the data directory."), func() (float64, bool) {
			return diskFree(c.id.Data)
		}},
		{desc("rabbitmq_erlang_uptime_seconds", "Time since the node's start (the name is RabbitMQ's)."),
			func() (float64, bool) { return time.Since(c.started).Seconds(), true }},
	}
}
