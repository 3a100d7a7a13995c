package main

import (
	"fmt"
	"maps"
	"slices"

	"github.com/spf13/cobra"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/tools/console"
)

const (
	modesPath         = "/api/link/modes"
	modeParameterPath = "/api/global-parameters/" + api.ModeParameter
)

func modeCommand() *cobra.Command {
	var onLoss, maxLag string
	var sites []string
	cmd := verb("mode [MODE]", "Show the replication mode of each vhost, or set that of the cluster", cobra.MaximumNArgs(1),
		func(c *client, args []string) error {
			keys := map[string]any{"link-on-loss": onLoss, "link-max-lag": maxLag}
			maps.DeleteFunc(keys, func(_ string, value any) bool { return value == "" })
			if len(sites) > 0 {
				keys[api.ModeSites] = sites
			}
			switch {
			case len(keys) > 0 && (len(args) == 0 || args[0] == "default"):
				return console.Usagef("--sites, --on-loss and --max-lag need a MODE: sync, bounded or async")
			case len(args) == 0:
				return c.listModes()
			}
			return c.setMode(args[0], keys)
		})
	cmd.Long = `Without MODE, show each vhost's replication mode, and the mode that is in force now.

MODE is sync, bounded, async or default. Set it at the primary. It applies to all present and future vhosts that have no
link-confirm policy, once a standby has caught up. The default is async, or sync with automatic failover.`
	cmd.Flags().StringVar(&onLoss, "on-loss", "", "while the standby is unreachable: block (the default), or degrade(TIME) to continue alone")
	cmd.Flags().StringVar(&maxLag, "max-lag", "", "the replication lag that blocks publishers; 5s by default")
	cmd.Flags().StringSliceVar(&sites, "sites", nil, "the site-name of each site that may be the synchronous standby; any by default")
	return cmd
}

func (c *client) setMode(mode string, keys map[string]any) error {
	if !slices.Contains([]string{"sync", "bounded", "async", "default"}, mode) {
		return console.Usagef("MODE must be sync, bounded, async or default")
	}
	// A node of an older release would store the parameter, and ignore it.
	if err := c.Fetch(modesPath, new([]api.VhostMode)); err != nil {
		return fmt.Errorf("cannot read the replication modes, which needs a node newer than 0.6.0: %w", err)
	}
	if mode == "default" {
		return c.clearMode()
	}
	if sites, ok := keys[api.ModeSites].([]string); ok {
		if err := c.checkSites(sites); err != nil {
			return err
		}
	}
	keys["link-confirm"] = mode
	return c.Put(modeParameterPath, map[string]any{"value": keys})
}

func (c *client) clearMode() error {
	var globals []api.GlobalParameter
	if err := c.Fetch("/api/global-parameters", &globals); err != nil {
		return err
	}
	if !slices.ContainsFunc(globals, func(p api.GlobalParameter) bool { return p.Name == api.ModeParameter }) {
		return nil
	}
	return c.Delete(modeParameterPath)
}

func (c *client) listModes() error {
	var modes []api.VhostMode
	if printed, err := c.get(modesPath, &modes); err != nil || printed {
		return err
	}
	return table(c.out, []string{"VHOST", "MODE", "IN FORCE", "POLICY", "WAITS FOR"}, rowsOf(modes, func(m api.VhostMode) []any {
		return []any{m.Vhost, m.Mode, m.InForce, m.Policy, m.Standby}
	}))
}
