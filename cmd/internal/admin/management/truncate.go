package management

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/access/audit"
	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/internal/feature"
)

// TruncateStream removes the oldest messages of a stream.
func (c *Cluster) TruncateStream(ctx context.Context, user, vhost, name string, t api.Truncation) (result api.Truncated, err error) {
	if (t.BeforeOffset == nil) == t.BeforeTime.IsZero() {
		return result, errors.New("expected either before_offset or before_time")
	}
	ctx, cancel := context.WithTimeout(ctx, controlTimeout)
	defer cancel()
	session, err := c.adminSession(ctx, user, vhost)
	if err != nil {
		return result, err
	}
	defer session.End()
	if !c.hasFeature(vhost, feature.Erasure) {
		return result, api.Conflict{Err: errors.New("truncation needs every node of every site at this version: see understudy upgrade status")}
	}
	before, err := c.offsetOf(vhost, name, t.BeforeOffset, t.BeforeTime)
	if err := cmp.Or(c.Err(), err); err != nil {
		return result, err
	}
	reply, err := session.do(ctx, &entry.StreamTruncate{Ref: adminRef(), Name: name, Before: before})
	if err != nil {
		return result, err
	}
	result = api.Truncated{Removed: uint64(reply.Messages), FirstOffset: before}
	if q, _ := c.queue(vhost, name); q.Stream != nil {
		result.FirstOffset = max(before, q.Stream.First)
	}
	text := fmt.Sprintf("%s before offset %d", name, before)
	c.audit.Keep(audit.CallerOf(ctx).Did(audit.Event{Event: "stream_truncated", By: user, Vhost: vhost, Text: text}))
	return result, nil
}

// offsetOf returns an offset of a stream, or if that is nil the offset of its first message from a time on.
func (c *Cluster) offsetOf(vhost, name string, offset *uint64, since time.Time) (uint64, error) {
	if offset != nil {
		return *offset, nil
	}
	found := ask(c, vhost, offsetAt, offsetRequest{vhost, name, max(since.UnixMilli(), 1)})
	if found.Unreadable {
		return 0, api.Unavailable{Err: errors.New("the messages of that time cannot be read yet: try again, or name an offset")}
	}
	return found.Offset, nil
}

var offsetAt = groups.NewServedQuery[offsetRequest, foundOffset]("stream-offset")

type offsetRequest struct {
	Vhost, Queue string
	Stamp        int64
}

type foundOffset struct {
	Offset     uint64
	Unreadable bool
}

// findOffset returns the offset of a stream's first message from a time on, or else of its end.
func (c *Cluster) findOffset(r *groups.Replica, x offsetRequest) (found foundOffset, err error) {
	var stream uint64
	var exists bool
	err = c.view(r, func(m *core.View) { stream, found.Offset, exists = m.StreamSince(x.Vhost, x.Queue, x.Stamp) })
	if err != nil || !exists {
		return found, err
	}
	reader := r.State.Read(stream, found.Offset, x.Stamp)
	defer reader.Close()
	// The reader stops at messages that this node lacks. To guess instead would remove some that must stay.
	if list, _ := reader.Next(1); len(list) > 0 {
		return foundOffset{Offset: list[0].Offset}, nil
	}
	return foundOffset{Unreadable: true}, nil
}
