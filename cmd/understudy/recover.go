package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/spf13/cobra"

	"github.com/understudy-mq/understudy/cmd/internal/config"
	"github.com/understudy-mq/understudy/cmd/internal/keyring"
	"github.com/understudy-mq/understudy/cmd/internal/node"
	"github.com/understudy-mq/understudy/cmd/internal/telemetry"
)

func recoverCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "recover --data DIR --force-new-cluster",
		Short: "Turn a stopped node into a new single-node cluster after a permanent loss of quorum",
		Long: `Turn a stopped node into the only member of a new cluster, with the state in its data directory.

Use this only when a majority of the nodes is permanently lost. Run it on one survivor: the one with
the longest log (see understudy dump-log). It can lose confirmed messages that had not reached this
node, and can keep messages that were never confirmed. Never start the other nodes with their old data
again; join them with empty data directories.`,
		Args: arguments(cobra.NoArgs),
	}
	data, keys := dataFlag(cmd), keyring.Source{}
	keyFlags(cmd, &keys)
	peer := cmd.Flags().String("peer", config.Default().Peer, "address at which other nodes will reach this one")
	force := cmd.Flags().Bool("force-new-cluster", false, "accept the possible loss of messages")
	asJSON := cmd.Flags().Bool("json", false, "print JSON")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if !*force {
			return usageError{errors.New("recover can lose confirmed messages: read understudy help recover, then add --force-new-cluster")}
		}
		logger, err := telemetry.NewLogger(os.Stderr, "warn", "text")
		if err != nil {
			return err
		}
		cfg := config.Default()
		cfg.Data, cfg.Peer = *data, *peer
		cfg.EncryptionKeyFile, cfg.EncryptionKeyCommand = keys.File, keys.Command
		done := working(cmd, "replaying the log")
		r, err := node.ForceNewCluster(cmd.Context(), node.Options{Config: cfg, Version: version(), Logger: logger, Fatal: fatal(logger)})
		if done(); err != nil {
			return err
		}
		if *asJSON {
			return json.NewEncoder(cmd.OutOrStdout()).Encode(recoveredJSON(r))
		}
		return tellRecovered(cmd.OutOrStdout(), r)
	}
	return cmd
}

// recoveredJSON returns the output of --json.
func recoveredJSON(r node.Recovered) map[string]any {
	groups := make([]map[string]uint64, len(r.Groups))
	for i, g := range r.Groups {
		groups[i] = map[string]uint64{"group": g.Group, "applied": g.Applied, "term": g.Term}
	}
	return map[string]any{"cluster": r.ClusterID, "former": r.Former, "groups": groups}
}

func tellRecovered(out io.Writer, r node.Recovered) error {
	fmt.Fprintf(out, "This node is now the only member of cluster %s; it was a member of cluster %s.\n\n", r.ClusterID, r.Former)
	rows := make([][]any, len(r.Groups))
	for i, g := range r.Groups {
		rows[i] = []any{g.Group, g.Applied, g.Term}
	}
	if err := table(out, []string{"GROUP", "KEPT UP TO", "TERM"}, rows); err != nil {
		return err
	}
	_, err := fmt.Fprint(out, `
Lost: anything that the other nodes confirmed after these entries.
Kept: also unconfirmed messages in this node's log; a publisher that retries one creates a duplicate.
Never start the other nodes with their old data directories again.
`)
	return err
}
