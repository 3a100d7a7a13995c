package main

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/tools/adminclient"
	"github.com/understudy-mq/understudy/cmd/internal/tools/console"
)

func vhostsCommand() *cobra.Command {
	return group("vhosts", "Manage virtual hosts", listVhosts(), addVhost(), moveVhost(), restoreVhost(),
		showVerb("Show a virtual host's settings, placement and totals", adminclient.VhostPath),
		deleteVhost(), limitsCommand("vhost", strings.Join(api.VhostLimitNames, ", ")))
}

func deleteVhost() *cobra.Command {
	var cmd *cobra.Command
	var yes bool
	cmd = verb("delete NAME", "Delete a virtual host and everything in it, and close its connections", cobra.ExactArgs(1),
		func(c *client, args []string) error {
			if c.asks(cmd, yes) && !c.agrees(cmd.InOrStdin(), c.deletionQuestion(args[0])) {
				return errors.New("nothing was deleted: answer y, or add --yes")
			}
			return c.Delete(adminclient.VhostPath(args[0]))
		})
	cmd.Flags().BoolVar(&yes, "yes", false, skipPromptHelp)
	return cmd
}

// deletionQuestion asks whether to delete a vhost, with the number of its messages if that is known.
func (c *client) deletionQuestion(name string) string {
	content := "all its messages"
	var v api.Vhost
	if c.Fetch(adminclient.VhostPath(name), &v) == nil && v.Messages > 0 {
		content = console.Counted(int(v.Messages), "message")
	}
	return fmt.Sprintf("Delete the vhost %q with its queues and %s?", name, content)
}

func listVhosts() *cobra.Command {
	return verb("list", "List virtual hosts", cobra.NoArgs, func(c *client, _ []string) error {
		var notes strings.Builder
		header := []string{"NAME", "GROUP", "MESSAGES", "STATE", "DESCRIPTION", "TAGS", "CLASS", "STORED", "PUBLISHES/S"}
		err := list(c, "/api/vhosts", header, func(v api.Vhost) []any {
			printVhostNotes(&notes, &v)
			state := ""
			for _, s := range v.ClusterState { // the map has only the responding node's state
				state = s
			}
			var where any = v.Group
			if v.Fragments > 0 {
				where = console.Joined(v.Groups)
			}
			stored, published := console.Bytes(int64(v.StoredBytes)), fmt.Sprintf("%.0f", publishRate(&v))
			if limit, set := v.Limits[api.LimitBytes]; set && limit >= 0 {
				stored += " of " + console.Bytes(limit)
			}
			if limit, set := v.Limits[api.LimitPublishRate]; set && limit >= 0 {
				published += fmt.Sprint(" of ", limit)
			}
			return []any{v.Name, where, v.Messages, state, v.Description, strings.Join(v.Tags, ","), v.Class, stored, published}
		})
		if err == nil {
			_, err = fmt.Fprint(c.out, notes.String())
		}
		return err
	})
}

// printVhostNotes prints what holds a vhost up, if anything does.
func printVhostNotes(out io.Writer, v *api.Vhost) {
	printWaiting(out, "vhost '"+v.Name+"'", v.Waiting)
	if v.Restoring {
		fmt.Fprintf(out, "vhost %q refuses clients, because its restore is incomplete: wait for it, or delete the vhost\n", v.Name)
	}
	if v.Move.Running() {
		fmt.Fprintf(out, "vhost %q is moving to %s: %s\n", v.Name, console.Joined(v.Move.To), cmp.Or(v.Move.Reason, v.Move.Step))
	}
}

func publishRate(v *api.Vhost) float64 {
	details, _ := v.MessageStats["publish_details"].(map[string]any)
	rate, _ := details["rate"].(float64)
	return rate
}

func addVhost() *cobra.Command {
	var (
		v                 api.NewVhost
		description, kind string
		tags              []string
		fragments         int
	)
	cmd := verb("add NAME", "Add a virtual host, and grant the calling user all permissions in it", cobra.ExactArgs(1),
		func(c *client, args []string) error {
			if _, err := c.Get(adminclient.VhostPath(args[0])); err == nil {
				return fmt.Errorf("vhost %q already exists", args[0])
			}
			all := api.Tags(tags)
			v.Description = &description
			v.Tags = &all
			v.DefaultQueueType = &kind
			v.Fragments = &fragments
			return c.Put(adminclient.VhostPath(args[0]), v)
		})
	cmd.Flags().StringVar(&description, "description", "", "description of the vhost")
	cmd.Flags().StringSliceVar(&tags, "tags", nil, "tags, separated by commas")
	cmd.Flags().StringVar(&kind, "default-queue-type", "", "type of queues that are declared without one: classic, quorum or stream")
	cmd.Flags().IntVar(&fragments, "fragments", 1, "spread the vhost's messages over this many groups, at most 64")
	return cmd
}

func moveVhost() *cobra.Command {
	var m api.NewVhostMove
	var cancel, noWait bool
	cmd := verb("move NAME", "Move a virtual host to another group, or split it over several", cobra.ExactArgs(1),
		func(c *client, args []string) (err error) {
			switch path := adminclient.VhostPath(args[0]) + "/move"; {
			case cancel == (m != api.NewVhostMove{}) || (m.ToGroup != 0 && m.Fragments != 0):
				return console.Usagef("give one of --to-group (1 or more), --fragments (2 or more) and --cancel")
			case cancel:
				err = c.Delete(path)
			default:
				err = c.Post(path, m)
			}
			if err != nil || noWait {
				return err
			}
			return awaitVhostMove(c, args[0], cancel)
		})
	cmd.Long = `Move a vhost with its topology, messages, sessions and permissions, and wait until it has moved.
Messages are copied while clients work. The clients are then disconnected for a few seconds, and must
reconnect. The move continues if this command is interrupted, and repeating the command waits for it.
A move into fragments cannot be undone.`
	cmd.Flags().Uint64Var(&m.ToGroup, "to-group", 0, "group that gets the vhost")
	cmd.Flags().IntVar(&m.Fragments, "fragments", 0, "spread the vhost over this many groups, at most 64")
	cmd.Flags().BoolVar(&cancel, "cancel", false, "cancel the vhost's move in progress")
	cmd.Flags().BoolVar(&noWait, "no-wait", false, "return once the request is recorded")
	return cmd
}

func awaitVhostMove(c *client, name string, cancelled bool) error {
	var m api.VhostMove
	err := c.Await(func() (string, error) {
		m = api.VhostMove{}
		err := c.Fetch(adminclient.VhostPath(name)+"/move", &m)
		return vhostMoveActivity(&m), err
	})
	reason := ""
	if m.Reason != "" {
		reason = ": " + m.Reason
	}
	switch {
	case err != nil:
		return err
	case cancelled:
		return c.result(m, "vhost '%s' stays in group %d", name, m.From)
	case m.Step == api.VhostMoveCancelled:
		return fmt.Errorf("the move was cancelled, and vhost '%s' stays in group %d", name, m.From)
	case m.Step == api.VhostMoveFailed:
		return fmt.Errorf("the move has failed, and vhost '%s' stays in group %d%s", name, m.From, reason)
	case len(m.To) > 1:
		return c.result(m, "vhost '%s' has fragments in the groups %s%s", name, console.Joined(m.To), reason)
	}
	return c.result(m, "vhost '%s' is in group %s%s", name, console.Joined(m.To), reason)
}

// vhostMoveActivity describes the progress of a vhost's move to another Raft group, or returns ""
// once the operator need not wait for it.
func vhostMoveActivity(m *api.VhostMove) string {
	switch {
	case !m.Running(), m.Step == api.VhostMoveCleaning && m.Reason != "":
		return ""
	case m.Reason != "":
		return m.Step + ": " + m.Reason
	case m.Step == api.VhostMoveCopying && m.Messages > 0:
		return fmt.Sprintf("copying: %d of about %d messages, %s", m.Copied, max(m.Messages, m.Copied), console.Bytes(int64(m.CopiedBytes)))
	}
	return m.Step
}
