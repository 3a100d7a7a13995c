package brokertest

import (
	"bytes"
	"hash/crc32"

	v10 "github.com/Azure/go-amqp"
	client "github.com/rabbitmq/amqp091-go"
)

// bodies returns four bodies, of which the second has about a given size.
func bodies(size int) [][]byte {
	return [][]byte{[]byte("first"), bytes.Repeat([]byte("0123456"), size/7), nil, []byte("last")}
}

// Program091 returns a program that uses most of AMQP 0-9-1, with one message of about a given size.
func Program091(size int) Program {
	return func(r *Rig, host string, say func(...any)) {
		c := Must(r.Connect(host, "secret"))
		ch, tx := Must(c.Channel()), Must(c.Channel())
		describe := func(d client.Delivery) { say(d.DeliveryTag, d.Redelivered, d.RoutingKey, crc32.ChecksumIEEE(d.Body)) }
		own := Must(ch.QueueDeclare("", false, false, true, false, nil)).Name
		say(ch.QueueBind(own, "k", "amq.direct", false, nil), ch.QueueBind("q", "k", "amq.direct", false, nil), ch.Confirm(false))
		returns := ch.NotifyReturn(make(chan client.Return, 9))
		for _, body := range bodies(size) {
			say(Must(ch.PublishWithDeferredConfirm("amq.direct", "k", true, false, client.Publishing{Body: body})).Wait())
		}
		say(Must(ch.PublishWithDeferredConfirm("", "nowhere", true, false, client.Publishing{})).Wait(), len(returns))
		say(ch.Qos(1, 0, false), tx.Tx())
		deliveries := Must(ch.Consume("q", "c", false, false, false, false, nil))
		for i := range 5 {
			d := <-deliveries
			describe(d)
			if i == 0 {
				say(ch.Nack(d.DeliveryTag, false, true))
			} else {
				say(ch.Ack(d.DeliveryTag, false))
			}
		}
		say(ch.Cancel("c", false))
		for _, end := range []func() error{tx.TxCommit, tx.TxRollback} {
			d, _, err := tx.Get(own, false)
			describe(d)
			say(err, tx.Ack(d.DeliveryTag, false), tx.Publish("", "q", false, false, client.Publishing{Body: d.Body[:1]}), end())
		}
		for range 2 {
			d, ok, err := ch.Get("q", true)
			describe(d)
			say(ok, err)
		}
		say(tx.QueueDeclarePassive("missing", false, false, false, false, nil))
		say(ch.QueueDeclarePassive("q", true, false, false, false, nil))
		say(ch.QueueDelete(own, false, false, false))
		say(ch.Close(), c.Close())
	}
}

// Connect10 opens a connection of AMQP 1.0 with one session.
func (r *Rig) Connect10(host string) (*v10.Conn, *v10.Session) {
	c := Must(v10.NewConn(r.Context(), r.Dial(host), &v10.ConnOptions{SASLType: v10.SASLTypePlain("ann", "secret"), HostName: "vhost:/"}))
	return c, Must(c.NewSession(r.Context(), nil))
}

// Program10 is Program091 for AMQP 1.0.
func Program10(size int) Program {
	return func(r *Rig, host string, say func(...any)) {
		ctx := r.Context()
		c, s := r.Connect10(host)
		sender := Must(s.NewSender(ctx, "/queues/q", nil))
		for _, body := range bodies(size) {
			say(sender.Send(ctx, &v10.Message{Data: [][]byte{body}, ApplicationProperties: map[string]any{"size": len(body)}}, nil))
		}
		settled := v10.SenderSettleModeSettled.Ptr()
		presettled := Must(s.NewSender(ctx, "/exchanges/amq.direct/nowhere", &v10.SenderOptions{SettlementMode: settled}))
		say(presettled.Send(ctx, v10.NewMessage(nil), nil), presettled.Close(ctx))
		for _, missing := range []string{"/queues/missing", "/exchanges/missing/k"} {
			_, err := s.NewSender(ctx, missing, nil)
			say(err)
		}
		receiver := Must(s.NewReceiver(ctx, "/queues/q", &v10.ReceiverOptions{Credit: -1}))
		modify := func(m *v10.Message) error {
			why := v10.Annotations{"x-opt-why": "busy"}
			return receiver.ModifyMessage(ctx, m, &v10.ModifyMessageOptions{DeliveryFailed: true, Annotations: why})
		}
		release := func(m *v10.Message) error { return receiver.ReleaseMessage(ctx, m) }
		accept := func(m *v10.Message) error { return receiver.AcceptMessage(ctx, m) }
		reject := func(m *v10.Message) error { return receiver.RejectMessage(ctx, m, nil) }
		for _, settle := range []func(*v10.Message) error{release, modify, accept, accept, reject, accept} {
			say(receiver.IssueCredit(1))
			m := Must(receiver.Receive(ctx, nil))
			say(m.Header, m.Annotations, m.ApplicationProperties, crc32.ChecksumIEEE(m.GetData()), settle(m))
		}
		say(receiver.IssueCredit(5), receiver.DrainCredit(ctx, nil), receiver.Prefetched(), receiver.Close(ctx))
		own := Must(s.NewReceiver(ctx, "", &v10.ReceiverOptions{DynamicAddress: true, RequestedSenderSettleMode: settled}))
		anonymous := Must(s.NewSender(ctx, "", nil))
		say(anonymous.Send(ctx, &v10.Message{Value: "reply", Properties: &v10.MessageProperties{To: new(own.Address())}}, nil))
		say(Must(own.Receive(ctx, nil)).Value, own.Close(ctx), s.Close(ctx), c.Close())
	}
}
