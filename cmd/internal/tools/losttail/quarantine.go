package losttail

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/cmd/internal/bridge"
	"github.com/understudy-mq/understudy/cmd/internal/tools/amqpclient"
	"github.com/understudy-mq/understudy/core/message"
)

// quarantine is a connection to the vhost that receives the recovered messages. Its named session
// remembers the sequence numbers that earlier runs have published.
type quarantine struct {
	conn            *amqpclient.Connection
	ch              *amqp.Channel
	queues          map[string]bool   // the queues that this run has declared
	last            map[string]uint64 // by publisher name: the highest sequence number that earlier runs published
	unconfirmed     []sent
	fresh, repeated int
}

// sent is a message that is not confirmed yet.
type sent struct {
	*amqp.DeferredConfirmation
	entry, queue string
}

func openQuarantine(broker, source, vhost string) (*quarantine, error) {
	properties := amqp.NewConnectionProperties()
	properties["connection_name"] = "understudy standby lost-tail"
	properties["x-session-id"] = "lost-tail of " + source
	properties["x-session-expiry"] = quarantineKept
	properties["x-session-on-close"] = "keep"
	conn, err := amqpclient.Dial(broker, amqp.Config{Vhost: vhost, Properties: properties})
	if err != nil {
		return nil, fmt.Errorf("vhost %s: %w", vhost, err)
	}
	q := &quarantine{conn: conn, queues: map[string]bool{}, last: map[string]uint64{}}
	if err := q.open(); err != nil {
		return nil, fmt.Errorf("vhost %s: %w", vhost, conn.End(err))
	}
	return q, nil
}

// open opens a channel in confirm mode, and reads the last sequence numbers of earlier runs from
// the session.
func (q *quarantine) open() (err error) {
	if q.ch, err = q.conn.Channel(); err != nil {
		return err
	}
	if err := q.ch.Confirm(false); err != nil {
		return err
	}
	d, ok, err := q.ch.Get("amq.session", true)
	if err != nil || !ok {
		return fmt.Errorf("read the progress of earlier runs: %w", cmp.Or(err, errors.New("no response")))
	}
	var known struct {
		Publishers []struct {
			Name string `json:"name"`
			Last uint64 `json:"last_sequence"`
		} `json:"publishers"`
	}
	if err := json.Unmarshal(d.Body, &known); err != nil {
		return errors.New("read the progress of earlier runs: unexpected response; check that --amqp-url is the new primary")
	}
	for _, p := range known.Publishers {
		q.last[p.Name] = p.Last
	}
	return nil
}

// put publishes a message to a queue, declaring the queue if necessary. It skips a message that an
// earlier run has published.
func (q *quarantine) put(p *lostPublish, queue string) error {
	publisher := p.publisher
	sequence := p.index<<placesBits | uint64(p.place)
	if sequence <= q.last[publisher] {
		q.repeated++
		return nil
	}
	if !q.queues[queue] {
		// The broker answers a declare only after the earlier publishes, and a declare has no timeout.
		// Without this wait, the command would hang for as long as an alarm lasts.
		if err := q.settle(0); err != nil {
			return err
		}
		if _, err := q.ch.QueueDeclare(queue, true, false, false, false, nil); err != nil {
			return fmt.Errorf("queue %s: %w", queue, err)
		}
		q.queues[queue] = true
	}
	m, err := p.publishing()
	if err != nil {
		return fmt.Errorf("group %d entry %d: %w", p.group, p.index, err)
	}
	m.Headers["x-pub-name"] = publisher
	m.Headers["x-pub-seq"] = int64(sequence)
	confirm, err := q.ch.PublishWithDeferredConfirm("", queue, true, false, m)
	if err != nil {
		return err
	}
	q.fresh++
	q.unconfirmed = append(q.unconfirmed, sent{confirm, p.entry(), queue})
	return q.settle(unconfirmedMax)
}

// settle waits until no more than left messages are unconfirmed.
func (q *quarantine) settle(left int) error {
	ctx, cancel := context.WithTimeout(context.Background(), amqpclient.ConfirmTimeout)
	defer cancel()
	for len(q.unconfirmed) > left {
		next := q.unconfirmed[0]
		ok, err := next.WaitContext(ctx)
		switch {
		case err != nil:
			return fmt.Errorf("%w; run the command again to resume", amqpclient.ErrUnconfirmed)
		case !ok && q.conn.IsClosed():
			return errors.New("the connection was lost; run the command again to resume")
		case !ok:
			return fmt.Errorf("queue %s rejected entry %s, and may have accepted later ones: remove the policy that limits it, "+
				"delete the vhost and run the command again", next.queue, next.entry)
		}
		q.unconfirmed = slices.Delete(q.unconfirmed, 0, 1)
	}
	return nil
}

const lostPrefix = bridge.LostPrefix

// acting lists the headers that affect routing or deduplication on any exchange. Recovery renames
// them so that they have no effect.
var acting = map[string]bool{
	"CC": true, "BCC": true, "x-dedup-id": true, "x-opt-dedup-id": true, "x-pub-name": true, "x-pub-seq": true, "x-pub-queue": true,
}

// publishing returns the message to publish to the quarantine vhost: the original, with headers
// that describe its origin.
func (p *lostPublish) publishing() (amqp.Publishing, error) {
	props, err := message.ParseProperties(p.Properties)
	if err != nil {
		return amqp.Publishing{}, err
	}
	headers, err := message.ParseTable(props.Headers)
	if err != nil {
		return amqp.Publishing{}, err
	}
	m := amqp.Publishing{
		Headers: amqp.Table{}, ContentType: props.ContentType, ContentEncoding: props.ContentEncoding,
		DeliveryMode: props.DeliveryMode, Priority: props.Priority, CorrelationId: props.CorrelationID, ReplyTo: props.ReplyTo,
		MessageId: props.MessageID, Type: props.Type, AppId: props.AppID, Body: p.Body,
	}
	if props.Has(message.PropTimestamp) {
		m.Timestamp = time.Unix(int64(props.Timestamp), 0)
	}
	for _, h := range headers {
		key := h.Key
		if acting[key] || strings.HasPrefix(key, lostPrefix) { // a publisher must not choose x-lost-user-id
			key = lostPrefix + key
		}
		m.Headers[key] = bridge.ClientValue(h.Value)
	}
	for name, value := range map[string]string{"expiration": props.Expiration, "user-id": props.UserID, "cluster-id": props.ClusterID} {
		if value != "" {
			m.Headers[lostPrefix+name] = value
		}
	}
	if props.Has(message.PropPriority) && props.Priority == 0 { // the client library leaves out a priority of 0
		m.Headers[lostPrefix+"priority"] = int32(0)
	}
	m.Headers[lostPrefix+"vhost"] = p.vhost
	m.Headers[lostPrefix+"exchange"] = string(p.Exchange)
	m.Headers[lostPrefix+"routing-key"] = string(p.RoutingKey)
	m.Headers[lostPrefix+"consumed"] = p.consumed
	m.Headers[lostPrefix+"surviving"] = p.surviving
	m.Headers[lostPrefix+"entry"] = p.entry()
	return m, nil
}

// entry returns the message's position in the former primary's log, as GROUP/INDEX/NUMBER.
func (p *lostPublish) entry() string { return fmt.Sprintf("%d/%d/%d", p.group, p.index, p.place) }
