package ctl

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"text/tabwriter"

	"github.com/understudy-mq/understudy/cmd/internal/text/jsontext"
)

// object is a JSON object.
type object = map[string]any

// jsonText returns compact JSON with sorted keys, as RabbitMQ prints it.
func jsonText(v any) string { return string(jsontext.Marshal(v)) }

func (c *call) println(line string) {
	_, err := fmt.Fprintln(c.Stdout, line)
	c.broken = cmp.Or(c.broken, err)
}

// report prints a command's result: the value with --formatter json, or else the text.
func (c *call) report(text string, value any) {
	if c.printed = true; c.isJSON() {
		c.println(jsonText(value))
	} else if text != "" {
		c.println(text)
	}
}

// say prints a command's result that is plain text. With --formatter json, the text is in the field
// "message".
func (c *call) say(text string) { c.report(text, object{"message": text}) }

// sayValue prints a command's result that is plain text. With --formatter json, the text is in the
// field "value".
func (c *call) sayValue(text string) {
	c.report(text, object{"node": c.node, "result": "ok", "value": text})
}

// table prints rows in the format that the flags select. RabbitMQ prints an empty line for an
// empty table, except for the tables that it streams.
func (c *call) table(columns []string, rows []object, streamed bool) {
	c.printed = true
	switch format := c.flags["formatter"]; {
	case len(rows) == 0 && !streamed && format == "json":
		c.println("[]")
	case len(rows) == 0 && !streamed:
		c.println("")
	case format == "json":
		c.jsonTable(columns, rows)
	case len(rows) == 0:
	case format == "csv":
		c.textTable(columns, rows, true, ",", csvCell)
	default:
		if format == "pretty_table" {
			aligned := tabwriter.NewWriter(c.Stdout, 0, 0, 2, ' ', 0)
			defer func() { c.broken = errors.Join(c.broken, aligned.Flush()) }()
			c.Stdout = aligned
		}
		c.textTable(columns, rows, !c.on("silent") && c.flags["table-headers"] != "false", "\t", func(cell string) string { return cell })
	}
}

// csvCell quotes a cell. A text that a spreadsheet would take for a formula begins with an apostrophe.
func csvCell(cell string) string {
	_, notNumber := strconv.ParseFloat(cell, 64)
	if strings.IndexAny(strings.TrimLeft(cell, " "), "=+-@\t\r\n") == 0 && notNumber != nil {
		cell = "'" + cell
	}
	return `"` + strings.ReplaceAll(cell, `"`, `""`) + `"`
}

func (c *call) textTable(columns []string, rows []object, header bool, separator string, quote func(string) string) {
	if header {
		c.println(join(columns, separator, quote))
	}
	for _, row := range rows {
		c.println(join(columns, separator, func(name string) string { return quote(cellText(row[name])) }))
	}
}

func (c *call) jsonTable(columns []string, rows []object) {
	c.println("[")
	separator := ""
	for _, row := range rows {
		c.println(separator + "{" + join(columns, ",", func(name string) string {
			return jsonText(name) + ":" + jsonText(cellValue(row[name]))
		}) + "}")
		separator = ","
	}
	c.println("]")
}

func join[T any](list []T, separator string, text func(T) string) string {
	return strings.Join(convert(list, text), separator)
}

func convert[T, U any](list []T, f func(T) U) []U {
	result := make([]U, len(list))
	for i, v := range list {
		result[i] = f(v)
	}
	return result
}

func keys[V any](m map[string]V) []string { return slices.Sorted(maps.Keys(m)) }

// term is a cell that RabbitMQ prints as an Erlang term, with its different form in JSON.
type term struct {
	text  string
	value any
}

func cellText(v any) string {
	switch v := v.(type) {
	case nil:
		return ""
	case term:
		return v.text
	case []any:
		return "[" + join(v, ", ", cellText) + "]"
	}
	return fmt.Sprint(v)
}

func cellValue(v any) any {
	switch v := v.(type) {
	case nil:
		return ""
	case term:
		return v.value
	}
	return v
}

// fieldTable returns the cell for AMQP arguments or properties.
func fieldTable(v any) any {
	table, _ := v.(object)
	_, value := typed(table)
	return term{erlang(table), value}
}

var erlangEscapes = strings.NewReplacer(`\`, `\\`, `"`, `\"`, "\n", `\n`, "\t", `\t`, "\r", `\r`)

// erlang returns a value of a field table as an Erlang term.
func erlang(v any) string {
	switch v := v.(type) {
	case nil:
		return "undefined"
	case string:
		if v == "" {
			return "[]"
		}
		return `"` + erlangEscapes.Replace(v) + `"`
	case []any:
		return "[" + join(v, ",", erlang) + "]"
	case object:
		return "[" + join(keys(v), ",", func(k string) string { return "{" + erlang(k) + "," + erlang(v[k]) + "}" }) + "]"
	}
	return fmt.Sprint(v)
}

// typed returns the AMQP type of a value, and the value as RabbitMQ's JSON formatter has it.
func typed(v any) (kind string, value any) {
	switch v := v.(type) {
	case string:
		return "longstr", v
	case bool:
		return "bool", v
	case json.Number:
		if strings.ContainsAny(v.String(), ".eE") {
			return "double", v
		}
		return "long", v
	case []any: // RabbitMQ makes an object of these pairs, which loses elements of the same type
		return "array", convert(v, func(x any) []any {
			kind, value := typed(x)
			return []any{kind, value}
		})
	case object:
		return "table", convert(keys(v), func(k string) []any {
			kind, value := typed(v[k])
			return []any{k, kind, value}
		})
	}
	return "void", "undefined"
}

// pairs returns the cell for a map that RabbitMQ keeps as a list of pairs.
func pairs(v any, keyFormat string) term {
	m, _ := v.(object)
	text := join(keys(m), ", ", func(k string) string { return "{" + fmt.Sprintf(keyFormat, k) + ", " + cellText(m[k]) + "}" })
	return term{"[" + text + "]", convert(keys(m), func(k string) []any { return []any{k, m[k]} })}
}
