package jsontext

import (
	"encoding/json"
	"errors"
	"reflect"
	"regexp"
	"strings"
)

// Unmarshal is json.Unmarshal for text that scripts and templates write. It also accepts an empty
// list for an empty object and the reverse, because PHP, Lua and Erlang do not tell them apart, and
// integers and booleans in quotes. v is a pointer. A struct as a whole must be an object.
func Unmarshal(text []byte, v any) error {
	err := json.Unmarshal(text, v)
	t := reflect.TypeOf(v).Elem()
	if !errors.As(err, new(*json.UnmarshalTypeError)) || (t.Kind() == reflect.Struct && emptyList.Match(text)) {
		return err
	}
	return json.Unmarshal(conform(text, t), v)
}

var (
	quotedInteger = regexp.MustCompile(`^"-?(0|[1-9][0-9]*)"$`)
	emptyList     = regexp.MustCompile(`^\s*\[\s*\]\s*$`)
	emptyObject   = regexp.MustCompile(`^\s*\{\s*\}\s*$`)
)

// conform rewrites a valid JSON value to fit type t, for example "5" to 5, or [] to {}.
func conform(text json.RawMessage, t reflect.Type) json.RawMessage {
	switch kind := t.Kind(); {
	case t == reflect.TypeFor[json.RawMessage]():
	case kind == reflect.Pointer:
		return conform(text, t.Elem())
	case kind == reflect.Map, kind == reflect.Struct:
		return conformObject(text, t)
	case kind == reflect.Slice && emptyObject.Match(text):
		return json.RawMessage("[]")
	case kind == reflect.Bool && (string(text) == `"true"` || string(text) == `"false"`),
		reflect.Zero(t).CanInt() && quotedInteger.Match(text):
		return text[1 : len(text)-1]
	}
	return text
}

func conformObject(text json.RawMessage, t reflect.Type) json.RawMessage {
	if emptyList.Match(text) {
		return json.RawMessage("{}")
	}
	var members map[string]json.RawMessage
	if json.Unmarshal(text, &members) != nil || members == nil {
		return text
	}
	if t.Kind() == reflect.Map {
		for name, value := range members {
			members[name] = conform(value, t.Elem())
		}
		return Marshal(members)
	}
	for _, f := range reflect.VisibleFields(t) {
		if name, _, _ := strings.Cut(f.Tag.Get("json"), ","); name != "" && members[name] != nil {
			members[name] = conform(members[name], f.Type)
		}
	}
	return Marshal(members)
}

// Marshal returns v as JSON without HTML escapes, or nil if JSON cannot represent v.
func Marshal(v any) []byte {
	var text strings.Builder
	e := json.NewEncoder(&text)
	e.SetEscapeHTML(false)
	if e.Encode(v) != nil {
		return nil
	}
	return []byte(strings.TrimSuffix(text.String(), "\n"))
}
