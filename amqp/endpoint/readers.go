package endpoint

import (
	"container/list"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sort"
	"sync"
	"sync/atomic"
	"time"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/internal/limits"
	"github.com/understudy-mq/understudy/session"
)

// streamTags is where the delivery tags of what streams deliver begin. The machine knows nothing of
// these deliveries: its own tags stay below, and a client can tell numbers apart up to 2^53.
const streamTags = 3 << 51

// OfStream says whether a delivery is a stream's.
func OfStream(tag uint64) bool { return tag >= streamTags }

// Tags of streams are never used twice in a session, which may have had other connections: each
// begins with the time, as the machine has it. A channel would have to send tagsMilli messages each
// millisecond to come to those of the next.
const tagsMilli = 1 << 11

func tagsFrom(stamp uint64) uint64 { return streamTags + stamp%(1<<40)*tagsMilli }

// Readers are a connection's consumers of streams. They get from this node's files what their
// credit allows, and settle with nobody else. Settle belongs to the reading goroutine, Report to
// both, all else to the writing one. Nil has none.
type Readers struct {
	wake func()
	log  *slog.Logger // may be nil
	some atomic.Bool  // there was one
	// lineage is set for a bridge, before it has a reader.
	lineage func(stream uint64) (core.Lineage, bool)

	named  map[readerKey]*reader
	turns  turns
	events []session.Event

	mu       sync.Mutex // guards what follows, and what a reader has of it
	channels map[uint16]*shelf
	moved    []*reader // the readers that may have progress to report
}

type readerKey struct {
	channel uint16
	name    string
}

// Taker is the protocol's end of a reader whose client grants credit apart from settling, as in
// AMQP 1.0.
type Taker interface {
	// Room is how many messages the client takes now. It has to be 0 until all that the reader has
	// answered before is sent: their records last no longer.
	Room() int
	// Dry says that there is room, and nothing to fill it with.
	Dry()
	// Progress tells the machine that all before an offset is settled. Either goroutine calls it.
	Progress(offset uint64)
}

type reader struct {
	from    session.Reader
	to      Taker // nil where settling alone gives credit
	noAck   bool
	channel uint16
	name    string
	stream  string
	waits   atomic.Bool   // for messages
	lineage *core.Lineage // nil unless the client is a bridge

	reported time.Time // when it was last reported to be at limits.StreamUnsettled

	queued bool // in turns, whose lock guards it
	moved  bool // in Readers.moved
	ended  bool

	batches list.List // of *batch, oldest first
	credit  int
	next    uint64 // offset behind the last message that it was sent
	told    uint64 // how far the machine knows it to be
}

// batch is the deliveries of one turn of a reader, while any is unsettled. Their tags are
// consecutive.
type batch struct {
	reader    *reader
	element   *list.Element // in reader.batches
	first     uint64        // tag
	unsettled int
}

// shelf is what a channel was sent of streams, by tag.
type shelf struct {
	tag     uint64 // the last
	queues  uint64 // highest tag of a queue's that the channel was sent
	lent    []lent
	settled int // of lent
}

type lent struct {
	tag    uint64
	offset uint64
	queues uint64 // shelf.queues when it was sent
	to     *batch // nil once it is settled
}

// Any says whether the connection has had a reader.
func (r *Readers) Any() bool { return r != nil && r.some.Load() }

// Change carries out a core.EffectReading. sent is the highest tag of a queue's delivery that the
// channel was sent so far; to may be nil.
func (r *Readers) Change(e *session.Event, s Session, sent uint64, to Taker) {
	c := e.Reading()
	if r.End(c.Channel, c.Consumer); c.Ended {
		return
	}
	x := &reader{
		from:    s.Read(e),
		to:      to,
		noAck:   c.NoAck,
		channel: c.Channel,
		name:    c.Consumer,
		credit:  c.Credit,
		next:    c.Offset,
		told:    c.Offset,
	}
	x.stream = c.Queue
	if r.lineage != nil {
		if l, known := r.lineage(c.Stream); known {
			x.lineage = &l
		}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.turns.add(x)
	r.some.Store(true)
	if r.channels == nil {
		r.channels, r.named = map[uint16]*shelf{}, map[readerKey]*reader{}
	}
	r.named[readerKey{x.channel, x.name}] = x
	if r.channels[c.Channel] == nil {
		r.channels[c.Channel] = &shelf{tag: tagsFrom(uint64(c.Stamp)), queues: sent}
	}
	r.wake()
}

// End ends a reader, if there is one of that name.
func (r *Readers) End(channel uint16, name string) {
	if x := r.named[readerKey{channel, name}]; x != nil {
		r.remove(x)
	}
}

// Wake has the readers looked at again: one may have room. Safe from any goroutine.
func (r *Readers) Wake() { r.wake() }

func (r *Readers) remove(x *reader) {
	_ = x.from.Close()
	delete(r.named, readerKey{x.channel, x.name})
	r.mu.Lock()
	x.ended = true
	r.mu.Unlock()
}

// Sent takes note of a queue's delivery: a client that settles up to a tag means what came before
// it, wherever it is from.
func (r *Readers) Sent(channel uint16, tag uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if c := r.channels[channel]; c != nil {
		c.queues = max(c.queues, tag)
	}
}

// Forget is called when a channel is opened anew: those of queues begin again.
func (r *Readers) Forget(channel uint16) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if c := r.channels[channel]; c != nil {
		for i := range c.lent {
			r.release(c, i)
		}
		*c = shelf{tag: c.tag}
	}
}

// Report tells the machine how far the readers have come, and answers whether there is something to
// tell. now says that it may be told.
func (r *Readers) Report(now bool, s Session) (some bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for len(r.moved) > 0 {
		x := r.moved[0]
		at := r.settledUpTo(x)
		news := at > x.told && !x.ended
		if news && !now {
			return true
		}
		if x.moved, r.moved[0], r.moved = false, nil, r.moved[1:]; !news {
			continue
		}
		if x.told = at; x.to != nil {
			x.to.Progress(at)
		} else {
			s.Progress(x.channel, x.name, at)
		}
	}
	return false
}

// noteMoved has the next Report look at a reader. r.mu is held.
func (r *Readers) noteMoved(x *reader) {
	if !x.moved {
		x.moved, r.moved = true, append(r.moved, x)
	}
}

// settledUpTo is the offset of the reader's first message that is not settled, or of the one that
// comes next. r.mu is held.
func (r *Readers) settledUpTo(x *reader) uint64 {
	if x.batches.Len() == 0 {
		return x.next
	}
	b := x.batches.Front().Value.(*batch)
	c := r.channels[x.channel]
	at := c.find(b.first)
	for c.lent[at].to != b {
		at++
	}
	return c.lent[at].offset
}

// turnMessages is how many messages a reader gets in its turn.
const turnMessages = 1000

// Next answers what one reader is to be sent now, and whether there is more to do. The events are
// valid until the next call. An error is the reader's whose name and channel come with it: it gets
// nothing more.
func (r *Readers) Next() (events []session.Event, more bool, failed *session.Event, err error) {
	for range r.turns.len() {
		x := r.turns.take()
		if x.ended {
			continue
		}
		limit := r.due(x)
		// A Taker does not announce its room, so it is asked each turn. Other readers leave the
		// queue until a message or a settlement brings them back.
		if limit > 0 || x.to != nil {
			r.turns.add(x)
		}
		if limit == 0 {
			continue
		}
		list, err := x.from.Next(limit)
		if errors.Is(err, message.ErrStreamOver) { // the machine's word of it is on its way
			continue
		}
		if err != nil {
			r.remove(x)
			return nil, true, &session.Event{
				Kind:    core.EffectConsumerCancelled,
				Channel: x.channel,
				Name:    x.name,
				Code:    core.CodeInternalError,
			}, err
		}
		if len(list) == 0 {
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
		r.lend(x, list)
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
			e.Size = uint32(len(list[i].Record))
			e.Record = list[i].Record
			r.events = append(r.events, e)
		}
		if x.lineage != nil {
			stampOrigins(r.events, *x.lineage)
		}
		return r.events, true, nil, nil
	}
	return nil, more, nil, nil
}

// due is how many messages a reader may be sent in its turn.
func (r *Readers) due(x *reader) int {
	room := turnMessages
	if x.to != nil {
		if room = min(room, x.to.Room()); room == 0 {
			return 0
		}
	}
	r.mu.Lock()
	limit := min(x.credit, room)
	r.mu.Unlock()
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
		limits.StreamUnsettled.Report(r.log, fmt.Sprintf("consumer '%s' of stream '%s'", x.name, x.stream))
	}
}

func (x *reader) dry() {
	if x.to != nil {
		x.to.Dry()
	}
}

func (r *Readers) channelOf(x *reader) *shelf {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.channels[x.channel]
}

// lend takes credit for messages, which are about to be sent.
func (r *Readers) lend(x *reader, list []message.Numbered) {
	r.mu.Lock()
	defer r.mu.Unlock()
	c := r.channels[x.channel]
	r.noteMoved(x)
	if x.next = list[len(list)-1].Offset + 1; x.noAck {
		c.tag += uint64(len(list))
		return
	}
	b := &batch{reader: x, first: c.tag + 1, unsettled: len(list)}
	b.element = x.batches.PushBack(b)
	for i := range list {
		c.tag++
		c.lent = append(c.lent, lent{c.tag, list[i].Offset, c.queues, b})
	}
	x.credit -= len(list)
}

// Settle settles a delivery, or with multiple all up to it, 0 being the last. It answers whether
// the tag is a stream's, and that of the queue's delivery up to which the client means those as
// well, 0 for none. In a named session a tag may be of an earlier connection: that was settled with
// it.
func (r *Readers) Settle(channel uint16, tag uint64, multiple, named bool) (read bool, queues uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	c := r.channels[channel]
	if c == nil || !multiple && !OfStream(tag) {
		return named && OfStream(tag), 0
	}
	at := c.find(tag)
	read = at < len(c.lent) && c.lent[at].tag == tag && c.lent[at].to != nil
	switch {
	case read:
		queues = c.lent[at].queues
	case OfStream(tag):
		return named && tag <= c.tag, 0 // else the machine says that it is unknown
	}
	switch {
	case !multiple:
		r.settle(c, at)
		queues = 0
	case read:
		r.settleUpTo(c, at+1)
	case tag == 0:
		r.settleUpTo(c, len(c.lent))
	default: // a queue's: what was sent before it
		r.settleUpTo(c, sort.Search(len(c.lent), func(i int) bool { return c.lent[i].queues >= tag }))
	}
	c.tidy()
	r.wake()
	return read, queues
}

// find returns the index of the first delivery with at least that tag.
func (c *shelf) find(tag uint64) int {
	return sort.Search(len(c.lent), func(i int) bool { return c.lent[i].tag >= tag })
}

// release marks a delivery as settled and returns its reader, or nil if it was settled before.
func (r *Readers) release(c *shelf, at int) *reader {
	b := c.lent[at].to
	if b == nil {
		return nil
	}
	c.lent[at].to = nil
	c.settled++
	if b.unsettled--; b.unsettled == 0 {
		b.reader.batches.Remove(b.element)
	}
	r.noteMoved(b.reader)
	return b.reader
}

func (r *Readers) settle(c *shelf, at int) {
	if x := r.release(c, at); x != nil {
		if x.credit++; x.credit == 1 {
			r.turns.add(x)
		}
	}
}

func (r *Readers) settleUpTo(c *shelf, n int) {
	for i := range n {
		r.settle(c, i)
	}
}

// tidy lets go of what is settled, once that is most.
func (c *shelf) tidy() {
	if c.settled*2 >= len(c.lent) {
		c.lent = slices.DeleteFunc(c.lent, func(x lent) bool { return x.to == nil })
		c.settled = 0
	}
}

// close ends all of them. What there is to Report is left.
func (r *Readers) close() {
	for _, x := range r.named {
		_ = x.from.Close()
	}
}
