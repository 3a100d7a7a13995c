package adminclient

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"net/url"
	"slices"
	"strconv"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/core"
)

// DelayedMessages lists up to count delayed messages, or all if count is 0.
func (c *Client) DelayedMessages(vhost string, x api.MessageSelection, count int) (api.DelayedPage, error) {
	all := api.DelayedPage{Messages: []api.DelayedMessage{}}
	err := c.repeat("found", "delayed message", func(ctx context.Context) (int, bool, error) {
		rows := api.RepairsMax
		if count > 0 {
			rows = min(rows, count-len(all.Messages))
		}
		query := url.Values{"count": {strconv.Itoa(rows)}, "handle": x.Handles}
		for name, text := range x.Texts() {
			if *text != "" {
				query.Set(name, *text)
			}
		}
		var page api.DelayedPage
		err := c.askFor(ctx, http.MethodGet, "/api/delayed-messages/"+url.PathEscape(vhost)+"?"+query.Encode(), &page)
		all.Messages = append(all.Messages, page.Messages...)
		all.Next = page.Next
		x.After = page.Next
		return len(all.Messages), page.Next == "" || (count > 0 && len(all.Messages) >= count), err
	})
	return all, err
}

// RepairMessages applies an action to all selected messages, in as many requests as that takes. It
// returns the sum of the responses, also with an error. Handles must be in the order of a dry run or of
// SortHandles, because a node keeps the messages' order only within one request.
func (c *Client) RepairMessages(vhost string, action api.RepairAction, x api.MessageSelection, dry bool) (api.Repaired, error) {
	sum := repairSum{Repaired: api.Repaired{DryRun: dry, Messages: []api.RepairedMessage{}}, index: map[string]int{}}
	path := repairPath(vhost, action) + "?dry-run=" + strconv.FormatBool(dry)
	handles := distinct(x.Handles)
	verb := map[bool]string{true: "found", false: action.Past()}[dry]
	err := c.repeat(verb, "message", func(ctx context.Context) (int, bool, error) {
		x.Handles = handles[:min(len(handles), api.RepairsMax)]
		handles = handles[len(x.Handles):]
		var part api.Repaired
		text, err := c.Ask(ctx, http.MethodPost, path, x)
		if err == nil {
			err = c.Decode(text, &part)
		}
		if part.Error != "" {
			err = errors.New(part.Error)
		}
		sum.add(part.Messages)
		x.After = part.Next
		return sum.Done, part.Next == "" && len(handles) == 0, err
	})
	if err != nil {
		sum.Error = err.Error()
	}
	sum.Complete = err == nil && sum.Done == len(sum.Messages)
	return sum.Repaired, err
}

// SortHandles sorts handles by the numbers of their messages, which puts the oldest first.
func SortHandles(handles []string) {
	numbers := map[string]uint64{}
	for _, handle := range handles {
		numbers[handle], _ = core.NumberOfHandle(handle) // a malformed one comes first, and the node refuses it
	}
	slices.SortStableFunc(handles, func(a, b string) int { return cmp.Compare(numbers[a], numbers[b]) })
}

// distinct returns the first occurrence of each handle.
func distinct(handles []string) (list []string) {
	seen := map[string]bool{}
	for _, handle := range handles {
		if !seen[handle] {
			seen[handle] = true
			list = append(list, handle)
		}
	}
	return list
}

func repairPath(vhost string, action api.RepairAction) string {
	kind := map[bool]string{true: "delayed", false: "queued"}[action.Delayed()]
	return "/api/" + kind + "-messages/" + url.PathEscape(vhost) + "/" + string(action)
}

// repairSum adds up the responses to an action.
type repairSum struct {
	api.Repaired
	index map[string]int // the places in Messages, by handle
}

// add adds a response's messages. A message that changes its state may be in several responses, and
// keeps its last outcome unless it was done already.
func (s *repairSum) add(messages []api.RepairedMessage) {
	for _, x := range messages {
		at, again := s.index[x.Handle]
		switch {
		case !again:
			s.index[x.Handle] = len(s.Messages)
			s.Messages = append(s.Messages, x)
		case s.Messages[at].Outcome == api.OutcomeDone:
			continue
		default:
			s.Messages[at] = x
		}
		if x.Outcome == api.OutcomeDone {
			s.Done++
		}
	}
}
