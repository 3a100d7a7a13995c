package core

import (
	"slices"

	"github.com/understudy-mq/understudy/core/internal/annotation"
	"github.com/understudy-mq/understudy/core/internal/codec"
	"github.com/understudy-mq/understudy/core/internal/route"
)

// A transaction routes a publish as if it were no duplicate, and decides at the commit. A rollback
// therefore leaves no key behind, and of two open transactions the first to commit wins.

// pendingKey is the deduplication key of a publish that waits for its commit.
type pendingKey struct {
	keyRow
	Steps uint64 // the work that the key adds to the commit
	// These fields route the message again. They are set if it has passed a deduplicating exchange.
	Exchange string
	Routing  annotation.Data
}

func (k *pendingKey) code(c *codec.Coder) {
	c.Text(&k.Digest)
	c.I64(&k.TTL)
	c.U64s(&k.Passed)
	c.Bool(&k.Quiet)
	c.U64(&k.Steps)
	c.Text(&k.Exchange)
	k.Routing.Code(c)
}

// A commit may spend 1/rerouteShare of its work limit on routing duplicates again. Each publish
// counts rerouteShare times its routing work towards that limit, so the share suffices unless the
// new routes cost much more.
const rerouteShare = 2

// pendingKeyOf returns the key of a publish for its transaction, or nil.
func (v *vhost) pendingKeyOf(cx *context, p *publication) *pendingKey {
	if p.key == nil {
		return nil
	}
	k := &pendingKey{keyRow: p.key.keyRow}
	steps := (len(k.Passed) + len(p.routes)) * stepsKeyStored // a policy may make any queue deduplicate before the commit
	if len(k.Passed) > 0 {
		slices.Sort(k.Passed)
		k.Exchange = string(p.record.Exchange)
		k.Routing = *p.newAnnotations(cx, v, true)
		routing, _ := v.router.Steps()
		steps += rerouteShare * (routing + k.Routing.Steps())
	}
	k.Steps = uint64(steps)
	return k
}

// commitKey removes from a committed publish's destinations those at which it is a duplicate, and
// returns the message's key. room is the work that the commit may still spend on routing; without
// it, a duplicate passes the exchanges, which loses no message.
func (m *Machine) commitKey(s *session, p *pending, to *destinations, room *int) *messageKey {
	if p.Key == nil {
		return nil
	}
	v := s.vhost
	k := &messageKey{keyRow: p.Key.keyRow}
	repeats := slices.ContainsFunc(k.Passed, func(id uint64) bool { return v.remembers(uint32(id), k) })
	if repeats && *room > 0 {
		if again, routes := v.reroute(&m.context, p.Key, room); *room >= 0 {
			k = again
			to.held = v.router.Held()
			to.routes = m.takeNewRoutes(s, p, routes, len(to.held) > 0)
		}
	}
	to.routes = m.skipDuplicates(v, k, to.routes)
	return k
}

// reroute routes a duplicate again, and subtracts the work from room. The result is valid only if
// room is not negative afterwards.
func (v *vhost) reroute(cx *context, p *pendingKey, room *int) (*messageKey, []uint32) {
	k := &messageKey{keyRow: p.keyRow}
	k.Passed = nil
	v.screen(k, true)
	v.router.Limit(*room)
	routes := v.routeKeys(cx, p.Exchange, p.Routing.Key, p.Routing.TableOfHeaders, nil, p.Routing.CC, p.Routing.BCC)
	steps, ok := v.router.Steps()
	v.router.Limit(cx.messageSteps())
	v.router.Screen(nil)
	cx.steps += steps
	if !ok {
		*room = -1
		return nil, nil
	}
	enqueuing := v.copySteps(len(routes)) + v.keySteps(k, routes) + heldSteps(len(v.router.Held()), p.Routing.Size())
	*room -= steps + p.Routing.Steps() + max(enqueuing-int(p.Steps), 0)
	return k, routes
}

// takeNewRoutes gives a committed publish the annotations that its new routes need, and returns
// those of the routes that its session may reach.
func (m *Machine) takeNewRoutes(s *session, p *pending, routes []uint32, delayed bool) []uint32 {
	v := s.vhost
	routes = m.skipReportQueues(v, routes, v.carried(s.Barred))
	if v.noLocal > 0 {
		routes = s.skipLocal(&m.context, routes, []byte(p.Key.Routing.Key), "")
	}
	annotations := p.Key.Routing
	p.Annotations = annotationsRow{sideRow{Vhost: v.Vhost}, &annotations}
	if delayed {
		p.Wait = min(route.Wait(annotations.TableOfHeaders()), expiryMax)
	} else {
		p.Wait = 0
		annotations.Headers = nil
	}
	return routes
}
