package endpoint

import (
	"cmp"
	"container/list"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"slices"
	"sort"
	"sync"
	"sync/atomic"
	"time"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/internal/limits"
	"github.com/understudy-mq/understudy/session"
)

// streamTags is the first delivery tag for messages from streams, which the state machine does not
// track. The state machine's own tags stay below it. All tags stay within 2^53, the largest integer
// that every client represents exactly.
const streamTags = 3 << 51

// OfStream reports whether a delivery tag belongs to a message from a stream.
func OfStream(tag uint64) bool { return tag >= streamTags }

// tagsMilli is the number of stream delivery tags per millisecond. A session must not reuse a tag
// on a later connection, so a channel's first tag is derived from the state machine's clock. Tags
// could collide only if a channel sent more than tagsMilli messages per millisecond.
const tagsMilli = 1 << 11

func tagsFrom(stamp uint64) uint64 { return streamTags + stamp%(1<<40)*tagsMilli }

// Readers are a connection's stream consumers. They read messages as their credit allows, and
// settle them locally, without the state machine. Settle belongs to the reading goroutine, Report
// to both, and all other methods to the writing goroutine. A nil *Readers has no consumers.
type Readers struct {
	wake       func()
	log        *slog.Logger  // may be nil
	some       atomic.Bool   // the connection has had a stream consumer
	startPause time.Duration // see pause; 0 for none
	// lineage supplies the unique ids of a stream's messages. It is set only on a bridge's connection,
	// before its first stream consumer starts.
	lineage func(stream uint64) (core.Lineage, bool)
	// trace is Options.Streamed for the connection's vhost. It is nil if tracing is off.
	trace func(stream string, m message.Numbered) *core.Step

	named    map[readerKey]*reader
	turns    turns
	events   []session.Event
	counts   *StreamCounts  // may be nil
	protocol entry.Protocol // as in session.Attach
	vhost    string

	delivered atomic.Uint64 // messages, since the start

	settlingAt uint64 // see SettlingAt; 0 for other sessions than exact ones
	settlingIn any    // see SettlingIn

	mu       sync.Mutex // guards the following fields, and the readers' credit and progress
	channels map[uint16]*streamChannel
	restored uint64          // the consumers and deliveries that Restore has added
	moved    []*reader       // the readers that may have progress to report
	holding  []*reader       // the stopped readers that still have the turn at their positions
	counters *streamCounters // the part of counts for the connection's protocol; set with channels
}

type readerKey struct {
	channel uint16
	name    string
}

// Taker is the protocol's side of a stream consumer whose client grants credit separately from
// settling, as in AMQP 1.0.
type Taker interface {
	// Room returns how many messages the client accepts now. It must return 0 until the previous batch
	// has been sent, because the next read invalidates that batch's records.
	Room() int
	// Dry is called when the client has credit, but no message can be delivered.
	Dry()
	// Owner returns the session that has the consumer, and its channel there. Either goroutine may call it.
	Owner() (Session, uint16)
}

type reader struct {
	from    session.Reader
	to      Taker // nil if only settlements return credit
	noAck   bool
	channel uint16
	name    string
	stream  string
	waits   atomic.Bool   // the reader is waiting for new messages
	lineage *core.Lineage // nil unless the client is a bridge

	reported time.Time // when the log last reported that the reader reached limits.StreamUnsettled

	queued bool // the reader is in Readers.turns, whose lock guards this field
	moved  bool // the reader is in Readers.moved
	ended  bool
	stage  readerStage
	news   entry.ReaderNote // since the last report

	batches list.List // the reader's *batch values, oldest first
	credit  int
	next    uint64 // offset after the last message sent
	told    uint64 // offset last reported to the state machine

	// again reads the stream anew from an offset. It is nil unless the reader gets requeued messages again.
	again     func(offset uint64) session.Reader
	sentBelow uint64 // the highest next before a rewind

	timeout time.Duration // for the settlement of a batch; 0 for none
	timer   *time.Timer   // gives the reader a turn when that has passed; may be nil

	// returned is the lowest offset that the client has requeued, or noneReturned. Without again, a later
	// acknowledgement resets it. Libraries requeue their prefetched messages when they stop, and
	// the reader's position must not pass those.
	returned uint64
	// uncommitted has the lowest offset that the client has settled in each open transaction.
	uncommitted map[any]uint64
}

const noneReturned = math.MaxUint64

// batch is the deliveries that were sent to a stream consumer in one go. It is kept while any of
// them is unsettled. Their tags are consecutive.
type batch struct {
	reader    *reader
	element   *list.Element // this batch's element of reader.batches
	first     uint64        // tag of the first delivery
	unsettled int
	sent      time.Time // zero unless its reader has a timeout
}

// streamChannel tracks one channel's deliveries from streams, in the order of their tags.
type streamChannel struct {
	tag      uint64 // last tag assigned to a stream delivery
	queues   uint64 // highest tag of a queue delivery on this channel
	lent     []lent
	settled  int        // number of settled entries in lent
	unstored []unstored // only in an exact session
}

type lent struct {
	tag    uint64
	offset uint64
	queues uint64 // streamChannel.queues at the time of this delivery
	to     *batch // nil once the delivery is settled
}

// unsettled reports whether the client has to settle a delivery from a stream. It is safe from any
// goroutine.
func (r *Readers) unsettled() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, h := range r.channels {
		if len(h.lent) > h.settled {
			return true
		}
	}
	return false
}

// Any reports whether the connection has ever had a stream consumer.
func (r *Readers) Any() bool { return r != nil && r.some.Load() }

// Change starts, replaces or ends a stream consumer as a core.EffectReading requests. sent is the
// highest tag of a queue delivery on the channel so far. to may be nil.
func (r *Readers) Change(e *session.Event, s Session, sent uint64, to Taker) {
	if e.Resent {
		r.reopen(e, s)
		return
	}
	c := e.Reading()
	if old := r.named[readerKey{c.Channel, c.Consumer}]; old != nil && c.Ended {
		r.remove(old, stopped)
	} else if old != nil { // its reports would now concern another turn
		r.remove(old, silent)
	}
	if c.Ended {
		return
	}
	x := &reader{
		from:     s.Read(e),
		to:       to,
		noAck:    c.NoAck,
		channel:  c.Channel,
		name:     c.Consumer,
		credit:   c.Credit,
		next:     c.Offset,
		told:     c.Offset,
		returned: noneReturned,
	}
	x.begin(e, s)
	if r.lineage != nil {
		if l, known := r.lineage(c.Stream); known {
			x.lineage = &l
		}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.startPause > 0 && to == nil {
		r.pause(x)
	}
	r.turns.add(x)
	r.prepare(cmp.Or(r.protocol, amqpVersion(to != nil)))
	r.named[readerKey{x.channel, x.name}] = x
	if r.channels[c.Channel] == nil {
		r.channels[c.Channel] = &streamChannel{tag: tagsFrom(uint64(c.Stamp)), queues: sent}
	}
	r.wake()
}

// prepare must precede each new stream consumer. r.mu is held.
func (r *Readers) prepare(protocol entry.Protocol) {
	if r.channels == nil {
		r.counters = r.counts.of(protocol)
		r.channels = map[uint16]*streamChannel{}
		r.named = map[readerKey]*reader{}
	}
	r.some.Store(true)
}

// End ends the stream consumer of that name, if there is one.
func (r *Readers) End(channel uint16, name string) {
	if x := r.named[readerKey{channel, name}]; x != nil {
		r.remove(x, silent)
	}
}

// Wake makes the writer poll the stream consumers, one of which may have new credit. It is safe
// from any goroutine.
func (r *Readers) Wake() { r.wake() }

func (r *Readers) remove(x *reader, stage readerStage) {
	x.close()
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.named, readerKey{x.channel, x.name})
	x.ended = true
	r.stop(x, stage)
}

// Sent records a delivery from a queue. An acknowledgement with multiple covers all earlier
// deliveries, from queues and streams alike, so their relative order must be known.
func (r *Readers) Sent(channel uint16, tag uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if c := r.channels[channel]; c != nil {
		c.queues = max(c.queues, tag)
	}
}

// Forget drops a channel's unsettled stream deliveries. It is called when the channel is reopened,
// because the tags of queue deliveries then restart.
func (r *Readers) Forget(channel uint16) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if c := r.channels[channel]; c != nil {
		for i := range c.lent {
			if x := r.release(c, i); x != nil { // its position must not pass these deliveries
				x.stage = silent
			}
		}
		*c = streamChannel{tag: c.tag}
	}
}

// turnMessages is the most messages that one stream consumer gets before the next one is served.
const turnMessages = 1000

// Next returns the next batch of deliveries for one stream consumer, and whether there is more
// work. The events are valid until the next call. After a read error the consumer is removed, and
// failed is the event that cancels it.
func (r *Readers) Next() (events []session.Event, more bool, failed *session.Event, err error) {
	for range r.turns.len() {
		x := r.turns.take()
		if x.ended {
			continue
		}
		if r.timesOut(x) {
			return r.fail(x, finishing, core.CodePreconditionFailed, errTimeout)
		}
		limit := r.due(x)
		// An AMQP 1.0 consumer does not signal new credit, so it is polled in every round. Other
		// consumers without credit are not polled until a message or a settlement wakes them.
		if limit > 0 || x.to != nil {
			r.turns.add(x)
		}
		if limit == 0 {
			continue
		}
		list, err := x.from.Next(limit)
		if errors.Is(err, message.ErrStreamOver) { // the state machine's event that ends the consumer will follow
			continue
		}
		if err != nil {
			return r.fail(x, stopped, core.CodeInternalError, err)
		}
		if len(list) == 0 {
			r.pass(x, session.Passed(x.from))
			x.waits.Store(true)
			if x.from.Await(func() {
				x.waits.Store(false)
				r.turns.add(x)
				r.wake()
			}) {
				x.dry()
				continue
			}
			x.waits.Store(false)
			more = true
			continue
		}
		if !r.lend(x, list) {
			continue
		}
		last := r.channelOf(x).tag
		r.events = slices.Grow(r.events[:0], len(list))
		for i := range list {
			e := session.Event{
				Kind:    core.EffectDelivered,
				Channel: x.channel,
				Name:    x.name,
				NoAck:   x.noAck,
				Tag:     last - uint64(len(list)-1-i),
			}
			e.Number = list[i].Offset
			e.Redelivered = e.Number < x.sentBelow
			e.Size = uint32(len(list[i].Record))
			e.Record = list[i].Record
			if r.trace != nil {
				if step := r.trace(x.stream, list[i]); step != nil {
					e.Extra = &core.Extra{Step: step}
				}
			}
			r.events = append(r.events, e)
		}
		if x.lineage != nil {
			stampOrigins(r.events, *x.lineage)
		}
		return r.events, true, nil, nil
	}
	return nil, more, nil, nil
}

// fail ends a reader, and returns the results of Next.
func (r *Readers) fail(x *reader, stage readerStage, code core.Code, cause error) ([]session.Event, bool, *session.Event, error) {
	r.remove(x, stage)
	return nil, true, &session.Event{Kind: core.EffectConsumerCancelled, Channel: x.channel, Name: x.name, Code: code}, cause
}

// due returns how many messages a stream consumer may be sent in its next batch.
func (r *Readers) due(x *reader) int {
	room := turnMessages
	if x.to != nil {
		if room = min(room, x.to.Room()); room == 0 {
			return 0
		}
	}
	r.mu.Lock()
	limit, stage := min(max(x.credit, 0), room), x.stage // a restored consumer has no credit until it is reopened
	r.mu.Unlock()
	if stage != delivering || r.awaitsRewind(x) {
		x.dry()
		return 0
	}
	if limit == 0 && x.to != nil { // the client has room, and has set no prefetch
		r.reportLimit(x)
	}
	if limit == 0 || x.waits.Load() {
		x.dry()
		return 0
	}
	return limit
}

// reportLimit reports that a reader has as many unsettled deliveries as the broker allows, at most
// once a minute.
func (r *Readers) reportLimit(x *reader) {
	if time.Since(x.reported) >= time.Minute {
		x.reported = time.Now()
		limits.StreamUnsettled.ReportIn(r.log, r.vhost, fmt.Sprintf("consumer '%s' of stream '%s'", x.name, x.stream))
	}
}

func (x *reader) dry() {
	if x.to != nil {
		x.to.Dry()
	}
}

func (r *Readers) channelOf(x *reader) *streamChannel {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.channels[x.channel]
}

// lend assigns tags to messages that are about to be sent, and deducts them from the reader's
// credit. It reports false if the reader was stopped meanwhile.
func (r *Readers) lend(x *reader, list []message.Numbered) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if x.stage != delivering {
		return false
	}
	c := r.channels[x.channel]
	r.noteMoved(x)
	r.delivered.Add(uint64(len(list)))
	if x.next = list[len(list)-1].Offset + 1; x.noAck {
		c.tag += uint64(len(list))
		r.counters.deliveredNoAck.Add(uint64(len(list)))
		x.news.DeliveredNoAck += uint32(len(list))
		return true
	}
	x.news.Delivered += uint32(len(list))
	r.counters.delivered.Add(uint64(len(list)))
	b := &batch{reader: x, first: c.tag + 1, unsettled: len(list)}
	b.element = x.batches.PushBack(b)
	if x.timeout > 0 {
		b.sent = time.Now()
	}
	for i := range list {
		c.tag++
		c.lent = append(c.lent, lent{c.tag, list[i].Offset, c.queues, b})
	}
	x.credit -= len(list)
	return true
}

// Settle settles a stream delivery, or with multiple all that were sent up to tag; tag 0 then means
// all. read reports whether tag belongs to a stream. If so, queues is the tag up to which the
// caller must settle queue deliveries too, or 0. A named session may settle a tag of an earlier
// connection, which has no effect.
//
// A consumer's position stays at a requeued message. See readers_rewind.go.
func (r *Readers) Settle(o entry.Outcome, channel uint16, tag uint64, multiple, named bool) (read bool, queues uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	c := r.channels[channel]
	if c == nil || (!multiple && !OfStream(tag)) {
		return named && OfStream(tag), 0
	}
	at := c.find(tag)
	read = at < len(c.lent) && c.lent[at].tag == tag && c.lent[at].to != nil
	switch {
	case read:
		queues = c.lent[at].queues
	case OfStream(tag):
		return named && tag <= c.tag, 0 // on false, the state machine refuses the unknown tag
	}
	before := c.settled
	switch {
	case !multiple:
		r.settle(c, at, o)
		queues = 0
	case read:
		r.settleUpTo(c, at+1, o)
	case tag == 0:
		r.settleUpTo(c, len(c.lent), o)
	default: // a queue's tag: settles the stream deliveries that were sent before it
		r.settleUpTo(c, sort.Search(len(c.lent), func(i int) bool { return c.lent[i].queues >= tag }), o)
	}
	r.counters.settled.Add(uint64(c.settled - before))
	c.tidy()
	r.wake()
	return read, queues
}

// find returns the index of the first delivery with at least that tag.
func (c *streamChannel) find(tag uint64) int {
	return sort.Search(len(c.lent), func(i int) bool { return c.lent[i].tag >= tag })
}

// release marks a delivery as settled and returns its reader, or nil if it was settled before.
func (r *Readers) release(c *streamChannel, at int) *reader {
	b := c.lent[at].to
	if b == nil {
		return nil
	}
	c.lent[at].to = nil
	c.settled++
	b.unsettled--
	if b.unsettled == 0 {
		b.reader.batches.Remove(b.element)
	}
	r.noteMoved(b.reader)
	return b.reader
}

func (r *Readers) settle(c *streamChannel, at int, o entry.Outcome) {
	if r.settlingAt != 0 && c.lent[at].to != nil {
		c.unstored = append(c.unstored, unstored{c.lent[at], r.settlingAt})
	}
	if x := r.release(c, at); x != nil {
		x.noteOutcome(c.lent[at].offset, o.Fate())
		x.noteUncommitted(r.settlingIn, c.lent[at].offset)
		x.news.Settled++
		x.credit++
		if x.credit == 1 || x.mayRewind() {
			r.turns.add(x)
		}
	}
}

func (x *reader) noteOutcome(offset uint64, o entry.Outcome) {
	if o == entry.Released || o == entry.Modified {
		x.returned = min(x.returned, offset)
	} else if offset > x.returned && x.again == nil {
		x.returned = noneReturned
	}
}

func (r *Readers) settleUpTo(c *streamChannel, n int, o entry.Outcome) {
	for i := range n {
		r.settle(c, i, o)
	}
}

// tidy removes the settled entries once they make up half of the list.
func (c *streamChannel) tidy() {
	if c.settled*2 >= len(c.lent) {
		c.lent = slices.DeleteFunc(c.lent, func(x lent) bool { return x.to == nil })
		c.settled = 0
	}
}

// close closes all stream readers. Their progress can still be reported.
func (r *Readers) close() {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, x := range r.named {
		x.close()
	}
}
