package main

import (
	"net/http"
	"time"

	"github.com/spf13/cobra"
)

// healthTimeout is shorter than the timeouts of process supervisors.
const healthTimeout = 5 * time.Second

func healthCommand() *cobra.Command {
	ask := func(what, short string) *cobra.Command {
		return verb(what, short, cobra.NoArgs, func(c *client, _ []string) error {
			c.timeout = healthTimeout
			answer, err := c.do(http.MethodGet, "/health/"+what, nil)
			if err == nil && !c.json {
				answer = []byte("ok\n")
			}
			if err == nil {
				_, err = c.out.Write(answer)
			}
			return err
		})
	}
	cmd := group("health", "Probe a node without a password: exit code 0 if the check passes, 1 if not",
		ask("live", "Check that the process answers"),
		ask("ready", "Check that the node has a quorum and has caught up; a standby passes too"),
		ask("active", "Check that the node serves clients now; a standby or a fenced cluster fails"),
		ask("cluster", "Check that the cluster has no problem and nothing is unknown"),
		ask("may-stop", "Check that this node's Raft groups keep their quorum without it"))
	cmd.Example = `  until understudy health may-stop; do sleep 1; done  # before each node of an upgrade
  until understudy health ready; do sleep 1; done     # and after it`
	return cmd
}
