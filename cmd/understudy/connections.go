package main

import (
	"cmp"
	"errors"
	"fmt"
	"net/url"

	"github.com/spf13/cobra"

	"github.com/understudy-mq/understudy/cmd/internal/api"
)

func connectionsCommand() *cobra.Command {
	titles := []string{"NAME", "USER", "VHOST", "PROTOCOL", "TLS", "CHANNELS", "STATE", "CLIENT", "FAILOVER", "PUBLISHED/S", "DELIVERED/S"}
	return group("connections", "Manage client connections",
		verb("list", "List client connections", cobra.NoArgs, func(c *client, _ []string) error {
			return list(c, "/api/connections", titles, connectionRow)
		}),
		showVerb("Show a client connection; NAME is the first column of connections list", connectionPath),
		alias("delete", verb("close NAME", "Close a client connection; NAME is the first column of connections list", cobra.ExactArgs(1),
			func(c *client, args []string) error { return c.Delete(connectionPath(args[0])) })))
}

func connectionRow(x api.Connection) []any {
	failover := "noticed"
	if x.ExactResume {
		failover = "hidden"
	}
	row := []any{x.Name, x.User, x.Vhost, x.Protocol, x.SSL, x.Channels, x.State, orDash(clientName(x)), failover}
	if s := x.MessageStats; s != nil {
		return append(row, fmt.Sprintf("%.1f", s.PublishRate.Rate), fmt.Sprintf("%.1f", s.DeliverRate.Rate))
	}
	return append(row, "-", "-")
}

func connectionPath(name string) string { return "/api/connections/" + url.PathEscape(name) }

var consumerTitles = []string{"VHOST", "QUEUE", "TAG", "ACK", "PREFETCH", "CONNECTION", "CLIENT"}

func consumerRow(x api.Consumer, clientOf func(string) string) []any {
	connection := x.ChannelDetails.ConnectionName
	return []any{x.Queue.Vhost, x.Queue.Name, x.ConsumerTag, x.AckRequired, x.PrefetchCount, connection, clientOf(connection)}
}

func consumersCommand() *cobra.Command {
	return group("consumers", "Inspect consumers", clientListVerb("List consumers", "/api/consumers", consumerTitles, consumerRow),
		vhostVerb("show TAG", "Show the consumers with a tag", cobra.ExactArgs(1), showConsumers))
}

func showConsumers(c *client, vhost string, args []string) error {
	return showAll(c, "/api/consumers/"+url.PathEscape(vhost), fmt.Sprintf("consumer %q", args[0]),
		func(x api.Consumer) bool { return x.ConsumerTag == args[0] })
}

// clientName returns the name that a client gave itself: its connection name, container ID or
// client ID.
func clientName(x api.Connection) string {
	return cmp.Or(x.UserProvidedName, x.ContainerID, x.ClientID)
}

// clientLookups is the number of connections that a command about one object looks up singly, before it lists all.
const clientLookups = 20

// clientNames returns a function from a connection to the table cell with its client's name. It looks up the first lookups
// connections singly, and then lists all. If a request fails the cells are "?", and the listing is still printed.
func (c *client) clientNames(lookups int) func(connection string) string {
	const columns = "?columns=name,user_provided_name,container_id,client_id"
	names, listed := map[string]string{}, false
	var err error
	return func(connection string) string {
		switch _, known := names[connection]; {
		case known || listed || err != nil || connection == "":
		case len(names) < lookups:
			var x api.Connection
			if err = c.Fetch(connectionPath(connection)+columns, &x); errors.As(err, new(api.NotFound)) {
				err = nil
			}
			names[connection] = clientName(x)
		default:
			listed = true
			err = eachListed(c, "/api/connections"+columns, func(x api.Connection, _ []byte) error {
				names[x.Name] = clientName(x)
				return nil
			})
		}
		if err != nil {
			return "?"
		}
		return orDash(names[connection])
	}
}
