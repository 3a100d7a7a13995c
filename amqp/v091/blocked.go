package v091

import (
	"slices"

	"github.com/understudy-mq/understudy/amqp/v091/wire"
)

// blockedBytesMax is how much one connection may send, in bytes of frames, that has to wait before
// it is not read any more: what a client publishes until it has heard that publishers have to wait.
// One that goes on regardless stops itself.
const blockedBytesMax = 1 << 20

// blocked is what a connection keeps back: frames of channels that have to wait, in their order.
//
// While publishers have to wait a channel does from its first publish on, but for acknowledgements
// outside of a transaction: they go ahead, for they make room, and nothing that a client can see
// depends on their place. A channel whose declaration waits for its queue waits with all that comes
// behind it, and so does one with a command for a queue whose name the machine has not said yet.
// Other channels are not touched.
type blocked struct {
	channels []*channel // that wait
	bytes    int
	allFull  bool                  // all connections together keep back too much
	notified bool                  // the client has heard connection.blocked
	closing  *wire.ConnectionClose // it came, and waits for what was sent before it
}

// full says that nothing more is to be read for now.
func (b *blocked) full() bool { return b.bytes > 0 && (b.allFull || b.bytes > blockedBytesMax) }

// waiting is a method that waits, and its channel with it.
type waiting struct {
	channel   *channel
	stop      func() // has a declaration resume at once; nil for what waits for a name
	published bool   // behind the method
}

// hurry ends the wait of a client that closes: what becomes of its queue is of no interest any
// more, unless it has published what is to follow the declaration.
func (w *waiting) hurry() {
	if w != nil && !w.published {
		w.end()
	}
}

// end has a declaration resume at once. What waits for a name goes on waiting: the machine will say
// it.
func (w *waiting) end() {
	if w != nil && w.stop != nil {
		w.stop()
	}
}

// follow takes note of a method that comes behind the declaration.
func (w *waiting) follow(id wire.ID) {
	switch id {
	case wire.IDBasicPublish:
		w.published = true
	case wire.IDChannelClose:
		w.hurry()
	}
}

// keepBack keeps a frame of an open channel back, if it has to wait.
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
		reason, blocked := r.opts.Flow.Blocked(r.vhost)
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

// awaits has a declaration wait, and its channel with it, if the queue is another connection's of
// which it is not known whether it lives: a client that comes back at once would take a refusal for
// the last word.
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

// awaitsName has a method wait, and its channel with it, that leaves out its queue's name where
// only the machine knows it: a named session's queue that is declared without a name may be there
// already, under the name that it had.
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

// wait keeps a method back until its channel is resumed.
func (r *receiver) wait(w *waiting, m wire.Method) {
	w.channel.waits = w
	r.keep(w.channel, wire.AppendMethod(w.channel.blocked, w.channel.number, m))
}

// Full says that too much is kept back to read on.
func (r *receiver) Full() bool { return r.blocked.full() }

// keep takes a channel's frames that are to be kept back, longer by one than they were.
func (r *receiver) keep(ch *channel, frames []byte) {
	if len(ch.blocked) == 0 {
		r.blocked.channels = append(r.blocked.channels, ch)
	}
	more := len(frames) - len(ch.blocked)
	ch.blocked = frames
	r.blocked.bytes += more
	r.blocked.allFull = !r.opts.Flow.KeepBack(more)
	if r.blocked.full() { // of what is read on: declarations do not keep a connection from being read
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

// FlowChanged is called when publishers have to wait, or need not any more.
func (r *receiver) FlowChanged() {
	if _, blocked := r.opts.Flow.Blocked(r.vhost); blocked {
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

// resume is called when a channel's method has waited long enough: it is taken now, whatever comes
// of it.
func (r *receiver) resume(ch *channel) {
	r.release(ch)
	r.closeLate()
}

// release takes what a channel keeps back, as if it had come now.
func (r *receiver) release(ch *channel) {
	frames := ch.blocked
	r.letGo(ch)
	for len(frames) > 0 && r.phase == running {
		var f wire.Frame
		n, err := wire.Parse(frames, r.payloadMax(), &f)
		if err != nil || n == 0 {
			return // cannot be: they were whole
		}
		frames = frames[n:]
		if fault := r.frame(&f); fault != nil {
			r.refused(f.Channel, fault)
		}
	}
}

// closeLate does what a connection.close asks for that waited until nothing is kept back.
func (r *receiver) closeLate() {
	if m := r.blocked.closing; m != nil && r.blocked.bytes == 0 && r.phase == running {
		r.closedByClient(m)
	}
}

// letGo forgets what a channel keeps back.
func (r *receiver) letGo(ch *channel) {
	if len(ch.blocked) == 0 {
		return
	}
	ch.waits.end()
	r.blocked.channels = slices.DeleteFunc(r.blocked.channels, func(x *channel) bool { return x == ch })
	r.blocked.bytes -= len(ch.blocked)
	r.blocked.allFull = !r.opts.Flow.KeepBack(-len(ch.blocked))
	ch.blocked = nil
	ch.waits = nil
}

// Leave forgets all that is kept back: the connection is over.
func (r *receiver) Leave() {
	for _, ch := range slices.Clone(r.blocked.channels) {
		r.letGo(ch)
	}
}
