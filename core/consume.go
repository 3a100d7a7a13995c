package core

import (
	"fmt"

	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/internal/codec"
	"github.com/understudy-mq/understudy/core/internal/positions"
	"github.com/understudy-mq/understudy/core/internal/ready"
	"github.com/understudy-mq/understudy/core/internal/settings"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/internal/feature"
)

// consumerRow is the replicated part of a consumer.
type consumerRow struct {
	Vhost     uint32
	Number    uint32
	Queue     uint32
	Position  positions.Slot // of a stream consumer; its position then replaces its own place
	Session   uint64
	Channel   uint16
	Tag       string
	NoAck     bool
	Exclusive bool
	Priority  int64  // consumers with a higher priority are served first
	Timeout   int64  // acknowledgement timeout in ms, or none to use the queue's
	Limit     uint32 // prefetch count; if 0, only the window of unwritten deliveries applies

	// InFlight counts towards Limit.
	//
	// Invariant: the number of the channel's unsettled deliveries to this consumer, without no-ack
	// ones.
	InFlight uint32

	// Unwritten and UnwrittenBytes limit a consumer that has no prefetch count.
	//
	// Invariant: unless Claim is set, they count its deliveries that have not reached the socket.
	// Both are 0 if Limit is not.
	Unwritten      uint32
	UnwrittenBytes uint64

	// Turn is the consumer's position in its queue's round-robin order, and 0 if it is not in that
	// order. It gets a new position when it regains credit.
	//
	// Invariant: 0 if Claim is set, if Owed is above 0, or if another consumer is the single active
	// one.
	Turn uint64

	Arguments []byte

	// Claim is set from the loss of the consumer's connection until its client resumes it. The
	// consumer keeps its deliveries meanwhile, and gets no new ones.
	Claim bool

	// Owed counts the deliveries to resend before the consumer gets new ones.
	//
	// Invariant: the number of its deliveries with flagOwed.
	Owed uint32

	Cursor   uint64 // tag of the last resent delivery
	progress        // of a stream consumer
	lateness
}

// consumer is a subscription of one channel to one queue.
type consumer struct {
	meta
	consumerRow

	// Invariant: queue and channel are the objects that the row names, and both list this consumer.
	queue   *queue
	channel *channel

	// next and previous link the queue's round-robin order. They are valid only if Turn is not 0.
	next, previous *consumer

	// owing is set while the consumer is in Machine.owing.
	//
	// Invariant: unset between entries.
	owing bool
}

func (s *consumer) key(dst []byte) []byte {
	return codec.Key(dst, tableConsumer, uint64(s.Vhost), uint64(s.Number))
}

func (s *consumerRow) code(c *codec.Coder) {
	c.U32(&s.Vhost)
	c.U32(&s.Number)
	c.U32(&s.Queue)
	c.U64(&s.Session)
	c.U16(&s.Channel)
	c.Text(&s.Tag)
	c.Bool(&s.NoAck)
	c.Bool(&s.Exclusive)
	c.I64(&s.Priority)
	c.I64(&s.Timeout)
	c.U32(&s.Limit)
	c.U32(&s.InFlight)
	c.U32(&s.Unwritten)
	c.U64(&s.UnwrittenBytes)
	c.U64(&s.Turn)
	c.Bytes(&s.Arguments)
	c.Bool(&s.Claim)
	c.U32(&s.Owed)
	c.U64(&s.Cursor)
	s.codeTail(c)
}

// Flags of a ready.Ref. The bits from priorityShift on are its lane, those from countShift on the
// number of failed deliveries.
const (
	flagRedelivered = 1 << iota
	flagInPieces    // the body is stored in several parts: see vhost.contents
	flagNoAck       // of a delivery: it is settled when written
	flagNoted       // the queue records the message's expiry, size or group in queue.notes
	flagSideData    // the message has a row in a side table: see sidetable.go
	flagGathered    // of a delivery: its settlement waits in a transaction
	flagOwed        // of a delivery: it is to be sent again
	flagAgain       // of a delivery: it was resent, or sent on an earlier connection, so channel.Written does not apply
	priorityShift   = ready.LaneShift
	countShift      = 16
	countOne        = 1 << countShift
)

func (v *vhost) consumerByNumber(number uint32) *consumer {
	if c := v.lastConsumer; c != nil && c.Number == number {
		return c
	}
	c := v.consumer[number]
	if c != nil {
		v.lastConsumer = c
	}
	return c
}

func (m *Machine) applyConsume(x *entry.Consume) {
	h := m.channelOf(&x.Ref)
	if h == nil {
		return
	}
	q, claim, code, text := m.validateConsume(h, x)
	if code != CodeOK {
		m.refuse(h, entry.KindConsume, code, text)
		return
	}
	m.abandonReport(h)
	if claim != nil { // a no-ack delivery cannot move to another channel with its consumer
		m.abandonReport(claim.channel)
	}
	c := m.newConsumer(h, q, claim, x)
	m.touch(q)
	m.touch(c)
	m.replyNamed(h, entry.KindConsume, x.NoWait, x.Tag, 0, 0)
	m.adopt(c)
	served := q.Active
	q.reviewActive(&m.context)
	if q.Active == served { // otherwise the change of the active consumer has already notified c
		c.tellActive(&m.context)
	}
	c.regain(&m.context)
	if q.stream != nil {
		c.beginReading(&m.context)
	}
}

// validateConsume returns a new consumer's queue, or a refusal. It also returns the consumer of a
// lost connection that the new one resumes, if any.
func (m *Machine) validateConsume(h *channel, x *entry.Consume) (q *queue, claim *consumer, code Code, text string) {
	if h.byTag[x.Tag] != nil {
		return nil, nil, CodeNotAllowed, fmt.Sprintf("attempt to reuse consumer tag '%s'", x.Tag)
	}
	if q, code, text = m.findToUse(h, x.Queue); code != CodeOK {
		return nil, nil, code, text
	}
	others := q.consumers.len()
	if h.session.Adopt != 0 || (h.session.parks() && q.stream != nil) {
		claim = h.claimFor(q, x, h.session.claimCandidates(&m.context, q))
	}
	if claim != nil {
		others--
	}
	if code, text = checkConsumer(q, x.Arguments); code != CodeOK {
		return nil, nil, code, text
	}
	if code, text = q.checkStreamArguments(x); code != CodeOK {
		return nil, nil, code, text
	}
	if q.stream != nil {
		if code, text = q.checkReader(&m.context, h, x); code != CodeOK {
			return nil, nil, code, text
		}
	}
	taken := q.exclusive != nil && q.exclusive != claim
	shared := others > 0 || q.set.SingleActive
	if taken || (q.alone(x) && shared) {
		return nil, nil, CodeAccessRefused, q.vhost.named("queue", q.Name) + " in exclusive use"
	}
	if code, text = h.checkSharing(&m.context, q, x, others); code != CodeOK {
		return nil, nil, code, text
	}
	if code, text = h.checkConsumers(&m.context); code == CodeOK && claim == nil {
		code, text = h.session.checkConsumers(&m.context)
	}
	return q, claim, code, text
}

// alone reports whether a new consumer is exclusive. Quorum queues and streams ignore the exclusive
// flag.
func (q *queue) alone(x *entry.Consume) bool {
	return x.Exclusive && !(q.set.Quorum && q.vhost.has(feature.QuorumIgnoresExclusive)) && q.stream == nil
}

// newConsumer creates a consumer. If claim, a consumer of a lost connection, is not nil, it
// reactivates that one with the new settings instead.
func (m *Machine) newConsumer(h *channel, q *queue, claim *consumer, x *entry.Consume) *consumer {
	v := h.session.vhost
	row := consumerRow{Vhost: v.Vhost, Queue: q.ID, Session: h.Session, Channel: h.Number, Tag: x.Tag, NoAck: x.NoAck,
		Exclusive: q.alone(x), Timeout: none, Limit: h.Prefetch, Arguments: clone(x.Arguments)}
	if x.NoAck {
		row.Limit = 0
	}
	row.Priority, _ = settings.Integer(x.Arguments, settings.ArgumentPriority)
	if limit, ok := settings.Integer(x.Arguments, settings.ArgumentTimeout); ok {
		row.Timeout = limit
	}
	if len(x.Arguments) > 0 && m.has(feature.ReleasingTimeouts) {
		row.Action = settings.TimeoutActionOf(message.TableOf(x.Arguments))
	}
	if claim != nil {
		claim.revive(&m.context, h, row)
		return claim
	}
	c := &consumer{consumerRow: row}
	m.addConsumer(c, q, h)
	return c
}

// addConsumer numbers a new consumer, and adds it to its queue and channel.
func (m *Machine) addConsumer(c *consumer, q *queue, h *channel) {
	v := q.vhost
	v.Consumers++
	m.touch(v)
	c.Number = v.Consumers
	c.link(&m.context, q, h)
	q.setOverstay(&m.context, 0)
	m.reportConsumer(c)
	if q.set.SingleActive && q.Active == 0 {
		q.Active = c.Number
	}
}

func (c *consumer) link(cx *context, q *queue, h *channel) {
	c.queue = q
	c.channel = h
	q.vhost.consumer[c.Number] = c
	q.consumers.add(c)
	h.consumers = append(h.consumers, c)
	h.tag(c)
	c.countReader(1)
	c.joinReaders()
	cx.steps += stepsObject
	if c.Exclusive {
		q.exclusive = c
	}
}

// tag indexes a consumer by its tag. A consumer whose connection was lost is not indexed until its
// client resumes it.
func (h *channel) tag(c *consumer) {
	if c.Claim {
		return
	}
	if h.byTag == nil {
		h.byTag = map[string]*consumer{}
	}
	h.byTag[c.Tag] = c
}
