package v091

import (
	"slices"

	"github.com/understudy-mq/understudy/amqp/v091/wire"
)

// blocked tracks the frames that a connection withholds, in order, for channels that must wait.
//
// While publishers are blocked, a channel waits from its first publish on. Acknowledgements outside
// a transaction pass, because they free space and the client cannot observe their position. A
// channel also waits, with all later frames, while it declares another connection's exclusive
// queue, or uses a queue name that the state machine has not returned yet. Other channels are not
// affected.
type blocked struct {
	channels []*channel            // channels with withheld frames
	notified bool                  // connection.blocked was sent
	closing  *wire.ConnectionClose // the client's close, if it waits for withheld frames
}

// waiting is a deferred method, which also holds up the later frames of its channel.
type waiting struct {
	channel   *channel
	stop      func() // ends a declare's wait early; nil if the method waits for a queue name
	published bool   // a publish has followed the deferred method
}

// hurry stops a declare from waiting for another connection's exclusive queue, because the client
// is closing. The wait continues if the client has since published a message, which may depend on
// the queue.
func (w *waiting) hurry() {
	if w != nil && !w.published {
		w.end()
	}
}

// end stops a declare from waiting for another connection's exclusive queue. A method that waits
// for a server-generated queue name keeps waiting, because the state machine will reply.
func (w *waiting) end() {
	if w != nil && w.stop != nil {
		w.stop()
	}
}

// follow notes a method that arrives while a declare on its channel waits for an exclusive queue. A
// channel.close ends the wait, unless a publish came before it.
func (w *waiting) follow(id wire.ID) {
	switch id {
	case wire.IDBasicPublish:
		w.published = true
	case wire.IDChannelClose:
		w.hurry()
	}
}

// keepBack buffers a received frame for later if its channel is blocked, and reports whether it
// did.
func (r *receiver) keepBack(ch *channel, f *wire.Frame) bool {
	switch {
	case ch.waits != nil:
		ch.waits.follow(frameMethod(f))
	case len(ch.blocked) > 0:
		if !ch.transacted && settles(frameMethod(f)) {
			return false
		}
	case ch.content.state != idle || frameMethod(f) != wire.IDBasicPublish:
		return false
	default:
		reason, blocked := r.intake.Blocked()
		if !blocked {
			return false
		}
		r.tellBlocked(reason)
	}
	r.keep(ch, wire.End(append(wire.Begin(ch.blocked, f.Type, f.Channel), f.Payload...), len(ch.blocked)))
	return true
}

func settles(id wire.ID) bool {
	return id == wire.IDBasicAck || id == wire.IDBasicNack || id == wire.IDBasicReject
}

// awaits defers a declare, and reports true, if the queue is exclusive to another connection that
// may be dead. A client that reconnects quickly would treat a refusal as final.
func (r *receiver) awaits(ch *channel, m *wire.QueueDeclare) bool {
	if ch.waited {
		ch.waited = false
		return false
	}
	wait := r.opts.Occupied(r.vhost, m.Queue)
	if wait == nil {
		return false
	}
	w := &waiting{channel: ch}
	w.stop = r.world.Await(r.opts.OccupiedWait, wait, func() {
		if ch.waits == w { // else the channel was closed
			ch.waited = true
			r.resume(ch)
		}
	})
	r.wait(w, m)
	return true
}

// awaitsName defers a method with an empty queue name, and reports true, while the name of the
// channel's last server-named queue is pending. In a named session that queue may already exist
// under an earlier name, which only the state machine knows.
func (r *receiver) awaitsName(ch *channel, m wire.Method) bool {
	if !ch.unnamed || !r.grant.Named {
		return false
	}
	w := &waiting{channel: ch}
	name, ok := r.shared.answers.name(ch.number, func() {
		r.world.Call(func() {
			if ch.waits == w {
				r.resume(ch)
			}
		})
	})
	if !ok {
		r.wait(w, m)
		return true
	}
	if name != "" {
		ch.lastQueue = name
		ch.unnamed = false
	}
	return false
}

// wait withholds a method until its channel is resumed.
func (r *receiver) wait(w *waiting, m wire.Method) {
	w.channel.waits = w
	r.keep(w.channel, wire.AppendMethod(w.channel.blocked, w.channel.number, m))
}

// Full reports whether blocked channels have buffered so many bytes that reading must pause.
func (r *receiver) Full() bool { return r.intake.Full() }

// keep stores frames, a blocked channel's buffer to which one frame was just appended, and updates
// the counts of buffered bytes.
func (r *receiver) keep(ch *channel, frames []byte) {
	if len(ch.blocked) == 0 {
		r.blocked.channels = append(r.blocked.channels, ch)
	}
	r.intake.Withhold(len(frames) - len(ch.blocked))
	ch.blocked = frames
	if r.intake.Full() { // a waiting declare must not stop the connection from being read
		for _, ch := range r.blocked.channels {
			ch.waits.end()
		}
	}
}

func (r *receiver) tellBlocked(reason string) {
	r.shared.Blocked.Store(true)
	if r.client.connectionBlocked && !r.blocked.notified {
		r.blocked.notified = true
		r.out.Notify(&wire.ConnectionBlocked{Reason: reason})
	}
}

// FlowChanged processes the withheld frames if publishers are no longer blocked.
func (r *receiver) FlowChanged() {
	if _, blocked := r.intake.Blocked(); blocked {
		return
	}
	if r.blocked.notified {
		r.out.Notify(&wire.ConnectionUnblocked{})
	}
	r.blocked.notified = false
	r.shared.Blocked.Store(false)
	for _, ch := range slices.Clone(r.blocked.channels) {
		if ch.waits == nil {
			r.release(ch)
		}
	}
	r.closeLate()
}

// resume processes a channel's deferred method and the frames after it, once the wait has ended.
func (r *receiver) resume(ch *channel) {
	r.release(ch)
	r.closeLate()
}

// release processes a channel's withheld frames as if they had just arrived.
func (r *receiver) release(ch *channel) {
	frames := ch.blocked
	r.letGo(ch)
	for len(frames) > 0 && r.phase == running {
		var f wire.Frame
		n, err := wire.Parse(frames, r.payloadMax(), &f)
		if err != nil || n == 0 {
			return // cannot happen: only complete frames are withheld
		}
		frames = frames[n:]
		if fault := r.frame(&f); fault != nil {
			r.refused(f.Channel, fault)
		}
	}
}

// closeLate processes the client's postponed connection.close once no blocked channel has
// unprocessed frames.
func (r *receiver) closeLate() {
	if m := r.blocked.closing; m != nil && r.intake.Withheld() == 0 && r.phase == running {
		r.closedByClient(m)
	}
}

// letGo discards a channel's withheld frames.
func (r *receiver) letGo(ch *channel) {
	if len(ch.blocked) == 0 {
		return
	}
	ch.waits.end()
	r.blocked.channels = slices.DeleteFunc(r.blocked.channels, func(x *channel) bool { return x == ch })
	r.intake.Release(len(ch.blocked))
	ch.blocked = nil
	ch.waits = nil
}

// Leave discards all withheld frames at the end of the connection.
func (r *receiver) Leave() {
	for _, ch := range slices.Clone(r.blocked.channels) {
		r.letGo(ch)
	}
}
