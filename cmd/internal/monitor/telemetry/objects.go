package telemetry

import (
	"bufio"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/prometheus/common/expfmt"

	"github.com/understudy-mq/understudy/cmd/internal/text/safetext"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/pattern"
)

// Objects lists the objects that have their own metrics: the queues and exchanges of the groups
// that the node leads, and the channels and connections of its clients. Each object therefore
// appears on exactly one node.
type Objects interface {
	Vhosts() []string
	Queues(vhost string) []*core.QueueInfo
	Exchanges(vhost string) []core.ExchangeInfo
	Bindings(vhost string) []core.BindingInfo
	Channels(vhost string) []core.ChannelInfo
	Connections() []Connection
}

// Connection has the counters of a client connection.
type Connection struct {
	Name           string
	Received, Sent uint64 // bytes
	Channels       int
}

// The metric name prefixes of RabbitMQ's endpoints.
const (
	prefixPlain    = "rabbitmq_"
	prefixDetailed = "rabbitmq_detailed_"
	prefixCluster  = "rabbitmq_cluster_"
)

// selection is the subset of objects that one scrape requests.
type selection struct {
	Objects
	vhosts []string
	queue  func(name string) bool
	queues []*core.QueueInfo // cached after the first read
	read   bool
}

func (s *selection) allQueues() []*core.QueueInfo {
	if !s.read {
		s.read = true
		for _, vhost := range s.vhosts {
			s.queues = append(s.queues, slices.DeleteFunc(s.Queues(vhost), func(q *core.QueueInfo) bool { return !s.queue(q.Name) })...)
		}
	}
	return s.queues
}

// each returns a function that calls list for every selected vhost and joins the results.
func each[T any](list func(Objects, string) []T) func(*selection) []*T {
	return func(s *selection) (all []*T) {
		for _, vhost := range s.vhosts {
			all = appendPointers(all, list(s.Objects, vhost))
		}
		return all
	}
}

// appendPointers appends a pointer to each row. Copying 100,000 large rows cannot be
// interrupted, and would stop every client if a garbage collection began meanwhile.
func appendPointers[T any](all []*T, rows []T) []*T {
	for i := range rows {
		all = append(all, &rows[i])
	}
	return all
}

// metric is a per-object metric for objects of type T.
type metric[T any] struct {
	name, help string // a name that ends in _total is a counter's
	value      func(*T) uint64
}

// family is a set of metrics that RabbitMQ's query parameter family selects by one name.
type family struct {
	name    string
	metrics []string
	write   func(out *bufio.Writer, prefix string, s *selection)
}

func familyOf[T any](name string, rows func(*selection) []*T, labels func(*T) []string, metrics ...metric[T]) family {
	f := family{name: name}
	for _, m := range metrics {
		f.metrics = append(f.metrics, m.name)
	}
	f.write = func(out *bufio.Writer, prefix string, s *selection) {
		all := rows(s)
		texts := make([]string, len(all)) // each object's labels, formatted once for all metrics
		for i := range all {
			texts[i] = labelled(labels(all[i]))
		}
		for _, m := range metrics {
			name := prefix + m.name
			head(out, name, m.help)
			for i := range all {
				b := append(append(out.AvailableBuffer(), name...), texts[i]...)
				_, _ = out.Write(append(strconv.AppendUint(b, m.value(all[i]), 10), '\n')) // out keeps the first error
			}
		}
	}
	return f
}

func head(out *bufio.Writer, name, help string) {
	kind := "gauge"
	if strings.HasSuffix(name, "_total") {
		kind = "counter"
	}
	for _, s := range []string{"# HELP ", name, " ", help, "\n# TYPE ", name, " ", kind, "\n"} {
		_, _ = out.WriteString(s) // out keeps the first error
	}
}

var escaped = strings.NewReplacer(`\`, `\\`, `"`, `\"`, "\n", `\n`)

// labelled formats a label set from alternating names and values.
func labelled(labels []string) string {
	b, ahead := make([]byte, 0, 256), byte('{')
	for i := 0; i < len(labels); i += 2 {
		b = append(append(append(b, ahead), labels[i]...), `="`...)
		b = append(append(b, escaped.Replace(safetext.Escape(labels[i+1]))...), '"')
		ahead = ','
	}
	return string(append(b, "} "...))
}

func one[T any](*T) uint64 { return 1 }

type queue = core.QueueInfo

func ofQueue(q *queue) []string { return []string{"vhost", q.Vhost, "queue", q.Name} }

func ofExchange(x *core.ExchangeInfo) []string {
	return []string{"vhost", x.Vhost, "exchange", x.Name}
}

func ofChannel(h *core.ChannelInfo) []string {
	return []string{"channel", h.Session.Connection + " (" + strconv.Itoa(int(h.Number)) + ")"}
}

var consumers = metric[queue]{"queue_consumers", "Consumers on a queue.", func(q *queue) uint64 { return uint64(q.Consumers) }}

// objectFamilies are the families of /metrics/per-object and /metrics/detailed. RabbitMQ's metrics
// that have no true value here are omitted.
var objectFamilies = []family{
	familyOf("queue_coarse_metrics", (*selection).allQueues, ofQueue,
		metric[queue]{"queue_messages_ready", "Messages that are ready.", func(q *queue) uint64 { return uint64(q.Ready) }},
		metric[queue]{"queue_messages_unacked", "Messages in flight.", func(q *queue) uint64 { return uint64(q.Unacknowledged) }},
		metric[queue]{"queue_messages", "Messages in a queue, including unacknowledged ones.", func(q *queue) uint64 {
			return uint64(q.Ready + q.Unacknowledged + q.Waiting)
		}}),
	familyOf("queue_metrics", (*selection).allQueues, ofQueue, consumers,
		metric[queue]{"queue_process_memory_bytes", "Estimated memory use of a queue.", func(q *queue) uint64 { return q.MemoryBytes }},
		metric[queue]{"queue_messages_persistent", "Messages of a queue on disk. Every message is stored on disk.", func(q *queue) uint64 {
			return uint64(q.Ready + q.Unacknowledged + q.Waiting)
		}},
		metric[queue]{"queue_messages_bytes", "Size of all messages.", func(q *queue) uint64 {
			return q.ReadyBytes + q.UnacknowledgedBytes
		}},
		metric[queue]{"queue_messages_persistent_bytes", "Size of the messages on disk.", func(q *queue) uint64 {
			return q.ReadyBytes + q.UnacknowledgedBytes
		}},
		metric[queue]{"queue_messages_ready_bytes", "Size of the ready messages.", func(q *queue) uint64 { return q.ReadyBytes }},
		metric[queue]{"queue_messages_unacked_bytes", "Size of the messages in flight.", func(q *queue) uint64 {
			return q.UnacknowledgedBytes
		}}),
	familyOf("queue_delivery_metrics", (*selection).allQueues, ofQueue,
		metric[queue]{"queue_get_ack_total", "Messages fetched by basic.get with manual acknowledgement.", func(q *queue) uint64 {
			return q.Counters.Got
		}},
		metric[queue]{"queue_get_total", "Messages fetched by basic.get with automatic acknowledgement.", func(q *queue) uint64 {
			return q.Counters.GotNoAck
		}},
		metric[queue]{"queue_messages_delivered_ack_total", "Deliveries to consumers with manual acknowledgement.", func(q *queue) uint64 {
			return q.Counters.Delivered
		}},
		metric[queue]{"queue_messages_delivered_total", "Deliveries to consumers with automatic acknowledgement.", func(q *queue) uint64 {
			return q.Counters.DeliveredNoAck
		}},
		metric[queue]{"queue_messages_redelivered_total", "Messages redelivered.", func(q *queue) uint64 {
			return q.Counters.Redelivered
		}},
		metric[queue]{"queue_messages_acked_total", "Deliveries acknowledged.", func(q *queue) uint64 { return q.Counters.Acknowledged }},
		metric[queue]{"queue_get_empty_total", "Calls of basic.get on an empty queue.", func(q *queue) uint64 {
			return q.Counters.GotEmpty
		}}),
	familyOf("channel_queue_exchange_metrics", (*selection).allQueues, func(q *queue) []string {
		return []string{"queue_vhost", q.Vhost, "queue", q.Name}
	},
		metric[queue]{"queue_messages_published_total", "Messages that entered a queue.", func(q *queue) uint64 {
			return q.Counters.Published
		}}),
	familyOf("exchange_metrics", each(Objects.Exchanges), ofExchange,
		metric[core.ExchangeInfo]{"exchange_messages_published_total",
			"Messages published to an exchange.", func(x *core.ExchangeInfo) uint64 {
				return x.Counters.In
			}}),
	familyOf("channel_metrics", each(Objects.Channels), ofChannel,
		metric[core.ChannelInfo]{"channel_consumers", "Consumers on a channel.", func(h *core.ChannelInfo) uint64 {
			return uint64(h.Consumers)
		}},
		metric[core.ChannelInfo]{"channel_messages_unacked", "Deliveries in flight.", func(h *core.ChannelInfo) uint64 {
			return uint64(h.Unacknowledged)
		}},
		metric[core.ChannelInfo]{"channel_messages_uncommitted",
			"Publishes in a channel's uncommitted transaction.", func(h *core.ChannelInfo) uint64 {
				return uint64(h.PendingPublishes)
			}},
		metric[core.ChannelInfo]{"channel_acks_uncommitted", "Acknowledgements in a channel's uncommitted transaction.",
			func(h *core.ChannelInfo) uint64 {
				return uint64(h.PendingSettles)
			}},
		metric[core.ChannelInfo]{"consumer_prefetch", "Prefetch limit of each consumer on a channel.", func(h *core.ChannelInfo) uint64 {
			return uint64(h.Prefetch)
		}},
		metric[core.ChannelInfo]{"channel_prefetch", "Prefetch limit that a channel's consumers share.", func(h *core.ChannelInfo) uint64 {
			return uint64(h.GlobalPrefetch)
		}}),
	familyOf("connection_coarse_metrics", connections, ofConnection,
		metric[Connection]{"connection_incoming_bytes_total", "Bytes received.", func(c *Connection) uint64 { return c.Received }},
		metric[Connection]{"connection_outgoing_bytes_total", "Bytes sent.", func(c *Connection) uint64 { return c.Sent }}),
	familyOf("connection_metrics", connections, ofConnection,
		metric[Connection]{"connection_channels", "Channels on a connection.", func(c *Connection) uint64 { return uint64(c.Channels) }}),
}

func connections(s *selection) []*Connection { return appendPointers(nil, s.Connections()) }

// ofConnection returns a connection's labels. As in RabbitMQ, the label is named "channel".
func ofConnection(c *Connection) []string { return []string{"channel", c.Name} }

// consumerCount is a subset of queue_metrics, for scrapers that need only the number of consumers.
var consumerCount = familyOf("queue_consumer_count", (*selection).allQueues, ofQueue, consumers)

// clusterFamilies are the families of /metrics/detailed whose metrics start with prefixCluster.
var clusterFamilies = []family{
	familyOf("vhost_status", func(s *selection) []*string {
		return appendPointers(nil, s.vhosts)
	}, func(v *string) []string { return []string{"vhost", *v} },
		metric[string]{"vhost_status", "1 for each existing vhost.", one[string]}),
	familyOf("exchange_names", each(Objects.Exchanges), func(x *core.ExchangeInfo) []string {
		return append(ofExchange(x), "type", x.Type)
	},
		metric[core.ExchangeInfo]{"exchange_name", "1 for each existing exchange.", one[core.ExchangeInfo]}),
	familyOf("exchange_bindings", boundExchanges, func(x *bound) []string { return append(ofExchange(&x.ExchangeInfo), "type", x.Type) },
		metric[bound]{"exchange_bindings", "Bindings from an exchange.", func(x *bound) uint64 { return x.bindings }}),
}

type bound struct {
	core.ExchangeInfo
	bindings uint64
}

func boundExchanges(s *selection) (all []*bound) {
	for _, vhost := range s.vhosts {
		from := map[string]uint64{}
		for _, b := range s.Bindings(vhost) {
			from[b.Source]++
		}
		for _, x := range s.Exchanges(vhost) {
			all = append(all, &bound{x, from[x.Name]})
		}
	}
	return all
}

// nodeFamilies maps a family to its node-wide metrics, which are named as in /metrics but without
// the prefix.
var nodeFamilies = map[string][]string{
	"connection_churn_metrics": {"connections_opened_total", "connections_closed_total", "channels_opened_total", "channels_closed_total",
		"queues_declared_total", "queues_created_total", "queues_deleted_total"},
	"node_coarse_metrics": {"process_open_fds", "process_resident_memory_bytes", "disk_space_available_bytes"},
	"node_metrics":        {"process_max_fds", "resident_memory_limit_bytes", "disk_space_available_limit_bytes", "erlang_uptime_seconds"},
}

// PerObject serves /metrics/per-object: the metrics of /metrics, with a series for each object
// instead of sums.
func (m *Metrics) PerObject(o Objects) http.Handler {
	return m.objects(func(_ http.ResponseWriter, _ *http.Request, out *bufio.Writer) {
		s := &selection{Objects: o, vhosts: o.Vhosts(), queue: func(string) bool { return true }}
		m.nodeWide(out, func(name string) string {
			if slices.ContainsFunc(objectFamilies, func(f family) bool {
				return slices.Contains(f.metrics, strings.TrimPrefix(name, prefixPlain))
			}) {
				return ""
			}
			return name
		})
		for _, f := range objectFamilies {
			f.write(out, prefixPlain, s)
		}
	})
}

// Detailed serves /metrics/detailed?family=...&vhost=...&queue=PATTERN: the families that are asked
// for.
func (m *Metrics) Detailed(o Objects) http.Handler {
	return m.objects(func(w http.ResponseWriter, r *http.Request, out *bufio.Writer) {
		q := r.URL.Query()
		s := &selection{Objects: o, vhosts: o.Vhosts(), queue: func(string) bool { return true }}
		if q.Has("vhost") {
			s.vhosts = slices.DeleteFunc(s.vhosts, func(v string) bool { return !slices.Contains(q["vhost"], v) })
		}
		if text := q.Get("queue"); text != "" {
			matcher, err := pattern.Compile(text)
			if err != nil || len(q["queue"]) > 1 || len(text) > patternBytesMax {
				http.Error(w, "queue must be one regular expression of at most "+strconv.Itoa(patternBytesMax)+" bytes",
					http.StatusBadRequest)
				return
			}
			s.queue = matcher.MatchString
		}
		asked := func(name string) bool { return slices.Contains(q["family"], name) }
		m.nodeWide(out, func(name string) string {
			short := strings.TrimPrefix(name, prefixPlain)
			for family, names := range nodeFamilies {
				if asked(family) && slices.Contains(names, short) {
					return prefixDetailed + short
				}
			}
			if short == "identity_info" || short == "build_info" {
				return name
			}
			return ""
		})
		for _, f := range objectFamilies {
			if asked(f.name) {
				f.write(out, prefixDetailed, s)
			}
		}
		if asked(consumerCount.name) && !asked("queue_metrics") {
			consumerCount.write(out, prefixDetailed, s)
		}
		for _, f := range clusterFamilies {
			if asked(f.name) {
				f.write(out, prefixCluster, s)
			}
		}
	})
}

const patternBytesMax = 2000 // the same limit as in RabbitMQ

// objects returns a handler that serves one per-object scrape at a time, because a scrape of
// 100,000 queues needs about 30 MB.
func (m *Metrics) objects(write func(w http.ResponseWriter, r *http.Request, out *bufio.Writer)) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		select {
		case m.scraped <- struct{}{}:
			defer func() { <-m.scraped }()
		case <-r.Context().Done():
			return
		}
		w.Header().Set("Content-Type", "text/plain; version=0.0.4; charset=utf-8")
		out := bufio.NewWriterSize(w, 64<<10)
		write(w, r, out)
		_ = out.Flush()
	})
}

// nodeWide writes the metrics of /metrics under the names that rename returns. It omits a metric if
// rename returns "".
func (m *Metrics) nodeWide(out *bufio.Writer, rename func(name string) string) {
	families, err := m.registry.Gather()
	if err != nil { // the metrics that were gathered are still valid
		m.logger.Warn("metrics of the node", "error", err)
	}
	for _, f := range families {
		if name := rename(f.GetName()); name != "" {
			f.Name = &name
			_, _ = expfmt.MetricFamilyToText(out, f) // out keeps the first error
		}
	}
}
