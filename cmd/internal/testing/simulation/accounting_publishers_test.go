package simulation

import (
	"context"
	"errors"
	"fmt"
	"time"

	amqp10 "github.com/Azure/go-amqp"
	"github.com/eclipse/paho.golang/packets"
	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/internal/stomptest"
)

// trackedPublisher is an open connection of a publisher, in any protocol.
type trackedPublisher struct {
	send func(number int, key string, body []byte) error // number counts from 1
	// answer returns the broker's next confirm or refusal.
	answer func() (number int, accepted bool, err error)
	// flush closes cleanly. It returns nil only if the broker has processed all messages.
	flush func() error
}

var trackedPublishers = map[string]func(*trackedVisit, context.Context) (trackedPublisher, error){
	oneChannel: (*trackedVisit).publisherV091,
	byAMQP10:   (*trackedVisit).publisherV10,
	bySTOMP:    (*trackedVisit).publisherSTOMP,
	byMQTT:     (*trackedVisit).publisherMQTT,
}

// trackedBurstMax is the number of messages that a publisher sends at most.
const trackedBurstMax = 16

// publish sends a burst of messages, and records their outcomes.
func (v *trackedVisit) publish(ctx context.Context) error {
	p, err := trackedPublishers[v.protocol](v, ctx)
	if err != nil {
		return err
	}
	burst := make([]*trackedMessage, 1+v.random.IntN(trackedBurstMax))
	gap := Pick(v.random, []time.Duration{0, 0, 20 * time.Millisecond})
	for i := range burst {
		paddingBytes := Pick(v.random, []int{0, 100, 1000, 3000})
		if v.random.IntN(100) == 0 {
			paddingBytes = 70_000 // more than a socket's buffer, and than a frame of AMQP 1.0
		}
		m, body := v.ledger.newMessage(v, Pick(v.random, trackedKeys), paddingBytes)
		burst[i] = m
		if err := p.send(i+1, m.key, body); err != nil {
			return err
		}
		time.Sleep(gap)
	}
	for i := 0; v.acknowledges && i < len(burst); i++ {
		number, accepted, err := p.answer()
		if err != nil {
			return err
		}
		burst[number-1].outcome = publishRefused
		if accepted {
			burst[number-1].outcome = publishAccepted
		}
	}
	if v.departure == byDropping {
		return nil
	}
	if err := p.flush(); err != nil || v.acknowledges {
		return err
	}
	for _, m := range burst {
		m.outcome = publishFlushed
	}
	return nil
}

func (v *trackedVisit) publisherV091(context.Context) (p trackedPublisher, err error) {
	conn, ch, err := v.openV091()
	if err != nil {
		return p, err
	}
	confirms := ch.NotifyPublish(make(chan amqp.Confirmation, trackedBurstMax))
	if v.acknowledges {
		err = ch.Confirm(false)
	}
	p.send = func(_ int, key string, body []byte) error {
		return ch.Publish(jobExchange, key, false, false, amqp.Publishing{DeliveryMode: amqp.Persistent, Body: body})
	}
	p.answer = func() (int, bool, error) {
		c, connected := <-confirms
		if !connected {
			return 0, false, errDisconnected
		}
		return int(c.DeliveryTag), c.Ack, nil
	}
	p.flush = func() error {
		// The library takes the broker's own close for a reply to its close, so a round trip comes first.
		return errors.Join(ch.Qos(1, 0, false), conn.Close())
	}
	return p, err
}

func (v *trackedVisit) publisherV10(ctx context.Context) (p trackedPublisher, err error) {
	conn, session, err := v.openV10(ctx)
	if err != nil {
		return p, err
	}
	mode := amqp10.SenderSettleModeSettled
	if v.acknowledges {
		mode = Pick(v.random, []amqp10.SenderSettleMode{amqp10.SenderSettleModeUnsettled, amqp10.SenderSettleModeMixed})
	}
	sender, err := session.NewSender(ctx, "", &amqp10.SenderOptions{SettlementMode: &mode})
	var receipts []amqp10.SendReceipt
	p.send = func(_ int, key string, body []byte) error {
		m := amqp10.NewMessage(body)
		m.Header = &amqp10.MessageHeader{Durable: true}
		m.Properties = &amqp10.MessageProperties{To: new("/exchanges/" + jobExchange + "/" + key)}
		if !v.acknowledges {
			return sender.Send(ctx, m, nil)
		}
		receipt, err := sender.SendWithReceipt(ctx, m, nil)
		receipts = append(receipts, receipt)
		return err
	}
	answered := 0
	p.answer = func() (int, bool, error) {
		state, err := receipts[answered].Wait(ctx)
		answered++
		_, accepted := state.(*amqp10.StateAccepted)
		return answered, accepted, err
	}
	p.flush = func() error { return errors.Join(session.Close(ctx), conn.Close()) }
	return p, err
}

func (v *trackedVisit) publisherSTOMP(context.Context) (p trackedPublisher, err error) {
	client, err := v.openSTOMP()
	p.send = func(number int, key string, body []byte) error {
		f := stomptest.Send("/topic/"+key, string(body), "persistent:true")
		if v.acknowledges {
			f.Headers["receipt"] = fmt.Sprint(number)
		}
		return client.Post(f)
	}
	p.answer = func() (int, bool, error) {
		for {
			f, err := client.Next()
			if id := f.Headers["receipt-id"]; id != "" {
				return int(numberIn(id)), err == nil, nil
			}
			if f.Command != "ERROR" {
				return 0, false, errors.Join(errDisconnected, err)
			}
		}
	}
	p.flush = func() error {
		if err := client.Post(stomptest.New("DISCONNECT", "receipt:0")); err != nil {
			return err
		}
		_, accepted, err := p.answer()
		if !accepted {
			return errors.Join(errUnconfirmed, err)
		}
		return nil
	}
	return p, err
}

func (v *trackedVisit) publisherMQTT(context.Context) (p trackedPublisher, err error) {
	c, _, err := v.openMQTT()
	p.send = func(number int, key string, body []byte) error {
		return c.send(&packets.Publish{Topic: key, QoS: v.qos(), PacketID: uint16(number), Payload: body})
	}
	p.answer = func() (int, bool, error) {
		packet, err := packets.ReadPacket(c.in)
		if err != nil {
			return 0, false, err
		}
		ack, ok := packet.Content.(*packets.Puback)
		if !ok {
			return 0, false, errDisconnected
		}
		return int(ack.PacketID), ack.ReasonCode < packets.PubackUnspecifiedError, nil
	}
	p.flush = func() error {
		// DISCONNECT has no reply, so an acknowledged publish that reaches no queue comes first.
		if err := c.send(&packets.Publish{Topic: "nowhere", QoS: 1, PacketID: trackedBurstMax + 1}); err != nil {
			return err
		}
		_, _, err := p.answer()
		return errors.Join(err, c.send(&packets.Disconnect{}))
	}
	return p, err
}

// qos returns the QoS of an MQTT client's publishes or subscription.
func (s clientStyle) qos() byte {
	if s.acknowledges {
		return 1
	}
	return 0
}
