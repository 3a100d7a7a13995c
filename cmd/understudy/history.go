package main

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/tools/console"
)

func historyCommand() *cobra.Command {
	var ago time.Duration
	cmd := verb("history", "Show each node's past message counts, connections and message rates", cobra.NoArgs,
		func(c *client, _ []string) error {
			var h api.History
			if printed, err := c.get(fmt.Sprintf("/api/history?from=%d", time.Now().Add(-ago).UnixMilli()), &h); err != nil || printed {
				return err
			}
			titles := []string{"NODE", "TIME", "READY", "UNACKED", "CONNECTIONS", "PUBLISH/S", "DELIVER/S", "ACK/S"}
			var columns []int
			for _, field := range []string{"messages_ready", "messages_unacknowledged", "connections", "publish", "deliver_get", "ack"} {
				columns = append(columns, slices.Index(h.Fields, field))
			}
			var rows [][]any
			for _, node := range slices.Sorted(maps.Keys(h.Nodes)) {
				for _, sample := range h.Nodes[node] {
					row := []any{node, console.Time(int64(sample[0]))}
					for _, at := range columns {
						row = append(row, sample[1+at])
					}
					rows = append(rows, row)
				}
			}
			return table(c.out, titles, rows)
		})
	cmd.Flags().DurationVar(&ago, "ago", time.Minute, "how far back to start, up to a day; beyond an hour, samples are a minute apart")
	return cmd
}
