package limits

import (
	"context"
	"log/slog"
	"maps"
	"sync"
	"time"
)

// logEvery is the shortest time between two log records of one limit.
const logEvery = 10 * time.Minute

// Summary describes how one limit was reached.
type Summary struct {
	Count   uint64
	Last    time.Time
	Subject string // the object that last reached the limit
	Vhost   string // of that object, if the limit concerns no other vhost
	logged  time.Time
}

// Tally counts the limits that a node has reached. The zero value is ready for use.
type Tally struct {
	mu      sync.Mutex
	reached map[*Limit]Summary
}

// Recording returns a logger that writes to log and counts the limits that are reported to it.
func (t *Tally) Recording(log *slog.Logger) *slog.Logger { return slog.New(handler{log.Handler(), t}) }

// Reached returns the summary of each limit that was reported. The map belongs to the caller.
func (t *Tally) Reached() map[*Limit]Summary {
	all := map[*Limit]Summary{}
	if t != nil {
		t.mu.Lock()
		defer t.mu.Unlock()
		maps.Copy(all, t.reached)
	}
	return all
}

// add counts a report, and reports whether it is to be logged.
func (t *Tally) add(l *Limit, vhost, subject string, at time.Time) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.reached == nil {
		t.reached = map[*Limit]Summary{}
	}
	s := t.reached[l]
	due := at.Sub(s.logged) >= logEvery
	if due {
		s.logged = at
	}
	t.reached[l] = Summary{s.Count + 1, at, subject, vhost, s.logged}
	return due
}

type handler struct {
	next  slog.Handler
	tally *Tally
}

// Enabled implements slog.Handler. Limits are counted even if the next handler discards warnings.
func (h handler) Enabled(ctx context.Context, level slog.Level) bool {
	return level >= slog.LevelWarn || h.next.Enabled(ctx, level)
}

// Handle implements slog.Handler.
func (h handler) Handle(ctx context.Context, r slog.Record) error {
	if l, vhost, subject := reported(r); (l != nil && !h.tally.add(l, vhost, subject, r.Time)) || !h.next.Enabled(ctx, r.Level) {
		return nil
	}
	return h.next.Handle(ctx, r)
}

// reported returns the limit and the affected object from a log record that Limit.Report wrote, or
// nil for any other record.
func reported(r slog.Record) (l *Limit, vhost, subject string) {
	if r.Message != message {
		return nil, "", ""
	}
	for a := range r.Attrs {
		switch a.Key {
		case "limit":
			l, _ = a.Value.Any().(*Limit)
		case "vhost":
			vhost = a.Value.String()
		case "subject":
			subject = a.Value.String()
		}
	}
	return l, vhost, subject
}

// WithAttrs implements slog.Handler.
func (h handler) WithAttrs(attrs []slog.Attr) slog.Handler {
	return handler{h.next.WithAttrs(attrs), h.tally}
}

// WithGroup implements slog.Handler.
func (h handler) WithGroup(name string) slog.Handler { return handler{h.next.WithGroup(name), h.tally} }
