package events

import (
	"bytes"
	"context"
	"log/slog"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/telemetry"
	"github.com/understudy-mq/understudy/core/message"
)

// logKeys are RabbitMQ's routing keys for slog's levels debug, info, warn and error.
var logKeys = [...]string{"debug", "info", "warning", "error"}

// Logging returns a logger that writes to log, and from the given level on also to the log
// exchange. level and format are those of telemetry.NewLogger.
func (h *Hub) Logging(log *slog.Logger, level, format string) (*slog.Logger, error) {
	x := logHandler{hub: h}
	contentType := "text/plain"
	if format == "json" {
		contentType = "application/json"
	}
	for i, key := range logKeys {
		l, err := telemetry.NewLogger(logWriter{h, key, contentType}, level, format)
		if err != nil {
			return nil, err
		}
		x.byLevel[i] = l.Handler()
	}
	return slog.New(slog.NewMultiHandler(log.Handler(), x)), nil
}

// logHandler formats records while the log exchange has a binding. A writer does not learn a
// record's level, so each level has its own handler.
type logHandler struct {
	hub     *Hub
	byLevel [len(logKeys)]slog.Handler
}

func (x logHandler) Enabled(ctx context.Context, level slog.Level) bool {
	return x.hub.log.listeners.Load() > 0 && x.byLevel[0].Enabled(ctx, level)
}

func (x logHandler) Handle(ctx context.Context, r slog.Record) error {
	const step = slog.LevelInfo - slog.LevelDebug
	return x.byLevel[(min(max(r.Level, slog.LevelDebug), slog.LevelError)-slog.LevelDebug)/step].Handle(ctx, r)
}

func (x logHandler) WithAttrs(attrs []slog.Attr) slog.Handler {
	for i, next := range x.byLevel {
		x.byLevel[i] = next.WithAttrs(attrs)
	}
	return x
}

func (x logHandler) WithGroup(name string) slog.Handler {
	for i, next := range x.byLevel {
		x.byLevel[i] = next.WithGroup(name)
	}
	return x
}

// logWriter reports each write as a message.
type logWriter struct {
	hub              *Hub
	key, contentType string
}

func (w logWriter) Write(line []byte) (int, error) {
	properties := message.AppendProperties(nil, &message.Properties{
		Set:         message.PropContentType | message.PropHeaders | message.PropTimestamp,
		ContentType: w.contentType, Headers: message.AppendTable(nil, table("node", w.hub.o.Node)), Timestamp: message.Timestamp(time.Now().Unix()),
	})
	w.hub.addBuilt(address{&w.hub.log, LogVhost}, message.Record{RoutingKey: []byte(w.key), Properties: properties, Body: bytes.Clone(line)})
	return len(line), nil
}
