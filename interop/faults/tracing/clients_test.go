//go:build interop

package tracing

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"
	"go.opentelemetry.io/otel/exporters/otlp/otlptrace/otlptracehttp"
	"go.opentelemetry.io/otel/propagation"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"

	"github.com/understudy-mq/understudy/internal/spans"
	"github.com/understudy-mq/understudy/interop/internal/harness"
	"github.com/understudy-mq/understudy/interop/internal/programs"
)

// The spans of instrumented client libraries and those of the broker form one trace.
func TestSpansOfInstrumentedClientsAndOursAreOneTrace(t *testing.T) {
	r, args := collect(t)
	node := harness.Start(t, harness.Options{Args: args}).Node(1)
	env := []string{"OTEL_EXPORTER_OTLP_ENDPOINT=" + r.URL(), "OTEL_EXPORTER_OTLP_PROTOCOL=http/protobuf", "OTEL_TRACES_EXPORTER=otlp",
		"OTEL_METRICS_EXPORTER=none", "OTEL_LOGS_EXPORTER=none", "OTEL_SERVICE_NAME=client"}
	run := func(client programs.Client, more ...string) func(*testing.T, string) {
		return func(t *testing.T, queue string) {
			cmd := client("traced", node.URL(), queue)
			if cmd.Env == nil {
				cmd.Env = os.Environ()
			}
			cmd.Env = append(append(cmd.Env, env...), more...)
			if out, err := cmd.CombinedOutput(); err != nil {
				t.Fatalf("%v: %s", err, out)
			}
		}
	}
	for name, publishAndTake := range map[string]func(t *testing.T, queue string){
		"Go": func(t *testing.T, queue string) { goClient(t, node, r.URL(), queue) },
		"pika": func(t *testing.T, queue string) {
			run(programs.Python(t, "pika-1.4.4-traced-1.45.1", "pika==1.4.4", "opentelemetry-sdk==1.45.1",
				"opentelemetry-exporter-otlp-proto-http==1.45.1",
				"opentelemetry-instrumentation-pika==0.66b1"))(t, queue)
		},
		"amqplib": func(t *testing.T, queue string) {
			run(programs.Node(t, "amqplib-2.3.1-traced-0.70.0", "amqplib@2.3.1",
				"@opentelemetry/api@1.9.1", "@opentelemetry/sdk-trace-node@2.12.1",
				"@opentelemetry/exporter-trace-otlp-proto@0.223.2", "@opentelemetry/instrumentation-amqplib@0.70.0"))(t, queue)
		},
		"Java": func(t *testing.T, queue string) {
			agent := filepath.Join(filepath.Dir(programs.Maven(t, "programs/pom.xml")), "opentelemetry-javaagent-2.34.0.jar")
			run(programs.Java(t), "JAVA_TOOL_OPTIONS=-javaagent:"+agent)(t, queue)
		},
	} {
		t.Run(name, func(t *testing.T) {
			queue := "traced-" + strings.ToLower(name)
			publishAndTake(t, queue)
			wantOneTrace(t, r, queue)
		})
	}
}

// wantOneTrace checks that one trace has the publisher's span, the broker's spans below it, and a
// further client span.
func wantOneTrace(t *testing.T, r *spans.Receiver, queue string) {
	t.Helper()
	ours := func(s *spans.Span) bool { return s.Resource["service.name"] == "understudy" }
	publish := find(t, r, "publish "+queue, ours)
	if deliver := find(t, r, "deliver "+queue, ours); deliver.Parent != publish.ID {
		t.Errorf("the parent of %+v is not %s", deliver, publish.ID)
	}
	find(t, r, "ack "+queue, ours)
	err := harness.Await(harness.Timeout, func(context.Context) error {
		clients, parent := 0, false
		for _, s := range r.Spans() {
			if s.Trace == publish.Trace && !ours(&s) {
				clients++
				parent = parent || s.ID == publish.Parent
			}
		}
		if clients < 2 || !parent {
			return fmt.Errorf("%d spans of the client in the trace of\n%s", clients, spans.Tree(r.Spans()))
		}
		return nil
	})
	if err != nil {
		t.Error(err)
	}
}

// table carries a trace context in a message's headers.
type table amqp.Table

func (x table) Get(key string) string {
	s, _ := x[key].(string)
	return s
}
func (x table) Set(key, value string) { x[key] = value }
func (x table) Keys() []string        { return nil }

// goClient instruments amqp091-go manually, as OpenTelemetry's documentation advises for libraries
// without instrumentation.
func goClient(t *testing.T, n *harness.Node, endpoint, queue string) {
	ctx, headers := t.Context(), table{}
	exporter, err := otlptracehttp.New(ctx, otlptracehttp.WithEndpointURL(endpoint+"/v1/traces"))
	if err != nil {
		t.Fatal(err)
	}
	provider := sdktrace.NewTracerProvider(sdktrace.WithBatcher(exporter))
	tracer := provider.Tracer("test")
	x := dial(t, n, nil)
	x.declare(queue, nil)
	sending, send := tracer.Start(ctx, "send "+queue)
	propagation.TraceContext{}.Inject(sending, headers)
	confirm, err := x.ch.PublishWithDeferredConfirm("", queue, true, false, amqp.Publishing{Headers: amqp.Table(headers)})
	if err != nil || !confirm.Wait() {
		t.Fatalf("not confirmed: %v", err)
	}
	send.End()
	d := next(t, x.consume(queue))
	_, process := tracer.Start(propagation.TraceContext{}.Extract(ctx, table(d.Headers)), "process "+queue)
	if err := d.Ack(false); err != nil {
		t.Fatal(err)
	}
	process.End()
	if err := provider.Shutdown(ctx); err != nil {
		t.Fatal(err)
	}
}
