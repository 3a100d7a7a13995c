package main

import (
	"encoding/json"
	"net/url"

	"github.com/spf13/cobra"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/tools/adminclient"
	"github.com/understudy-mq/understudy/cmd/internal/tools/console"
)

// parametersCommand returns the equivalents of rabbitmqctl's parameter commands.
func parametersCommand() *cobra.Command {
	return group("parameters", "Manage vhost parameters: shovels and federation upstreams", listParameters(),
		vhostVerb("show COMPONENT NAME", "Show a runtime parameter", cobra.ExactArgs(2),
			func(c *client, vhost string, args []string) error {
				return c.show(parameterPath(args[0], vhost, args[1]))
			}),
		setParameter(), deleteParameter())
}

func parameterPath(component, vhost, name string) string {
	return "/api/parameters/" + url.PathEscape(component) + "/" + url.PathEscape(vhost) + "/" + url.PathEscape(name)
}

func listParameters() *cobra.Command {
	titles := []string{"VHOST", "COMPONENT", "NAME", "VALUE"}
	row := func(p api.Parameter) []any { return []any{p.Vhost, p.Component, p.Name, string(p.Value)} }
	return vhostListVerb("List runtime parameters, such as federation upstreams", func(c *client, vhost string) error {
		if vhost == "" {
			return list(c, "/api/parameters", titles, row)
		}
		if _, err := c.Get(adminclient.VhostPath(vhost)); err != nil {
			return err
		}
		// The API selects a vhost only together with a component.
		return listWhere(c, "/api/parameters", titles, row, func(p api.Parameter) bool { return p.Vhost == vhost })
	})
}

func setParameter() *cobra.Command {
	cmd := vhostVerb("set COMPONENT NAME VALUE", "Set a runtime parameter, such as a federation upstream", cobra.ExactArgs(3),
		func(c *client, vhost string, args []string) error {
			if err := named(args[1]); err != nil {
				return err
			}
			if !json.Valid([]byte(args[2])) {
				return console.Usagef(`VALUE is not valid JSON: expected a value such as '{"uri":"amqp://HOST"}'`)
			}
			return c.Put(parameterPath(args[0], vhost, args[1]), api.NewParameter{Value: json.RawMessage(args[2])})
		})
	cmd.Long = `Set a parameter of a vhost. COMPONENT is shovel, federation-upstream or federation-upstream-set; VALUE is JSON with RabbitMQ's keys.`
	cmd.Example = `  understudy parameters set federation-upstream paris '{"uri":"amqp://USER:PASSWORD@paris.example.com"}'`
	return cmd
}

func deleteParameter() *cobra.Command {
	return vhostVerb("delete COMPONENT NAME", "Remove a runtime parameter, such as a federation upstream", cobra.ExactArgs(2),
		func(c *client, vhost string, args []string) error {
			if err := named(args[1]); err != nil {
				return err
			}
			return c.Delete(parameterPath(args[0], vhost, args[1]))
		})
}
