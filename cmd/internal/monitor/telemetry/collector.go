package telemetry

import (
	"slices"
	"strconv"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/understudy-mq/understudy/core/entry"
)

// row is one metric that a scrape reads.
type row struct {
	desc  *prometheus.Desc
	kind  prometheus.ValueType
	value func(*scraped) float64
}

// scraped holds the values that are read once per scrape.
type scraped struct {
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
	logins   []*prometheus.Desc // all, succeeded, failed
	rows     []row
	traffic  [entry.Protocols][]row
	groups   []groupRow
	process  []processRow
}

type processRow struct {
	desc  *prometheus.Desc
	value func() (float64, bool)
}

var _ prometheus.Collector = (*collector)(nil)

// endpointLabel names the route of a scrape. Dashboards select by it, so that they count a node
// once even if several routes are scraped.
const endpointLabel = "rabbitmq_endpoint"

func newCollector(id Identity, s Sources) *collector {
	c := &collector{id: id, sources: s, started: time.Now()}
	c.identity = prometheus.NewDesc("rabbitmq_identity_info", "Always 1; the labels identify the node, its cluster and the scraped route.",
		[]string{"rabbitmq_node", "rabbitmq_cluster", "rabbitmq_cluster_permanent_id", endpointLabel}, nil)
	c.build = prometheus.NewDesc("rabbitmq_build_info", "Always 1; the labels give the version of Understudy, and of the RabbitMQ that it is compatible with.",
		[]string{"rabbitmq_version", "product_name", "product_version"}, nil)
	c.sizes = prometheus.NewDesc("rabbitmq_message_size_bytes", "Size of the bodies published.", []string{"protocol"}, nil)
	c.ready = prometheus.NewDesc("understudy_ready", "1 if the node has a quorum and has caught up, also on a standby.", nil, nil)
	c.rows = slices.Concat(totalRows(), messageRows(), sessionRows(), logRows(), alarmRows())
	for p := range entry.Protocols {
		c.traffic[p] = protocolRows(p)
	}
	c.logins = []*prometheus.Desc{
		prometheus.NewDesc("rabbitmq_auth_attempts_total", "Logins that this node has checked.", []string{"protocol"}, nil),
		prometheus.NewDesc("rabbitmq_auth_attempts_succeeded_total", "Logins that this node has accepted.", []string{"protocol"}, nil),
		prometheus.NewDesc("rabbitmq_auth_attempts_failed_total", "Logins that this node has refused.", []string{"protocol"}, nil),
	}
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
	for _, d := range c.logins {
		ch <- d
	}
	for _, r := range append(slices.Concat(c.traffic[:]...), c.rows...) {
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
	ch <- prometheus.MustNewConstMetric(c.identity, prometheus.GaugeValue, 1,
		c.id.Node, c.sources.ClusterName(), c.sources.ClusterID(), "aggregated")
	ch <- prometheus.MustNewConstMetric(c.build, prometheus.GaugeValue, 1, c.id.RabbitMQ, "Understudy", c.id.Version)
	ch <- prometheus.MustNewConstMetric(c.ready, prometheus.GaugeValue, truth(c.sources.Ready()))
	now := scraped{c.sources.Messages(), c.sources.Totals(), c.sources.Sessions(), c.sources.Log(), c.sources.Alarms()}
	rows := slices.Clone(c.rows)
	for p := range entry.Protocols {
		if now.messages.shows(p) {
			ch <- sizes(c.sizes, &now.messages.ByProtocol[p].Counters, protocols[p])
			rows = append(rows, c.traffic[p]...)
		}
	}
	for _, x := range c.sources.Logins() {
		for i, n := range []uint64{x.All, x.Succeeded, x.Failed} {
			ch <- prometheus.MustNewConstMetric(c.logins[i], prometheus.CounterValue, float64(n), x.Protocol)
		}
	}
	for _, r := range rows {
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
			func(r *scraped) float64 { return float64(value(&r.totals)) }}
	}
	return []row{
		gauge("rabbitmq_queues", "Queues of the groups that this node leads.", func(t *Totals) uint64 { return t.Queues }),
		gauge("rabbitmq_consumers", "Consumers of the queues that this node leads.", func(t *Totals) uint64 { return t.Consumers }),
		gauge("rabbitmq_exchange_messages_delayed", delayedMessages.help, func(t *Totals) uint64 { return t.Delayed }),
		gauge("rabbitmq_alarms_file_descriptor_limit", "1 if the limit of open files leaves no room for another client.",
			func(t *Totals) uint64 { return uint64(truth(t.SocketsMax > 0 && t.Sockets >= t.SocketsMax)) }),
		gauge("rabbitmq_connections", "Client connections.", func(t *Totals) uint64 { return t.Connections }),
		gauge("rabbitmq_process_open_tcp_sockets", "Sockets of clients.", func(t *Totals) uint64 { return t.Sockets }),
		gauge("rabbitmq_process_max_tcp_sockets",
			"Maximum number of client sockets within the limit of open files.", func(t *Totals) uint64 {
				return t.SocketsMax
			}),
		gauge("rabbitmq_channels", "Open channels.", func(t *Totals) uint64 { return t.Channels }),
		gauge("understudy_sessions_attached", "Named sessions with a connection, in the groups that this node leads.",
			func(t *Totals) uint64 { return t.SessionsAttached }),
		gauge("understudy_sessions_detached", "Named sessions without a connection, in the groups that this node leads.",
			func(t *Totals) uint64 { return t.SessionsDetached }),
	}
}

// clientRows returns the numbers of a protocol's publishers and consumers.
func clientRows(p entry.Protocol) []row {
	labels := prometheus.Labels{"protocol": protocols[p]}
	return []row{
		{prometheus.NewDesc("rabbitmq_global_publishers",
			"Open channels and links of this node's clients that have published.", nil, labels),
			prometheus.GaugeValue, func(r *scraped) float64 { return float64(r.totals.Clients.PublishersOf[p]) }},
		{prometheus.NewDesc("rabbitmq_global_consumers", "Consumers of this node's clients.", nil, labels),
			prometheus.GaugeValue, func(r *scraped) float64 { return float64(r.totals.Clients.ConsumersOf[p]) }},
	}
}

// sessionRows returns the session counters. Every replica counts the same events, so they must not
// be summed over nodes.
func sessionRows() []row {
	counter := func(name, help string, value func(*Sessions) uint64) row {
		return row{prometheus.NewDesc("understudy_sessions_"+name+"_total",
			help+" Each replica counts its whole Raft group, so do not sum over nodes.", nil, nil),
			prometheus.CounterValue,
			func(r *scraped) float64 { return float64(value(&r.sessions)) }}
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
			func(r *scraped) float64 { return value(&r.log) }}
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
		raft("last_applied", "Index of the last applied Raft entry.", func(g Group) float64 { return float64(g.Applied) }),
		raft("last_index", "Index of the last entry in the Raft log.", func(g Group) float64 { return float64(g.Last) }),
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
