package main

import (
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/text/safetext"
	"github.com/understudy-mq/understudy/cmd/internal/tools/adminclient"
	"github.com/understudy-mq/understudy/cmd/internal/tools/console"
)

func retainedCommand() *cobra.Command {
	return group("retained", "Count, list and delete MQTT's retained messages",
		countRetained(), listRetained(), showRetained(), deleteRetained())
}

// retainedVerb returns a subcommand with the flags --vhost and --exchange. Its argument, if any, must
// not be empty.
func retainedVerb(
	use, short string, args cobra.PositionalArgs, x *api.RetainedSelection, run func(c *client, vhost, argument string) error,
) *cobra.Command {
	cmd := vhostVerb(use, short, args, func(c *client, vhost string, args []string) error {
		if len(args) > 0 && args[0] == "" {
			return console.Usagef("the topic or filter is empty")
		}
		return run(c, vhost, strings.Join(args, ""))
	})
	cmd.Flags().StringVar(&x.Exchange, "exchange", "", "exchange to which the messages were published (default: the node's mqtt-exchange)")
	return cmd
}

func countRetained() *cobra.Command {
	type row struct {
		Name     string `json:"name"`
		Messages int    `json:"retained_messages"`
		Bytes    int64  `json:"retained_bytes"`
	}
	return verb("count", "Count the retained messages of each vhost", cobra.NoArgs, func(c *client, _ []string) error {
		rows := []row{}
		err := eachListed(c, "/api/vhosts", func(v api.Vhost, _ []byte) error {
			if slices.Contains(slices.Collect(maps.Values(v.ClusterState)), "stopped") {
				warn(c.Progress, []string{fmt.Sprintf("vhost '%s' is unavailable, and is left out: see understudy problems", v.Name)})
			} else {
				rows = append(rows, row{v.Name, v.RetainedMessages, v.RetainedBytes})
			}
			return nil
		})
		if err != nil {
			return err
		}
		if c.json {
			return json.NewEncoder(c.out).Encode(rows)
		}
		return tableOf(c.out, []string{"VHOST", "MESSAGES", "SIZE"}, rows, func(r row) []any {
			return []any{r.Name, r.Messages, console.Bytes(r.Bytes)}
		})
	})
}

func listRetained() *cobra.Command {
	var x api.RetainedSelection
	var count int
	cmd := retainedVerb("list [FILTER]", "List retained messages, such as those that match 'site/+/state'", cobra.MaximumNArgs(1), &x,
		func(c *client, vhost, filter string) error {
			if count < 0 {
				return console.Usagef("--count: %d is negative; 0 lists all messages", count)
			}
			x.Filter = filter
			page, err := c.RetainedMessages(vhost, x, count)
			if err != nil {
				return err
			}
			if c.json {
				return json.NewEncoder(c.out).Encode(page)
			}
			err = tableOf(c.out, []string{"TOPIC", "BYTES", "QOS", "EXPIRES", "USER"}, page.Messages, retainedRow)
			if page.Next != "" {
				fmt.Fprintln(c.Progress, "More messages match: narrow the filter, or list all with --count 0.")
			}
			return err
		})
	cmd.Flags().IntVar(&count, "count", 100, "maximum number of messages (0: all)")
	return cmd
}

// retainedRow quotes a topic with invisible characters, so that it cannot be taken for another.
func retainedRow(m api.RetainedMessage) []any {
	if strings.ContainsFunc(m.Topic, safetext.Unsafe) || strings.Trim(m.Topic, ` "`) != m.Topic {
		m.Topic = strconv.QuoteToASCII(m.Topic)
	}
	expires := "-"
	if m.ExpiresAt != nil {
		expires = console.Time(*m.ExpiresAt)
	}
	return []any{m.Topic, m.PayloadBytes, m.QoS, expires, orDash(m.User)}
}

func showRetained() *cobra.Command {
	var x api.RetainedSelection
	var raw bool
	cmd := retainedVerb("show TOPIC", "Show a topic's retained message with its payload", cobra.ExactArgs(1), &x,
		func(c *client, vhost, topic string) error {
			x.Topic = topic
			path := adminclient.RetainedPath(vhost, "/content", x)
			switch {
			case raw && c.json:
				return console.Usagef("set either --payload or --json")
			case raw:
				return printPayload(c, path)
			}
			return c.show(path)
		})
	cmd.Flags().BoolVar(&raw, "payload", false, "print only the payload, unchanged if the output is a file or a pipe")
	return cmd
}

func printPayload(c *client, path string) error {
	var m api.RetainedContent
	err := c.Fetch(path, &m)
	payload := []byte(m.Payload)
	if m.PayloadEncoding == api.EncodingBase64 {
		payload, err = base64.StdEncoding.DecodeString(m.Payload)
	}
	if err != nil {
		return err
	}
	if uint64(len(payload)) < m.PayloadBytes {
		return fmt.Errorf("the payload has %d bytes, and the admin API returns only %d: get it with an MQTT client",
			m.PayloadBytes, len(payload))
	}
	_, err = forBodies(c.out).Write(payload)
	return err
}

func deleteRetained() *cobra.Command {
	var x api.RetainedSelection
	var all, dry, yes bool
	var cmd *cobra.Command
	cmd = retainedVerb("delete [TOPIC]", "Delete the retained message of a topic, or those that match a filter", cobra.MaximumNArgs(1), &x,
		func(c *client, vhost, topic string) error {
			x.Topic = topic
			if all == (topic+x.Filter != "") || (topic != "" && x.Filter != "") {
				return console.Usagef("give one of TOPIC, --filter FILTER and --all")
			}
			if strings.ContainsAny(topic, "+#") {
				return console.Usagef("%q has a wildcard: use --filter, and try it with --dry-run first", topic)
			}
			if topic == "" && !dry {
				plan, err := c.DeleteRetained(vhost, x, true)
				if err != nil {
					return err
				}
				question := "Delete " + console.Counted(plan.Messages, "retained message") + "?"
				if c.asks(cmd, yes) && plan.Messages > 0 && !c.agrees(cmd.InOrStdin(), question) {
					return errors.New("nothing was deleted: answer y, or add --yes")
				}
				x.Preview = plan.Preview
			}
			total, err := c.DeleteRetained(vhost, x, dry)
			if err != nil {
				return err
			}
			return printDeletion(c, total, dry)
		})
	f := cmd.Flags()
	f.StringVar(&x.Filter, "filter", "", "delete the messages that match this MQTT topic filter, such as 'site/7/#'")
	f.BoolVar(&all, "all", false, "delete all messages, including those whose topics start with $")
	f.BoolVar(&dry, "dry-run", false, "only count the messages that would be deleted")
	f.BoolVar(&yes, "yes", false, skipPromptHelp)
	cmd.Long = `Delete the retained message of a topic, or those that match a filter. Unlike an empty publish, this
sends nothing to subscribers. A deletion that has failed or was interrupted can be run again.`
	return cmd
}

// printDeletion prints a deletion's result, and returns an error if matching messages stay.
func printDeletion(c *client, total api.RetainedDeletion, dry bool) error {
	verb := "Deleted"
	if dry {
		verb = "Would delete"
	}
	err := c.result(total, "%s %s with %s of payload.",
		verb, console.Counted(total.Messages, "retained message"), console.Bytes(int64(total.PayloadBytes)))
	if err != nil || total.Forbidden == 0 {
		return err
	}
	return fmt.Errorf("the user lacks the write permission for %s: %s",
		console.Counted(total.Forbidden, "further topic"), console.Cell(total.Why))
}
