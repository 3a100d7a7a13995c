package telemetry

import (
	"bufio"
	"maps"
	"net/http"
	"slices"
	"strconv"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/core"
)

// Vhosts is what one node reports about the vhosts.
type Vhosts struct {
	Led     []*VhostUse     // in the groups that the node leads
	Waiting map[string]bool // for every vhost, whether this node makes its publishers wait
	Status  api.Status      // for the problems
}

// VhostUse is the use of a vhost, or of one of its fragments.
type VhostUse struct {
	core.VhostInfo
	Connections int // as max-connections counts them
	Published   uint64
	Opened      map[string]uint64 // connections, by node
	DeadLetters core.Buried
	Limits      map[string]int64 // only in the first fragment
	Positions   []core.PositionInfo
}

// sample is one series. Its labels are alternating names and values.
type sample struct {
	labels []string
	value  uint64
}

// vhostMetric is a metric of /metrics/vhosts. A name that ends in _total is a counter's.
type vhostMetric struct {
	name, help string
	samples    func(*Vhosts) []sample
}

// split returns a metric with the samples that of returns for each vhost. Fragments get a label, because different nodes
// may lead them. A rule could not otherwise tell them from the two reports of a vhost whose leader has changed.
func split(name, help string, of func(*VhostUse) []sample) vhostMetric {
	return vhostMetric{name, help, func(all *Vhosts) (list []sample) {
		for _, v := range all.Led {
			for _, s := range of(v) {
				list = append(list, sample{append([]string{"vhost", v.Name, "fragment", strconv.Itoa(v.Fragment)}, s.labels...), s.value})
			}
		}
		return list
	}}
}

func single(name, help string, value func(*VhostUse) uint64) vhostMetric {
	return split(name, help, func(v *VhostUse) []sample { return []sample{{value: value(v)}} })
}

func ofPosition(name, help string, value func(*core.PositionInfo) uint64) vhostMetric {
	return split(name, help, func(v *VhostUse) (list []sample) {
		for _, p := range v.Positions {
			list = append(list, sample{[]string{"stream", p.Stream, "position", p.Name}, value(&p)})
		}
		return list
	})
}

// byLabel returns a sample for each key, in order.
func byLabel[N int64 | uint64](label string, values map[string]N) (list []sample) {
	for _, key := range slices.Sorted(maps.Keys(values)) {
		list = append(list, sample{[]string{label, key}, uint64(values[key])})
	}
	return list
}

var vhostMetrics = []vhostMetric{
	{"understudy_vhosts", "Vhosts of the cluster; 0 on a node that serves no clients.",
		func(all *Vhosts) []sample { return []sample{{value: uint64(len(all.Waiting))}} }},
	split("understudy_vhost_limit", "Each limit that is set, by its name.",
		func(v *VhostUse) []sample { return byLabel("limit", v.Limits) }),
	single("understudy_vhost_stored_bytes", "Size of the messages in any state, for max-bytes.",
		func(v *VhostUse) uint64 { return v.StoredBytes }),
	single("understudy_vhost_published_total", "Messages that clients have published, for max-publish-rate.",
		func(v *VhostUse) uint64 { return v.Published }),
	split("understudy_vhost_connections_opened_total",
		"Connections opened at each node, for max-connection-rate. Resumes and the API's sessions count too.",
		func(v *VhostUse) []sample { return byLabel("node", v.Opened) }),
	single("understudy_vhost_connections", "Connections, for max-connections.",
		func(v *VhostUse) uint64 { return uint64(v.Connections) }),
	single("understudy_vhost_queues", "Queues, for max-queues.", func(v *VhostUse) uint64 { return uint64(v.Queues) }),
	single("understudy_vhost_messages_ready", "Messages that wait for a consumer, without those of streams.",
		func(v *VhostUse) uint64 { return v.Ready }),
	single("understudy_retained_messages", "Retained MQTT messages.", func(v *VhostUse) uint64 { return uint64(v.Retained) }),
	single("understudy_retained_bytes", "Size of the retained MQTT messages, with their topics and properties.",
		func(v *VhostUse) uint64 { return uint64(v.RetainedBytes) }),
	split("understudy_vhost_dead_letters_total", "Messages sent to a dead-letter exchange, by reason.", deadLettersByReason),
	ofPosition("understudy_position_lag", "Messages of a stream that the readers of a position have yet to acknowledge.",
		func(p *core.PositionInfo) uint64 { return p.Lag }),
	ofPosition("understudy_position_readers", "Readers of a position, also those that wait for their turn.",
		func(p *core.PositionInfo) uint64 { return uint64(p.Readers) }),
	{"understudy_vhost_publishers_waiting", "1 if this node makes the publishers wait, as at a limit or in an alarm.", waitingPublishers},
	{"understudy_vhost_problem", "Current problems that concern only this vhost. Absent if there is none.", problemsByVhost},
}

func deadLettersByReason(v *VhostUse) []sample {
	d := &v.DeadLetters
	return byLabel("reason", map[string]uint64{
		"rejected": d.Rejected, "expired": d.Expired, "maxlen": d.MaxLength, "delivery_limit": d.DeliveryLimit,
	})
}

func waitingPublishers(all *Vhosts) (list []sample) {
	for _, vhost := range slices.Sorted(maps.Keys(all.Waiting)) {
		list = append(list, sample{[]string{"vhost", vhost}, uint64(truth(all.Waiting[vhost]))})
	}
	return list
}

func problemsByVhost(all *Vhosts) (list []sample) {
	counts := map[[3]string]uint64{}
	for _, p := range vhostProblems(&all.Status) {
		counts[[3]string{p.Vhost, p.ID, p.Severity}]++
	}
	for x, n := range counts {
		list = append(list, sample{[]string{"vhost", x[0], "problem", x[1], "severity", x[2]}, n})
	}
	return list
}

// Vhosts serves /metrics/vhosts.
func (m *Metrics) Vhosts(read func() Vhosts) http.Handler {
	return m.objects(func(_ http.ResponseWriter, _ *http.Request, out *bufio.Writer) { writeVhosts(out, read()) })
}

func writeVhosts(out *bufio.Writer, all Vhosts) {
	for _, m := range vhostMetrics {
		head(out, m.name, m.help)
		for _, s := range m.samples(&all) {
			labels := " "
			if len(s.labels) > 0 {
				labels = labelled(s.labels)
			}
			_, _ = out.WriteString(m.name + labels + strconv.FormatUint(s.value, 10) + "\n") // out keeps the first error
		}
	}
}
