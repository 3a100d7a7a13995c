package main

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/tools/adminclient"
	"github.com/understudy-mq/understudy/cmd/internal/tools/console"
)

// repairer has the flags of a command that acts on single messages.
type repairer struct {
	api.MessageSelection
	action   api.RepairAction
	cmd      *cobra.Command
	dry, yes bool
}

const repairHelp = `

The command shows the selected messages, asks unless you add --yes, and then acts on exactly those. It
fails unless every one of them is done, and says for each why it was left.`

func newRepairer(action api.RepairAction, use, short string) *repairer {
	x := &repairer{action: action}
	args := cobra.ExactArgs(1)
	if action.Delayed() {
		args = cobra.NoArgs
	}
	x.cmd = vhostVerb(use, short, args, func(c *client, vhost string, args []string) error {
		if len(args) > 0 {
			x.Queue = args[0]
		}
		return x.run(c, vhost)
	})
	x.cmd.Long = short + "." + repairHelp
	f := x.cmd.Flags()
	declareConditions(f, &x.MessageSelection)
	f.StringSliceVar(&x.Handles, "handle", nil, "handle from a listing, a dry run or 'messages find'; repeat it, or separate several by commas")
	f.BoolVar(&x.dry, "dry-run", false, "only show the selected messages")
	f.BoolVar(&x.yes, "yes", false, string(action)+" without asking")
	return x
}

func declareConditions(f *pflag.FlagSet, x *api.MessageSelection) {
	f.Var(onlyOnce{&x.ID}, "id", "message id")
	f.Var(onlyOnce{&x.CorrelationID}, "correlation-id", "correlation id")
	f.Var(onlyOnce{&x.Header}, "header", "one header, as NAME=VALUE")
	f.Var(onlyOnce{&x.RoutingKey}, "routing-key", "routing key with which the message was published")
}

// onlyOnce is a flag that must not be repeated, because ignoring a value would select other messages than
// were meant.
type onlyOnce struct{ text *string }

func (o onlyOnce) String() string { return *o.text }
func (o onlyOnce) Type() string   { return "string" }

func (o onlyOnce) Set(text string) error {
	if *o.text != "" {
		return errors.New("it may be given only once")
	}
	*o.text = text
	return nil
}

// refuseEmptyConditions refuses a condition without a value, such as an unset shell variable, which
// would otherwise select more messages than were meant.
func refuseEmptyConditions(f *pflag.FlagSet) error {
	for _, name := range []string{"id", "correlation-id", "header", "routing-key", "queue", "exchange", "handle"} {
		if flag := f.Lookup(name); flag != nil && flag.Changed && (flag.Value.String() == "" || flag.Value.String() == "[]") {
			return console.Usagef("--%s is empty: give it a value, or leave it out", name)
		}
	}
	return nil
}

func removeChosenMessages() *cobra.Command {
	x := newRepairer(api.RepairRemove, "delete QUEUE", "Remove chosen messages from a queue, without disturbing the others")
	x.cmd.Example = `  understudy messages delete orders --id order-4711
  understudy messages delete orders --header tenant=test --dry-run`
	return x.cmd
}

func moveChosenMessages() *cobra.Command {
	x := newRepairer(api.RepairMove, "move QUEUE", "Move chosen messages to another queue, without disturbing the others")
	x.cmd.Example = "  understudy messages move orders --id order-4711 --to orders.parked"
	x.cmd.Flags().StringVar(&x.To, "to", "", "destination queue, in the same vhost")
	return x.cmd
}

func (x *repairer) run(c *client, vhost string) error {
	if err := refuseEmptyConditions(x.cmd.Flags()); err != nil {
		return err
	}
	first := x.MessageSelection // the client sends many handles in several requests
	first.Handles = first.Handles[:min(len(first.Handles), api.RepairsMax)]
	if err := first.CheckFor(x.action); err != nil {
		return console.Usage(err)
	}
	adminclient.SortHandles(x.Handles)
	chosen := x.MessageSelection
	if !x.dry && !x.yes {
		plan, err := c.RepairMessages(vhost, x.action, chosen, true)
		if err != nil {
			return err
		}
		if plan.Done == 0 {
			plan.DryRun = false
			return x.report(c, plan, nil)
		}
		if chosen, err = x.confirm(c, plan); err != nil {
			return err
		}
	}
	result, err := c.RepairMessages(vhost, x.action, chosen, x.dry)
	return x.report(c, result, err)
}

// confirm shows the result of a dry run, and returns the selection of exactly its messages if the
// operator agrees.
func (x *repairer) confirm(c *client, plan api.Repaired) (api.MessageSelection, error) {
	chosen := api.MessageSelection{Queue: x.Queue, Exchange: x.Exchange, To: x.To}
	if err := x.printMessages(c.Progress, plan); err != nil {
		return chosen, err
	}
	question := fmt.Sprintf("%s %s?", capitalized(string(x.action)), console.Counted(plan.Done, "message"))
	if !c.agrees(x.cmd.InOrStdin(), question) {
		return chosen, fmt.Errorf("nothing was %s: answer y, or add --yes", x.action.Past())
	}
	for _, m := range plan.Messages {
		chosen.Handles = append(chosen.Handles, m.Handle)
	}
	return chosen, nil
}

func capitalized(word string) string { return strings.ToUpper(word[:1]) + word[1:] }

// report prints a result, and returns an error unless the result is complete. failure is the error that
// has ended the action, or nil.
func (x *repairer) report(c *client, result api.Repaired, failure error) error {
	if failure != nil && len(result.Messages) == 0 {
		return failure
	}
	if err := x.print(c, result); err != nil || result.Complete {
		return err
	}
	if failure != nil {
		return fmt.Errorf("the command has stopped early, and is safe to run again: %w", failure)
	}
	verb := map[bool]string{true: "would not be", false: "not"}[result.DryRun]
	return fmt.Errorf("%d of %s %s %s",
		len(result.Messages)-result.Done, console.Counted(len(result.Messages), "selected message"), verb, x.action.Past())
}

func (x *repairer) print(c *client, result api.Repaired) error {
	if c.json {
		return json.NewEncoder(c.out).Encode(result)
	}
	if err := x.printMessages(c.out, result); err != nil {
		return err
	}
	verb := capitalized(x.action.Past())
	if result.DryRun {
		verb = "Would " + string(x.action)
	}
	_, err := fmt.Fprintf(c.out, "%s %s.\n", verb, console.Counted(result.Done, "message"))
	return err
}

func (x *repairer) printMessages(out io.Writer, result api.Repaired) error {
	done := x.action.Past()
	if result.DryRun {
		done = "would be " + done
	}
	titles := []string{"HANDLE", "STATE", "IN", "ID", "KEY", "BYTES", "RESULT"}
	return tableOf(out, titles, result.Messages, func(m api.RepairedMessage) []any {
		outcome := done
		if m.Outcome != api.OutcomeDone {
			outcome = m.Outcome + ": " + m.Why
		}
		return []any{m.Handle, m.State, orDash(cmp.Or(m.Queue, m.Exchange)), orDash(m.ID), orDash(m.RoutingKey), m.Bytes, outcome}
	})
}
