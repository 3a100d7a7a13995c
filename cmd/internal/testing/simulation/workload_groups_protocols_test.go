package simulation

import (
	"context"
	"fmt"

	amqp10 "github.com/Azure/go-amqp"
	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/internal/stomptest"
)

func linkOn(ch *amqp.Channel) groupLink {
	return groupLink{confirm: func() error {
		pending, err := ch.PublishWithDeferredConfirm("", proofQueue, false, false, amqp.Publishing{})
		if err == nil && !pending.Wait() {
			return errUnconfirmed
		}
		return err
	}}
}

func (c *groupConsumer) receiveV091(d amqp.Delivery) {
	c.receive(string(d.Body), d.Redelivered, func(how settlement) error {
		if how == acknowledge {
			return d.Ack(false)
		}
		return d.Nack(false, how == requeue)
	})
}

// subscribe opens a consumer of AMQP 0-9-1.
func (c *groupConsumer) subscribe(ctx context.Context, v *clientVisit) (link groupLink, err error) {
	ch, err := c.openChannel(ctx, v, c.session)
	if err != nil {
		return link, err
	}
	if err := ch.Qos(c.prefetch, 0, false); err != nil {
		return link, err
	}
	var arguments amqp.Table
	if c.stalls {
		arguments = amqp.Table{"x-consumer-timeout": stallTimeout.Milliseconds(), "x-consumer-timeout-action": "release"}
	}
	deliveries, err := ch.Consume(groupQueue, c.name, false, false, false, false, arguments)
	if err != nil {
		return link, err
	}
	v.readers.Go(func() {
		for d := range deliveries {
			c.receiveV091(d)
		}
	})
	link = linkOn(ch)
	if c.session == "" {
		link.cancel = func() error { return ch.Cancel(c.name, false) }
	}
	return link, nil
}

// get opens a channel that uses basic.get.
func (c *groupConsumer) get(ctx context.Context, v *clientVisit) (link groupLink, err error) {
	ch, err := c.openChannel(ctx, v, c.session)
	if err != nil {
		return link, err
	}
	link = linkOn(ch)
	link.poll = func() error {
		c.locked(func() { c.asked = c.now() })
		d, found, err := ch.Get(groupQueue, false)
		if found {
			c.receiveV091(d)
		}
		return err
	}
	return link, nil
}

// subscribeBySTOMP opens a subscription of STOMP.
func (c *groupConsumer) subscribeBySTOMP(ctx context.Context, v *clientVisit) (link groupLink, err error) {
	conn, err := configUntil(ctx, c.world).Dial("tcp", v.node.Name+stompPort)
	if err != nil {
		return link, err
	}
	client := stomptest.On(conn)
	login := []string{"login:" + user, "passcode:" + password, "host:" + c.vhost.Name}
	if c.session != "" {
		login = append(login, "x-session-id:"+c.session, "x-session-expiry:86400")
	}
	if _, err := client.Connect(login...); err != nil {
		return link, err
	}
	receipts := make(chan bool, 1)
	v.readers.Go(func() {
		defer close(receipts)
		c.readSTOMP(client, receipts)
	})
	link.confirm = func() error {
		err := client.Post(stomptest.Send("/amq/queue/"+proofQueue, "", "receipt:proof"))
		if err == nil && !<-receipts {
			return errUnconfirmed
		}
		return err
	}
	prefetch := fmt.Sprint("prefetch-count:", c.prefetch)
	return link, client.Post(stomptest.New("SUBSCRIBE", "id:s", "destination:/amq/queue/"+groupQueue, "ack:client-individual", prefetch))
}

func (c *groupConsumer) readSTOMP(client *stomptest.Client, receipts chan<- bool) {
	for {
		f, err := client.Next()
		switch {
		case err != nil || f.Command == "ERROR":
			return
		case f.Command == "RECEIPT":
			receipts <- true
			continue
		}
		c.receive(f.Body, f.Headers["redelivered"] == "true", func(how settlement) error {
			if how == acknowledge {
				return client.Post(stomptest.New("ACK", "id:"+f.Headers["ack"]))
			}
			return client.Post(stomptest.New("NACK", "id:"+f.Headers["ack"], fmt.Sprint("requeue:", how == requeue)))
		})
	}
}

// attach opens a receiver of AMQP 1.0.
func (c *groupConsumer) attach(ctx context.Context, v *clientVisit) (link groupLink, err error) {
	socket, err := configUntil(ctx, c.world).Dial("tcp", v.node.Name+amqpPort)
	if err != nil {
		return link, err
	}
	_, session, err := beginV10(ctx, socket, c.vhost.Name)
	if err != nil {
		return link, err
	}
	sender, err := session.NewSender(ctx, "/queues/"+proofQueue, nil)
	if err != nil {
		return link, err
	}
	receiver, err := session.NewReceiver(ctx, "/queues/"+groupQueue, &amqp10.ReceiverOptions{Credit: int32(c.prefetch)})
	if err != nil {
		return link, err
	}
	v.readers.Go(func() { c.readV10(ctx, receiver) })
	link.confirm = func() error { return sender.Send(ctx, amqp10.NewMessage([]byte("proof")), nil) }
	return link, nil
}

func (c *groupConsumer) readV10(ctx context.Context, receiver *amqp10.Receiver) {
	for {
		m, err := receiver.Receive(ctx, nil)
		if err != nil {
			return
		}
		c.receive(string(m.GetData()), m.Header == nil || !m.Header.FirstAcquirer, func(how settlement) error {
			switch how {
			case reject:
				return receiver.RejectMessage(ctx, m, nil)
			case requeue:
				return receiver.ReleaseMessage(ctx, m)
			default:
				return receiver.AcceptMessage(ctx, m)
			}
		})
	}
}
