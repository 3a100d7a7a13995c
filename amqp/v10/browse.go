package v10

import (
	"slices"
	"time"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/internal/limits"
	"github.com/understudy-mq/understudy/internal/panics"
	"github.com/understudy-mq/understudy/session"
)

const (
	// browsedMax limits a session's unsettled deliveries when it browses a queue. The state machine
	// does not track browsed copies, so nothing else bounds them.
	browsedMax = 1 << 20
	// watchInterval is the time between checks for new messages for browsers at the end of their
	// queue, and watchBatch how many of a connection's are checked each time.
	watchInterval = 100 * time.Millisecond
	watchBatch    = 100
)

// browsing is the sender's end of a link that gets copies of a queue's ready messages (DESIGN.md).
type browsing struct {
	linkCredit
	cursor     entry.Cursor
	page       []session.Event // browsed messages that are not sent yet
	asked      int             // size of the page that was asked for and is not complete; 0 for none
	more       bool            // the queue may have messages after this page
	sparse     bool            // the last page had messages that were skipped
	queued     bool            // the browser has an entry in outSession.waiting
	watched    bool            // the receiver checks the queue for new messages
	unreadable uint64          // number of the last message that could not be read
}

// browseNotice makes a browser check for messages, after a flow frame or a change of its queue.
type browseNotice struct {
	*link
	flow, drain, echo bool
}

func (n browseNotice) send(s *sender) {
	l := s.links[n.channel]
	if l == nil || l.link != n.link || l.ended {
		return
	}
	b := l.browsing
	if n.flow {
		b.draining = n.drain
	} else {
		b.watched = false
	}
	if n.echo && !n.drain && l.answer == nil {
		b.tell(false)
	}
	b.more = b.more || n.drain || !n.flow
	b.advance()
	s.pump(l.session)
}

// answered continues browsing once the state machine has returned a whole batch (page) of the
// queue's messages. The first such reply completes the attach. A remote session can shorten a page.
func (b *browsing) answered(shortened bool) {
	b.more = b.more || shortened || len(b.page) == b.asked
	b.asked = 0
	b.advance()
	b.s.pump(b.l.session)
}

// advance takes a queue browser's next step, as its credit allows: it queues fetched messages,
// fetches more, completes a drain or waits for new messages. The caller must then send the
// session's queued output.
func (b *browsing) advance() {
	switch {
	case b.l.ended || b.l.answer != nil || b.asked > 0 || b.queued || b.l.session.current.link == b.l:
	case b.left() == 0:
		b.dropPage() // the page would be stale by the time that credit arrives
		if b.draining {
			b.drained()
		}
	case len(b.page) > 0:
		b.queued = true
		b.s.enqueue(b.l, nil, &session.Event{Kind: core.EffectBrowsed})
	case b.more:
		b.ask()
	case b.draining:
		b.drained()
	case !b.watched:
		b.watched = true
		b.s.call(func(r *receiver) { r.watch(b.l.link) })
	}
}

func (b *browsing) dropPage() {
	b.more = b.more || len(b.page) > 0
	b.page = nil
}

// ask requests the next batch of messages to browse from the state machine.
func (b *browsing) ask() {
	b.asked = core.BrowsePageMax
	if !b.sparse {
		b.asked = min(b.asked, int(b.left()))
	}
	b.more = false
	b.sparse = false
	b.page = nil
	l := b.l.link
	cmd := &entry.Browse{Ref: entry.Ref{Channel: b.l.channel}, After: slices.Clone(b.cursor), Count: uint32(b.asked)}
	b.s.call(func(r *receiver) {
		if in := r.attached.find(l); in != nil {
			cmd.Queue = in.at.queue
			in.seen = r.counts(in)
			r.session.Do(cmd)
		}
	})
}

// turn starts sending the next fetched message that passes the browser's filter, and reports
// whether there is one.
func (b *browsing) turn() bool {
	for b.queued = false; len(b.page) > 0 && b.left() > 0; {
		e := b.page[0]
		wanted, err := b.load(&e)
		if err != nil {
			b.cannotRead(e.Number, err)
			break
		}
		b.page = b.page[1:]
		b.cursor.Advance(int(e.Count), e.Number)
		if b.sparse = b.sparse || !wanted; !wanted {
			continue
		}
		if !b.l.presettled {
			if f := b.l.session.deliveries.checkRoom(); f != nil {
				b.s.refuse(b.l, f)
				return false
			}
		}
		e.Kind = core.EffectDelivered
		e.Tag = b.given + 1
		e.NoAck = b.l.presettled
		return b.s.start(b.l.session, b.l, &e)
	}
	b.advance()
	return false
}

// load reads a message's record and reports whether it is to be sent.
func (b *browsing) load(e *session.Event) (wanted bool, err error) {
	if !e.Active {
		return false, nil
	}
	head := *e
	head.Parts = nil
	if e.Record, _, err = b.s.get().Content(&head); err != nil || b.l.selector == nil {
		return true, err
	}
	var r message.Record
	if err := message.ParseRecord(e.Record, &r); err != nil {
		return false, err
	}
	wanted, gaveUp := core.Decide(b.l.selector, &r)
	if gaveUp {
		limits.LikeSteps.Report(b.s.log, "the selector of a queue browser")
	}
	return wanted, nil
}

// cannotRead fetches the list of messages to browse again after one could not be read, since it may
// have been consumed and deleted meanwhile. If the state machine lists it a second time, it is
// damaged.
func (b *browsing) cannotRead(number uint64, err error) {
	b.dropPage()
	if b.unreadable == number {
		b.s.log.Error("cannot read a message", "channel", b.l.channel, "number", number, "error", err)
		b.s.refuse(b.l, refuse(internalError, "cannot read message %d: see the node's log", number))
	}
	b.unreadable = number
}

// queueCounts tells a browser whether its queue may have more messages.
type queueCounts struct {
	exists    bool
	published uint64
	ready     int
}

func (r *receiver) counts(l *inLink) queueCounts {
	q, ok := r.look.Queue(r.vhost, l.at.queue)
	return queueCounts{exists: ok, published: q.Counters.Published, ready: q.Ready}
}

// hasChanged reports whether a browser's queue has got a new or a requeued message since the last look, or is gone.
func (r *receiver) hasChanged(l *inLink) bool {
	before := l.seen
	l.seen = r.counts(l)
	return l.seen.exists != before.exists || l.seen.published != before.published || l.seen.ready > before.ready
}

// watch polls a browser's queue until it changes. Polling reads this node's state and writes no log
// entry.
func (r *receiver) watch(l *link) {
	if r.watched = append(r.watched, l); len(r.watched) == 1 {
		r.checkLater()
	}
}

func (r *receiver) checkLater() {
	time.AfterFunc(watchInterval, func() {
		defer panics.Recover(r.log, panics.Connection, nil)
		r.call((*receiver).checkWatched)
	})
}

func (r *receiver) checkWatched() {
	for range min(len(r.watched), watchBatch) {
		l := r.attached.find(r.watched[0])
		switch r.watched = r.watched[1:]; {
		case l == nil:
		case !r.hasChanged(l):
			r.watched = append(r.watched, l.link)
		default:
			r.out.Notify(browseNotice{link: l.link})
		}
	}
	if len(r.watched) > 0 {
		r.checkLater()
	}
}
