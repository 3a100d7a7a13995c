package stomp

import (
	"slices"
	"strconv"

	"github.com/understudy-mq/understudy/amqp/endpoint"
	"github.com/understudy-mq/understudy/amqp/internal/frontend"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/session"
)

// sender encodes the state machine's events and the connection's own replies as frames. It belongs
// to the writing goroutine. Over WebSocket, each frame is a write of its own.
type sender struct {
	*shared
	call func(func(*receiver)) // schedules work on the reading goroutine

	version   string
	sessionID string
	numbers   bool // deliveries have the header x-message-number
	connected bool // CONNECTED was sent
	closed    bool

	arrived       [resultKinds]uint64
	answered      uint64                   // 1 between the return of a SEND and its confirm, and otherwise 0
	subscriptions map[string]*subscription // by consumer tag
	created       string                   // the new queue of a subscription that has no consumer yet
	reports       endpoint.Reports
	traced        endpoint.Traced

	buf []byte
	err error // the first write error
}

// onReceiver is output that continues on the reading goroutine.
type onReceiver func(*receiver)

func (f onReceiver) send(s *sender) { s.call(f) }

// Send implements endpoint.Sender.
func (s *sender) Send(events []session.Event, notices []endpoint.Notice) error {
	frontend.Merge(events, notices, s.events, s.notice)
	s.write()
	return s.err
}

func (s *sender) events(events []session.Event) {
	for i := range events {
		// After the close of a drain, the receiver may still wait for the result of a COMMIT.
		if e := &events[i]; !s.closed || (!s.conn.Ending() && e.Kind != core.EffectDelivered) {
			s.event(e)
		}
	}
}

func (s *sender) notice(frame any) {
	if o, ok := frame.(output); ok {
		o.send(s)
	}
}

// Heartbeat implements endpoint.Sender.
func (s *sender) Heartbeat() error {
	if s.connected {
		s.buf = append(s.buf, '\n')
		s.write()
	}
	return s.err
}

// Report implements endpoint.Sender.
func (s *sender) Report(all bool) (left bool) { return s.reports.Tell(all, s.conn.Session()) }

// Rest implements endpoint.Sender.
func (s *sender) Rest() { s.buf = nil }

// Closed implements endpoint.Sender.
func (s *sender) Closed() bool { return s.closed }

// close ends the connection after the frames so far. STOMP has no reply to a close.
func (s *sender) close() {
	s.closed = true
	if s.conn.Status().Parting.Load() {
		return
	}
	s.conn.Status().Closing.Store(true)
	s.call(func(r *receiver) { r.phase = finished })
}

func (s *sender) write() {
	if s.buf, s.err = s.reports.WriteOut(s.conn, s.buf, s.err); s.err == nil {
		s.traced.Written()
	}
}

// frame encodes f. parts are the pieces of a large body that precede f.body.
func (s *sender) frame(f *frame, parts [][]byte) {
	if s.closed {
		return
	}
	size := len(f.body)
	for _, p := range parts {
		size += len(p)
	}
	if size > 0 {
		f.add("content-length", strconv.Itoa(size))
	}
	end := "\x00"
	if s.opts.STOMP.TrailingLF {
		end = "\x00\n"
	}
	s.buf = slices.Grow(appendHead(s.buf, f, s.version), size+len(end))
	for _, p := range parts {
		s.buf = append(s.buf, p...)
	}
	s.buf = append(s.buf, f.body...)
	s.buf = append(s.buf, end...)
	if len(s.buf) >= endpoint.WriteBytes || s.conn.WebSocket() {
		s.write()
	}
}

func (s *sender) event(e *session.Event) {
	switch e.Kind {
	case core.EffectDelivered:
		s.deliver(e)
	case core.EffectConfirmed, core.EffectNacked:
		s.arrive(confirmed, uint64(e.Count)-s.answered, e)
		s.answered = 0
	case core.EffectReturned: // never of a transaction, whose commit fails instead
		s.returned.Add(1)
		s.arrive(confirmed, 1, e)
		s.answered = 1
	case core.EffectReply:
		s.reply(e)
	case core.EffectReading:
		s.conn.Readers().Change(e, s.conn.Session(), 0, nil)
	case core.EffectTimedOut: // STOMP has no frame for it
		frontend.LogTimeout(s.conn.Log(), e)
	case core.EffectConsumerCancelled:
		s.cancelled(e)
	case core.EffectRefused:
		s.conn.Status().Closing.Store(true) // no frame may use the channel that discardQueue reopens
		s.reports.Fail(e.Channel, s.conn.Session(), s.write)
		if name := s.created; name != "" && e.Channel == mainChannel {
			s.call(func(r *receiver) { r.discardQueue(name) })
		}
		refusal(e.Code, "%s", e.Text).send(s)
	}
}

func (s *sender) reply(e *session.Event) {
	switch e.Command {
	case entry.KindQueueDeclare:
		if e.Count == 1 {
			s.created = e.Name
		}
	case entry.KindConsume, entry.KindCancel, entry.KindConfirmSelect:
		s.created = ""
		s.arrive(applied, 1, e)
	case entry.KindDischarge:
		s.arrive(committed, 1, e)
	}
}

// arrive counts results, and sends the replies that have waited for them.
func (s *sender) arrive(kind result, count uint64, e *session.Event) {
	s.arrived[kind] += count
	for {
		x, resumes := s.replies.take(&s.arrived)
		if resumes {
			s.call((*receiver).FlowChanged)
		}
		switch {
		case x.output == nil:
			return
		case x.kind == confirmed && (e.Kind == core.EffectNacked || e.Kind == core.EffectReturned):
			rejection(x.output.(receipt), e).send(s)
		default:
			x.send(s)
		}
	}
}

// rejection returns the error that replaces the receipt of a message which was not stored.
func rejection(id receipt, e *session.Event) *fault {
	err := skipped("Message rejected", "queue '%s' has rejected the message: it is full, or has a duplicate", e.Name)
	if e.Kind == core.EffectReturned {
		err.text = "the queue was deleted or has expired: send the message again, which declares it"
	} else if e.Name == "" {
		err.text = "the message is too old to be checked for duplicates"
	}
	err.about = header{"receipt-id", string(id)}
	return err
}

// cancelled reports a subscription that the broker has ended.
func (s *sender) cancelled(e *session.Event) {
	sub := s.subscriptions[e.Name]
	if sub == nil {
		return
	}
	s.endSubscription(sub)
	err := skipped("Server cancelled subscription", "the subscription's queue was deleted or cannot be read: subscribe again")
	err.about = header{"subscription", sub.tag[len(tagByID):]}
	err.send(s)
}

func (s *sender) endSubscription(sub *subscription) {
	delete(s.subscriptions, sub.tag)
	sub.cancelled.Store(true)
	s.call(func(r *receiver) {
		r.forget(sub)
		r.requeue(sub)
	})
}
