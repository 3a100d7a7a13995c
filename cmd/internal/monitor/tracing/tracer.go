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

	"go.opentelemetry.io/otel/trace"

	"github.com/understudy-mq/understudy/amqp/endpoint"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/internal/panics"
	"github.com/understudy-mq/understudy/internal/task"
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
	step     func(string, time.Duration, [16]byte)
	begun    limit
	streamed limit // a replay of a stream must not use up the limit of new messages

	finished chan finished
	hurry    task.Signal // wakes the worker when finished is half full
	quit     chan struct{}
	done     chan struct{}
	giveUp   context.CancelFunc

	dropped, malformed atomic.Uint64
	exporter           *exporter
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
	t := &Tracer{
		node:     o.Node,
		step:     o.Step,
		begun:    limit{limit: float64(o.PerSecondMax)},
		streamed: limit{limit: float64(o.PerSecondMax)},
		finished: make(chan finished, batching("MAX_QUEUE_SIZE", finishedMax, spansMax)),
		hurry:    task.NewSignal(),
		quit:     make(chan struct{}),
		done:     make(chan struct{}),
		giveUp:   giveUp,
	}
	t.sampling.Store(&sampling)
	if t.exporter, err = newExporter(ctx, to, &o); err != nil {
		giveUp()
		return nil, err
	}
	go t.work()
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
	for _, l := range []*limit{&t.begun, &t.streamed} {
		l.mu.Lock()
		l.limit = float64(perSecondMax)
		l.mu.Unlock()
	}
}

// Begin decides whether a newly received message is traced. It returns the value for
// entry.Publish.Trace, or nil if the message is not traced. able reports whether the state machine
// can read that field; it is called only after all other checks.
func (t *Tracer) Begin(s core.Sampling, r *message.Record, able func() bool) []byte {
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
	if !able() || !t.begun.take(now) {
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
	if !t.streamed.take(now) {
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
// exported as a span.
type finished struct {
	endpoint.Delivery
	over time.Time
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
			t.enqueue(finished{endpoint.Delivery{Step: x}, now})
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
func (t *Tracer) Delivered(d endpoint.Delivery) { t.enqueue(finished{d, time.Now()}) }

// Context is the traceparent of a delivery, "" where it is not known.
func (t *Tracer) Context(x *core.Step) string {
	o, ok := decode(x.Trace)
	if !ok {
		return ""
	}
	return "00-" + o.trace.String() + "-" + span(o.trace, x).String() + "-01"
}

func (t *Tracer) enqueue(x finished) {
	select {
	case t.finished <- x:
	default:
		t.dropped.Add(1)
	}
	if len(t.finished) >= cap(t.finished)/2 {
		t.hurry.Wake()
	}
}

// work encodes the queued spans and exports them. It collects them for a second, because exporting
// them singly takes several times as much CPU.
func (t *Tracer) work() {
	defer close(t.done)
	tick := time.NewTicker(time.Duration(batching("SCHEDULE_DELAY", 1000, delayMax)) * time.Millisecond)
	defer tick.Stop()
	limit := batching("MAX_EXPORT_BATCH_SIZE", batchMax, spansMax)
	var spans wire
	for stop := false; !stop; {
		select {
		case <-tick.C:
		case <-t.hurry:
		case <-t.quit:
			stop = true
		}
		for len(t.finished) > 0 { // this goroutine is the only receiver
			t.sendBatch(&spans, limit)
		}
	}
}

// sendBatch exports up to limit spans. A panic loses only that batch.
func (t *Tracer) sendBatch(spans *wire, limit int) {
	defer panics.Recover(t.exporter.log, panics.Exporter, nil)
	n := 0
	for *spans = (*spans)[:0]; n < limit && len(t.finished) > 0; {
		x := <-t.finished
		if t.span(spans, &x) {
			n++
		}
	}
	if n > 0 {
		t.exporter.export(*spans, n)
	}
}

// Stop exports the remaining spans, and gives up when ctx is done. Call it only once.
func (t *Tracer) Stop(ctx context.Context) error {
	if t == nil {
		return nil
	}
	close(t.quit)
	select {
	case <-t.done:
	case <-ctx.Done():
	}
	t.giveUp()
	<-t.done
	return t.exporter.client.Stop(context.WithoutCancel(ctx))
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
