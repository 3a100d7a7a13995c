package migration

import (
	"context"
	"errors"
	"strings"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

// This file manages the queues that a migration declares for itself: the tap and the proxies.

// The bounds of each queue that a migration declares for itself. The oldest messages are dropped first.
const (
	ownLengthMax = 100_000
	ownBytesMax  = 128 << 20
	ownExpiry    = 5 * time.Minute
)

// lastingExpiry is the only bound of a durable queue's proxy.
const lastingExpiry = 7 * 24 * time.Hour

// refusesTransient reports whether a broker allows only durable or exclusive queues, as RabbitMQ 4.3 does by
// default. Its refusal ends the connection, so nothing else may be declared meanwhile.
func (p *pair) refusesTransient(ctx context.Context, at side) bool {
	name := p.prefix + "amq.probe"
	err := p.at[at].declare.Do(ctx, func(ch *amqp.Channel) error {
		_, err := ch.QueueDeclare(name, false, false, false, false, ownArguments("classic"))
		return err
	})
	if err == nil {
		_ = p.deleteOwn(ctx, at, name) // otherwise it expires
	}
	return err != nil && strings.Contains(err.Error(), "transient_nonexcl_queues")
}

// ownArguments override any policy that would make a queue refuse publishes, or send its overflow to an
// application's dead-letter exchange.
func ownArguments(queueType string) amqp.Table {
	return amqp.Table{
		"x-queue-type":              queueType,
		"x-expires":                 ownExpiry.Milliseconds(),
		"x-max-length":              int64(ownLengthMax),
		"x-max-length-bytes":        int64(ownBytesMax),
		"x-overflow":                "drop-head",
		"x-dead-letter-exchange":    "",
		"x-dead-letter-routing-key": OwnPrefix + "nowhere",
	}
}

// declareOwn declares the tap or a proxy. A durable tap is a quorum queue, because RabbitMQ refuses the
// publishes that reach a classic queue while its node is down.
func (p *pair) declareOwn(ctx context.Context, id routeID, durable bool) bool {
	at, name := id.home.other(), p.prefix+id.name
	lasting := durable && id != tap
	durable = durable || p.at[at].durableOnly
	queueType := "classic"
	if durable && id == tap {
		queueType = "quorum"
	}
	arguments := ownArguments(queueType)
	if lasting { // its messages are durable, and must outlast a long outage of the other broker
		arguments["x-expires"] = lastingExpiry.Milliseconds()
		delete(arguments, "x-max-length")
		delete(arguments, "x-max-length-bytes")
	}
	return p.declare(ctx, at, queueName(name), "", func(ch *amqp.Channel, _ amqp.Table) error {
		_, err := ch.QueueDeclare(name, durable, false, false, false, arguments)
		return err
	})
}

// bindOwn gives one of the migration's own queues exactly the wanted bindings.
func (p *pair) bindOwn(s *survey, at side, name string, wanted map[binding]bool) {
	for b := range wanted {
		// The mirror has copied each new lasting exchange, so a missing one was deleted, and must not return.
		source := s.at[at.other()].exchanges[b.Source]
		deleted := s.at[at].exchanges[b.Source] == nil && !source.AutoDelete && !strings.HasPrefix(b.Source, "amq.")
		if !s.at[at].bindings[b] && !deleted {
			p.bind(s, at, b)
		}
	}
	for _, b := range s.at[at].byQueue[name] {
		if !wanted[b] {
			p.unbind(p.ctx, at, b)
		}
	}
}

func (p *pair) deleteOwn(ctx context.Context, at side, name string) error {
	return p.at[at].declare.Do(ctx, func(ch *amqp.Channel) error {
		_, err := ch.QueueDelete(name, false, false, false)
		return err
	})
}

// deleteOwnQueues removes the tap and the proxies. The end of ctx interrupts only the search for them.
func (p *pair) deleteOwnQueues(ctx context.Context) (err error) {
	p.ctx, p.fail = context.WithCancelCause(p.linked)
	defer p.running.Wait()
	for _, at := range sides {
		t, failure := p.ends[at].Catalog.topology(ctx)
		if failure != nil {
			err = errors.Join(err, failure)
			continue
		}
		for own := range t.queues {
			if name, is := strings.CutPrefix(own, p.prefix); is {
				p.spawn(func() { p.retire(p.ctx, routeID{name, at.other()}, t.byQueue[own]) })
			}
		}
	}
	return err
}

// retire deletes the tap, or a proxy once it is empty. It unbinds the queue first, also because RabbitMQ may
// refuse the publishes that reach a quorum queue while it is deleted.
func (p *pair) retire(ctx context.Context, id routeID, bindings []binding) {
	at, name := id.home.other(), p.prefix+id.name
	for _, b := range bindings {
		p.unbind(ctx, at, b)
	}
	var err error
	if id != tap {
		err = p.drainProxy(ctx, id)
	}
	if err == nil {
		err = p.deleteOwn(ctx, at, name)
	}
	if err != nil {
		p.o.Logger.Warn("migration leaves a queue to expire", "queue", name, "at", p.ends[at].Name, "reason", err)
	}
}
