package endpoint

import (
	"cmp"
	"slices"

	"github.com/understudy-mq/understudy/amqp/internal/exact"
	"github.com/understudy-mq/understudy/session"
)

// The state machine does not know which messages a stream consumer has. The client of an exact session
// therefore keeps that state, and returns it to the next node. The state reflects the deliveries that the
// client has received, and only those settlements that it will not resend.

// resumedStreamDeliveriesMax limits the unsettled stream deliveries with which a connection can resume.
const resumedStreamDeliveriesMax = 1 << 18

// unstored is a settled delivery whose settlement the client may resend.
type unstored struct {
	lent
	input uint64 // the offset of the settlement in the client's input
}

// savedStreams is the state of one channel.
type savedStreams struct {
	tag     uint64
	readers []savedReader
	runs    []savedRun
}

type savedReader struct {
	name string
	next uint64
}

// savedRun is unsettled deliveries with consecutive tags. reader counts from 1, and is 0 after a cancel. offset is that of
// the first, or 0 if it is unknown.
type savedRun struct{ first, count, queues, reader, offset uint64 }

func (x *savedStreams) code(c *exact.Coder) {
	c.Numbers(&x.tag)
	exact.List(c, &x.readers, func(r *savedReader) {
		c.Text(&r.name)
		c.Numbers(&r.next)
	})
	exact.List(c, &x.runs, func(r *savedRun) { c.Numbers(&r.first, &r.count, &r.queues, &r.reader) })
	c.Tail(func() {
		for i := range x.runs {
			c.Numbers(&x.runs[i].offset)
		}
	})
}

// SettlingAt gives the offset in an exact session's input of the next settlement. It belongs to the reading
// goroutine.
func (r *Readers) SettlingAt(offset uint64) { r.settlingAt = offset }

// Stored forgets the settlements before an offset of the input, and calls changed for their channels.
func (r *Readers) Stored(offset uint64, changed func(channel uint16)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for number, c := range r.channels {
		if len(c.unstored) > 0 && c.unstored[0].input < offset {
			c.unstored = slices.DeleteFunc(c.unstored, func(x unstored) bool { return x.input < offset })
			changed(number)
		}
	}
}

// Save appends the state of a channel's stream consumers, without the deliveries from the tag unsent on.
func (r *Readers) Save(dst []byte, channel uint16, unsent uint64) []byte {
	r.mu.Lock()
	defer r.mu.Unlock()
	c := r.channels[channel]
	if c == nil {
		return dst
	}
	saved := savedStreams{tag: min(c.tag, unsent-1)}
	numbers := map[*reader]uint64{}
	for key, x := range r.named {
		if key.channel == channel {
			saved.readers = append(saved.readers, savedReader{x.name, min(x.next, x.rewindsTo())})
			numbers[x] = uint64(len(saved.readers))
		}
	}
	for _, x := range c.open() {
		number := numbers[x.to.reader]
		if x.tag < unsent {
			saved.add(savedRun{x.tag, 1, x.queues, number, x.offset})
		} else if number > 0 {
			saved.readers[number-1].next = min(saved.readers[number-1].next, x.offset)
		}
	}
	coder := exact.Coder{Buf: dst}
	saved.code(&coder)
	return coder.Buf
}

// open returns the deliveries without a stored settlement, by tag.
func (c *streamChannel) open() []lent {
	list := make([]lent, 0, len(c.unstored)+len(c.lent)-c.settled)
	for _, x := range c.unstored {
		list = append(list, x.lent)
	}
	for _, x := range c.lent {
		if x.to != nil {
			list = append(list, x)
		}
	}
	slices.SortFunc(list, func(a, b lent) int { return cmp.Compare(a.tag, b.tag) })
	return list
}

func (x *savedStreams) add(run savedRun) {
	if n := len(x.runs); n > 0 {
		if last := &x.runs[n-1]; last.first+last.count == run.first && last.queues == run.queues && last.reader == run.reader &&
			run.offset >= last.offset+last.count {
			last.count++
			return
		}
	}
	x.runs = append(x.runs, run)
}

// Restore reverses Save, before the connection has any other stream consumer. The consumers wait for Change.
// queues is the channel's highest tag of a queue's delivery. Restore reports false if the state is malformed
// or too large, or if valid rejects a consumer's next offset.
func (r *Readers) Restore(channel uint16, queues uint64, state []byte, valid func(consumer string, next uint64) bool) bool {
	var saved savedStreams
	coder := exact.Decoder(state)
	saved.code(coder)
	r.mu.Lock()
	defer r.mu.Unlock()
	r.restored += uint64(len(saved.readers))
	if coder.Failed || !OfStream(saved.tag) || saved.tag >= 1<<53 || r.restored > resumedStreamDeliveriesMax {
		return false
	}
	r.prepare(amqpVersion(false))
	c := &streamChannel{tag: saved.tag, queues: queues}
	r.channels[channel] = c
	readers := []*reader{{channel: channel, ended: true}}
	for _, x := range saved.readers {
		if !valid(x.name, x.next) {
			return false
		}
		restored := &reader{from: session.Idle{}, channel: channel, name: x.name, next: x.next, told: x.next, returned: noneReturned}
		readers = append(readers, restored)
		r.named[readerKey{channel, x.name}] = restored
	}
	next := uint64(streamTags)
	for _, run := range saved.runs {
		fits := run.count > 0 && run.count <= resumedStreamDeliveriesMax-r.restored
		if !fits || run.first < next || run.first > saved.tag+1-run.count || run.reader >= uint64(len(readers)) {
			return false
		}
		next = run.first + run.count
		r.restored += run.count
		c.restore(run, readers[run.reader])
	}
	return true
}

func (c *streamChannel) restore(run savedRun, x *reader) {
	b := &batch{reader: x, first: run.first, unsettled: int(run.count)}
	b.element = x.batches.PushBack(b)
	x.credit -= b.unsettled
	for i := range run.count {
		c.lent = append(c.lent, lent{run.first + i, run.offset + i, run.queues, b}) // a filter makes the real offsets higher
	}
}

// reopen lets a restored consumer continue.
func (r *Readers) reopen(e *session.Event, s Session) {
	c := e.Reading()
	x := r.named[readerKey{c.Channel, c.Consumer}]
	if x == nil {
		return
	}
	if x.stream != "" { // the consumer has begun on this connection
		return
	}
	x.from = s.Read(startingAt(*e, max(c.Offset, x.next)))
	x.waits.Store(false)
	r.mu.Lock()
	x.begin(e, s)
	x.credit += c.Credit
	r.noteMoved(x) // the former node may not have reported its last settlements
	r.mu.Unlock()
	r.turns.add(x)
	r.wake()
}

// startingAt returns the start of a stream consumer with another offset.
func startingAt(e session.Event, offset uint64) *session.Event {
	e.Number = offset
	return &e
}
