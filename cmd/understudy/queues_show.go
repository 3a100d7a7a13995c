package main

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/tools/console"
)

func showQueue() *cobra.Command {
	return vhostVerb("show NAME", "Show a queue's state, arguments, policies, bindings and consumers", cobra.ExactArgs(1),
		func(c *client, vhost string, args []string) error { return c.showQueue(queuePath(vhost, args[0])) })
}

func (c *client) showQueue(path string) error {
	response, err := c.Get(path)
	if err != nil {
		return err
	}
	var q api.QueueDetails
	if err := c.Decode(response, &q); err != nil {
		return err
	}
	if !c.json {
		return c.printQueue(path, &q)
	}
	if q.MessageGroups != nil {
		if response, err = c.withMessageGroups(path, response, q.MessageGroups); err != nil {
			return err
		}
	}
	_, err = c.out.Write(response)
	return err
}

func (c *client) printQueue(path string, q *api.QueueDetails) error {
	var bindings []binding
	if err := c.Fetch(path+"/bindings", &bindings); err != nil {
		return err
	}
	if err := table(c.out, []string{"PROPERTY", "VALUE"}, queueProperties(&q.Queue)); err != nil {
		return err
	}
	if err := c.showFragments(q.Fragments); err != nil {
		return err
	}
	if q.MessageGroups != nil {
		if err := c.showMessageGroups(path); err != nil {
			return err
		}
	}
	fmt.Fprintln(c.out, "\nBindings:")
	if err := tableOf(c.out, bindingTitles, bindings, bindingRow); err != nil || len(q.ConsumerDetails) == 0 {
		return err
	}
	fmt.Fprintln(c.out, "\nConsumers:")
	clientOf := c.clientNames(clientLookups)
	return tableOf(c.out, consumerTitles, q.ConsumerDetails, func(x api.Consumer) []any { return consumerRow(x, clientOf) })
}

func (c *client) showFragments(fragments []api.QueueFragment) error {
	if len(fragments) == 0 {
		return nil
	}
	limit := func(n int64) any {
		if n < 0 {
			return "-"
		}
		return n
	}
	fmt.Fprintln(c.out, "\nFragments (a connection publishes to only one):")
	titles := []string{"GROUP", "READY", "UNACKED", "CONSUMERS", "MAX-LENGTH", "MAX-LENGTH-BYTES"}
	return tableOf(c.out, titles, fragments, func(f api.QueueFragment) []any {
		return []any{f.Group, f.Ready, f.Unacknowledged, f.Consumers, limit(f.MaxLength), limit(f.MaxLengthBytes)}
	})
}

func queueProperties(q *api.Queue) [][]any {
	optional := func(text *string) string {
		if text == nil {
			return "-"
		}
		return *text
	}
	rows := [][]any{
		{"name", q.Name},
		{"vhost", q.Vhost},
		{"type", q.Type},
		{"state", q.State},
		{"paused", q.Paused},
		{"leader", orDash(q.Node)},
		{"ready", q.MessagesReady},
		{"unacked", q.MessagesUnacknowledged},
		{"size", console.Bytes(int64(q.MessageBytes))},
		{"consumers", q.Consumers},
		{"durable", q.Durable},
		{"auto-delete", q.AutoDelete},
		{"exclusive", q.Exclusive},
		{"arguments", objectCell(q.Arguments)},
		{"policy", optional(q.Policy)},
		{"operator-policy", optional(q.OperatorPolicy)},
		{"effective-policy", objectCell(q.EffectivePolicyDefinition)},
	}
	if q.DeliveryLimit != nil {
		rows = append(rows, []any{"delivery-limit", compact(q.DeliveryLimit)})
	}
	if q.Stream != nil {
		rows = append(rows, []any{"first-offset", q.FirstOffset}, []any{"next-offset", q.NextOffset})
	}
	if q.MessageGroups != nil {
		rows = append(rows, messageGroupProperties(q.MessageGroups)...)
	}
	if q.Waiting != "" {
		rows = append(rows, []any{"waiting", q.Waiting})
	}
	return rows
}
