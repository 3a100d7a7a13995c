package endpoint

import (
	"slices"
	"time"

	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/session"
)

// readerStage says what a reader still does. It only rises.
type readerStage uint8

const (
	delivering readerStage = iota
	stopped                // it gets no messages, and has its turn until its client has settled the earlier ones
	finishing              // its client settles no more, so its next report is its last
	silent                 // it reports nothing
)

// begin takes over what the state machine has said of a reader.
func (x *reader) begin(e *session.Event, s Session) {
	c := e.Reading()
	if c.Rewinds {
		start := cloned(*e)
		x.again = func(offset uint64) session.Reader { return s.Read(startingAt(start, offset)) }
	}
	x.timeout = time.Duration(c.TimeoutMillis) * time.Millisecond
	x.stream = c.Queue
	x.told = c.Offset
	x.news.Turn, x.news.Queue = c.Turn, uint32(c.Stream)
}

// Cancel must precede the command that cancels a consumer. The next reader of its position can begin before this node
// has applied that command, and both would then get messages.
func (r *Readers) Cancel(channel uint16, name string, s Session) {
	r.stopWhere(stopped, s, func(x *reader) bool { return x.channel == channel && x.name == name })
}

// CloseChannel is Cancel for all consumers of a channel that is closed.
func (r *Readers) CloseChannel(channel uint16, s Session) {
	r.stopWhere(finishing, s, func(x *reader) bool { return x.channel == channel })
}

// CloseAll is Cancel for all consumers of a connection that is closed.
func (r *Readers) CloseAll(s Session) {
	r.stopWhere(finishing, s, func(*reader) bool { return true })
}

func (r *Readers) stopWhere(stage readerStage, s Session, matches func(*reader) bool) {
	r.each(func(x *reader) {
		if matches(x) {
			r.stop(x, stage)
		}
	})
	if r.Any() {
		r.Report(true, s)
	}
}

// stop raises a reader's stage. r.mu is held.
func (r *Readers) stop(x *reader, to readerStage) {
	if x.stage == delivering && x.news.Turn != 0 {
		r.holding = append(r.holding, x)
	}
	x.stage = max(x.stage, to)
	r.noteMoved(x)
}

// SettlingIn names the transaction of the next settlements, or none with nil. They free their credit at once, but the
// readers' positions wait for Discharge. A crash would otherwise lose the transaction's results, and skip their causes.
// It belongs to the reading goroutine.
func (r *Readers) SettlingIn(transaction any) { r.settlingIn = transaction }

func (x *reader) noteUncommitted(transaction any, offset uint64) {
	if transaction == nil {
		return
	}
	if x.uncommitted == nil {
		x.uncommitted = map[any]uint64{}
	}
	if lowest, found := x.uncommitted[transaction]; !found || offset < lowest {
		x.uncommitted[transaction] = offset
	}
}

// Discharge ends a transaction. Without a commit, its messages count as requeued. It is safe from any goroutine.
func (r *Readers) Discharge(transaction any, committed bool) {
	r.each(func(x *reader) {
		if lowest, found := x.uncommitted[transaction]; found {
			delete(x.uncommitted, transaction)
			r.noteMoved(x)
			r.wake()
			if !committed && x.again != nil {
				x.returned = min(x.returned, lowest)
			} else if !committed { // only its next reader can get those messages
				x.noteUncommitted(x, lowest)
			}
			r.turns.add(x)
		}
	})
}

// each visits the readers that may still report, under r.mu. A reader may be visited twice.
func (r *Readers) each(visit func(*reader)) {
	if !r.Any() {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, x := range r.named {
		visit(x)
	}
	for _, x := range r.holding {
		visit(x)
	}
}

// pass moves a reader beyond the messages that its filter has left out.
func (r *Readers) pass(x *reader, offset uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if offset > x.next && x.stage == delivering {
		x.next = offset
		r.noteMoved(x)
	}
}

// Report sends the stream consumers' progress to the state machine if now is set, or if another reader waits for it. It
// returns whether unreported progress remains.
func (r *Readers) Report(now bool, s Session) (some bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !now && !slices.ContainsFunc(r.holding, (*reader).isDone) {
		return len(r.moved) > 0
	}
	for _, x := range r.moved {
		x.moved = false
		if x.stage != silent {
			r.report(x, s)
		}
	}
	clear(r.moved)
	r.moved = r.moved[:0]
	r.holding = slices.DeleteFunc(r.holding, func(x *reader) bool { return x.stage == silent })
	return false
}

// isDone reports whether a reader's client will settle nothing more.
func (x *reader) isDone() bool {
	return x.stage >= finishing || (x.stage == stopped && x.batches.Len() == 0 && len(x.uncommitted) == 0)
}

// report sends a reader's news. r.mu is held.
func (r *Readers) report(x *reader, s Session) {
	note, channel := x.news, x.channel
	if x.ended && note.Turn == 0 { // another consumer may have its tag
		return
	}
	if x.to != nil {
		s, channel = x.to.Owner()
	}
	x.news = entry.ReaderNote{Turn: note.Turn, Queue: note.Queue}
	at := min(r.settledUpTo(x), x.returned)
	for _, lowest := range x.uncommitted {
		at = min(at, lowest)
	}
	if at > x.told {
		x.told = at
		if note.Turn == 0 {
			s.Progress(channel, x.name, at)
		} else {
			note.Offset = at
		}
	}
	if note.Last = note.Turn != 0 && x.isDone(); note.Last {
		x.stage = silent
	}
	if note != x.news {
		note.Channel, note.Tag = channel, x.name
		s.Note(&note)
	}
}

// noteMoved marks a stream consumer as possibly having progress to report to the state machine.
// r.mu is held.
func (r *Readers) noteMoved(x *reader) {
	if !x.moved {
		x.moved = true
		r.moved = append(r.moved, x)
	}
}

// settledUpTo returns the offset of the reader's first message that is not settled, or of the one
// that comes next. r.mu is held.
func (r *Readers) settledUpTo(x *reader) uint64 {
	lowest, c := x.next, r.channels[x.channel]
	for e := x.batches.Front(); e != nil; e = e.Next() {
		b := e.Value.(*batch)
		at := c.find(b.first)
		for c.lent[at].to != b {
			at++
		}
		lowest = min(lowest, c.lent[at].offset)
		if x.again == nil { // only a rewind across a resume puts a lower one later
			break
		}
	}
	return lowest
}
