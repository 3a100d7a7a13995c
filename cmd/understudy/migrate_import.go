package main

import (
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/understudy-mq/understudy/cmd/internal/admin/migrate"
	"github.com/understudy-mq/understudy/cmd/internal/tools/adminclient"
	"github.com/understudy-mq/understudy/cmd/internal/tools/console"
)

const exampleArguments = "http://admin:PASSWORD@rabbit.example.com:15672"

// withRabbitMQ adapts a subcommand that uses both brokers. Its first argument is the URL of RabbitMQ's
// management API, which never gets this cluster's login.
func withRabbitMQ(run func(c *client, there *adminclient.Client, args []string) error) func(*client, []string) error {
	return func(c *client, args []string) error {
		there := &adminclient.Client{User: "guest:guest", CA: c.CA}
		if err := aimAtRabbitMQ(there, args[0]); err != nil {
			return err
		}
		if _, err := there.Get("/api/whoami"); err != nil && strings.HasPrefix(err.Error(), "401 ") {
			return fmt.Errorf("RabbitMQ refuses the login: put an administrator's into the URL, as in %s", exampleArguments)
		} else if err != nil {
			return err
		}
		c.Timeout = importTimeout
		return run(c, there, args[1:])
	}
}

func importMigration() *cobra.Command {
	var x definitionsImport
	cmd := verb("import URL", "Import a running RabbitMQ's definitions and its version's rules, but leave its shovels and federation links there",
		cobra.ExactArgs(1),
		withRabbitMQ(func(c *client, there *adminclient.Client, _ []string) error {
			text, bridges, err := migrate.Importable(there.Get)
			if err != nil {
				return err
			}
			wanted, kept, err := migrate.KeepOwnChanges(c.Get, there.Get, text)
			if err != nil {
				return err
			}
			wanted, rules, err := migrate.WithRules(c.Get, there.Get, wanted)
			if err != nil {
				return err
			}
			x.client = c
			x.file = "RabbitMQ's definitions"
			if err := x.importText(wanted); err != nil {
				return err
			}
			for _, rule := range rules {
				fmt.Fprintln(c.Progress, console.Cell("The rule "+rule))
			}
			for _, change := range kept {
				fmt.Fprintln(c.Progress, console.Cell(change+", so it is not imported: make it the same at both brokers"))
			}
			if err := removeStale(c, there, text, x.dry); err != nil || bridges == 0 {
				return err
			}
			fmt.Fprintf(c.Progress, "Shovels and federation upstreams (%d) stay at RabbitMQ until you move them: see understudy migrate bridges\n", bridges)
			return nil
		}))
	cmd.Example = "  understudy migrate import " + exampleArguments
	x.addFlags(cmd)
	return cmd
}

// removeStale completes an import, and reports the objects that RabbitMQ has deleted since the last one.
func removeStale(c *client, there *adminclient.Client, imported []byte, dry bool) error {
	c.Activity = "comparing the definitions"
	list, err := migrate.Agree(c.Do, there.Get, imported, dry)
	for _, x := range list {
		outcome := "so it is removed here"
		if x.Kept != "" {
			outcome = "but is kept here (" + x.Kept + "): delete it by hand"
		} else if dry {
			outcome = "so it would be removed here"
		}
		fmt.Fprintln(c.Progress, console.Cell(fmt.Sprintf("vhost '%s': %s was deleted at RabbitMQ, %s", x.Vhost, x.Object, outcome)))
	}
	return err
}

func migrateBridges() *cobra.Command {
	var name, vhost string
	var back bool
	cmd := verb("bridges URL", "List the shovels and federation upstreams of both brokers, or move one", cobra.ExactArgs(1),
		withRabbitMQ(func(c *client, there *adminclient.Client, _ []string) error {
			switch {
			case name == "" && back:
				return console.Usagef("--back needs --move NAME")
			case name == "":
				return listBridges(c, there)
			case back:
				return moveBridge(c, c.Do, there.Do, vhost, name)
			}
			return moveBridge(c, there.Do, c.Do, vhost, name)
		}))
	cmd.Long = `List the shovels and federation upstreams of this cluster and of the RabbitMQ at URL, or move one.

A move starts a copy at the other broker, and deletes the original once the copy has run for a few seconds.
If they read an exchange, both forward its messages during that time.`
	cmd.Example = "  understudy migrate bridges " + exampleArguments + " --move archive"
	cmd.Flags().StringVar(&name, "move", "", "name of the shovel or federation upstream to move to this cluster")
	cmd.Flags().StringVar(&vhost, "vhost", "/", "name of the vhost")
	cmd.Flags().BoolVar(&back, "back", false, "move it to RabbitMQ instead")
	return cmd
}

func listBridges(c *client, there *adminclient.Client) error {
	list, err := migrate.Bridges(c.Do, there.Do)
	if err != nil {
		return err
	}
	if c.json {
		return c.result(list, "")
	}
	return tableOf(c.out, []string{"VHOST", "COMPONENT", "NAME", "AT RABBITMQ", "HERE"}, list, func(b migrate.Bridge) []any {
		return []any{b.Vhost, b.Component, b.Name, b.AtRabbitMQ, b.Here}
	})
}

func moveBridge(c *client, from, to migrate.Admin, vhost, name string) error {
	ctx, stop := console.Interruptible(context.Background())
	defer stop()
	fmt.Fprintln(c.Progress, "Starting a copy, and waiting until it runs.")
	next, err := migrate.MoveBridge(ctx, from, to, vhost, name)
	if err != nil {
		return err
	}
	return c.result(map[string]string{"moved": name, "next": next}, "'%s' has moved. %s", console.Cell(name), console.Cell(next))
}
