package adminclient

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"sync/atomic"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/tools/console"
)

// retainedPageRows is the number of retained messages that one request asks for.
const retainedPageRows = 500

// RetainedPath returns the path of a request about a vhost's retained messages. route is "" or
// "/content", and more has further parameters as alternating names and values.
func RetainedPath(vhost, route string, x api.RetainedSelection, more ...string) string {
	more = append(more, "topic", x.Topic, "filter", x.Filter, "exchange", x.Exchange, "after", x.After)
	query := url.Values{}
	for i := 0; i < len(more); i += 2 {
		if more[i+1] != "" {
			query.Set(more[i], more[i+1])
		}
	}
	return "/api/retained-messages/" + url.PathEscape(vhost) + route + "?" + query.Encode()
}

// repeat calls step until it is done or fails, and reports the count that it returns while that takes
// long. It ends on SIGINT or SIGTERM.
func (c *Client) repeat(verb, noun string, step func(context.Context) (count int, done bool, err error)) error {
	ctx, stop := console.Interruptible(context.Background())
	defer stop()
	var progress atomic.Int64
	defer c.Status.Start(func() string { return verb + " " + console.Counted(int(progress.Load()), noun) })()
	for {
		count, done, err := step(ctx)
		if err != nil && ctx.Err() != nil {
			return errors.New("interrupted: the last request may still take effect")
		}
		if err != nil || done {
			return err
		}
		progress.Store(int64(count))
	}
}

// askFor sends a request without a body, and decodes the response into v.
func (c *Client) askFor(ctx context.Context, method, path string, v any) error {
	text, err := c.Ask(ctx, method, path, nil)
	if err != nil {
		return err
	}
	return c.Decode(text, v)
}

// RetainedMessages lists up to count retained messages, or all if count is 0.
func (c *Client) RetainedMessages(vhost string, x api.RetainedSelection, count int) (api.RetainedPage, error) {
	all := api.RetainedPage{Messages: []api.RetainedMessage{}}
	err := c.repeat("listed", "retained message", func(ctx context.Context) (int, bool, error) {
		rows := retainedPageRows
		if count > 0 {
			rows = min(rows, count-len(all.Messages))
		}
		var page api.RetainedPage
		err := c.askFor(ctx, http.MethodGet, RetainedPath(vhost, "", x, "count", strconv.Itoa(rows)), &page)
		all.Messages = append(all.Messages, page.Messages...)
		all.Next = page.Next
		x.After = page.Next
		return len(all.Messages), page.Next == "" || len(all.Messages) == count, err
	})
	return all, err
}

// DeleteRetained deletes the selected retained messages, or with dry counts them. It returns the sum of
// the responses.
func (c *Client) DeleteRetained(vhost string, x api.RetainedSelection, dry bool) (total api.RetainedDeletion, err error) {
	verb := "deleted"
	if dry {
		verb = "counted"
	}
	all := strconv.FormatBool(x.Topic+x.Filter == "")
	err = c.repeat(verb, "retained message", func(ctx context.Context) (int, bool, error) {
		var part api.RetainedDeletion
		path := RetainedPath(vhost, "", x, "all", all, "dry-run", strconv.FormatBool(dry), "preview", x.Preview)
		err := c.askFor(ctx, http.MethodDelete, path, &part)
		total.Messages += part.Messages
		total.PayloadBytes += part.PayloadBytes
		total.Forbidden += part.Forbidden
		total.Why = cmp.Or(total.Why, part.Why)
		total.Total = max(part.Total, total.Messages)
		total.Preview = part.Preview
		x.Preview = part.Preview
		x.After = part.Next
		return total.Messages, part.Next == "", err
	})
	if err != nil && !dry && total.Messages > 0 {
		err = fmt.Errorf("earlier requests deleted %d retained messages; run the command again for the rest: %w", total.Messages, err)
	}
	return total, err
}
