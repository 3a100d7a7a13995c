package telemetry

import (
	"log/slog"
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/access/identity"
	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/testing/manual"
	"github.com/understudy-mq/understudy/core"
)

var metricInText = regexp.MustCompile(`\bunderstudy_[a-z_]+[a-z]\b`)

var emptySources = Sources{
	Messages: func() (x Messages) { return }, Sessions: func() (x Sessions) { return },
	Totals: func() (x Totals) { return },
	Groups: func() []Group { return []Group{{}} }, Log: func() (x Log) { return }, Alarms: func() (x Alarms) { return },
	ClusterID: func() string { return "" }, Ready: func() bool { return true },
	ClusterName: func() string { return "" }, Logins: func() []api.LoginAttempts { return []api.LoginAttempts{{}} },
	EachQueue: only(queue{}), EachChannel: only(core.ChannelInfo{}), Connections: func() (x Connection) { return },
}

// allMetrics returns Metrics in which every metric has a sample.
func allMetrics(t *testing.T) *Metrics {
	t.Helper()
	m := NewMetrics(slog.New(slog.DiscardHandler))
	if err := m.WatchDrills(func() float64 { return 0 }); err != nil {
		t.Fatal(err)
	}
	if err := m.WatchDamage(nil, func() uint64 { return 0 }, func() uint64 { return 0 }); err != nil {
		t.Fatal(err)
	}
	if err := m.WatchEncryption(func() (x api.NodeEncryption) { return }); err != nil {
		t.Fatal(err)
	}
	if err := m.WatchPlacement(func() Placement { return Placement{ApplyTime: map[uint64]time.Duration{0: 0}} }); err != nil {
		t.Fatal(err)
	}
	if err := m.WatchBackup(func() *float64 { return nil }, func() float64 { return 0 }); err != nil {
		t.Fatal(err)
	}
	if err := m.WatchLink(func() Link {
		return Link{Groups: []LinkGroup{{}}, Readers: []LinkReader{{}}, Holds: []LinkHold{{}}, Confirms: []LinkConfirms{{}}}
	}); err != nil {
		t.Fatal(err)
	}
	if err := m.WatchHealth(func() string { return "" }, func() api.Status {
		return api.Status{
			Nodes:       []api.NodeStatus{{History: &api.HistoryReach{}}},
			Replication: []api.Replication{{LagSeconds: new(0.0)}},
			Problems:    []api.Problem{{}, {}, {Vhost: "/"}},
		}
	}); err != nil {
		t.Fatal(err)
	}
	if err := m.WatchFailover(func() *Failover { return &Failover{WitnessAge: new(0.0)} }); err != nil {
		t.Fatal(err)
	}
	if err := m.WatchLogins(func() identity.Status {
		return identity.Status{Logins: map[string]identity.Count{"": {}}, Probes: map[string]string{"": ""}}
	}); err != nil {
		t.Fatal(err)
	}
	m.WatchReports(func(string) (_, _ uint64) { return })
	m.WatchSpans(func() (x Spans) { return })
	m.Step("", 0, [16]byte{})
	sources := emptySources
	sources.Messages = func() Messages { return Messages{Plugins: []string{"rabbitmq_mqtt", "rabbitmq_stomp"}} }
	scrape(t, m, sources)
	return m
}

func TestTheManualHasEveryMetric(t *testing.T) {
	families, err := allMetrics(t).aggregated().Gather()
	if err != nil {
		t.Fatal(err)
	}
	known := map[string]bool{}
	var rows [][]string
	var borrowed strings.Builder
	for _, f := range families {
		name := f.GetName()
		known[name] = true
		if strings.HasPrefix(name, "understudy_") {
			rows = append(rows, []string{"`" + name + "`", strings.ToLower(f.GetType().String()), f.GetHelp()})
		} else if !strings.HasPrefix(name, "go_") && !strings.HasPrefix(name, "process_") {
			borrowed.WriteString("`" + name + "`\n")
		}
	}
	manual.Check(t, manual.Reference, "metrics of RabbitMQ", borrowed.String())
	manual.Check(t, manual.Reference, "metrics", manual.Table([]string{"metric", "type", "what"}, rows))
	rows = nil
	for _, m := range vhostMetrics {
		known[m.name] = true
		rows = append(rows, []string{"`" + m.name + "`", m.help})
	}
	manual.Check(t, manual.Reference, "vhost metrics", manual.Table([]string{"metric", "what"}, rows))
	rows = nil
	metrics := maps.Clone(nodeFamilies)
	for _, f := range slices.Concat(objectFamilies, clusterFamilies, []family{consumerCount}) {
		metrics[f.name] = slices.Concat(metrics[f.name], f.metrics)
	}
	for _, name := range slices.Sorted(maps.Keys(metrics)) {
		rows = append(rows, []string{"`" + name + "`", "`" + strings.Join(metrics[name], "`, `") + "`"})
	}
	manual.Check(t, manual.Reference, "families", manual.Table([]string{"family", "metrics"}, rows))
	for page, text := range manual.Pages(t) {
		for _, name := range metricInText.FindAllString(text, -1) {
			if !known[name] && !strings.HasPrefix(name, "understudy_sidecar_") { // those are in package daemon
				t.Errorf("%s tells of %s, which is no metric", page, name)
			}
		}
	}
}
