package main

import (
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/understudy-mq/understudy/cmd/internal/access/audit"
	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/text/units"
	"github.com/understudy-mq/understudy/cmd/internal/tools/console"
)

func auditCommand() *cobra.Command {
	var count int
	var changes, export bool
	var since, until string
	cmd := verb("audit", "Show the audit log of all nodes, newest first: logins, denials and changes", cobra.NoArgs,
		func(c *client, _ []string) error {
			var bounds [2]time.Time
			for i, text := range []string{since, until} {
				var err error
				if bounds[i], err = units.PastTime(text, time.Now()); text != "" && err != nil {
					return console.Usage(err)
				}
			}
			query := fmt.Sprintf("/api/audit?changes=%v&since=%d", changes, milliseconds(bounds[0]))
			if export {
				return exportAudit(c, query, bounds[1])
			}
			query += fmt.Sprintf("&count=%d&before=%d", count, milliseconds(bounds[1]))
			columns := []string{"TIME", "NODE", "EVENT", "BY", "ABOUT", "VHOST", "FROM", "PRINCIPAL", "TEXT"}
			return list(c, query, columns, func(x api.AuditLine) []any {
				if x.Outcome != "" && x.Outcome != audit.Done {
					x.Text = strings.TrimSpace(x.Text + " (" + x.Outcome + ")")
				}
				if x.Site != "" {
					x.Node = x.Site + "/" + x.Node
				}
				return []any{
					console.Time(x.Time.UnixMilli()), x.Node, x.Event, orDash(x.By), orDash(x.User), orDash(x.Vhost), orDash(x.Peer),
					orDash(x.Principal), orDash(x.Text),
				}
			})
		})
	cmd.Flags().IntVar(&count, "count", 100, "number of entries, at most 1000")
	cmd.Flags().BoolVar(&changes, "changes", false, "show only changes")
	cmd.Flags().StringVar(&since, "since", "", `show only entries since a time, such as 2h or "2027-03-01 11:59"`)
	cmd.Flags().StringVar(&until, "until", "", "show only entries before a time")
	cmd.Flags().BoolVar(&export, "export", false, "print all entries as JSON lines, whatever --count is")
	return cmd
}

// exportAudit prints all lines of a query as JSON lines, the newest first.
func exportAudit(c *client, query string, before time.Time) error {
	const page = 1000
	var printed []api.AuditLine // those of the millisecond with which the next page begins
	for out := json.NewEncoder(c.out); ; {
		var lines []api.AuditLine
		if err := c.Fetch(fmt.Sprintf("%s&count=%d&before=%d", query, page, milliseconds(before)), &lines); err != nil {
			return err
		}
		news := slices.DeleteFunc(slices.Clone(lines), func(x api.AuditLine) bool {
			return slices.ContainsFunc(printed, func(y api.AuditLine) bool { return x.Time.Equal(y.Time) && reflect.DeepEqual(x, y) })
		})
		for i := range news {
			if err := out.Encode(&news[i]); err != nil {
				return err
			}
		}
		switch {
		case len(lines) < page:
			return nil
		case len(news) == 0:
			return fmt.Errorf("more than %d records have the time %v: continue with --until", page, before)
		}
		last := lines[page-1].Time.Truncate(time.Millisecond)
		before = last.Add(time.Millisecond)
		printed = slices.DeleteFunc(lines, func(x api.AuditLine) bool { return !x.Time.Before(before) })
	}
}

// milliseconds returns a time for a query, in which 0 is no bound.
func milliseconds(t time.Time) int64 { return max(t.UnixMilli(), 0) }
