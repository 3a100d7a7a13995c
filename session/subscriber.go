package session

import (
	"cmp"
	"math"
	"strings"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/internal/topic"
	"github.com/understudy-mq/understudy/session/auth"
)

// willBytesMax limits the stored size of a will, which every replica keeps in memory.
const willBytesMax = 256 << 10

// Subscriber requests a subscriber session (entry.SubscriberPrefix) for Attach.ClientID.
type Subscriber struct {
	Expiry uint32 // seconds; Options.ExpiryMax does not apply
	Clean  bool   // discard an existing session

	Will       *message.Record // may be nil
	WillDelay  uint32          // seconds
	WillRetain bool
}

// subscriberCommand completes the command that attaches a subscriber session. It checks the will
// first, so that a refused client takes no session over.
func (b *Broker) subscriberCommand(a Attach, s *Session, cmd entry.Attach) (entry.Attach, error) {
	if s.access != nil {
		s.access.SetClientID(a.ClientID)
	}
	if will := a.Subscriber.Will; will != nil {
		if err := checkLength("the will", message.RecordBytes(will), willBytesMax); err != nil {
			return cmd, err
		}
		if err := s.CheckPublish(will); err != nil {
			return cmd, err
		}
		s.will = &forwarding{exchange: string(will.Exchange), key: string(wholeKey(will))}
		s.willBytes = uint32(message.RecordBytes(will))
	}
	s.grant = Grant{Named: true, Expiry: a.Subscriber.Expiry}
	cmd.Key = entry.SubscriberPrefix + a.ClientID
	cmd.Expiry = a.Subscriber.Expiry
	cmd.KeepOnClose = true
	cmd.SessionsMax = b.sessionsMax.Load()
	if a.Subscriber.Clean {
		cmd.Expect = entry.ExpectNew
	}
	return cmd, nil
}

// OpenSubscriber encodes the first command of a subscriber session. x is its Attach.Subscriber.
func (s *Session) OpenSubscriber(x *Subscriber) {
	cmd := &entry.SubscriberOpen{WillDelay: x.WillDelay, WillRetain: x.WillRetain}
	if x.Will != nil {
		cmd.Will = append(message.AppendRecord(nil, x.Will), x.Will.Body...)
		if s.trace != nil {
			cmd.WillTrace = s.trace(s.vhost, s.home.Group, x.Will)
		}
	}
	s.Do(cmd)
}

// denial reports a refusal for lack of permission and returns it, or returns nil if text is empty.
// If an authentication service has failed to decide, the code is core.CodeConnectionForced.
func (s *Session) denial(text string) *Error {
	if text == "" {
		return nil
	}
	s.reportDenial(text)
	if s.access.Remote().RecentFailure() != nil {
		return &Error{Code: core.CodeConnectionForced, Text: text}
	}
	return &Error{Code: core.CodeAccessRefused, Text: text}
}

// CheckPublish returns the error with which a publish would be refused, or nil.
func (s *Session) CheckPublish(rec *message.Record) *Error {
	if !deliverable(rec) {
		return ValidateMessage(rec)
	}
	if key := wholeKey(rec); len(key) > len(rec.RoutingKey) {
		whole := *rec
		whole.RoutingKey = key
		if err := s.denial(s.Forbids(&whole)); err != nil {
			return err
		}
	}
	return s.denial(s.Forbids(rec))
}

// wholeKey returns the key by which an MQTT message is routed. The record of a long topic has only a
// shortened one.
func wholeKey(rec *message.Record) []byte {
	if len(rec.RoutingKey) < topic.KeyBytesMax {
		return rec.RoutingKey
	}
	return topic.AppendKey(nil, core.TopicOf(rec))
}

// PublishTopic is Publish for a subscriber session. It completes x, whose Ref needs only the channel.
func (s *Session) PublishTopic(x *entry.Publish, rec *message.Record) {
	if x.Channel != entry.ChannelBestEffort {
		s.promises.made = true
	}
	if s.allows(x.Channel, rec) {
		x.Ref = s.ref(x.Channel)
		s.publish(x, rec)
	}
}

// CheckSubscription returns the error with which a subscription would be refused, or nil. The rules
// are those for declaring, binding and consuming its queue. It also sets or clears
// entry.OptionNarrow.
func (s *Session) CheckSubscription(x *entry.Subscription) *Error {
	if err := s.validate(&entry.Subscribe{Subscription: *x}); err != nil || s.access == nil {
		return err
	}
	if err := s.denial(s.authorizeSubscription(x, nil)); err != nil {
		return err
	}
	return s.narrow(x)
}

// CheckResume is CheckSubscription for a subscription whose queue and binding exist, and so needs only
// the permission to read its exchange and topic filter. CheckConsumer checks its queue.
func (s *Session) CheckResume(x *entry.Subscription) *Error {
	if s.access == nil {
		return nil
	}
	if err := s.denial(s.authorizeSource(x.Exchange, x.Key)); err != nil {
		return err
	}
	return s.narrow(x)
}

// narrow sets entry.OptionNarrow unless the user may read the keys of all topics that the
// subscription's filter matches. A '+' can match a level of several words, which the '*' in the
// permitted key does not.
func (s *Session) narrow(x *entry.Subscription) *Error {
	switch refusal := mayReadWidely(s.access, x.Exchange, topic.FilterOf(x.Name)); {
	case refusal == "":
		x.Options &^= entry.OptionNarrow
	case s.access.Remote().RecentFailure() != nil:
		return s.denial(refusal)
	default:
		x.Options |= entry.OptionNarrow
	}
	return nil
}

// mayReadWidely returns why a filter's '+' must not match levels of several words, or "".
func mayReadWidely(a *auth.Access, exchange, filter string) string {
	if !strings.Contains(filter, "+") {
		return ""
	}
	return a.MayTopic(auth.Read, exchange, topic.Filter{Text: filter}.WideKey())
}

// CheckConsumer returns an error if the user may not consume from a queue.
func (s *Session) CheckConsumer(queue string) *Error {
	if s.access == nil {
		return nil
	}
	return s.denial(s.access.May(auth.Read, auth.Queue, queue))
}

func bindingOf(x *entry.Subscription) *entry.Binding {
	return &entry.Binding{Source: x.Exchange, Destination: x.Queue, Key: x.Key}
}

func checkSubscribe(x *entry.Subscribe) *Error {
	x.Exchange, x.Queue = CleanName(x.Exchange), CleanName(x.Queue)
	return cmp.Or(checkQueue(&entry.QueueDeclare{Name: x.Queue, Arguments: x.Arguments}),
		checkLength("the subscription's key", len(x.Key), math.MaxUint16),
		checkLength("the subscription's name", len(x.Name), math.MaxUint16))
}

func (s *Session) authorizeSubscription(x *entry.Subscription, arguments []byte) string {
	if text := s.authorizeDeclare(auth.Queue, x.Queue, false, arguments, argumentDeadExchange, argumentDeadKey); text != "" {
		return text
	}
	if text := s.authorizeBinding(auth.Queue, bindingOf(x)); text != "" {
		return text
	}
	return s.access.May(auth.Read, auth.Queue, x.Queue)
}

// StopReading stops checking the permission for a shared subscription that has ended.
func (s *Session) StopReading(x *entry.Subscription) {
	s.consumers.remove(x.DeliveryChannel(), x.Queue)
}

// Accept settles the deliveries first to last, which the client will not acknowledge. It may run
// concurrently with the command methods. If it fails, the session has ended (Endpoint.Closed).
func (s *Session) Accept(channel uint16, first, last uint64) {
	_ = s.submitRelaxed(entry.AppendSettle(nil, &entry.Settle{Ref: s.ref(channel), First: first, Last: last}), 1, false)
}

// ReportSent submits a report of the connection's deliveries, also after a takeover. It is safe from
// any goroutine. If it fails, the next connection takes all deliveries for repeats.
func (s *Session) ReportSent(x *entry.SubscriberSent) {
	x.Ref = s.ref(entry.ChannelReliable)
	submit := s.group.submitter.SubmitLater
	if s.takenOver.Load() { // only a takeover waits for the report
		submit = s.group.submitter.Submit
	}
	_ = submit(entry.Append(nil, x), 1)
}

// revokedWill returns why the user may no longer publish the session's will, or "". The end of a
// credential revokes no will, because it ends the connection like a network failure. It is safe
// from any goroutine.
func (s *Session) revokedWill() string {
	if s.will == nil || (s.external != nil && s.external.lease.Check() != nil) {
		return ""
	}
	return s.access.StillPermits(auth.Write, s.will.exchange, s.will.key)
}
