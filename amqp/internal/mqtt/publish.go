package mqtt

import (
	"bytes"
	"cmp"
	"hash/crc32"

	"github.com/understudy-mq/understudy/amqp/internal/mqtt/wire"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/session"
)

// unreleasedMax is the broker's Receive Maximum. It is enforced only for QoS 2 in MQTT 5.0.
const unreleasedMax = 1024

// publishAck is the acknowledgement that a publish will get.
type publishAck struct {
	id      uint16
	qos     byte
	refusal *wire.Error // set if the publish was not submitted
}

func (r *receiver) publish(first byte, in *wire.Reader) *wire.Error {
	var m wire.Message
	in.Publish(first, &m)
	if in.Err != nil {
		return in.Err
	}
	if err := r.resolveAlias(&m); err != nil {
		return err
	}
	if err := r.checkMessage(&m); err != nil {
		return err
	}
	rec := r.encoder.record(r.opts.MQTT.Exchange, &m, false)
	defer r.encoder.release()
	ack := publishAck{id: m.ID, qos: m.QoS}
	if err := r.session.CheckPublish(rec); err != nil {
		ack.refusal = errorOf(err)
		r.wakes = true
	}
	if r.closes(ack.refusal) {
		r.Status().Closing.Store(true) // the sender closes after the earlier publishes' acknowledgements
	}
	if m.QoS > 0 || r.closes(ack.refusal) {
		if err := r.expect(ack); err != nil {
			return err
		}
	}
	if ack.refusal == nil {
		r.submit(&m, rec)
	}
	return nil
}

// resolveAlias stores a message's topic under its alias, or sets the topic from the alias.
func (r *receiver) resolveAlias(m *wire.Message) *wire.Error {
	p, ok := m.Properties.Get(wire.Alias)
	switch alias := uint16(p.Number); {
	case !ok:
	case alias == 0 || alias > r.opts.MQTT.TopicAliasMax:
		return wire.Errorf(wire.InvalidAlias, "topic alias %d is not between 1 and %d", alias, r.opts.MQTT.TopicAliasMax)
	case len(m.Topic) > 0:
		if r.topics == nil {
			r.topics = map[uint16][]byte{}
		}
		r.topics[alias] = bytes.Clone(m.Topic)
	case r.topics[alias] == nil:
		return wire.Errorf(wire.ProtocolError, "topic alias %d was not set on this connection", alias)
	default:
		m.Topic = r.topics[alias]
	}
	return nil
}

func (r *receiver) checkMessage(m *wire.Message) *wire.Error {
	if !wire.IsTopic(m.Topic) {
		return wire.Errorf(wire.InvalidTopic, "invalid topic %.100q: it must not be empty, or contain + or #", string(m.Topic))
	}
	if !r.intake.Fits(uint64(len(m.Payload))) {
		return wire.Errorf(wire.TooLarge, "the payload has %d bytes, at most %d are allowed", len(m.Payload), r.opts.MaxMessageBytes)
	}
	return nil
}

// expect queues the acknowledgement of a publish.
func (r *receiver) expect(ack publishAck) *wire.Error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if ack.qos == 2 && r.version == wire.V5 {
		if r.unreleased == nil {
			r.unreleased = map[uint16]struct{}{}
		}
		r.unreleased[ack.id] = struct{}{}
	}
	if len(r.unreleased) > unreleasedMax || len(r.publishes) >= awaitedMax {
		return wire.Errorf(wire.ReceiveMaximumExceeded, "too many publishes are unfinished: keep at most %d in flight", unreleasedMax)
	}
	r.publishes = append(r.publishes, ack)
	return nil
}

// submit encodes the commands of a publish.
func (r *receiver) submit(m *wire.Message, rec *message.Record) {
	x := entry.Publish{Ref: entry.Ref{Channel: entry.ChannelReliable}, Retain: m.Retain && !r.opts.MQTT.IgnoreRetain}
	switch {
	case m.QoS == 0:
		x.Channel = entry.ChannelBestEffort
		r.Status().NoteUnconfirmed()
	case m.QoS == 2: // all or nothing, or the repeat of a refused message would reach the other queues twice
		x.Receipt = entry.NewReceipt(m.ID, uint16(crc32.Update(crc32.ChecksumIEEE(rec.RoutingKey), crc32.IEEETable, rec.Body)))
	case r.version < wire.V5:
		x.SetNackless()
	}
	x.Fragmented = session.SplitBody(r.commands, x.Channel, rec)
	r.commands.BeforePublish()
	r.session.PublishTopic(&x, rec)
}

// errPartial withholds an acknowledgement. Closing the connection would make the client repeat the message again and again, for
// the queues that have it.
var errPartial = wire.Errorf(wire.QuotaExceeded, "one of the queues for this topic is full")

// answerPublishes acknowledges the next n submitted publishes, and the refused ones around them.
// nack is their error, or nil.
func (s *sender) answerPublishes(n uint32, nack *wire.Error) {
	if err := s.appendAcks(n, nack); err != nil {
		s.close(err)
	}
}

// appendAcks does the work of answerPublishes. It stops at an error that ends the connection.
func (s *sender) appendAcks(n uint32, nack *wire.Error) *wire.Error {
	s.mu.Lock()
	defer s.mu.Unlock()
	for len(s.publishes) > 0 && (n > 0 || s.publishes[0].refusal != nil) {
		ack := shift(&s.publishes)
		err := cmp.Or(ack.refusal, nack)
		if err == errPartial { //nolint:errorlint // never wrapped
			n--
			continue
		}
		if s.closes(ack.refusal) || (ack.refusal == nil && nack != nil && s.version < wire.V5) {
			return err
		}
		if ack.refusal == nil {
			n--
		}
		t := wire.Puback
		if ack.qos == 2 {
			t = wire.Pubrec
		}
		if err != nil {
			delete(s.unreleased, ack.id)
		}
		s.appendAck(t, ack.id, err)
	}
	return nil
}

// nackError explains a core.EffectNacked. It does not name the queue, which has another client's
// id.
func nackError(e *session.Event) *wire.Error {
	const remedy = "delete some with 'understudy retained delete', or by publishing empty ones"
	switch e.Name {
	case core.NackPartial:
		return errPartial
	case core.NackRetained:
		return wire.Errorf(wire.QuotaExceeded, "the vhost has reached its limit of retained messages: %s", remedy)
	case core.NackUserRetained:
		return wire.Errorf(wire.QuotaExceeded,
			"the user has reached mqtt-retained-per-user-max or mqtt-retained-bytes-per-user-max: %s", remedy)
	}
	return wire.Errorf(wire.QuotaExceeded, "a queue for this topic is full and rejects messages: publish again later")
}
