package logs

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// keptBytesMax bounds the recent debug lines, and separately the other recent lines.
	keptBytesMax = 1 << 20
	// valueBytesMax bounds a kept value. A longer one is dropped whole, because a truncated secret
	// may no longer be recognized.
	valueBytesMax = 16 << 10
	// fieldBytes is the approximate memory of a field without its text.
	fieldBytes = 48
)

// Log has a process's log levels and recent lines.
type Log struct {
	levels atomic.Pointer[levels]

	mu            sync.Mutex
	debug, others recent
}

// New returns a Log with the level of the setting log-level.
func New(level slog.Level) *Log {
	l := &Log{}
	l.levels.Store(&levels{configured: level, lowest: level, overrides: map[string]override{}})
	return l
}

// Logger returns a logger that filters by l's levels, and writes to out whatever out's own level.
func (l *Log) Logger(out *slog.Logger) *slog.Logger {
	return slog.New(handler{log: l, next: out.Handler()})
}

// line is a kept log record.
type line struct {
	at                 time.Time
	level              slog.Level
	component, message string
	fields             []field
}

// field is a formatted attribute.
type field struct {
	key, value string
	numeric    bool // a number, a time or a boolean
}

func fieldOf(a slog.Attr) field {
	v := a.Value.Resolve()
	f := field{key: a.Key, value: bounded(v.String())}
	switch v.Kind() {
	case slog.KindString, slog.KindGroup:
	case slog.KindAny:
		_, f.numeric = v.Any().([]uint64)
	default:
		f.numeric = true
	}
	return f
}

func bounded(text string) string {
	if len(text) > valueBytesMax {
		return fmt.Sprintf("(%d bytes)", len(text))
	}
	return strings.Clone(text) // the text may be a part of a large buffer
}

func (x *line) bytes() int {
	n := 2*fieldBytes + len(x.message)
	for _, f := range x.fields {
		n += fieldBytes + len(f.value)
	}
	return n
}

// recent is a queue of the newest lines.
type recent struct {
	lines   []*line
	bytes   int
	dropped int
}

func (r *recent) add(x *line) {
	r.lines = append(r.lines, x)
	r.bytes += x.bytes()
	for r.bytes > keptBytesMax {
		r.bytes -= r.lines[0].bytes()
		r.lines[0] = nil
		r.lines = r.lines[1:]
		r.dropped++
	}
}

func (l *Log) keep(x *line) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if x.level < slog.LevelInfo {
		l.debug.add(x)
	} else {
		l.others.add(x)
	}
}

// kept returns the recent lines, oldest first, and the number of earlier ones.
func (l *Log) kept() (lines []*line, dropped int) {
	l.mu.Lock()
	lines = slices.Concat(l.others.lines, l.debug.lines)
	dropped = l.others.dropped + l.debug.dropped
	l.mu.Unlock()
	slices.SortStableFunc(lines, func(a, b *line) int { return a.at.Compare(b.at) })
	return lines, dropped
}

type handler struct {
	log   *Log
	next  slog.Handler
	attrs []slog.Attr
}

func (h handler) Enabled(_ context.Context, level slog.Level) bool {
	return level >= h.log.levels.Load().lowest
}

func (h handler) Handle(ctx context.Context, r slog.Record) error {
	component := componentAt(r.PC)
	if r.Level < h.log.current().of(component).level {
		return nil
	}
	x := &line{at: r.Time, level: r.Level, component: component, message: bounded(r.Message)}
	x.fields = make([]field, 0, len(h.attrs)+r.NumAttrs())
	for _, a := range h.attrs {
		x.fields = append(x.fields, fieldOf(a))
	}
	for a := range r.Attrs {
		x.fields = append(x.fields, fieldOf(a))
	}
	h.log.keep(x)
	return h.next.Handle(ctx, r)
}

func (h handler) WithAttrs(attrs []slog.Attr) slog.Handler {
	return handler{h.log, h.next.WithAttrs(attrs), slices.Concat(h.attrs, attrs)}
}

func (h handler) WithGroup(name string) slog.Handler {
	return handler{h.log, h.next.WithGroup(name), h.attrs}
}
