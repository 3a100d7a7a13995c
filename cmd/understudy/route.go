package main

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"

	"github.com/spf13/cobra"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/tools/console"
)

func routeMessage() *cobra.Command {
	var headers []string
	cmd := vhostVerb("route EXCHANGE ROUTING-KEY", "Show how a message would be routed, without publishing it", cobra.ExactArgs(2),
		func(c *client, vhost string, args []string) error {
			p := api.PublishMessage{RoutingKey: args[1]}
			for _, h := range headers {
				name, value, ok := strings.Cut(h, "=")
				if !ok {
					return console.Usagef("--header: %q is not NAME=VALUE", h)
				}
				if p.Properties.Headers == nil {
					p.Properties.Headers = map[string]json.RawMessage{}
				}
				p.Properties.Headers[name] = headerValue(value)
			}
			var way api.Route
			if printed, err := c.call(http.MethodPost, exchangePath(vhost, args[0])+"/route", p, &way); err != nil || printed {
				return err
			}
			return c.showRoute(&way)
		})
	cmd.Flags().StringArrayVar(&headers, "header", nil,
		"message header as NAME=VALUE, repeatable; a VALUE that is valid JSON keeps its type")
	cmd.Long = `Show how a message published to EXCHANGE with ROUTING-KEY would be routed: the exchanges, the
matching bindings and the queues. Nothing is published. The default exchange is amq.default.`
	return cmd
}

// headerValue returns the text if it is valid JSON, and otherwise the text as a JSON string.
func headerValue(text string) json.RawMessage {
	if json.Valid([]byte(text)) {
		return json.RawMessage(text)
	}
	return json.RawMessage(compact(text))
}

func (c *client) showRoute(way *api.Route) error {
	if err := tableOf(c.out, []string{"FROM", "KEY", "TO", "DESTINATION"}, way.Bindings, func(b api.Binding) []any {
		return []any{orDash(b.Source), orDash(b.RoutingKey), b.DestinationType, b.Destination}
	}); err != nil {
		return err
	}
	for from, to := range way.Alternates {
		fmt.Fprintf(c.out, "no binding of %s matches: the message goes to its alternate exchange %s\n",
			console.Cell(from), console.Cell(to))
	}
	if len(way.Delayed) > 0 {
		fmt.Fprintf(c.out, "delayed by %s\n", console.Cell(strings.Join(way.Delayed, ", ")))
	}
	if way.ByChance {
		fmt.Fprintln(c.out, "an exchange routes at random: the next message may take another route")
	}
	if len(way.Queues) == 0 {
		fmt.Fprintln(c.out, "unroutable: no queue matches")
		return nil
	}
	fmt.Fprintf(c.out, "routed to %s\n", console.Cell(strings.Join(way.Queues, ", ")))
	return nil
}
