package main

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"maps"

	"github.com/spf13/cobra"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/salvage"
	"github.com/understudy-mq/understudy/cmd/internal/config"
	"github.com/understudy-mq/understudy/cmd/internal/host/keyring"
	"github.com/understudy-mq/understudy/cmd/internal/node"
	"github.com/understudy-mq/understudy/cmd/internal/tools/console"
)

func recoverCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "recover --data DIR --force-new-cluster",
		Short: "Turn a stopped node into a new single-node cluster after a permanent loss of quorum",
		Long: `Turn a stopped node into the only member of a new cluster, with the state in its data directory. A declared
deployment sets recover-from instead, and needs this command only with --dry-run, --former or --group, or for damaged files.

Use this only when a majority of the nodes is permanently lost. Run it on one survivor: the one with
the newest data (see --dry-run). It can lose confirmed messages that had not reached this
node, and can keep messages that were never confirmed. Never start the other nodes with their old data
again; join them with empty data directories. --dry-run states the time up to which the node's data is
complete, and changes nothing.

It also repairs a node whose files are damaged and that has no other replica: it keeps everything that is
intact, and lists the messages that are lost.

A former primary serves again afterwards, without anything that happened at the other site. A
standby stays a standby: start it, and promote it.

If the new primary was lost during or after a rejoin, --former puts back the data that the rejoin has set
aside. The node's present data is set aside in turn. With --force the node is then a member of the former
primary again, which serves no clients until you run understudy standby promote --force. With
--force-new-cluster it is alone.

If only one data group has lost its majority, --group makes this node that group's only voter. The
node stays in its cluster. Start it, and remove the group's other nodes from the cluster at once. If the
group has no replica left, add --discard-missing on one node only: the group then begins empty, and its
vhosts lose their queues, exchanges and messages.`,
		Args: arguments(cobra.NoArgs),
	}
	data, keys := dataFlag(cmd), keyring.Source{}
	keyFlags(cmd, &keys)
	peer := cmd.Flags().String("peer", config.Default().Peer, "address at which other nodes will reach this one")
	r := &recovery{cmd: cmd}
	f := cmd.Flags()
	f.BoolVar(&r.newCluster, "force-new-cluster", false, "accept the possible loss of messages")
	f.BoolVar(&r.discard, "discard-missing", false, "let the groups of which this node has no replica begin empty")
	f.Uint64Var(&r.group, "group", 0, "recover only this data group, within the cluster; requires --force")
	f.StringVar(&r.former, "former", "", "put back the data of this former cluster, which a rejoin has set aside")
	f.BoolVar(&r.force, "force", false, "with --group or --former: accept the possible loss of messages")
	f.BoolVar(&r.dryRun, "dry-run", false, "state what would be lost, and change nothing")
	f.BoolVar(&r.json, "json", false, "print JSON")
	cmd.RunE = func(*cobra.Command, []string) error {
		if err := r.check(); err != nil {
			return err
		}
		cfg := config.Default()
		cfg.Data = *data
		cfg.Peer = *peer
		cfg.EncryptionKeyFile = keys.File
		cfg.EncryptionKeyCommand = keys.Command
		return r.run(nodeOptions(cfg, stderrLogger("warn")))
	}
	return cmd
}

// recovery has the flags of recover.
type recovery struct {
	cmd                                      *cobra.Command
	newCluster, discard, force, dryRun, json bool
	group                                    uint64
	former                                   string
	damage                                   *salvage.Report // nil unless damaged files were found
}

func (r *recovery) check() error {
	const warning = "recover can lose confirmed messages: read understudy help recover, then add "
	switch one := r.cmd.Flags().Changed("group"); {
	case one && (r.newCluster || r.dryRun || r.former != ""):
		return console.Usagef("--group keeps the cluster: it cannot be combined with --force-new-cluster, --former or --dry-run")
	case r.newCluster || r.dryRun:
		return nil
	case !one && r.former == "":
		return console.Usagef(warning + "--force-new-cluster, or --dry-run to see the loss")
	case !r.force:
		return console.Usagef(warning + "--force")
	}
	return nil
}

func (r *recovery) run(o node.Options) error {
	o.Salvaged = r.noteDamage
	if r.cmd.Flags().Changed("group") {
		return r.recoverGroup(o)
	}
	if r.former != "" && !r.dryRun {
		if err := node.FinishUndo(o); err != nil {
			return err
		}
	}
	plan, err := planRecovery(r.cmd, o, r.former)
	switch {
	case err != nil && (r.dryRun || r.former != ""):
		return err
	case r.dryRun:
		return printRecoveryPlan(r.cmd.OutOrStdout(), plan, r.json)
	case err == nil: // otherwise the recovery reports the error, or works in spite of it
		if err := printRecoveryPlan(r.cmd.ErrOrStderr(), plan, false); err != nil {
			return err
		}
	}
	if r.former != "" {
		if err := node.UndoRejoin(r.cmd.Context(), o, r.former); err != nil {
			return err
		}
	}
	if !r.newCluster {
		return printUndone(r.cmd.OutOrStdout(), plan, r.json)
	}
	return r.forceNewCluster(o)
}

func (r *recovery) forceNewCluster(o node.Options) error {
	done := working(r.cmd, "checking the files and replaying the log")
	recovered, err := node.ForceNewCluster(r.cmd.Context(), o, r.discard)
	done()
	if err != nil {
		return err
	}
	if r.json {
		return json.NewEncoder(r.cmd.OutOrStdout()).Encode(r.withDamage(recoveredJSON(recovered)))
	}
	return printRecovered(r.cmd.OutOrStdout(), recovered)
}

func (r *recovery) recoverGroup(o node.Options) error {
	others, err := node.RecoverGroup(r.cmd.Context(), o, r.group, r.discard)
	if err != nil {
		return err
	}
	return printResult(r.cmd.OutOrStdout(), r.json, r.withDamage(map[string]any{"group": r.group, "others": append([]uint64{}, others...)}),
		"This node is now the only voter of group %d. Messages that only the other nodes had are lost.\n"+
			"Start it, and run \"understudy nodes delete\" for these nodes: %s. Never start them with their old data again.\n"+
			"If one returns before it is removed, the messages that the group confirms from now on can be lost too.\n"+
			"A standby that had more of the group cannot continue. Set it up again, with empty data directories.",
		r.group, cmp.Or(console.Joined(others), "those that are lost"))
}

// recoveredJSON returns the output of --json.
func recoveredJSON(r node.Recovered) map[string]any {
	groups := make([]map[string]uint64, len(r.Groups))
	for i, g := range r.Groups {
		groups[i] = map[string]uint64{"group": g.Group, "applied": g.Applied, "term": g.Term}
	}
	fields := map[string]any{"cluster": r.ClusterID, "former": r.Former, "groups": groups, "discarded": append([]uint64{}, r.Discarded...)}
	maps.Copy(fields, lossJSON(r.Copy))
	return fields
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
	if r.Role == api.RoleStandby {
		fmt.Fprint(out, "\nThe node is still a standby. If the primary is permanently lost, start it and run: understudy standby promote --force\n")
	}
	_, err := fmt.Fprint(out, `
Lost: anything that the other nodes confirmed after these entries.
Kept: also unconfirmed messages in this node's log; a publisher that retries one creates a duplicate.
Never start the other nodes with their old data directories again.
`)
	return err
}
