package simulation

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"math"
	"time"

	amqp10 "github.com/Azure/go-amqp"
	"github.com/eclipse/paho.golang/packets"
	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/internal/stomptest"
	"github.com/understudy-mq/understudy/internal/task"
)

// trackedConsumer is an open connection of a consumer, in any protocol.
type trackedConsumer struct {
	next  func() (trackedDelivery, error)
	steps map[departure]func() error // those that the protocol has
}

type trackedDelivery struct {
	body                 string
	acknowledge, requeue func() error // nil if the delivery has no such answer
}

var trackedConsumers = map[string]func(v *trackedVisit, ctx context.Context, prefetch int) (trackedConsumer, error){
	oneChannel: (*trackedVisit).consumerV091,
	byGet:      (*trackedVisit).consumerV091,
	byAMQP10:   (*trackedVisit).consumerV10,
	bySTOMP:    (*trackedVisit).consumerSTOMP,
	byMQTT:     (*trackedVisit).consumerMQTT,
}

// consume settles some deliveries, keeps the others, and leaves. The last reader of a queue acknowledges all, and stays.
func (v *trackedVisit) consume(ctx context.Context) error {
	prefetch := Pick(v.random, []int{1, 5, 50})
	settles := Pick(v.random, []int{0, 3, 10, math.MaxInt})
	requeues := v.random.IntN(8) // the position of the one delivery that it requeues
	stay := Between(v.random, 0, Pick(v.random, []time.Duration{5 * time.Millisecond, 100 * time.Millisecond, time.Second}))
	if v.isLast {
		prefetch = 100
		settles = math.MaxInt
		requeues = -1
		stay = v.timeout
	}
	c, err := trackedConsumers[v.protocol](v, ctx, prefetch)
	if err != nil {
		return err
	}
	reading, disconnected := context.WithCancelCause(ctx)
	v.reader.Go(func() { disconnected(v.settle(c, settles, requeues)) })
	if !task.Sleep(reading, stay) {
		return context.Cause(reading)
	}
	step := c.steps[v.departure]
	if step == nil {
		v.departure = byDropping
		return nil
	}
	if err := step(); err != nil {
		return err
	}
	task.Sleep(ctx, Between(v.random, 0, 300*time.Millisecond)) // the broker may still write to the socket
	return nil
}

// settle reads deliveries until the consumer ends. It answers them in order, so a cumulative answer covers only one.
func (v *trackedVisit) settle(c trackedConsumer, settles, requeues int) error {
	for i := 0; ; i++ {
		d, err := c.next()
		switch {
		case err != nil, !v.acknowledges, d.acknowledge == nil, i >= settles:
		case i == requeues && d.requeue != nil:
			err = d.requeue()
		default:
			v.ledger.acknowledge(v.queue, d.body)
			err = d.acknowledge()
		}
		if err != nil {
			return err
		}
	}
}

func (v *trackedVisit) consumerV091(ctx context.Context, prefetch int) (c trackedConsumer, err error) {
	conn, ch, err := v.openV091()
	if err != nil {
		return c, err
	}
	if v.queue.owner != nil {
		if _, err := ch.QueueDeclare(v.queue.name, false, false, true, true, nil); err != nil {
			return c, err
		}
	}
	c.steps = map[departure]func() error{byClosing: conn.Close, byClosingChannel: ch.Close}
	if v.protocol == byGet {
		c.next = func() (trackedDelivery, error) { return v.poll(ctx, ch) }
		return c, nil
	}
	if v.acknowledges {
		if err := ch.Qos(prefetch, 0, false); err != nil {
			return c, err
		}
	}
	deliveries, err := ch.Consume(v.queue.name, "c", !v.acknowledges, false, false, v.random.IntN(2) == 0, nil)
	c.steps[byCancelling] = func() error { return ch.Cancel("c", false) }
	c.next = func() (trackedDelivery, error) {
		d, connected := <-deliveries
		if !connected {
			return trackedDelivery{}, errDisconnected
		}
		return deliveryV091(d), nil
	}
	return c, err
}

func (v *trackedVisit) poll(ctx context.Context, ch *amqp.Channel) (trackedDelivery, error) {
	for {
		d, found, err := ch.Get(v.queue.name, !v.acknowledges)
		if found || err != nil {
			return deliveryV091(d), err
		}
		if !task.Sleep(ctx, pollInterval) {
			return trackedDelivery{}, ctx.Err()
		}
	}
}

func deliveryV091(d amqp.Delivery) trackedDelivery {
	return trackedDelivery{string(d.Body), func() error { return d.Ack(false) }, func() error { return d.Reject(true) }}
}

func (v *trackedVisit) consumerV10(ctx context.Context, prefetch int) (c trackedConsumer, err error) {
	conn, session, err := v.openV10(ctx)
	if err != nil {
		return c, err
	}
	mode := amqp10.SenderSettleModeSettled
	if v.acknowledges {
		mode = amqp10.SenderSettleModeUnsettled
	}
	options := &amqp10.ReceiverOptions{Name: "c", Credit: int32(prefetch), RequestedSenderSettleMode: &mode}
	receiver, err := session.NewReceiver(ctx, "/queues/"+v.queue.name, options)
	c.steps = map[departure]func() error{
		byClosing:        conn.Close,
		byCancelling:     func() error { return receiver.Close(ctx) },
		byClosingChannel: func() error { return session.Close(ctx) },
	}
	c.next = func() (trackedDelivery, error) {
		m, err := receiver.Receive(ctx, nil)
		if err != nil {
			return trackedDelivery{}, err
		}
		accept := func() error { return receiver.AcceptMessage(ctx, m) }
		return trackedDelivery{string(m.GetData()), accept, func() error { return receiver.ReleaseMessage(ctx, m) }}, nil
	}
	return c, err
}

func (v *trackedVisit) consumerSTOMP(_ context.Context, prefetch int) (c trackedConsumer, err error) {
	client, err := v.openSTOMP()
	if err != nil {
		return c, err
	}
	post := func(command string, headers ...string) func() error {
		return func() error { return client.Post(stomptest.New(command, headers...)) }
	}
	c.steps = map[departure]func() error{byClosing: post("DISCONNECT", "receipt:0"), byCancelling: post("UNSUBSCRIBE", "id:c")}
	c.next = func() (trackedDelivery, error) {
		f, err := client.Message()
		id := "id:" + f.Headers["ack"]
		return trackedDelivery{f.Body, post("ACK", id), post("NACK", id)}, err
	}
	headers := []string{"id:c", "destination:/amq/queue/" + v.queue.name}
	if v.acknowledges {
		headers = append(headers, Pick(v.random, []string{"ack:client", "ack:client-individual"}), fmt.Sprint("prefetch-count:", prefetch))
	}
	return c, post("SUBSCRIBE", headers...)()
}

// consumerMQTT subscribes only if the broker has no session for it, as a device does.
func (v *trackedVisit) consumerMQTT(context.Context, int) (c trackedConsumer, err error) {
	socket, sessionPresent, err := v.openMQTT()
	if err == nil && !sessionPresent {
		err = socket.send(&packets.Subscribe{PacketID: 1, Subscriptions: []packets.SubOptions{{Topic: v.queue.key, QoS: v.qos()}}})
	}
	leaving := mqttSocket{out: bufio.NewWriter(v.socket)} // the reader uses the other buffer
	c.steps = map[departure]func() error{byClosing: func() error { return leaving.send(&packets.Disconnect{}) }}
	c.next = func() (d trackedDelivery, err error) {
		packet, err := packets.ReadPacket(socket.in)
		if err != nil {
			return d, err
		}
		if p, ok := packet.Content.(*packets.Publish); ok && p.QoS > 0 {
			d.body = string(p.Payload)
			d.acknowledge = func() error { return socket.send(&packets.Puback{PacketID: p.PacketID}) }
		}
		return d, nil
	}
	return c, err
}

// createOwnQueue creates and binds the queue of a session, and returns when the broker has stored that.
func (v *trackedVisit) createOwnQueue(ctx context.Context) error {
	if v.protocol == byMQTT {
		c, err := v.consumerMQTT(ctx, 0)
		if err == nil {
			_, err = c.next() // the SUBACK
		}
		return err
	}
	_, ch, err := v.openV091()
	if err != nil {
		return err
	}
	_, err = ch.QueueDeclare(v.queue.name, false, false, true, false, nil)
	return errors.Join(err, ch.QueueBind(v.queue.name, v.queue.key, jobExchange, false, nil))
}
