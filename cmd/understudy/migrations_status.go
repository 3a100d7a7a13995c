package main

import (
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/tools/console"
)

func migrationStatus() *cobra.Command {
	return migrationVerb("status", "Show where each queue's messages and consumers are", func(c *client, vhosts []string) error {
		rows, err := c.Migrations(vhosts)
		if err != nil {
			return err
		}
		return printMigrations(c, rows)
	})
}

func printMigrations(c *client, rows []api.Migration) error {
	if c.json || len(rows) == 0 {
		return c.result(rows, "No migration runs.")
	}
	for i, m := range rows {
		if i > 0 {
			fmt.Fprintln(c.out)
		}
		fmt.Fprintf(c.out, "vhost '%s' and %s: %s, %s; %d messages to this cluster, %d to RabbitMQ\n",
			console.Cell(m.Vhost), console.Cell(m.From), m.Mode, m.State, m.MovedHere, m.MovedThere)
		if m.Reason != "" {
			fmt.Fprintln(c.out, console.Cell(m.Reason))
		}
		titles := []string{"QUEUE", "READY THERE", "CONSUMERS THERE", "READY HERE", "CONSUMERS HERE", "TOWARDS", "STRANDED", "OBSTACLE"}
		if err := section(c, titles, rowsOf(m.Queues, func(q api.MigratingQueue) []any {
			return []any{
				q.Name, q.ReadyThere, q.ConsumersThere, q.ReadyHere, q.ConsumersHere, orDash(q.Towards), q.Stranded, orDash(q.Obstacle),
			}
		})); err != nil {
			return err
		}
		if m.QueuesUnlisted > 0 {
			fmt.Fprintf(c.out, "and %d more queues\n", m.QueuesUnlisted)
		}
		remaining := "Remaining at RabbitMQ"
		if m.Mode == api.MigrationReturn || m.Mode == api.MigrationTried {
			remaining = "Remaining here"
		}
		printMigrationLines(c, "Blockers", m.Blockers)
		printMigrationLines(c, "Not carried", slices.Concat(m.NotCarried, m.Notes))
		stuck := func(line string) bool { return slices.Contains(m.Stuck, line) }
		printMigrationLines(c, "Different definitions", slices.DeleteFunc(m.Differences, stuck))
		printMigrationLines(c, remaining, slices.Concat(m.Stuck, m.Remaining))
	}
	return nil
}

func printMigrationLines(c *client, title string, lines []string) {
	if len(lines) > 0 {
		fmt.Fprintf(c.out, "\n%s:\n", title)
	}
	for _, line := range lines {
		fmt.Fprintln(c.out, "  "+console.Cell(line))
	}
}
