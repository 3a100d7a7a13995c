package endpoint

import (
	"log/slog"
	"strings"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/session"
)

// Delivery is a traced message that was written to a client.
type Delivery struct {
	*core.Step
	Client                   string // host:port
	Exchange, RoutingKey, ID string // ID is the message-id property
	BodySize                 uint64
}

// Describe sets the exchange, routing key, message id and body size from r.
func (d *Delivery) Describe(r *message.Record) {
	d.Exchange = string(r.Exchange)
	d.RoutingKey = string(r.RoutingKey)
	d.BodySize = r.BodySize
	if message.HasAny(r.Properties, message.PropMessageID) {
		if p, err := message.ParseProperties(r.Properties); err == nil {
			d.ID = strings.Clone(p.MessageID)
		}
	}
}

// Traced collects the traced messages that a Sender writes, and passes them to Options.Delivered.
// It belongs to the writing goroutine.
type Traced struct {
	tell    func(Delivery)
	context func(*core.Step) string
	id      func(string) string
	client  string
	list    []Delivery
}

// Traced returns a new collector of the traced messages that this connection delivers.
func (c *Conn) Traced() Traced { return c.opts.Traced(addressOf(c.nc.RemoteAddr())) }

// Traced returns a new collector of the traced messages that are delivered to the client at the
// given host:port.
func (o *Options) Traced(client string) Traced {
	return Traced{tell: o.Delivered, context: o.Context, id: o.TraceID, client: client}
}

// Add records an encoded delivery if it is traced. r is the message as the client sees it.
func (t *Traced) Add(e *session.Event, r *message.Record) {
	if t.tell == nil || e.Extra == nil || e.Extra.Step == nil {
		return
	}
	d := Delivery{Step: e.Extra.Step, Client: t.client}
	d.Describe(r)
	t.list = append(t.list, d)
}

// HeaderTrace is the message header that carries the W3C trace context.
const HeaderTrace = "traceparent"

// Context returns the traceparent header to add to a message, or "" if the message is not traced or
// already has one.
func (t *Traced) Context(e *session.Event, r *message.Record) string {
	if t.context == nil || e.Extra == nil || e.Extra.Step == nil ||
		(message.HasAny(r.Properties, message.PropHeaders) && message.Header(r.Properties, HeaderTrace) != nil) {
		return ""
	}
	return t.context(e.Extra.Step)
}

// Logger returns log with the message's trace id, if it has one.
func (t *Traced) Logger(log *slog.Logger, e *session.Event) *slog.Logger {
	if t.id == nil || e.Extra == nil || e.Extra.Step == nil {
		return log
	}
	return log.With("trace_id", t.id(e.Extra.Step.Trace))
}

// Written reports the collected traced deliveries to Options.Delivered, once they have been written
// to the client.
func (t *Traced) Written() {
	if len(t.list) == 0 {
		return
	}
	for _, d := range t.list {
		t.tell(d)
	}
	clear(t.list)
	t.list = t.list[:0]
}
