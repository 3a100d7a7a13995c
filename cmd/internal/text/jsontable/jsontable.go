package jsontable

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/understudy-mq/understudy/core/message"
)

// Decode converts an encoded field table to JSON values. It returns an empty map for an absent or
// invalid table; the state machine stores only valid ones.
func Decode(b []byte) map[string]any {
	t, err := message.ParseTable(b)
	if err != nil {
		return map[string]any{}
	}
	return plainTable(t)
}

// Listed converts an encoded table of arguments to JSON values for an API listing. As in RabbitMQ,
// an AMQP void value becomes "undefined".
func Listed(b []byte) map[string]any {
	arguments := Decode(b)
	for key, value := range arguments {
		if value == nil {
			arguments[key] = "undefined"
		}
	}
	return arguments
}

func plainTable(t message.Table) map[string]any {
	out := make(map[string]any, len(t))
	for _, f := range slices.Backward(t) { // the first of duplicate keys wins, as in the state machine
		out[f.Key] = plain(f.Value)
	}
	return out
}

// plain converts a table's value to a type that JSON can represent.
func plain(v any) any {
	switch v := v.(type) {
	case message.Table:
		return plainTable(v)
	case []any:
		out := make([]any, len(v))
		for i := range v {
			out[i] = plain(v[i])
		}
		return out
	case message.Timestamp:
		return time.Unix(int64(v), 0).UTC().Format(time.RFC3339)
	case message.Decimal:
		return float64(v.Value) / math.Pow10(int(v.Scale))
	case float64:
		if math.IsNaN(v) || math.IsInf(v, 0) {
			return fmt.Sprint(v)
		}
	case float32:
		return plain(float64(v))
	}
	return v
}

// DecodeRaw converts an encoded field table to a map of JSON texts, which Encode can convert back.
func DecodeRaw(b []byte) map[string]json.RawMessage {
	out := map[string]json.RawMessage{}
	for key, v := range Decode(b) {
		text, err := json.Marshal(withFractions(v))
		if err != nil {
			continue // unreachable: plain returns only JSON types
		}
		out[key] = text
	}
	return out
}

// withFractions gives whole doubles a fraction, so that Encode does not read them as integers.
func withFractions(v any) any {
	switch x := v.(type) {
	case map[string]any:
		for key := range x {
			x[key] = withFractions(x[key])
		}
	case []any:
		for i := range x {
			x[i] = withFractions(x[i])
		}
	case float64:
		if x == math.Trunc(x) && math.Abs(x) < 1e21 { // larger ones are written with an exponent
			return json.Number(strconv.FormatFloat(x, 'f', 1, 64))
		}
	}
	return v
}

// Encode converts a JSON object to a field table with sorted keys. Whole numbers become 64-bit
// integers, and other numbers doubles. An error names the key that cannot be encoded, or the limit
// that is exceeded.
func Encode(object map[string]json.RawMessage) ([]byte, error) {
	values := make(map[string]any, len(object))
	for key, raw := range object {
		d := json.NewDecoder(bytes.NewReader(raw))
		d.UseNumber()
		var v any
		if err := d.Decode(&v); err != nil {
			return nil, fmt.Errorf("'%s': %w", key, err)
		}
		values[key] = v
	}
	t, err := tableFrom(values, 1)
	if err != nil {
		return nil, err
	}
	b := message.AppendTable(nil, t)
	return b, message.Check(b)
}

func tableFrom(object map[string]any, depth int) (message.Table, error) {
	if depth > message.TableDepthMax {
		return nil, fmt.Errorf("more than %d levels", message.TableDepthMax)
	}
	t := make(message.Table, 0, len(object))
	for _, key := range slices.Sorted(maps.Keys(object)) {
		if len(key) > math.MaxUint8 {
			return nil, fmt.Errorf("a key has %d bytes, at most %d are allowed", len(key), math.MaxUint8)
		}
		v, err := fieldFrom(object[key], depth)
		if err != nil {
			return nil, fmt.Errorf("'%s': %w", key, err)
		}
		t = append(t, message.Field{Key: key, Value: v})
	}
	return t, nil
}

func fieldFrom(v any, depth int) (any, error) {
	switch v := v.(type) {
	case map[string]any:
		return tableFrom(v, depth+1)
	case []any:
		if depth >= message.TableDepthMax {
			return nil, fmt.Errorf("more than %d levels", message.TableDepthMax)
		}
		list := make([]any, len(v))
		for i := range v {
			var err error
			if list[i], err = fieldFrom(v[i], depth+1); err != nil {
				return nil, err
			}
		}
		return list, nil
	case json.Number:
		return numberFrom(v.String())
	}
	return v, nil // string, bool or nil
}

func numberFrom(text string) (any, error) {
	if !strings.ContainsAny(text, ".eE") {
		n, err := strconv.ParseInt(text, 10, 64)
		if err != nil {
			return nil, errors.New("a whole number must fit 64 bits")
		}
		return n, nil
	}
	f, err := strconv.ParseFloat(text, 64)
	if err != nil {
		return nil, fmt.Errorf("%s is out of the range of a double", text)
	}
	return f, nil
}
