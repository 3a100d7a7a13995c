package migration

import (
	"context"
	"fmt"
	"slices"

	"github.com/understudy-mq/understudy/cmd/internal/bridge"
)

// A trial has one queue at RabbitMQ, the tap. It has only bindings that RabbitMQ's own queues have, so no
// message becomes routable that was not. Its messages are published again in this cluster.

// tap is the route of a trial.
var tap = routeID{"amq.trial", here}

// copiesMax is the length of a queue in this cluster at which its traffic is no longer copied.
const copiesMax = 100_000

// tappable are the types of exchanges at which another binding changes nothing for the other queues.
var tappable = []string{"direct", "fanout", "topic", "headers"}

func (p *pair) adjustTap(s *survey, wanted map[routeID]bool) {
	name := p.prefix + tap.name
	if s.at[there].queues[name] == nil && !p.declareOwn(p.ctx, tap, p.mayBeCluster()) {
		return
	}
	wanted[tap] = true
	p.notCopied("publishes to the default exchange, which allows no bindings")
	bindings := map[binding]bool{}
	for _, q := range s.at[there].queues {
		if s.selected[q.Name] {
			for _, b := range p.tappedBindings(s, q) {
				b.Destination = name
				bindings[b] = true
			}
		}
	}
	p.bindOwn(s, there, name, bindings)
	if p.routeStatus(tap).halves[there].ready >= ownLengthMax {
		p.notCopied("the oldest messages, because the trial is slower than RabbitMQ's publishers")
	}
}

// mayBeCluster reports whether RabbitMQ may serve publishers while one of its nodes is down.
func (p *pair) mayBeCluster() bool {
	var nodes []struct{}
	return p.ends[there].Catalog.read(p.ctx, Nodes, &nodes) != nil || len(nodes) > 1
}

// tappedBindings returns those of a queue's bindings whose traffic can be copied, and notes the others.
func (p *pair) tappedBindings(s *survey, q *queue) (list []binding) {
	if local := s.at[here].half(q.Name); local != nil && local.Ready >= copiesMax {
		p.notCopied(fmt.Sprintf("the traffic of queue '%s', until it has fewer than %d messages in this cluster", q.Name, copiesMax))
		return nil
	}
	if len(s.at[there].byQueue[q.Name]) == 0 && !q.private() {
		p.notCopied(fmt.Sprintf("the traffic of queue '%s', which has no bindings", q.Name))
	}
	for _, b := range s.at[there].byQueue[q.Name] {
		if x := s.at[there].exchanges[b.Source]; slices.Contains(tappable, x.Type) {
			list = append(list, b)
		} else {
			p.notCopied(fmt.Sprintf("the traffic of exchange '%s', which has the type %s", x.Name, x.Type))
		}
	}
	return list
}

// copies reports whether a message from the tap is published in this cluster.
func (p *pair) copies(e *bridge.Envelope) bool {
	switch x := p.last.Load().at[here].exchanges[e.Exchange]; {
	case e.DeadLettered:
		p.notCopied("dead letters and retries, because the consumers in this cluster cause their own")
	case x == nil || x.Internal:
		p.notCopied(fmt.Sprintf("the traffic of exchange '%s', which this cluster does not have: run understudy migrate import",
			e.Exchange))
	default:
		return true
	}
	return false
}

func (p *pair) notCopied(traffic string) { p.notes.add(traffic, traffic) }

// Messages counts the vhost's messages that a migration could forward.
func (c Catalog) Messages(ctx context.Context) (n int, err error) {
	t, err := c.topology(ctx)
	if err != nil {
		return 0, err
	}
	for name := range t.queues {
		if q := t.half(name); q != nil {
			n += q.Messages
		}
	}
	for _, x := range t.exchanges {
		n += x.Delayed
	}
	return n, nil
}
