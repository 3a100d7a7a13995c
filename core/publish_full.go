package core

import (
	"slices"

	"github.com/understudy-mq/understudy/core/internal/ready"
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
		if q.set.overflow == rejectPublishDLX && q.set.deadLetters {
			deadLettering = append(deadLettering, id)
		}
	}
	if len(deadLettering) == 0 {
		m.live.removeParts(with.parts)
		return
	}
	m.putSideData(v, &r, len(deadLettering), with)
	for _, id := range deadLettering {
		m.live.add(r.Loc, r.Size)
		m.deadLetter(v.queueByID(id), &r, reasonMaxLength)
	}
}

// splitOffFull removes the queues that reject a message from its destinations, and returns them. It
// returns nil and changes nothing if no destination would be left.
func (m *Machine) splitOffFull(v *vhost, to *destinations, rejects func(*queue) bool) (full []uint32) {
	if v.rejecting == 0 || !m.has(feature.SparedSiblings) {
		return nil
	}
	m.steps += len(to.routes) * stepsVisit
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
	m.freshen(v)
	v.Messages++
	m.touch(v)
	m.live.addParts(with.parts)
	m.turnAway(v, full, ready.Ref{Number: v.Messages, Loc: uint64(loc), Size: size}, x, with)
}
