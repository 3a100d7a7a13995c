package telemetry

import (
	"errors"
	"log/slog"
	"net/http"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/internal/fair"
)

// Identity has the facts about a node that are constant while it runs.
type Identity struct {
	Node     string // the node's name in listings
	Version  string
	RabbitMQ string // the RabbitMQ version that the node reports to clients
	Data     string // data directory: its disk's free space is reported
}

// Messages counts, since the node's start, the traffic on its connections and the broker's own
// actions in the groups that it leads. A sum over all nodes therefore counts each event once.
type Messages struct {
	core.Counters
	core.Buried
	ByProtocol       [len(protocols)]core.Traffic
	DeadLetters      core.DeadLetters
	SessionsAttached uint64
	Plugins          []string // the api.ListenerPlugins of the node
}

// Totals are what a node holds now. Queues, messages and consumers are those of the groups that it
// leads, so that a sum over all nodes counts each once.
type Totals struct {
	Queues, Ready, Unacked, Consumers uint64
	Connections, Channels             uint64
	Sockets, SocketsMax               uint64       // client sockets, logged in or not, and their limit
	Delayed                           uint64       // messages that wait at delayed exchanges
	Clients                           core.Clients // of this node
	// The numbers of named sessions in the groups that the node leads.
	SessionsAttached, SessionsDetached uint64
}

// Sessions counts the events of named sessions in all groups since the node's start. Every node
// counts the same events.
type Sessions struct{ Resumed, TakenOver, Expired, Redelivered, Duplicates uint64 }

// Group is one raft group on this node.
type Group struct {
	Group                                      uint64
	Leader, Term, Commit, Applied, Last, First uint64
	Leads                                      bool
	Stopped                                    bool
	CommitLatency                              time.Duration
}

// Log has the counters of the Raft log on disk since the node's start, and its current size.
type Log struct {
	Bytes, Writes, Syncs uint64
	Segments             int
	SegmentBytes         int64
}

// Sources are the functions that return current values to a scrape. None may block.
type Sources struct {
	Messages    func() Messages
	Totals      func() Totals
	Sessions    func() Sessions
	Groups      func() []Group
	Log         func() Log
	Alarms      func() Alarms
	ClusterID   func() string
	Ready       func() bool
	ClusterName func() string
	Logins      func() []api.LoginAttempts

	// These functions supply the sums that /metrics has in place of per-object series.
	EachQueue   func(visit func(*core.QueueInfo))
	EachChannel func(visit func(*core.ChannelInfo))
	Connections func() Connection // summed
}

// Metrics are a node's metrics.
type Metrics struct {
	registry                   *prometheus.Registry
	sums                       *prometheus.Registry // the sums of per-object metrics, which only /metrics has
	fsync                      prometheus.Histogram
	waits                      *prometheus.HistogramVec
	leaders                    prometheus.Counter
	checkpoint                 prometheus.Histogram
	checkpointBytes, evacuated prometheus.Counter
	pulls                      pulls
	steps                      *prometheus.HistogramVec
	examples                   []example
	logger                     *slog.Logger
	turns                      *fair.Turns // for per-object scrapes
}

// NewMetrics returns Metrics with the counters and histograms that callers update. Watch adds the
// metrics that are read from the node at each scrape.
func NewMetrics(logger *slog.Logger) *Metrics {
	m := &Metrics{
		registry: prometheus.NewRegistry(),
		sums:     prometheus.NewRegistry(),
		fsync: prometheus.NewHistogram(prometheus.HistogramOpts{
			Name:    "understudy_log_fsync_seconds",
			Help:    "Time that an fdatasync of the log took.",
			Buckets: prometheus.ExponentialBuckets(0.0001, 2, 16), // 0.1 ms to 3.3 s
		}),
		waits: prometheus.NewHistogramVec(prometheus.HistogramOpts{
			Name:    "understudy_confirm_wait_seconds",
			Help:    "Time that a part adds to a confirm, sampled once a second: late scheduling, a disk sync, the queue to the peers, or the standby.",
			Buckets: prometheus.ExponentialBuckets(0.001, 4, 7), // 1 ms to 4 s
		}, []string{"part"}),
		leaders: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "understudy_leader_changes_total",
			Help: "Leader changes that this node has seen, all groups together.",
		}),
		checkpoint: prometheus.NewHistogram(prometheus.HistogramOpts{
			Name:    "understudy_checkpoint_seconds",
			Help:    "Time until a checkpoint of a group's state was on disk.",
			Buckets: prometheus.ExponentialBuckets(0.001, 2, 14), // 1 ms to 8 s
		}),
		checkpointBytes: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "understudy_checkpoint_bytes_total",
			Help: "Bytes of changed state that this node has saved to disk.",
		}),
		evacuated: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "understudy_log_evacuated_bytes_total",
			Help: "Message contents copied out of old log segments, so that those can be deleted.",
		}),
		steps:  newSteps(),
		logger: logger, turns: fair.NewSingleTurns(scrapesMax),
	}
	m.registry.MustRegister(m.fsync, m.leaders, m.checkpoint, m.checkpointBytes, m.evacuated, m.steps, collectors.NewGoCollector(),
		collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	m.registry.MustRegister(m.waits)
	for _, part := range []string{"scheduling", "disk", "peers", "standby"} {
		m.waits.WithLabelValues(part)
	}
	m.countPanics()
	m.countPulls()
	return m
}

// Synced notes an fsync of the log that took seconds.
func (m *Metrics) Synced(seconds float64) { m.fsync.Observe(seconds) }

// Waited notes a sample of the time that a part adds to a confirm.
func (m *Metrics) Waited(part string, wait time.Duration) {
	m.waits.WithLabelValues(part).Observe(wait.Seconds())
}

// Checkpoint notes a checkpoint of a group's state.
func (m *Metrics) Checkpoint(_ uint64, bytes int, seconds float64) {
	m.checkpoint.Observe(seconds)
	m.checkpointBytes.Add(float64(bytes))
}

// Evacuated counts message bodies that were copied out of old log segments.
func (m *Metrics) Evacuated(_ uint64, _ int, bytes int64) { m.evacuated.Add(float64(bytes)) }

// LeaderChanged notes that a group has another leader.
func (m *Metrics) LeaderChanged() { m.leaders.Inc() }

// Watch registers the metrics whose values are read from the node at each scrape.
func (m *Metrics) Watch(id Identity, s Sources) error {
	return errors.Join(m.registry.Register(contained{newCollector(id, s), m.logger}), m.sums.Register(contained{sumCollector{s}, m.logger}))
}

// aggregated returns the source of /metrics.
func (m *Metrics) aggregated() prometheus.Gatherer { return prometheus.Gatherers{m.registry, m.sums} }

// Handler serves /metrics. If traced is set it also offers the OpenMetrics format, whose exemplars
// carry trace ids.
func (m *Metrics) Handler(traced bool) http.Handler {
	return promhttp.HandlerFor(m.aggregated(), promhttp.HandlerOpts{
		ErrorLog:          slog.NewLogLogger(m.logger.Handler(), slog.LevelWarn),
		ErrorHandling:     promhttp.ContinueOnError,
		EnableOpenMetrics: traced,
	})
}
