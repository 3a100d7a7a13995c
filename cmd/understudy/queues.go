package main

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/tools/console"
)

var queueTitles = []string{"VHOST", "NAME", "READY", "UNACKED", "MESSAGES", "CONSUMERS", "DURABLE"}

// listedQueue has the fields of queueColumns. A whole row is ten times as long.
type listedQueue struct {
	api.QueueRef
	api.QueueTotals
	Consumers int  `json:"consumers"`
	Durable   bool `json:"durable"`
	Paused    bool `json:"paused"`
}

const queueColumns = "vhost,name,messages_ready,messages_unacknowledged,messages,consumers,durable,paused"

// pausedQueues collects the lines that follow a table of queues.
type pausedQueues struct{ strings.Builder }

// row returns a queue's row, and notes whether the queue is paused.
func (p *pausedQueues) row(q listedQueue) []any {
	if q.Paused {
		fmt.Fprintf(p, "queue '%s' in vhost '%s' is paused\n", console.Cell(q.Name), console.Cell(q.Vhost))
	}
	return []any{q.Vhost, q.Name, q.MessagesReady, q.MessagesUnacknowledged, q.Messages, q.Consumers, q.Durable}
}

func listQueues() *cobra.Command {
	var (
		vhost, sort, only string
		reverse           bool
		first             int
	)
	cmd := verb("list", "List queues", cobra.NoArgs, func(c *client, _ []string) error {
		query, path := url.Values{}, "/api/queues"
		if vhost != "" {
			path += "/" + url.PathEscape(vhost)
		}
		if sort != "" {
			query.Set("sort", sort)
			numbers := sort != "name" && sort != "vhost"
			query.Set("sort_reverse", strconv.FormatBool(reverse != numbers)) // numbers sort in descending order by default
		}
		if only != "" {
			query.Set("only", only)
		}
		if !c.json {
			query.Set("columns", queueColumns)
		}
		var paused pausedQueues
		defer func() { fmt.Fprint(c.Progress, paused.String()) }()
		if first == 0 {
			return list(c, path+"?"+query.Encode(), queueTitles, paused.row)
		}
		query.Set("page", "1")
		query.Set("page_size", strconv.Itoa(first))
		var rows []listedQueue
		p := api.Page{Items: &rows}
		if printed, err := c.get(path+"?"+query.Encode(), &p); err != nil || printed {
			return err
		}
		if err := tableOf(c.out, queueTitles, rows, paused.row); err != nil || p.FilteredCount <= len(rows) {
			return err
		}
		_, err := fmt.Fprintf(c.out, "%d of %d\n", len(rows), p.FilteredCount)
		return err
	})
	f := cmd.Flags()
	f.StringVar(&vhost, "vhost", "", "list only this vhost")
	f.StringVar(&sort, "sort", "", "sort by name, or in descending order by a number: messages, messages_ready, messages_unacknowledged, consumers, memory, ...")
	f.BoolVar(&reverse, "reverse", false, "reverse the order of --sort")
	f.StringVar(&only, "only",
		"", "list only queues that are "+strings.Join(api.QueueFilters, ", ")+"; several filters, separated by commas, must all match")
	f.IntVar(&first, "first", 0, "list only this many, at most 500 (default: all)")
	cmd.Long = `List queues. --only takes these filters:
  unconsumed    messages are ready, and the queue has no consumer
  growing       the queue has grown for the last 30 seconds
  dead-letters  the next message is a dead letter
  unacked-long  a delivery has been unacknowledged for more than a minute`
	return cmd
}

func peekMessages() *cobra.Command {
	var from, count, truncate int
	var handles bool
	cmd := vhostVerb("messages NAME", "Browse ready messages in order, without consuming them", cobra.ExactArgs(1),
		func(c *client, vhost string, args []string) error {
			var p api.Peeked
			printed, err := c.get(fmt.Sprintf("%s/messages?from=%d&count=%d&truncate=%d",
				queuePath(vhost, args[0]), from, count, truncate), &p)
			if err != nil || printed {
				return err
			}
			columns := []string{"PLACE", "NUMBER", "REDELIVERED", "EXCHANGE", "KEY", "BYTES"}
			if handles {
				columns = append(columns, "HANDLE")
			}
			return tableOf(c.out, append(columns, "PAYLOAD"), p.Messages, func(m api.PeekedMessage) []any {
				row := []any{m.Place, m.Number, m.Redelivered, m.Exchange, m.RoutingKey, m.PayloadBytes}
				if handles {
					row = append(row, orDash(m.Handle))
				}
				return append(row, m.Payload)
			})
		})
	cmd.Flags().IntVar(&from, "from", 0, "position of the first message")
	cmd.Flags().IntVar(&count, "count", 20, "number of messages, at most 100")
	cmd.Flags().IntVar(&truncate, "truncate", 60, "bytes to show of each payload")
	cmd.Flags().BoolVar(&handles, "handles", false, "show each message's handle, by which it can be deleted or moved")
	return cmd
}

func listUnacked() *cobra.Command {
	var count int
	cmd := vhostVerb("unacked NAME", "List a queue's unacknowledged messages and their consumers, oldest first", cobra.ExactArgs(1),
		func(c *client, vhost string, args []string) error {
			return listDeliveries(c, fmt.Sprintf("%s/unacked?count=%d", queuePath(vhost, args[0]), count))
		})
	cmd.Flags().IntVar(&count, "count", 100, "number of messages, at most 500")
	return cmd
}

func listDeliveries(c *client, path string) error {
	clientOf := c.clientNames(clientLookups)
	return list(c, path, []string{"SINCE", "QUEUE", "NUMBER", "BYTES", "USER", "CONSUMER", "TAG", "CHANNEL", "SESSION", "CLIENT"},
		func(d api.Delivery) []any {
			session := "-"
			if d.Session != nil {
				session = *d.Session
			}
			return []any{console.Time(d.Since), d.Queue.Name, d.Number, d.Size, d.User,
				d.ConsumerTag, d.DeliveryTag, d.ChannelDetails.Name, session,
				clientOf(d.ChannelDetails.ConnectionName)}
		})
}

func addQueue() *cobra.Command {
	var arguments, kind string
	cmd := vhostVerb("add NAME", "Declare a durable queue; succeeds if an identical one exists", cobra.ExactArgs(1),
		func(c *client, vhost string, args []string) error {
			var q api.NewQueue
			if err := parseObject("--arguments", arguments, queueArgumentsExample, &q.Arguments); err != nil {
				return err
			}
			if kind != "" {
				if q.Arguments["x-queue-type"] != nil {
					return console.Usagef("--type cannot be combined with x-queue-type in --arguments: remove one of them")
				}
				q.Arguments["x-queue-type"] = json.RawMessage(compact(kind))
			}
			return c.Put(queuePath(vhost, args[0]), q)
		})
	cmd.Flags().StringVar(&kind, "type", "", "classic, quorum or stream (default: the vhost's default queue type)")
	cmd.Flags().StringVar(&arguments, "arguments", "{}", "queue arguments as JSON, such as "+queueArgumentsExample)
	return cmd
}

const queueArgumentsExample = `'{"x-max-length":1000}'`

func purgeQueue() *cobra.Command {
	return vhostVerb("purge NAME", "Delete a queue's ready messages; unacknowledged messages are kept", cobra.ExactArgs(1),
		func(c *client, vhost string, args []string) error {
			return c.Delete(queuePath(vhost, args[0]) + "/contents")
		})
}

func truncateStream() *cobra.Command {
	var offset uint64
	var moment string
	var cmd *cobra.Command
	cmd = vhostVerb("truncate NAME", "Delete a stream's messages before an offset or a time", cobra.ExactArgs(1),
		func(c *client, vhost string, args []string) (err error) {
			var t api.Truncation
			switch f := cmd.Flags(); {
			case f.Changed("before-offset") == f.Changed("before-time"):
				return console.Usagef("expected either --before-offset or --before-time")
			case f.Changed("before-offset"):
				t.BeforeOffset = &offset
			default:
				if t.BeforeTime, err = parseTime(cmd, "before-time", moment); err != nil {
					return err
				}
			}
			var result api.Truncated
			if printed, err := c.call(http.MethodPost, queuePath(vhost, args[0])+"/truncate", t, &result); err != nil || printed {
				return err
			}
			return c.result(result, "Deleted %s. The stream now begins at offset %d.",
				console.Counted(int(result.Removed), "message"), result.FirstOffset)
		})
	cmd.Flags().Uint64Var(&offset, "before-offset", 0, "offset of the first message to keep")
	cmd.Flags().StringVar(&moment, "before-time", "", `keep the messages that arrived at this time or later, such as "30d ago"`)
	return cmd
}

func deleteQueue() *cobra.Command {
	var ifUnused, ifEmpty bool
	cmd := vhostVerb("delete NAME", "Delete a queue and its messages", cobra.ExactArgs(1),
		func(c *client, vhost string, args []string) error {
			path := queuePath(vhost, args[0])
			query := url.Values{}
			if ifUnused {
				query.Set("if-unused", "true")
			}
			if ifEmpty {
				query.Set("if-empty", "true")
			}
			if len(query) > 0 {
				path += "?" + query.Encode()
			}
			return c.Delete(path)
		})
	cmd.Flags().BoolVar(&ifUnused, "if-unused", false, "delete the queue only if it has no consumers")
	cmd.Flags().BoolVar(&ifEmpty, "if-empty", false, "delete the queue only if it has no ready messages")
	return cmd
}

func queuePath(vhost, name string) string {
	return "/api/queues/" + url.PathEscape(vhost) + "/" + url.PathEscape(name)
}

func queuesCommand() *cobra.Command {
	return group("queues", "Manage queues", listQueues(), showQueue(), addQueue(), peekMessages(), listUnacked(), moveMessages(),
		pauseQueue(true), pauseQueue(false), purgeQueue(), truncateStream(), deleteQueue())
}
