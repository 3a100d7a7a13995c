package migration

import (
	"context"
	"errors"
	"fmt"
	"strings"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/cmd/internal/bridge"
)

// queueName and exchangeName are subjects of notes.
type (
	queueName    string
	exchangeName string
)

func (n queueName) String() string    { return "queue '" + string(n) + "'" }
func (n exchangeName) String() string { return "exchange '" + string(n) + "'" }

// isRefusal reports whether a broker has refused a request, as opposed to failing or stopping.
func isRefusal(err error) bool {
	answer, is := errors.AsType[*amqp.Error](err)
	return is && answer.Server && answer.Code != amqp.ConnectionForced
}

// declare sends a request about an object to a broker, and reports whether it succeeded. A refusal becomes a
// note, and the request is not repeated while that lasts.
func (p *pair) declare(
	ctx context.Context, at side, object fmt.Stringer, arguments table, request func(*amqp.Channel, amqp.Table) error,
) bool {
	if _, refused := p.notes.about(object); refused {
		return false
	}
	decoded, err := arguments.decode()
	if err == nil {
		err = p.at[at].declare.Do(ctx, func(ch *amqp.Channel) error { return request(ch, decoded) })
		if !isRefusal(err) || bridge.Missing(err) {
			return err == nil // the next survey tries again
		}
	}
	p.notes.add(object, fmt.Sprintf("%s cannot be declared at %s: %v", object, p.ends[at].Name, err))
	return false
}

// copyExchange makes sure that a broker has one of the other's exchanges.
func (p *pair) copyExchange(s *survey, to side, name string) bool {
	x := s.at[to.other()].exchanges[name]
	if s.at[to].exchanges[name] == nil && p.declareExchange(p.ctx, to, x) {
		declared := *x
		declared.Delayed = 0
		s.at[to].exchanges[name] = &declared
	}
	return s.at[to].exchanges[name] != nil
}

func (p *pair) declareExchange(ctx context.Context, at side, x *exchange) bool {
	return p.declare(ctx, at, exchangeName(x.Name), x.Arguments, func(ch *amqp.Channel, t amqp.Table) error {
		return ch.ExchangeDeclare(x.Name, x.Type, x.Durable, x.AutoDelete, x.Internal, false, t)
	})
}

// copyQueue declares the other half of a queue.
func (p *pair) copyQueue(s *survey, to side, q *queue) bool {
	ok := p.declareHalf(p.ctx, to, q)
	if ok {
		s.at[to].queues[q.Name] = &queue{Name: q.Name, Type: q.Type, Durable: q.Durable, AutoDelete: q.AutoDelete, Arguments: q.Arguments}
	}
	return ok
}

func (p *pair) declareHalf(ctx context.Context, to side, q *queue) bool {
	return p.declare(ctx, to, queueName(q.Name), q.Arguments, func(ch *amqp.Channel, t amqp.Table) error {
		const argument = "x-queue-type"
		if q.Type == "quorum" {
			t[argument] = q.Type
		} else if strings.HasPrefix(p.at[to].Version, "3.") {
			delete(t, argument) // later versions add it, and this one would then refuse the application's declaration
		}
		_, err := ch.QueueDeclare(q.Name, q.Durable, q.AutoDelete, false, false, t)
		return err
	})
}

func (p *pair) bind(s *survey, at side, b binding) bool {
	ends := p.copyExchange(s, at, b.Source) && (b.Kind == toQueue || p.copyExchange(s, at, b.Destination))
	return ends && p.declareBinding(p.ctx, at, b)
}

func (p *pair) declareBinding(ctx context.Context, at side, b binding) bool {
	return p.declare(ctx, at, b, b.Arguments, func(ch *amqp.Channel, t amqp.Table) error {
		if b.Kind == toQueue {
			return ch.QueueBind(b.Destination, b.Key, b.Source, false, t)
		}
		return ch.ExchangeBind(b.Destination, b.Key, b.Source, false, t)
	})
}

func (p *pair) unbind(ctx context.Context, at side, b binding) {
	p.declare(ctx, at, b, b.Arguments, func(ch *amqp.Channel, t amqp.Table) error {
		if b.Kind == toQueue {
			return ch.QueueUnbind(b.Destination, b.Key, b.Source, t)
		}
		return ch.ExchangeUnbind(b.Destination, b.Key, b.Source, false, t)
	})
}
