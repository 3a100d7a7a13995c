package telemetry

import (
	"fmt"
	"io"
	"log/slog"

	"github.com/understudy-mq/understudy/cmd/internal/text/safetext"
)

// NewLogger writes lines of the level (debug, info, warn, error) and above to w, as text or json.
func NewLogger(w io.Writer, level, format string) (*slog.Logger, error) {
	o := slog.HandlerOptions{ReplaceAttr: plainly}
	var l slog.Level
	if err := l.UnmarshalText([]byte(level)); err != nil {
		return nil, fmt.Errorf("log level: %w", err)
	}
	o.Level = l
	w = safetext.Writer{Raw: w}
	switch format {
	case "text":
		return slog.New(slog.NewTextHandler(w, &o)), nil
	case "json":
		return slog.New(slog.NewJSONHandler(w, &o)), nil
	}
	return nil, fmt.Errorf("log format %q is neither text nor json", format)
}

// plainly reduces an error to its message, because some libraries' errors also print a stack trace.
// It also removes the passwords of URLs.
func plainly(_ []string, a slog.Attr) slog.Attr {
	if a.Value.Kind() == slog.KindAny {
		if err, is := a.Value.Any().(error); is {
			a.Value = slog.StringValue(err.Error())
		}
	}
	if a.Value.Kind() == slog.KindString {
		a.Value = slog.StringValue(safetext.Redact(a.Value.String()))
	}
	return a
}
