package core

import (
	"fmt"

	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/internal/feature"
)

// halts fails the channel of an ordered publish that would be nacked or returned, so that no later
// publish overtakes it, and reports whether it did. full is the queue that has no room, if any. The
// message is not dead-lettered, because its publisher sends it again. taken is set for a
// message that needs no queue now, because it is delayed or a duplicate.
func (m *Machine) halts(h *channel, x *entry.Publish, full *queue, body uint64, taken bool) bool {
	if !x.Ordered() || !m.has(feature.OrderedPublishes) {
		return false
	}
	switch v := h.session.vhost; {
	case full != nil && full.set.maxBytes > 0 && body > uint64(full.set.maxBytes):
		m.refuse(h, entry.KindPublish, CodeContentTooLarge,
			fmt.Sprintf("the body has %d bytes, and %s holds at most %d", body, v.named("queue", full.Name), full.set.maxBytes))
	case full != nil:
		m.refuse(h, entry.KindPublish, CodeResourceLocked, v.named("queue", full.Name)+" is full")
	case len(m.routes) == 0 && !taken && x.Mandatory && !m.toReplies():
		m.refuse(h, entry.KindPublish, CodeNoRoute,
			fmt.Sprintf("no queue for exchange '%s' and key '%s'", m.record.Exchange, m.record.RoutingKey))
	default:
		return false
	}
	return true
}
