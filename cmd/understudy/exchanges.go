package main

import (
	"net/url"

	"github.com/spf13/cobra"

	"github.com/understudy-mq/understudy/cmd/internal/api"
)

func exchangesCommand() *cobra.Command {
	return group("exchanges", "Manage exchanges",
		listVerb("List exchanges", "/api/exchanges", []string{"VHOST", "NAME", "TYPE", "DURABLE", "AUTO-DELETE", "INTERNAL"},
			func(x api.Exchange) []any {
				return []any{x.Vhost, x.Name, x.Type, x.Durable, x.AutoDelete, x.Internal}
			}),
		vhostVerb("show NAME", "Show an exchange's type and arguments", cobra.ExactArgs(1),
			func(c *client, vhost string, args []string) error { return c.show(exchangePath(vhost, args[0])) }),
		addExchange(), deleteExchange(), routeMessage())
}

func exchangePath(vhost, name string) string {
	return "/api/exchanges/" + url.PathEscape(vhost) + "/" + url.PathEscape(name)
}

func addExchange() *cobra.Command {
	const example = `'{"alternate-exchange":"unrouted"}'`
	var arguments string
	x := api.NewExchange{Durable: new(api.Bool(true))}
	cmd := vhostVerb("add NAME", "Declare a durable exchange; succeeds if an identical one exists", cobra.ExactArgs(1),
		func(c *client, vhost string, args []string) error {
			if err := parseObject("--arguments", arguments, example, &x.Arguments); err != nil {
				return err
			}
			return c.Put(exchangePath(vhost, args[0]), x)
		})
	cmd.Example = "  understudy exchanges add orders --type topic"
	f := cmd.Flags()
	f.StringVar(&x.Type, "type", "direct", "direct, topic, fanout, headers, or an x- type such as x-consistent-hash")
	f.BoolVar((*bool)(&x.AutoDelete), "auto-delete", false, "delete the exchange when its last binding is removed")
	f.BoolVar((*bool)(&x.Internal), "internal", false, "accept messages only from other exchanges")
	f.StringVar(&arguments, "arguments", "{}", "exchange arguments as JSON, such as "+example)
	return cmd
}

func deleteExchange() *cobra.Command {
	var ifUnused bool
	cmd := vhostVerb("delete NAME", "Delete an exchange and its bindings", cobra.ExactArgs(1),
		func(c *client, vhost string, args []string) error {
			if err := named(args[0]); err != nil {
				return err
			}
			path := exchangePath(vhost, args[0])
			if ifUnused {
				path += "?if-unused=true"
			}
			return c.Delete(path)
		})
	cmd.Flags().BoolVar(&ifUnused, "if-unused", false, "delete the exchange only if nothing is bound to it")
	return cmd
}
