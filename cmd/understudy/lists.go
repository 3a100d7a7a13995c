package main

import (
	"fmt"
	"io"
	"net/url"

	"github.com/spf13/cobra"

	"github.com/understudy-mq/understudy/cmd/internal/tools/adminclient"
	"github.com/understudy-mq/understudy/cmd/internal/tools/console"
)

// listVerb returns a list subcommand that prints the items at an API path, or with --vhost those at
// path/VHOST.
func listVerb[T any](short, path string, titles []string, row func(T) []any) *cobra.Command {
	return clientListVerb(short, path, titles, func(item T, _ func(string) string) []any { return row(item) })
}

// clientListVerb returns a list subcommand whose rows can show the name that a connection's client
// gave itself.
func clientListVerb[T any](short, path string, titles []string, row func(T, func(string) string) []any) *cobra.Command {
	return vhostListVerb(short, func(c *client, vhost string) error {
		where, lookups := path, 0
		if vhost != "" {
			where, lookups = path+"/"+url.PathEscape(vhost), clientLookups
		}
		clientOf := c.clientNames(lookups)
		return list(c, where, titles, func(item T) []any { return row(item, clientOf) })
	})
}

// grantListVerb returns a list subcommand for a kind of permissions, which the API lists below their vhost.
func grantListVerb[T any](short, kind string, titles []string, row func(T) []any) *cobra.Command {
	return vhostListVerb(short, func(c *client, vhost string) error {
		if vhost == "" {
			return list(c, "/api/"+kind, titles, row)
		}
		return list(c, adminclient.VhostPath(vhost)+"/"+kind, titles, row)
	})
}

// vhostListVerb returns a list subcommand with the flag --vhost, which is empty for all vhosts.
func vhostListVerb(short string, run func(c *client, vhost string) error) *cobra.Command {
	var vhost string
	cmd := verb("list", short, cobra.NoArgs, func(c *client, _ []string) error { return run(c, vhost) })
	cmd.Flags().StringVar(&vhost, "vhost", "", "list only this vhost")
	return cmd
}

// eachListed calls visit with each item at an API path as it arrives, and with its JSON, which is valid only during the call.
func eachListed[T any](c *client, path string, visit func(item T, text []byte) error) error {
	return c.List(path, func(text []byte) error {
		var item T
		if err := c.Decode(text, &item); err != nil {
			return err
		}
		return visit(item, text)
	})
}

// list prints the items at an API path. It keeps only one page of JSON in memory, or else only the table's text, since a column
// is as wide as its widest cell. It calls row only for a table.
func list[T any](c *client, path string, titles []string, row func(T) []any) error {
	return listWhere(c, path, titles, row, nil)
}

// listWhere is list for the items for which keep returns true. A nil keep selects all.
func listWhere[T any](c *client, path string, titles []string, row func(T) []any, keep func(T) bool) error {
	if c.json {
		return listJSON(c, path, keep)
	}
	t := newTable(c.out, titles)
	err := eachListed(c, path, func(item T, _ []byte) error {
		if keep == nil || keep(item) {
			t.add(row(item))
		}
		return nil
	})
	if err != nil {
		return err
	}
	return t.print()
}

// listJSON leaves the list unclosed after an error, so that no parser takes a part for the whole.
func listJSON[T any](c *client, path string, keep func(T) bool) error {
	out, separator := &pagedWriter{out: c.out, page: []byte("[")}, ""
	add := func(text []byte) error {
		out.page, separator = append(out.page, separator...), ","
		_, err := out.Write(text)
		return err
	}
	var err error
	if keep == nil {
		err = c.List(path, add)
	} else {
		err = eachListed(c, path, func(item T, text []byte) error {
			if !keep(item) {
				return nil
			}
			return add(text)
		})
	}
	if err != nil {
		return err
	}
	out.page = append(out.page, "]\n"...)
	return out.flush()
}

func tableOf[T any](out io.Writer, titles []string, items []T, row func(T) []any) error {
	return table(out, titles, rowsOf(items, row))
}

// printWaiting prints, below a table, why one of the listed objects is held up, for example by a
// limit. An empty reason prints nothing.
func printWaiting(out io.Writer, object, reason string) {
	if reason != "" {
		fmt.Fprintf(out, "%s waits: %s\n", console.Cell(object), console.Cell(reason))
	}
}

func rowsOf[T any](items []T, row func(T) []any) [][]any {
	rows := make([][]any, len(items))
	for i, item := range items {
		rows[i] = row(item)
	}
	return rows
}
