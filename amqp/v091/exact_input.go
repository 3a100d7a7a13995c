package v091

import (
	"context"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/understudy-mq/understudy/amqp/internal/exact"
	"github.com/understudy-mq/understudy/amqp/v091/wire"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/internal/reach"
	"github.com/understudy-mq/understudy/session"
)

// recordDelay is how long the records of early answers wait for a command with which to share a sync.
const recordDelay = 100 * time.Millisecond

// exactInput is the receiver's state of an exact session. It tracks which frames the submitted commands
// complete, and skips those that an earlier connection has completed.
type exactInput struct {
	progress // gaps is only scratch space
	session  *session.Exact
	receipt  exact.Receipt
	applied  appliedInput

	lease    entry.LeaseUpdate // the last one that was submitted
	redo     *redo             // nil unless lost input is being repeated
	doubtful uint64            // a lost primary may have applied the input before this offset

	resumed    bool
	recovering bool
	quiet      bool // the client has asked for fewer frames
	changed    bool // the next submit needs an entry.Advance
	inFrame    bool // stays set after a panic

	current  uint64            // the offset of the frame that is being processed
	oldGaps  map[uint16]uint64 // of the previous connection, until this one has read as far
	withheld []gap             // one for each frame of receiver.blocked
	begun    []*channel        // includes every channel with an incomplete message

	logged    uint64 // the end of the last frame that was not answered early
	repeatTo  uint64 // the previous connection has answered the requests up to here
	justEarly bool   // the last frame was answered early
	stopDelay func() // ends the wait of recordDelay; nil if there is none
}

// appliedInput passes the last core.EffectAdvanced from the sender to the receiver.
type appliedInput struct {
	mu           sync.Mutex
	stored, last uint64
	answersEarly bool
}

func (a *appliedInput) set(stored, last uint64, answersEarly bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.stored = stored
	a.last = last
	a.answersEarly = answersEarly
}

// mayAnswerEarly reports whether all earlier requests are applied, and the client has their replies.
func (x *exactInput) mayAnswerEarly() bool {
	a := &x.applied
	a.mu.Lock()
	defer a.mu.Unlock()
	// An early answer is in no transcript. If it passed a logged reply, the next node could not tell which the client has.
	caughtUp := a.stored >= x.logged && x.receipt.Received >= a.last && x.early.reply == nil
	// The client has the replies to repeated requests already, and would take another for that of its next request.
	repeats := x.recovering || x.redo != nil
	return a.answersEarly && caughtUp && !repeats
}

// exactFrame handles a frame of an exact session. last says that no further input has arrived.
func (r *receiver) exactFrame(f *wire.Frame, last bool) {
	x := r.exact
	id := frameMethod(f)
	x.justEarly = false
	if x.quiet && f.Type != wire.FrameHeartbeat { // the client now waits for marks, and some are sent only with heartbeats
		r.setPace(0)
	}
	switch kind := exact.KindOf(f); {
	case r.phase == closing && kind == exact.KindReceipt:
		r.takeLastReceipt(f)
		return
	case r.phase != running || f.Type == wire.FrameHeartbeat || (f.Channel == 0 && id == wire.IDConnectionClose):
		r.handle(f)
		return
	case kind == exact.KindReceipt:
		r.takeReceipt(f, last)
		return
	case kind == exact.KindQuery && r.tunnel != nil:
		if fault := r.takeQuery(f); fault != nil {
			r.refused(0, fault)
		}
		return
	case kind == exact.KindPace:
		r.takePace(f)
		return
	}
	x.changed = true
	x.current = x.read
	x.read += uint64(len(f.Payload) + wire.FrameOverhead)
	if id == exact.NoteID && f.Channel == 0 {
		if x.redo == nil || x.current >= x.redo.End { // the state machine has these deliveries
			return
		}
		exact.Small(exact.Decoder(f.Payload[4:]), &f.Channel) // the note must keep its place among its channel's frames
	}
	if x.current < x.taken && !x.inOldGap(f.Channel) {
		r.settleStreamsAgain(f)
		return
	}
	x.inFrame = true
	switch {
	case x.repeats():
		r.repeat(*f)
	case last && id != 0 && x.mayAnswerEarly():
		r.answerEarly(*f)
	default:
		x.logged = max(x.logged, x.read)
		r.handle(f)
	}
	x.inFrame = false
	if x.session.Full() {
		_ = r.session.Session.Flush() // the flush at the end of the burst returns the error again
	}
}

func (x *exactInput) inOldGap(channel uint16) bool {
	from, found := x.oldGaps[channel]
	return found && x.current >= from
}

// repeats reports whether the current frame is a request that the previous connection has answered early.
func (x *exactInput) repeats() bool { return x != nil && x.current < x.repeatTo && !x.recovering }

func (r *receiver) repeat(f wire.Frame) { r.exact.session.Repeat(func() { r.handle(&f) }) }

func (r *receiver) answerEarly(f wire.Frame) {
	x := r.exact
	reply := x.session.AnswerEarly(func() { r.handle(&f) })
	if reply == nil {
		x.logged = x.read
		return
	}
	x.early = earlyAnswer{from: x.logged, to: x.read, reply: reply}
	x.justEarly = true
	r.out.Notify(x.early)
}

func (r *receiver) takeReceipt(f *wire.Frame, last bool) {
	x := r.exact
	var next exact.Receipt
	if !exact.Decode(f, &next) || len(next.Reached) > reach.MaxBytes {
		r.refused(0, refuse(core.CodeSyntaxError, 0, "malformed receipt of an exact session"))
		return
	}
	// A submit begins with its receipt. That would make room for another delivery before the credit is withdrawn.
	if next.Credit == 0 && x.receipt.Credit > 0 && next.Written > x.receipt.Written && !next.Final && !next.Closing {
		x.receipt.Credit = 0
		x.changed = true
		_ = r.session.Session.Flush() // the flush at the end of the burst returns the error again
	}
	x.receipt = next
	x.changed = true
	if x.receipt.Answered >= x.early.to {
		x.early = earlyAnswer{}
	}
	if x.receipt.Closing {
		r.session.Hurry()
		r.out.Notify(markAtOnce{})
	}
	if last { // a receipt travels alone if deliveries may wait for it
		r.session.Hurry()
	}
	r.updateLease()
}

// takeLastReceipt notes what the application has got before the node's close. Otherwise the end of the session would
// repeat its latest auto-acknowledged deliveries.
func (r *receiver) takeLastReceipt(f *wire.Frame) {
	var last exact.Receipt
	if exact.Decode(f, &last) {
		r.exact.receipt.Written = last.Written
		r.exact.changed = true
	}
}

func (r *receiver) takePace(f *wire.Frame) {
	var pace exact.Pace
	if !exact.Decode(f, &pace) {
		r.refused(0, refuse(core.CodeSyntaxError, 0, "malformed pace of an exact session"))
		return
	}
	r.setPace(pace.Seconds)
}

// settleStreamsAgain gives the stream consumers a settlement whose commands are applied already.
func (r *receiver) settleStreamsAgain(f *wire.Frame) {
	id := frameMethod(f)
	if !r.readers.Any() || !settlesDeliveries(id) {
		return
	}
	m := wire.New(id)
	if m.Decode(f.Payload[4:]) != nil {
		return
	}
	tag := uint64(0)
	multiple := true
	switch m := m.(type) {
	case *wire.BasicAck:
		tag, multiple = m.DeliveryTag, m.Multiple
	case *wire.BasicNack:
		tag, multiple = m.DeliveryTag, m.Multiple
	case *wire.BasicReject:
		tag = m.DeliveryTag
		multiple = false
	}
	r.settleStreams(entry.Accepted, f.Channel, tag, multiple)
}

func settlesDeliveries(id wire.ID) bool {
	switch id {
	case wire.IDBasicAck, wire.IDBasicNack, wire.IDBasicReject, wire.IDBasicRecover, wire.IDBasicRecoverAsync:
		return true
	}
	return false
}

// hasResumed reports whether the connection continues an earlier one. x may be nil.
func (x *exactInput) hasResumed() bool { return x != nil && x.resumed }

// beginMessage notes the offset of a basic.publish.
func (x *exactInput) beginMessage(ch *channel) {
	if ch.publishAt == 0 {
		x.begun = append(x.begun, ch)
	}
	ch.publishAt = x.current // never 0, because a channel.open precedes it
}

// releaseExact is release for an exact session. Frames that a close leaves unprocessed remain gaps.
func (r *receiver) releaseExact() {
	x := r.exact
	current := x.current
	rest := x.withheld
	x.withheld = nil
	for frames := r.takeWithheld(); len(frames) > 0 && r.phase == running; {
		var f wire.Frame
		n, _ := wire.Parse(frames, r.payloadMax(), &f) // only complete frames are withheld
		frames = frames[n:]
		x.current = rest[0].from
		x.changed = true
		rest = rest[1:]
		r.handle(&f)
	}
	x.withheld = append(x.withheld, rest...)
	x.current = current
}

// advance implements session.Exact.Advance.
func (r *receiver) advance() *entry.Advance {
	x := r.exact
	if x == nil || !x.changed {
		return nil
	}
	r.session.EncodePending()
	x.changed = false
	x.taken = max(x.taken, x.read)
	if x.read == x.taken {
		x.oldGaps = nil
	}
	x.findGaps()
	var c exact.Coder
	x.progress.code(&c)
	cmd := &entry.Advance{Received: x.receipt.Written, Progress: c.Buf, Recovering: x.recovering}
	if x.redo != nil {
		r.advanceRedo()
	}
	r.updateLease()
	return cmd
}

// updateLease passes a changed receipt to the state machine. A final one ends every submit, because a basic.get
// delivers without credit.
func (r *receiver) updateLease() {
	x := r.exact
	p := &x.receipt
	update := entry.LeaseUpdate{Credit: p.Credit, Final: p.Final, Deliveries: p.Deliveries, Release: p.Release, Clean: p.Clean}
	update.Reached = p.Reached
	if x.redo != nil || x.recovering { // a new delivery could take the tag or the message of a lost one
		update.Credit = 0
	}
	if update != x.lease || update.Final {
		x.lease = update
		r.session.DoLater(new(update))
	}
}

// findGaps sets x.gaps to the earliest gap of each channel.
func (x *exactInput) findGaps() {
	earliest := map[uint16]uint64{}
	note := func(channel uint16, from uint64) {
		if known, found := earliest[channel]; !found || from < known {
			earliest[channel] = from
		}
	}
	for channel, from := range x.oldGaps {
		note(channel, max(from, x.read))
	}
	for i, g := range x.withheld {
		if i == 0 || x.withheld[i-1].channel != g.channel {
			note(g.channel, g.from)
		}
	}
	for _, ch := range x.begun {
		if ch.content.state == idle {
			ch.publishAt = 0
		} else {
			note(ch.number, ch.publishAt)
		}
	}
	x.begun = slices.DeleteFunc(x.begun, func(ch *channel) bool { return ch.publishAt == 0 })
	x.gaps = x.gaps[:0]
	for channel, from := range earliest {
		x.gaps = append(x.gaps, gap{channel, from})
	}
}

// delaysFlush reports whether the session has only records of early answers, and arranges their submit.
func (r *receiver) delaysFlush() bool {
	x := r.exact
	if !x.justEarly || x.receipt.Closing {
		return false
	}
	x.justEarly = false
	if x.stopDelay == nil {
		x.stopDelay = r.world.Await(recordDelay, func(ctx context.Context) { <-ctx.Done() }, func() { x.stopDelay = nil })
	}
	return true
}

// echo sends a reply of the endpoint through the log, so that it survives this connection.
func (r *receiver) echo(channel uint16, w wanted) {
	var c exact.Coder
	w.code(&c)
	withStatus := w.purpose == wantStatus || w.purpose == wantCounts || w.purpose == wantAnnounced
	r.session.Do(&entry.Echo{Ref: entry.Ref{Channel: channel}, Data: string(c.Buf), Status: withStatus})
}

// echoName asks the state machine for the name of the server-named queue that a named session has just declared.
func (r *receiver) echoName(channel uint16) {
	w := wanted{purpose: wantName, source: strconv.FormatUint(r.exact.session.Command.Attempt, 10)}
	r.shared.answers.expect(channel, w)
	r.echo(channel, w)
}

// refuseExact closes a channel or the connection through the log.
func (r *receiver) refuseExact(channel uint16, f *fault) {
	if f.hard {
		r.echo(0, wanted{purpose: wantMethod, method: connectionClose(f)})
		r.exact.closing = true
		r.exact.changed = true
		r.phase = closing
		return
	}
	kind := entry.KindNone
	for k, id := range methodOf {
		if id == f.id && k != entry.KindFragment {
			kind = k
		}
	}
	r.session.Hurry()
	r.exact.session.Refuse(channel, kind, &session.Error{Code: f.code, Text: f.text})
}

// leaveExact ends the session with its connection, unless the client may resume it.
func (r *receiver) leaveExact() {
	x := r.exact
	if x.stopDelay != nil {
		x.stopDelay()
	}
	if r.tunnel != nil {
		r.tunnel.queries.close()
	}
	if x.inFrame || r.shared.expelled.Load() || (r.phase == finished && !r.shared.retried.Load()) {
		r.session.End()
	}
}
