package main

import (
	"errors"
	"fmt"
	"net/http"

	"github.com/spf13/cobra"

	"github.com/understudy-mq/understudy/cmd/internal/api"
)

func moveVhost() *cobra.Command {
	var m api.NewVhostMove
	var cancel, noWait bool
	cmd := verb("move NAME", "Move a virtual host to another Raft group, or into fragments", cobra.ExactArgs(1),
		func(c *client, args []string) (err error) {
			switch path := vhostPath(args[0]) + "/move"; {
			case cancel == (m != api.NewVhostMove{}) || m.ToGroup != 0 && m.Fragments != 0:
				return usageError{errors.New("give one of --to-group (1 or more), --fragments (2 or more) and --cancel")}
			case cancel:
				_, err = c.do(http.MethodDelete, path, nil)
			default:
				_, err = c.do(http.MethodPost, path, m)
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
	cmd.Flags().Uint64Var(&m.ToGroup, "to-group", 0, "Raft group that gets the vhost")
	cmd.Flags().IntVar(&m.Fragments, "fragments", 0, "spread the vhost over this many Raft groups, at most 64")
	cmd.Flags().BoolVar(&cancel, "cancel", false, "cancel the vhost's move in progress")
	cmd.Flags().BoolVar(&noWait, "no-wait", false, "return once the request is recorded")
	return cmd
}

func awaitVhostMove(c *client, name string, cancelled bool) error {
	var m api.VhostMove
	err := c.await(func() (string, error) {
		m = api.VhostMove{}
		err := c.fetch(vhostPath(name)+"/move", &m)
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
		return c.result(m, "vhost '%s' has fragments in the groups %s%s", name, joined(m.To), reason)
	}
	return c.result(m, "vhost '%s' is in group %s%s", name, joined(m.To), reason)
}

// vhostMoveActivity describes a move, or returns "" once the operator need not wait for it.
func vhostMoveActivity(m *api.VhostMove) string {
	switch {
	case !m.Running(), m.Step == api.VhostMoveCleaning && m.Reason != "":
		return ""
	case m.Reason != "":
		return m.Step + ": " + m.Reason
	case m.Step == api.VhostMoveCopying && m.Messages > 0:
		return fmt.Sprintf("copying: %d of about %d messages, %s", m.Copied, max(m.Messages, m.Copied), inBytes(int64(m.CopiedBytes)))
	}
	return m.Step
}
