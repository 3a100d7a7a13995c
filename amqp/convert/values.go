package convert

import (
	"math"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/core/message/amqp10"
)

// textMax is the longest string in an AMQP 0-9-1 table that is converted to an AMQP 1.0 string.
// Longer ones become binaries.
const textMax = 4096

// shortMax is the maximum length of an AMQP 0-9-1 short string, such as a table's key.
const shortMax = 255

// text replaces invalid UTF-8, which AMQP 0-9-1 strings may contain and AMQP 1.0 strings may not.
func text[T ~string | ~[]byte](s T) T {
	if utf8.ValidString(string(s)) {
		return s
	}
	return T(strings.ToValidUTF8(string(s), "\uFFFD"))
}

// symbol converts s to a symbol, replacing non-ASCII characters with '?'.
func symbol(s string) amqp10.Symbol {
	return amqp10.Symbol(strings.Map(func(r rune) rune {
		if r > unicode.MaxASCII {
			return '?'
		}
		return r
	}, s))
}

// to10 converts an AMQP 0-9-1 field value to AMQP 1.0, or returns false if it has no equivalent.
func to10(value any) (any, bool) {
	switch x := value.(type) {
	case string:
		if len(x) > textMax || strings.ContainsRune(x, 0) || !utf8.ValidString(x) {
			return amqp10.Binary(x), true
		}
		return x, true
	case message.Timestamp:
		return milliTime(x), true
	case []byte:
		return amqp10.Binary(x), true
	case []any:
		list := make(amqp10.List, 0, len(x))
		for _, v := range x {
			if v, ok := to10(v); ok {
				list = append(list, v)
			}
		}
		return list, true
	case message.Table:
		return Map(x), true
	case message.Decimal:
		return nil, false
	}
	return value, true
}

// Map converts an AMQP 0-9-1 table to an AMQP 1.0 map.
func Map(t message.Table) amqp10.Map {
	m := make(amqp10.Map, 0, len(t))
	for _, f := range t {
		if v, ok := to10(f.Value); ok {
			m = append(m, amqp10.Pair{Key: text(f.Key), Value: v})
		}
	}
	return m
}

// to091 converts an AMQP 1.0 value to an AMQP 0-9-1 field value, or returns false if it has no
// equivalent.
func to091(value any) (any, bool) {
	switch x := value.(type) {
	case uint64:
		return int64(x), true
	case amqp10.Symbol:
		return string(x), true
	case amqp10.Binary:
		return string(x), true
	case amqp10.Timestamp:
		return message.Timestamp(max(x, 0) / 1000), true
	case amqp10.List:
		return list091(x), true
	case amqp10.Array:
		return list091(x), true
	case amqp10.Map:
		return Table(x), true
	case amqp10.UUID, amqp10.Char, amqp10.Decimal, amqp10.Described:
		return nil, false
	}
	return value, true
}

func list091(list []any) []any {
	out := make([]any, 0, len(list))
	for _, v := range list {
		if v, ok := to091(v); ok {
			out = append(out, v)
		}
	}
	return out
}

// Table converts an AMQP 1.0 map to an AMQP 0-9-1 table.
func Table(m amqp10.Map) message.Table {
	t := make(message.Table, 0, len(m))
	for _, p := range m {
		t = addTo091(t, p)
	}
	return t
}

// addTo091 appends a map entry to a table, unless AMQP 0-9-1 cannot represent its key or value.
func addTo091(t message.Table, p amqp10.Pair) message.Table {
	key, isText := amqp10.Text(p.Key)
	value, ok := to091(p.Value)
	if !isText || len(key) > shortMax || !ok {
		return t
	}
	return append(t, message.Field{Key: key, Value: value})
}

// milliTime converts an AMQP 0-9-1 timestamp from seconds to milliseconds. A value that would
// overflow is clamped.
func milliTime(x message.Timestamp) amqp10.Timestamp {
	return amqp10.Timestamp(min(x, math.MaxInt64/1000) * 1000)
}
