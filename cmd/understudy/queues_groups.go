package main

import (
	"encoding/json"
	"fmt"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/tools/console"
)

func messageGroupProperties(x *api.MessageGroupCounts) [][]any {
	return [][]any{{"message-groups", x.Groups}, {"held-groups", x.Held}, {"ready-without-key", x.Keyless}}
}

// withMessageGroups adds the lists of message groups to the field message_groups of a queue's JSON. If
// they cannot be read, as by a user without the read permission, it adds the error instead.
func (c *client) withMessageGroups(path string, queue []byte, counts *api.MessageGroupCounts) ([]byte, error) {
	var fields map[string]json.RawMessage
	if err := c.Decode(queue, &fields); err != nil {
		return nil, err
	}
	lists, err := c.Get(path + "/message-groups")
	if err != nil {
		lists = []byte(compact(struct {
			*api.MessageGroupCounts
			Error string `json:"error"`
		}{counts, err.Error()}))
	}
	fields["message_groups"] = lists
	return []byte(compact(fields) + "\n"), nil
}

// showMessageGroups prints the largest and the longest-blocked message groups, or why they cannot be read.
func (c *client) showMessageGroups(path string) error {
	var x api.MessageGroups
	if failure := c.Fetch(path+"/message-groups", &x); failure != nil {
		_, err := fmt.Fprintf(c.out, "\nThe message groups are not listed: %s\n", console.Cell(failure))
		return err
	}
	if err := c.listMessageGroups("Largest message groups", x.Largest); err != nil {
		return err
	}
	return c.listMessageGroups("Longest-blocked message groups", x.Blocked)
}

func (c *client) listMessageGroups(title string, list []api.MessageGroup) error {
	if len(list) == 0 {
		return nil
	}
	fmt.Fprintf(c.out, "\n%s:\n", title)
	titles := []string{"KEY", "READY", "UNACKED", "RETRYING", "BLOCKED-SINCE", "USER", "CONSUMER", "CHANNEL", "SESSION"}
	return tableOf(c.out, titles, list, func(x api.MessageGroup) []any {
		since := "-"
		if x.BlockedSince != nil {
			since = console.Time(*x.BlockedSince)
		}
		return append([]any{groupKeyCell(&x), x.Ready, x.Unacknowledged, x.Retrying, since}, holderCells(x.Holder)...)
	})
}

// groupKeyCell shortens a long key, so that the other columns stay readable.
func groupKeyCell(x *api.MessageGroup) string {
	const width = 48
	key := []rune(x.Key)
	text := string(key[:min(len(key), width)])
	if x.KeyEncoding == api.EncodingBase64 {
		text = "base64:" + text
	}
	switch {
	case len(key) == 0:
		return `""`
	case len(key) > width:
		return fmt.Sprintf("%s... (%d bytes)", text, x.KeyBytes)
	}
	return text
}

func holderCells(h *api.MessageGroupHolder) []any {
	if h == nil {
		return []any{"-", "-", "-", "-"}
	}
	channel, session := h.ChannelDetails.Name, "-"
	if h.Away {
		channel = "(disconnected)"
	}
	if h.Session != nil {
		session = *h.Session
	}
	return []any{h.User, orDash(h.ConsumerTag), channel, session}
}
