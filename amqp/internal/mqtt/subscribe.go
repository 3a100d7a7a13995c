package mqtt

import (
	"bytes"
	"encoding/binary"

	"github.com/understudy-mq/understudy/amqp/internal/mqtt/wire"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/internal/topic"
	"github.com/understudy-mq/understudy/session"
)

// bestEffortLength is the x-max-length of a client's queue for QoS 0 subscriptions. As in RabbitMQ, that of a
// session that outlives its connection has no limit.
const bestEffortLength = 10_000

// entry.Subscription.Options has the options byte of a SUBSCRIBE, and the subscription identifier
// above it. The highest bit is entry.OptionNarrow.
const (
	optionQoS               = 3
	optionNoLocal           = 1 << 2
	optionRetainAsPublished = 1 << 3
	retainHandlingShift     = 4
	identifierShift         = 8
)

// request is one topic filter of a SUBSCRIBE or UNSUBSCRIBE.
type request struct {
	subscription entry.Subscription
	removes      bool
	id           uint16      // 0 if the broker itself makes the request
	last         bool        // the packet has no further filter
	refusal      *wire.Error // set if the request was not submitted
}

// checkFilters validates the rest of a SUBSCRIBE or UNSUBSCRIBE, so that a malformed packet has no
// effect.
func (r *receiver) checkFilters(in wire.Reader, withOptions bool) *wire.Error {
	r.mu.Lock()
	awaited := len(r.requests)
	r.mu.Unlock()
	for more := true; more; more = len(in.Rest) > 0 {
		filter := in.Text()
		awaited++
		if awaited > awaitedMax {
			in.Fail(wire.QuotaExceeded, "more than %d topic filters await their results: send fewer at a time", awaitedMax)
		}
		if r.version == wire.V311 { // the other versions only refuse the filter
			if rule := brokenRule(string(filter)); rule != "" {
				in.Fail(wire.ProtocolError, "%v", errFilter(string(filter), rule))
			}
		}
		if !withOptions {
			continue
		}
		switch options := in.Byte(); {
		case options&optionQoS > 2, options>>retainHandlingShift > 2, r.version < wire.V5 && options > optionQoS:
			in.Fail(wire.Malformed, "a subscription has the invalid options 0x%02x", options)
		case options&optionNoLocal != 0 && bytes.HasPrefix(filter, []byte(topic.SharePrefix)):
			in.Fail(wire.ProtocolError, "a shared subscription cannot have the option No Local")
		}
	}
	return in.Err
}

func (r *receiver) subscribe(in *wire.Reader) *wire.Error {
	id := in.ID()
	identifier := in.Properties(wire.OfSubscribe).Number(wire.SubscriptionID, 0)
	if err := r.checkFilters(*in, true); err != nil {
		return err
	}
	for len(in.Rest) > 0 {
		name := string(in.Text())
		options := in.Byte()
		x := request{id: id, last: len(in.Rest) == 0}
		if x.subscription, x.refusal = r.subscription(name, uint64(identifier)<<identifierShift|uint64(options)); x.refusal == nil {
			if err := r.session.CheckSubscription(&x.subscription); err != nil {
				x.refusal = errorOf(err)
			}
		}
		r.add(x, entry.SendRetained(options>>retainHandlingShift))
	}
	return nil
}

func (r *receiver) unsubscribe(in *wire.Reader) *wire.Error {
	id := in.ID()
	in.Properties(wire.OfUnsubscribe)
	if err := r.checkFilters(*in, false); err != nil {
		return err
	}
	for len(in.Rest) > 0 {
		name := string(in.Text())
		r.remove(request{id: id, last: len(in.Rest) == 0}, name)
	}
	return nil
}

// subscription maps a topic filter to its queue and binding.
func (r *receiver) subscription(name string, options uint64) (entry.Subscription, *wire.Error) {
	filter, shared, err := parseFilter(name)
	if err != nil {
		return entry.Subscription{}, err
	}
	if r.bridge && !shared {
		options |= optionNoLocal | optionRetainAsPublished
	}
	x := entry.Subscription{
		Name: name, Exchange: r.opts.MQTT.Exchange, Key: topic.Key(filter),
		Shared: shared, NoLocal: options&optionNoLocal != 0, Options: options,
	}
	switch {
	case shared:
		x.Queue = queueName(name, "")
		x.SetSizeLimit(uint64(r.packetBytes))
	case options&optionQoS == 0:
		x.Queue = queueName(r.clientID, "qos0")
		x.BestEffort = true
	default:
		x.Queue = queueName(r.clientID, "qos1")
	}
	return x, nil
}

// await queues a request for its result, and reports whether its command must be submitted.
func (r *receiver) await(x request) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.requests = append(r.requests, x)
	r.wakes = r.wakes || x.refusal != nil
	return x.refusal == nil
}

// add submits a request for a subscription.
func (r *receiver) add(x request, retained entry.SendRetained) {
	if !r.await(x) {
		return
	}
	r.noteNoLocal(&x.subscription)
	var arguments message.Table
	switch lasts := !x.subscription.Shared && r.session.Grant().Expiry > 0; {
	case x.subscription.BestEffort && !lasts:
		arguments = message.Table{{Key: "x-max-length", Value: int64(bestEffortLength)}}
	case lasts && !x.subscription.BestEffort && r.opts.MQTT.QueueType == "quorum":
		arguments = message.Table{{Key: "x-queue-type", Value: "quorum"}}
	}
	r.commands.Do(&entry.Subscribe{
		Ref: entry.Ref{Channel: x.subscription.DeliveryChannel()}, Subscription: x.subscription,
		Retained: retained, Prefetch: r.prefetch(&x.subscription), Arguments: message.AppendTable(nil, arguments),
	})
}

// remove submits a request to end the subscription with a name.
func (r *receiver) remove(x request, name string) {
	x.removes = true
	if x.subscription, x.refusal = r.subscription(name, 0); !r.await(x) {
		return
	}
	r.commands.Do(&entry.Unsubscribe{Ref: entry.Ref{Channel: entry.ChannelReliable}, Name: name})
	if x.subscription.Shared {
		r.session.StopReading(&x.subscription)
	}
}

// answerRequests processes the reply to the next submitted request, and the refused requests around
// it. reply may be nil.
func (s *sender) answerRequests(reply *session.Event) {
	for !s.closed {
		x, ok := s.nextRequest(reply != nil)
		if !ok {
			return
		}
		reason := wire.Success
		if x.refusal == nil {
			reason, x.refusal = s.applyReply(&x, reply)
			reply = nil
		}
		s.answerRequest(&x, reason)
	}
}

func (s *sender) nextRequest(answered bool) (request, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.requests) == 0 || (!answered && s.requests[0].refusal == nil) {
		return request{}, false
	}
	return shift(&s.requests), true
}

// applyReply updates the sender's subscriptions, and returns the request's result.
func (s *sender) applyReply(x *request, reply *session.Event) (wire.Reason, *wire.Error) {
	switch {
	case x.removes && reply.Code == core.CodeNotFound:
		return wire.NoSubscription, nil
	case reply.Code != core.CodeOK:
		return 0, errorOf(&session.Error{Code: reply.Code, Text: reply.Text})
	case x.removes:
		s.subscriptions.remove(&x.subscription)
		s.session.Unsubscribed(x.subscription.Name)
		return wire.Success, nil
	}
	s.subscriptions.put(x.subscription)
	s.session.Subscribed(&x.subscription)
	return wire.Reason(x.subscription.Options & optionQoS), nil
}

// answerRequest collects a request's reason code, and sends the SUBACK or UNSUBACK after the last
// one of its packet.
func (s *sender) answerRequest(x *request, reason wire.Reason) {
	if x.refusal != nil {
		if reason = x.refusal.Reason; s.version < wire.V5 || reason == wire.Unavailable {
			reason = wire.Unspecified
		}
		if !s.closes(s.refusal) {
			s.refusal = x.refusal
		}
	}
	t := wire.Suback
	if x.removes {
		t = wire.Unsuback
	}
	if !x.removes || s.version == wire.V5 {
		s.reasons = append(s.reasons, byte(reason))
	}
	if x.last {
		s.appendPacket(t, binary.BigEndian.AppendUint16(nil, x.id), s.explanation(s.refusal), s.reasons)
	} else if x.id != 0 {
		return
	}
	if s.closes(s.refusal) {
		s.close(s.refusal)
	}
	s.reasons = nil
	s.refusal = nil
}
