package main

import (
	"cmp"
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/understudy-mq/understudy/cmd/internal/admin/migrate"
	"github.com/understudy-mq/understudy/cmd/internal/bridge"
	"github.com/understudy-mq/understudy/cmd/internal/tools/adminclient"
	"github.com/understudy-mq/understudy/cmd/internal/tools/console"
)

func returnCommand() *cobra.Command {
	return group("return", "Prepare a return from this cluster to RabbitMQ", checkReturn(), exportReturn(), returnDelayed())
}

func checkReturn() *cobra.Command {
	cmd := verb("check URL", "Check what a running RabbitMQ cannot take back; read-only, and exits with 1 if there are blockers", cobra.ExactArgs(1),
		withRabbitMQ(func(c *client, there *adminclient.Client, _ []string) error {
			r, err := migrate.CheckReturn(c.Get, there.Get)
			if err != nil {
				return err
			}
			err = c.result(r, "RabbitMQ %s at %s", console.Cell(r.Version), there.URL)
			if err == nil && !c.json {
				err = printFindings(c, "AT RABBITMQ", r.InTheWay, r.Differs, r.NotCarried, r.Unseen, r.Caveats)
			}
			return cmp.Or(err, errorOfBlockers(r.InTheWay))
		}))
	cmd.Example = "  understudy migrate return check " + exampleArguments
	return cmd
}

func exportReturn() *cobra.Command {
	cmd := verb("export URL FILE", "Export the definitions in a form that a running RabbitMQ accepts", cobra.ExactArgs(2),
		withRabbitMQ(func(c *client, there *adminclient.Client, args []string) error {
			r, err := migrate.CheckReturn(c.Get, there.Get)
			if err != nil {
				return err
			}
			text, err := r.Definitions()
			if err != nil {
				return err
			}
			if err := writeNewFile("FILE", args[0], text); err != nil {
				return err
			}
			if err := c.result(r, "Wrote %s for RabbitMQ %s.", args[0], console.Cell(r.Version)); err != nil || c.json {
				return err
			}
			return printFindings(c, "", r.InTheWay, nil, nil, nil, nil)
		}))
	cmd.Long = `Export the definitions for the version and the plugins of the RabbitMQ at URL. The file lacks whatever that
RabbitMQ would refuse, and "migrate return check" names it. The file is written even if there are blockers.`
	cmd.Example = "  understudy migrate return export " + exampleArguments + " back.json"
	return cmd
}

func returnDelayed() *cobra.Command {
	var x migrate.DelayedReturn
	var to string
	cmd := verb("delayed URL", "Move the delayed messages to RabbitMQ, where they keep their due times", cobra.ExactArgs(1),
		withRabbitMQ(func(c *client, there *adminclient.Client, _ []string) (err error) {
			if x.To, err = bridge.ParseBroker(to, nil); err != nil {
				return console.Usagef("--to %v", err)
			}
			if x.To.Vhost() != "" {
				return console.Usagef("--to must name no vhost, because each keeps its name: select them with --vhosts")
			}
			ctx, stop := console.Interruptible(context.Background())
			defer stop()
			x.Here = c.Do
			x.There = there.Get
			n, err := x.Run(ctx)
			moved := console.Counted(n.Moved, "delayed message") + " moved"
			if n.Twice > 0 {
				moved += fmt.Sprintf(", of which %d were released or cancelled here meanwhile", n.Twice)
			}
			if err != nil {
				return fmt.Errorf("%w (%s; run the command again for the rest)", err, moved)
			}
			if n.DueSoon > 0 {
				moved += fmt.Sprintf("; %d that are almost due stay for the migration to forward", n.DueSoon)
			}
			return c.result(n, "%s.", moved)
		}))
	cmd.Example = "  understudy migrate return delayed " + exampleArguments + " --to amqp://admin:PASSWORD@rabbit.example.com"
	cmd.Flags().StringVar(&to, "to", "", "AMQP URI of the same RabbitMQ, without a vhost")
	cmd.Flags().StringSliceVar(&x.Vhosts, "vhosts", nil, "cover only these vhosts of this cluster, separated by commas")
	_ = cmd.MarkFlagRequired("to")
	return cmd
}
