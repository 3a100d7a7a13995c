package admin

import (
	"bytes"
	"encoding/json"
	"encoding/json/jsontext"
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
	switch {
	case c == nil:
	case value[0] == '[' && json.Unmarshal(value, &list) == nil:
		picked := make([]any, len(list))
		for i, element := range list {
			picked[i] = c.pick(element)
		}
		return picked
	case value[0] == '{':
		return c.pickMembers(value)
	}
	return value
}

// pickMembers copies only the selected members of an object, because a listing selects few of a row's many.
func (c columns) pickMembers(object []byte) map[string]any {
	picked := make(map[string]any, len(c))
	d := jsontext.NewDecoder(bytes.NewBuffer(object), jsontext.AllowDuplicateNames(true), jsontext.AllowInvalidUTF8(true))
	_, _ = d.ReadToken() // the object is valid, so no read fails
	for d.PeekKind() == '"' {
		token, _ := d.ReadToken()
		name := token.String()
		member, _ := d.ReadValue()
		if inner, selected := c[name]; selected {
			picked[name] = inner.pick(json.RawMessage(member.Clone()))
		}
	}
	return picked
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
