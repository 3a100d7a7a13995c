package main

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/understudy-mq/understudy/cmd/internal/api"
)

func moveMessages() *cobra.Command {
	var (
		vhost *string
		x     api.Move
		dry   bool
		which string
	)
	cmd := verb("move NAME", "Move ready messages to another queue, or dead letters back to their original queues", cobra.ExactArgs(1),
		func(c *client, args []string) error {
			if x.Back == (x.To != "") {
				return usageError{fmt.Errorf("set either --to QUEUE or --back")}
			}
			for _, text := range strings.FieldsFunc(which, func(r rune) bool { return r == ',' }) {
				n, err := strconv.ParseUint(strings.TrimSpace(text), 10, 64)
				if err != nil {
					return usageError{fmt.Errorf("--numbers: %q is not a message number (see understudy queues messages)", text)}
				}
				x.Numbers = append(x.Numbers, n)
			}
			path := queuePath(*vhost, args[0]) + "/move"
			if dry {
				path += "?dry-run=true"
			}
			return moveAll(c, path, x, dry)
		})
	vhost = cmd.Flags().String("vhost", "/", "vhost")
	f := cmd.Flags()
	f.StringVar(&x.To, "to", "", "destination queue, in the same vhost")
	f.BoolVar(&x.Back, "back", false, "move each dead letter to the queue that first dead-lettered it")
	f.StringVar(&x.Reason, "reason", "", "move only dead letters with this first reason: rejected, expired, maxlen or delivery_limit")
	f.StringVar(&x.From, "from", "", "move only dead letters that were first dead-lettered from this queue")
	f.StringVar(&which, "numbers", "", "move only the messages with these numbers, separated by commas (see understudy queues messages)")
	f.BoolVar(&dry, "dry-run", false, "only count the messages that would be moved")
	cmd.Long = `Move ready messages to another queue, or dead letters back to their original queues. After any
failure each message is in exactly one of the two queues, and the command can be run again. Messages
that arrive while it runs are not moved.`
	return cmd
}

// moveAll repeats the request until all messages have moved.
func moveAll(c *client, path string, x api.Move, dry bool) error {
	total := api.Moved{Queues: []api.MovedTo{}}
	for {
		text, err := c.do(http.MethodPost, path, x)
		if err != nil && total.Messages > 0 {
			return fmt.Errorf("%d messages were moved; run the command again for the rest: %w", total.Messages, err)
		}
		if err != nil {
			return err
		}
		var part api.Moved
		if err := c.decode(text, &part); err != nil {
			return err
		}
		addMoved(&total, part)
		if !part.More || dry {
			break
		}
		x.Until = part.Until
		if !c.json {
			fmt.Fprintf(c.progress, "%d messages moved so far\n", total.Messages)
		}
	}
	if c.json {
		return json.NewEncoder(c.out).Encode(total)
	}
	rows := slices.DeleteFunc(total.Queues, func(q api.MovedTo) bool { return q.Messages+q.Left == 0 })
	title := "MOVED"
	if dry {
		title = "WOULD MOVE"
	}
	return tableOf(c.out, []string{"TO", "DIED OF", title, "STAY", "WHY"}, rows, func(q api.MovedTo) []any {
		return []any{orDash(q.Name), orDash(q.Reason), q.Messages, q.Left, orDash(q.Why)}
	})
}

// addMoved adds one response to the total.
func addMoved(total *api.Moved, part api.Moved) {
	total.Messages += part.Messages
	total.More = part.More
	total.Until = part.Until
	for i := range total.Queues {
		total.Queues[i].Left = 0 // only the last response counts
	}
	for _, q := range part.Queues {
		at := slices.IndexFunc(total.Queues, func(x api.MovedTo) bool { return x.Name == q.Name && x.Reason == q.Reason })
		if at < 0 {
			total.Queues = append(total.Queues, q)
			continue
		}
		total.Queues[at].Messages += q.Messages
		total.Queues[at].Left = q.Left
		total.Queues[at].Why = q.Why
	}
}

// orDash returns the text, or a dash for an empty table cell.
func orDash(s string) string { return cmp.Or(s, "-") }

func pauseQueue(paused bool) *cobra.Command {
	use := "pause NAME"
	short := "Pause deliveries from a queue; publishing continues"
	step := "/pause"
	if !paused {
		use = "resume NAME"
		short = "Resume deliveries from a paused queue"
		step = "/resume"
	}
	var vhost *string
	cmd := verb(use, short, cobra.ExactArgs(1), func(c *client, args []string) error {
		return put(c, queuePath(*vhost, args[0])+step, nil)
	})
	vhost = cmd.Flags().String("vhost", "/", "vhost")
	return cmd
}
