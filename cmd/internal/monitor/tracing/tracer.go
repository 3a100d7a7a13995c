package tracing

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"math/rand/v2"
	"strings"
	"sync/atomic"
	"time"

	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/trace"
	"golang.org/x/time/rate"

	"github.com/understudy-mq/understudy/amqp/endpoint"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/session"
)

// Options configure a Tracer.
type Options struct {
	Endpoint     string // the collector's URL; "" to use OpenTelemetry's variables
	Trace        string // see core.ParseSampling; "" to use OpenTelemetry's variables, or else "follow"
	PerSecondMax int64  // the maximum number of newly traced messages per second
	Node         uint64
	Name         string // the node's name in listings
	Version      string
	Logger       *slog.Logger
	// Step is called for each step of a traced message, with the step's name, the time from the
	// publish to the step's end, and the trace id.
	Step func(step string, age time.Duration, trace [16]byte)
}

// Tracer makes spans and sends them.
type Tracer struct {
	node     uint64
	sampling atomic.Pointer[core.Sampling]
	begun    *rate.Limiter
	streamed *rate.Limiter // a replay of a stream must not use up the limit of new messages

	processor sdktrace.SpanProcessor
	room      int64 // how many spans the processor can hold
	exporter  *exporter
	giveUp    context.CancelFunc

	dropped, malformed atomic.Uint64
}

// finishedMax is how many spans may wait for export, and batchMax is the number of spans per
// request. OpenTelemetry's variables override both.
const (
	finishedMax = 4096
	batchMax    = 512
)

// New makes a Tracer, which is nil if no collector is configured. Only wrong Options are errors.
// OpenTelemetry's variables may be set for all programs of a machine, so their faults are logged.
func New(o Options) (*Tracer, error) {
	if o.Endpoint != "" {
		if err := errors.Join(CheckEndpoint(o.Endpoint), CheckSampling(cmp.Or(o.Trace, "follow"))); err != nil {
			return nil, err
		}
	}
	t, err := begin(o)
	if err != nil {
		o.Logger.Warn("tracing is disabled", "error", err)
		return nil, nil
	}
	return t, nil
}

func begin(o Options) (*Tracer, error) {
	to, err := destinationOf(o.Endpoint, o.Logger)
	if err != nil || to == nil {
		return nil, err
	}
	sampling, err := samplingOf(o.Trace, o.Logger)
	if err != nil {
		return nil, err
	}
	ctx, giveUp := context.WithCancel(context.Background())
	e, err := newExporter(ctx, to, &o)
	if err != nil {
		giveUp()
		return nil, err
	}
	room := batching("MAX_QUEUE_SIZE", finishedMax, spansMax)
	t := &Tracer{
		node:     o.Node,
		begun:    rate.NewLimiter(rate.Limit(o.PerSecondMax), int(o.PerSecondMax)),
		streamed: rate.NewLimiter(rate.Limit(o.PerSecondMax), int(o.PerSecondMax)),
		room:     int64(room),
		exporter: e,
		giveUp:   giveUp,
	}
	t.sampling.Store(&sampling)
	// Spans are collected for a second, because exporting them singly takes several times as much CPU.
	t.processor = sdktrace.NewBatchSpanProcessor(e,
		sdktrace.WithMaxQueueSize(room),
		sdktrace.WithMaxExportBatchSize(min(batching("MAX_EXPORT_BATCH_SIZE", batchMax, spansMax), (room+1)/2)),
		sdktrace.WithBatchTimeout(time.Duration(batching("SCHEDULE_DELAY", 1000, delayMax))*time.Millisecond),
		sdktrace.WithExportTimeout(time.Duration(batching("EXPORT_TIMEOUT", 30_000, delayMax))*time.Millisecond))
	return t, nil
}

// Sampling returns the node's sampling setting.
func (t *Tracer) Sampling() core.Sampling { return *t.sampling.Load() }

// Configure replaces Options.Trace, which must be valid, and Options.PerSecondMax.
func (t *Tracer) Configure(trace string, perSecondMax int64) {
	if t == nil {
		return
	}
	sampling, _ := samplingOf(trace, t.exporter.log)
	t.sampling.Store(&sampling)
	for _, l := range []*rate.Limiter{t.begun, t.streamed} {
		l.SetLimit(rate.Limit(perSecondMax))
		l.SetBurst(int(perSecondMax))
	}
}

// Begin decides whether a newly received message is traced. It returns the value for
// entry.Publish.Trace, or nil if the message is not traced.
func (t *Tracer) Begin(s core.Sampling, r *message.Record) []byte {
	if s.Off {
		return nil
	}
	var p parent
	found, malformed := p.read(r.Properties)
	if malformed {
		t.malformed.Add(1)
	}
	switch {
	case found && !p.sampled, !found && (s.Share == 0 || rand.Float64() >= s.Share):
		return nil
	case !found:
		p = parent{trace: trace.TraceID(randomBytes(16))}
	}
	now := time.Now()
	if !t.begun.AllowN(now, 1) {
		return nil
	}
	o := origin{trace: p.trace, parent: p.span, began: now, node: t.node}
	return o.encode()
}

// Streamed completes the step for the delivery of a stream's message, or returns nil if that is not traced. A stream
// keeps no trace context but the one in the message. sampling is called only if that one is sampled.
func (t *Tracer) Streamed(x core.Step, r *message.Record, sampling func() core.Sampling) *core.Step {
	var p parent
	if found, _ := p.read(r.Properties); !found || !p.sampled || sampling().Off {
		return nil
	}
	now := time.Now()
	if !t.streamed.AllowN(now, 1) {
		return nil
	}
	o := origin{trace: p.trace, parent: p.span, began: now, node: t.node}
	step := x // only this copy is on the heap
	step.Kind = core.StepDelivered
	step.Trace = string(o.encode())
	step.Node = t.node
	step.Applied = now.UnixNano()
	return &step
}

// isStreamed reports whether Streamed has made a step. It has no publish to refer to.
func isStreamed(x *core.Step) bool { return x.Kind == core.StepDelivered && x.Origin == 0 }

// randomBytes returns a random id of n non-zero bytes.
func randomBytes(n int) []byte {
	id := make([]byte, n)
	for i := range id {
		id[i] = byte(1 + rand.IntN(255))
	}
	return id
}

// finished is a completed event in a traced message's life, such as a delivery, that waits to be
// exported as a span. The SDK's processor only asks it for its SpanContext, and passes it on.
type finished struct {
	sdktrace.ReadOnlySpan // nil
	endpoint.Delivery
	over time.Time
}

// SpanContext tells the processor that the span is sampled.
func (*finished) SpanContext() trace.SpanContext {
	return trace.SpanContext{}.WithTraceFlags(trace.FlagsSampled)
}

// Applied queues spans for the events of traced messages that the state machine has reported; over
// is the number of events that it has dropped. Publishes and deliveries end later, and are reported
// by Published and Delivered.
func (t *Tracer) Applied(steps []*core.Step, over uint64) {
	if t == nil {
		return
	}
	t.dropped.Add(over)
	now := time.Now()
	for _, x := range steps {
		x.Applied = now.UnixNano()
		if x.Kind != core.StepPublished && x.Kind != core.StepDelivered {
			t.enqueue(endpoint.Delivery{Step: x}, now)
		}
	}
}

// Published queues the span of a publish that was confirmed or refused. client is the connection's
// name.
func (t *Tracer) Published(client string, e *session.Event) {
	d := endpoint.Delivery{Step: e.Extra.Step}
	d.Client, _, _ = strings.Cut(client, " ")
	var r message.Record
	if message.ParseRecord(e.Record, &r) == nil {
		d.Describe(&r)
	}
	t.Delivered(d)
}

// Delivered queues the span of a delivery that was written to the socket.
func (t *Tracer) Delivered(d endpoint.Delivery) { t.enqueue(d, time.Now()) }

// Context is the traceparent of a delivery, "" where it is not known.
func (t *Tracer) Context(x *core.Step) string {
	o, ok := decode(x.Trace)
	if !ok {
		return ""
	}
	return "00-" + o.trace.String() + "-" + span(o.trace, x).String() + "-01"
}

// enqueue drops a span itself if the processor is full, because the processor does not tell what it drops.
func (t *Tracer) enqueue(d endpoint.Delivery, over time.Time) {
	if t.exporter.waiting.Add(1) > t.room {
		t.exporter.waiting.Add(-1)
		t.dropped.Add(1)
		return
	}
	t.processor.OnEnd(&finished{Delivery: d, over: over})
}

// Stop exports the remaining spans, and gives up when ctx is done. Call it only once.
func (t *Tracer) Stop(ctx context.Context) error {
	if t == nil {
		return nil
	}
	defer t.giveUp()
	defer context.AfterFunc(ctx, t.giveUp)()
	return t.processor.Shutdown(context.WithoutCancel(ctx))
}

// Counts are the tracer's totals since it started.
type Counts struct {
	Sent, Failed, Dropped uint64 // spans
	Malformed             uint64 // invalid trace contexts from publishers
}

// Counts returns how many spans were sent, refused by the collector or dropped.
func (t *Tracer) Counts() (c Counts) {
	if t == nil {
		return c
	}
	return Counts{Sent: t.exporter.sent.Load(), Failed: t.exporter.failed.Load(), Dropped: t.dropped.Load(), Malformed: t.malformed.Load()}
}
