package migration

import (
	"context"
	"fmt"
	"math"
	"strings"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/bridge"
)

// A private queue, or an address of direct reply-to, exists only at its client's broker. At the other
// broker a proxy queue collects its messages. The proxy's name is the pair's prefix and the queue's name.

// addressesMax bounds the reply addresses that a pair remembers.
const addressesMax = 10_000

func isDirectReply(address string) bool { return strings.HasPrefix(address, "amq.rabbitmq.reply-to.") }

// adjustProxies gives a proxy to each private queue that has bindings, and deletes the proxies whose
// queues are gone.
func (p *pair) adjustProxies(s *survey, wanted map[routeID]bool) {
	for _, home := range sides {
		away := home.other()
		for name, q := range s.at[home].queues {
			if !q.private() || isPlumbing(name) {
				continue
			}
			id := routeID{name, home}
			needed := (s.selected[name] && len(s.at[home].byQueue[name]) > 0) || p.hasRoute(id)
			if s.at[away].queues[p.prefix+name] != nil || (needed && p.declareProxy(p.ctx, id, q.lasting())) {
				p.bindOwn(s, away, p.prefix+name, proxyBindings(s.at[home].byQueue[name], p.prefix+name))
				wanted[id] = true
			}
		}
		for proxy := range s.at[away].queues {
			name, own := strings.CutPrefix(proxy, p.prefix)
			switch id := (routeID{name, home}); {
			case !own || wanted[id]:
			case s.at[home].half(name) != nil:
				p.retireStandIn(s, id)
			case isDirectReply(name) && p.awaitsReplies(id):
				wanted[id] = true
			default:
				_ = p.deleteOwn(p.ctx, away, proxy) // otherwise it expires
			}
		}
	}
}

// proxyBindings returns a private queue's bindings for its proxy. A queue that is bound with its own name
// gets replies with the key from reply_to, which the migration replaces with the proxy's name.
func proxyBindings(bindings []binding, proxy string) map[binding]bool {
	all := map[binding]bool{}
	for _, b := range bindings {
		byName := b.Key == b.Destination
		b.Destination = proxy
		all[b] = true
		if byName {
			b.Key = proxy
			all[b] = true
		}
	}
	return all
}

func (p *pair) declareProxy(ctx context.Context, id routeID, durable bool) bool {
	if len(p.prefix+id.name) > math.MaxUint8 {
		p.notes.add(id, fmt.Sprintf("queue '%s' gets no messages from the other broker, because its name is too long", id.name))
		return false
	}
	return p.hasRoomFor(id) && p.declareOwn(ctx, id, durable)
}

// awaitsReplies reports whether the caller with an address of direct reply-to may still be connected.
func (p *pair) awaitsReplies(id routeID) bool {
	_, consumers, err := p.at[id.home].probe.Count(p.ctx, id.name)
	return consumers > 0 || (err != nil && !bridge.Missing(err))
}

// readdress prepares a message that leaves a broker, so that a reply to it finds the caller.
func (p *pair) readdress(ctx context.Context, from side, e *bridge.Envelope) {
	e.Key = strings.TrimPrefix(e.Key, p.prefix)
	switch address, returns := strings.CutPrefix(e.ReplyTo, p.prefix); {
	case returns:
		e.ReplyTo = address
	case p.last.Load() == nil: // the pair only cleans up, and will carry no reply
	case address != "" && p.prepareReply(ctx, routeID{address, from}, e.Received):
		e.ReplyTo = p.prefix + address
	case strings.HasSuffix(e.Exchange, ".pidbox") && !strings.HasPrefix(e.Exchange, "reply."):
		// Celery's remote control declares a reply queue for each command, and names it only in the body.
		p.surveyedAfter(ctx, e.Received)
	}
}

// prepareReply returns once the other broker can route a reply, and reports whether it does so by a proxy.
func (p *pair) prepareReply(ctx context.Context, id routeID, received time.Time) bool {
	if p.hasRoute(id) {
		return true
	}
	if isDirectReply(id.name) {
		return p.awaitsReplies(id) && p.declareProxy(p.ctx, id, false) && p.startRoute(id)
	}
	s := p.last.Load()
	if s.at[id.home].queues[id.name] == nil && !p.isKnownAddress(id.name) {
		s = p.surveyedAfter(ctx, received)
	}
	q := s.at[id.home].queues[id.name]
	if q == nil {
		p.rememberAddress(id.name)
		return false
	}
	if !s.selected[id.name] && (len(s.at[id.home].byQueue[id.name]) > 0 || !q.private()) && p.request(q) {
		p.surveyedAfter(ctx, time.Now())
	}
	return q.private() && p.declareProxy(p.ctx, id, q.lasting()) && p.startRoute(id)
}

func (p *pair) isKnownAddress(address string) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.replyTo[address]
}

// rememberAddress notes a reply address that names no queue, such as a routing key.
func (p *pair) rememberAddress(address string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.replyTo) >= addressesMax {
		clear(p.replyTo)
	}
	p.replyTo[address] = true
}

// request adds a caller's own reply queue to the operator's selection, and reports whether it is new there.
func (p *pair) request(q *queue) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.requested[q.Name] || isPlumbing(q.Name) || (!q.private() && !q.temporary()) {
		return false
	}
	p.requested[q.Name] = true
	return true
}
