package v10

import (
	"slices"
	"sync/atomic"

	"github.com/understudy-mq/understudy/amqp/endpoint"
	"github.com/understudy-mq/understudy/amqp/v10/wire"
	"github.com/understudy-mq/understudy/core/entry"
)

// counts is the state of an AMQP 1.0 session that the reading and writing goroutines both use.
type counts struct {
	deliveries deliveries    // deliveries to the client
	told       atomic.Uint32 // the next-incoming-id that the client was last sent
}

// inSession is the state of an AMQP 1.0 session that the connection's reading goroutine keeps.
type inSession struct {
	*counts
	channel  uint16
	links    map[uint32]*inLink // by handle
	gone     map[uint32]bool    // handles of links that have ended; true while the client does not know yet
	defaults map[uint16]outcome // the links' default outcomes, by channel; released if absent
	ended    bool               // the broker has sent end, and discards all frames except the client's end
	incoming uint32             // id of the next transfer
	renewed  uint32             // the value of incoming when the window was last renewed
	shut     bool               // the incoming window is 0, because publishers are blocked
}

// publishes reports whether the session has a link that publishes messages. Other sessions keep
// their window during an alarm, so that they can commit and use /management to drain queues.
func (s *inSession) publishes() bool {
	for _, l := range s.links {
		if l.publishes() {
			return true
		}
	}
	return false
}

func (l *inLink) publishes() bool { return l.publisher && !l.at.management && !l.at.coordinator }

// renewWindow gives the client a window that starts at its next transfer.
func (r *receiver) renewWindow(s *inSession) {
	s.renewed = s.incoming
	r.out.Notify(incomingNotice{s.channel, s.incoming, s.shut})
}

// sessionFrame handles a frame of an open connection.
func (r *receiver) sessionFrame(channel uint16, code wire.Code, list, payload []byte) *fault {
	if r.recent == nil || r.recent.channel != channel {
		r.recent = r.sessions[channel]
	}
	s := r.recent
	if code == wire.CodeBegin {
		return r.begin(channel, list)
	}
	if s == nil {
		return refuse(notAllowed, "%v on channel %d, which has no session", code, channel)
	}
	if code == wire.CodeEnd {
		r.endedByClient(s)
		return nil
	}
	if s.ended {
		return nil
	}
	f := r.linkFrame(s, code, list, payload)
	if f != nil && f.condition != decodeError && f.condition != framingError {
		r.end(s, f)
		return nil
	}
	return f
}

// linkFrame handles a frame within a session. A fault ends the session, or the connection if the
// frame is malformed.
func (r *receiver) linkFrame(s *inSession, code wire.Code, list, payload []byte) *fault {
	switch code {
	case wire.CodeTransfer:
		if err := wire.DecodeList(list, &r.x); err != nil {
			return malformed(err)
		}
		return r.transfer(s, &r.x, payload)
	case wire.CodeDisposition:
		if err := wire.DecodeList(list, &r.states); err != nil {
			return malformed(err)
		}
		return r.disposition(s, &r.states)
	case wire.CodeFlow:
		if err := wire.DecodeList(list, &r.flow); err != nil {
			return malformed(err)
		}
		return r.flowed(s, &r.flow)
	case wire.CodeAttach:
		return r.attach(s, list)
	case wire.CodeDetach:
		return r.detachedByClient(s, list)
	}
	return refuse(notAllowed, "%v is not valid within a session", code)
}

func (r *receiver) begin(channel uint16, list []byte) *fault {
	var x wire.Begin
	if err := wire.DecodeList(list, &x); err != nil {
		return malformed(err)
	}
	switch {
	case channel > channelMax:
		return refuse(framingError, "channel %d is above channel-max (%d)", channel, channelMax)
	case r.sessions[channel] != nil:
		return refuse(notAllowed, "channel %d already has a session", channel)
	}
	s := &inSession{counts: &counts{}, channel: channel, links: map[uint32]*inLink{}, gone: map[uint32]bool{},
		defaults: map[uint16]outcome{}, incoming: x.NextOutgoingID, renewed: x.NextOutgoingID}
	s.told.Store(x.NextOutgoingID)
	r.sessions[channel] = s
	r.out.Notify(beginNotice{channel, x.IncomingWindow, s.counts})
	return nil
}

// end ends a session after a client error.
func (r *receiver) end(s *inSession, f *fault) {
	r.log.Info("ending a session after a client error", "user", r.user, "channel", s.channel, "error", f)
	r.dropLinks(s)
	s.ended = true
	r.out.Notify(endNotice{s.channel, f})
}

// overrun ends a session whose client claims to have received more transfers than were sent.
func (r *receiver) overrun(channel uint16, c *counts, next uint32) {
	if s := r.sessions[channel]; s != nil && s.counts == c && !s.ended {
		r.end(s, refuse(windowViolation, "next-incoming-id %d is ahead of what was sent", next))
	}
}

func (r *receiver) endedByClient(s *inSession) {
	delete(r.sessions, s.channel)
	r.recent = nil
	if !s.ended {
		r.dropLinks(s)
		r.out.Notify(endNotice{channel: s.channel})
	}
}

// dropLinks drops all links of a session.
func (r *receiver) dropLinks(s *inSession) {
	for _, l := range s.links {
		r.drop(s, l)
	}
}

// drop releases a link's resources in the broker. The state machine's reply frees the link's
// channel number.
func (r *receiver) drop(s *inSession, l *inLink) {
	r.attached.remove(l)
	r.reportLinks(0)
	if a := &l.message; a.in != nil && a.pieces { // they stay on the transaction's channel
		a.in.rollbackCause = "a link has been detached amid one of its messages"
	}
	r.forget(&l.message)
	r.shared.Channels.Add(-1)
	if l.at.coordinator {
		r.dropTransactions(l)
	}
	if r.ended != nil {
		r.ended[l.channel]++
	}
	if l.reads.Load() {
		r.shared.readers.CloseChannel(l.channel, r.session)
	}
	if t := r.session.termini[l.channel]; t != nil {
		if t.closed = l.closed; !l.closed {
			r.session.of(l.channel).Do(&entry.SessionStatus{}) // the reply ends the link, and the terminus is kept
			return
		}
	}
	r.settleByDefault(s, l)
	ref := entry.Ref{Channel: l.channel}
	if l.at.own {
		r.session.Do(&entry.QueueDelete{Ref: ref, Name: l.at.queue, NoWait: true})
	}
	r.session.Do(&entry.ChannelClose{Ref: ref, Reply: true})
}

// untold returns a link's default outcome, for deliveries to which the client gives none.
func (s *inSession) untold(channel uint16) outcome {
	if how, ok := s.defaults[channel]; ok {
		return how
	}
	return outcome{Outcome: entry.Released | entry.ByBroker}
}

// settleByDefault applies the source's default outcome to a link's unsettled deliveries.
func (r *receiver) settleByDefault(s *inSession, l *inLink) {
	r.acknowledgeUpTo(l, l.encodedUpTo.Swap(0)) // the client may have read a write that has not returned yet
	if l.reads.Load() {
		delete(s.defaults, l.channel)
	}
	if l.kept != nil && !l.closed {
		return
	}
	if how, ok := s.defaults[l.channel]; ok {
		s.deliveries.forget(l.channel, func(d delivery) { r.settle(d, how) })
		delete(s.defaults, l.channel)
	}
}

// flowed handles a flow frame, which updates the session's window and optionally a link's credit.
func (r *receiver) flowed(s *inSession, x *wire.Flow) *fault {
	r.out.Notify(windowNotice{channel: s.channel, next: x.NextIncomingID, window: x.IncomingWindow, echo: x.Echo && !x.Handle.Set})
	if !x.Handle.Set {
		return nil
	}
	l := s.links[x.Handle.Value]
	_, gone := s.gone[x.Handle.Value]
	switch {
	case l == nil && gone: // some clients send a flow for a link that they have detached
		return nil
	case l == nil:
		return refuse(unattachedHandle, "flow of link %d, which is not attached", x.Handle.Value)
	case l.publisher:
		if x.Echo {
			r.out.Notify(creditNotice{l.link})
		}
		return nil
	}
	if claimsDeferred(x) {
		return refuse(notImplemented, "%s is not supported: wait for the message's delivery time, or release it through the HTTP API",
			deferralTokens)
	}
	l.count += uint64(int64(int32(x.DeliveryCount.Or(0) - uint32(l.count)))) // delivery-count wraps at 32 bits
	credit := l.count + uint64(x.LinkCredit.Or(0))
	before := l.credit.Swap(credit)
	if l.at.management {
		r.out.Notify(limitNotice{l.link, credit, x.Drain, x.Echo})
		return nil
	}
	if l.browses {
		r.out.Notify(browseNotice{l.link, true, x.Drain, x.Echo})
		return nil
	}
	if x.Drain {
		r.drain(l.link)
		return nil
	}
	if x.Echo {
		r.out.Notify(creditQuestion{link: l.link})
	} else if l.reads.Load() {
		r.shared.readers.Wake()
		return nil
	}
	r.grant(l, before, x)
	return nil
}

// grant submits a consumer's credit to the state machine. An increase of less than a quarter may be
// delayed for batching, as settlements are.
func (r *receiver) grant(l *inLink, before uint64, x *wire.Flow) {
	if l.starting && !x.Echo {
		return
	}
	cmd := &entry.Credit{Ref: entry.Ref{Channel: l.channel}, Count: l.credit.Load(), Echo: x.Echo}
	if !x.Echo && l.kept == nil && cmd.Count > before && 4*(cmd.Count-l.hurried) < uint64(x.LinkCredit.Or(0)) {
		r.session.DoLater(cmd)
		return
	}
	l.hurried = cmd.Count
	r.session.Do(cmd)
}

// drain asks the state machine to use or discard a consumer's remaining credit.
func (r *receiver) drain(l *link) {
	r.out.Notify(creditQuestion{link: l, drain: true})
	r.session.Do(&entry.Credit{Ref: entry.Ref{Channel: l.channel}, Count: l.credit.Load(), Drain: true})
}

// disposition handles a disposition frame from the client.
func (r *receiver) disposition(s *inSession, x *wire.Disposition) *fault {
	if !x.Receiver {
		return nil // a publisher's settlement needs no action: the broker forgot the transfer with its outcome
	}
	t, state, f := r.inTransaction(x.State)
	if f != nil {
		return f
	}
	told, terminal, f := outcomeOf(state)
	if untold := state == nil && x.Settled; f != nil || (!terminal && !untold) {
		return f
	}
	if told.declined {
		told.Outcome = entry.Declined
	}
	if x.Settled && t == nil && terminal && told.remarks == "" && !r.shared.readers.Any() {
		r.settleRuns(s, x, told.Outcome)
		return nil
	}
	var second answers
	s.deliveries.settle(x.First, x.Last.Or(x.First), func(id uint32, d delivery) {
		how := told
		if !terminal {
			how = s.untold(d.channel)
		}
		if !x.Settled {
			second.add(id, d.channel)
		}
		if t != nil && !endpoint.OfStream(d.tag) && d.tag != browsedTag {
			t.settle(d, how, r.ended[d.channel])
			return
		}
		if t != nil {
			r.shared.readers.SettlingIn(t.ending)
			defer r.shared.readers.SettlingIn(nil)
		}
		r.settle(d, how)
	})
	if second.channels != nil {
		r.settleSecond(&second, slices.Clone(x.State))
	}
	return nil
}

// settleRuns is the fast path for a settled disposition with a plain outcome. It settles
// consecutive deliveries with one command.
func (r *receiver) settleRuns(s *inSession, x *wire.Disposition, o entry.Outcome) {
	var first delivery
	var n uint64
	flush := func() {
		if n > 0 && first.tag != browsedTag {
			r.session.Settle(first.channel, o, false, first.tag, first.tag+n-1)
		}
	}
	s.deliveries.settle(x.First, x.Last.Or(x.First), func(_ uint32, d delivery) {
		if d.channel != first.channel || d.tag != first.tag+n {
			flush()
			first, n = d, 0
		}
		n++
	})
	flush()
}

// answers collects the dispositions that confirm a client's outcomes, as ranges of delivery ids for
// each link.
type answers struct {
	channels []uint16 // in the order of their first delivery
	runs     map[uint16][]wire.Disposition
}

// add includes a delivery in the dispositions to be sent. Its id must be above all those added
// before.
func (a *answers) add(id uint32, channel uint16) {
	if a.runs == nil {
		a.runs = map[uint16][]wire.Disposition{}
	}
	runs := a.runs[channel]
	n := len(runs)
	if n == 0 {
		a.channels = append(a.channels, channel)
	} else if runs[n-1].Last.Value+1 == id && id != 0 {
		runs[n-1].Last.Value = id
		return
	}
	a.runs[channel] = append(runs, wire.Disposition{First: id, Last: wire.Some(id), Settled: true})
}

// settleSecond settles deliveries for a client that waits for the broker to settle first. It sends
// a credit request for each link, whose reply proves that the state machine has applied the
// outcomes.
func (r *receiver) settleSecond(a *answers, state []byte) {
	for _, channel := range a.channels {
		l := r.attached.byChannel[channel]
		runs := a.runs[channel]
		if l == nil {
			continue
		}
		for i := range runs {
			runs[i].State = state
		}
		r.out.Notify(creditQuestion{link: l.link, settles: runs})
		r.session.Do(&entry.Credit{Ref: entry.Ref{Channel: channel}, Count: l.credit.Load(), Echo: true})
	}
}
