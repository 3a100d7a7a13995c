package v10

import "github.com/understudy-mq/understudy/amqp/v10/wire"

// A blocked publisher gets no credit, so its library keeps the application's messages, but still sends
// the settlements that follow them. A settlement from a connection that publishes therefore unblocks the
// connection, while the Intake has room. After that, the settlement waits with all later frames.

// transferBytes is the size at which a transfer without a payload is counted.
const transferBytes = 64

// FlowChanged blocks or releases publishers. Blocked publishers get no more credit, and their
// sessions' windows close. Credit is never revoked, because some libraries miscount it then.
func (r *receiver) FlowChanged() {
	if r.intake.Closing() && r.blocked { // new credit would come too late
		r.release()
		return
	}
	if r.blocked && r.consumerWaits { // a settlement has found no room, which a vhost's next credit may have
		r.intake.Exempt()
	}
	_, blocked := r.intake.Blocked()
	if r.session == nil || blocked == r.blocked {
		return
	}
	r.blocked = blocked
	r.shared.Blocked.Store(blocked)
	for _, s := range r.sessions {
		if shut := blocked && s.publishes(); shut != s.shut {
			s.shut = shut
			r.renewWindow(s)
		}
	}
	if !blocked {
		r.out.Notify(creditNotice{})
		r.release()
	}
}

// isBlocked reports whether publishers are blocked. One read can have a link's whole credit, so the end of the vhost's
// budget must not wait for the next one.
func (r *receiver) isBlocked() bool {
	if !r.blocked && r.intake.OverBudget() {
		r.FlowChanged()
	}
	return r.blocked
}

// Full implements endpoint.Receiver.
func (r *receiver) Full() bool { return r.intake.Full() }

// withholds reports whether it has taken charge of a frame, while publishers are blocked or a drain is
// closing the connection.
func (r *receiver) withholds(frame []byte, channel uint16, code wire.Code, list []byte) bool {
	settles := code == wire.CodeDisposition && r.publishes && r.settlesAtOnce(list)
	switch {
	case !r.intake.Closing():
		// A link's credit can cover gigabytes, so a vhost's budget also holds back the transfers. A consumer's flow passes them.
		overBudget := code == wire.CodeTransfer && r.intake.OverBudget()
		settles = settles || (code == wire.CodeFlow && len(r.withheld) > 0 && r.consumes())
		if settles {
			r.intake.Exempt()
			r.FlowChanged()
		}
		r.consumerWaits = r.consumerWaits || (settles && r.blocked)
		return r.keepIf((settles || overBudget) && r.blocked, frame)
	case settles && r.blocked: // dropped, because the client may have unsent messages
		return true
	case code == wire.CodeTransfer && r.awaitsOutcome(channel, list):
		return r.keepIf(r.intake.Withholds(true), frame)
	case code == wire.CodeTransfer || settles:
		r.intake.Admit(r.release)
	case r.shared.Parting.Load() && code != wire.CodeDisposition: // a library's cleanup must not end resumable links
		return true
	}
	return r.keepIf(false, frame)
}

// settlesAtOnce reports whether a disposition is a consumer's, outside a transaction.
func (r *receiver) settlesAtOnce(list []byte) bool {
	var x wire.Disposition
	if wire.DecodeList(list, &x) != nil || !x.Receiver {
		return false
	}
	t, _, _ := r.inTransaction(x.State)
	return t == nil
}

// awaitsOutcome reports whether a transfer belongs to a message that the client has not settled.
func (r *receiver) awaitsOutcome(channel uint16, list []byte) bool {
	var x wire.Transfer
	s := r.sessions[channel]
	if s == nil || wire.DecodeList(list, &x) != nil {
		return false
	}
	l := s.links[x.Handle]
	return l != nil && !x.Settled && !l.message.settled
}

// keepIf buffers a frame that waits, or that follows one that does, and reports whether it did.
func (r *receiver) keepIf(waits bool, frame []byte) bool {
	if !waits && len(r.withheld) == 0 {
		return false
	}
	r.withheld = append(r.withheld, frame...)
	r.intake.Withhold(len(frame))
	return true
}

// release processes the withheld frames as if they had just arrived.
func (r *receiver) release() { r.Input(r.takeWithheld()) }

func (r *receiver) takeWithheld() []byte {
	frames := r.withheld
	r.withheld, r.consumerWaits = nil, false
	r.intake.Release(len(frames))
	return frames
}

// consumes reports whether the client has a link that receives from a queue.
func (r *receiver) consumes() bool {
	for _, s := range r.sessions {
		for _, l := range s.links {
			if !l.publisher && !l.at.management {
				return true
			}
		}
	}
	return false
}
