package events

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"slices"
	"sync"

	"github.com/understudy-mq/understudy/cmd/internal/monitor/telemetry"
	"github.com/understudy-mq/understudy/core/message"
)

// logKeys are RabbitMQ's routing keys for slog's levels debug, info, warn and error.
var logKeys = [...]string{"debug", "info", "warning", "error"}

// Logging returns a logger that writes to log, and from the given level on also to the log
// exchange. level and format are those of telemetry.NewLogger.
func (h *Hub) Logging(log *slog.Logger, level, format string) (*slog.Logger, error) {
	x := logHandler{hub: h, contentType: "text/plain", line: new(logLine)}
	if format == "json" {
		x.contentType = "application/json"
	}
	formatter, err := telemetry.NewLogger(&x.line.text, level, format)
	if err != nil {
		return nil, err
	}
	x.formatter = formatter.Handler()
	return slog.New(slog.NewMultiHandler(log.Handler(), x)), nil
}

// logHandler queues log records for the log exchange while that has a binding. A background
// goroutine formats them, because the caller may be the apply goroutine, or hold a group's lock.
type logHandler struct {
	hub         *Hub
	contentType string
	formatter   slog.Handler // writes to line
	line        *logLine
}

// logLine is the line that is being formatted.
type logLine struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (x logHandler) Enabled(ctx context.Context, level slog.Level) bool {
	return x.hub.log.bound.Load() > 0 && x.formatter.Enabled(ctx, level)
}

func (x logHandler) Handle(_ context.Context, r slog.Record) error {
	kept := slog.NewRecord(r.Time, r.Level, r.Message, r.PC)
	size := len(r.Message)
	r.Attrs(func(a slog.Attr) bool {
		a.Value = snapshot(a.Value, &size)
		kept.AddAttrs(a)
		return true
	})
	x.hub.add(address{&x.hub.log, LogVhost}, report{size, func() (message.Record, error) { return x.format(kept) }})
	return nil
}

// snapshot returns a copy of a log attribute's value that is safe to use after the logging call has
// returned, and adds its bytes to size. Only mutable values have to be formatted at once.
func snapshot(v slog.Value, size *int) slog.Value {
	const overhead = 64
	*size += overhead
	switch v = v.Resolve(); v.Kind() {
	case slog.KindString:
		*size += len(v.String())
	case slog.KindGroup:
		group := slices.Clone(v.Group())
		for i := range group {
			group[i].Value = snapshot(group[i].Value, size)
		}
		return slog.GroupValue(group...)
	case slog.KindAny:
		if err, ok := v.Any().(error); ok {
			return snapshot(slog.StringValue(err.Error()), size)
		}
		p := printed{text: fmt.Sprintf("%+v", v.Any())}
		p.json, _ = json.Marshal(v.Any()) // without it, the text is used
		*size += len(p.text) + len(p.json)
		return slog.AnyValue(p)
	}
	return v
}

// printed is a log attribute's value, formatted both as text and as JSON.
type printed struct {
	text string
	json []byte
}

func (p printed) MarshalText() ([]byte, error) { return []byte(p.text), nil }

func (p printed) MarshalJSON() ([]byte, error) {
	if p.json == nil {
		return json.Marshal(p.text)
	}
	return p.json, nil
}

// format builds the AMQP message for a log record.
func (x logHandler) format(r slog.Record) (message.Record, error) {
	x.line.mu.Lock()
	defer x.line.mu.Unlock()
	err := x.formatter.Handle(context.Background(), r)
	line := x.line.text.Bytes()
	x.line.text = bytes.Buffer{}
	const increment = slog.LevelInfo - slog.LevelDebug
	key := logKeys[(min(max(r.Level, slog.LevelDebug), slog.LevelError)-slog.LevelDebug)/increment]
	properties := message.AppendProperties(nil, &message.Properties{
		Set: message.PropContentType | message.PropHeaders | message.PropTimestamp, ContentType: x.contentType,
		Headers: message.AppendTable(nil, table("node", x.hub.o.Node)), Timestamp: message.Timestamp(r.Time.Unix()),
	})
	return message.Record{RoutingKey: []byte(key), Properties: properties, Body: line}, err
}

func (x logHandler) WithAttrs(attrs []slog.Attr) slog.Handler {
	x.formatter = x.formatter.WithAttrs(attrs)
	return x
}

func (x logHandler) WithGroup(name string) slog.Handler {
	x.formatter = x.formatter.WithGroup(name)
	return x
}
