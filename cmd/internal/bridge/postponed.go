package bridge

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/understudy-mq/understudy/amqp/v091/wire"
	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/core/message"
)

// This file gives RabbitMQ messages that it must not deliver yet.

const (
	// PostponedMax is the limit on the messages of one Send.
	PostponedMax = 250

	headerDelay = "x-delay"
	// confirmTimeout is how long Send waits for the next confirm.
	confirmTimeout = time.Minute
)

// Postponed is a message that goes to an exchange or a queue when it is due.
type Postponed struct {
	*api.EncodedMessage
	ID                  string
	Due                 time.Time
	ToExchange, ToQueue string // one is set
	// WaitIn names a new queue that dead-letters the message when it is due. Its messages must have one
	// target, and be sent in the order of Due. It is "" if the exchange delays the message.
	WaitIn string
}

// Postponer sends Postponed messages to one vhost. It is of no use after an error.
type Postponer struct {
	to       *destination091
	lastDue  time.Time
	declared map[string]bool // by WaitIn
	sent     uint64
}

// Postponer connects to the broker. No message may be due after lastDue.
func (b Broker) Postponer(ctx context.Context, lastDue time.Time) (*Postponer, error) {
	to, err := b.world.destination091(ctx, b.at, &terminus{}, b.by, PostponedMax)
	if err != nil {
		return nil, err
	}
	if err := to.open(ctx); err != nil {
		to.abort()
		return nil, err
	}
	return &Postponer{to: to, lastDue: lastDue, declared: map[string]bool{}}, nil
}

// Cluster returns the broker's name.
func (p *Postponer) Cluster() string { return p.to.cluster }

// Close ends the connection.
func (p *Postponer) Close() { p.to.leave() }

// Send publishes messages, and returns the ids of those that the broker has confirmed, also with an error.
func (p *Postponer) Send(messages []Postponed) (confirmed []string, err error) {
	pending := map[uint64]string{}
	for i := range messages {
		if err = p.send(&messages[i]); err != nil {
			err = fmt.Errorf("message %s: %w", messages[i].ID, err)
			break
		}
		p.sent++
		pending[p.sent] = messages[i].ID
	}
	for len(pending) > 0 {
		a := p.nextAnswer()
		if a.refusal != nil {
			return confirmed, fmt.Errorf("%d messages are not confirmed, and stay here: %w", len(pending), a.refusal)
		}
		for tag, id := range pending {
			if a.first <= tag && tag <= a.last {
				confirmed = append(confirmed, id)
				delete(pending, tag)
			}
		}
	}
	return confirmed, err
}

func (p *Postponer) nextAnswer() answer {
	select {
	case a := <-p.to.answers():
		return a
	case <-p.to.ended():
		return answer{refusal: p.to.why()}
	case <-time.After(confirmTimeout):
		return answer{refusal: fmt.Errorf("no answer in %v: check the broker's alarms", confirmTimeout)}
	}
}

func (p *Postponer) send(x *Postponed) error {
	m := &parcel{properties: x.Properties, body: x.Body, exchange: x.ToExchange, key: string(x.RoutingKey)}
	m.received(false)
	p.to.to.unchanged = x.WaitIn != ""
	if x.WaitIn == "" {
		m.setHeader(headerDelay, max(time.Until(x.Due).Milliseconds(), 1))
		if err := p.to.carryUser(m); err != nil {
			return err
		}
		return p.to.send(m, false) // the plugin returns every mandatory message
	}
	if err := p.declare(x); err != nil {
		return err
	}
	m.queue = x.WaitIn
	m.expires = x.Due
	m.hideCycle()
	return p.to.send(m, true)
}

func (p *Postponer) declare(x *Postponed) error {
	if p.declared[x.WaitIn] {
		return nil
	}
	target := x.ToExchange
	if x.ToQueue != "" {
		target = MovedExchange(x.ToQueue, "")
		if bound, err := p.to.bindAlone(target, x.ToQueue); !bound {
			return errors.Join(fmt.Errorf("the queue '%s' is missing or cannot be bound: import the definitions", x.ToQueue), err)
		}
	}
	arguments := message.Table{{Key: "x-queue-type", Value: "classic"}, {Key: "x-dead-letter-exchange", Value: target}}
	if expires := time.Until(p.lastDue).Milliseconds() + bufferMillis; expires < lifetimeMillis {
		arguments = with(arguments, "x-expires", expires)
	}
	p.declared[x.WaitIn] = true
	return p.to.inquire(&wire.QueueDeclare{Queue: x.WaitIn, Durable: true, Arguments: message.AppendTable(nil, arguments)})
}

// hideCycle renames x-death unless its newest entry is a rejection. RabbitMQ 3 would otherwise drop an
// expired message on its way to a queue that the header names.
func (m *parcel) hideCycle() {
	deaths, _ := m.header("x-death").([]any)
	if len(deaths) == 0 {
		return
	}
	if newest, _ := deaths[0].(message.Table); field[string](newest, "reason") != "rejected" {
		m.removeHeaders(func(key, _ []byte) bool { return string(key) == "x-death" })
		m.setHeader("x-original-death", deaths)
	}
}
