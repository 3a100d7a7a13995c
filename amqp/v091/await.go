package v091

import "github.com/understudy-mq/understudy/amqp/v091/wire"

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

// awaits defers a declare, and reports true, if the queue is exclusive to another connection that
// may be dead. A client that reconnects quickly would treat a refusal as final.
func (r *receiver) awaits(ch *channel, m *wire.QueueDeclare) bool {
	if ch.waited || r.exact.repeats() {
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
	r.keep(w.channel, wire.AppendMethod(r.blocked.frames, w.channel.number, m))
}

// resume processes a channel's deferred method and the frames after it, once the wait has ended.
func (r *receiver) resume(ch *channel) {
	ch.waits.end()
	ch.waits = nil
	r.release()
	r.closeLate()
}

// endWaits stops all declares from waiting for other connections' exclusive queues.
func (r *receiver) endWaits() {
	for _, ch := range r.blocked.channels {
		ch.waits.end()
	}
}
