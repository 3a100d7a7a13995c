package telemetry

import (
	"bufio"
	"bytes"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/url"
	"slices"
	"strings"
	"testing"

	"github.com/prometheus/common/expfmt"
	"github.com/prometheus/common/model"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/testing/surface"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/message"
)

// oneOfEach has one object of every kind, so that every metric shows its labels.
type oneOfEach struct{}

func (oneOfEach) Vhosts() []string { return []string{"/"} }
func (oneOfEach) Queues(string) []*core.QueueInfo {
	var queues []*core.QueueInfo
	for _, kind := range []string{"classic", "quorum", "stream"} {
		queues = append(queues, &core.QueueInfo{
			Name:      kind,
			Arguments: message.AppendTable(nil, message.Table{{Key: "x-queue-type", Value: kind}}),
			Stream:    &core.StreamInfo{},
			Counters:  core.QueueCounters{Published: 1, Got: 1},
		})
	}
	return queues
}
func (oneOfEach) Exchanges(string) []core.ExchangeInfo {
	return []core.ExchangeInfo{{Type: "x-delayed-message", Counters: core.ExchangeCounters{In: 1}}}
}
func (oneOfEach) Bindings(string) []core.BindingInfo { return make([]core.BindingInfo, 1) }
func (oneOfEach) Channels(string) []core.ChannelInfo { return make([]core.ChannelInfo, 1) }
func (oneOfEach) Connections() []Connection          { return make([]Connection, 1) }

func oneVhost() Vhosts {
	return Vhosts{
		Led:     []*VhostUse{{Opened: map[string]uint64{"": 0}, Limits: map[string]int64{"": 0}, Positions: []core.PositionInfo{{}}}},
		Waiting: map[string]bool{"/": false},
		Status:  api.Status{Problems: []api.Problem{{Vhost: "/"}}},
	}
}

func TestSurfaceOfMetrics(t *testing.T) {
	lines := metricLines(t, "", func(out *bufio.Writer) {
		w := httptest.NewRecorder()
		allMetrics(t).Handler(false).ServeHTTP(w, httptest.NewRequest("GET", "/metrics", nil))
		_, _ = w.Body.WriteTo(out) // out keeps the first error
		writeVhosts(out, oneVhost())
	})
	objects := &selection{Objects: oneOfEach{}, vhosts: []string{"/"}, queue: func(string) bool { return true }}
	for _, f := range slices.Concat(objectFamilies, clusterFamilies, []family{consumerCount, queueInfo}) {
		lines = append(lines, metricLines(t, f.name+": ", func(out *bufio.Writer) { f.write(out, "", objects) })...)
	}
	surface.Check(t, "metrics.txt", lines)
}

// openLabels hold names that users choose, numbers or versions. Every other label has a fixed set of
// values.
var openLabels = []string{
	"channel", "fragment", "group", "product_version", "queue", "queue_vhost", "rabbitmq_node", "rabbitmq_version", "type", "vhost",
}

// Dashboards and alerts select series by these values. The sources of allMetrics leave empty the
// values that other packages supply; TestSurfaceOfSuppliedLabelValues in tidy records those.
func TestSurfaceOfLabelValues(t *testing.T) {
	m := allMetrics(t)
	query := url.Values{"family": slices.Collect(maps.Keys(nodeFamilies))}
	for _, f := range slices.Concat(objectFamilies, clusterFamilies) {
		query.Add("family", f.name)
	}
	var lines []string
	for _, route := range []http.Handler{
		m.Handler(false), m.PerObject(oneOfEach{}), m.Detailed(oneOfEach{}), m.MemoryBreakdown(), m.Vhosts(oneVhost),
	} {
		w := httptest.NewRecorder()
		route.ServeHTTP(w, httptest.NewRequest("GET", "/metrics?"+query.Encode(), nil))
		for _, x := range parseSeries(t, w.Body) {
			for label, value := range x.labels {
				if value != "" && !slices.Contains(openLabels, label) {
					lines = append(lines, x.name+" "+label+"="+value)
				}
			}
		}
	}
	surface.Check(t, "labels.txt", lines)
}

// metricLines returns a line with the type of each metric that write exposes, and one for each
// label.
func metricLines(t *testing.T, prefix string, write func(*bufio.Writer)) (lines []string) {
	t.Helper()
	var text bytes.Buffer
	out := bufio.NewWriter(&text)
	write(out)
	if err := out.Flush(); err != nil {
		t.Fatal(err)
	}
	for _, x := range parseSeries(t, &text) {
		lines = append(lines, prefix+x.name+" "+x.kind)
		for label := range x.labels {
			lines = append(lines, prefix+x.name+" label "+label)
		}
	}
	return lines
}

type series struct {
	name, kind string
	labels     map[string]string
}

// parseSeries parses a scrape. It omits the metrics of the Go runtime and of the process, which the
// Prometheus library names.
func parseSeries(t *testing.T, scraped io.Reader) (all []series) {
	t.Helper()
	parser := expfmt.NewTextParser(model.UTF8Validation)
	families, err := parser.TextToMetricFamilies(scraped)
	if err != nil {
		t.Fatal(err)
	}
	for name, f := range families {
		if strings.HasPrefix(name, "go_") || strings.HasPrefix(name, "process_") {
			continue
		}
		for _, m := range f.GetMetric() {
			labels := map[string]string{}
			for _, label := range m.GetLabel() {
				labels[label.GetName()] = label.GetValue()
			}
			all = append(all, series{name, strings.ToLower(f.GetType().String()), labels})
		}
	}
	return all
}
