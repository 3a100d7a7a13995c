package v10

import (
	"io"
	"log/slog"

	"github.com/understudy-mq/understudy/amqp/endpoint"
	"github.com/understudy-mq/understudy/amqp/internal/frontend"
	"github.com/understudy-mq/understudy/amqp/v10/wire"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/core/message/amqp10"
	"github.com/understudy-mq/understudy/session"
)

// windowMax is the outgoing window that the broker announces, which is effectively unlimited.
const windowMax = 1<<31 - 1

// outSession is the state of an AMQP 1.0 session that the connection's writing goroutine keeps.
type outSession struct {
	channel uint16
	next    uint32 // id of the next transfer
	window  int64  // transfers left in the client's incoming window
	shut    bool   // the client may send no transfers
	*counts
	current outgoing            // the partly sent message; its link is nil if there is none
	waiting []held              // entries queued after the current message
	first   int                 // index of the first unsent entry in waiting
	stale   load                // the waiting entries of links that have ended
	links   map[uint16]*outLink // by channel of the state machine
}

// outLink is the state of a link that the connection's writing goroutine keeps.
type outLink struct {
	*link
	session   *outSession
	answer    *wire.Attach     // the broker's attach; nil once it is sent
	end       *wire.Detach     // the detach to send when the link's channel is closed
	ended     bool             // nothing more is sent on the link
	returned  bool             // a publisher's next message found no queue
	answered  uint64           // number of a publisher's messages that have an outcome
	count     uint32           // a consumer's delivery-count
	questions []creditQuestion // pending requests to the state machine about a consumer's credit
	last      outSectionCache  // the sections of a consumer's last delivery
	stream    *streamCredit    // nil unless the link consumes a stream
	browsing  *browsing        // nil unless the link browses a queue
	waiting   load             // the link's share of outSession.waiting
	undrained bool             // the link is in sender.undrained

	responses []response // responses from /management that wait for credit
	limit     uint64     // the client's cumulative credit for responses
	responded uint64     // credit that responses and drains have used
}

// sender encodes the state machine's events and the connection's own replies (notices) as frames.
// It belongs to the writing goroutine.
type sender struct {
	log    *slog.Logger
	shared *shared
	get    func() endpoint.Session
	call   func(func(*receiver)) // schedules a function on the reading goroutine
	w      io.Writer

	buf       []byte
	err       error // the first write error
	sessions  map[uint16]*outSession
	links     map[uint16]*outLink // by channel of the state machine
	recent    *outLink            // link of the last delivery
	reports   endpoint.Reports
	traced    endpoint.Traced
	outcomes  outcomes
	rejected  rejection
	encoded   []*link           // links with deliveries in buf that this side acknowledges
	undrained []*outLink        // links whose drain must be requested again
	calls     map[uint16]caller // by channel
	closed    bool
	held      int // octets of records that wait in all sessions
	begun     int // octets of the partly sent records that wait for a window
	answers   int // flow replies that wait in all sessions

	refusalRun int // number of consecutive refused attaches

	record   message.Record // scratch
	transfer wire.Transfer
	tag      [8]byte

	receivedTime bool // endpoint.Options.ReceivedTime

	remote   frontend.Remote // nil unless the front end runs in a sidecar
	probed   bool            // remote is valid
	reported int             // the waiting bytes of which remote last learnt
	stalled  bool            // remote gets no deliveries because of them
}

func newSender(log *slog.Logger, sh *shared, s func() endpoint.Session, call func(func(*receiver)), w io.Writer) *sender {
	return &sender{log: log, shared: sh, get: s, call: call, w: w, sessions: map[uint16]*outSession{}, calls: map[uint16]caller{},
		links: map[uint16]*outLink{}}
}

// Send implements endpoint.Sender.
func (s *sender) Send(events []session.Event, notices []endpoint.Notice) error {
	if !s.probed {
		own := s.get()
		s.probed = own != nil
		s.remote, _ = own.(frontend.Remote)
	}
	frontend.Merge(events, notices, s.events, s.notice)
	s.tellOutcomes()
	s.write()
	if s.remote != nil {
		s.reportSent(events)
	}
	return s.err
}

// reportSent lets a remote session pass on more deliveries, in place of those that no longer wait here.
func (s *sender) reportSent(events []session.Event) {
	bytes := 0
	for i := range events {
		if e := &events[i]; e.Kind == core.EffectBrowsed || (e.Kind == core.EffectDelivered && !endpoint.OfStream(e.Tag)) {
			bytes += int(e.Size)
		}
	}
	if waiting := s.held + s.begun; bytes != 0 || waiting != s.reported || s.stalled {
		s.reported = waiting
		s.stalled = s.remote.Sent(bytes, waiting)
	}
}

func (s *sender) events(events []session.Event) {
	for i := 0; i < len(events) && !s.closed; i++ {
		s.event(&events[i])
	}
}

func (s *sender) notice(x any) {
	if n, ok := x.(notice); ok && !s.closed {
		n.send(s)
		s.room()
	}
}

func (s *sender) write() {
	if s.buf, s.err = s.reports.WriteOut(s.w, s.buf, s.err); s.err == nil {
		s.traced.Written()
		s.acknowledgeWritten()
	}
}

func (s *sender) room() {
	if len(s.buf) >= endpoint.WriteBytes {
		s.write()
	}
}

// Rest implements endpoint.Sender. It drops the last record, which would keep its log entry in
// memory.
func (s *sender) Rest() {
	s.buf = nil
	s.record = message.Record{}
}

// Closed implements endpoint.Sender.
func (s *sender) Closed() bool { return s.closed }

// Report implements endpoint.Sender.
func (s *sender) Report(all bool) (left bool) {
	left = s.reports.Tell(all, s.get())
	if !left && len(s.undrained) > 0 && !s.stalled { // a drain would be requested again and again during a stall
		for _, l := range s.undrained {
			if l.undrained = false; !l.ended {
				s.call(func(r *receiver) { r.drain(l.link) })
			}
		}
		s.undrained = nil
	}
	return left
}

// Heartbeat implements endpoint.Sender.
func (s *sender) Heartbeat() error {
	if !s.closed {
		dst, at := wire.BeginFrame(s.buf, wire.TypeAMQP, 0)
		s.buf = wire.FinishFrame(dst, at, 0)
		s.write()
	}
	return s.err
}

func (s *sender) frame(kind byte, channel uint16, x wire.Composite) {
	s.buf = wire.AppendFrame(s.buf, kind, channel, x)
}

// flow adds the session's windows to f, and sends it.
func (s *sender) flow(x *outSession, f *wire.Flow) {
	f.NextIncomingID = wire.Some(x.told.Load())
	f.IncomingWindow = windowFrames
	if x.shut {
		f.IncomingWindow = 0
	}
	f.NextOutgoingID = x.next
	f.OutgoingWindow = windowMax
	s.frame(wire.TypeAMQP, x.channel, f)
}

// event handles one event of the state machine.
func (s *sender) event(e *session.Event) {
	if l := s.recent; l != nil && e.Kind == core.EffectDelivered && l.channel == e.Channel && !l.ended {
		s.hold(l, nil, e)
		return
	}
	if e.Kind == core.EffectRefused && (e.Code.Hard() || e.Channel == 0) {
		s.shared.Closing.Store(true)
		s.notice(closeNotice{&wire.Close{Error: encoded(refused(e.Code, e.Text))}})
		return
	}
	if c := s.calls[e.Channel]; c != nil {
		c.hear(s, e)
		return
	}
	l := s.links[e.Channel]
	if l == nil {
		return
	}
	if e.Kind == core.EffectReply && e.Command == entry.KindChannelClose {
		s.over(l)
		return
	}
	if l.ended {
		return
	}
	switch e.Kind {
	case core.EffectDelivered:
		s.recent = l
		s.hold(l, nil, e)
	case core.EffectReading:
		s.read(l, e)
	case core.EffectConfirmed:
		s.answer(l, e.Count, accepted)
	case core.EffectNacked:
		s.answer(l, e.Count, s.rejected.by(e.Name))
	case core.EffectReturned:
		l.returned = true
	case core.EffectStatus:
		if l.answer != nil {
			l.answer.Unsettled = unsettledOf(e.Status)
		}
	case core.EffectReply:
		s.attached(l, e)
		s.asked(l, e)
		if e.Command == entry.KindBrowse {
			l.browsing.answered(e.Active)
		}
	case core.EffectBrowsed:
		l.browsing.page = append(l.browsing.page, *e)
	case core.EffectActive:
		s.hold(l, &creditQuestion{link: l.link, active: activity(e.Active)}, e)
	case core.EffectTimedOut:
		if s.remote == nil {
			frontend.LogTimeout(s.log, e)
		}
		s.hold(l, &creditQuestion{link: l.link}, e) // the dispositions must follow the transfers
	case core.EffectRefused:
		s.refuse(l, refused(e.Code, e.Text))
	case core.EffectConsumerCancelled:
		s.refuse(l, cancelled(l, e))
	}
}

// cancelled returns why a link's consumer has ended.
func cancelled(l *outLink, e *session.Event) *fault {
	if e.Code == core.CodeInternalError {
		return refuse(internalError, "the stream of link %q cannot be read: see the node's log", l.name)
	}
	return refuse(resourceDeleted, "queue of link %q was deleted", l.name)
}

// attached sends the broker's attach frame if e is the reply to the link's last setup command.
func (s *sender) attached(l *outLink, e *session.Event) {
	if l.answer == nil || (e.Command != entry.KindConfirmSelect && e.Command != entry.KindConsume && e.Command != entry.KindBrowse) {
		return
	}
	s.frame(wire.TypeAMQP, l.session.channel, l.answer)
	l.answer = nil
	s.refusalRun = 0
	if l.publisher {
		s.grant(l, true)
	} else if e.Command == entry.KindConsume {
		s.call(func(r *receiver) { r.started(l.link) })
	}
}

// credited sends a flow frame with a consumer's credit, after the deliveries that used it. If the
// state machine could not finish a drain because earlier deliveries are still unwritten, the drain
// is requested again once more has been written.
func (s *sender) credited(l *outLink, q *creditQuestion, e *session.Event) {
	if l.stream != nil {
		l.stream.asked(q.drain)
		return
	}
	if q.drain && e.Count > 0 {
		if !l.undrained {
			l.undrained = true
			s.undrained = append(s.undrained, l)
		}
		return
	}
	l.count = uint32(e.Tag) // a drain advances delivery-count by the unused credit
	s.flow(l.session, &wire.Flow{
		Handle:        wire.Some(l.handle),
		DeliveryCount: wire.Some(l.count),
		LinkCredit:    wire.Some(e.Count),
		Available:     wire.Some(e.Messages),
		Drain:         q.drain,
		Properties:    q.active,
	})
}

// activity returns the flow properties that tell a consumer whether it is its queue's active one.
func activity(active bool) []byte {
	return amqp10.Append(nil, amqp10.Map{{Key: amqp10.Symbol("rabbitmq:active"), Value: active}})
}

// refuse detaches a link with an error, and tells the reading goroutine to remove it.
func (s *sender) refuse(l *outLink, f *fault) {
	s.tellOutcomes()
	s.detach(l, &wire.Detach{Handle: l.handle, Closed: true, Error: encoded(f)})
	s.silence(l)
	channel := l.session.channel
	s.call(func(r *receiver) { r.lost(channel, l.link) })
}

// over ends a link whose channel the state machine has closed.
func (s *sender) over(l *outLink) {
	s.tellOutcomes()
	if l.presettled && !l.publisher && !l.acknowledges { // deliveries may have waited for the client's window
		s.reports.LeaveOut(l.channel)
	}
	s.reports.Finish(l.channel, s.get(), s.write)
	if !l.ended && l.end != nil {
		s.detach(l, l.end)
	}
	s.silence(l)
	l.session.deliveries.forget(l.channel, func(delivery) {})
	delete(s.links, l.channel)
	delete(l.session.links, l.channel)
	if l.kept != nil {
		s.call(func(r *receiver) { r.part(l.link) })
	} else {
		s.shared.release(l.channel)
	}
	s.pump(l.session)
}
