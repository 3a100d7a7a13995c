package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/spf13/cobra"

	"github.com/understudy-mq/understudy/cmd/internal/backup"
	"github.com/understudy-mq/understudy/cmd/internal/config"
	"github.com/understudy-mq/understudy/cmd/internal/node"
	"github.com/understudy-mq/understudy/cmd/internal/telemetry"
)

func restoreCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "restore --from PLACE --data DIR",
		Short: "Make the folder of a new cluster's first node out of a backup",
		Long: `Make, in an empty folder, the data of a new cluster's first node out of a backup: with its vhosts, queues, messages, users,
policies and named sessions as they were at the moment --at, or at the newest that there is. understudy backup list tells which
moments there are. The node is then started on the folder, and others join it with empty ones: any number, whatever the former
cluster had. Run this as the user that the node will run as.

The former cluster is left as it is. If it still runs, both serve: point the clients at one.`,
		Args: arguments(cobra.NoArgs),
	}
	from, f := fromFlag(cmd), cmd.Flags()
	cfg := config.Default()
	f.StringVar(&cfg.Data, "data", cfg.Data, "folder for the node, which must be empty or not there")
	f.Uint64Var(&cfg.NodeID, "node-id", cfg.NodeID, "the node's id")
	f.StringVar(&cfg.Peer, "peer", cfg.Peer, "address where nodes to come will reach this one")
	at := f.String("at", "", "moment to restore, such as 2027-03-01T11:59:59Z (default the newest that there is)")
	id := f.String("backup", "", "the backup to restore (default the newest that has the moment)")
	asJSON := f.Bool("json", false, "print JSON")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		var when time.Time
		if *at != "" {
			var err error
			if when, err = time.Parse(time.RFC3339, *at); err != nil {
				return usageError{fmt.Errorf("--at: %q is no moment such as 2027-03-01T11:59:59Z or 2027-03-01T12:59:59+01:00", *at)}
			}
		}
		if cfg.NodeID == 0 {
			return usageError{errors.New("--node-id begins at 1")}
		}
		ctx, stop := interruptible(cmd)
		defer stop()
		p, list, err := from(ctx)
		if err != nil {
			return err
		}
		past, b, err := backup.Choose(list, *id, when, progress(os.Stderr, "restoring"))
		if err != nil {
			return fmt.Errorf("%s: %w", p, err)
		}
		r, err := restore(ctx, past, cfg)
		if err != nil {
			return err
		}
		return tellRestored(cmd.OutOrStdout(), b, r, cfg, *asJSON)
	}
	return cmd
}

func restore(ctx context.Context, past *backup.Past, cfg config.Config) (node.Restored, error) {
	logger, err := telemetry.NewLogger(os.Stderr, "warn", "text")
	if err != nil {
		return node.Restored{}, err
	}
	full := config.Default()
	full.Data, full.NodeID, full.Peer = cfg.Data, cfg.NodeID, cfg.Peer
	return node.Restore(ctx, node.RestoreOptions{
		Options: node.Options{Config: full, Version: version(), Logger: logger, Fatal: fatal(logger)}, Past: past,
	})
}

func tellRestored(out io.Writer, b *backup.Backup, r node.Restored, cfg config.Config, asJSON bool) error {
	if asJSON {
		return json.NewEncoder(out).Encode(r)
	}
	fmt.Fprintf(out, "%s has the data of cluster %s now, from backup %s of cluster %s.\n\n", cfg.Data, r.Cluster, b.ID, r.Former)
	rows := make([][]any, len(r.Groups))
	for i, g := range r.Groups {
		rows[i] = []any{g.Group, g.Index, instant(time.UnixMilli(g.Stamp)), g.Fingerprint}
	}
	if err := table(out, []string{"GROUP", "ENTRY", "OF", "FINGERPRINT"}, rows); err != nil {
		return err
	}
	_, err := fmt.Fprintf(out, `
Check the machine's clock: at its first start the node expires what is due by then. Start it with the addresses and
certificates that it is to have. It records its --peer address for as long as it is the only voter:

  understudy serve --data %s --node-id %d --peer %s

Each further one joins it with an empty folder:

  understudy serve --data DIR --node-id N --join http://ADMIN-ADDRESS --peer ADDRESS
  understudy members promote N --admin-url http://ADMIN-ADDRESS
`, cfg.Data, cfg.NodeID, cfg.Peer)
	return err
}
