package core

import (
	"cmp"
	"slices"

	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/internal/codec"
	"github.com/understudy-mq/understudy/core/internal/ledger"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/internal/feature"
)

// channelRow is the replicated part of a channel, apart from its deliveries.
type channelRow struct {
	Session uint64
	Number  uint16

	// Dead is set if the channel has failed or is parked. Its commands are then ignored.
	//
	// Invariant: set if Parked is.
	Dead bool

	Confirm  bool
	Prefetch uint32 // prefetch count for new consumers
	Limit    uint32 // prefetch count of the whole channel, 0 for none

	// InFlight counts towards Limit.
	//
	// Invariant: the number of unsettled deliveries to consumers, without no-ack deliveries and
	// gets.
	InFlight uint32

	// LastTag is the highest delivery tag so far. The deliveries up to Written have reached the
	// socket, except those with flagAgain.
	//
	// Invariant: Written <= LastTag, and LastTag equals flight.Last().
	LastTag uint64
	Written uint64

	Served uint32 // consumer that got the newest delivery

	// Parts has the pieces received so far of a large message.
	//
	// Invariant: PartBytes is their total size.
	PartBytes uint64
	Parts     []message.Part

	// Tx is set on a transactional channel. Pending and Settled are the publishes and settlements
	// that wait for its commit.
	//
	// Invariant: both are empty unless Tx is set. Outside a teardown, every delivery with
	// flagGathered is in a range of Settled.
	Tx      bool
	Pending []pending
	Settled []settled

	// Runs records when deliveries were made.
	//
	// Invariant: sorted by tag.
	Runs []run

	Shortest int64 // the shortest acknowledgement timeout of any delivery so far, 0 for the default
	Checked  int64 // stamp until which no delivery is late
	again          // redelivery state, in a named session
	grant
	lapses
	exactChannel

	Void []voidTags // see exact_redo.go
}

// channel is an AMQP 0-9-1 channel, or its equivalent in another protocol.
type channel struct {
	meta
	channelRow
	timer     timer
	publishes bool // the channel has published at least once

	// Invariant: session has the id Session, and this channel in its list.
	session *session

	flight ledger.Ledger

	// consumers includes those whose connection was lost.
	//
	// Invariant: sorted by number.
	consumers []*consumer

	// byTag finds a consumer by its tag.
	//
	// Invariant: it has exactly the consumers that are not claims.
	byTag map[string]*consumer

	// resentTimes is a cache, made when it is needed.
	//
	// Invariant: nil, or the number of times that each tag is in Resent.
	resentTimes map[uint64]int

	gathered gathered
}

func newChannel(s *session, row channelRow) *channel {
	h := &channel{session: s, channelRow: row}
	h.timer = timer{Table: tableChannel, ID: row.Session<<16 | uint64(row.Number), Owner: h}
	return h
}

func (h *channel) key(dst []byte) []byte {
	return codec.Key(dst, tableChannel, h.Session, uint64(h.Number))
}

func (h *channelRow) code(c *codec.Coder) {
	c.U64(&h.Session)
	c.U16(&h.Number)
	c.Bool(&h.Dead)
	c.Bool(&h.Confirm)
	c.U32(&h.Prefetch)
	c.U32(&h.Limit)
	c.U32(&h.InFlight)
	c.U64(&h.LastTag)
	c.U64(&h.Written)
	c.U32(&h.Served)
	c.U64(&h.PartBytes)
	c.Parts(&h.Parts)
	h.codeTx(c)
	h.again.code(c)
	codeRuns(c, &h.Runs, h.Resumed)
	c.I64(&h.Shortest)
	c.I64(&h.Checked)
	h.codeTail(c)
}

// channel returns the session's channel with that number, or nil.
func (s *session) channel(number uint16) *channel {
	if h := s.lastUsed; h != nil && h.Number == number {
		return h
	}
	at, ok := s.searchChannel(number)
	if !ok {
		return nil
	}
	s.lastUsed = s.channels[at]
	return s.lastUsed
}

func (s *session) searchChannel(number uint16) (int, bool) {
	return slices.BinarySearchFunc(s.channels, number, func(h *channel, n uint16) int { return cmp.Compare(h.Number, n) })
}

// channelOf returns the open channel that a command addresses. It returns nil if the command must
// be ignored, because its attachment has ended or its channel or session has failed.
func (m *Machine) channelOf(r *entry.Ref) *channel {
	s := m.sessionOf(r)
	if s == nil || s.Failed {
		return m.standIn.channel // nil outside a change of a fragment's topology
	}
	if h := s.channel(r.Channel); h != nil && !h.Dead {
		return h
	}
	return nil
}

func (m *Machine) applyChannelOpen(x *entry.ChannelOpen, answered bool) {
	s := m.sessionOf(&x.Ref)
	if s == nil || s.Failed {
		return
	}
	h := s.channel(x.Channel)
	if h != nil && !h.Dead {
		m.refuse(h, entry.KindChannelOpen, CodeChannelError, "second 'channel.open' seen")
		return
	}
	if h != nil && !h.Parked { // the number still belongs to a failed or closed channel
		m.dropReceived(h)
		m.forget(h, false)
		h = s.channel(x.Channel)
	}
	if h == nil {
		at, _ := s.searchChannel(x.Channel)
		h = newChannel(s, channelRow{Session: s.ID, Number: x.Channel, LastTag: s.Tags})
		h.flight.Loaded(s.Tags)
		s.channels = slices.Insert(s.channels, at, h)
	}
	if h.LastTag >= lastTagMax {
		m.refuse(h, entry.KindChannelOpen, CodeResourceError, "the channel has no delivery tags left: start a new session")
		return
	}
	if prefetch := s.defaultPrefetch(); prefetch != 0 && !h.Parked {
		h.Prefetch = prefetch
	}
	h.Dead = false
	h.Parked = false
	s.counters().ChannelsOpened++
	m.reportChannelOpened(h)
	m.touch(h)
	m.reply(h, entry.KindChannelOpen, answered)
}

func (m *Machine) applyChannelClose(x *entry.ChannelClose) {
	s := m.sessionOf(&x.Ref)
	if s == nil || s.Failed {
		return
	}
	if h := s.channel(x.Channel); h != nil {
		h.endReaders(&m.context)
		m.closeChannel(h)
		if !x.Reply { // the client has seen the broker's close, so the node has reported all that it wrote
			m.applyUnsent(&entry.Unsent{Ref: x.Ref})
		}
	}
	if !x.Reply || s.repeats() {
		return
	}
	if e := s.emit(&m.context, EffectReply, x.Channel); e != nil {
		e.Command = entry.KindChannelClose
	}
}

// lastTagMax limits a new channel's first delivery tag, so that its tags stay below 2^53. Some
// clients cannot represent larger integers exactly.
const lastTagMax = 1 << 52

// ending is how a channel or a session ends.
type ending uint8

const (
	closed    ending = iota // closed by a command, cleanly or after an error
	detached                // closed by an AMQP 1.0 client, which would have reported failed deliveries explicitly
	late                    // a delivery was not settled in time
	lost                    // the connection was lost while its node stayed up, and the client did not resume
	crashed                 // its node crashed or lost its registration
	relocated               // its vhost moves to another group
	drained                 // a planned operation, a damaged disk or the broker's delay has ended its connection
	hindered                // like late, but the broker has kept clients waiting meanwhile
	revoked                 // its user has lost access
)

// outcome returns how an ending channel's deliveries are requeued. From
// feature.CloseCountsAsFailure on, even a clean close counts as a failed delivery, because a client
// may close its channel when it cannot handle a message.
func (m *Machine) outcome(how ending) entry.Outcome {
	if how == late && m.has(feature.ClosingTimeoutsCount) {
		return entry.Modified
	}
	if how == crashed && m.has(feature.FairTimers) {
		return entry.Released
	}
	blameless := how == detached || how == late || how == relocated || how == drained || how == hindered || how == revoked
	if blameless || (how == closed && !m.has(feature.CloseCountsAsFailure)) {
		return entry.Released
	}
	return entry.Modified
}

// outlasts reports whether an auto-delete queue survives losing its last consumer, because the
// broker and not the client ended it. A transient queue does not, since it may never be used again,
// unless a loss of access would destroy its messages, or it still ends with its session.
func (q *queue) outlasts(how ending) bool {
	if how == revoked && (q.Owner != 0 || q.ready.Len() > 0 || q.Unacked > 0) {
		return true
	}
	return how >= crashed && q.Durable && q.vhost.has(feature.AutoDeleteSurvivesCrash)
}

// closing returns the kind of ending for a channel that its client closes.
func (h *channel) closing() ending {
	if h.Granted > 0 {
		return detached
	}
	return closed
}

// forget closes a channel and frees its number. In a named session, delivery tags continue if the
// number is reused. keep is as for release, and a channel that keeps a delivery stays.
func (m *Machine) forget(h *channel, keep bool) {
	m.release(h, h.closing(), keep)
	s := h.session
	if h.flight.Len() > 0 {
		h.Dead = true
		h.Closed = s.exact()
		return
	}
	s.counters().ChannelsClosed++
	if h.LastTag > s.Tags {
		h.Dead = true
		h.Parked = true
		h.Resumed = true
		h.exactChannel = exactChannel{}
		return
	}
	at, _ := s.searchChannel(h.Number)
	s.channels = slices.Delete(s.channels, at, at+1)
	s.lastUsed = nil
	h.gone = true
	m.touch(h)
}

// release rolls back a channel's transaction, removes its consumers and requeues its deliveries. With
// keep, the no-ack deliveries stay in flight.
func (m *Machine) release(h *channel, how ending, keep bool) {
	outcome := m.outcome(how)
	m.reportChannelClosed(h)
	m.rollback(h)
	h.Tx = false
	consumers := slices.Clone(h.consumers)
	m.removeConsumers(consumers, slices.Backward(consumers))
	m.cause = causes[how]
	for tag := h.flight.Next(1); tag != 0; tag = h.flight.Next(tag + 1) {
		if (h.leavesItsPlace(tag, outcome) || h.staysWithClient(tag)) && !h.keeps(tag, keep) {
			m.giveBack(h, tag, outcome)
		}
	}
	for tag := h.flight.Before(h.LastTag); tag != 0; tag = h.flight.Before(tag - 1) {
		if h.keeps(tag, keep) {
			m.steps += stepsVisit
		} else {
			m.giveBack(h, tag, outcome)
		}
	}
	m.cause = ""
	if h.flight.Len() == 0 {
		h.clearFlight(&m.context)
	}
	h.dropParts(&m.context)
	m.deleteLeft(consumers, how)
	h.Runs = nil
	h.Shortest = 0
	h.Checked = 0
	h.Confirm = false
	h.Prefetch = 0
	h.Limit = 0
	h.Served = 0
	h.Owed = 0
	h.OwedGets = 0
	h.Resent = nil
	h.resentTimes = nil
	h.grant = grant{}
	h.lapses = lapses{}
	h.Void = nil
	m.touch(h)
}

// keeps reports whether a delivery stays in flight when its channel ends.
func (h *channel) keeps(tag uint64, keep bool) bool {
	return keep && h.flight.Get(tag).Flags&flagNoAck != 0
}

// deleteLeft deletes the auto-delete queues whose last consumer was among the removed ones.
func (m *Machine) deleteLeft(consumers []*consumer, how ending) {
	var left []*queue
	for _, c := range consumers {
		if !c.queue.outlasts(how) && !c.sparesQueue(&m.context) {
			left = append(left, c.queue)
		}
	}
	m.autoDelete(left...)
}

// reply emits a command's success reply, unless noWait is set.
func (m *Machine) reply(h *channel, kind entry.Kind, noWait bool) *Effect {
	if h == m.standIn.channel {
		return &m.standIn.result
	}
	if noWait || h.session.repeats() {
		return nil
	}
	e := h.session.emit(&m.context, EffectReply, h.Number)
	if e != nil {
		e.Command = kind
	}
	return e
}

// replyNamed is reply with a name and counts.
func (m *Machine) replyNamed(h *channel, kind entry.Kind, noWait bool, name string, messages, consumers int) *Effect {
	e := m.reply(h, kind, noWait)
	if e != nil {
		e.Name = name
		e.Messages = uint32(messages)
		e.Consumers = uint32(consumers)
	}
	return e
}

// refuse refuses a command and fails its channel, or its session if the code is hard. Later
// commands are ignored, and everything that it held is released at once, as on a close.
func (m *Machine) refuse(h *channel, kind entry.Kind, code Code, text string) {
	m.refuseAs(h, kind, code, text, closed)
}

func (m *Machine) refuseAs(h *channel, kind entry.Kind, code Code, text string, how ending) {
	if h == m.standIn.channel {
		m.standIn.result = Effect{Code: code, Text: text}
		return
	}
	s := h.session
	if h.sparesTransacted(kind) {
		m.refuseTransacted(h, kind, text)
		return
	}
	if s.leased() && s.recovers(kind) {
		s.diverge(&m.context, text).Active = kind == entry.KindPublish || (kind == entry.KindDischarge && len(h.Pending) > 0)
	}
	if h.ignoresRefusal(kind) {
		h.dropParts(&m.context)
		return
	}
	if m.observer != nil && kind == entry.KindPublish {
		m.observer.routing(IncidentRefused, s.vhost, nil, "refused: "+text)
	}
	if e := s.emit(&m.context, EffectRefused, h.Number); e != nil {
		e.Command = kind
		e.Code = code
		e.Text = text
	}
	if code.Hard() || s.subscriber != nil { // failing only the channel would requeue deliveries, which lose their MQTT packet ids
		m.fail(s)
		return
	}
	m.failChannel(h, how)
}

// fail handles a connection error: the session's commands are ignored until it resumes or ends. A
// named session is parked, as if its connection were lost.
func (m *Machine) fail(s *session) {
	if s.parks() {
		m.parkAll(s, s.awaitsWriter())
	} else {
		m.failAnonymous(s)
	}
	s.Failed = true
	m.touch(s)
}

func (m *Machine) applyConfirmSelect(x *entry.ConfirmSelect) {
	h := m.channelOf(&x.Ref)
	if h == nil {
		return
	}
	if h.Tx {
		m.refuse(h, entry.KindConfirmSelect, CodePreconditionFailed, "cannot switch from tx to confirm mode")
		return
	}
	h.Confirm = true
	m.touch(h)
	m.reply(h, entry.KindConfirmSelect, x.NoWait)
}

func (m *Machine) applyQos(x *entry.Qos, answered bool) {
	h := m.channelOf(&x.Ref)
	if h == nil {
		return
	}
	if x.Global {
		h.Limit = x.Prefetch
	} else { // as in RabbitMQ, a per-consumer prefetch clears the global one
		h.Prefetch = x.Prefetch
		h.Limit = 0
	}
	m.touch(h)
	m.reply(h, entry.KindQos, answered)
	h.regainAll(&m.context)
}

// confirm confirms one publish, or with EffectNacked rejects it because of queue. Consecutive
// results of a channel are merged into one effect. It returns the effect only if it is new.
func (h *channel) confirm(cx *context, kind EffectKind, queue string) (begun *Effect) {
	s := h.session
	if h.Confirm {
		s.counters().CountAnswer(kind == EffectNacked)
		if s.exact() {
			return h.confirmExact(cx, kind, queue)
		}
	}
	if !h.Confirm || !cx.fx.collects(s.Node) {
		return nil
	}
	if cx.fx.extendable(s.Node, int(s.lastEffect)) {
		e := &cx.fx.List[s.lastEffect]
		if e.Kind == kind && e.Session == s.ID && e.Channel == h.Number && e.Epoch == s.Epoch && e.Name == queue {
			e.Count++
			return nil
		}
	}
	e := s.emit(cx, kind, h.Number)
	e.Count = 1
	e.Name = queue
	return e
}

// applyRefuse fails a channel, or for a connection error its session, because the node rejected a
// command before logging it. The channel need not be open, because that command may have been its
// open.
func (m *Machine) applyRefuse(x *entry.Refuse) {
	code := Code(x.Code)
	if code == CodeOK || code > CodeInternalError {
		code = CodeInternalError
	}
	if h := m.channelOf(&x.Ref); h != nil {
		if m.observer != nil {
			m.observer.focus(Content{}) // the log does not have the message of a publish that its node has refused
		}
		m.refuse(h, x.Command, code, x.Text)
		return
	}
	s := m.sessionOf(&x.Ref)
	if s == nil || s.Failed || !code.Hard() {
		return
	}
	if h := s.channel(x.Channel); h != nil && !h.Parked {
		return
	}
	if e := s.emit(&m.context, EffectRefused, x.Channel); e != nil {
		e.Command = x.Command
		e.Code = code
		e.Text = x.Text
	}
	m.fail(s)
}
