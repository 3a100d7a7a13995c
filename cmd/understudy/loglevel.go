package main

import (
	"cmp"
	"encoding/json"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/monitor/logs"
	"github.com/understudy-mq/understudy/cmd/internal/tools/console"
)

func logLevelCommand() *cobra.Command {
	var components []string
	var lifetime time.Duration
	set := nodesVerb("set LEVEL", "Set the log level for a time: debug, info, warn, error or none", cobra.ExactArgs(1),
		func(c *client, nodes api.NodeChoice, args []string) error {
			level := strings.ToLower(args[0])
			return setLogLevel(c, api.LogLevelChange{NodeChoice: nodes, Components: components, Level: level, Seconds: lifetime.Seconds()})
		})
	set.Flags().DurationVar(&lifetime, "for", 30*time.Minute, "time after which the level ends; 0 keeps it until the node restarts")
	reset := nodesVerb("delete", "Return to the level of the setting log-level", cobra.NoArgs,
		func(c *client, nodes api.NodeChoice, _ []string) error {
			return setLogLevel(c, api.LogLevelChange{NodeChoice: nodes, Components: components, Level: api.LevelConfigured})
		})
	for _, cmd := range []*cobra.Command{set, reset} {
		cmd.Flags().StringSliceVar(&components, "component", nil, "any of "+strings.Join(logs.Components(), ", ")+" (default: all)")
	}
	show := verb("show", "Show each node's log levels, and when they end", cobra.NoArgs, showLogLevels)
	return group("log-level", "Change the log level of running nodes, by component and for a time", set, show, reset)
}

func setLogLevel(c *client, change api.LogLevelChange) error {
	if err := logs.Check(change); err != nil {
		return console.Usage(err)
	}
	if err := c.Put("/api/cluster/log-level", change); err != nil {
		return err
	}
	return showLogLevels(c, nil)
}

func showLogLevels(c *client, _ []string) error {
	var nodes []struct {
		Node   string         `json:"node"`
		Error  string         `json:"error,omitempty"`
		Levels []api.LogLevel `json:"log_levels"`
	}
	if err := c.Fetch(settingsPath, &nodes); err != nil {
		return err
	}
	if c.json {
		return json.NewEncoder(c.out).Encode(nodes)
	}
	var rows [][]any
	for _, n := range nodes {
		if n.Error != "" {
			rows = append(rows, []any{n.Node, "-", "unknown: " + n.Error, "-"})
		}
		for _, l := range n.Levels {
			until := "-"
			if l.Until != 0 {
				until = console.Time(l.Until)
			}
			rows = append(rows, []any{n.Node, cmp.Or(l.Component, "(default)"), l.Level, until})
		}
	}
	return table(c.out, []string{"NODE", "COMPONENT", "LEVEL", "UNTIL"}, rows)
}
