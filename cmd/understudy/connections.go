package main

import (
	"cmp"
	"fmt"
	"net/url"
	"sync"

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

// clientNames returns a function from a connection to the table cell with its client's name. The
// first call queries the node. If that fails the cells are "?", and the listing is still printed.
func (c *client) clientNames() func(connection string) string {
	names := sync.OnceValues(func() (map[string]string, error) {
		var all []api.Connection
		err := c.Fetch("/api/connections?columns=name,user_provided_name,container_id,client_id", &all)
		names := make(map[string]string, len(all))
		for _, x := range all {
			names[x.Name] = clientName(x)
		}
		return names, err
	})
	return func(connection string) string {
		all, err := names()
		if err != nil {
			return "?"
		}
		return orDash(all[connection])
	}
}
