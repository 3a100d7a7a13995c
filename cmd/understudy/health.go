package main

import (
	"context"
	"encoding/json"
	"time"

	"github.com/spf13/cobra"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/tools/adminclient"
)

// healthTimeout is shorter than the timeouts of process supervisors.
const healthTimeout = 5 * time.Second

func healthCommand() *cobra.Command {
	ask := func(what, short string) *cobra.Command {
		return verb(what, short, cobra.NoArgs, func(c *client, _ []string) error {
			c.Timeout = healthTimeout
			answer, err := c.Get(adminclient.HealthPath(what))
			if err != nil {
				return err
			}
			if !c.json {
				var health api.Health
				_ = json.Unmarshal(answer, &health) // the status code has decided
				warn(c.Progress, health.Warnings)
				answer = []byte("ok\n")
			}
			_, err = c.out.Write(answer)
			return err
		})
	}
	cmd := group("health", "Probe a node without a password: exit code 0 if the check passes, 1 if not",
		ask("live", "Check that the node's process responds"),
		ask("ready", "Check that the node has a quorum and has caught up; a standby passes too"),
		ask("active", "Check that the node serves clients now; a standby or a former primary fails"),
		ask("cluster", "Check that the whole cluster is healthy; fails if that cannot be determined"),
		ask("may-stop", "Check that all data keeps its quorum without this node"))
	cmd.Example = `  until understudy health may-stop; do sleep 1; done  # before each node of an upgrade
  until understudy health ready; do sleep 1; done     # and after it`
	return cmd
}

func preStopCommand() *cobra.Command {
	var service string
	var timeout time.Duration
	var now bool
	cmd := verb("pre-stop", "Wait until a node can stop without a loss of quorum; for shutdown hooks", cobra.NoArgs,
		func(c *client, _ []string) error {
			if now {
				if err := adminclient.EndWaits(); err != nil {
					return err
				}
				return c.result(map[string]bool{"ended": true}, "the wait has ended, and the node can stop")
			}
			ctx, cancel := context.WithTimeout(context.Background(), timeout)
			defer cancel()
			reason, err := c.AwaitSafeStop(ctx, service)
			if err != nil {
				return err
			}
			return c.result(map[string]string{"reason": reason}, "%s", reason)
		})
	cmd.Long = `Wait until the node at --admin-url can stop without a loss of quorum. The Helm chart runs this as its
preStop hook, so that an update does not stop a second node while one is down. It needs no password.

The wait also ends if the node has not been ready for 30 seconds, or if the DNS name in --service no
longer exists because the whole cluster is being removed. The exit code is 1 after --timeout.`
	cmd.Flags().DurationVar(&timeout, "timeout", time.Hour, "maximum time to wait")
	cmd.Flags().BoolVar(&now, "now", false, "end the wait of the pre-stop in this container; the cluster may lose its quorum")
	cmd.Flags().StringVar(&service, "service", "", "DNS name of the cluster; stop waiting when it no longer exists")
	return cmd
}
