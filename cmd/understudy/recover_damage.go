package main

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/cluster/salvage"
)

// noteDamage prints what the recovery could not keep of damaged files. It prints at once, because a repeated
// recovery would not find these losses again.
func (r *recovery) noteDamage(report salvage.Report) {
	r.damage = &report
	out := r.cmd.OutOrStdout()
	if r.json {
		out = r.cmd.ErrOrStderr()
	}
	fmt.Fprintf(out, "Damaged: %s\n", strings.Join(report.Files, ", "))
	for _, e := range report.Entries {
		fmt.Fprintf(out, "Lost: all publishes, acknowledgements and other changes in group %d after %s (entries %d to %d).\n",
			e.Group, e.After.Format(time.RFC3339Nano), e.First, e.Last)
	}
	for _, gap := range report.Streams {
		fmt.Fprintf(out, "Lost: offsets %d to %d of stream %s.\n", gap.First, gap.Last, gap.Stream)
	}
	if report.End {
		fmt.Fprintln(out, "Lost: the end of the log, which may have had confirmed messages.")
	}
	fmt.Fprintf(out, "Messages with lost bodies: %d\n", len(report.Messages))
	var rows [][]any
	for _, m := range report.Messages {
		outcome := "removed"
		if !m.Removed {
			outcome = "replaced by zeros"
		}
		rows = append(rows, []any{m.Vhost, cmp.Or(m.Queue, m.Exchange), cmp.Or(m.Topic, fmt.Sprint(m.Number)), outcome})
	}
	if rows != nil {
		_ = table(out, []string{"VHOST", "QUEUE OR EXCHANGE", "MESSAGE", "OUTCOME"}, rows) // the final output reports a failed write
	}
	if report.Kept != "" {
		fmt.Fprintf(out, "The original log, store and streams are in %s. Delete it once you accept the losses.\n", report.Kept)
	}
	fmt.Fprintln(out)
}

// withDamage adds the report about damaged files, if there is one, to the output of --json.
func (r *recovery) withDamage(fields map[string]any) map[string]any {
	if r.damage != nil {
		fields["damage"] = r.damage
	}
	return fields
}
