package route

import (
	"fmt"
	"slices"
	"strings"

	"github.com/understudy-mq/understudy/core/message"
)

// match is the condition of a headers binding.
type match struct {
	any    bool // one matching field is enough (x-match any)
	fields []message.Field
}

// parseMatch reads a binding's arguments. Fields whose key begins with "x-" count only for the
// kinds "-with-x", and x-match itself never does.
func parseMatch(args message.Table) (*match, error) {
	kind := "all"
	if v, ok := args.Get("x-match"); ok {
		if kind, ok = v.(string); !ok {
			return nil, fmt.Errorf("%w type (value %v); expected longstr", ErrMatch, v)
		}
	}
	base, withX := strings.CutSuffix(kind, "-with-x")
	if base != "all" && base != "any" {
		return nil, fmt.Errorf("%w value %q; expected all, any, all-with-x, or any-with-x", ErrMatch, kind)
	}
	m := &match{any: base == "any"}
	for _, f := range args {
		if f.Key != "x-match" && (withX || !strings.HasPrefix(f.Key, "x-")) {
			m.fields = append(m.fields, f)
		}
	}
	return m, nil
}

// holds reports whether the message being routed matches a headers binding. A binding without
// fields always matches with x-match all, and never with any.
func (m *match) holds(w *walk) bool {
	for i := range m.fields {
		w.steps += weigh(m.fields[i].Value)
		if w.headers.has(&m.fields[i]) == m.any {
			return m.any
		}
	}
	return !m.any
}

// headers holds a message's headers, which are decoded on first use.
type headers struct {
	read  func() message.Table
	table message.Table
	index map[string]any // only for a long table, so that matching stays linear
	texts map[string]any // byte arrays that selectors have read as text
	wait  *int64         // the result of Wait, once known
}

// indexFrom is the number of headers from which they are indexed in a map.
const indexFrom = 16

func (h *headers) open() {
	if h.read == nil {
		return
	}
	h.table = h.read()
	h.read = nil
	if len(h.table) < indexFrom {
		return
	}
	h.index = make(map[string]any, len(h.table))
	for _, f := range h.table {
		if _, double := h.index[f.Key]; !double {
			h.index[f.Key] = f.Value
		}
	}
}

// waits reports whether the headers ask for a delay.
func (h *headers) waits() bool {
	if h.wait == nil {
		wait := Wait(h.table)
		h.wait = &wait
	}
	return *h.wait > 0
}

// has reports whether the headers match a binding's field. A void value requires only that the key
// is present.
func (h *headers) has(want *message.Field) bool {
	value, ok := h.get(want.Key)
	return ok && (want.Value == nil || equal(value, want.Value))
}

func (h *headers) get(key string) (value any, ok bool) {
	if h.index != nil {
		value, ok = h.index[key]
		return value, ok
	}
	return h.table.Get(key)
}

// equal compares two field values as RabbitMQ (Erlang's =:=) does: whole numbers and timestamps by
// value whatever their width, floats likewise, longstr and byte arrays by their bytes, tables and
// arrays field by field in order. A whole number is never equal to a float.
func equal(a, b any) bool {
	switch x := a.(type) {
	case message.Table:
		y, ok := b.(message.Table)
		return ok && slices.EqualFunc(x, y, func(f, g message.Field) bool { return f.Key == g.Key && equal(f.Value, g.Value) })
	case []any:
		y, ok := b.([]any)
		return ok && slices.EqualFunc(x, y, equal)
	case []byte:
		return equalText(x, b)
	case string:
		return equalText(x, b)
	case float32:
		return equalFloat(float64(x), b)
	case float64:
		return equalFloat(x, b)
	case bool:
		y, ok := b.(bool)
		return ok && x == y
	case message.Decimal:
		y, ok := b.(message.Decimal)
		return ok && x == y
	case nil:
		return b == nil
	}
	x, xNegative, ok := whole(a)
	y, yNegative, both := whole(b)
	return ok && both && x == y && xNegative == yNegative
}

func equalText[T string | []byte](a T, b any) bool {
	switch y := b.(type) {
	case string:
		return string(a) == y
	case []byte:
		return string(a) == string(y)
	}
	return false
}

func equalFloat(a float64, b any) bool {
	switch y := b.(type) {
	case float32:
		return a == float64(y)
	case float64:
		return a == y
	}
	return false
}

// whole returns an integer as two's complement bits and a sign, which also represents values above
// the range of int64.
func whole(v any) (bits uint64, negative, ok bool) {
	if t, isTime := v.(message.Timestamp); isTime {
		return uint64(t), false, true
	}
	n, ok := message.Integer(v)
	return uint64(n), n < 0, ok
}
