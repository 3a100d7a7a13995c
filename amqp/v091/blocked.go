package v091

import (
	"github.com/understudy-mq/understudy/amqp/internal/exact"
	"github.com/understudy-mq/understudy/amqp/v091/wire"
	"github.com/understudy-mq/understudy/core"
)

// blocked has the frames that a connection withholds.
//
// A channel waits, with all its later frames, from a publish that the Intake withholds, or from a
// deferred method (await.go). Other channels continue, except that no settlement passes a withheld
// publish: if the connection then ended, the job would be gone without its result.
type blocked struct {
	withheld
	notified bool                  // connection.blocked was sent
	closing  *wire.ConnectionClose // the client's close, if it waits for withheld frames
}

type withheld struct {
	frames     []byte     // of all channels, in the order of their arrival
	channels   []*channel // channels with withheld frames
	publishes  bool       // a frame belongs to a publish
	admissible bool       // a channel waits only for the Intake
	settles    bool       // a frame is a settlement that follows a publish
}

// settles reports whether a frame settles deliveries.
func (ch *channel) settles(f *wire.Frame) bool {
	id := frameMethod(f)
	if id.Class() == exact.Class {
		return exact.Settles(id, f.Payload[4:])
	}
	if ch.transacted {
		return id == wire.IDTxCommit && ch.uncommitted
	}
	return id == wire.IDBasicAck || id == wire.IDBasicNack || id == wire.IDBasicReject
}

// mayWait is a quick check that spares most frames the call of keepBack.
func (r *receiver) mayWait(ch *channel) bool {
	return ch.waits != nil || len(r.blocked.frames) > 0 || r.intake.MayWithhold()
}

// keepBack buffers a received frame if it has to wait, and reports whether it did.
func (r *receiver) keepBack(ch *channel, f *wire.Frame) bool {
	b := &r.blocked
	followsPublish := b.publishes && ch.settles(f)
	switch {
	case ch.waits != nil:
		ch.waits.follow(frameMethod(f))
	case ch.withholds, followsPublish:
	case r.waitsForIntake(ch, f):
		b.admissible = true
		r.tellBlocked()
	default:
		return false
	}
	if id := exact.CountsAs(frameMethod(f)); f.Type != wire.FrameMethod || id == wire.IDBasicPublish || id == wire.IDTxCommit {
		b.publishes = true
		ch.withholdsPublish = true
		r.notePublish(ch)
	}
	b.settles = b.settles || followsPublish
	r.keep(ch, wire.End(append(wire.Begin(b.frames, f.Type, f.Channel), f.Payload...), len(b.frames)))
	return true
}

// waitsForIntake reports whether the Intake withholds a frame of a channel that has not waited so far.
func (r *receiver) waitsForIntake(ch *channel, f *wire.Frame) bool {
	if ch.content.state != idle {
		return ch.content.rechecked && r.intake.Withholds(ch.confirming)
	}
	switch frameMethod(f) {
	case wire.IDBasicPublish:
		return r.intake.Withholds(ch.confirming)
	case wire.IDTxCommit: // its reply is a confirm
		return r.intake.Closing() && r.intake.Withholds(true)
	}
	return false
}

// admit processes the frames that wait for the Intake, and reports false if it has no room for them.
func (r *receiver) admit() bool {
	channels := r.blocked.channels
	if !r.intake.Admit(r.release) {
		return false
	}
	recheck(channels) // the rest of an incomplete message has not been counted
	return true
}

// recheck makes the remaining frames of the channels' incomplete messages pass the Intake.
func recheck(channels []*channel) {
	for _, ch := range channels {
		if ch != nil && ch.content.state != idle {
			ch.content.rechecked = true
		}
	}
}

// Full reports whether blocked channels have buffered so many bytes that reading must pause.
func (r *receiver) Full() bool { return r.intake.Full() }

// keep stores frames, the buffer to which one frame of a channel was just appended, and updates the
// counts of buffered bytes.
func (r *receiver) keep(ch *channel, frames []byte) {
	if !ch.withholds {
		ch.withholds = true
		r.blocked.channels = append(r.blocked.channels, ch)
	}
	if x := r.exact; x != nil {
		x.withheld = append(x.withheld, gap{ch.number, x.current})
	}
	r.intake.Withhold(len(frames) - len(r.blocked.frames))
	r.blocked.frames = frames
	if r.intake.Full() { // a waiting declare must not stop the connection from being read
		r.endWaits()
	}
}

// tellBlocked notifies the client if publishers are blocked.
func (r *receiver) tellBlocked() {
	reason, blocked := r.intake.Blocked()
	if !blocked {
		return
	}
	r.shared.Blocked.Store(true)
	if r.client.connectionBlocked && !r.blocked.notified {
		r.blocked.notified = true
		r.out.Notify(&wire.ConnectionBlocked{Reason: reason})
	}
}

// tellUnblocked reverses tellBlocked.
func (r *receiver) tellUnblocked() {
	if r.tunnel != nil && r.tunnel.blocked { // its front end decides by itself whether a settlement has unblocked it
		return
	}
	if r.blocked.notified {
		r.out.Notify(&wire.ConnectionUnblocked{})
	}
	r.blocked.notified = false
	r.shared.Blocked.Store(false)
}

// FlowChanged processes the withheld frames if publishers are no longer blocked.
func (r *receiver) FlowChanged() {
	if r.intake.Closing() {
		recheck(r.channels)
		r.endWaits()
	}
	if r.tunnel != nil && r.phase == running {
		r.followFlow()
	}
	if _, blocked := r.intake.Blocked(); blocked {
		if r.intake.AwaitsRoom() {
			r.admit()
		}
		return
	}
	r.tellUnblocked()
	if r.blocked.admissible {
		r.release()
	}
	r.closeLate()
}

// release processes the withheld frames as if they had just arrived. Those that still have to wait
// are withheld again. A channel that the state machine has closed meanwhile loses its frames.
func (r *receiver) release() {
	for _, ch := range r.blocked.channels {
		if ch.withholdsPublish && r.blocked.settles && r.shared.failed.has(ch.number) && r.phase == running {
			const text = "channel %d was closed while its publishes were blocked, so later acknowledgements are not stored: reconnect"
			r.refused(0, refuse(core.CodeConnectionForced, 0, text, ch.number))
		}
	}
	if r.exact != nil {
		r.releaseExact()
	} else {
		r.releasePlain()
	}
	if !r.blocked.admissible { // php-amqplib would refuse to publish the result of its next job
		r.tellUnblocked()
	}
}

func (r *receiver) releasePlain() {
	for frames := r.takeWithheld(); len(frames) > 0 && r.phase == running; {
		var f wire.Frame
		n, err := wire.Parse(frames, r.payloadMax(), &f)
		if err != nil || n == 0 {
			return // cannot happen: only complete frames are withheld
		}
		frames = frames[n:]
		r.handle(&f)
	}
}

func (r *receiver) takeWithheld() []byte {
	frames := r.blocked.frames
	for _, ch := range r.blocked.channels {
		ch.withholds = false
		ch.withholdsPublish = false
	}
	r.blocked.withheld = withheld{}
	r.intake.Release(len(frames))
	return frames
}

// closeLate processes the client's postponed connection.close once no frame is withheld.
func (r *receiver) closeLate() {
	m := r.blocked.closing
	if m == nil {
		return
	}
	if r.intake.Closing() { // the client awaits no confirms, and will resend nothing
		r.admit()
	}
	if r.intake.Withheld() == 0 && r.phase == running {
		r.closedByClient(m)
	}
}

// Leave discards all withheld frames at the end of the connection.
func (r *receiver) Leave() {
	r.endWaits()
	for _, ch := range r.channels {
		if ch != nil {
			ch.waits = nil
		}
	}
	r.takeWithheld()
	r.blocked.closing = nil
	if r.exact != nil {
		r.leaveExact()
	}
}
