package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/url"

	"github.com/spf13/cobra"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/text/safetext"
)

// binding is an api.Binding whose arguments keep their exact numbers.
type binding struct {
	api.Binding
	Arguments map[string]json.RawMessage `json:"arguments"`
}

var bindingTitles = []string{"VHOST", "SOURCE", "KEY", "TO", "DESTINATION", "ARGUMENTS"}

func bindingRow(b binding) []any {
	return []any{b.Vhost, b.Source, b.RoutingKey, b.DestinationType, b.Destination, objectCell(b.Arguments)}
}

func bindingsCommand() *cobra.Command {
	return group("bindings", "Manage bindings",
		listVerb("List bindings", "/api/bindings", bindingTitles, bindingRow),
		vhostVerb("show EXCHANGE DESTINATION",
			"Show the bindings from an exchange to a queue or an exchange", cobra.ExactArgs(2), showBindings),
		bindingVerb("add", "Bind a queue or an exchange to an exchange; succeeds if the binding exists", addBinding),
		bindingVerb("delete", "Delete the binding with this routing key and these arguments", deleteBinding))
}

// bindingVerb returns a subcommand for one binding. run gets the API path of the bindings between
// the given source and destination.
func bindingVerb(name, short string, run func(c *client, path string, b api.NewBinding) error) *cobra.Command {
	const example = `'{"x-match":"all","format":"pdf"}'`
	var arguments string
	var toExchange bool
	cmd := vhostVerb(name+" EXCHANGE DESTINATION [ROUTING-KEY]", short, cobra.RangeArgs(2, 3),
		func(c *client, vhost string, args []string) error {
			var b api.NewBinding
			if err := parseObject("--arguments", arguments, example, &b.Arguments); err != nil {
				return err
			}
			if len(args) == 3 {
				b.RoutingKey = args[2]
			}
			kind := "q"
			if toExchange {
				kind = "e"
			}
			return run(c, bindingsPath(vhost, args[0], kind, args[1]), b)
		})
	cmd.Example = "  understudy bindings " + safetext.ShellWord(name) + " orders invoices 'order.*'"
	cmd.Flags().BoolVar(&toExchange, "to-exchange", false, "DESTINATION is an exchange, not a queue")
	cmd.Flags().StringVar(&arguments, "arguments", "{}", "binding arguments as JSON, such as "+example)
	return cmd
}

func showBindings(c *client, vhost string, args []string) error {
	var all []json.RawMessage
	for _, kind := range []string{"e", "q"} {
		var some []json.RawMessage
		if err := c.Fetch(bindingsPath(vhost, args[0], kind, args[1]), &some); err != nil && !errors.As(err, new(api.NotFound)) {
			return err
		}
		all = append(all, some...)
	}
	if len(all) == 0 {
		return notListed(fmt.Sprintf("binding from %q to %q", args[0], args[1]))
	}
	return c.printObject([]byte(compact(all)))
}

// bindingsPath returns the API path of the bindings from an exchange to a queue (kind "q") or to an exchange ("e").
func bindingsPath(vhost, source, kind, destination string) string {
	return "/api/bindings/" + url.PathEscape(vhost) + "/e/" + url.PathEscape(source) + "/" + kind + "/" + url.PathEscape(destination)
}

func addBinding(c *client, path string, b api.NewBinding) error {
	return c.Post(path, b)
}

// deleteBinding looks the binding up, because the API identifies it by a key that the server
// derives.
func deleteBinding(c *client, path string, want api.NewBinding) error {
	var all []binding
	if err := c.Fetch(path, &all); err != nil {
		return err
	}
	for _, b := range all {
		if b.RoutingKey == want.RoutingKey && maps.EqualFunc(b.Arguments, want.Arguments, sameValue) {
			return c.Delete(path + "/" + url.PathEscape(b.PropertiesKey))
		}
	}
	return fmt.Errorf("no such binding with routing key %q and arguments %s: understudy bindings list shows the existing ones",
		want.RoutingKey, compact(want.Arguments))
}

// sameValue compares JSON values. It compares numbers as written, because a float64 would make
// neighbouring 64-bit IDs equal.
func sameValue(a, b json.RawMessage) bool {
	canonical := func(raw []byte) string {
		var v any
		d := json.NewDecoder(bytes.NewReader(raw))
		d.UseNumber()
		_ = d.Decode(&v) // both were parsed before
		return compact(v)
	}
	return canonical(a) == canonical(b)
}
