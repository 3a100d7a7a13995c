package main

import (
	"bufio"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/tools/console"
)

func failoverCommand() *cobra.Command {
	cmd := group("failover", "Fail over to the standby, or manage automatic failover",
		append(automaticFailoverCommands(), replicationStatusCommand(), linkPlan(), promoteCommand())...)
	cmd.Long = `Fail over to the standby, or manage automatic failover. Without a subcommand, nothing is changed.

If the primary is lost, run "understudy failover plan" against the standby to see the possible loss, and then
"understudy failover promote". If the primary is running, use "understudy standby switchover", which loses nothing.
The subcommands status, plan and promote are the same as those of "understudy standby".`
	return cmd
}

func automaticFailoverCommands() []*cobra.Command {
	var after, length time.Duration
	var force bool
	var other string
	enable := verb("enable", "Let the standby take over by itself when the primary is lost", cobra.NoArgs,
		func(c *client, _ []string) error {
			return c.changeFailover("enable", api.FailoverChange{AfterSeconds: after.Seconds()})
		})
	enable.Long = `Let the standby take over by itself when the primary is lost. Run it against the primary. Every node of both sites needs
the setting witness, and an unpaired standby needs a fence token. The witness is tested from both sites first.

From then on, a vhost without a link-confirm policy is synchronous. Run it again if the witness has lost its record.`
	enable.Flags().DurationVar(&after, "after", 3*time.Second,
		"how long the primary must be unreachable before the standby takes over, 3s to 10m")

	var disable *cobra.Command
	disable = verb("disable", "Turn automatic failover off", cobra.NoArgs, func(c *client, _ []string) error {
		if force {
			if err := c.confirmForce(disable.InOrStdin(), other); err != nil {
				return err
			}
		}
		return c.changeFailover("disable", api.FailoverChange{Force: force})
	})
	forceFlags(disable, &force, &other, "serve without the consent of the standby or the witness; if the standby has taken over, both sites serve clients")

	pause := verb("pause", "Keep the standby from taking over during maintenance", cobra.NoArgs, func(c *client, _ []string) error {
		return c.changeFailover("pause", api.FailoverChange{ForSeconds: length.Seconds()})
	})
	pause.Flags().DurationVar(&length, "for", 0, "end the pause after this time, such as 2h (default: until it is resumed)")

	resume := verb("resume", "End a pause of automatic failover", cobra.NoArgs, func(c *client, _ []string) error {
		return c.changeFailover("resume", api.FailoverChange{})
	})
	return []*cobra.Command{enable, disable, pause, resume}
}

func forceFlags(cmd *cobra.Command, force *bool, other *string, usage string) {
	cmd.Flags().BoolVar(force, "force", false, usage)
	cmd.Flags().StringVar(other, "other-site", "", "cluster ID of the other site, which --force otherwise asks for")
}

// changeFailover changes the setting of automatic failover, and prints the resulting state.
func (c *client) changeFailover(verb string, change api.FailoverChange) error {
	f, err := c.ChangeFailover(verb, change)
	switch {
	case err != nil:
		return err
	case c.json || f == nil:
		return c.result(f, "Automatic failover is off.")
	}
	c.printFailover(f)
	return nil
}

// printFailover prints whether the loss of the primary would lose anything, if failover is on.
func (c *client) printFailover(f *api.Failover) {
	switch {
	case f == nil:
	case f.Protected:
		fmt.Fprintln(c.out, "protected: "+console.Cell(f.Summary))
	default:
		fmt.Fprintf(c.out, "not protected since %s: %s\n", console.Time(f.Since), console.Cell(f.Summary))
	}
}

// confirmForce makes the operator confirm --force by giving the other cluster's name, in a flag or
// at a prompt. It returns an error otherwise.
func (c *client) confirmForce(in io.Reader, named string) error {
	var l api.Link
	if err := c.Fetch("/api/link", &l); err != nil || l.Failover == nil {
		return err
	}
	other := l.Failover.Standby
	loss := "messages that are confirmed here from now on are missing there"
	if l.Role == api.RoleStandby {
		other = l.Source
		loss = "messages that it confirmed without this standby are lost"
	}
	if other == "" { // the witness names no standby that could take over
		return nil
	}
	warning := fmt.Sprintf("--force overrides automatic failover. If the other site, cluster %s, is running, both sites may confirm (split brain), and %s.", other, loss)
	if named == "" && isTerminal(in) {
		fmt.Fprintf(c.Progress, "%s\nType that cluster's ID to continue: ", warning)
		named, _ = bufio.NewReader(in).ReadString('\n') // the end of input is a wrong ID
	}
	if strings.TrimSpace(named) != other {
		return fmt.Errorf("nothing was changed: %s To continue, add --other-site %s", warning, other)
	}
	return nil
}
