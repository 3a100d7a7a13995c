package admin

import (
	"encoding/json"
	"net/url"
	"strings"
)

// columns are the fields that a query selects, each with the selection inside it. nil selects all.
type columns map[string]columns

// columnsOf reads the parameter columns: dotted paths with commas between them.
func columnsOf(q url.Values) columns {
	if q.Get("columns") == "" {
		return nil
	}
	all := columns{}
	for path := range strings.SplitSeq(q.Get("columns"), ",") {
		all.add(path)
	}
	return all
}

func (c columns) add(path string) {
	for {
		name, rest, deeper := strings.Cut(path, ".")
		inner, known := c[name]
		if !deeper || (known && inner == nil) {
			c[name] = nil
			return
		}
		if !known {
			c[name] = columns{}
		}
		c, path = c[name], rest
	}
}

// pick removes the other fields from a valid JSON value, and from each element of a list.
func (c columns) pick(value json.RawMessage) any {
	var list []json.RawMessage
	var object map[string]json.RawMessage
	switch {
	case c == nil:
	case value[0] == '[' && json.Unmarshal(value, &list) == nil:
		picked := make([]any, len(list))
		for i, element := range list {
			picked[i] = c.pick(element)
		}
		return picked
	case value[0] == '{' && json.Unmarshal(value, &object) == nil:
		picked := make(map[string]any, len(c))
		for name, member := range object {
			if inner, selected := c[name]; selected {
				picked[name] = inner.pick(member)
			}
		}
		return picked
	}
	return value
}

// chosen returns the selected columns of a row.
func chosen[T any](row T, selected columns) (any, error) {
	if selected == nil {
		return row, nil
	}
	b, err := json.Marshal(row)
	if err != nil {
		return nil, err
	}
	return selected.pick(b), nil
}
