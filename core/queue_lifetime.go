package core

import (
	"bytes"
	"slices"

	"github.com/understudy-mq/understudy/core/internal/codec"
	"github.com/understudy-mq/understudy/core/internal/ready"
	"github.com/understudy-mq/understudy/core/internal/route"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/internal/feature"
)

// A queue knows more of a message than its consumers see: when it expires, and its BCC keys. This file
// lets a message take both along when an operator moves it.

const (
	// ArgumentMover marks a consumer that moves messages to another queue. Its deliveries have their BCC
	// header and HeaderLifetime. The value is ignored.
	ArgumentMover = "x-bridge-mover"
	// HeaderLifetime has the milliseconds that a message had left at its delivery.
	HeaderLifetime = "x-bridge-lifetime"
)

// lifetimeOf returns the milliseconds until a message expires, at least 1, or 0 if it never does.
func (q *queue) lifetimeOf(r *ready.Ref) int64 {
	if at := q.expiresAt(r); at != 0 {
		return max(at-q.vhost.header.Stamp, 1)
	}
	return 0
}

// restOfExpiration returns the unused part of a message's own TTL, which may be none. The TTL of the queue
// that it leaves does not follow the message.
func (q *queue) restOfExpiration(r *ready.Ref, own int64) int64 {
	left := q.lifetimeOf(r)
	if own == none || left == 0 || !q.vhost.has(feature.UnchangedMoves) {
		return own
	}
	waited := max(q.ttlOf(own)-left, 0)
	return own - waited
}

// hasForeignKey reports whether a publish names a queue that differs from its routing key.
func (p *publication) hasForeignKey(cx *context) bool {
	return len(p.cmd.Queue) > 0 && !bytes.Equal(p.cmd.Queue, p.record.RoutingKey) && cx.has(feature.UnchangedMoves)
}

// IsMover reports whether a consumer's encoded arguments begin with ArgumentMover. It counts only in
// that place, so that no delivery has to parse the arguments.
func IsMover(arguments []byte) bool {
	return len(arguments) > 0 && int(arguments[0]) == len(ArgumentMover) && bytes.HasPrefix(arguments[1:], []byte(ArgumentMover))
}

// sparesQueue reports whether the end of a consumer leaves its auto-delete queue in place. A mover
// ends when the other broker fails, which must not delete durable messages.
func (c *consumer) sparesQueue(cx *context) bool {
	if s := c.channel.session; s.leased() && c.queue.Durable && c.queue.Owner == 0 {
		// A close from before a promotion must not delete the messages that the new primary has confirmed.
		if t := s.transcript; t.Again || (t.Promoted && t.Recovering) {
			return true
		}
	}
	return c.queue.AutoDelete && c.queue.Durable && IsMover(c.Arguments) && cx.has(feature.UnchangedMoves)
}

// describeToMover completes a delivery if its consumer has ArgumentMover.
func (c *consumer) describeToMover(cx *context, e *Effect, r *ready.Ref) {
	if !IsMover(c.Arguments) || !cx.has(feature.UnchangedMoves) {
		return
	}
	var hidden message.Table
	if left := c.queue.lifetimeOf(r); left != 0 {
		hidden = append(hidden, message.Field{Key: HeaderLifetime, Value: left})
	}
	if t := c.queue.vhost.annotationsOf(r.Number); t != nil && len(t.BCC) > 0 {
		var keys []any
		for _, key := range t.BCC {
			keys = append(keys, key)
		}
		hidden = append(hidden, message.Field{Key: route.CopyHeaders[1], Value: keys})
	}
	if hidden != nil {
		extra := codec.Allocated(&e.Extra)
		extra.Remarks = message.AppendTable(slices.Clip(extra.Remarks), hidden)
	}
}

// RemarkExpires is the last annotation (Extra.Remarks) of a delivery to a subscriber session, if the
// message expires. Its value is that time in Unix milliseconds, which the record of a will cannot have.
const RemarkExpires = "x-expires-at"

func (q *queue) describeExpiry(e *Effect, r *ready.Ref) {
	if at := q.expiresAt(r); at != 0 && q.vhost.has(feature.SubscribersSeeExpiry) {
		extra := codec.Allocated(&e.Extra)
		extra.Remarks = message.AppendTable(slices.Clip(extra.Remarks), message.Table{{Key: RemarkExpires, Value: at}})
	}
}
