package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/spf13/cobra"
)

// show prints the object or the objects at an API path.
func (c *client) show(path string) error {
	var raw json.RawMessage
	if err := c.Fetch(path, &raw); err != nil {
		return err
	}
	return c.printObject(raw)
}

// matching returns the items at an API path for which keep returns true. If there are none, it
// returns an error that names the object.
func matching[T any](c *client, path, object string, keep func(T) bool) (kept []json.RawMessage, err error) {
	err = eachListed(c, path, func(item T, text []byte) error {
		if keep(item) {
			kept = append(kept, bytes.Clone(text))
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	if kept == nil {
		return nil, notListed(object)
	}
	return kept, nil
}

func notListed(object string) error {
	return fmt.Errorf("there is no %s: the subcommand list shows the existing ones", object)
}

// showOne prints the first item at an API path for which keep returns true.
func showOne[T any](c *client, path, object string, keep func(T) bool) error {
	found, err := matching(c, path, object, keep)
	if err != nil {
		return err
	}
	return c.printObject(found[0])
}

// showAll prints all items at an API path for which keep returns true.
func showAll[T any](c *client, path, object string, keep func(T) bool) error {
	found, err := matching(c, path, object, keep)
	if err != nil {
		return err
	}
	return c.printObject([]byte(compact(found)))
}

// printObject prints a JSON object, or each in an array, as a table of properties. With --json it
// prints the JSON.
func (c *client) printObject(raw json.RawMessage) error {
	if c.json {
		return json.NewEncoder(c.out).Encode(raw)
	}
	var objects []json.RawMessage
	if json.Unmarshal(raw, &objects) != nil {
		objects = []json.RawMessage{raw}
	}
	var rows [][]any
	for i, object := range objects {
		if i > 0 {
			rows = append(rows, []any{"", ""})
		}
		rows = append(rows, propertyRows("", object)...)
	}
	return table(c.out, []string{"PROPERTY", "VALUE"}, rows)
}

// propertyRows returns the rows for a valid JSON value: one for each field of an object, in their
// order, and one for any other value.
func propertyRows(name string, raw json.RawMessage) (rows [][]any) {
	d := json.NewDecoder(bytes.NewReader(raw))
	first, _ := d.Token()
	text, isText := first.(string)
	switch {
	case name == "password_hash":
		return nil
	case isText || slices.Contains([]string{"null", "{}", "[]"}, string(raw)):
		return [][]any{{name, orDash(text)}}
	case first != json.Delim('{'):
		return [][]any{{name, string(raw)}}
	case name != "":
		name += "."
	}
	for d.More() {
		var value json.RawMessage
		key, err := d.Token()
		if err != nil || d.Decode(&value) != nil {
			break
		}
		rows = append(rows, propertyRows(name+fmt.Sprint(key), value)...)
	}
	return rows
}

// showVerb returns a show subcommand for objects that have a name and no vhost.
func showVerb(short string, path func(name string) string) *cobra.Command {
	return verb("show NAME", short, cobra.ExactArgs(1), func(c *client, args []string) error { return c.show(path(args[0])) })
}
