package main

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/understudy-mq/understudy/cmd/internal/access/audit"
	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/tools/console"
)

func auditCommand() *cobra.Command {
	var count int
	var changes bool
	cmd := verb("audit", "Show the audit log of all nodes, newest first: logins, denials and changes", cobra.NoArgs,
		func(c *client, _ []string) error {
			columns := []string{"TIME", "NODE", "EVENT", "BY", "ABOUT", "VHOST", "FROM", "PRINCIPAL", "TEXT"}
			return list(c, fmt.Sprintf("/api/audit?count=%d&changes=%v", count, changes), columns, func(x api.AuditLine) []any {
				if x.Outcome != "" && x.Outcome != audit.Done {
					x.Text = strings.TrimSpace(x.Text + " (" + x.Outcome + ")")
				}
				return []any{
					console.Time(x.Time.UnixMilli()), x.Node, x.Event, orDash(x.By), orDash(x.User), orDash(x.Vhost), orDash(x.Peer),
					orDash(x.Principal), orDash(x.Text),
				}
			})
		})
	cmd.Flags().IntVar(&count, "count", 100, "number of entries, at most 1000")
	cmd.Flags().BoolVar(&changes, "changes", false, "show only changes")
	return cmd
}
