package tracing

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"google.golang.org/grpc"

	"github.com/understudy-mq/understudy/amqp/endpoint"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/internal/spans"
)

const sampledParent = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01"

func record(headers ...any) *message.Record {
	p := message.Properties{}
	if len(headers) > 0 {
		var t message.Table
		for i := 0; i < len(headers); i += 2 {
			t = append(t, message.Field{Key: headers[i].(string), Value: headers[i+1]})
		}
		p.Set, p.Headers = message.PropHeaders, message.AppendTable(nil, t)
	}
	return &message.Record{
		Form:       message.FormAMQP091,
		Exchange:   []byte("x"),
		RoutingKey: []byte("k"),
		Properties: message.AppendProperties(nil, &p),
	}
}

// tracer returns a Tracer that exports to r. change, if not nil, modifies its options.
func tracer(t *testing.T, r *spans.Receiver, change func(*Options)) *Tracer {
	t.Helper()
	o := Options{
		Endpoint:     r.URL(),
		Trace:        "follow",
		PerSecondMax: 1_000_000,
		Node:         3,
		Name:         "n",
		Version:      "test",
		Logger:       slog.New(slog.DiscardHandler),
	}
	if change != nil {
		change(&o)
	}
	x, err := New(o)
	if err != nil {
		t.Fatal(err)
	}
	return x
}

func receiver(t *testing.T) *spans.Receiver {
	t.Helper()
	t.Setenv("OTEL_BSP_SCHEDULE_DELAY", "20")
	r, err := spans.Listen("127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = r.Close() })
	return r
}

func TestAPublishersContextIsFoundWhereItsLibraryWritesIt(t *testing.T) {
	for name, c := range map[string]struct {
		r                    *message.Record
		sampled, bad, absent bool
	}{
		"OpenTelemetry":            {r: record("a", int32(1), "traceparent", sampledParent), sampled: true},
		"RabbitMQ.Client, bytes":   {r: record("traceparent", []byte(sampledParent)), sampled: true},
		"MassTransit":              {r: record("MT-Activity-Id", sampledParent), sampled: true},
		"not sampled":              {r: record("traceparent", strings.TrimSuffix(sampledParent, "1")+"0")},
		"a later version":          {r: record("traceparent", "01"+sampledParent[2:]+"-more"), sampled: true},
		"no headers":               {r: record(), absent: true},
		"another key":              {r: record("Traceparent", sampledParent), absent: true},
		"upper case":               {r: record("traceparent", strings.ToUpper(sampledParent)), bad: true},
		"short":                    {r: record("traceparent", sampledParent[1:]), bad: true},
		"long":                     {r: record("traceparent", sampledParent+"0"), bad: true},
		"very long":                {r: record("traceparent", "01"+sampledParent[2:]+"-"+strings.Repeat("x", 200)), bad: true},
		"no trace":                 {r: record("traceparent", "00-00000000000000000000000000000000-b7ad6b7169203331-01"), bad: true},
		"no span":                  {r: record("traceparent", "00-0af7651916cd43dd8448eb211c80319c-0000000000000000-01"), bad: true},
		"version ff":               {r: record("traceparent", "ff"+sampledParent[2:]), bad: true},
		"no digits":                {r: record("traceparent", strings.Replace(sampledParent, "a", "g", 1)), bad: true},
		"empty":                    {r: record("traceparent", ""), bad: true},
		"a number":                 {r: record("traceparent", int64(7)), bad: true},
		"other marks between them": {r: record("traceparent", strings.ReplaceAll(sampledParent, "-", "_")), bad: true},
	} {
		var p parent
		found, malformed := p.read(c.r.Properties)
		if found == (c.bad || c.absent) || malformed != c.bad || (found && p.sampled != c.sampled) {
			t.Errorf("%s: %+v, found %v, malformed %v", name, p, found, malformed)
		}
	}
}

// The sampling ratio applies to the messages that have no trace context.
func TestAShareOfTheMessagesWithoutAContextIsTraced(t *testing.T) {
	x := tracer(t, receiver(t), func(o *Options) { o.Trace = "0.01" })
	defer x.Stop(t.Context())
	traces := map[string]bool{}
	for range 100_000 {
		if b := x.Begin(x.Sampling(), record()); b != nil {
			o, ok := decode(string(b))
			if !ok || o.parent.IsValid() {
				t.Fatalf("a trace begins with %+v, %v", o, ok)
			}
			traces[o.trace.String()] = true
		}
	}
	if len(traces) < 800 || len(traces) > 1200 {
		t.Errorf("%d of 100,000 messages are traced, want some 1,000", len(traces))
	}
	if x.Begin(x.Sampling(), record("traceparent", strings.TrimSuffix(sampledParent, "1")+"0")) != nil {
		t.Error("a message is traced whose publisher says that it is not to be")
	}
}

func TestNoMoreMessagesAreTracedInASecondThanSet(t *testing.T) {
	x := tracer(t, receiver(t), func(o *Options) { o.PerSecondMax = 10 })
	defer x.Stop(t.Context())
	began := time.Now()
	n := 0
	for range 1000 {
		if x.Begin(x.Sampling(), record("traceparent", sampledParent)) != nil {
			n++
		}
	}
	if limit := 11 + int(10*time.Since(began).Seconds()); n < 10 || n > limit {
		t.Errorf("%d messages are traced, want 10 to %d", n, limit)
	}
}

func TestOpenTelemetrysVariablesTakeEffect(t *testing.T) {
	for name, c := range map[string]struct {
		env      map[string]string
		endpoint string
		trace    string
		wrong    string // the expected error
		said     string // the expected log line, if the node starts anyway
		off      bool
		share    float64
	}{
		"nothing":  {off: true},
		"disabled": {endpoint: "http://127.0.0.1:1", env: map[string]string{"OTEL_SDK_DISABLED": "true"}, off: true},
		"no exporter": {
			endpoint: "http://127.0.0.1:1",
			env:      map[string]string{"OTEL_TRACES_EXPORTER": "none"},
			off:      true,
		},
		"their endpoint":            {env: map[string]string{"OTEL_EXPORTER_OTLP_ENDPOINT": "http://127.0.0.1:1"}},
		"their endpoint for traces": {env: map[string]string{"OTEL_EXPORTER_OTLP_TRACES_ENDPOINT": "http://127.0.0.1:1/t"}},
		"gRPC":                      {endpoint: "http://127.0.0.1:4317"},
		"their sampler": {
			endpoint: "http://127.0.0.1:1",
			env:      map[string]string{"OTEL_TRACES_SAMPLER": "parentbased_always_on"},
			share:    1,
		},
		"their share": {
			endpoint: "http://127.0.0.1:1",
			env:      map[string]string{"OTEL_TRACES_SAMPLER": "parentbased_traceidratio", "OTEL_TRACES_SAMPLER_ARG": "0.25"},
			share:    0.25,
		},
		"ours goes before theirs": {
			endpoint: "http://127.0.0.1:1",
			trace:    "0.5",
			env:      map[string]string{"OTEL_TRACES_SAMPLER": "parentbased_always_on"},
			share:    0.5,
		},
		"a sampler that asks no parent": {
			endpoint: "http://127.0.0.1:1",
			env:      map[string]string{"OTEL_TRACES_SAMPLER": "always_on"},
			share:    1,
		},
		"no share": {
			endpoint: "http://127.0.0.1:1",
			env:      map[string]string{"OTEL_TRACES_SAMPLER": "parentbased_traceidratio", "OTEL_TRACES_SAMPLER_ARG": "all"},
			said:     "OTEL_TRACES_SAMPLER_ARG",
			share:    1,
		},
		"a protocol that is none": {
			endpoint: "http://127.0.0.1:1",
			env:      map[string]string{"OTEL_EXPORTER_OTLP_PROTOCOL": "thrift"},
			said:     "OTEL_EXPORTER_OTLP_PROTOCOL",
		},
		"no URL": {endpoint: "collector:4317", wrong: "http://"},
		"no URL of theirs": {
			env:  map[string]string{"OTEL_EXPORTER_OTLP_ENDPOINT": "collector:4317"},
			off:  true,
			said: "http://",
		},
		"all is theirs, and not for us": {
			env:  map[string]string{"OTEL_EXPORTER_OTLP_ENDPOINT": "http://127.0.0.1:1", "OTEL_TRACES_SAMPLER": "xray"},
			said: "OTEL_TRACES_SAMPLER",
		},
		"a password, and no HTTP":   {endpoint: "grpc://me:secret@127.0.0.1:1", wrong: "OTEL_EXPORTER_OTLP_HEADERS"},
		"a password, and no scheme": {endpoint: "me:secret@127.0.0.1:1", wrong: "OTEL_EXPORTER_OTLP_HEADERS"},
		"a password with a slash":   {endpoint: "http://me:secret/1@127.0.0.1:1", wrong: "OTEL_EXPORTER_OTLP_HEADERS"},
		"a password":                {endpoint: "http://me:secret@127.0.0.1:1", wrong: "OTEL_EXPORTER_OTLP_HEADERS"},
	} {
		t.Run(name, func(t *testing.T) {
			for _, v := range []string{"OTEL_SDK_DISABLED", "OTEL_TRACES_EXPORTER",
				"OTEL_EXPORTER_OTLP_ENDPOINT", "OTEL_EXPORTER_OTLP_TRACES_ENDPOINT",
				"OTEL_TRACES_SAMPLER", "OTEL_TRACES_SAMPLER_ARG", "OTEL_EXPORTER_OTLP_PROTOCOL", "OTEL_EXPORTER_OTLP_TRACES_PROTOCOL"} {
				t.Setenv(v, c.env[v])
			}
			log := make(lines, 10)
			x, err := New(Options{Endpoint: c.endpoint, Trace: c.trace, PerSecondMax: 1, Logger: slog.New(slog.NewTextHandler(log, nil))})
			if c.said != "" {
				ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
				defer cancel()
				log.next(ctx, t, c.said)
			}
			switch {
			case c.wrong != "":
				if err == nil || !strings.Contains(err.Error(), c.wrong) || strings.Contains(err.Error(), "secret") {
					t.Errorf("%v, want a word about %s", err, c.wrong)
				}
				return
			case err != nil:
				t.Fatal(err)
			case (x == nil) != c.off:
				t.Fatalf("tracing is off: %v", x == nil)
			case x != nil && x.Sampling().Share != c.share:
				t.Errorf("the share is %v, want %v", x.Sampling().Share, c.share)
			}
			if err := x.Stop(t.Context()); err != nil {
				t.Error(err)
			}
		})
	}
}

// steps returns the steps of a message that is published, delivered twice and accepted.
func steps(x *Tracer) []*core.Step {
	trace := string(x.Begin(x.Sampling(), record("traceparent", sampledParent)))
	of := func(kind core.StepKind, attempt uint32) *core.Step {
		s := &core.Step{
			Kind:    kind,
			Node:    3,
			Trace:   trace,
			Vhost:   "/",
			Number:  7,
			Origin:  7,
			Attempt: attempt,
			Stamp:   time.Now().UnixMilli(),
		}
		if kind != core.StepPublished {
			s.Queue, s.QueueID = "q", 2
		}
		return s
	}
	return []*core.Step{
		of(core.StepPublished, 0), of(core.StepDelivered, 1), of(core.StepReturned, 1), of(core.StepDelivered, 2), of(core.StepAccepted, 2),
	}
}

func TestEverySpanNamesItsParentAlsoFromAnotherNode(t *testing.T) {
	r := receiver(t)
	var noted []string // appended to by the first tracer's worker
	one := tracer(t, r, func(o *Options) {
		o.Step = func(step string, age time.Duration, id [16]byte) {
			trace := hex.EncodeToString(id[:])
			noted = append(noted, fmt.Sprint(step, age >= 0, trace))
		}
	})
	other := tracer(t, r, func(o *Options) { o.Node = 4 })
	way := steps(one)
	for i, s := range way { // two nodes take turns at exporting the steps
		x := one
		if i%2 == 1 {
			x = other
		}
		x.Applied([]*core.Step{s}, 0)
		if s.Kind == core.StepPublished || s.Kind == core.StepDelivered {
			x.Delivered(endpoint.Delivery{Step: s, Client: "127.0.0.1:5", Exchange: "x", RoutingKey: "k"})
		}
	}
	for _, x := range []*Tracer{one, other} {
		if err := x.Stop(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	const theirs = "true0af7651916cd43dd8448eb211c80319c"
	if want := []string{"publish" + theirs, "requeue" + theirs, "ack" + theirs}; !slices.Equal(noted, want) {
		t.Errorf("the metrics hear of %v, want %v", noted, want)
	}
	all := r.Spans()
	find := func(name, attempt string) *spans.Span {
		i := slices.IndexFunc(all, func(s spans.Span) bool { return s.Name == name && s.Text("understudy.attempt") == attempt })
		if i < 0 {
			t.Fatalf("no span %s %s among %+v", name, attempt, all)
		}
		return &all[i]
	}
	publish := find("publish x", "")
	first := find("deliver q", "1")
	second := find("deliver q", "2")
	for _, c := range []struct {
		s      *spans.Span
		parent string
	}{
		{publish, "b7ad6b7169203331"},
		{first, publish.ID},
		{second, publish.ID},
		{find("requeue q", "1"), first.ID},
		{find("ack q", "2"), second.ID},
	} {
		if c.s.Trace != "0af7651916cd43dd8448eb211c80319c" || c.s.Parent != c.parent || c.s.End.Before(c.s.Start) {
			t.Errorf("%s is %+v, want the parent %s", c.s.Name, c.s, c.parent)
		}
	}
	if !slices.Equal(second.Links, []string{first.ID}) || first.Links != nil {
		t.Errorf("the attempts link to %v and %v, want %v for the second", first.Links, second.Links, first.ID)
	}
}

// lines captures a log's output.
type lines chan string

func (l lines) Write(b []byte) (int, error) {
	l <- string(b)
	return len(b), nil
}

func (l lines) next(ctx context.Context, t *testing.T, want string) {
	t.Helper()
	select {
	case line := <-l:
		if !strings.Contains(line, want) {
			t.Errorf("the log says %s, want %q", line, want)
		}
	case <-ctx.Done():
		t.Errorf("the log does not say %q", want)
	}
}

// A failing collector blocks no caller. Dropped spans are counted, and exports resume soon after it
// recovers.
func TestNoCallerWaitsForACollector(t *testing.T) {
	hang := func(w http.ResponseWriter, q *http.Request) { <-q.Context().Done() }
	refuse := func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusServiceUnavailable) }
	for name, fault := range map[string]http.HandlerFunc{"hangs": hang, "refuses": refuse} {
		t.Run(name, func(t *testing.T) {
			r := receiver(t)
			t.Setenv("OTEL_BSP_MAX_QUEUE_SIZE", "64")
			t.Setenv("OTEL_BSP_MAX_EXPORT_BATCH_SIZE", "16")
			t.Setenv("OTEL_BSP_EXPORT_TIMEOUT", "500")
			said := make(lines, 10)
			x := tracer(t, r, func(o *Options) { o.Logger = slog.New(slog.NewTextHandler(said, nil)) })
			r.Fail(fault)
			way := steps(x)[4:]
			for range 2 * finishedMax { // must not block, whatever the collector does
				x.Applied(way, 0)
			}
			if x.Counts().Dropped == 0 {
				t.Error("nothing is dropped")
			}
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			said.next(ctx, t, "spans cannot be sent")
			r.Fail(nil)
			x.Applied(way, 0)
			said.next(ctx, t, "sending spans has resumed")
			if _, err := r.Await(ctx, func(all []spans.Span) bool { return len(all) > 0 }); err != nil {
				t.Fatalf("no span after the collector's return: %v", err)
			}
			if err := x.Stop(ctx); err != nil {
				t.Fatal(err)
			}
			for want := "cannot be sent"; len(said) > 0; { // on a busy host, another request may time out
				said.next(ctx, t, want)
				if want == "cannot be sent" {
					want = "has resumed"
				} else {
					want = "cannot be sent"
				}
			}
		})
	}
}

func TestAStopDoesNotWaitForACollectorThatHangs(t *testing.T) {
	r := receiver(t)
	r.Fail(http.HandlerFunc(func(_ http.ResponseWriter, q *http.Request) { <-q.Context().Done() }))
	x := tracer(t, r, nil)
	x.Applied(steps(x)[4:], 0)
	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	began := time.Now()
	if err := x.Stop(ctx); err != nil {
		t.Error(err)
	}
	if took := time.Since(began); took > 10*time.Second { // the timeout of one request
		t.Errorf("the stop took %v", took)
	}
}

func TestSendingHTTPToAGRPCPortLogsTheRemedy(t *testing.T) {
	port, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	collector := grpc.NewServer()
	go func() { _ = collector.Serve(port) }()
	defer collector.Stop()
	t.Setenv("OTEL_BSP_EXPORT_TIMEOUT", "1000")
	said := make(lines, 10)
	x := tracer(t, receiver(t), func(o *Options) {
		o.Endpoint, o.Logger = "http://"+port.Addr().String(), slog.New(slog.NewTextHandler(said, nil))
	})
	x.Applied(steps(x)[4:], 0)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	said.next(ctx, t, "OTEL_EXPORTER_OTLP_PROTOCOL=grpc")
	gone, stop := context.WithCancel(ctx)
	stop() // or the tracer would keep retrying
	_ = x.Stop(gone)
}

func TestSpansGoOverGRPCToo(t *testing.T) {
	r := receiver(t)
	t.Setenv("OTEL_EXPORTER_OTLP_PROTOCOL", "grpc")
	x := tracer(t, r, nil)
	x.Applied(steps(x)[4:], 0)
	if err := x.Stop(t.Context()); err != nil {
		t.Fatal(err)
	}
	if n := len(r.Spans()); n != 1 || x.Counts().Sent != 1 {
		t.Errorf("%d spans came, %+v", n, x.Counts())
	}
}

func TestOversizedBatchVariablesAreCapped(t *testing.T) {
	r := receiver(t)
	for _, name := range []string{"SCHEDULE_DELAY", "MAX_QUEUE_SIZE", "MAX_EXPORT_BATCH_SIZE", "EXPORT_TIMEOUT"} {
		t.Setenv("OTEL_BSP_"+name, "9000000000000000000")
	}
	x := tracer(t, r, nil)
	x.Applied(steps(x)[4:], 0)
	if err := x.Stop(t.Context()); err != nil {
		t.Fatal(err)
	}
	if n := len(r.Spans()); n != 1 || x.room != spansMax {
		t.Errorf("%d spans came, of %d at most", n, x.room)
	}
}

// A collector refuses a request with text that is not UTF-8, and all its spans.
func TestANameWithInvalidUTF8SpoilsNoOtherSpan(t *testing.T) {
	r := receiver(t)
	x := tracer(t, r, nil)
	way := steps(x)[3:]
	way[0].Queue = "a\xffb"
	x.Applied(way[1:], 0)
	x.Delivered(endpoint.Delivery{Step: way[0]})
	if err := x.Stop(t.Context()); err != nil {
		t.Fatal(err)
	}
	if all := r.Spans(); len(all) != 2 || all[1].Name != "deliver a\ufffdb" {
		t.Errorf("%+v", all)
	}
}

func TestEveryErrorFromAGRPCPortGetsTheRemedy(t *testing.T) {
	for cause, want := range map[error]bool{
		errors.New("readLoopPeekFailLocked: %!w(<nil>)"): true,
		io.EOF: true,
		&net.OpError{Op: "write", Err: syscall.EPIPE}:       true,
		&net.OpError{Op: "dial", Err: syscall.ECONNREFUSED}: false,
	} {
		got := plain(&url.Error{Op: "Post", URL: "http://collector/secret", Err: cause}).Error()
		if strings.Contains(got, "PROTOCOL=grpc") != want || strings.Contains(got, "secret") {
			t.Errorf("%v: %s", cause, got)
		}
	}
}
