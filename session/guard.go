package session

import (
	"bytes"
	"fmt"
	"strings"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/session/auth"
)

// The guard is the only authorization layer: every command of every endpoint passes it on its way
// into the log. A denied command is replaced by an entry.Refuse, so the state machine closes the
// channel at that position and ignores the commands pipelined after it.

// replyTo is the name prefix of the exclusive queues that endpoints create for direct reply-to.
// They need no permission. A client cannot create one: declaring such a name only reports whether
// the queue exists.
const replyTo = "amq.rabbitmq.reply-to."

// channelOf returns the channel that a command is for.
func channelOf(cmd entry.Addressed) uint16 {
	if c, ok := cmd.(interface{ ChannelNumber() uint16 }); ok {
		return c.ChannelNumber()
	}
	return 0
}

// checkAccess returns why the user may not issue a command, or "" if the user may. Validate has
// normalised its names. Only the state machine knows which queues hold the broker's own reports,
// such as events, so checkAccess may first send it an entry.Bar with the reports that the user may
// not read.
func (s *Session) checkAccess(cmd entry.Addressed) string {
	s.barBefore(cmd)
	a := s.access
	switch x := cmd.(type) {
	case *entry.ExchangeDeclare:
		return s.authorizeDeclare(auth.Exchange, x.Name, x.Passive, x.Arguments, argumentAlternate, "")
	case *entry.QueueDeclare:
		if strings.HasPrefix(x.Name, replyTo) {
			return ""
		}
		return s.authorizeDeclare(auth.Queue, x.Name, x.Passive, x.Arguments, argumentDeadExchange, argumentDeadKey)
	case *entry.ExchangeDelete:
		return a.May(auth.Configure, auth.Exchange, x.Name)
	case *entry.QueueDelete:
		return a.May(auth.Configure, auth.Queue, x.Name)
	case *entry.QueuePurge:
		return a.May(auth.Read, auth.Queue, x.Name)
	case *entry.StreamTruncate: // like the stream's deletion, it takes the messages from all readers
		return a.May(auth.Configure, auth.Queue, x.Name)
	case *entry.PositionSet: // any reader can move a position too
		return a.May(auth.Read, auth.Queue, x.Stream)
	case *entry.QueuePause:
		return a.May(auth.Configure, auth.Queue, x.Name)
	case *entry.Move:
		if text := a.May(auth.Read, auth.Queue, x.Queue); text != "" {
			return text
		}
		return a.May(auth.Write, auth.Queue, x.To)
	case *entry.Remove:
		return a.May(auth.Read, auth.Queue, x.Queue)
	case *entry.DelayEnd:
		return MayEndDelay(a, x)
	case *entry.RetainedDelete:
		return MayDeleteRetained(a, x.Exchange, x.Topic)
	case *entry.Browse:
		return a.May(auth.Read, auth.Queue, x.Queue)
	case *entry.Reinstate:
		if x.Queue != "" { // a consumer was checked when it began
			return a.May(auth.Read, auth.Queue, x.Queue)
		}
	case *entry.Get:
		return a.May(auth.Read, auth.Queue, x.Queue)
	case *entry.ExchangeBind:
		return s.authorizeBinding(auth.Exchange, &x.Binding)
	case *entry.ExchangeUnbind:
		return s.authorizeBinding(auth.Exchange, &x.Binding)
	case *entry.QueueBind:
		return s.authorizeBinding(auth.Queue, &x.Binding)
	case *entry.QueueUnbind:
		return s.authorizeBinding(auth.Queue, &x.Binding)
	}
	return s.authorizeConsumer(cmd)
}

// MaySeeDelayed returns why a user may not see a delayed message, or "". The permissions are those for
// receiving the message: from its queue, or through a binding to its delayed exchange.
func MaySeeDelayed(a *auth.Access, queue, exchange, key string) string {
	if queue != "" {
		return a.May(auth.Read, auth.Queue, queue)
	}
	if refusal := a.May(auth.Read, auth.Exchange, exchange); refusal != "" {
		return refusal
	}
	return a.MayTopic(auth.Read, exchange, key)
}

// MayEndDelay returns why a user may not cancel or release a delayed message, or "". A delayed retry
// needs the permission of a purge. At an exchange, a release equals a publish without a delay, and only
// the exchange's deletion can keep a message from its queues.
func MayEndDelay(a *auth.Access, x *entry.DelayEnd) string {
	if text := MaySeeDelayed(a, x.Queue, x.Exchange, x.Key); text != "" || x.Queue != "" {
		return text
	}
	if x.Release {
		if refusal := a.May(auth.Write, auth.Exchange, x.Exchange); refusal != "" {
			return refusal
		}
		return a.MayTopic(auth.Write, x.Exchange, x.Key)
	}
	return a.May(auth.Configure, auth.Exchange, x.Exchange)
}

// authorizeConsumer checks the read permission of a new consumer, and keeps the session's list of
// consumers up to date. It returns the refusal, or "".
func (s *Session) authorizeConsumer(cmd entry.Addressed) string {
	switch x := cmd.(type) {
	case *entry.Consume:
		s.restrictMover(x)
		if strings.HasPrefix(x.Queue, replyTo) {
			return ""
		}
		return s.consumers.admit(x.Channel, x.Tag, x.Queue, func() string { return s.access.May(auth.Read, auth.Queue, x.Queue) })
	case *entry.Subscribe:
		return s.consumers.admit(x.DeliveryChannel(), x.Queue, x.Queue, func() string {
			return s.authorizeSubscription(&x.Subscription, x.Arguments)
		})
	case *entry.Cancel:
		s.consumers.remove(x.Channel, x.Tag)
	case *entry.ChannelClose:
		s.consumers.removeAll(x.Channel)
	}
	return ""
}

// authorizeDeclare checks the permissions for a declare. If its arguments set a dead-letter or
// alternate exchange, the user must also be allowed to read from the declared object and to publish
// to that exchange.
func (s *Session) authorizeDeclare(kind, name string, passive bool, arguments []byte, exchangeArgument, keyArgument string) string {
	if passive {
		return s.access.May(auth.Any, kind, name)
	}
	if text := s.access.May(auth.Configure, kind, name); text != "" || len(arguments) == 0 {
		return text
	}
	to, ok := forwardingOf(arguments, exchangeArgument, keyArgument)
	if !ok {
		return ""
	}
	if text := s.access.May(auth.Read, kind, name); text != "" {
		return text
	}
	if text := s.access.May(auth.Write, auth.Exchange, to.exchange); text != "" || !to.hasKey {
		return text
	}
	return s.access.MayTopic(auth.Write, to.exchange, to.key)
}

func (s *Session) authorizeBinding(to string, b *entry.Binding) string {
	if text := s.access.May(auth.Write, to, b.Destination); text != "" {
		return text
	}
	return s.authorizeSource(b.Source, b.Key)
}

// authorizeSource returns why the user may not read an exchange's messages with a binding key, or "".
func (s *Session) authorizeSource(exchange, key string) string {
	if text := s.access.May(auth.Read, auth.Exchange, exchange); text != "" {
		return text
	}
	return s.access.MayTopic(auth.Read, exchange, key)
}

// administers reports whether the user is an administrator, for whom some fields of a publish are reserved.
func (s *Session) administers() bool {
	return s.access == nil || s.access.Tagged("administrator")
}

// Impersonates reports whether the session may publish with another user's user-id. That needs RabbitMQ's
// impersonator tag, except in an administrator's bridge.
func (s *Session) Impersonates() bool {
	return (s.access != nil && s.access.Tagged("impersonator")) || (s.dedup != nil && s.dedup.bridge && s.administers())
}

// MaySee reports whether the user has any permission for a queue or an exchange, as a passive declare requires. kind is
// auth.Queue or auth.Exchange.
func (s *Session) MaySee(kind, name string) bool {
	if len(name) > nameBytesMax && !s.exists(object{kind, name}) { // such a name must not reach the patterns' cache
		return false
	}
	return s.access == nil || s.access.May(auth.Any, kind, name) == ""
}

// Forbids returns why the user may not publish a message, or "" if the user may. It is for
// endpoints that reject a single message without closing the channel.
func (s *Session) Forbids(rec *message.Record) string {
	if s.access == nil {
		return ""
	}
	text := MayPublish(s.access, rec)
	if text != "" {
		s.reportDenial(text)
	}
	return text
}

// Announces reports whether the broker uses an exchange to send clients the status of sessions and
// nodes. Only the broker may publish to such an exchange.
func Announces[T ~string | ~[]byte](exchange T) bool {
	return core.Builtin(exchange).Announces()
}

func ownExchange(name string) string {
	return fmt.Sprintf("exchange '%s' is reserved: only the broker publishes to it", name)
}

// MayPublish returns "", or why a user may not publish a message. Topic permissions apply to the
// keys in CC and BCC too.
func MayPublish(a *auth.Access, rec *message.Record) string {
	if Announces(rec.Exchange) {
		return ownExchange(string(rec.Exchange))
	}
	text, topics := a.MayPublish(rec.Exchange, rec.RoutingKey)
	if text != "" || !topics || !bytes.Contains(rec.Properties, []byte("CC")) {
		return text
	}
	headers, err := message.PropertiesHeaders(rec.Properties)
	if err != nil {
		return ""
	}
	for _, name := range []string{"CC", "BCC"} {
		value, _ := headers.Get(name)
		keys, _ := value.([]any)
		for _, key := range keys {
			k, ok := key.(string)
			if !ok {
				continue
			}
			if text := a.MayTopic(auth.Write, string(rec.Exchange), k); text != "" {
				return text
			}
		}
	}
	return ""
}
