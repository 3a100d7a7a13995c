package main

import (
	"encoding/json"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/understudy-mq/understudy/cmd/internal/tools/console"
	"github.com/understudy-mq/understudy/cmd/internal/tools/preflight"
)

// exitRowsApply is the exit code of "upgrade check" if a row of the manual applies.
const exitRowsApply = 3

func upgradeCheckCommand() *cobra.Command {
	cmd := verb("check", "List what to do before upgrading a running cluster to this version", cobra.NoArgs, upgradeCheck)
	cmd.Long = `Run the new version's binary against a running cluster, as an administrator. The command changes
nothing. It lists the rows of the manual's "Before you upgrade" table that apply to the cluster, and
the rows that it cannot decide. It also tells if the cluster is too old for a rolling upgrade.

The exit code is 3 if a row applies, and 0 if none does. Check the undecided rows yourself.`
	return cmd
}

func upgradeCheck(c *client, _ []string) error {
	report, err := preflight.Check(c)
	if err != nil {
		return err
	}
	if c.json {
		err = json.NewEncoder(c.out).Encode(report)
	} else {
		printPreflight(c, report)
	}
	if n := len(report.With(preflight.Applies)); err == nil && n > 0 {
		return exitError{fmt.Errorf("act on %s before you upgrade", console.Counted(n, "row")), exitRowsApply}
	}
	return err
}

func printPreflight(c *client, r *preflight.Report) {
	fmt.Fprintf(c.out, "Understudy %s. ", console.Cell(r.Version))
	applying, undecided := r.With(preflight.Applies), r.With(preflight.Undecided)
	fmt.Fprintf(c.out, "Rows that apply: %d. Undecided: %d. Clear: %d.\n", len(applying), len(undecided), len(r.With(preflight.Clear)))
	for _, row := range append(applying, undecided...) {
		fmt.Fprintf(c.out, "\n%s: %s (from %s)\n", row.Verdict, row.ID, row.From)
		fmt.Fprintf(c.out, "  If you have  %s\n  Do this      %s\n  Because      %s\n", row.Have, row.Do, row.Because)
		if row.Unknown != "" {
			fmt.Fprintf(c.out, "  Not visible  %s\n", row.Unknown)
		}
		for _, object := range row.Objects {
			fmt.Fprintf(c.out, "  Concerns     %s\n", console.Cell(object))
		}
	}
}
