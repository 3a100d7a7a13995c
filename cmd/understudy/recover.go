package main

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/understudy-mq/understudy/cmd/internal/config"
	"github.com/understudy-mq/understudy/cmd/internal/host/keyring"
	"github.com/understudy-mq/understudy/cmd/internal/node"
	"github.com/understudy-mq/understudy/cmd/internal/tools/console"
)

func recoverCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "recover --data DIR --force-new-cluster",
		Short: "Turn a stopped node into a new single-node cluster after a permanent loss of quorum",
		Long: `Turn a stopped node into the only member of a new cluster, with the state in its data directory.

Use this only when a majority of the nodes is permanently lost. Run it on one survivor: the one with
the longest log (see understudy dump-log). It can lose confirmed messages that had not reached this
node, and can keep messages that were never confirmed. Never start the other nodes with their old data
again; join them with empty data directories.

If only one data group has lost its majority, --group makes this node that group's only voter. The
node stays in its cluster. Start it, and remove the group's other nodes from the cluster at once.`,
		Args: arguments(cobra.NoArgs),
	}
	data, keys := dataFlag(cmd), keyring.Source{}
	keyFlags(cmd, &keys)
	peer := cmd.Flags().String("peer", config.Default().Peer, "address at which other nodes will reach this one")
	force := cmd.Flags().Bool("force-new-cluster", false, "accept the possible loss of messages")
	discard := cmd.Flags().Bool("discard-missing", false, "let the groups of which this node has no replica begin empty")
	group := cmd.Flags().Uint64("group", 0, "recover only this data group, within the cluster; requires --force")
	forceGroup := cmd.Flags().Bool("force", false, "with --group: accept the possible loss of messages")
	asJSON := cmd.Flags().Bool("json", false, "print JSON")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		one := cmd.Flags().Changed("group")
		switch {
		case one && (*force || *discard):
			return console.Usagef("--group keeps the cluster: it cannot be combined with --force-new-cluster or --discard-missing")
		case one && !*forceGroup:
			return console.Usagef("recover can lose confirmed messages: read understudy help recover, then add --force")
		case !one && !*force:
			return console.Usagef("recover can lose confirmed messages: read understudy help recover, then add --force-new-cluster")
		}
		cfg := config.Default()
		cfg.Data = *data
		cfg.Peer = *peer
		cfg.EncryptionKeyFile = keys.File
		cfg.EncryptionKeyCommand = keys.Command
		o := nodeOptions(cfg, stderrLogger("warn"))
		if one {
			return recoverGroup(cmd, o, *group, *asJSON)
		}
		done := working(cmd, "replaying the log")
		r, err := node.ForceNewCluster(cmd.Context(), o, *discard)
		if done(); err != nil {
			return err
		}
		if *asJSON {
			return json.NewEncoder(cmd.OutOrStdout()).Encode(recoveredJSON(r))
		}
		return printRecovered(cmd.OutOrStdout(), r)
	}
	return cmd
}

func recoverGroup(cmd *cobra.Command, o node.Options, group uint64, asJSON bool) error {
	others, err := node.RecoverGroup(cmd.Context(), o, group)
	if err != nil {
		return err
	}
	return printResult(cmd.OutOrStdout(), asJSON, map[string]any{"group": group, "others": append([]uint64{}, others...)},
		"This node is now the only voter of group %d. Messages that only the other nodes had are lost.\n"+
			"Start it, and run \"understudy nodes delete\" for these nodes: %s. Never start them with their old data again.",
		group, cmp.Or(console.Joined(others), "none"))
}

// recoveredJSON returns the output of --json.
func recoveredJSON(r node.Recovered) map[string]any {
	groups := make([]map[string]uint64, len(r.Groups))
	for i, g := range r.Groups {
		groups[i] = map[string]uint64{"group": g.Group, "applied": g.Applied, "term": g.Term}
	}
	return map[string]any{"cluster": r.ClusterID, "former": r.Former, "groups": groups, "discarded": append([]uint64{}, r.Discarded...)}
}

func printRecovered(out io.Writer, r node.Recovered) error {
	fmt.Fprintf(out, "This node is now the only member of cluster %s; it was a member of cluster %s.\n\n", r.ClusterID, r.Former)
	rows := make([][]any, len(r.Groups))
	for i, g := range r.Groups {
		rows[i] = []any{g.Group, g.Applied, g.Term}
	}
	if err := table(out, []string{"GROUP", "KEPT UP TO", "TERM"}, rows); err != nil {
		return err
	}
	if len(r.Discarded) > 0 {
		fmt.Fprintf(out, "\nThese groups begin empty: %s.\n", console.Joined(r.Discarded))
	}
	_, err := fmt.Fprint(out, `
Lost: anything that the other nodes confirmed after these entries.
Kept: also unconfirmed messages in this node's log; a publisher that retries one creates a duplicate.
Never start the other nodes with their old data directories again.
`)
	return err
}
