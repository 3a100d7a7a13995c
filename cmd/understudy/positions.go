package main

import (
	"cmp"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/tools/console"
)

func positionsCommand() *cobra.Command {
	return group("positions", "Manage the positions of a stream's readers",
		listPositions(), showPosition(), setPosition(), deletePositions())
}

func positionPath(vhost, stream, name string) string {
	return queuePath(vhost, stream) + "/positions/" + url.PathEscape(name)
}

func listPositions() *cobra.Command {
	return vhostVerb("list STREAM", "List a stream's positions with their lag", cobra.ExactArgs(1),
		func(c *client, vhost string, args []string) error {
			titles := []string{"NAME", "OFFSET", "LAG", "MISSED", "READERS", "LAST USED"}
			return list(c, queuePath(vhost, args[0])+"/positions", titles, func(p api.Position) []any {
				return []any{p.Name, p.Offset, p.Lag, p.Missed, p.Readers, time.UnixMilli(p.Moved).UTC().Format(time.RFC3339)}
			})
		})
}

func showPosition() *cobra.Command {
	return vhostVerb("show STREAM NAME", "Show a position and its readers", cobra.ExactArgs(2),
		func(c *client, vhost string, args []string) error {
			var all []api.Position
			if err := c.Fetch(queuePath(vhost, args[0])+"/positions", &all); err != nil {
				return err
			}
			at := slices.IndexFunc(all, func(p api.Position) bool { return p.Name == args[1] })
			if at < 0 {
				return fmt.Errorf("stream %q has no position %q: see understudy positions list", args[0], args[1])
			}
			p := all[at]
			return c.result(p, "Offset %d, lag %d, missed %d, readers %d. The turn is with %s.",
				p.Offset, p.Lag, p.Missed, p.Readers, cmp.Or(p.Connection, "nobody"))
		})
}

func setPosition() *cobra.Command {
	var offset uint64
	var moment string
	var cmd *cobra.Command
	cmd = vhostVerb("set STREAM NAME", "Move a position to an offset or a time, or create it; its readers must be stopped", cobra.ExactArgs(2),
		func(c *client, vhost string, args []string) (err error) {
			var to api.PositionTarget
			switch f := cmd.Flags(); {
			case f.Changed("offset") == f.Changed("time"):
				return console.Usagef("expected either --offset or --time")
			case f.Changed("offset"):
				to.Offset = &offset
			default:
				if to.Time, err = parseTime(cmd, "time", moment); err != nil {
					return err
				}
			}
			_, err = c.Do(http.MethodPut, positionPath(vhost, args[0], args[1]), to)
			return err
		})
	cmd.Flags().Uint64Var(&offset, "offset", 0, "offset of the next message to read; 0 is the oldest")
	cmd.Flags().StringVar(&moment, "time", "", `continue with the messages that arrived at this time or later, such as "2h ago"`)
	return cmd
}

func deletePositions() *cobra.Command {
	return vhostVerb("delete STREAM NAME...", "Delete positions; their next readers start at their offset arguments", cobra.MinimumNArgs(2),
		func(c *client, vhost string, args []string) error {
			for _, name := range args[1:] {
				if err := c.Delete(positionPath(vhost, args[0], name)); err != nil {
					return err
				}
			}
			return nil
		})
}
