package core

import (
	"slices"

	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/internal/codec"
	"github.com/understudy-mq/understudy/core/internal/grouping"
	"github.com/understudy-mq/understudy/core/internal/ready"
	"github.com/understudy-mq/understudy/core/internal/settings"
	"github.com/understudy-mq/understudy/internal/feature"
)

// A promoted asynchronous standby lacks the end of a leased session's history. The sidecar resends that input,
// with a note of each delivery at its place, and the session repeats both without replies. A message's number is
// never reused after a promotion, so an old tag cannot come to mean another message.

// voidRunsMax limits a channel's ranges of void tags. Beyond it, the newest range grows.
const voidRunsMax = 256

// VoidCommitText is the reason for refusing a commit that would promise the result of a job that runs again.
const VoidCommitText = "the transaction was rolled back, because a failover has requeued or lost a message that it acknowledges"

// voidTags is a range of delivery tags whose messages the client has, but the channel has not.
type voidTags struct {
	First, Last uint64
	Gathered    bool // the open transaction settles them
}

func (h *channelRow) codeVoid(c *codec.Coder) {
	codec.Each(c, &h.Void, func(x *voidTags) {
		c.U64(&x.First)
		c.U64(&x.Last)
		c.Bool(&x.Gathered)
	})
}

func (m *Machine) applyRedo(x *entry.Redo) {
	if s := m.sessionOf(&x.Ref); s != nil && s.leased() {
		s.transcript.Again = x.Again
		s.transcript.Closed = x.Closed
		s.transcript.Redoing = true
		routesOtherwise := x.Topology != 0 && int32(x.Topology-m.header.InheritedTopology) > 0
		s.transcript.LostTopology = s.transcript.LostTopology || routesOtherwise
		s.transcript.Diverged = s.transcript.Diverged || x.Incomplete || routesOtherwise
		m.touch(s.transcript)
	}
}

// countTopology records a change that publishes may rely on.
func (m *Machine) countTopology() {
	if m.has(feature.LeasedSessions) {
		m.header.Topology++
		m.touch(&m.header)
	}
}

// redoes reports whether a lost primary may have applied the session's current command.
func (s *session) redoes() bool { return s.exact() && (s.transcript.Redoing || s.transcript.Again) }

// noteUnroutable ends a connection whose queue a promotion may have lost. Its application would otherwise get
// confirms forever, and never declare that queue again.
func (s *session) noteUnroutable(cx *context, p *publication) {
	s.noteUndelivered(cx)
	if s.exact() && s.transcript.LostTopology {
		returns := cx.has(feature.CountedResends) && p.returnable(cx) && !s.repeats() // its node reports a return as a discard
		s.diverge(cx, "a standby was promoted without some queues or bindings, and a message is unroutable").Active = !returns
	}
}

// spareNewer removes the queues from a repeated publish's routes in which its length limit could drop a message
// that the promoted cluster has confirmed.
func (s *session) spareNewer(cx *context, routes []uint32, body uint64) []uint32 {
	v := s.vhost
	kept := slices.DeleteFunc(routes, func(id uint32) bool {
		q := v.queueByID(id)
		if q.stream != nil || q.set.Overflow != settings.DropHead || !q.full(body) {
			return false
		}
		// One message can displace many under a limit of bytes, and a lost policy may have raised the limit.
		newer := q.set.MaxBytes != none || s.transcript.LostTopology
		cx.steps += q.ready.Count() - 1
		q.ready.Heads(func(r ready.Ref) { newer = newer || v.Messages-r.Number < gapWide })
		return newer
	})
	if len(kept) < len(routes) {
		s.noteFullQueue(cx)
	}
	return kept
}

// noteFullQueue records that a full queue has not taken a publish. The application takes a resent publish for
// stored, so its sidecar must learn of the loss, and stop the workers whose result the publish may be.
func (s *session) noteFullQueue(cx *context) {
	s.noteUndelivered(cx)
	if s.repeats() {
		s.diverge(cx, "the promoted standby has rejected a message that the former primary had taken, because a queue is full").Active = true
	} else if s.onlyResends() {
		s.reportDiscards(cx, 1, "a full queue has rejected a message")
	}
}

// onlyResends reports whether no application will get the result of a session's current command. Its client then learns
// of a lost publish only from reportDiscards.
func (s *session) onlyResends() bool {
	return s.leased() && (s.transcript.Again || s.transcript.Recovering) && s.vhost.has(feature.CountedResends)
}

// reportDiscards is diverge for a failure that has dropped a number of publishes, which may be 0.
func (s *session) reportDiscards(cx *context, publishes int, text string) {
	e := s.diverge(cx, text)
	e.Active = publishes > 0
	e.Count = uint32(publishes)
}

// sparesTransacted reports whether a refusal ends only a channel's open transaction. A failed channel would ignore the
// resent publishes that follow, and nobody would count them.
func (h *channel) sparesTransacted(kind entry.Kind) bool {
	ofTransaction := kind == entry.KindPublish || kind == entry.KindSettle || kind == entry.KindTxCommit || kind == entry.KindDischarge
	return h.Tx && ofTransaction && h.session.leased() && h.session.recovers(kind) && h.session.vhost.has(feature.CountedResends)
}

// refuseTransacted is refuse if sparesTransacted reports true.
func (m *Machine) refuseTransacted(h *channel, kind entry.Kind, text string) {
	switch kind {
	case entry.KindPublish:
		h.dropParts(&m.context)
		m.spoil(h, 1, text)
	case entry.KindSettle:
		m.spoil(h, 0, text)
	default:
		h.session.reportDiscards(&m.context, len(h.Pending), text)
		m.requeueTransaction(h)
	}
}

// spoil discards the publishes of an open transaction, and a number of refused ones. Without Spoilt, its commit would store
// the later ones alone.
func (m *Machine) spoil(h *channel, refused int, text string) {
	h.session.reportDiscards(&m.context, len(h.Pending)+refused, text)
	m.rollback(h)
	h.Spoilt = true
}

// repeats reports whether a lost primary has applied the session's current command already.
func (s *session) repeats() bool { return s.exact() && s.transcript.Again }

// mutes reports whether the current command is on a channel that the client has since closed.
func (s *session) mutes() bool { return s.exact() && s.transcript.Closed }

// noteUndelivered records that a publish has reached no queue. If the publish is a repeated one, it may be a job's
// result that the lost primary had stored. Acknowledging that job would then lose both.
func (s *session) noteUndelivered(cx *context) {
	if s.redoes() {
		s.transcript.Diverged = true
		cx.touch(s.transcript)
	}
}

// diverge tells a leased session's client that a command has failed which the application takes for done.
// The caller sets the effect's Active if that has discarded a publish, and Count if there are several.
func (s *session) diverge(cx *context, text string) *Effect {
	s.transcript.Diverged = true
	e := s.emit(cx, EffectStatus, 0)
	e.Command = entry.KindRedo
	e.Text = text
	return e
}

// mustRequeue reports whether a settlement requeues its messages, whatever its outcome. After a divergence, a job's
// result may be missing. The dead-letter queue of a repeated rejection may be missing too, or full of newer messages.
func (s *session) mustRequeue(o entry.Outcome) bool {
	return s.exact() && (s.transcript.Diverged || (o&^entry.Settled != entry.Accepted && s.redoes()))
}

func (s *session) diverged() bool { return s.exact() && s.transcript.Diverged }

func (m *Machine) applyReinstate(x *entry.Reinstate) {
	h := m.channelOf(&x.Ref)
	if h == nil || !h.session.leased() || x.Tag == 0 || x.Tag >= lastTagMax {
		return
	}
	if x.Tag <= h.LastTag {
		m.reinstateKnown(h, x)
		return
	}
	if x.Tag-1 > h.LastTag {
		h.addVoid(&m.context, voidTags{First: h.LastTag + 1, Last: x.Tag - 1})
		h.skipTags(&m.context, x.Tag-1)
	}
	q, c := m.sourceOfLost(h, x)
	r, found := h.takeLost(&m.context, q, c, x)
	switch {
	case !found:
		h.skipTags(&m.context, x.Tag)
		if !x.NoAck {
			h.addVoid(&m.context, voidTags{First: x.Tag, Last: x.Tag})
		}
		return
	case c == nil:
		m.fly(h, q, nil, r, x.NoAck)
	default:
		m.assign(q, c, r)
		m.touch(c)
	}
	m.noteWritten(h, x.Tag)
	if x.NoAck {
		m.drop(h, x.Tag)
	}
	q.wait(&m.context)
}

// reinstateKnown handles a lost delivery whose tag the channel has passed.
func (m *Machine) reinstateKnown(h *channel, x *entry.Reinstate) {
	switch r := h.flight.Get(x.Tag); {
	case x.Number == 0 || x.NoAck:
	case r == nil:
		h.addVoid(&m.context, voidTags{First: x.Tag, Last: x.Tag})
	case r.Flags&(flagOwed|flagGathered) == flagOwed:
		m.sendAgain(h, x.Tag)
	}
}

func (h *channel) skipTags(cx *context, last uint64) {
	if h.Granted > 0 { // the client has counted those deliveries, and would take further ones for a breach of its credit
		h.Given += last - h.LastTag
	}
	h.LastTag = last
	h.flight.Loaded(last)
	cx.touch(h)
}

// sourceOfLost returns the queue of a lost delivery, or nil. The consumer is nil for a get.
func (m *Machine) sourceOfLost(h *channel, x *entry.Reinstate) (*queue, *consumer) {
	if c := h.byTag[x.Consumer]; c != nil && c.NoAck == x.NoAck {
		return c.queue, c
	}
	if q, code, _ := m.findToUse(h, x.Queue); code == CodeOK {
		return q, nil
	}
	return nil, nil
}

// takeLost takes the message of a lost delivery out of its queue, which may be nil.
func (h *channel) takeLost(cx *context, q *queue, c *consumer, x *entry.Reinstate) (ready.Ref, bool) {
	if q == nil || q.stream != nil || h.session.pressure() == reserveUsed {
		return ready.Ref{}, false
	}
	to := holderOf(h, 0)
	if c != nil {
		to = holderOf(h, c.Number)
	}
	if key := q.groupOf(x.Number); q.grouped() && key != grouping.NoKey {
		// Without this check, two consumers would hold one group, or get its messages out of order.
		group := q.groups.Info(key)
		heldByOther := group.Flying > 0 && group.Holder != to
		if group.First != x.Number || group.Retries > 0 || group.Drains || heldByOther {
			return ready.Ref{}, false
		}
		if !x.NoAck {
			q.storeTurn(cx, q.groups.Deliver(key, to, cx.header.Stamp))
		}
	}
	cx.steps += stepsItem + (q.ready.Count()-1)*stepsVisit
	r, found := q.ready.Take(&cx.queuePool, x.Number)
	if found {
		q.taken(cx, &r)
	}
	return r, found
}

// addVoid makes a range of tags void. Settling them is no error, and changes no message.
func (h *channel) addVoid(cx *context, x voidTags) {
	h.Lapsed = max(h.Lapsed, x.Last)
	cx.touch(h)
	if n := len(h.Void); n > 0 {
		last := &h.Void[n-1]
		adjacent := last.Last+1 == x.First && last.Gathered == x.Gathered
		if adjacent || n >= voidRunsMax {
			*last = voidTags{min(last.First, x.First), max(last.Last, x.Last), last.Gathered || x.Gathered}
			return
		}
	}
	h.Void = append(h.Void, x)
}

// settleVoid applies a settlement to a channel's void tags.
func (h *channel) settleVoid(cx *context, x *settlement) {
	cx.steps += len(h.Void) * stepsVisit
	cx.touch(h)
	before := h.Void
	h.Void = nil
	for _, tags := range before {
		first, last := max(tags.First, x.First), min(tags.Last, x.Last)
		if tags.Gathered || first > last {
			h.addVoid(cx, tags)
			continue
		}
		if tags.First < first {
			h.addVoid(cx, voidTags{First: tags.First, Last: first - 1})
		}
		if h.Tx {
			h.addVoid(cx, voidTags{first, last, true})
		}
		if last < tags.Last {
			h.addVoid(cx, voidTags{First: last + 1, Last: tags.Last})
		}
	}
}

// commitsPartly reports whether a leased session's commit would apply its publishes without all its settlements,
// or the reverse.
func (h *channel) commitsPartly(cx *context) bool {
	cx.steps += len(h.Void)
	if h.Spoilt {
		return true
	}
	if slices.ContainsFunc(h.Void, func(x voidTags) bool { return x.Gathered }) {
		return len(h.Pending) > 0
	}
	return h.session.diverged() && len(h.Settled) > 0
}

// dropTransaction replaces a commit that would apply only a part. The transaction's jobs are delivered again.
func (m *Machine) dropTransaction(h *channel) {
	if s := h.session; !s.repeats() && !s.transcript.Recovering { // a commit-ok would be a false promise
		m.refuse(h, entry.KindTxCommit, CodePreconditionFailed, VoidCommitText)
		return
	}
	if s := h.session; s.transcript.Recovering && s.onlyResends() {
		s.reportDiscards(&m.context, len(h.Pending), VoidCommitText)
	}
	m.requeueTransaction(h)
}

// requeueTransaction drops a transaction's publishes, and requeues the deliveries that it settles.
func (m *Machine) requeueTransaction(h *channel) {
	settlements := h.Settled
	h.Settled = nil
	h.commitVoid()
	m.rollback(h)
	m.commitSettlements(h, requeuing(settlements))
}

// requeuing changes settlements so that they requeue their messages.
func requeuing(list []settled) []settled {
	for i := range list {
		list[i].Outcome = uint8(entry.Released)
	}
	return list
}

func (h *channel) commitVoid() {
	h.Void = slices.DeleteFunc(h.Void, func(x voidTags) bool { return x.Gathered })
}

func (h *channel) rollBackVoid() {
	for i := range h.Void {
		h.Void[i].Gathered = false
	}
}
