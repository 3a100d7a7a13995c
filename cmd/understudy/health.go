package main

import (
	"net/http"
	"time"

	"github.com/spf13/cobra"
)

// healthTimeout is less than what those who watch over processes wait for.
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
	cmd := group("health", "Ask a node how it is, without a password: exit code 0 for well, 1 for not",
		ask("live", "Whether the process answers"),
		ask("ready", "Whether it serves clients, with all that was confirmed before it was started"),
		ask("may-stop", "Whether the cluster goes on without it: each group keeps a majority that serves"))
	cmd.Example = `  until understudy health may-stop; do sleep 1; done  # before each node of an upgrade
  until understudy health ready; do sleep 1; done     # and after it`
	return cmd
}
