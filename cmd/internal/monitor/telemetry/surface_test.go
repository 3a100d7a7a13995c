package telemetry

import (
	"bufio"
	"bytes"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/prometheus/common/expfmt"
	"github.com/prometheus/common/model"

	"github.com/understudy-mq/understudy/cmd/internal/testing/surface"
	"github.com/understudy-mq/understudy/core"
)

// oneOfEach has one object of every kind, so that every metric shows its labels.
type oneOfEach struct{}

func (oneOfEach) Vhosts() []string { return []string{"/"} }
func (oneOfEach) Queues(string) []*core.QueueInfo {
	return []*core.QueueInfo{{Stream: &core.StreamInfo{}, Counters: core.QueueCounters{Published: 1, Got: 1}}}
}
func (oneOfEach) Exchanges(string) []core.ExchangeInfo {
	return []core.ExchangeInfo{{Type: "x-delayed-message", Counters: core.ExchangeCounters{In: 1}}}
}
func (oneOfEach) Bindings(string) []core.BindingInfo { return make([]core.BindingInfo, 1) }
func (oneOfEach) Channels(string) []core.ChannelInfo { return make([]core.ChannelInfo, 1) }
func (oneOfEach) Connections() []Connection          { return make([]Connection, 1) }

func TestSurfaceOfMetrics(t *testing.T) {
	lines := metricLines(t, "", func(out *bufio.Writer) {
		w := httptest.NewRecorder()
		allMetrics(t).Handler(false).ServeHTTP(w, httptest.NewRequest("GET", "/metrics", nil))
		_, _ = w.Body.WriteTo(out) // out keeps the first error
	})
	objects := &selection{Objects: oneOfEach{}, vhosts: []string{"/"}, queue: func(string) bool { return true }}
	for _, f := range slices.Concat(objectFamilies, clusterFamilies, []family{consumerCount, queueInfo}) {
		lines = append(lines, metricLines(t, f.name+": ", func(out *bufio.Writer) { f.write(out, "", objects) })...)
	}
	surface.Check(t, "metrics.txt", lines)
}

// metricLines returns a line with the type of each metric that write exposes, and one for each
// label. The Prometheus library names the metrics of the Go runtime and of the process.
func metricLines(t *testing.T, prefix string, write func(*bufio.Writer)) (lines []string) {
	t.Helper()
	var text bytes.Buffer
	out := bufio.NewWriter(&text)
	write(out)
	if err := out.Flush(); err != nil {
		t.Fatal(err)
	}
	parser := expfmt.NewTextParser(model.UTF8Validation)
	families, err := parser.TextToMetricFamilies(&text)
	if err != nil {
		t.Fatal(err)
	}
	for name, f := range families {
		if strings.HasPrefix(name, "go_") || strings.HasPrefix(name, "process_") {
			continue
		}
		lines = append(lines, prefix+name+" "+strings.ToLower(f.GetType().String()))
		for _, m := range f.GetMetric() {
			for _, label := range m.GetLabel() {
				lines = append(lines, prefix+name+" label "+label.GetName())
			}
		}
	}
	return lines
}
