//go:build interop

package compatibility

import (
	"context"
	"errors"
	"fmt"
	"strings"

	amqp10 "github.com/Azure/go-amqp"
	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/interop/internal/harness"
)

// conditionOf returns "ok", or the condition of an error of AMQP 1.0.
func conditionOf(err error) string {
	if refusal := new(amqp10.Error); errors.As(err, &refusal) {
		return string(refusal.Condition)
	} else if err != nil {
		return "closed"
	}
	return "ok"
}

// inSession runs a step on a new connection of AMQP 1.0, and returns how it has ended.
func (c *client) inSession(step func(context.Context, *amqp10.Session) error) string {
	ctx, cancel := context.WithTimeout(c.Context(), harness.Timeout)
	defer cancel()
	options := &amqp10.ConnOptions{HostName: "vhost:" + c.vhost, SASLType: amqp10.SASLTypePlain(c.user, c.user)}
	conn, err := amqp10.Dial(ctx, "amqp://"+c.node.AMQP, options)
	c.must(err)
	defer conn.Close()
	s, err := conn.NewSession(ctx, nil)
	c.must(err)
	result := conditionOf(step(ctx, s))
	c.must(ctx.Err())
	return result
}

func (c *client) send10(address string, m *amqp10.Message) string {
	return c.inSession(func(ctx context.Context, s *amqp10.Session) error {
		sender, err := s.NewSender(ctx, address, nil)
		if err != nil {
			return err
		}
		return sender.Send(ctx, m, nil)
	})
}

// outcomes are the ways in which a receiver settles a message.
var outcomes = map[string]func(*amqp10.Receiver, context.Context, *amqp10.Message) error{
	"accepted": (*amqp10.Receiver).AcceptMessage,
	"released": (*amqp10.Receiver).ReleaseMessage,
	"rejected": func(r *amqp10.Receiver, ctx context.Context, m *amqp10.Message) error {
		return r.RejectMessage(ctx, m, nil)
	},
	"modified": func(r *amqp10.Receiver, ctx context.Context, m *amqp10.Message) error {
		return r.ModifyMessage(ctx, m, &amqp10.ModifyMessageOptions{DeliveryFailed: true, Annotations: amqp10.Annotations{"x-opt-a": "b"}})
	},
}

const addresses = `q new /queues/q /queues/none /queue/q /amq/queue/q /exchanges/amq.topic/k /exchanges/amq.topic /exchanges/none/k
	/exchange/amq.topic/k /topic/k topic://k queue://q /other/q`

// attachLinks sends to and receives from each form of address, and converts messages to and from
// AMQP 0-9-1.
func attachLinks(r *run) {
	for address := range strings.FieldsSeq(addresses) {
		r.inVhost(func(c *client) {
			c.queue("q", nil).bind("q", "k", "amq.topic", nil)
			r.see("sender to "+address, c.say(c.send10(address, amqp10.NewMessage([]byte("a")))).drain("q").result())
			r.see("receiver from "+address, c.inSession(func(ctx context.Context, s *amqp10.Session) error {
				return errorOf(s.NewReceiver(ctx, address, nil))
			}))
		})
	}
	r.inVhost(func(c *client) {
		m := &amqp10.Message{
			Header: &amqp10.MessageHeader{Durable: true, Priority: 5},
			Properties: &amqp10.MessageProperties{
				MessageID: uint64(7), CorrelationID: "c", Subject: new("s"),
				GroupID: new("g"),
			},
			Annotations:           amqp10.Annotations{"x-a": "b"},
			ApplicationProperties: map[string]any{"n": int32(1), "t": true},
			Value:                 "text",
		}
		c.queue("q", nil).say(c.send10("/queues/q", m)).show("q", "converted")
		r.see("conversion", c.result())
	})
	for name, settle := range outcomes {
		r.inVhost(func(c *client) {
			c.queue("q", amqp.Table{"x-queue-type": "quorum"})
			c.send("", "q", amqp.Publishing{MessageId: "m", Type: "t", Headers: amqp.Table{"n": int32(1)}, Body: []byte("a")})
			c.say(c.inSession(func(ctx context.Context, s *amqp10.Session) error {
				receiver, err := s.NewReceiver(ctx, "/queues/q", &amqp10.ReceiverOptions{Credit: -1})
				c.must(errors.Join(err, receiver.IssueCredit(1)))
				m, err := receiver.Receive(ctx, nil)
				c.must(err)
				c.say(m.Properties.MessageID, m.ApplicationProperties, fmt.Sprintf("%+v", *m.Header))
				return errors.Join(settle(receiver, ctx, m), receiver.Close(ctx))
			}))
			r.see("outcome "+name, c.drain("q").result())
		})
	}
}
