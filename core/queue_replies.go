package core

import (
	"strings"

	"github.com/understudy-mq/understudy/core/entry"
)

// The queues that direct reply-to is made of are none for clients: they are in no listing, count
// towards no limit, know no policy and are declared by nobody. What is sent to one counts as
// routed, whether it is there or not.

// repliesPrefix begins their names.
const repliesPrefix = "amq.rabbitmq.reply-to."

func isReplies(name string) bool { return strings.HasPrefix(name, repliesPrefix) }

// toReplies says whether the publish at hand is a direct reply.
func (m *Machine) toReplies() bool {
	return m.header.Level >= 2 && len(m.record.Exchange) == 0 && isReplies(string(m.record.RoutingKey))
}

// declareReplies tells who is about to reply whether the client that has asked is still there.
func (m *Machine) declareReplies(h *channel, x *entry.QueueDeclare) {
	v := h.session.vhost
	if v.queueByName[x.Name] == nil {
		m.refuse(h, entry.KindQueueDeclare, CodeNotFound, "no "+v.named("queue", x.Name))
		return
	}
	m.replyNamed(h, entry.KindQueueDeclare, x.NoWait, x.Name, 0, 1)
}
