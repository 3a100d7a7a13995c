package core

import (
	"strings"

	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/internal/feature"
)

// The queues that implement direct reply-to are hidden from clients. They are not listed, count
// towards no limit, match no policy, and cannot be created by a declare. A message sent to one
// counts as routed even if the queue does not exist.

// repliesPrefix starts the names of direct reply-to queues.
const repliesPrefix = "amq.rabbitmq.reply-to."

func isReplies(name string) bool { return strings.HasPrefix(name, repliesPrefix) }

// toReplies reports whether a message is a direct reply.
func (g *groupWide) toReplies(r *message.Record) bool {
	return g.has(feature.DirectReplyQueues) && len(r.Exchange) == 0 && isReplies(string(r.RoutingKey))
}

// declareReplies handles a declare of a direct reply-to queue, by which a responder checks that the
// requester is still connected.
func (m *Machine) declareReplies(h *channel, x *entry.QueueDeclare) {
	v := h.session.vhost
	if v.queueByName[x.Name] == nil {
		m.refuse(h, entry.KindQueueDeclare, CodeNotFound, "no "+v.named("queue", x.Name))
		return
	}
	m.replyNamed(h, entry.KindQueueDeclare, x.NoWait, x.Name, 0, 1)
}
