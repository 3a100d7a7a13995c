package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/tools/console"
)

func moveMessages() *cobra.Command {
	var (
		x        api.Move
		dry, yes bool
		cmd      *cobra.Command
		which    string
	)
	cmd = vhostVerb("move NAME", "Move ready messages to another queue, or dead letters back to their original queues", cobra.ExactArgs(1),
		func(c *client, vhost string, args []string) error {
			if x.Back == (x.To != "") {
				return console.Usagef("set either --to QUEUE or --back")
			}
			for _, text := range strings.FieldsFunc(which, func(r rune) bool { return r == ',' }) {
				n, err := strconv.ParseUint(strings.TrimSpace(text), 10, 64)
				if err != nil {
					return console.Usagef("--numbers: %q is not a message number (see understudy queues messages)", text)
				}
				x.Numbers = append(x.Numbers, n)
			}
			path := queuePath(vhost, args[0]) + "/move"
			plan, err := c.MoveMessages(path+"?dry-run=true", x, true, nil)
			if err != nil {
				return err
			}
			if dry {
				return printMoved(c, c.out, "WOULD MOVE", plan)
			}
			if c.asks(cmd, yes) && (plan.Messages > 0 || plan.More) {
				if err := printMoved(c, c.Progress, "WOULD MOVE", plan); err != nil {
					return err
				}
				if !c.agrees(cmd.InOrStdin(), "Move these messages?") {
					return errors.New("nothing was moved: answer y, or add --yes")
				}
			}
			x.Preview = plan.Preview
			return moveAll(c, path, x)
		})
	f := cmd.Flags()
	f.StringVar(&x.To, "to", "", "destination queue, in the same vhost")
	f.BoolVar(&x.Back, "back", false, "move each dead letter to the queue that gave it up")
	f.StringVar(&x.Reason, "reason", "", "move only dead letters that were given up for this reason: rejected, expired, maxlen or delivery_limit")
	f.StringVar(&x.From, "from", "", "move only dead letters that this queue gave up")
	f.StringVar(&which, "numbers", "", "move only the messages with these numbers, separated by commas (see understudy queues messages)")
	f.BoolVar(&dry, "dry-run", false, "only count the messages that would be moved")
	f.BoolVar(&yes, "yes", false, skipPromptHelp)
	cmd.Long = `Move ready messages to another queue, or dead letters back to their original queues. After any
failure each message is in exactly one of the two queues, and the command can be run again. It counts
the messages first, asks on a terminal, and moves none that arrive later.`
	return cmd
}

// moveAll moves all selected messages, and prints the counts by destination queue.
func moveAll(c *client, path string, x api.Move) error {
	total, err := c.MoveMessages(path, x, false, func(total *api.Moved) {
		if !c.json {
			fmt.Fprintf(c.Progress, "%d messages moved so far\n", total.Messages)
		}
	})
	if err != nil {
		return err
	}
	return printMoved(c, c.out, "MOVED", total)
}

func printMoved(c *client, out io.Writer, title string, total api.Moved) error {
	if c.json {
		return json.NewEncoder(out).Encode(total)
	}
	if total.More {
		fmt.Fprintln(c.Progress, "The queue is too long to count: a move also takes the matching messages behind these.")
	}
	rows := slices.DeleteFunc(total.Queues, func(q api.MovedTo) bool { return q.Messages+q.Left == 0 })
	return tableOf(out, []string{"TO", "DIED OF", title, "STAY", "WHY"}, rows, func(q api.MovedTo) []any {
		return []any{orDash(q.Name), orDash(q.Reason), q.Messages, q.Left, orDash(q.Why)}
	})
}

func pauseQueue(paused bool) *cobra.Command {
	use := "pause NAME"
	short := "Pause deliveries from a queue; publishing continues"
	action := "/pause"
	if !paused {
		use = "resume NAME"
		short = "Resume deliveries from a paused queue"
		action = "/resume"
	}
	return vhostVerb(use, short, cobra.ExactArgs(1), func(c *client, vhost string, args []string) error {
		return c.Put(queuePath(vhost, args[0])+action, nil)
	})
}
