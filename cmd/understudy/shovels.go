package main

import (
	"encoding/json"
	"net/url"

	"github.com/spf13/cobra"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/tools/console"
)

func shovelsCommand() *cobra.Command {
	return group("shovels", "Manage shovels, which move messages between queues, vhosts and brokers", listShovels(), setShovel(),
		vhostVerb("show NAME", "Show a shovel's state", cobra.ExactArgs(1), showShovel),
		onShovel("delete", "Delete a shovel", ""), onShovel("restart", "Restart a shovel", "/restart"))
}

func listShovels() *cobra.Command {
	return listVerb("List shovels and their states",
		"/api/shovels", []string{"VHOST", "NAME", "STATE", "NODE", "FROM", "TO", "FORWARDED", "REASON"},
		func(s api.Shovel) []any {
			return []any{s.Vhost, s.Name, s.State, s.Node, s.SourceURI, s.DestinationURI, s.Forwarded, s.Reason}
		})
}

func setShovel() *cobra.Command {
	cmd := vhostVerb("set NAME DEFINITION", "Create or replace a shovel", cobra.ExactArgs(2),
		func(c *client, vhost string, args []string) error {
			if err := named(args[0]); err != nil {
				return err
			}
			if !json.Valid([]byte(args[1])) {
				return console.Usagef(`DEFINITION is not a JSON object such as '{"src-uri":"amqp://","src-queue":"a","dest-uri":"amqp://","dest-queue":"b"}'`)
			}
			return c.Put(parameterPath("shovel", vhost, args[0]), api.NewParameter{Value: json.RawMessage(args[1])})
		})
	cmd.Long = `Create or replace a shovel. DEFINITION is JSON with RabbitMQ's keys. A URI without a host, amqp://,
means this cluster.`
	cmd.Example = `  understudy shovels set archive '{"src-uri":"amqp://","src-queue":"orders","dest-uri":"amqp://","dest-queue":"archive"}'`
	return cmd
}

func onShovel(name, short, path string) *cobra.Command {
	return vhostVerb(name+" NAME", short, cobra.ExactArgs(1), func(c *client, vhost string, args []string) error {
		if err := named(args[0]); err != nil {
			return err
		}
		return c.Delete(shovelPath(vhost, args[0]) + path)
	})
}

func showShovel(c *client, vhost string, args []string) error {
	if err := named(args[0]); err != nil {
		return err
	}
	return c.show(shovelPath(vhost, args[0]))
}

func shovelPath(vhost, name string) string {
	return "/api/shovels/vhost/" + url.PathEscape(vhost) + "/" + url.PathEscape(name)
}
