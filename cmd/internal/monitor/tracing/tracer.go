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
	"github.com/understudy-mq/understudy/session"
)

// Options configure a Tracer.
type Options struct {
	Endpoint     string // URL of a collector; "" for what OpenTelemetry's variables say
	Trace        string // core.ParseSampling; "" for what those say, else follow
	PerSecondMax int64  // messages that are begun to be traced
	Node         uint64
	Name         string // of the node, as listings have it
	Version      string
	Logger       *slog.Logger
	// Step hears of each step of a traced message: what its span is called, how long after the publish
	// it was over, and the trace's id.
	Step func(step string, age time.Duration, trace [16]byte)
}

// Tracer makes spans and sends them.
type Tracer struct {
	node     uint64
	sampling core.Sampling
	step     func(string, time.Duration, [16]byte)
	begun    limit

	told   chan told
	hurry  chan struct{} // holds one while told is half full
	quit   chan struct{}
	done   chan struct{}
	giveUp context.CancelFunc

	dropped, malformed atomic.Uint64
	exporter           *exporter
}

// toldMax is how many steps may wait for their spans to be made, and batchMax how many spans go at
// once, unless OpenTelemetry's variables say it.
const (
	toldMax  = 4096
	batchMax = 512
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
		sampling: sampling,
		step:     o.Step,
		begun:    limit{limit: float64(o.PerSecondMax)},
		told:     make(chan told, batching("MAX_QUEUE_SIZE", toldMax, spansMax)),
		hurry:    make(chan struct{}, 1),
		quit:     make(chan struct{}),
		done:     make(chan struct{}),
		giveUp:   giveUp,
	}
	if t.exporter, err = newExporter(ctx, to, &o); err != nil {
		giveUp()
		return nil, err
	}
	go t.work()
	return t, nil
}

// Sampling is what the node is set to.
func (t *Tracer) Sampling() core.Sampling { return t.sampling }

// Begin decides whether a message that has just come in is traced, and answers what its command is
// to say of that (entry.Publish.Trace), nil where it is not. able says whether the machine can read
// that; it is asked last.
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

// randomBytes are of an id that no span has yet.
func randomBytes(n int) []byte {
	id := make([]byte, n)
	for i := range id {
		id[i] = byte(1 + rand.IntN(255))
	}
	return id
}

// told is a step that is over, with what is known of its message.
type told struct {
	endpoint.Delivery
	over time.Time
}

// Applied takes note of steps as they are applied, over of how many were left out. Publishes and
// deliveries go on: Over has their end.
func (t *Tracer) Applied(steps []*core.Step, over uint64) {
	if t == nil {
		return
	}
	t.dropped.Add(over)
	now := time.Now()
	for _, x := range steps {
		x.Applied = now.UnixNano()
		if x.Kind != core.StepPublished && x.Kind != core.StepDelivered {
			t.tell(told{endpoint.Delivery{Step: x}, now})
		}
	}
}

// Published tells of a publish that was answered; client is its connection's name.
func (t *Tracer) Published(client string, e *session.Event) {
	d := endpoint.Delivery{Step: e.Extra.Step}
	d.Client, _, _ = strings.Cut(client, " ")
	var r message.Record
	if message.ParseRecord(e.Record, &r) == nil {
		d.Describe(&r)
	}
	t.Delivered(d)
}

// Delivered tells of a delivery that was written.
func (t *Tracer) Delivered(d endpoint.Delivery) { t.tell(told{d, time.Now()}) }

// Context is the traceparent of a delivery, "" where it is not known.
func (t *Tracer) Context(x *core.Step) string {
	o, ok := decode(x.Trace)
	if !ok {
		return ""
	}
	return "00-" + o.trace.String() + "-" + span(o.trace, x).String() + "-01"
}

func (t *Tracer) tell(x told) {
	select {
	case t.told <- x:
	default:
		t.dropped.Add(1)
	}
	if len(t.told) >= cap(t.told)/2 {
		select {
		case t.hurry <- struct{}{}:
		default:
		}
	}
}

// work makes spans of what was told, and sends them. They gather for a second, for one by one each
// takes the processor several times as long.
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
		for len(t.told) > 0 { // nobody else takes them
			t.sendBatch(&spans, limit)
		}
	}
}

// sendBatch exports up to most spans. A panic costs that batch alone.
func (t *Tracer) sendBatch(spans *wire, limit int) {
	defer panics.Recover(t.exporter.log, panics.Exporter, nil)
	n := 0
	for *spans = (*spans)[:0]; n < limit && len(t.told) > 0; {
		x := <-t.told
		if t.span(spans, &x) {
			n++
		}
	}
	if n > 0 {
		t.exporter.export(*spans, n)
	}
}

// Stop sends what there is, until ctx ends at the latest. It is to be called once.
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

// Counts are since the start.
type Counts struct {
	Sent, Failed, Dropped uint64 // spans
	Malformed             uint64 // contexts
}

// Counts answers how many spans were sent, refused by the collector or dropped.
func (t *Tracer) Counts() (c Counts) {
	if t == nil {
		return c
	}
	return Counts{Sent: t.exporter.sent.Load(), Failed: t.exporter.failed.Load(), Dropped: t.dropped.Load(), Malformed: t.malformed.Load()}
}
