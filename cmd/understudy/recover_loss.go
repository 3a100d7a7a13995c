package main

import (
	"encoding/json"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/node"
	"github.com/understudy-mq/understudy/cmd/internal/site/standby"
	"github.com/understudy-mq/understudy/cmd/internal/tools/console"
)

func planRecovery(cmd *cobra.Command, o node.Options, former string) (node.RecoveryPlan, error) {
	defer working(cmd, "reading the files")()
	return node.PlanRecovery(cmd.Context(), o, former)
}

func completeUntil(c standby.Copy) *int64 {
	if c.CompleteUntil == 0 {
		return nil
	}
	return &c.CompleteUntil
}

// lossJSON returns the fields of --json that state the loss of a recovery.
func lossJSON(c standby.Copy) map[string]any {
	return map[string]any{"role": c.Role, "gives_up": c.GivesUp, "complete_until": completeUntil(c)}
}

// printRecoveryPlan states what is lost if one node's data alone survives.
func printRecoveryPlan(out io.Writer, p node.RecoveryPlan, asJSON bool) error {
	if asJSON {
		fields := lossJSON(p.Copy)
		fields["cluster"] = p.Cluster
		fields["missing_groups"] = append([]uint64{}, p.Missing...)
		fields["damaged_files"] = append([]string{}, p.Damaged...)
		fields["set_aside"] = append([]string{}, p.SetAside...)
		return json.NewEncoder(out).Encode(fields)
	}
	lines := []string{fmt.Sprintf("The data is that of cluster %s (%s).", p.Cluster, plain(p.Role))}
	if p.Role == api.RoleFenced {
		lines = append(lines, revivalLoss(p.GivesUp))
	}
	if len(p.Missing) > 0 {
		lines = append(lines, "This node has no replica of these groups: "+console.Joined(p.Missing)+".")
	}
	if len(p.Damaged) > 0 {
		lines = append(lines, "Damaged or incomplete: "+strings.Join(p.Damaged, ", "),
			"Messages of any age in these files can be lost. A recovery lists them. For the other files:")
	}
	lines = append(lines, recoveryPoint(completeUntil(p.Copy)))
	if p.Role != api.RoleFenced && p.Newest > p.CompleteUntil {
		lines = append(lines, "Later messages are kept too if they reached this node, whose newest entry is from "+console.Time(p.Newest)+".")
	}
	if len(p.SetAside) > 0 {
		lines = append(lines, "Set aside by rejoins, for --former: "+strings.Join(p.SetAside, ", "))
	}
	_, err := fmt.Fprintln(out, strings.Join(lines, "\n"))
	return err
}

// printUndone describes the next steps after a former cluster's data was put back.
func printUndone(out io.Writer, p node.RecoveryPlan, asJSON bool) error {
	fields := lossJSON(p.Copy)
	fields["cluster"] = p.Cluster
	return printResult(out, asJSON, fields, "This node is a member of cluster %s again. Do the same on its other nodes that have rejoined, "+
		"start them all, and run: understudy standby promote --force", p.Cluster)
}
