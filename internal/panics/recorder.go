package panics

import (
	"context"
	"log/slog"
	"maps"
	"sync"
	"time"
)

// Summary describes the recovered panics in one kind of work, such as connections or background
// tasks.
type Summary struct {
	Count uint64
	Last  time.Time
	Value string // the value of the last panic
}

// Recording returns a logger that writes to log and counts the panics that are logged to it.
func Recording(log *slog.Logger) *slog.Logger { return slog.New(handler{log.Handler(), new(recorder)}) }

// Recorded returns a summary of the recovered panics for each kind of work that has had one. It
// returns nil unless log derives from a logger that Recording returned.
func Recorded(log *slog.Logger) map[Scope]Summary {
	h, ok := log.Handler().(handler)
	if !ok {
		return nil
	}
	h.recorder.mu.Lock()
	defer h.recorder.mu.Unlock()
	return maps.Clone(h.recorder.byScope)
}

type recorder struct {
	mu      sync.Mutex
	byScope map[Scope]Summary
}

func (r *recorder) add(e *Error, at time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.byScope == nil {
		r.byScope = map[Scope]Summary{}
	}
	r.byScope[e.Scope] = Summary{Count: r.byScope[e.Scope].Count + 1, Last: at, Value: e.Value}
}

type handler struct {
	next     slog.Handler
	recorder *recorder
}

// Enabled implements slog.Handler. Panics are counted even if the next handler discards errors.
func (h handler) Enabled(ctx context.Context, level slog.Level) bool {
	return level >= slog.LevelError || h.next.Enabled(ctx, level)
}

// Handle implements slog.Handler.
func (h handler) Handle(ctx context.Context, r slog.Record) error {
	if r.Message == message {
		for a := range r.Attrs {
			if e, ok := a.Value.Any().(*Error); ok {
				h.recorder.add(e, r.Time)
			}
		}
	}
	if !h.next.Enabled(ctx, r.Level) {
		return nil
	}
	return h.next.Handle(ctx, r)
}

// WithAttrs implements slog.Handler.
func (h handler) WithAttrs(attrs []slog.Attr) slog.Handler {
	return handler{h.next.WithAttrs(attrs), h.recorder}
}

// WithGroup implements slog.Handler.
func (h handler) WithGroup(name string) slog.Handler {
	return handler{h.next.WithGroup(name), h.recorder}
}
