package jsontable

import (
	"bytes"
	"encoding/json"
	"slices"
	"strings"

	"github.com/understudy-mq/understudy/core/message"
)

// SurvivesExactly reports whether a table has the same bytes after a trip through JSON text.
func SurvivesExactly(b []byte) bool { return len(b) == 0 || bytes.Equal(b, throughJSON(b)) }

// Survives reports whether a field table is unchanged by a conversion to JSON and back, apart from
// the order of keys and the widths of integers.
func Survives(b []byte) bool {
	if len(b) == 0 {
		return true
	}
	t, _ := message.ParseTable(b)
	for i := range t {
		if n, ok := message.Integer(t[i].Value); ok {
			t[i].Value = n
		}
	}
	return bytes.Equal(Sorted(message.AppendTable(nil, t)), throughJSON(b))
}

// Sorted returns a table with its outermost keys in order.
func Sorted(b []byte) []byte {
	t, _ := message.ParseTable(b)
	slices.SortStableFunc(t, func(x, y message.Field) int { return strings.Compare(x.Key, y.Key) })
	return message.AppendTable(nil, t)
}

// throughJSON returns the table that an import would read from an export of b, or nil.
func throughJSON(b []byte) []byte {
	text, _ := json.Marshal(DecodeRaw(b)) // valid raw JSON always encodes
	var object map[string]json.RawMessage
	if json.Unmarshal(text, &object) != nil {
		return nil
	}
	back, _ := Encode(object)
	return back
}
