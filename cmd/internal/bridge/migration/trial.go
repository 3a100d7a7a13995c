package migration

import (
	"context"
	"fmt"
	"slices"
	"sync"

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
	bindings, hasAlternate := map[binding]bool{}, p.alternateTest()
	for _, q := range s.at[there].queues {
		if s.selected[q.Name] {
			for _, b := range p.tappedBindings(s, q, hasAlternate) {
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

// alternateTest returns a function that reports whether an exchange of RabbitMQ may have an alternate exchange.
func (p *pair) alternateTest() func(*exchange) bool {
	const key = "alternate-exchange"
	harmless := sync.OnceValue(func() map[string]bool {
		var policies []struct {
			Name       string
			Definition table
		}
		_ = p.ends[there].Catalog.read(p.ctx, Policies, &policies) // then no policy is known to be harmless
		names := map[string]bool{}
		for _, x := range policies {
			names[x.Name] = !x.Definition.has(key)
		}
		return names
	})
	return func(x *exchange) bool { return x.Arguments.has(key) || (x.Policy != "" && !harmless()[x.Policy]) }
}

// mayBeCluster reports whether RabbitMQ may serve publishers while one of its nodes is down.
func (p *pair) mayBeCluster() bool {
	var nodes []struct{}
	return p.ends[there].Catalog.read(p.ctx, Nodes, &nodes) != nil || len(nodes) > 1
}

// tappedBindings returns those of a queue's bindings whose traffic can be copied, and notes the others.
func (p *pair) tappedBindings(s *survey, q *queue, hasAlternate func(*exchange) bool) (list []binding) {
	if local := s.at[here].half(q.Name); local != nil && local.Ready >= copiesMax {
		p.notCopied(fmt.Sprintf("the traffic of queue '%s', until it has fewer than %d messages in this cluster", q.Name, copiesMax))
		return nil
	}
	if q.Type == "stream" { // no purge could remove its copies
		p.notCopied(fmt.Sprintf("the traffic of stream '%s'", q.Name))
		return nil
	}
	if len(s.at[there].byQueue[q.Name]) == 0 && !q.private() {
		p.notCopied(fmt.Sprintf("the traffic of queue '%s', which has no bindings", q.Name))
	}
	for _, b := range s.at[there].byQueue[q.Name] {
		switch x := s.at[there].exchanges[b.Source]; {
		case !slices.Contains(tappable, x.Type):
			p.notCopied(fmt.Sprintf("the traffic of exchange '%s', which has the type %s", x.Name, x.Type))
		case x.AutoDelete: // the tap's late unbind would delete it under a publisher that has just declared it
			p.notCopied(fmt.Sprintf("the traffic of exchange '%s', which is auto-delete", x.Name))
		case hasAlternate(x): // after an unbind, the tap's binding would keep messages from the alternate exchange
			p.notCopied(fmt.Sprintf("the traffic of exchange '%s', which may have an alternate exchange", x.Name))
		default:
			list = append(list, b)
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
