package admin

import (
	"bytes"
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

// pick removes the other fields from a JSON value, and from each element of a list.
func (c columns) pick(v any) any {
	switch v := v.(type) {
	case []any:
		for _, element := range v {
			c.pick(element)
		}
	case map[string]any:
		for name, member := range v {
			if inner, selected := c[name]; !selected {
				delete(v, name)
			} else if inner != nil {
				inner.pick(member)
			}
		}
	}
	return v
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
	var object any
	d := json.NewDecoder(bytes.NewReader(b))
	d.UseNumber()
	if err := d.Decode(&object); err != nil {
		return nil, err
	}
	return selected.pick(object), nil
}
