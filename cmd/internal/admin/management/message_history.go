package management

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"github.com/understudy-mq/understudy/cmd/internal/access/audit"
	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/monitor/timeline"
	"github.com/understudy-mq/understudy/session/auth"
)

// FindMessages searches a vhost's message history. A user without the administrator's tag sees only
// the queues that the user may read, and the content only of messages that are still there. progress
// may be nil.
func (c *Cluster) FindMessages(
	ctx context.Context, user, vhost string, s api.MessageSearch, progress func(string),
) (api.MessageHistory, error) {
	resolved, err := timeline.Resolve(s)
	r := timeline.Request{MessageSearch: resolved, Vhost: vhost, Progress: progress}
	if err != nil {
		return api.MessageHistory{}, err
	}
	if err := c.restrict(ctx, user, &r); err != nil {
		return api.MessageHistory{}, err
	}
	r.QueueExists = r.Queue != "" && c.For(ctx).hasQueue(vhost, r.Queue) // after a failed read the search finds out
	query, _ := json.Marshal(s)                                          // it always encodes
	c.scoped(ctx).audit.Keep(audit.Event{Event: "messages_searched", By: user, Vhost: vhost, Text: string(query)})
	result, err := c.o.Timeline.Find(ctx, r)
	if err == nil && len(result.Records) > 0 {
		err = c.awaitStandbyOf(ctx, vhost)
	}
	if err != nil {
		return api.MessageHistory{}, err
	}
	return WithBodies(result), nil
}

// restrict limits a search to the queues that a user may read.
func (c *Cluster) restrict(ctx context.Context, user string, r *timeline.Request) error {
	if api.IsLocal(ctx) || c.accounts.Tagged(ctx, user, api.TagAdministrator) {
		return nil
	}
	access, err := c.enter(ctx, user, r.Vhost)
	if err != nil {
		return err
	}
	r.MayRead = func(queue string) bool { return access.May(auth.Read, auth.Queue, queue) == "" }
	if r.Queue != "" {
		if refusal := access.May(auth.Read, auth.Queue, r.Queue); refusal != "" {
			return api.Forbidden{Err: errors.New(refusal)}
		}
	}
	switch {
	case r.ClientID != "":
		return onlyAdministrators("search by client id, because a client's own queues are exclusive")
	case strings.Contains(r.Outcome, "unroutable"):
		return onlyAdministrators("search for unroutable messages, because they are in no queue")
	case r.Header != "":
		return onlyAdministrators("search by a header, because a match reveals content that may have left its queue")
	case r.Destinations:
		return onlyAdministrators("republish messages")
	}
	return nil
}

func onlyAdministrators(action string) error {
	return api.Forbidden{Err: errors.New("only an administrator may " + action)}
}

// awaitStandbyOf keeps the bodies of a vhost with synchronous replication from a reader until the
// standby has them.
func (c *Cluster) awaitStandbyOf(ctx context.Context, vhost string) error {
	ctx, cancel := context.WithTimeout(ctx, controlTimeout)
	defer cancel()
	home, _ := c.accounts.Vhost(vhost)
	for _, group := range home.Groups() {
		if c.o.Standby.AwaitStandby(ctx, group, vhost) != nil {
			return api.Unavailable{
				Err: fmt.Errorf("vhost '%s' has link-confirm: sync, and the standby is behind: search without bodies", vhost),
			}
		}
	}
	return nil
}

// WithBodies returns the result of a search with the properties and bodies that it has read.
func WithBodies(r timeline.Result) api.MessageHistory {
	for i := range r.Messages {
		if row, err := messageRow(r.Records[r.Messages[i].Ref], nil, nil, api.EncodingAuto, nil); err == nil {
			r.Messages[i].Message = &row
		}
	}
	return r.MessageHistory
}
