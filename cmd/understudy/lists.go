package main

import (
	"encoding/json"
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
	var vhost string
	cmd := verb("list", short, cobra.NoArgs, func(c *client, _ []string) error {
		where, clientOf := path, c.clientNames()
		if vhost != "" {
			where += "/" + url.PathEscape(vhost)
		}
		return list(c, where, titles, func(item T) []any { return row(item, clientOf) })
	})
	cmd.Flags().StringVar(&vhost, "vhost", "", "list only this vhost")
	return cmd
}

// filteredListVerb returns a list subcommand for an API path that cannot select a vhost. It applies
// --vhost itself, to the first column of each row.
func filteredListVerb[T any](short, path string, titles []string, row func(T) []any) *cobra.Command {
	var vhost string
	cmd := verb("list", short, cobra.NoArgs, func(c *client, _ []string) error {
		if vhost == "" {
			return list(c, path, titles, row)
		}
		if _, err := c.Get(adminclient.VhostPath(vhost)); err != nil {
			return err
		}
		return listWhere(c, path, titles, row, func(item T) bool { return row(item)[0] == vhost })
	})
	cmd.Flags().StringVar(&vhost, "vhost", "", "list only this vhost")
	return cmd
}

// listWhere prints the items at path for which keep returns true, as a table or as JSON.
func listWhere[T any](c *client, path string, titles []string, row func(T) []any, keep func(T) bool) error {
	var all []json.RawMessage
	if err := c.Fetch(path, &all); err != nil {
		return err
	}
	kept, rows := []json.RawMessage{}, [][]any{}
	for _, raw := range all {
		var item T
		if err := c.Decode(raw, &item); err != nil {
			return err
		}
		if keep(item) {
			kept = append(kept, raw)
			rows = append(rows, row(item))
		}
	}
	if c.json {
		return json.NewEncoder(c.out).Encode(kept)
	}
	return table(c.out, titles, rows)
}

func list[T any](c *client, path string, titles []string, row func(T) []any) error {
	var items []T
	if printed, err := c.get(path, &items); err != nil || printed {
		return err
	}
	return tableOf(c.out, titles, items, row)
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
