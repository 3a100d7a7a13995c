package main

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/config"
	"github.com/understudy-mq/understudy/cmd/internal/tools/adminclient"
	"github.com/understudy-mq/understudy/cmd/internal/tools/console"
)

const settingsPath = "/api/cluster/settings"

func settingsCommand() *cobra.Command {
	return group("settings", "Show the nodes' settings, and reload them without a restart", showSettingsCommand(), reloadCommand())
}

func showSettingsCommand() *cobra.Command {
	all := false
	cmd := verb("show [NAME...]", "Show the settings that are in force on each node, without secrets", cobra.ArbitraryArgs,
		func(c *client, names []string) error {
			var nodes []api.NodeSettings
			if err := c.Fetch(settingsPath, &nodes); err != nil {
				return err
			}
			unknown := slices.Clone(names)
			for i := range nodes {
				nodes[i].Settings = slices.DeleteFunc(nodes[i].Settings, func(s api.Setting) bool {
					unknown = slices.DeleteFunc(unknown, func(name string) bool { return name == s.Name })
					if len(names) > 0 {
						return !slices.Contains(names, s.Name)
					}
					return !all && s.Origin == api.OriginDefault
				})
			}
			if len(unknown) > 0 {
				return console.Usagef("no such setting: %s (understudy settings show --all lists them)", strings.Join(unknown, ", "))
			}
			if c.json {
				return json.NewEncoder(c.out).Encode(nodes)
			}
			return printSettings(c, nodes)
		})
	cmd.Aliases = []string{"list"}
	cmd.Flags().BoolVar(&all, "all", false, "include the settings that were not given")
	return cmd
}

func printSettings(c *client, nodes []api.NodeSettings) error {
	var rows [][]any
	changedBy := map[bool]string{true: "reload", false: "restart"}
	for _, n := range nodes {
		for _, s := range n.Settings {
			rows = append(rows, []any{s.Name, n.Node, orDash(s.Value), changedBy[s.Reloadable], s.Origin})
		}
	}
	slices.SortStableFunc(rows, func(a, b []any) int { return cmp.Compare(a[0].(string), b[0].(string)) })
	err := table(c.out, []string{"SETTING", "NODE", "VALUE", "CHANGED BY", "ORIGIN"}, rows)
	for _, n := range nodes {
		printSettingChanges(c, n.Node, "needs a restart", n.Restart)
		if n.Error != "" {
			fmt.Fprintf(c.out, "%s: unknown: %s\n", n.Node, console.Cell(n.Error))
		}
	}
	return err
}

func printSettingChanges(c *client, node, state string, changes []api.SettingChange) {
	for _, x := range changes {
		fmt.Fprintf(c.out, "%s: %s: %s: %s -> %s\n", node, state, x.Name, console.Cell(orDash(x.From)), console.Cell(orDash(x.To)))
	}
}

// printDifferentSettings prints a line for each setting that differs between the nodes.
func printDifferentSettings(c *client, s *api.Status) {
	for _, d := range s.DifferentSettings {
		var values []string
		for _, node := range slices.Sorted(maps.Keys(d.Values)) {
			values = append(values, cmp.Or(d.Values[node], "unset")+" on "+node)
		}
		fmt.Fprintf(c.out, "setting %s differs: %s\n", d.Name, console.Cell(strings.Join(values, ", ")))
	}
}

func reloadCommand() *cobra.Command {
	var r api.Reload
	var data, file string
	cmd := nodesVerb("reload", "Apply the nodes' settings files, and list the changes that need a restart", cobra.NoArgs,
		func(c *client, nodes api.NodeChoice, _ []string) error {
			r.NodeChoice = nodes
			if file != "" && data == "" {
				s, err := config.Load(&pflag.FlagSet{}, file, os.Environ())
				if err != nil {
					return fmt.Errorf("%w\nnothing has changed", err)
				}
				data = s.Data
			}
			if data != "" {
				c.Client = *adminclient.OverSocket(data)
				r.Local = len(r.Nodes) == 0
			}
			var results []api.Reloaded
			if printed, err := c.call(http.MethodPost, settingsPath+"/reload", r, &results); err != nil || printed {
				return err
			}
			for _, n := range results {
				printReloaded(c, n, r.DryRun)
			}
			return nil
		})
	cmd.Long = `Make each node read its own settings file, or RabbitMQ's configuration files, again. The log level,
limits, alarms and trace sampling change at once; other changes are listed as needing a restart.
Flags and environment variables still override the file. If a node's file has an error, or a node
does not answer, no node changes. A standby is a cluster of its own: reload it separately.`
	cmd.Flags().BoolVar(&r.DryRun, "dry-run", false, "check the files and list the changes, but apply none")
	cmd.Flags().StringVar(&data, "data", "", "data directory of a running node on this host: reload that node, without a login")
	cmd.Flags().StringVar(&file, "config", "", "settings file of a running node on this host: reload that node, without a login")
	return cmd
}

func printReloaded(c *client, r api.Reloaded, dryRun bool) {
	printSettingChanges(c, r.Node, map[bool]string{false: "changed", true: "would change"}[dryRun], r.Changed)
	printSettingChanges(c, r.Node, "needs a restart", r.Restart)
	if len(r.Changed)+len(r.Restart) == 0 {
		fmt.Fprintf(c.out, "%s: no changes\n", r.Node)
	}
	for _, note := range r.Notes {
		fmt.Fprintf(c.out, "%s: note: %s\n", r.Node, console.Cell(note))
	}
}

// nodesVerb returns a subcommand that changes all nodes, or those of the flag --node.
func nodesVerb(use, short string, args cobra.PositionalArgs, run func(*client, api.NodeChoice, []string) error) *cobra.Command {
	var given []string
	cmd := verb(use, short, args, func(c *client, args []string) error {
		var choice api.NodeChoice
		for _, list := range given {
			for text := range strings.SplitSeq(list, ",") {
				id, err := strconv.ParseUint(strings.TrimPrefix(text, api.NodePrefix), 10, 64)
				if err != nil {
					return console.Usagef("--node: %q is not a node id, such as 2", text)
				}
				choice.Nodes = append(choice.Nodes, id)
			}
		}
		return run(c, choice, args)
	})
	cmd.Flags().StringArrayVar(&given, "node", nil, "ids of the nodes to change, ID,... (default: all nodes of the cluster)")
	return cmd
}
