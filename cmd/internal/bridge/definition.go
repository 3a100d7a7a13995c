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

// definition is a parameter's value: a JSON object. What is wrong with it is told in RabbitMQ's
// words.
type definition struct {
	values map[string]any
	wrong  []string
}

// read decodes a value. A field that is null is as good as none: some clients write those.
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

// err are all faults, nil for none. known are the keys that there are.
func (x *definition) err(name string, known []string) error {
	var unknown []string
	for key := range x.values {
		if !slices.Contains(known, key) {
			unknown = append(unknown, key)
		}
	}
	if slices.Sort(unknown); len(unknown) > 0 {
		x.fault("Unrecognised terms %q in %s", unknown, name)
	}
	if len(x.wrong) == 0 {
		return nil
	}
	return fmt.Errorf("%s", strings.Join(x.wrong, "\n"))
}

// value is that of the first of some names that is there: settings have old names, too.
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

// number reads a whole one that is not negative.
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

// places reads one URI or a list of them.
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

// table reads arguments or headers.
func (x *definition) table(name string) amqp.Table {
	v, there := x.values[name]
	object, ok := v.(map[string]any)
	if list, isList := v.([]any); isList && len(list) == 0 { // as Erlang writes an empty one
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

// shown is a value for an error: cut, and without a password that may stand in the wrong place.
func shown(v any) string {
	const limit = 64
	text, _ := json.Marshal(redacted(v))
	if len(text) > limit {
		return string(text[:limit]) + "..."
	}
	return string(text)
}
