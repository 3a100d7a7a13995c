package core

import (
	"fmt"
	"slices"

	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/internal/annotation"
	"github.com/understudy-mq/understudy/core/internal/ready"
	"github.com/understudy-mq/understudy/core/internal/settings"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/internal/feature"
)

// A publisher that is told of a rejection can send its message again, so no queue may have it. Nobody
// sends any other message again, so a full queue must not take it from the other queues.

// NackPartial is the Name of the EffectNacked of a nackless publish that some of its queues have taken. No queue has this name.
const NackPartial = "\n\n\n"

func (p *publication) nackless(h *channel) bool {
	return h.session.subscriber != nil && p.cmd.Nackless()
}

// firstRefusing returns the first queue in routes that is full and rejects a message with a body of
// that size, or nil.
func (v *vhost) firstRefusing(routes []uint32, body uint64) *queue {
	if v.rejecting == 0 {
		return nil
	}
	for _, id := range routes {
		if q := v.queueByID(id); q.refuses(body) {
			return q
		}
	}
	return nil
}

// turnAway drops a rejected message. Full queues with overflow reject-publish-dlx dead-letter it.
// turnAway overwrites routes.
func (m *Machine) turnAway(v *vhost, routes []uint32, r ready.Ref, x *messageMeta, with sideData) {
	deadLettering := routes[:0]
	for _, id := range routes {
		q := v.queueByID(id)
		if !q.refuses(x.body) {
			continue
		}
		if m.observer != nil {
			m.observer.turnedAway(q)
		}
		if q.set.Overflow == settings.RejectPublishDLX && q.set.DeadLetters {
			deadLettering = append(deadLettering, id)
		}
	}
	if len(deadLettering) == 0 {
		m.live.RemoveParts(with.parts)
		return
	}
	m.putSideData(v, &r, len(deadLettering), with)
	for _, id := range deadLettering {
		m.live.Add(r.Loc, r.Size)
		m.deadLetter(v.queueByID(id), &r, annotation.MaxLength)
	}
}

// splitOffFull removes the queues that reject a message from its destinations, and returns them. It
// returns nil and changes nothing if no destination would be left.
func (v *vhost) splitOffFull(cx *context, to *destinations, rejects func(*queue) bool) (full []uint32) {
	if v.rejecting == 0 || !cx.has(feature.SparedSiblings) {
		return nil
	}
	cx.steps += len(to.routes) * stepsVisit
	refuses := func(id uint32) bool { return rejects(v.queueByID(id)) }
	for _, id := range to.routes {
		if refuses(id) {
			full = append(full, id)
		}
	}
	if len(full) == len(to.routes)+len(to.held) {
		return nil
	}
	to.routes = slices.DeleteFunc(to.routes, refuses)
	return full
}

// turnAwayCopy is turnAway for a message that other queues take. The rejected copy is a message of its
// own, and shares the content.
func (m *Machine) turnAwayCopy(v *vhost, full []uint32, loc message.Loc, size uint32, x *messageMeta, with sideData) {
	v.freshen(&m.context)
	v.Messages++
	m.touch(v)
	m.live.AddParts(with.parts)
	m.turnAway(v, full, ready.Ref{Number: v.Messages, Loc: uint64(loc), Size: size}, x, with)
}

// halts fails the channel of an ordered publish that would be nacked or returned, so that no later
// publish overtakes it, and reports whether it did. full is the queue that has no room, if any. The
// message is not dead-lettered, because its publisher sends it again.
func (m *Machine) halts(h *channel, p *publication, full *queue) bool {
	if !p.cmd.Ordered() || !m.has(feature.OrderedPublishes) {
		return false
	}
	switch v := h.session.vhost; {
	case full != nil && full.set.MaxBytes > 0 && p.body > uint64(full.set.MaxBytes):
		m.refuse(h, entry.KindPublish, CodeContentTooLarge,
			fmt.Sprintf("the body has %d bytes, and %s holds at most %d", p.body, v.named("queue", full.Name), full.set.MaxBytes))
	case full != nil:
		m.refuse(h, entry.KindPublish, CodeResourceLocked, v.named("queue", full.Name)+" is full")
	case p.hasNoDestination() && p.returnable(&m.context):
		m.refuse(h, entry.KindPublish, CodeNoRoute,
			fmt.Sprintf("no queue for exchange '%s' and key '%s'", p.record.Exchange, p.record.RoutingKey))
	default:
		return false
	}
	return true
}
