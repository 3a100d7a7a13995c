package events

import (
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/message"
)

// idleHub returns a Hub that queues messages as if its exchanges had bindings, but never publishes
// them, because it is not started.
func idleHub() *Hub {
	h := New(Options{EventVhost: "/"})
	h.Connect(withoutAlarm{})
	h.SetBindings(1, true, true)
	return h
}

func nestedTable(depth int) message.Table {
	var value any = "amqp://user:secret@host"
	for range depth {
		value = []any{value, value, message.Table{{Key: "k", Value: value}}}
	}
	return message.Table{{Key: "a", Value: value}}
}

func TestTheCallerFormatsNoReport(t *testing.T) {
	allocations := func(depth int) map[string]float64 {
		h, arguments := idleHub(), nestedTable(depth)
		log, err := h.Logging(slog.New(slog.DiscardHandler), "info", "text")
		if err != nil {
			t.Fatal(err)
		}
		headers := message.AppendTable(nil, arguments)
		properties := message.AppendProperties(nil, &message.Properties{Set: message.PropHeaders, Headers: headers})
		record := message.AppendRecord(nil, &message.Record{Form: message.FormAMQP091, Properties: properties})
		text := strings.Repeat("amqp://user:secret@host\n", depth*depth*depth)
		return map[string]float64{
			"event":    testing.AllocsPerRun(50, func() { h.Applied(core.Event{Key: "k", Headers: table("arguments", arguments)}) }),
			"log line": testing.AllocsPerRun(50, func() { log.Info("line", "text", text) }),
			"tap":      testing.AllocsPerRun(50, func() { h.Tapped(1, core.Tap{Content: core.Content{Record: record}}) }),
		}
	}
	small := allocations(0)
	for kind, count := range allocations(6) {
		if count > small[kind]+1 {
			t.Errorf("a large %s takes %v allocations, a small one %v", kind, count, small[kind])
		}
	}
}

func TestALogLineShowsItsValuesAsTheyWereLogged(t *testing.T) {
	for format, want := range map[string]string{"text": `nodes="[1 2]" g.error=failed`, "json": `"nodes":[1,2],"g":{"error":"failed"}`} {
		h, nodes := idleHub(), []int{1, 2}
		log, err := h.Logging(slog.New(slog.DiscardHandler), "info", format)
		if err != nil {
			t.Fatal(err)
		}
		log.Warn("line", "nodes", nodes, slog.Group("g", "error", errors.New("failed")))
		nodes[0] = 3
		m, err := h.unsent[0].pending[0].build()
		if err != nil || string(m.RoutingKey) != "warning" || !strings.Contains(string(m.Body), want) {
			t.Errorf("got %s %s (%v), want %s", m.RoutingKey, m.Body, err, want)
		}
	}
}

func TestPendingEventsCountWithTheirArguments(t *testing.T) {
	h, arguments := idleHub(), table("a", strings.Repeat("x", 1<<20))
	for range 100 {
		h.Applied(core.Event{Key: "k", Headers: table("arguments", arguments)})
	}
	if _, dropped := h.Counts(core.ExchangeEvent); dropped != 100-63 {
		t.Errorf("%d of 100 events of 1 MiB are dropped", dropped)
	}
}

type withoutAlarm struct{ Cluster }

func (withoutAlarm) Alarm() bool { return false }

func TestPendingReportsAreBounded(t *testing.T) {
	hub := New(Options{})
	hub.Connect(withoutAlarm{}) // without Run, nothing is published
	for i := range 100 {
		hub.Tapped(1, core.Tap{Vhost: fmt.Sprint(i % 3), Content: core.Content{Size: 1 << 20}})
	}
	if _, dropped := hub.Counts(core.ExchangeTrace); dropped != 100-63 {
		t.Errorf("%d of 100 reports of 1 MiB are dropped", dropped)
	}
}
