package adminclient

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"sync/atomic"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/tools/console"
)

// rewritePoll is the shortest interval between queries of the progress of an encryption rewrite.
const rewritePoll = 500 * time.Millisecond

// AwaitRewrite waits until no responding member is rewriting its files, and returns the encryption
// status.
func (c *Client) AwaitRewrite() (api.Encryption, error) {
	var activity atomic.Pointer[string]
	activity.Store(new("rewriting"))
	defer c.Status.Start(func() string { return *activity.Load() })()
	for {
		asked := time.Now()
		text, err := c.Ask(context.Background(), http.MethodGet, "/api/encryption", nil)
		var e api.Encryption
		if err == nil {
			err = json.Unmarshal(text, &e)
		}
		if err != nil {
			return e, fmt.Errorf("%w; the rewrite may still be running: see understudy encryption status", err)
		}
		var done, left int64
		for _, n := range e.Nodes {
			done += n.RewrittenBytes
			left += n.PendingBytes
		}
		if !slices.ContainsFunc(e.Nodes, func(n api.NodeEncryption) bool { return n.Rewriting }) {
			return e, nil
		}
		activity.Store(new(fmt.Sprintf("rewriting: %s copied, %s left", console.Bytes(done), console.Bytes(left))))
		time.Sleep(max(rewritePoll, 4*time.Since(asked))) // each query makes the nodes scan all their files
	}
}

// MoveMessages posts a move request to path until all messages have moved, or once for a dry run.
// It returns the sum of the responses, and calls advanced with that sum between requests.
func (c *Client) MoveMessages(path string, x api.Move, dry bool, advanced func(*api.Moved)) (api.Moved, error) {
	total := api.Moved{Queues: []api.MovedTo{}}
	for {
		text, err := c.Do(http.MethodPost, path, x)
		if err != nil && total.Messages > 0 {
			return total, fmt.Errorf("at least %d messages were moved; run the command again for the rest: %w", total.Messages, err)
		}
		if err != nil {
			return total, err
		}
		var part api.Moved
		if err := c.Decode(text, &part); err != nil {
			return total, err
		}
		addMoved(&total, part)
		if !part.More || dry {
			return total, nil
		}
		x.Until = part.Until
		x.Preview = part.Preview
		advanced(&total)
	}
}

// addMoved adds one response to the total.
func addMoved(total *api.Moved, part api.Moved) {
	total.Messages += part.Messages
	total.More = part.More
	total.Until = part.Until
	total.Preview = part.Preview
	total.Total = max(part.Total, total.Messages)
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
