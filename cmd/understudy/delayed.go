package main

import (
	"cmp"
	"encoding/json"
	"fmt"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/text/safetext"
	"github.com/understudy-mq/understudy/cmd/internal/tools/console"
)

// delayedPayloadShown is the number of characters of a payload in the table of delayed messages.
const delayedPayloadShown = 40

func delayedCommand() *cobra.Command {
	return group("delayed", "List, cancel and release the messages of delayed exchanges and delayed retries",
		listDelayed(), showDelayed(),
		endDelays(api.RepairCancel, "Delete chosen delayed messages, so that they are never delivered"),
		endDelays(api.RepairRelease, "End the delay of chosen messages now"))
}

func declareDelayPlace(f *pflag.FlagSet, x *api.MessageSelection) {
	f.StringVar(&x.Exchange, "exchange", "", "only the messages that wait at this delayed exchange")
	f.StringVar(&x.Queue, "queue", "", "only the delayed retries of this queue")
}

func endDelays(action api.RepairAction, short string) *cobra.Command {
	x := newRepairer(action, string(action), short)
	x.cmd.Example = fmt.Sprintf(`  understudy delayed %[1]s --id reminder-4711
  understudy delayed %[1]s --queue orders --all --dry-run`, safetext.ShellWord(string(action)))
	declareDelayPlace(x.cmd.Flags(), &x.MessageSelection)
	x.cmd.Flags().BoolVar(&x.All, "all", false, "select all delayed messages of --exchange or --queue")
	return x.cmd
}

func listDelayed() *cobra.Command {
	var x api.MessageSelection
	var count int
	var cmd *cobra.Command
	cmd = vhostVerb("list", "List delayed messages, in the order in which their delays began", cobra.NoArgs,
		func(c *client, vhost string, _ []string) error {
			if count < 0 {
				return console.Usagef("--count: %d is out of range: expected 0 or more", count)
			}
			if err := refuseEmptyConditions(cmd.Flags()); err != nil {
				return err
			}
			page, err := c.DelayedMessages(vhost, x, count)
			if err != nil {
				return err
			}
			return printDelayed(c, page)
		})
	declareDelayPlace(cmd.Flags(), &x)
	declareConditions(cmd.Flags(), &x)
	cmd.Flags().IntVar(&count, "count", 100, "number of messages, or 0 for all")
	return cmd
}

func printDelayed(c *client, page api.DelayedPage) error {
	if c.json {
		return json.NewEncoder(c.out).Encode(page)
	}
	titles := []string{"HANDLE", "STATE", "IN", "DUE", "ID", "KEY", "BYTES", "PAYLOAD"}
	err := tableOf(c.out, titles, page.Messages, func(m api.DelayedMessage) []any {
		return []any{
			m.Handle, m.State, cmp.Or(m.Queue, m.Exchange), console.Time(m.Due), orDash(m.ID), orDash(m.RoutingKey), m.Bytes,
			fmt.Sprintf("%.*s", delayedPayloadShown, m.Message.Payload),
		}
	})
	if page.Next != "" {
		fmt.Fprintln(c.Progress, "More messages may match: raise --count, or add a condition.")
	}
	return err
}

func showDelayed() *cobra.Command {
	return vhostVerb("show HANDLE", "Show a delayed message with its properties and the start of its body", cobra.ExactArgs(1),
		func(c *client, vhost string, args []string) error {
			page, err := c.DelayedMessages(vhost, api.MessageSelection{Handles: args}, 1)
			if err != nil {
				return err
			}
			if len(page.Messages) == 0 {
				return fmt.Errorf("no delayed message has the handle %s: see understudy messages find", args[0])
			}
			raw, err := json.Marshal(page.Messages[0])
			if err != nil {
				return err
			}
			return c.printObject(raw)
		})
}
