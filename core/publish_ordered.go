package core

import (
	"fmt"

	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/internal/feature"
)

// halts fails the channel of an ordered publish that would be nacked or returned, so that no later
// publish overtakes it, and reports whether it did. full is the queue that has no room, if any. The
// message is not dead-lettered, because its publisher sends it again.
func (m *Machine) halts(h *channel, p *publication, full *queue) bool {
	if !p.cmd.Ordered() || !m.has(feature.OrderedPublishes) {
		return false
	}
	switch v := h.session.vhost; {
	case full != nil && full.set.maxBytes > 0 && p.body > uint64(full.set.maxBytes):
		m.refuse(h, entry.KindPublish, CodeContentTooLarge,
			fmt.Sprintf("the body has %d bytes, and %s holds at most %d", p.body, v.named("queue", full.Name), full.set.maxBytes))
	case full != nil:
		m.refuse(h, entry.KindPublish, CodeResourceLocked, v.named("queue", full.Name)+" is full")
	case p.hasNoDestination() && m.returnable(p):
		m.refuse(h, entry.KindPublish, CodeNoRoute,
			fmt.Sprintf("no queue for exchange '%s' and key '%s'", p.record.Exchange, p.record.RoutingKey))
	default:
		return false
	}
	return true
}
