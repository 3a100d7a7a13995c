package bridge

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"

	amqp "github.com/rabbitmq/amqp091-go"
)

// definition parses a parameter's value, a JSON object, and collects validation errors in
// RabbitMQ's wording.
type definition struct {
	values map[string]any
	wrong  []string
}

// read decodes a parameter's value. Null fields, which some clients write, count as absent.
func read(value []byte) (*definition, error) {
	d := json.NewDecoder(bytes.NewReader(value))
	d.UseNumber()
	x := &definition{}
	if err := d.Decode(&x.values); err != nil || x.values == nil {
		return nil, fmt.Errorf("the value must be a JSON object")
	}
	maps.DeleteFunc(x.values, func(_ string, v any) bool { return v == nil })
	return x, nil
}

func (x *definition) fault(format string, args ...any) {
	x.wrong = append(x.wrong, fmt.Sprintf(format, args...))
}

// err returns all validation errors as one, or nil. Any key that is not in known is an error.
func (x *definition) err(name string, known []string) error {
	var unknown []string
	for key := range x.values {
		if !slices.Contains(known, key) {
			unknown = append(unknown, key)
		}
	}
	slices.Sort(unknown)
	if len(unknown) > 0 {
		x.fault("Unrecognised terms %q in %s", unknown, name)
	}
	if len(x.wrong) == 0 {
		return nil
	}
	return fmt.Errorf("%s", strings.Join(x.wrong, "\n"))
}

// value returns the first of the named fields that is present. Some settings have legacy names.
func (x *definition) value(names []string) (name string, v any, there bool) {
	for _, name := range names {
		if v, there := x.values[name]; there {
			return name, v, true
		}
	}
	return names[0], nil, false
}

func (x *definition) text(names ...string) string {
	name, v, there := x.value(names)
	s, ok := v.(string)
	if there && !ok {
		x.fault("%s should be binary, actually was %s", name, shown(v))
	}
	return s
}

func (x *definition) has(name string) bool {
	_, there := x.values[name]
	return there
}

func (x *definition) flag(names ...string) bool {
	name, v, there := x.value(names)
	b, ok := v.(bool)
	if there && !ok {
		x.fault("%s should be boolean, actually was %s", name, shown(v))
	}
	return b
}

// number returns a field as a non-negative integer, or otherwise if the field is absent.
func (x *definition) number(otherwise int, names ...string) int {
	name, v, there := x.value(names)
	if !there {
		return otherwise
	}
	n, ok := whole(v)
	if !ok {
		x.fault("%s should be a number greater than or equal to 0, actually was %s", name, shown(v))
	}
	return n
}

func whole(v any) (int, bool) {
	number, _ := v.(json.Number)
	n, err := number.Int64()
	return int(n), err == nil && n >= 0 && n <= math.MaxInt32
}

func (x *definition) choice(name string, choices ...string) string {
	v, there := x.values[name]
	if !there {
		return choices[0]
	}
	s, _ := v.(string)
	if !slices.Contains(choices, s) {
		x.fault("%s should be one of %q, actually was %s", name, choices, shown(v))
	}
	return s
}

// places parses a field that holds one broker URI or a list of them.
func (x *definition) places(name, owner, protocol string) (list []place) {
	v, there := x.values[name]
	if !there {
		x.fault("Key %q not found in %s", name, owner)
		return nil
	}
	uris, isList := v.([]any)
	if !isList {
		uris = []any{v}
	}
	if len(uris) == 0 {
		x.fault("%s has no URI", name)
	}
	for _, uri := range uris {
		text, ok := uri.(string)
		if !ok {
			x.fault("%s should be a URI or a list of URIs", name)
			continue
		}
		p, err := parseURI(text, protocol)
		if err != nil {
			x.fault("%s is not a valid URI: %v", name, err)
			continue
		}
		list = append(list, p)
	}
	return list
}

// table parses a field that holds AMQP arguments or headers as a JSON object.
func (x *definition) table(name string) amqp.Table {
	v, there := x.values[name]
	object, ok := v.(map[string]any)
	if list, isList := v.([]any); isList && len(list) == 0 { // Erlang encodes an empty object as []
		ok = true
	}
	if there && !ok {
		x.fault("%s should be an object, actually was %s", name, shown(v))
	}
	return tableOf(object)
}

func tableOf(object map[string]any) amqp.Table {
	t := amqp.Table{}
	for key, v := range object {
		t[key] = fieldOf(v)
	}
	return t
}

func fieldOf(v any) any {
	switch v := v.(type) {
	case json.Number:
		if n, err := v.Int64(); err == nil {
			return n
		}
		f, _ := v.Float64()
		return f
	case map[string]any:
		return tableOf(v)
	case []any:
		list := make([]any, len(v))
		for i := range v {
			list[i] = fieldOf(v[i])
		}
		return list
	}
	return v
}

// shown formats a value for an error message. It truncates the value and masks passwords, in case a
// URI was put into the wrong field.
func shown(v any) string {
	const limit = 64
	text, _ := json.Marshal(redacted(v))
	if len(text) > limit {
		return string(text[:limit]) + "..."
	}
	return string(text)
}
