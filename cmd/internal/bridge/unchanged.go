package bridge

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/amqp/v091/wire"
	"github.com/understudy-mq/understudy/core/message"
)

// This file puts a message into one queue, and changes it as little as the broker allows (DESIGN.md).

// KeyUnchanged is the key of a shovel whose messages keep their exchange, routing key, user-id and lifetime.
const KeyUnchanged = "dest-unchanged"

const (
	movedPrefix = "understudy.moved."
	// headerUser has a user-id that the destination does not accept as a property. It never becomes the
	// property again, because any publisher can set it.
	headerUser = "x-original-user-id"
	// lifetimeMillis is the longest expiration that RabbitMQ accepts: ten years.
	lifetimeMillis = 315_360_000_000
	// namesRemembered bounds each map of the type learned.
	namesRemembered = 4096
	// absenceTrusted is how long a queue that was missing is taken to be missing.
	absenceTrusted = time.Minute
	replyToPrefix  = "amq.rabbitmq.reply-to"
)

// IsMovedExchange reports whether an exchange only serves to put moved messages into one queue of RabbitMQ.
func IsMovedExchange(name string) bool { return strings.HasPrefix(name, movedPrefix) }

// MovedExchange returns the name of the exchange that leads to a queue in place of a message's own. It ends
// with the name of that exchange, if there is room.
func MovedExchange(queue, exchange string) string {
	sum := sha256.Sum256([]byte(queue))
	name := fmt.Sprintf("%s%x", movedPrefix, sum[:10])
	if len(name)+1+len(exchange) > math.MaxUint8 {
		return name
	}
	return name + "." + exchange
}

// originalExchange reverses MovedExchange. It returns any other name as it is.
func originalExchange(name string) string {
	rest, moved := strings.CutPrefix(name, movedPrefix)
	if !moved {
		return name
	}
	_, original, _ := strings.Cut(rest, ".")
	return original
}

// learned holds a destination's answers, until its channel is opened again.
type learned struct {
	impersonates *bool
	bound        map[string]bool      // by MovedExchange; false if the queue cannot be bound
	absentUntil  map[string]time.Time // by the names of queues
}

func remember[V any](m *map[string]V, key string, value V) {
	if *m == nil || len(*m) >= namesRemembered {
		*m = map[string]V{}
	}
	(*m)[key] = value
}

// addressUnchanged prepares a message for its queue. An error concerns the destination, not the message.
func (d *destination091) addressUnchanged(m *parcel) error {
	queue := cmp.Or(m.queue, d.to.queue)
	m.exchange = originalExchange(m.exchange)
	d.carryLifetime(m)
	if err := d.carryUser(m); err != nil {
		return fmt.Errorf("cannot find out whether the user may keep a message's user_id: %w", err)
	}
	if d.ours {
		m.properties = message.AddHeader(m.properties, headerQueue, queue)
		return nil
	}
	if m.exchange == "" && m.key == queue && m.header("CC") == nil && m.header("BCC") == nil {
		return nil
	}
	m.exchange = MovedExchange(queue, m.exchange)
	bound, err := d.bindAlone(m.exchange, queue)
	if err != nil {
		return fmt.Errorf("cannot bind queue '%s' to the exchange '%s', which keeps its messages' routing keys: %w", queue, m.exchange, err)
	}
	if !bound {
		d.addressUnbound(m, queue)
	}
	return nil
}

// carryLifetime makes the message's remaining lifetime its expiration. An Understudy restores the property.
func (d *destination091) carryLifetime(m *parcel) {
	if m.expires.IsZero() || (m.restartsTTL && !d.ours && !message.HasAny(m.properties, message.PropExpiration)) {
		return
	}
	original := ""
	m.edit(func(p *message.Properties) {
		original = p.Expiration
		p.Set |= message.PropExpiration
		p.Expiration = strconv.FormatInt(max(time.Until(m.expires).Milliseconds(), 1), 10)
	})
	if d.ours {
		m.properties = message.AddHeader(m.properties, headerExpiration, original)
	}
}

// carryUser moves a user-id that the broker would refuse into a header.
func (d *destination091) carryUser(m *parcel) error {
	if !message.HasAny(m.properties, message.PropUserID) {
		return nil
	}
	user := string(message.Text(m.properties, message.PropUserID))
	if user == d.user {
		return nil
	}
	if d.learned.impersonates == nil {
		err := d.tryImpersonation()
		if err != nil && !refusedWith(err, amqp.PreconditionFailed) && !refusedWith(err, amqp.AccessRefused) {
			return err
		}
		d.learned.impersonates = new(err == nil)
	}
	if !*d.learned.impersonates {
		m.keepUser(d.user)
		m.setHeader(headerUser, user)
	}
	return nil
}

// tryImpersonation publishes with a foreign user-id in a transaction, and rolls that back.
func (d *destination091) tryImpersonation() error {
	ctx, cancel := context.WithTimeout(context.Background(), handshakeTimeout)
	defer cancel()
	if _, err := d.call(ctx, d.side, &wire.ChannelOpen{}, &wire.TxSelect{}); err != nil {
		return err
	}
	properties := message.AppendProperties(nil, &message.Properties{Set: message.PropUserID, UserID: movedPrefix + "probe"})
	frames := wire.AppendMethod(nil, d.side, &wire.BasicPublish{})
	frames = wire.AppendHeader(frames, d.side, classBasic, 0, properties)
	if _, err := d.request(ctx, d.side, wire.AppendMethod(frames, d.side, &wire.TxRollback{})); err != nil {
		return err
	}
	_, err := d.call(ctx, d.side, &wire.ChannelClose{ReplyCode: 200})
	return err
}

// inquire is aside for a caller that has no context.
func (d *destination091) inquire(methods ...wire.Method) error {
	ctx, cancel := context.WithTimeout(context.Background(), handshakeTimeout)
	defer cancel()
	_, err := d.aside(ctx, methods...)
	return err
}

// bindAlone declares a fanout exchange that leads only to a queue, and ends with it. It returns false if the
// queue is missing, is another connection's, or stands for direct reply-to.
func (d *destination091) bindAlone(exchange, queue string) (bool, error) {
	if bound, known := d.learned.bound[exchange]; known || strings.HasPrefix(queue, replyToPrefix) || d.listed(queue) == Exclusive {
		return bound, nil
	}
	err := d.inquire(
		&wire.QueueDeclare{Queue: queue, Passive: true},
		&wire.ExchangeDeclare{Exchange: exchange, Type: "fanout", Durable: true, AutoDelete: true},
		&wire.QueueBind{Queue: queue, Exchange: exchange})
	switch {
	case refusedWith(err, amqp.NotFound):
		return false, nil
	case err != nil && !refusedWith(err, amqp.ResourceLocked):
		return false, err
	}
	remember(&d.learned.bound, exchange, err == nil)
	return err == nil, nil
}

// addressUnbound sends a message through the default exchange. It keeps its routing key unless a queue has
// that name, and so would get a copy.
func (d *destination091) addressUnbound(m *parcel, queue string) {
	m.exchange = ""
	if copies := m.header("CC"); copies != nil {
		m.setHeader("x-original-cc", copies)
	}
	m.removeHeaders(func(key, _ []byte) bool { return string(key) == "CC" || string(key) == "BCC" })
	if m.key == queue || strings.HasPrefix(queue, replyToPrefix) || !d.hasNoQueue(m.key) {
		m.key = queue
		return
	}
	m.setHeader("BCC", []any{queue})
}

// hasNoQueue reports whether the broker is known to have no queue of that name.
func (d *destination091) hasNoQueue(name string) bool {
	if state := d.listed(name); state != Unlisted {
		return state == Absent
	}
	if name == "" || time.Now().Before(d.learned.absentUntil[name]) {
		return true
	}
	if len(name) > math.MaxUint8 || !refusedWith(d.inquire(&wire.QueueDeclare{Queue: name, Passive: true}), amqp.NotFound) {
		return false
	}
	remember(&d.learned.absentUntil, name, time.Now().Add(absenceTrusted))
	return true
}

func (d *destination091) listed(queue string) Listed {
	if d.to.listed == nil {
		return Unlisted
	}
	return d.to.listed(queue)
}
