package management

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"time"
	"unicode/utf8"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/fragments"
	"github.com/understudy-mq/understudy/cmd/internal/text/jsontable"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/session"
)

const (
	getBytesMax = 32 << 20        // a request gets no further messages after this many bytes
	getTime     = 5 * time.Second // a request gets no further messages after this time
)

// settlements maps the ackmode of a get request to the outcome of its messages.
var settlements = map[string]entry.Outcome{
	api.AckRequeue:    entry.Released | entry.ByBroker,
	api.AckRemove:     entry.Accepted,
	api.RejectRequeue: entry.Modified,
	api.RejectRemove:  entry.Rejected,
}

// GetMessages gets messages from the head of a queue, like basic.get. It first takes the requested
// messages, and then settles them together.
func (c *Cluster) GetMessages(ctx context.Context, user, vhost, queue string, q api.GetMessages) ([]api.Message, error) {
	outcome, known := settlements[q.AckMode]
	switch {
	case q.Count < 0:
		return nil, errors.New("count is negative")
	case !known:
		return nil, fmt.Errorf("unknown ackmode '%s'", q.AckMode)
	case q.Encoding != api.EncodingAuto && q.Encoding != api.EncodingBase64:
		return nil, fmt.Errorf("unknown encoding '%s': use auto or base64", q.Encoding)
	}
	all := c.fragments(vhost)
	if len(all) == 1 {
		return c.getMessages(ctx, user, vhost, queue, q, outcome)
	}
	home, _ := c.accounts.Vhost(vhost)
	before, _ := c.o.Fragments.Queue(ctx, fragments.Of(home), queue)
	rows := []api.Message{}
	bytes := uint64(0)
	until := time.Now().Add(getTime)
	for _, f := range all {
		part, err := f.getMessages(ctx, user, vhost, queue, q, outcome)
		if err != nil && len(rows) == 0 {
			return nil, err
		}
		for _, row := range part {
			row.MessageCount = max(uint32(max(before.Ready-len(rows)-1, 0)), row.MessageCount)
			rows = append(rows, row)
			bytes += row.PayloadBytes
			q.Count--
		}
		if err != nil || q.Count == 0 || bytes >= getBytesMax || (len(rows) > 0 && time.Now().After(until)) {
			break // an error would hide the messages that were removed
		}
	}
	return rows, nil
}

// getMessages gets and settles messages of a queue in one Raft group: that of an ordinary vhost, or
// of one fragment.
func (c *Cluster) getMessages(
	ctx context.Context, user, vhost, queue string, q api.GetMessages, outcome entry.Outcome,
) ([]api.Message, error) {
	ctx, cancel := context.WithTimeout(ctx, controlTimeout)
	defer cancel()
	t, err := c.adminSession(ctx, user, vhost)
	if err != nil {
		return nil, err
	}
	defer t.End()
	rows, last, err := t.getSome(ctx, queue, q)
	if err != nil {
		return nil, err
	}
	if last > 0 {
		t.Settle(adminChannel, outcome, true, 0, last)
	}
	_, err = t.do(ctx, &entry.ChannelClose{Ref: adminRef(), Reply: true}) // the reply follows the settlement
	return rows, err
}

// getSome gets messages one at a time. last is the delivery tag of the last one.
func (t *adminSession) getSome(ctx context.Context, queue string, q api.GetMessages) (rows []api.Message, last uint64, err error) {
	rows = []api.Message{}
	until := time.Now().Add(getTime)
	for bytes := uint64(0); len(rows) < int(q.Count) && bytes < getBytesMax && time.Now().Before(until); {
		e, err := t.do(ctx, &entry.Get{Ref: adminRef(), Queue: queue})
		if err != nil {
			return nil, 0, err
		}
		if e.Kind != core.EffectGot {
			break
		}
		last = e.Tag
		row, err := t.render(&e, q)
		if err != nil {
			return nil, 0, err
		}
		rows = append(rows, row)
		bytes += row.PayloadBytes
	}
	return rows, last, nil
}

// render reads the message of a get reply, and converts it for the API.
func (t *adminSession) render(e *session.Event, q api.GetMessages) (api.Message, error) {
	record, parts, err := t.Content(e)
	if err != nil {
		t.ReadFailed(err)
		return api.Message{}, api.Unavailable{Err: err}
	}
	row, err := messageRow(record, parts, e.Extra, q.Encoding, (*int)(q.Truncate))
	row.Redelivered = e.Redelivered
	row.MessageCount = e.Messages
	return row, err
}

// messageRow converts a stored message for the API. The body is parts followed by the record's own
// body. If truncate is not nil, the body is truncated to that many bytes.
func messageRow(record []byte, parts [][]byte, extra *core.Extra, encoding string, truncate *int) (api.Message, error) {
	var r message.Record
	if err := message.ParseRecord(record, &r); err != nil {
		return api.Message{}, err
	}
	core.Render(&r, extra)
	body := slices.Concat(append(parts, r.Body)...)
	row := api.Message{
		PayloadBytes: r.BodySize, Exchange: string(r.Exchange), RoutingKey: string(r.RoutingKey), Properties: propertiesOf(r.Properties),
		PayloadEncoding: api.EncodingString,
	}
	if truncate != nil {
		body = body[:min(len(body), max(*truncate, 0))]
	}
	if encoding == api.EncodingBase64 || !utf8.Valid(body) {
		row.Payload = base64.StdEncoding.EncodeToString(body)
		row.PayloadEncoding = api.EncodingBase64
	} else {
		row.Payload = string(body)
	}
	return row, nil
}

// propertiesOf renders a property list for JSON.
func propertiesOf(b []byte) map[string]any {
	out := map[string]any{}
	p, err := message.ParseProperties(b)
	if err != nil {
		return out
	}
	for _, x := range []struct {
		property message.Property
		name     string
		value    any
	}{
		{message.PropContentType, "content_type", p.ContentType}, {message.PropContentEncoding, "content_encoding", p.ContentEncoding},
		{message.PropHeaders, "headers", jsontable.Decode(p.Headers)}, {message.PropDeliveryMode, "delivery_mode", p.DeliveryMode},
		{message.PropPriority, "priority", p.Priority}, {message.PropCorrelationID, "correlation_id", p.CorrelationID},
		{message.PropReplyTo, "reply_to", p.ReplyTo}, {message.PropExpiration, "expiration", p.Expiration},
		{message.PropMessageID, "message_id", p.MessageID}, {message.PropTimestamp, "timestamp", int64(p.Timestamp)},
		{message.PropType, "type", p.Type}, {message.PropUserID, "user_id", p.UserID}, {message.PropAppID, "app_id", p.AppID},
		{message.PropClusterID, "cluster_id", p.ClusterID},
	} {
		if p.Has(x.property) {
			out[x.name] = x.value
		}
	}
	return out
}

// PublishMessage publishes a message, waits for its confirm, and reports whether it was routed to a
// queue.
func (c *Cluster) PublishMessage(ctx context.Context, user, vhost, exchange string, p api.PublishMessage) (routed bool, err error) {
	intake := c.intake(ctx, user, vhost)
	rec, err := recordOf(intake, exchange, p)
	if err != nil {
		return false, err
	}
	if err := errorIfBlocked(intake.Blocked()); err != nil {
		return false, err
	}
	ctx, cancel := context.WithTimeout(ctx, controlTimeout)
	defer cancel()
	t, err := c.begin(ctx, attachOf(ctx, user, vhost, adminSessionName))
	if err != nil {
		return false, err
	}
	defer t.EndLater()
	t.Do(&entry.ConfirmSelect{Ref: adminRef(), NoWait: true})
	return t.publish(ctx, rec)
}

// publish sends a mandatory message on a channel in confirm mode, and waits for the confirm.
func (t *adminSession) publish(ctx context.Context, rec message.Record) (routed bool, err error) {
	inPieces := session.SplitBody(t, adminChannel, &rec)
	t.Publish(adminChannel, true, inPieces, &rec)
	return t.awaitConfirm(ctx)
}

// awaitConfirm waits for the outcome of a mandatory publish.
func (t *adminSession) awaitConfirm(ctx context.Context) (routed bool, err error) {
	for routed = true; ; {
		e, err := t.answer(ctx)
		switch {
		case err != nil:
			return false, err
		case e.Kind == core.EffectReturned:
			routed = false
		case e.Kind == core.EffectNacked:
			return false, errors.New("a destination queue is full and rejected the message")
		case e.Kind == core.EffectConfirmed:
			return routed, nil
		}
	}
}

// intake returns the checks of a user's publishes to a vhost, under the present settings.
func (c *Cluster) intake(ctx context.Context, user, vhost string) *session.Intake {
	intake := session.NewIntake(c.broker.Flow(), uint64(c.o.Settings.Now().MaxMessageBytes))
	intake.Open(vhost, user, func() bool { return c.accounts.Tagged(ctx, user, "impersonator") })
	return &intake
}

// publishersBlocked returns an error while an alarm blocks the vhost's publishers. It is for moves
// and restores, which publish no message and so have no Intake.
func (c *Cluster) publishersBlocked(vhost string) error {
	return errorIfBlocked(c.broker.Flow().Blocked(vhost))
}

// errorIfBlocked refuses a request while publishers are blocked, because a request cannot wait.
func errorIfBlocked(reason string, blocked bool) error {
	if blocked {
		return api.Unavailable{Err: fmt.Errorf("publishers are blocked: %s", reason)}
	}
	return nil
}

// RouteMessage returns the route that a message would take, without publishing it. The user needs
// permission to publish it.
func (c *Cluster) RouteMessage(ctx context.Context, user, vhost, exchange string, p api.PublishMessage) (api.Route, error) {
	rec, err := recordOf(c.intake(ctx, user, vhost), exchange, p)
	if err != nil {
		return api.Route{}, err
	}
	access, err := c.enter(ctx, user, vhost)
	if err != nil {
		return api.Route{}, err
	}
	if text := session.MayPublish(access, &rec); text != "" {
		return api.Route{}, api.Forbidden{Err: errors.New(text)}
	}
	if !c.hasExchange(vhost, exchange) {
		return api.Route{}, api.NotFound{Err: fmt.Errorf("no exchange '%s' in vhost '%s'", exchange, vhost)}
	}
	rec.BodySize = 0
	found := ask(c, vhost, routeOf, unrouted{vhost, message.AppendRecord(nil, &rec)})
	if found.Error != "" {
		return api.Route{}, errors.New(found.Error)
	}
	way := found.Way
	out := api.Route{
		Queues:     orEmpty(way.Queues),
		Exchanges:  orEmpty(way.Exchanges),
		Bindings:   []api.Binding{},
		Alternates: map[string]string{},
		Delayed:    orEmpty(way.Delayed),
		ByChance:   way.ByChance,
	}
	maps.Copy(out.Alternates, way.Alternates)
	for _, b := range way.Bindings {
		out.Bindings = append(out.Bindings, bindingRow(b))
	}
	return out, nil
}

// recordOf validates a publish request, and returns its message.
func recordOf(intake *session.Intake, exchange string, p api.PublishMessage) (rec message.Record, err error) {
	body := []byte(p.Payload)
	switch p.PayloadEncoding {
	case "", api.EncodingString:
	case api.EncodingBase64:
		if body, err = base64.StdEncoding.DecodeString(p.Payload); err != nil {
			return rec, fmt.Errorf("the payload is not valid base64: %w", err)
		}
	default:
		return rec, fmt.Errorf("unknown payload_encoding '%s': use string or base64", p.PayloadEncoding)
	}
	if err := intake.CheckSize(uint64(len(body))); err != nil {
		return rec, err
	}
	properties, err := encodeProperties(p.Properties)
	if err != nil {
		return rec, err
	}
	rec = message.Record{
		Form:       message.FormAMQP091,
		Exchange:   []byte(exchange),
		RoutingKey: []byte(p.RoutingKey),
		Properties: properties,
		BodySize:   uint64(len(body)),
		Body:       body,
	}
	if err := intake.CheckRecord(&rec); err != nil {
		return rec, err
	}
	return rec, nil
}

// encodeProperties encodes message properties as an AMQP 0-9-1 property list.
func encodeProperties(p api.MessageProperties) ([]byte, error) {
	var x message.Properties
	if err := errors.Join(setTexts(&x, p), setOctet(&x, "delivery_mode", message.PropDeliveryMode, p.DeliveryMode, &x.DeliveryMode),
		setOctet(&x, "priority", message.PropPriority, p.Priority, &x.Priority)); err != nil {
		return nil, err
	}
	if p.Timestamp != nil {
		x.Timestamp = message.Timestamp(*p.Timestamp)
		x.Set |= message.PropTimestamp
	}
	if p.Headers != nil {
		var err error
		if x.Headers, err = jsontable.Encode(p.Headers); err != nil {
			return nil, fmt.Errorf("headers: %w", err)
		}
		x.Set |= message.PropHeaders
	}
	return message.AppendProperties(nil, &x), nil
}

func setTexts(x *message.Properties, p api.MessageProperties) error {
	for _, text := range []struct {
		property message.Property
		from     *string
		to       *string
	}{
		{message.PropContentType, p.ContentType, &x.ContentType}, {message.PropContentEncoding, p.ContentEncoding, &x.ContentEncoding},
		{message.PropCorrelationID, p.CorrelationID, &x.CorrelationID}, {message.PropReplyTo, p.ReplyTo, &x.ReplyTo},
		{message.PropExpiration, p.Expiration, &x.Expiration}, {message.PropMessageID, p.MessageID, &x.MessageID},
		{message.PropType, p.Type, &x.Type}, {message.PropUserID, p.UserID, &x.UserID}, {message.PropAppID, p.AppID, &x.AppID},
		{message.PropClusterID, p.ClusterID, &x.ClusterID},
	} {
		if text.from == nil {
			continue
		}
		if len(*text.from) > math.MaxUint8 {
			return fmt.Errorf("the property %.20q… has %d bytes, at most %d are allowed", *text.from, len(*text.from), math.MaxUint8)
		}
		*text.to = *text.from
		x.Set |= text.property
	}
	return nil
}

func setOctet(x *message.Properties, name string, property message.Property, from *api.Int, to *uint8) error {
	if from == nil {
		return nil
	}
	if *from < 0 || *from > math.MaxUint8 {
		return fmt.Errorf("%s is %d, and must be from 0 to %d", name, *from, math.MaxUint8)
	}
	*to = uint8(*from)
	x.Set |= property
	return nil
}
