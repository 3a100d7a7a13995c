package main

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/tools/console"
)

const erasurePath = "/api/erasure"

func eraseCommand() *cobra.Command {
	var yes, dry, status bool
	var wait time.Duration
	var cmd *cobra.Command
	cmd = verb("erase", "Erase the content of removed messages from the files of every node at every site, now", cobra.NoArgs,
		func(c *client, _ []string) error {
			if dry && status {
				return console.Usagef("--dry-run and --status contradict each other")
			}
			if status {
				return showErasure(c, "")
			}
			if dry || !yes {
				if err := showErasure(c, "&estimate=true"); err != nil || dry {
					return err
				}
				if !c.asks(cmd, yes) || !c.agrees(cmd.InOrStdin(), "Erase, and give up the message history of all vhosts?") {
					return errors.New("nothing was erased: add --yes to give up the message history of all vhosts")
				}
			}
			if err := awaitErasure(c, time.Now().Add(wait)); err != nil {
				return err
			}
			return showErasure(c, "")
		})
	cmd.Long = `Erase the content of all messages that were acknowledged, deleted, purged or truncated, or have expired,
without waiting for the end of the history's window. No message is removed, and clients are served meanwhile.
All vhosts lose their message history, and each node may rewrite its waiting messages once.

Run it at the primary. The nodes continue if the command is interrupted, and a node that is down erases
when it returns. The exit code is 1 unless every node is done and has no safety copy, and no expired
message or delivery of a deleted queue was still held. Backups are only listed: see "understudy backup erase".`
	f := cmd.Flags()
	f.BoolVar(&yes, "yes", false, "erase without asking")
	f.BoolVar(&dry, "dry-run", false, "only show what an erasure would cost")
	f.BoolVar(&status, "status", false, "only show the state of the last erasure")
	f.DurationVar(&wait, "wait", 15*time.Minute, "how long to wait for the nodes")
	return cmd
}

// awaitErasure requests an erasure, and returns once no node is working on it, or at the deadline.
func awaitErasure(c *client, deadline time.Time) error {
	err := c.Await(func() (string, error) {
		err := c.Post(erasurePath, nil)
		if err != nil && time.Now().After(deadline) {
			return "", errors.New(err.Error()) // Await would repeat an api.Unavailable
		}
		return "", err
	})
	if err != nil {
		return err
	}
	return c.Await(func() (string, error) {
		if time.Now().After(deadline) {
			return "", nil
		}
		var e api.Erasure
		err := c.Fetch(erasurePath, &e)
		for _, s := range e.Sites {
			for _, n := range s.Nodes {
				if n.State == api.ErasureWorking {
					return erasingNode(s, n) + ": " + n.Activity, nil
				}
			}
		}
		return "", err
	})
}

func erasingNode(s api.SiteErasure, n api.NodeErasure) string {
	return cmp.Or(n.Node, "the nodes") + " of " + cmp.Or(s.Name, s.Cluster)
}

// showErasure prints the state of an erasure, and returns an error if a requested one has left content on a node.
func showErasure(c *client, query string) error {
	var e api.Erasure
	err := c.Fetch(erasurePath+"?backups=true"+query, &e)
	if err != nil {
		return err
	}
	if c.json {
		err = json.NewEncoder(c.out).Encode(e)
	} else {
		err = printErasure(c.out, e)
	}
	if query != "" {
		return err
	}
	return errors.Join(err, leftByErasure(e))
}

func printErasure(out io.Writer, e api.Erasure) error {
	header := []string{"SITE", "NODE", "STATE", "HISTORY LOST", "REWRITTEN", "NOTE"}
	if e.Requested.IsZero() {
		header = []string{"SITE", "NODE", "STATE", "HISTORY TO LOSE", "DATA TO REWRITE", "NOTE"}
	}
	var rows [][]any
	notes := slices.Clone(e.Remaining)
	for _, s := range e.Sites {
		for _, n := range s.Nodes {
			row := []any{cmp.Or(s.Name, s.Cluster), cmp.Or(n.Node, "all"), n.State, "", "", n.Activity}
			if n.Node != "" && (n.State == api.ErasureDone || n.State == api.ErasureEstimate) {
				row[3] = (time.Duration(n.HistorySeconds) * time.Second).String()
				row[4] = console.Bytes(n.RewrittenBytes)
			}
			rows = append(rows, row)
			for _, path := range n.Kept {
				notes = append(notes, fmt.Sprintf("%s has the safety copy %s.", erasingNode(s, n), path))
			}
		}
	}
	for _, b := range e.Backups {
		notes = append(notes, fmt.Sprintf("Backup %s (%s) in %s may have the content.", b.ID, console.Bytes(b.Bytes), e.BackupsIn))
	}
	if len(e.Backups) > 0 {
		notes = append(notes, "Once a newer backup is complete, remove those with: understudy backup erase --from PLACE ID...")
	}
	if e.BackupsError != "" {
		notes = append(notes, "The automatic backups may have the content, and cannot be listed: "+e.BackupsError)
	}
	err := table(out, header, rows)
	fmt.Fprintln(out)
	for _, note := range append(notes, "Earlier backups of understudy backup run may have the content too.") {
		fmt.Fprintln(out, console.Cell(note))
	}
	return err
}

func leftByErasure(e api.Erasure) error {
	if e.Requested.IsZero() {
		return errors.New("no erasure was requested: the table shows what one would cost")
	}
	var unfinished, keeping []string
	for _, s := range e.Sites {
		for _, n := range s.Nodes {
			if n.State != api.ErasureDone {
				unfinished = append(unfinished, erasingNode(s, n))
			} else if len(n.Kept) > 0 {
				keeping = append(keeping, erasingNode(s, n))
			}
		}
	}
	if len(unfinished) > 0 {
		return fmt.Errorf("the content is not yet erased on %s. That continues by itself: see understudy erase --status",
			strings.Join(unfinished, ", "))
	}
	if len(e.Remaining) > 0 {
		return errors.New("some messages were still held, so their content remains: release them as the output says, and erase again")
	}
	if len(keeping) > 0 {
		return fmt.Errorf("the safety copies on %s may have the content, and messages that exist nowhere else: "+
			"delete them once you need none of those", strings.Join(keeping, ", "))
	}
	return nil
}
