package stomp

import (
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/session"
)

func (r *receiver) send(f *frame) *fault {
	d, err := r.destinationOf(f)
	if err != nil {
		return err
	}
	t, err := r.transactionOf(f)
	if err != nil {
		return err
	}
	channel := uint16(mainChannel)
	if t != nil {
		channel = t.channel
	}
	p := propertiesOf(f)
	if err := r.ensureQueue(f, d, channel); err != nil {
		return err
	}
	if prefixOf(p.ReplyTo) == toTemp {
		if p.ReplyTo, err = r.replyQueue(p.ReplyTo); err != nil {
			return err
		}
	}
	properties := message.AppendProperties(nil, &p)
	if why := r.intake.CheckProperties(properties); why != nil {
		return refusal(why.Code, "%s", why.Text)
	}
	done := receiptOf(f)
	if done == nil { // also in a transaction, whose COMMIT may have no receipt either
		r.conn.Status().NoteUnconfirmed()
	}
	switch {
	case t == nil:
		r.replies.expect(confirmed, done)
		if done == nil {
			r.session.Presettled()
		}
	case done != nil:
		if err := r.checkTransacted(); err != nil {
			return err
		}
		t.receipts = append(t.receipts, done)
	}
	r.publish(channel, d, properties, f.body)
	return nil
}

func (r *receiver) publish(channel uint16, d destination, properties, body []byte) {
	rec := &message.Record{
		Form:       message.FormAMQP091,
		Exchange:   []byte(d.exchange),
		RoutingKey: []byte(d.key),
		Properties: properties,
		BodySize:   uint64(len(body)),
		Body:       body,
	}
	inPieces := session.SplitBody(r.session, channel, rec)
	r.session.Publish(channel, d.prefix == toQueue, inPieces, rec) // mandatory, because the queue may have gone since its declare
}

// replyQueue returns the name of the queue for a /temp-queue destination. The first use declares it
// and subscribes to it.
func (r *receiver) replyQueue(destination string) (string, *fault) {
	tag := tagByID + destination
	if sub := r.subscription(tag); sub != nil {
		return sub.key, nil
	}
	sub := &subscription{tag: tag, mode: ackAuto, key: "amq.gen-" + r.sessionName(tag)}
	if err := r.checkSubscriptions(); err != nil {
		return "", err
	}
	x := &entry.QueueDeclare{Ref: onMain, Name: sub.key, Generated: true, Exclusive: true, AutoDelete: true, NoWait: true}
	if r.session.Grant().Named { // without a label, the state machine may substitute another of the session's queues
		x.Arguments = message.AppendTable(nil, message.Table{{Key: "x-session-name", Value: destination}})
	}
	r.session.Do(x)
	r.consume(sub, sub.key, nil, nil)
	return sub.key, nil
}
