package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/understudy-mq/understudy/cmd/internal/admin/migrate"
	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/bridge"
	"github.com/understudy-mq/understudy/cmd/internal/text/safetext"
	"github.com/understudy-mq/understudy/cmd/internal/tools/console"
)

// migrationVerb returns a subcommand with the flag that selects vhosts.
func migrationVerb(use, short string, run func(c *client, vhosts []string) error) *cobra.Command {
	var vhosts []string
	cmd := verb(use, short, cobra.NoArgs, func(c *client, _ []string) error { return run(c, vhosts) })
	cmd.Flags().StringSliceVar(&vhosts, "vhosts", nil, "cover only these vhosts of this cluster, separated by commas")
	return cmd
}

func tryMigration() *cobra.Command {
	cmd := beginMigration("try", api.MigrationTry, "Copy RabbitMQ's live traffic to this cluster, without taking its messages")
	cmd.Long = `Copy RabbitMQ's live traffic to this cluster, until "migrate stop". Run "migrate import" first.

RabbitMQ's consumers still get every message, and nothing is published there. The copies pass through
one bounded queue in each vhost, which expires if the trial is abandoned. The command lists the traffic
that it cannot copy.`
	return cmd
}

func startMigration() *cobra.Command {
	cmd := beginMigration("start", api.MigrationMove, "Join RabbitMQ and this cluster, so that applications can move in any order")
	cmd.Long = `Join RabbitMQ and this cluster, until "migrate finish" or "migrate stop". Run "migrate import" first.

The cluster forwards jobs, broadcasts and replies in both directions, to the broker that has their
consumers. It continues after restarts and failovers. Run the command again to change its flags.`
	return cmd
}

func beginMigration(use, mode, short string) *cobra.Command {
	x := migrationFlags{api.NewMigration{Mode: mode}}
	cmd := migrationVerb(use, short, func(c *client, vhosts []string) error {
		there, err := x.rabbitMQ(c)
		if err != nil {
			return err
		}
		if vhosts, err = vhostsToMigrate(c, there, vhosts); err != nil {
			return err
		}
		rows, err := c.StartMigrations(vhosts, x.NewMigration)
		if err != nil {
			return err
		}
		return printMigrations(c, rows)
	})
	cmd.Example = fmt.Sprintf(`  understudy migrate %[1]s --from amqp://USER:PASSWORD@rabbit.example.com
  understudy migrate %[1]s --from amqp://USER:PASSWORD@rabbit.example.com --vhosts shop --queues '^orders'`, safetext.ShellWord(use))
	x.add(cmd)
	if mode == api.MigrationMove {
		x.addAccept(cmd)
	}
	return cmd
}

// vhostsToMigrate returns the vhosts that the flags select, all of which exist in this cluster.
func vhostsToMigrate(c *client, there migrate.Peer, vhosts []string) ([]string, error) {
	named := there.Broker.Vhost()
	if named != "" && len(vhosts) > 1 {
		return nil, console.Usagef("--from names a vhost, so --vhosts can name only the one that takes its place in this cluster")
	}
	local, err := peerAt(bridge.Broker{}, c.Client).Vhosts(context.Background())
	switch {
	case err != nil:
		return nil, err
	case len(vhosts) > 0:
	case named != "":
		vhosts = []string{named}
	default:
		if vhosts, err = there.Vhosts(context.Background()); err != nil {
			return nil, fmt.Errorf("cannot list RabbitMQ's vhosts (see --from-admin, or name them with --vhosts): %w", err)
		}
	}
	if len(vhosts) == 0 {
		return nil, errors.New("the user of --from sees no vhost at RabbitMQ: use an administrator")
	}
	for _, vhost := range vhosts {
		if !slices.Contains(local, vhost) {
			return nil, fmt.Errorf("this cluster has no vhost '%s': run understudy migrate import, or select others with --vhosts", vhost)
		}
	}
	return vhosts, nil
}

// runningMigrations returns the selected migrations, or an error if one is missing.
func runningMigrations(c *client, vhosts []string) (rows []api.Migration, names []string, err error) {
	if rows, err = c.Migrations(vhosts); err != nil {
		return nil, nil, err
	}
	for _, m := range rows {
		names = append(names, m.Vhost)
	}
	for _, vhost := range vhosts {
		if !slices.Contains(names, vhost) {
			return nil, nil, fmt.Errorf("vhost '%s' has no migration: see understudy migrate status", vhost)
		}
	}
	if len(rows) == 0 {
		return nil, nil, errors.New("no migration runs: start one with understudy migrate start")
	}
	return rows, names, nil
}

func finishMigration() *cobra.Command {
	var back bool
	cmd := migrationVerb("finish", "Move all remaining messages, and end the migration", func(c *client, vhosts []string) error {
		mode, emptied := api.MigrationFinish, "RabbitMQ"
		if back {
			mode, emptied = api.MigrationReturn, "This cluster"
		}
		_, vhosts, err := runningMigrations(c, vhosts)
		if err != nil {
			return err
		}
		rows, err := c.SettleMigrations(vhosts, mode)
		if err != nil {
			return err
		}
		left := migrate.Leftovers{Broker: emptied}
		for _, m := range rows {
			left.Stuck = append(left.Stuck, m.Stuck...)
		}
		if len(left.Stuck) > 0 {
			return left
		}
		for _, vhost := range vhosts {
			if _, err := c.EndMigration(vhost, api.MigrationStop); err != nil {
				return err
			}
		}
		return c.result(rows, "The migration has ended. %s has no messages and no clients in these vhosts: %s",
			emptied, console.Cell(strings.Join(vhosts, ", ")))
	})
	cmd.Long = `Move the messages of RabbitMQ's queues here, also of those without consumers. The migration ends once its
vhosts at RabbitMQ have had no messages and no clients for a minute. The command exits with 1 if messages
are left that cannot be moved. If you interrupt it, the cluster continues to move messages.`
	cmd.Flags().BoolVar(&back, "back", false, "empty this cluster into RabbitMQ instead")
	return cmd
}

func stopMigration() *cobra.Command {
	var purge, keep bool
	cmd := migrationVerb("stop", "End a trial or a migration, and leave the messages in place", func(c *client, vhosts []string) error {
		rows, _, err := runningMigrations(c, vhosts)
		if err != nil {
			return err
		}
		var lines []string
		for _, m := range rows {
			outcome, err := stopOne(c, m, purge, keep)
			if err != nil {
				return err
			}
			lines = append(lines, console.Cell(fmt.Sprintf("vhost '%s': %s", m.Vhost, outcome)))
		}
		return c.result(lines, "%s", strings.Join(lines, "\n"))
	})
	cmd.Flags().BoolVar(&purge, "purge", false, "after a trial, purge ALL queues of its vhosts in this cluster")
	cmd.Flags().BoolVar(&keep, "keep-copies", false, "after a trial, let a later migration treat the copies as real messages")
	cmd.MarkFlagsMutuallyExclusive("purge", "keep-copies")
	return cmd
}

func stopOne(c *client, m api.Migration, purge, keep bool) (outcome string, err error) {
	trial := m.IsTrial()
	if !trial && (purge || keep) {
		return "", fmt.Errorf("vhost '%s' has real messages and no trial: select the trial's vhosts with --vhosts", m.Vhost)
	}
	if !trial || keep {
		_, err := c.EndMigration(m.Vhost, api.MigrationStop)
		return "stopped. Each broker keeps the messages that it has.", err
	}
	copies, err := c.EndMigration(m.Vhost, api.MigrationTried)
	if copies && purge && err == nil {
		if copies, err = c.PurgeTrial(m.Vhost); copies && err == nil {
			err = fmt.Errorf("vhost '%s' still has unacknowledged, delayed or new messages: stop its clients, and run the command again", m.Vhost)
		}
	}
	if copies {
		return "the trial has ended. Before you migrate, remove its copies with: understudy migrate stop --purge", err
	}
	return "the trial has ended, and no copy is left.", err
}
