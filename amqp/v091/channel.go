package v091

import (
	"github.com/understudy-mq/understudy/amqp/endpoint"
	"github.com/understudy-mq/understudy/amqp/internal/exact"
	"github.com/understudy-mq/understudy/amqp/v091/wire"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
)

// channelState is a channel's state as the client must see it, given the frames exchanged.
type channelState uint8

const (
	closed  channelState = iota
	open                 // since channel.open; the state machine may have failed it (shared.failed)
	refused              // the endpoint sent channel.close, and closed it in the state machine
)

// channel is the receiver's state of a channel.
type channel struct {
	number    uint16
	state     channelState
	lastQueue string // the queue declared last; an empty queue name refers to it
	unnamed   bool   // lastQueue is server-named; the state machine may use another name
	replies   replies
	acked     uint64 // highest tag settled
	content   assembly
	skipped   skipped
	publishAt uint64 // in an exact session, the offset of the last basic.publish; 0 unless in exactInput.begun

	confirming  bool // confirm.select was sent
	transacted  bool // tx.select was sent
	uncommitted bool // the open transaction has a settlement

	withholds        bool     // the channel has withheld frames
	withholdsPublish bool     // one of them belongs to a publish
	waits            *waiting // the deferred method, or nil
	waited           bool     // the next method is a declaration that has already waited
}

func (r *receiver) channel(number uint16) *channel {
	if int(number) >= len(r.channels) {
		r.channels = append(r.channels, make([]*channel, int(number)+1-len(r.channels))...)
	}
	if r.channels[number] == nil {
		r.channels[number] = &channel{number: number}
	}
	return r.channels[number]
}

// refuseChannel closes a channel for an error that the endpoint found. It closes the channel in the
// state machine at once, and the client's later frames on it are discarded.
func (r *receiver) refuseChannel(number uint16, f *fault) {
	r.log.Debug("closing a channel after a client error", "channel", number, "error", f)
	ch := r.channels[number]
	r.content.drop(&ch.content)
	r.takePieces(ch.number)
	if r.tunnel != nil {
		r.tunnel.dropMessage(number)
	}
	if r.exact != nil && f.id == wire.IDBasicPublish {
		r.refuseMessage(ch, f)
		return
	}
	r.closeChannel(number, f)
	r.shared.gone.add(number)
	ch.state = refused
	ch.lastQueue = ""
}

// closeChannel closes a channel in the state machine, so that the reply follows those of earlier
// commands. The client then gets close-ok, or channel.close with the fault if there is one.
func (r *receiver) closeChannel(number uint16, f *fault) {
	r.readers.CloseChannel(number, r.session)
	if r.exact == nil {
		r.shared.closes.expect(number, f)
	} else if f != nil {
		r.refuseExact(number, f)
		return
	}
	r.session.Do(&entry.ChannelClose{Ref: entry.Ref{Channel: number}, Reply: true})
}

// channelFrame handles a frame of any channel but 0, on an open connection.
func (r *receiver) channelFrame(f *wire.Frame) *fault {
	var ch *channel
	if int(f.Channel) < len(r.channels) {
		ch = r.channels[f.Channel]
	}
	if ch == nil || ch.state == closed {
		return r.closedChannelFrame(f)
	}
	if r.blocked.admissible && ch.settles(f) {
		r.blocked.settles = true
		if r.admit() {
			return r.frame(f) // the admitted frames may have closed the channel
		}
	}
	if ch.state == refused || r.shared.failed.has(f.Channel) {
		return r.refusedChannelFrame(ch, f)
	}
	if r.mayWait(ch) && r.keepBack(ch, f) {
		return nil
	}
	if ch.skipped.takes(f) {
		return nil
	}
	switch f.Type {
	case wire.FrameMethod:
		return r.methodFrame(ch, f.Payload)
	case wire.FrameHeader:
		return r.headerFrame(ch, f.Payload)
	default:
		return r.bodyFrame(ch, f.Payload)
	}
}

// closedChannelFrame handles a frame of a closed channel. Only channel.open is valid, and a late
// close-ok after both sides closed at once.
func (r *receiver) closedChannelFrame(f *wire.Frame) *fault {
	id, args, ok := wire.SplitMethod(f.Payload)
	if f.Type == wire.FrameMethod && !ok {
		return noMethod(f)
	}
	switch frameMethod(f) {
	case wire.IDChannelOpen:
	case wire.IDChannelCloseOk:
		if (int(f.Channel) < len(r.channels) && r.channels[f.Channel] != nil) || r.exact.hasResumed() {
			return nil
		}
		fallthrough
	default:
		return refuse(core.CodeChannelError, frameMethod(f), "expected 'channel.open'")
	}
	if fault := decode(wire.New(id), args); fault != nil {
		return fault
	}
	ch := r.channel(f.Channel)
	r.shared.failed.remove(f.Channel)
	r.shared.gone.remove(f.Channel)
	ch.state = open
	ch.lastQueue = ""
	ch.replies = replies{}
	ch.confirming = false
	ch.transacted = false
	ch.uncommitted = false
	ch.waited = false
	r.shared.Channels.Add(1)
	r.session.Do(&entry.ChannelOpen{Ref: entry.Ref{Channel: f.Channel}})
	return nil
}

// refusedChannelFrame discards all frames except the client's close-ok, or its own channel.close.
func (r *receiver) refusedChannelFrame(ch *channel, f *wire.Frame) *fault {
	ch.waits.end()
	ch.waits = nil
	if ch.withholds {
		r.release()
		return r.frame(f)
	}
	id := frameMethod(f)
	if id == wire.IDChannelOpen {
		return refuse(core.CodeChannelError, id, "second 'channel.open' seen")
	}
	if id != wire.IDChannelCloseOk && id != wire.IDChannelClose {
		return nil
	}
	switch {
	case id == wire.IDChannelClose:
		r.closeChannel(ch.number, nil)
	case ch.state != refused || r.exact != nil: // the state machine keeps a failed channel until it is closed
		r.session.Do(&entry.ChannelClose{Ref: entry.Ref{Channel: ch.number}})
	}
	r.shut(ch)
	return nil
}

func (r *receiver) shut(ch *channel) {
	r.content.drop(&ch.content)
	r.takePieces(ch.number)
	if r.shared.failed.has(ch.number) { // otherwise the pending replies precede the close
		r.shared.answers.drop(ch.number)
	}
	r.shared.failed.remove(ch.number)
	r.shared.gone.add(ch.number)
	ch.state = closed
	ch.skipped = skipped{}
	ch.lastQueue = ""
	ch.acked = 0
	ch.unnamed = false
	r.shared.Channels.Add(-1)
}

// methodFrame handles a method of an open channel. Publishes and acknowledgements bypass the Method
// interface, which would allocate.
func (r *receiver) methodFrame(ch *channel, payload []byte) *fault {
	id, args, ok := wire.SplitMethod(payload)
	if !ok {
		return noMethod(&wire.Frame{Type: wire.FrameMethod, Payload: payload})
	}
	if x := r.exact; x != nil {
		switch {
		case id == exact.NoteID && x.redo != nil:
			return r.reinstate(ch, payload)
		case id == exact.PieceID:
			return r.pieceFrame(ch, args)
		case r.leavesOut(ch, id, args):
			return nil
		case x.resumed && id == wire.IDChannelCloseOk: // the previous node may have closed the channel by itself
			return r.refusedChannelFrame(ch, &wire.Frame{Type: wire.FrameMethod, Channel: ch.number, Payload: payload})
		case id == wire.IDBasicPublish:
			x.beginMessage(ch)
		}
	}
	if fault := ch.content.expects(idle); fault != nil {
		return fault
	}
	switch id {
	case wire.IDBasicPublish:
		return r.beginPublish(ch, args)
	case wire.IDBasicAck:
		var m wire.BasicAck
		if m.Decode(args) != nil {
			return decode(&wire.BasicAck{}, args)
		}
		r.settle(ch, entry.Accepted, m.Multiple, m.DeliveryTag)
		return nil
	}
	m := wire.New(id)
	if m == nil {
		return refuse(core.CodeCommandInvalid, id, "unimplemented method")
	}
	if fault := decode(m, args); fault != nil {
		return fault
	}
	if r.shared.Parting.Load() && changesConsumers(id) {
		return nil
	}
	return r.method(ch, m)
}

// changesConsumers reports whether a method can start or end deliveries. After the broker's close, the
// client would not get the messages, and a library's cleanup would delete auto-delete queues.
func changesConsumers(id wire.ID) bool {
	return id == wire.IDBasicGet || id == wire.IDBasicConsume || id == wire.IDBasicCancel || id == wire.IDChannelClose
}

// method processes a channel's methods other than publishes and acknowledgements, by a command to
// the state machine or by a direct reply.
func (r *receiver) method(ch *channel, m wire.Method) *fault {
	ref := entry.Ref{Channel: ch.number}
	switch m := m.(type) {
	case *wire.BasicNack:
		r.settle(ch, outcome(m.Requeue, entry.Released, entry.Rejected|entry.ByNack), m.Multiple, m.DeliveryTag)
	case *wire.BasicReject:
		r.settle(ch, outcome(m.Requeue, entry.Modified, entry.Rejected), false, m.DeliveryTag)
	case *wire.BasicQos:
		return r.qos(ref, m)
	case *wire.BasicRecover:
		return r.recover(ref, m.ID(), m.Requeue, false)
	case *wire.BasicRecoverAsync:
		return r.recover(ref, m.ID(), m.Requeue, true)
	case *wire.ConfirmSelect:
		ch.confirming = true
		r.session.Do(&entry.ConfirmSelect{Ref: ref, NoWait: m.NoWait})
	case *wire.ChannelOpen:
		return refuse(core.CodeChannelError, m.ID(), "second 'channel.open' seen")
	case *wire.ChannelClose:
		r.closeChannel(ch.number, nil)
		r.shut(ch)
	case *wire.ChannelCloseOk:
		if !r.shared.failed.has(ch.number) {
			return refuse(core.CodeCommandInvalid, m.ID(), "channel.close-ok without a channel.close")
		}
	case *wire.ChannelFlow:
		if !m.Active {
			return refuse(core.CodeNotImplemented, m.ID(), "active=false")
		}
		r.answer(ch, &wire.ChannelFlowOk{Active: true})
	case *wire.ChannelFlowOk, *wire.BasicCancelOk: // replies need no reply
	case *wire.AccessRequest:
		r.answer(ch, &wire.AccessRequestOk{Ticket: 1})
	case *wire.TxSelect:
		ch.transacted = true
		r.session.Do(&entry.TxSelect{Ref: ref})
	case *wire.TxCommit:
		ch.uncommitted = false
		r.session.Do(&entry.TxCommit{Ref: ref})
		if r.readers.Any() && r.exact == nil { // a reader's report must not overtake the commit, unless a sidecar would repeat that
			_ = r.session.Flush() // the flush at the end of the burst returns the error again
		}
		r.readers.Discharge(ch, true)
	case *wire.TxRollback:
		ch.uncommitted = false
		r.session.Do(&entry.TxRollback{Ref: ref})
		r.readers.Discharge(ch, false)
	default:
		return r.topology(ch, m)
	}
	return nil
}

func (r *receiver) settle(ch *channel, o entry.Outcome, multiple bool, tag uint64) {
	ch.uncommitted = ch.transacted
	if r.readers.Any() || endpoint.OfStream(tag) {
		read, queues := r.settleStreams(o, ch.number, tag, multiple)
		if queues > 0 {
			r.session.Settle(ch.number, o|entry.Settled, true, 0, queues)
		}
		if read {
			return
		}
	}
	if multiple && tag == 0 && r.grant.Named && r.exact == nil {
		// Exclude deliveries of an earlier connection that were not resent on this one.
		if tag = r.shared.tags.highest(ch.number); tag == 0 {
			return
		}
	}
	settled := uint64(1)
	delivered := r.shared.delivered.Load()
	switch {
	case multiple && tag == 0:
		settled = delivered
	case multiple:
		settled = tag - min(tag, ch.acked)
	}
	ch.acked = max(ch.acked, tag)
	r.session.Credited(o, settled, delivered)
	first := tag
	if multiple {
		first = 0
	}
	r.session.Settle(ch.number, o, multiple, first, tag)
}

// settleStreams is endpoint.Readers.Settle.
func (r *receiver) settleStreams(o entry.Outcome, channel uint16, tag uint64, multiple bool) (read bool, queues uint64) {
	if r.exact != nil {
		r.readers.SettlingAt(r.exact.current)
	}
	if ch := r.channel(channel); ch.transacted {
		r.readers.SettlingIn(ch)
		defer r.readers.SettlingIn(nil)
	}
	return r.readers.Settle(o, channel, tag, multiple, r.grant.Named || r.exact.hasResumed())
}

func outcome(requeue bool, requeued, discarded entry.Outcome) entry.Outcome {
	if requeue {
		return requeued
	}
	return discarded
}

func (r *receiver) qos(ref entry.Ref, m *wire.BasicQos) *fault {
	if m.PrefetchSize != 0 {
		return refuse(core.CodeNotImplemented, m.ID(), "prefetch_size!=0 (%d)", m.PrefetchSize)
	}
	r.session.Prefetch(uint64(m.PrefetchCount))
	r.session.Do(&entry.Qos{Ref: ref, Prefetch: uint32(m.PrefetchCount), Global: m.Global})
	return nil
}

func (r *receiver) recover(ref entry.Ref, id wire.ID, requeue, noWait bool) *fault {
	if !requeue && !r.grant.KeepInFlight {
		return refuse(core.CodeNotImplemented, id, "requeue=false")
	}
	if r.readers.Any() { // a stream's messages are never redelivered
		r.settleStreams(entry.Released, ref.Channel, 0, true)
	}
	r.session.Do(&entry.Recover{Ref: ref, Requeue: requeue, NoWait: noWait})
	return nil
}
