package telemetry

import (
	"bufio"
	"cmp"
	"context"
	"fmt"
	"net/http"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/prometheus/common/expfmt"

	"github.com/understudy-mq/understudy/cmd/internal/text/namefilter"
	"github.com/understudy-mq/understudy/cmd/internal/text/safetext"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/internal/fair"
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
	vhosts    []string
	queue     func(name string) bool
	queues    []*core.QueueInfo // cached after the first read
	read      bool
	exchanges []*core.ExchangeInfo // cached after the first read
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

func (s *selection) allExchanges() []*core.ExchangeInfo {
	if s.exchanges == nil {
		s.exchanges = each(Objects.Exchanges)(s)
	}
	return s.exchanges
}

// where returns a function that lists only the rows for which keep is true.
func where[T any](rows func(*selection) []*T, keep func(*T) bool) func(*selection) []*T {
	return func(s *selection) []*T {
		return slices.DeleteFunc(slices.Clone(rows(s)), func(row *T) bool { return !keep(row) })
	}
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

// metric is a metric whose value is read from a T.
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

// nodeFamilies maps a family to its node-wide metrics, which are named as in /metrics but without
// the prefix.
var nodeFamilies = map[string][]string{
	"connection_churn_metrics": {"connections_opened_total", "connections_closed_total", "channels_opened_total", "channels_closed_total",
		"queues_declared_total", "queues_created_total", "queues_deleted_total"},
	"auth_attempt_metrics": {"auth_attempts_total", "auth_attempts_succeeded_total", "auth_attempts_failed_total"},
	"ra_metrics": {"raft_term", "raft_commit_index", "raft_last_applied", "raft_last_index", "raft_last_written_index",
		"raft_snapshot_index", "raft_commit_latency_seconds"},
	"node_coarse_metrics": {"process_open_fds", "process_resident_memory_bytes", "disk_space_available_bytes"},
	"node_metrics":        {"process_max_fds", "resident_memory_limit_bytes", "disk_space_available_limit_bytes", "erlang_uptime_seconds"},
}

// PerObject serves /metrics/per-object: the metrics of /metrics, with a series for each object
// instead of sums.
func (m *Metrics) PerObject(o Objects) http.Handler {
	return m.objects(func(_ http.ResponseWriter, _ *http.Request, out *bufio.Writer) {
		s := &selection{Objects: o, vhosts: o.Vhosts(), queue: func(string) bool { return true }}
		m.nodeWide(out, "per-object", func(name string) string {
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
		queueInfo.write(out, prefixPlain, s)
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
		if err := s.filterQueues(r.Context(), q["queue"]); err != nil {
			http.Error(w, "queue: "+err.Error(), http.StatusBadRequest)
			return
		}
		asked := func(name string) bool { return slices.Contains(q["family"], name) }
		m.nodeWide(out, "detailed", func(name string) string {
			short, prefixed := strings.CutPrefix(name, prefixPlain) // the library's process_* have the same short names
			for family, names := range nodeFamilies {
				if prefixed && asked(family) && slices.Contains(names, short) {
					return prefixDetailed + short
				}
			}
			return onlyIdentity(name)
		})
		for _, f := range objectFamilies {
			if asked(f.name) {
				f.write(out, prefixDetailed, s)
			}
		}
		if asked(consumerCount.name) && !asked("queue_metrics") {
			consumerCount.write(out, prefixDetailed, s)
		}
		if asked("queue_coarse_metrics") || asked("queue_metrics") || asked(consumerCount.name) {
			queueInfo.write(out, prefixDetailed, s)
		}
		for _, f := range clusterFamilies {
			if asked(f.name) {
				f.write(out, prefixCluster, s)
			}
		}
	})
}

// MemoryBreakdown serves /metrics/memory-breakdown. RabbitMQ's categories are parts of the Erlang
// runtime, so all memory counts as "other system", as in the HTTP API.
func (m *Metrics) MemoryBreakdown() http.Handler {
	return m.objects(func(_ http.ResponseWriter, _ *http.Request, out *bufio.Writer) {
		m.nodeWide(out, "memory-breakdown", func(name string) string {
			if name == "rabbitmq_process_resident_memory_bytes" {
				return "rabbitmq_memory_other_system_bytes"
			}
			return onlyIdentity(name)
		})
	})
}

// onlyIdentity returns the name of a metric that every route has, and "" for other names.
func onlyIdentity(name string) string {
	if name == "rabbitmq_identity_info" || name == "rabbitmq_build_info" {
		return name
	}
	return ""
}

const patternBytesMax = 2000 // the same limit as in RabbitMQ

// filterQueues selects the queues that match the values of the parameter queue. It reads them at
// once, so that an error precedes all output.
func (s *selection) filterQueues(ctx context.Context, values []string) error {
	if len(values) == 0 || values[0] == "" {
		return nil
	}
	if len(values) > 1 || len(values[0]) > patternBytesMax {
		return fmt.Errorf("give one regular expression of at most %d bytes", patternBytesMax)
	}
	filter, err := namefilter.New(values[0])
	if err != nil {
		return err
	}
	s.queue = func(name string) bool { return ctx.Err() == nil && filter.Matches(name) }
	s.allQueues()
	return cmp.Or(ctx.Err(), filter.Err())
}

// scrapesMax limits the per-object scrapes that run at once, because a scrape of 100,000 queues
// needs about 30 MB.
const scrapesMax = 4

// objects returns a handler that serves a per-object scrape when it has its turn.
func (m *Metrics) objects(write func(w http.ResponseWriter, r *http.Request, out *bufio.Writer)) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		client, _ := netip.ParseAddrPort(r.RemoteAddr) // callers without an address count as one
		turn := m.turns.Ask(fair.SourceOfIP(client.Addr().Unmap()))
		defer turn.Release()
		if !turn.Wait(r.Context().Done()) {
			return
		}
		to := newTimedWriter(w)
		defer to.finish()
		w.Header().Set("Content-Type", "text/plain; version=0.0.4; charset=utf-8")
		out := bufio.NewWriterSize(to, 64<<10)
		write(w, r, out)
		_ = out.Flush()
	})
}

// nodeWide writes the node's metrics for a route, under the names that rename returns. It omits a
// metric if rename returns "".
func (m *Metrics) nodeWide(out *bufio.Writer, endpoint string, rename func(name string) string) {
	families, err := m.registry.Gather()
	if err != nil { // the metrics that were gathered are still valid
		m.logger.Warn("metrics of the node", "error", err)
	}
	for _, f := range families {
		if name := rename(f.GetName()); name != "" {
			f.Name = &name
			for _, label := range f.GetMetric()[0].GetLabel() {
				if label.GetName() == endpointLabel {
					label.Value = &endpoint
				}
			}
			_, _ = expfmt.MetricFamilyToText(out, f) // out keeps the first error
		}
	}
}
