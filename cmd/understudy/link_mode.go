package main

import (
	"encoding/json"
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
			case len(args) == 0 && len(keys) == 0:
				return c.listModes()
			case len(args) == 0 && len(keys) == 1 && len(sites) > 0:
				return c.setMode("", keys)
			case len(args) == 0, len(keys) > 0 && args[0] == "default":
				return console.Usagef("--on-loss and --max-lag need a MODE: sync, bounded or async. The MODE default takes no flag")
			case !slices.Contains([]string{"sync", "bounded", "async", "default"}, args[0]):
				return console.Usagef("MODE must be sync, bounded, async or default")
			}
			return c.setMode(args[0], keys)
		})
	cmd.Long = `Without MODE, show each vhost's replication mode, and the mode that is in force now.

MODE is sync, bounded, async or default. Set it at the primary. It applies to all present and future vhosts that have no
link-confirm policy, once a standby has caught up. The default is sync. --sites without MODE keeps the present mode,
and only the MODE default removes the sites.`
	cmd.Flags().StringVar(&onLoss, "on-loss", "", "while the standby is unreachable: block (the default), or degrade(TIME) to continue alone")
	cmd.Flags().StringVar(&maxLag, "max-lag", "", "the replication lag that blocks publishers; 5s by default")
	cmd.Flags().StringSliceVar(&sites, "sites", nil, "the site-name of each site that may be the synchronous standby; any by default")
	return cmd
}

// setMode stores a mode with its other keys. An empty mode keeps those stored keys that are not given. The sites stay
// in any case, or a distant one could become the synchronous standby.
func (c *client) setMode(mode string, keys map[string]any) error {
	if sites, ok := keys[api.ModeSites].([]string); ok {
		if err := c.checkSites(sites); err != nil {
			return err
		}
	}
	var globals []api.GlobalParameter
	if err := c.Fetch("/api/global-parameters", &globals); err != nil {
		return err
	}
	stored := map[string]any{}
	if i := slices.IndexFunc(globals, func(p api.GlobalParameter) bool { return p.Name == api.ModeParameter }); i >= 0 {
		if mode == "default" {
			return c.Delete(modeParameterPath)
		}
		_ = json.Unmarshal(globals[i].Value, &stored) // the node has checked it
	}
	if mode == "default" {
		return nil
	}
	if mode != "" {
		maps.DeleteFunc(stored, func(key string, _ any) bool { return key != api.ModeSites })
		stored["link-confirm"] = mode
	}
	maps.Copy(stored, keys)
	return c.Put(modeParameterPath, map[string]any{"value": stored})
}

func (c *client) listModes() error {
	return list(c, modesPath, []string{"VHOST", "MODE", "IN FORCE", "ON LOSS", "POLICY", "WAITS FOR"}, func(m api.VhostMode) []any {
		return []any{m.Vhost, m.Mode, m.InForce, m.OnLoss, m.Policy, m.Standby}
	})
}
