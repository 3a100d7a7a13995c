//go:build interop

package tracing

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/internal/loopback"
	"github.com/understudy-mq/understudy/interop/internal/harness"
)

// jaegerSettings make Jaeger keep traces in memory, and listen only on three given addresses.
const jaegerSettings = `yaml:
service:
  extensions: [jaeger_storage, jaeger_query]
  pipelines: {traces: {receivers: [otlp], exporters: [jaeger_storage_exporter]}}
  telemetry: {metrics: {level: none}, logs: {level: warn}}
receivers: {otlp: {protocols: {http: {endpoint: %q}}}}
exporters: {jaeger_storage_exporter: {trace_storage: all}}
extensions:
  jaeger_storage: {backends: {all: {memory: {max_traces: 1000}}}}
  jaeger_query: {storage: {traces: all}, http: {endpoint: %q}, grpc: {endpoint: %q}}
`

func TestJaegerShowsTheWayOfAMessageThatComesTwice(t *testing.T) {
	at := loopback.Addresses(t, 3)
	startModule(t, "jaeger", "github.com/jaegertracing/jaeger/cmd/jaeger", at, "--config", fmt.Sprintf(jaegerSettings, at[0], at[1], at[2]))
	x := dial(t, harness.Start(t, harness.Options{Args: []string{"--otlp-endpoint", "http://" + at[0]}}).Node(1), nil)
	x.declare("q", nil)
	x.publish("q", "m", "")
	list := x.consume("q")
	if err := errors.Join(next(t, list).Reject(true), next(t, list).Ack(false)); err != nil {
		t.Fatal(err)
	}
	want := []string{
		"ack q CHILD_OF deliver q", "deliver q CHILD_OF publish q", "deliver q CHILD_OF publish q FOLLOWS_FROM deliver q",
		"publish q CHILD_OF the publisher", "requeue q CHILD_OF deliver q",
	}
	harness.Eventually(t, func(context.Context) error {
		if got, err := askJaeger(at[1]); err != nil || !slices.Equal(got, want) {
			return fmt.Errorf("it has %q (%v), want %q", got, err, want)
		}
		return nil
	})
}

// askJaeger returns a sorted line for each span of the tests' trace, with the spans that it refers
// to.
func askJaeger(address string) (lines []string, err error) {
	ids := strings.Split(parent, "-")
	answer, err := http.Get("http://" + address + "/api/traces/" + ids[1])
	if err != nil {
		return nil, err
	}
	defer answer.Body.Close()
	var traces struct {
		Data [1]struct {
			Spans []struct {
				SpanID, OperationName string
				References            []struct{ RefType, SpanID string }
			}
		}
	}
	err = json.NewDecoder(answer.Body).Decode(&traces)
	names := map[string]string{ids[2]: "the publisher"}
	for _, s := range traces.Data[0].Spans {
		names[s.SpanID] = s.OperationName
	}
	for _, s := range traces.Data[0].Spans {
		line := s.OperationName
		for _, r := range s.References {
			line += " " + r.RefType + " " + names[r.SpanID]
		}
		lines = append(lines, line)
	}
	slices.Sort(lines)
	return lines, err
}
