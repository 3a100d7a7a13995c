package differential

import (
	"errors"
	"fmt"
	"net/url"
	"strings"

	amqp10 "github.com/Azure/go-amqp"
	amqp "github.com/rabbitmq/amqp091-go"
)

// session returns a session of AMQP 1.0 on a new connection.
func (d *dialogue) session(user string) *amqp10.Session {
	c, err := amqp10.Dial(d.ctx, d.url(user), nil)
	d.must(err)
	d.cleanup = append(d.cleanup, func() { _ = c.Close() })
	s, err := c.NewSession(d.ctx, nil)
	d.must(err)
	return s
}

// verdict returns "ok", or the error condition and whether it ended the link, session or
// connection.
func verdict(err error) string {
	var (
		link    *amqp10.LinkError
		session *amqp10.SessionError
		conn    *amqp10.ConnError
		refusal *amqp10.Error
	)
	switch {
	case err == nil:
		return "ok"
	case errors.As(err, &conn) && conn.RemoteErr != nil:
		return "connection " + string(conn.RemoteErr.Condition)
	case errors.As(err, &session) && session.RemoteErr != nil:
		return "session " + string(session.RemoteErr.Condition)
	case errors.As(err, &link) && link.RemoteErr != nil:
		return "link " + string(link.RemoteErr.Condition)
	case errors.As(err, &refusal):
		return "link " + string(refusal.Condition)
	}
	return err.Error()
}

// send returns the outcome of a message.
func (d *dialogue) send(s *amqp10.Sender, m *amqp10.Message) string {
	receipt, err := s.SendWithReceipt(d.ctx, m, nil)
	if err != nil {
		return verdict(err)
	}
	state, err := receipt.Wait(d.ctx)
	if err != nil {
		return verdict(err)
	}
	if rejected, ok := state.(*amqp10.StateRejected); ok && rejected.Error != nil {
		return "rejected " + string(rejected.Error.Condition)
	}
	return strings.ToLower(strings.TrimPrefix(fmt.Sprintf("%T", state), "*encoding.State"))
}

func queueAddress(name string) string { return "/queues/" + url.QueryEscape(name) }

func (d *dialogue) sender(s *amqp10.Session, address string) *amqp10.Sender {
	sender, err := s.NewSender(d.ctx, address, nil)
	d.must(err)
	return sender
}

// receiver returns a receiver that gets messages only when the test grants credit.
func (d *dialogue) receiver(s *amqp10.Session, queue string) *amqp10.Receiver {
	r, err := s.NewReceiver(d.ctx, queueAddress(queue), &amqp10.ReceiverOptions{Credit: -1})
	d.must(err)
	return r
}

func (d *dialogue) receive(r *amqp10.Receiver) *amqp10.Message {
	d.must(r.IssueCredit(1))
	m, err := r.Receive(d.ctx, nil)
	d.must(err)
	return m
}

// playLinks attaches senders and receivers with random addresses, fields and permissions.
func playLinks(d *dialogue) {
	owner := d.client("guest")
	q := owner.queue(d.permitted("q"), nil)
	x := d.later("exchanges", d.permitted("x")+d.mark)
	d.must(errors.Join(owner.ch.ExchangeDeclare(x, "direct", true, false, false, false, nil), owner.ch.QueueBind(q, "k", x, false, nil)))
	for range 4 {
		user := oneOf(d, "guest", "guest", limited, writer)
		exchange := "/exchanges/" + url.QueryEscape(x)
		if d.chance(60) {
			d.attachSender(user, oneOf(d, queueAddress(q), queueAddress(q), exchange+"/k", exchange+"/other", exchange,
				"/queues/missing%2Bc%2Bw", "/exchanges/missing%2Bw/k", "/exchanges/", "/queues/", "/exchanges/amq.default/k"))
		} else {
			d.attachReceiver(user, oneOf(d, queueAddress(q), queueAddress(q), queueAddress(q), "/queues/missing%2Br", "/queues/"))
		}
	}
	if d.chance(30) {
		d.priorities(owner)
	}
}

func (d *dialogue) attachSender(user, address string) {
	m, anonymous := amqp10.NewMessage([]byte("m")), d.chance(25)
	options := &amqp10.SenderOptions{
		SettlementMode: oneOf(d, amqp10.SenderSettleModeUnsettled, amqp10.SenderSettleModeMixed).Ptr(),
		Durability:     oneOf(d, amqp10.DurabilityNone, amqp10.DurabilityConfiguration),
		Capabilities:   oneOf(d, nil, []string{"unknown"}),
		Properties:     oneOf(d, nil, map[string]any{"unknown": int32(1)}),
		SourceAddress:  oneOf(d, "", "source"),
	}
	detail, target := user+" "+address, address
	if anonymous {
		m.Properties = &amqp10.MessageProperties{To: &address}
		target = ""
		detail = detail + " by to"
	}
	s, err := d.session(user).NewSender(d.ctx, target, options)
	d.note("attach sender", detail, verdict(err))
	if err == nil {
		d.note("max-message-size", "", s.MaxMessageSize())
		d.note("transfer", detail, d.send(s, m))
	}
}

func (d *dialogue) attachReceiver(user, address string) {
	options := &amqp10.ReceiverOptions{
		Credit:                    -1,
		RequestedSenderSettleMode: oneOf(d, amqp10.SenderSettleModeUnsettled, amqp10.SenderSettleModeSettled).Ptr(),
		SourceDurability:          oneOf(d, amqp10.DurabilityNone, amqp10.DurabilityConfiguration),
		SourceExpiryPolicy:        oneOf(d, amqp10.ExpiryPolicySessionEnd, amqp10.ExpiryPolicyLinkDetach),
		SourceCapabilities:        oneOf(d, nil, []string{"unknown"}),
		MaxMessageSize:            oneOf[uint64](d, 0, 1<<20),
		TargetAddress:             oneOf(d, "", "target"),
		Properties:                oneOf(d, nil, map[string]any{"unknown": "x"}, map[string]any{"rabbitmq:priority": int32(3)}),
	}
	r, err := d.session(user).NewReceiver(d.ctx, address, options)
	d.note("attach receiver", fmt.Sprint(user, " ", address, " ", options.Properties), verdict(err))
	if err == nil {
		d.note("source address", "", r.Address())
		d.note("detach", "", verdict(r.Close(d.ctx)))
	}
}

// priorities checks that the receiver with the higher priority gets every message.
func (d *dialogue) priorities(owner *client) {
	q, s := owner.queue("priorities", nil), d.session("guest")
	attach := func(priority int32) *amqp10.Receiver {
		r, err := s.NewReceiver(d.ctx, queueAddress(q), &amqp10.ReceiverOptions{
			Credit:     10,
			Properties: map[string]any{"rabbitmq:priority": priority},
		})
		d.must(err)
		return r
	}
	high, sender := attach(5), d.sender(s, queueAddress(q))
	for i := range 5 {
		d.send(sender, amqp10.NewMessage(fmt.Append(nil, "m", i)))
		m, err := high.Receive(d.ctx, nil)
		d.must(err)
		// the first delivery proves that the receiver's credit has arrived
		d.note("rabbitmq:priority", "", string(m.GetData()))
		if i == 0 {
			attach(1)
		}
	}
}

// annotationOptions lack the types that RabbitMQ 4.2.5 crashes on or garbles, such as double and
// UUID.
var annotationOptions = []option{
	{"x-opt-a", list{"text", int32(1), int64(2), true, []string{"a", "b"}, list{"a", int32(1)}, map[string]any{"k": "v"}}},
	{"x-opt-b", list{"text", []string{"c"}, list{"c"}}},
}

// playOutcomes settles one message with random outcomes until it is accepted or dead.
func playOutcomes(d *dialogue) {
	owner, kind := d.client("guest"), oneOf(d, "classic", "quorum", "quorum")
	dead := owner.queue("dead", nil)
	q := owner.queue("q", amqp.Table{"x-queue-type": kind, "x-dead-letter-exchange": "", "x-dead-letter-routing-key": dead})
	s := d.session("guest")
	d.note("transfer", kind,
		d.send(d.sender(s, queueAddress(q)), &amqp10.Message{Header: &amqp10.MessageHeader{Durable: true, Priority: 4}, Value: "m"}))
	for r := d.receiver(s, q); ; {
		m := d.receive(r)
		d.redelivery("delivery", kind, m)
		outcome := oneOf(d, "accepted", "rejected", "released", "modified", "modified", "modified")
		options := &amqp10.ModifyMessageOptions{
			DeliveryFailed:    d.chance(50),
			UndeliverableHere: d.chance(25),
			Annotations:       amqp10.Annotations{},
		}
		for key, value := range d.some(2, annotationOptions) {
			options.Annotations[key] = value
		}
		detail := ""
		switch outcome {
		case "accepted":
			d.must(r.AcceptMessage(d.ctx, m))
			return
		case "rejected":
			d.must(r.RejectMessage(d.ctx, m, nil))
		case "released":
			d.must(r.ReleaseMessage(d.ctx, m))
		default:
			d.must(r.ModifyMessage(d.ctx, m, options))
			detail = fmt.Sprintf("failed=%v undeliverable=%v %v", options.DeliveryFailed, options.UndeliverableHere, options.Annotations)
		}
		d.note(outcome, detail, "sent")
		if outcome == "rejected" || (outcome == "modified" && options.UndeliverableHere) {
			d.redelivery("dead letter", kind, d.receive(d.receiver(s, dead)))
			return
		}
	}
}

// redelivery records the fields of a message that describe its earlier deliveries.
func (d *dialogue) redelivery(what, kind string, m *amqp10.Message) {
	d.note(what+" first-acquirer", kind, m.Header.FirstAcquirer)
	d.note(what+" delivery-count", kind, m.Header.DeliveryCount)
	for _, key := range []string{"x-opt-a", "x-opt-b", "x-first-death-reason", "x-last-death-queue", "x-routing-key"} {
		d.note(what+" annotation", kind+" "+key, typed(m.Annotations[key]))
	}
}
