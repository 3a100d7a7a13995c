package main

import (
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/text/units"
	"github.com/understudy-mq/understudy/cmd/internal/tools/console"
)

func upgradeCommand() *cobra.Command {
	finish := verb("finish", "Finalize an upgrade now; a downgrade is then impossible", cobra.NoArgs, func(c *client, _ []string) error {
		return c.Post("/api/upgrade/finish", nil)
	})
	finish.Long = `Finalize an upgrade, which enables the features that only the new version supports. This happens
automatically one day after the last node was upgraded. Until then every node can be downgraded;
afterwards the old version refuses the data directories. Running the command again has no effect.`
	return group("upgrade", "Prepare, monitor and finalize a rolling upgrade", upgradeCheckCommand(),
		verb("status", "Show each node's version, and until when a downgrade is possible", cobra.NoArgs, upgradeStatus),
		postponeUpgrade(), finish)
}

func postponeUpgrade() *cobra.Command {
	var length string
	cmd := verb("postpone", "Keep a downgrade possible for longer than a day", cobra.NoArgs, func(c *client, _ []string) error {
		d, ok := units.Duration(length)
		p := api.UpgradePostponement{ForSeconds: int64(d.Seconds())}
		if !ok || p.Check() != nil {
			return console.Usagef("--for: expected a duration of at most a year, such as 72h or 7d")
		}
		if err := c.Post("/api/upgrade/postpone", p); err != nil {
			return err
		}
		return upgradeStatus(c, nil)
	})
	cmd.Long = `Postpone the automatic end of an upgrade, so that every node can still be downgraded. Run it against an upgraded node
of the primary. Running it again sets a new time, and "understudy upgrade finish" ends the wait.`
	cmd.Flags().StringVar(&length, "for", "7d", "time from now before which the upgrade does not become final")
	return cmd
}

func upgradeStatus(c *client, _ []string) error {
	var u api.Upgrade
	if printed, err := c.get("/api/upgrade", &u); err != nil || printed {
		return err
	}
	fmt.Fprintf(c.out, "%s\n\n", outlook(u))
	if u.At == nil && u.PostponedUntil != 0 {
		fmt.Fprintf(c.out, "the end of the upgrade is postponed until at least %s\n\n", console.Time(u.PostponedUntil))
	}
	rows := make([][]any, len(u.Readers))
	for i, r := range u.Readers {
		rows[i] = []any{c.site(r.Name), r.Version, !slices.Contains(u.HeldBy, r.Name)}
	}
	return table(c.out, []string{"NAME", "VERSION", "UP TO DATE"}, rows)
}

// outlook describes the next step of an upgrade.
func outlook(u api.Upgrade) string {
	switch {
	case len(u.HeldBy) > 0:
		return "the upgrade waits for the nodes and standbys that are not up to date"
	case u.Level >= u.Next:
		return "no upgrade is in progress"
	case u.At == nil:
		return "every node is upgraded, and a downgrade is still possible"
	}
	return fmt.Sprintf("the upgrade becomes final at %s, or with \"understudy upgrade finish\"; until then a downgrade is possible",
		console.Time(*u.At))
}
