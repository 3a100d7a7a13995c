package tracing

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/url"
	"os"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/exporters/otlp/otlptrace"
	"go.opentelemetry.io/otel/exporters/otlp/otlptrace/otlptracegrpc"
	"go.opentelemetry.io/otel/exporters/otlp/otlptrace/otlptracehttp"
	"go.opentelemetry.io/otel/sdk/resource"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	commonpb "go.opentelemetry.io/proto/otlp/common/v1"
	resourcepb "go.opentelemetry.io/proto/otlp/resource/v1"
	tracepb "go.opentelemetry.io/proto/otlp/trace/v1"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/understudy-mq/understudy/internal/panics"
	"github.com/understudy-mq/understudy/internal/transient"
)

// destination is where spans go.
type destination struct {
	url  *url.URL // nil if the client takes the URL from OpenTelemetry's environment variables
	grpc bool
	name string // for log messages
}

// CheckEndpoint validates the URL of a collector.
func CheckEndpoint(text string) error {
	u, err := url.Parse(text)
	invalid := err != nil || u.Host == "" || (u.Scheme != "http" && u.Scheme != "https")
	if (invalid && strings.Contains(text, "@")) || (err == nil && u.User != nil) {
		return errors.New("has a password in its URL, which --print-config would show: set OTEL_EXPORTER_OTLP_HEADERS instead")
	}
	if invalid {
		return fmt.Errorf("%q is not an http:// or https:// URL of a collector, such as http://127.0.0.1:4318", text)
	}
	return nil
}

// destinationOf returns the configured collector, or nil if spans are not exported.
func destinationOf(setting string, log *slog.Logger) (*destination, error) {
	if strings.EqualFold(os.Getenv("OTEL_SDK_DISABLED"), "true") || keyword("OTEL_TRACES_EXPORTER") == "none" {
		return nil, nil
	}
	theirs := cmp.Or(os.Getenv("OTEL_EXPORTER_OTLP_TRACES_ENDPOINT"), os.Getenv("OTEL_EXPORTER_OTLP_ENDPOINT"))
	text := cmp.Or(setting, theirs)
	if text == "" {
		return nil, nil
	}
	if err := CheckEndpoint(text); err != nil {
		return nil, fmt.Errorf("the collector's URL: %w", err)
	}
	u, _ := url.Parse(text)
	d := &destination{name: u.Host}
	switch protocol := cmp.Or(keyword("OTEL_EXPORTER_OTLP_TRACES_PROTOCOL"), keyword("OTEL_EXPORTER_OTLP_PROTOCOL")); protocol {
	case "grpc":
		d.grpc = true
	case "http/protobuf", "http/json":
	default:
		if d.grpc = u.Port() == "4317"; protocol != "" {
			log.Warn("OTEL_EXPORTER_OTLP_PROTOCOL is not supported: the protocol is chosen by the collector's port", "value", protocol)
		}
	}
	if setting != "" {
		if !d.grpc && !strings.HasSuffix(u.Path, "/v1/traces") {
			u = u.JoinPath("v1/traces")
		}
		d.url = u
	}
	return d, nil
}

// The first and the longest delay between attempts to send a batch.
const (
	retryFirst = 250 * time.Millisecond
	retryMax   = 4 * time.Second
)

// client returns a client that repeats a request where OTLP allows that, until its context ends.
func (d *destination) client() otlptrace.Client {
	retry := otlptracehttp.RetryConfig{Enabled: true, InitialInterval: retryFirst, MaxInterval: retryMax}
	if d.grpc {
		options := []otlptracegrpc.Option{
			otlptracegrpc.WithRetry(otlptracegrpc.RetryConfig(retry)), otlptracegrpc.WithReconnectionPeriod(retryMax),
		}
		if d.url != nil {
			options = append(options, otlptracegrpc.WithEndpointURL(d.url.String()))
		}
		return otlptracegrpc.NewClient(options...)
	}
	options := []otlptracehttp.Option{otlptracehttp.WithRetry(retry)}
	if d.url != nil {
		options = append(options, otlptracehttp.WithEndpointURL(d.url.String()))
	}
	return otlptracehttp.NewClient(options...)
}

// exporter encodes and sends the batches of the SDK's processor, counts their spans, and logs when
// failures begin and end. Only the processor's goroutine calls it.
type exporter struct {
	client otlptrace.Client
	about  *tracepb.ResourceSpans // describes this node; the template for each request
	step   func(string, time.Duration, [16]byte)
	stop   context.Context // done when the shutdown's deadline has passed
	to     string
	log    *slog.Logger

	waiting      atomic.Int64 // spans that the processor holds
	sent, failed atomic.Uint64
	failing      bool
	json         bool // the client may encode requests as JSON
	spans        wire // the buffer of the current batch
}

func newExporter(ctx context.Context, to *destination, o *Options) (*exporter, error) {
	about, err := resource.New(ctx, resource.WithAttributes(attribute.String("service.name", service),
		attribute.String("service.version", o.Version), attribute.String("service.instance.id", o.Name)), resource.WithFromEnv())
	if err != nil {
		o.Logger.Warn("part of OTEL_RESOURCE_ATTRIBUTES is ignored", "error", err)
	}
	e := &exporter{client: to.client(), step: o.Step, stop: ctx, to: to.name, log: o.Logger}
	e.json = strings.Contains(keyword("OTEL_EXPORTER_OTLP_TRACES_PROTOCOL")+keyword("OTEL_EXPORTER_OTLP_PROTOCOL"), "json")
	if err := e.client.Start(ctx); err != nil {
		return nil, fmt.Errorf("spans cannot be sent: %w", err)
	}
	e.about = &tracepb.ResourceSpans{Resource: &resourcepb.Resource{}, ScopeSpans: []*tracepb.ScopeSpans{{
		Scope: &commonpb.InstrumentationScope{Name: "github.com/understudy-mq/understudy", Version: o.Version}, SchemaUrl: schema,
	}}}
	for _, a := range about.Attributes() {
		value := &commonpb.AnyValue{Value: &commonpb.AnyValue_StringValue{StringValue: a.Value.String()}}
		e.about.Resource.Attributes = append(e.about.Resource.Attributes, &commonpb.KeyValue{Key: string(a.Key), Value: value})
	}
	return e, nil
}

// Upper bounds for OpenTelemetry's variables: delays in milliseconds (an hour), and the number of
// spans in memory.
const (
	delayMax = 3_600_000
	spansMax = 1 << 16
)

// batching returns the value of the variable OTEL_BSP_<name>, capped at limit, or usual if it is
// unset or invalid. The SDK reads the same variables, but panics at a negative or huge size.
func batching(name string, usual, limit int) int {
	if n, err := strconv.Atoi(os.Getenv("OTEL_BSP_" + name)); err == nil && n > 0 {
		return min(n, limit)
	}
	return usual
}

// ExportSpans implements sdktrace.SpanExporter. It logs errors itself. A panic loses only this batch.
func (e *exporter) ExportSpans(ctx context.Context, batch []sdktrace.ReadOnlySpan) error {
	defer panics.Recover(e.log, panics.Exporter, nil)
	e.waiting.Add(-int64(len(batch)))
	e.spans = e.spans[:0]
	var n uint64
	for _, x := range batch {
		if e.span(&e.spans, x.(*finished)) {
			n++
		}
	}
	if n == 0 {
		return nil
	}
	deadline, _ := ctx.Deadline() // the processor's context does not end at a shutdown
	ctx, cancel := context.WithDeadline(e.stop, deadline)
	defer cancel()
	err := e.load(e.spans)
	if err == nil {
		err = e.client.UploadTraces(ctx, []*tracepb.ResourceSpans{e.about})
	}
	e.note(err, n)
	return nil
}

// Shutdown implements sdktrace.SpanExporter.
func (e *exporter) Shutdown(ctx context.Context) error { return e.client.Stop(ctx) }

// load puts encoded spans into the export request. For protocol buffers it attaches the bytes as
// unknown fields, which the client sends unchanged. For JSON it has to decode them.
func (e *exporter) load(spans wire) error {
	scope := e.about.ScopeSpans[0]
	if !e.json {
		scope.ProtoReflect().SetUnknown(protoreflect.RawFields(spans))
		return nil
	}
	scope.Spans = nil
	return proto.UnmarshalOptions{Merge: true}.Unmarshal(spans, scope)
}

// note records the result of sending n spans.
func (e *exporter) note(err error, n uint64) {
	if err != nil {
		e.failed.Add(n)
	} else {
		e.sent.Add(n)
	}
	switch {
	case err != nil && !e.failing:
		e.log.Warn("spans cannot be sent", "to", e.to, "error", withoutHeaders(plain(err)))
	case err == nil && e.failing:
		e.log.Info("sending spans has resumed", "to", e.to)
	}
	e.failing = err != nil
}

// secretBytesMin is the length from which a configured header's value is removed from error texts.
// Removing shorter values, such as a tenant's number, would garble the error.
const secretBytesMin = 6

// withoutHeaders returns the text of err without the values of the configured headers: a collector
// may quote the credentials that it refuses.
func withoutHeaders(err error) string {
	text := err.Error()
	for header := range strings.SplitSeq(os.Getenv("OTEL_EXPORTER_OTLP_HEADERS")+","+os.Getenv("OTEL_EXPORTER_OTLP_TRACES_HEADERS"), ",") {
		_, value, _ := strings.Cut(header, "=")
		decoded, _ := url.PathUnescape(value) // the client sends no header that it cannot decode
		for word := range strings.FieldsSeq(decoded) {
			if len(word) >= secretBytesMin {
				text = strings.ReplaceAll(text, word, "***")
			}
		}
	}
	return text
}

// plain removes the URL, which may contain secrets, from an error, and adds a hint if the collector
// seems to speak gRPC. A gRPC server sends its preface and closes, which net/http reports as one of
// several errors, depending on timing.
func plain(err error) error {
	const remedy = "if the port serves gRPC, set OTEL_EXPORTER_OTLP_PROTOCOL=grpc"
	switch text := err.Error(); {
	case strings.Contains(text, "malformed HTTP response"), strings.Contains(text, "readLoopPeekFailLocked"):
		return errors.New("the collector's response is not HTTP: " + remedy)
	case transient.Closed(err):
		return errors.New("the collector closed the connection without a response: " + remedy)
	}
	if op := (*net.OpError)(nil); errors.As(err, &op) {
		return op
	}
	return err
}
