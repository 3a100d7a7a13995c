package main

import (
	"encoding/json"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/spf13/cobra"

	"github.com/understudy-mq/understudy/cmd/internal/config"
	"github.com/understudy-mq/understudy/cmd/internal/host/keyring"
	"github.com/understudy-mq/understudy/cmd/internal/node"
	"github.com/understudy-mq/understudy/cmd/internal/site/backup"
	"github.com/understudy-mq/understudy/cmd/internal/site/standby"
	"github.com/understudy-mq/understudy/cmd/internal/text/safetext"
	"github.com/understudy-mq/understudy/cmd/internal/tools/console"
)

func restoreCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "restore --from PLACE --data DIR",
		Short: "Restore a backup into the data directory of a new cluster's first node",
		Long: `A declared deployment sets restore-from instead. For one vhost, see "understudy help vhosts restore".

Restore a backup into an empty data directory, for the first node of a new cluster. Vhosts, queues,
messages, users, policies and named sessions are restored as they were at the time --at, or at the
latest recovery point. "understudy backup list" shows the available times. Then start the node on the
directory; any number of nodes can join it with empty directories. Run this command as the user that
the node will run as.

An encrypted backup needs --identity-file. With --encryption-key-file or --encryption-key-command the new
directory is encrypted; any key will do.

The original cluster is not changed. If it is still running, or its standby has taken over, both serve
clients: point them at one. A restored node with the setting witness refuses clients while the witness names
another active site: see "understudy help failover claim". A standby does not replicate from a restored
cluster until it is emptied and paired again.`,
		Args: arguments(cobra.NoArgs),
	}
	from, f := fromFlag(cmd), cmd.Flags()
	cfg := config.Default()
	f.StringVar(&cfg.Data, "data", cfg.Data, "data directory for the node, which must be empty or not exist")
	f.Uint64Var(&cfg.NodeID, "node-id", cfg.NodeID, "ID of the node")
	f.StringVar(&cfg.Peer, "peer", cfg.Peer, "address at which other nodes will reach this one")
	at := f.String("at", "", `point in time to restore, such as 2027-03-01T11:59:59Z, "2027-03-01 11:59" (local time) or "10m ago" (default: the latest)`)
	id := f.String("backup", "", "ID of the backup to restore (default: the newest that covers --at)")
	identities := identityFlag(cmd)
	keys := keyring.Source{}
	keyFlags(cmd, &keys)
	asJSON := f.Bool("json", false, "print JSON")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		var when time.Time
		if *at != "" {
			var err error
			if when, err = parseTime(cmd, "--at", *at); err != nil {
				return err
			}
		}
		if cfg.NodeID == 0 {
			return console.Usagef("--node-id: must be 1 or more")
		}
		ids, err := identities()
		if err != nil {
			return err
		}
		cfg.EncryptionKeyFile = keys.File
		cfg.EncryptionKeyCommand = keys.Command
		ctx, stop := console.Interruptible(cmd.Context())
		defer stop()
		p, list, err := from(ctx)
		if err != nil {
			return err
		}
		past, b, err := backup.Choose(list, *id, when, console.Progress(os.Stderr, "restoring"))
		if err != nil {
			return fmt.Errorf("%s: %w", p, err)
		}
		if when.IsZero() && *id == "" {
			warn(cmd.ErrOrStderr(), skippedBackups(cmd.Context(), list, b))
		}
		if err := b.Unlock(ids); err != nil {
			return console.Usage(err)
		}
		if len(b.EncryptedTo) > 0 && keys.IsZero() {
			warn(cmd.ErrOrStderr(),
				[]string{"the backup is encrypted, but the data directory will not be: that needs --encryption-key-file"})
		}
		r, err := node.Restore(ctx, node.RestoreOptions{Options: nodeOptions(cfg, stderrLogger("warn")), Past: past})
		if err != nil {
			return err
		}
		return printRestored(cmd.OutOrStdout(), b, r, cfg, *asJSON)
	}
	return cmd
}

func goLiveCommand() *cobra.Command {
	cmd := verb("go-live", "Let a restored cluster run its backups, and its bridges to other brokers", cobra.NoArgs,
		func(c *client, _ []string) error {
			if err := c.Post("/api/go-live", nil); err != nil {
				return err
			}
			return c.result(map[string]bool{"live": true}, "The cluster is live: its backups, shovels, federation links and migrations run.")
		})
	cmd.Long = `A restored cluster serves clients, but holds its automatic backups, its migrations, and its shovels and
federation links to other brokers. This command starts them all. Run it once the original cluster has
stopped permanently. Beside the original, a copy would take its messages from other brokers, send them
old ones again, and remove its backups. On a cluster that is not held, the command changes nothing.`
	return cmd
}

func printRestored(out io.Writer, b *backup.Backup, r standby.Restored, cfg config.Config, asJSON bool) error {
	if asJSON {
		return json.NewEncoder(out).Encode(r)
	}
	fmt.Fprintf(out, "%s now holds cluster %s, restored from backup %s of cluster %s.\n\n", cfg.Data, r.Cluster, b.ID, r.Former)
	rows := make([][]any, len(r.Groups))
	for i, g := range r.Groups {
		rows[i] = []any{g.Group, g.Index, instant(time.UnixMilli(g.Stamp)), g.Fingerprint}
	}
	if err := table(out, []string{"GROUP", "ENTRY", "OF", "FINGERPRINT"}, rows); err != nil {
		return err
	}
	_, err := fmt.Fprintf(out, `
Check the host's clock: at its first start the node expires everything that is due. Start it with its
final addresses and certificates. It records its --peer address as long as it is the only voter:

  understudy serve --data %s --node-id %d --peer %s%s

Join each further node with an empty data directory:

  understudy serve --data DIR --node-id N --join http://ADMIN-ADDRESS --peer ADDRESS
  understudy nodes promote N --admin-url http://ADMIN-ADDRESS

Backups, migrations, and shovels and federation links to other brokers are held. If this cluster replaces
the original, start them with: understudy go-live
`, safetext.ShellWord(cfg.Data), cfg.NodeID, safetext.ShellWord(cfg.Peer), keyArguments(cfg.EncryptionKeys()))
	if err == nil && r.AutomaticFailover {
		_, err = fmt.Fprint(out, restoredPairSteps)
	}
	return err
}

// restoredPairSteps follows the report of a restore whose backup came from a pair with a witness.
const restoredPairSteps = `
The backup came from a pair with automatic failover, whose other site may be serving clients. With the
pair's witness setting, this cluster refuses clients until you make it the active site:

  1. Stop every node of the other site. Messages that only that site has are not served here.
  2. Start this node, and run: understudy failover claim --force
  3. Run understudy standby invite, and start the other site with that invitation and empty data directories.

To examine the data on a spare host instead, start the node without the witness setting.
`
