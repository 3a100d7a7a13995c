package core

import (
	"slices"
	"strings"

	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/internal/codec"
	"github.com/understudy-mq/understudy/core/internal/ready"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/internal/feature"
)

// A transactional channel collects publishes and settlements until the commit. As in RabbitMQ, a
// publish is routed, or refused, when it arrives. A commit is one command, and therefore atomic.

// txMax limits the publishes of one transaction, and separately its settlements.
const txMax = 1 << 16

// pending is a publish that waits for its commit.
type pending struct {
	Loc         message.Loc
	Size        uint32
	Mandatory   bool
	Lowest      bool // see rank
	Parts       []message.Part
	Routes      []uint64 // ids of queues
	Priority    uint8
	TTL         int64
	Due         int64 // see messageMeta
	Body        uint64
	Wait        int64  // the delay at the exchanges in Exchange, in milliseconds
	Exchange    string // the exchanges that delay it, one per line; a final newline says that it also enters Routes
	Token       token
	Annotated   bool
	Annotations annotationsRow
	Key         *pendingKey   // nil unless the message can be deduplicated
	Trace       *pendingTrace // nil unless the message is traced

	GroupDigests []uint64 // groupkey.Message.digests; empty unless one of its queues has message groups
}

func (p *pending) code(c *codec.Coder) {
	if !c.Hashing {
		c.U64((*uint64)(&p.Loc))
	}
	c.U32(&p.Size)
	keyed := p.Key != nil
	grouped := len(p.GroupDigests) > 0
	scheduled := p.Due != 0
	traced := p.Trace != nil
	c.Bools(&p.Mandatory, &p.Lowest, &keyed, &grouped, &scheduled, &traced)
	if traced {
		if !c.Encoding {
			p.Trace = &pendingTrace{}
		}
		p.Trace.code(c)
	}
	if scheduled {
		c.I64(&p.Due)
	}
	if grouped {
		c.U64s(&p.GroupDigests)
	}
	if keyed {
		if !c.Encoding {
			p.Key = &pendingKey{}
		}
		p.Key.code(c)
	}
	c.Parts(&p.Parts)
	c.U64s(&p.Routes)
	c.U8(&p.Priority)
	c.I64(&p.TTL)
	c.U64(&p.Body)
	c.I64(&p.Wait)
	c.Text(&p.Exchange)
	p.Token.code(c)
	c.Bool(&p.Annotated)
	if p.Annotated {
		p.Annotations.code(c)
	}
}

func (p *pending) visit(visit func(message.Loc, uint32)) {
	visit(p.Loc, p.Size)
	visitParts(p.Parts, visit)
}

// settled is a settlement that waits for its transaction's commit. Its deliveries are flagged, so
// that they cannot be settled twice.
type settled struct {
	Outcome     uint8
	First, Last uint64
}

// settlement is a range of delivery tags to settle, optionally restricted to one connection's
// deliveries.
type settlement struct {
	settled
	Epoch uint64 // covers only deliveries last sent in this epoch of the session; 0 for any
}

// noAttachment is the Epoch of a settlement that covers no delivery.
const noAttachment = ^uint64(0)

func (x *settled) code(c *codec.Coder) {
	c.U8(&x.Outcome)
	c.U64(&x.First)
	c.U64(&x.Last)
}

func (h *channelRow) codeTx(c *codec.Coder) {
	c.Bool(&h.Tx)
	if c.Digest != nil {
		c.Buf = c.Digest.AppendDigest(c.Buf)
		return
	}
	n := uint64(len(h.Pending))
	k := uint64(len(h.Settled))
	c.Count(&n)
	if !c.Encoding {
		h.Pending = make([]pending, n)
	}
	for i := range h.Pending {
		h.Pending[i].code(c)
	}
	c.Count(&k)
	if !c.Encoding {
		h.Settled = make([]settled, k)
	}
	for i := range h.Settled {
		h.Settled[i].code(c)
	}
	if n == 0 {
		h.Pending = nil
	}
	if k == 0 {
		h.Settled = nil
	}
}

func (m *Machine) applyTxSelect(x *entry.TxSelect) {
	h := m.channelOf(&x.Ref)
	if h == nil {
		return
	}
	if h.Confirm {
		m.refuse(h, entry.KindTxSelect, CodePreconditionFailed, "cannot switch from confirm to tx mode")
		return
	}
	h.Tx = true
	m.touch(h)
	m.reply(h, entry.KindTxSelect, false)
}

// transaction returns the channel of a commit or rollback, or nil. It refuses a channel that is not
// transactional.
func (m *Machine) transaction(r *entry.Ref, kind entry.Kind) *channel {
	h := m.channelOf(r)
	if h != nil && !h.Tx {
		m.refuse(h, kind, CodePreconditionFailed, "channel is not transactional")
		return nil
	}
	return h
}

// gather keeps a routed publish until the commit.
func (m *Machine) gather(h *channel, p *publication) {
	if h.Spoilt {
		m.live.RemoveParts(p.parts)
		h.session.reportDiscards(&m.context, 1, "an earlier command of the transaction was refused")
		return
	}
	if p.hasNoDestination() {
		h.session.vhost.countUnroutable(p, p.cmd.Mandatory)
		h.session.noteUnroutable(&m.context, p)
	}
	if len(h.Pending) == txMax {
		m.live.RemoveParts(p.parts)
		m.refuse(h, entry.KindPublish, CodePreconditionFailed, tooLarge(txMax, "publishes"))
		return
	}
	x := m.pendingOf(h, p)
	m.live.Add(uint64(x.Loc), x.Size)
	h.Pending = append(h.Pending, x)
	h.session.pending += int32(x.weight())
	h.session.vhost.sizes.AddGathered(x.storedBytes())
	m.touch(h)
	m.steps += stepsDecode + len(x.Routes) + x.Annotations.Data.Steps()
	if text := h.checkGathered(&m.context); text != "" {
		m.work.Refused++
		if h.sparesTransacted(entry.KindPublish) { // refuse would count this publish twice
			m.spoil(h, 0, text)
			return
		}
		m.refuse(h, entry.KindPublish, CodePreconditionFailed, text)
	}
}

// pendingOf copies from a routed publish all that its commit needs.
func (m *Machine) pendingOf(h *channel, p *publication) pending {
	v := h.session.vhost
	x := pending{
		Loc:       p.loc,
		Size:      uint32(len(p.cmd.Record)),
		Mandatory: p.returnable(&m.context),
		Parts:     p.parts,
		Priority:  p.priority,
		Lowest:    p.lowest,
		TTL:       p.ttl,
		Due:       p.due,
		Body:      p.body,
		Key:       v.pendingKeyOf(&m.context, p),
		Trace:     m.pendingTraceOf(p),
	}
	x.GroupDigests = v.digestsOf(&m.context, p)
	x.Routes = slices.Grow(x.Routes, len(p.routes))
	for _, id := range p.routes {
		x.Routes = append(x.Routes, uint64(id))
	}
	if p.marked && !m.repeatsOnPurpose(h.session, p) {
		x.Token = token{Digest: clone(p.token.Digest), Publisher: clone(p.token.Publisher), Sequence: p.token.Sequence}
	}
	if len(p.held) > 0 {
		x.Wait = p.wait
	}
	if x.Wait > 0 {
		x.Exchange = strings.Join(p.held, "\n")
		if m.has(feature.DelaysAnywhereOnRoute) {
			x.Exchange += "\n"
		}
	}
	if x.Wait > 0 || p.needsAnnotations(&m.context, v) {
		x.Annotated = true
		x.Annotations = annotationsRow{sideRow{Vhost: v.Vhost}, p.newAnnotations(&m.context, v, x.Wait > 0)}
	}
	return x
}

// settleLater reserves deliveries for a settlement at the commit. Its ranges leave out the
// unsettled deliveries that it does not cover, because those may be sent again and settled
// differently first.
func (m *Machine) settleLater(h *channel, x *settlement, said entry.Outcome) {
	open := false
	for tag := h.flight.Next(x.First); tag != 0 && tag <= x.Last; tag = h.flight.Next(tag + 1) {
		switch {
		case !x.covers(h, tag, 0):
			m.steps += stepsVisit
			open = open && !h.unsettled(tag)
			continue
		case !open:
			h.Settled = append(h.Settled, settled{Outcome: x.Outcome, First: tag})
			open = true
		}
		h.Settled[len(h.Settled)-1].Last = tag
		h.mark(&m.context, tag, flagGathered, 0)
		if h.session.transactionsFull(&m.context) {
			m.work.Refused++
			m.refuseSettle(h, said, m.transactionsFullText())
			return
		}
	}
	m.touch(h)
	if len(h.Settled) > txMax {
		m.refuseSettle(h, said, tooLarge(txMax, "settlements"))
	}
}

// mark changes the flags of a delivery.
func (h *channel) mark(cx *context, tag uint64, set, clear uint32) {
	cx.steps += stepsMark
	r := h.flight.Get(tag)
	cx.fingerprint -= flightHash(h, tag, r)
	wasReserved := r.Flags&flagGathered != 0
	h.flight.Mark(tag, set, clear)
	switch reserved := r.Flags&flagGathered != 0; {
	case reserved && !wasReserved:
		h.session.reserved++
	case !reserved && wasReserved:
		h.session.reserved--
	}
	cx.fingerprint += flightHash(h, tag, r)
	cx.touch(h)
}

// unmark releases the deliveries that a transaction has reserved, so that the client can settle
// them again.
func (h *channel) unmark(cx *context, x *settled) {
	for tag := h.flight.Next(x.First); tag != 0 && tag <= x.Last; tag = h.flight.Next(tag + 1) {
		if h.flight.Get(tag).Flags&flagGathered != 0 {
			h.mark(cx, tag, 0, flagGathered)
		}
	}
}

// takeTransaction removes and returns a channel's uncommitted publishes and settlements.
func (h *channel) takeTransaction(cx *context) ([]pending, []settled) {
	p, s := h.Pending, h.Settled
	h.Pending = nil
	h.Settled = nil
	h.Spoilt = false
	h.gathered = gathered{}
	for i := range p {
		h.session.pending -= int32(p[i].weight())
		h.session.vhost.sizes.RemoveGathered(p[i].storedBytes())
	}
	cx.steps += len(p) * stepsCommand
	cx.touch(h)
	return p, s
}

func (m *Machine) applyTxCommit(x *entry.TxCommit) {
	h := m.transaction(&x.Ref, entry.KindTxCommit)
	if h == nil {
		return
	}
	if m.tooOld(h) {
		m.refuse(h, entry.KindTxCommit, CodePreconditionFailed, tooOldText)
		return
	}
	if h.session.leased() && h.commitsPartly(&m.context) {
		m.dropTransaction(h)
		return
	}
	if h.session.vhost.rejecting > 0 && m.has(feature.RefusedCommits) {
		if text := m.obstacle(h, false); text != "" {
			h.session.noteUndelivered(&m.context)
			m.refuse(h, entry.KindTxCommit, CodePreconditionFailed, text)
			return
		}
	}
	h.commitVoid()
	m.commit(h)
	m.reply(h, entry.KindTxCommit, false)
}

// commit applies a channel's transaction: first the publishes, then the settlements.
func (m *Machine) commit(h *channel) {
	published, settlements := h.takeTransaction(&m.context)
	h.session.vhost.freshen(&m.context)
	room := m.budget.message / rerouteShare
	for i := range published {
		m.commitPublish(h, &published[i], &room)
	}
	if h.session.diverged() {
		settlements = requeuing(settlements)
	}
	m.commitSettlements(h, settlements)
}

// commitPublish enqueues a transaction's message in those of its queues that still exist. room is
// the work that the commit may still spend on routing duplicates.
func (m *Machine) commitPublish(h *channel, p *pending, room *int) {
	if m.observer != nil {
		m.observer.focus(p.content())
	}
	v := h.session.vhost
	if !p.Token.none() && m.recognise(h.session, &p.Token) == isRepeated {
		if m.observer != nil {
			m.observer.recognised(v, isRepeated)
		}
		m.counts.Duplicates++
		m.live.Remove(uint64(p.Loc), p.Size)
		m.live.RemoveParts(p.Parts)
		return
	}
	to := m.destinationsAtCommit(v, p)
	h.session.counters().Copies += uint64(len(to.routes))
	if h.session.repeats() {
		to.routes = h.session.spareNewer(&m.context, slices.Clone(to.routes), p.Body)
	}
	key := m.commitKey(h.session, p, &to, room)
	refused := v.firstRefusing(to.routes, p.Body) != nil
	if !refused {
		m.concludeKey(v, key, len(to.routes)+len(to.held))
	}
	traced := p.Trace.atCommit(v, p.Wait > 0)
	if p.Wait > 0 && !refused {
		m.commitDelays(h.session, p, to.held, traced)
		if len(to.routes) == 0 {
			m.committed(h, p, traced, 0, 0, "")
			m.remember(h.session, &p.Token)
			m.live.Remove(uint64(p.Loc), p.Size)
			m.live.RemoveParts(p.Parts)
			return
		}
	}
	v.Messages++
	m.touch(v)
	r := ready.Ref{Number: v.Messages, Loc: uint64(p.Loc), Size: p.Size}
	x := messageMeta{rank: rank{p.Priority, p.Lowest}, ttl: p.TTL, due: p.Due, body: p.Body, key: key, keys: v.keysOfPending(p)}
	with := sideData{parts: p.Parts, annotations: p.Annotations.inQueues(p.Wait), tracing: traced}
	queues, cause := len(to.routes), Fault("")
	switch {
	case refused:
		queues, cause = 0, FaultQueueFull
		h.session.noteFullQueue(&m.context)
		m.turnAway(v, to.routes, r, &x, with)
	case len(to.routes) > 0:
		m.enqueueAll(v, to.routes, r, &x, &with)
		m.remember(h.session, &p.Token)
	case key.absorbed():
		m.live.RemoveParts(p.Parts)
		m.remember(h.session, &p.Token)
	default:
		if m.observer != nil && !m.observer.repeated {
			m.observer.routing(IncidentUnroutable, v, nil,
				"unroutable: no binding had matched, or its queues were deleted before the commit")
		}
		if !p.Mandatory {
			h.session.counters().Dropped++
		} else {
			cause = FaultNoRoute
			h.giveReturn(&m.context, m.contentOf(v, &r), p.Parts)
		}
		m.live.RemoveParts(p.Parts)
	}
	m.committed(h, p, traced, r.Number, queues, cause)
	m.live.Remove(r.Loc, r.Size)
}

// destinationsAtCommit returns those queues of a transaction's message that still exist, and the
// exchanges that delay it.
func (m *Machine) destinationsAtCommit(v *vhost, p *pending) (to destinations) {
	names, alsoQueues := strings.CutSuffix(p.Exchange, "\n")
	to.routes = m.laterRoutes[:0]
	for _, id := range p.Routes {
		if v.queueByID(uint32(id)) != nil && (p.Wait == 0 || alsoQueues) {
			to.routes = append(to.routes, uint32(id))
		}
	}
	m.laterRoutes = to.routes
	if p.Wait > 0 {
		to.held = strings.Split(names, "\n")
	}
	return to
}

// commitDelays stores a committed message at each of its delayed exchanges.
func (m *Machine) commitDelays(s *session, p *pending, exchanges []string, traced *tracing) {
	for _, exchange := range exchanges {
		m.live.Add(uint64(p.Loc), p.Size)
		m.live.AddParts(p.Parts)
		row := delayedRow{
			Until:       m.header.Stamp + p.Wait,
			Loc:         p.Loc,
			Size:        p.Size,
			Exchange:    exchange,
			TTL:         p.TTL,
			Body:        p.Body,
			Parts:       p.Parts,
			Annotations: p.Annotations,
			Skips:       s.vhost.carried(s.Barred),
		}
		if traced != nil {
			row.tracing = *traced
		}
		m.addDelay(s.vhost, row)
	}
}

func (m *Machine) applyTxRollback(x *entry.TxRollback) {
	h := m.transaction(&x.Ref, entry.KindTxRollback)
	if h == nil {
		return
	}
	m.rollback(h)
	m.reply(h, entry.KindTxRollback, false)
}

// rollback discards a channel's transaction. The client may settle its deliveries again.
func (m *Machine) rollback(h *channel) {
	published, settlements := h.takeTransaction(&m.context)
	for i := range published {
		if m.observer != nil {
			m.observer.focus(published[i].content())
			m.observer.routing(IncidentDropped, h.session.vhost, nil, "dropped, because its transaction was rolled back")
		}
		m.live.Remove(uint64(published[i].Loc), published[i].Size)
		m.live.RemoveParts(published[i].Parts)
	}
	for i := range settlements {
		h.unmark(&m.context, &settlements[i])
	}
	h.rollBackVoid()
	if h.Owed > 0 { // owed deliveries that the transaction had reserved can now be resent
		for _, c := range h.consumers {
			c.Cursor = 0
			m.touch(c)
		}
		h.regainAll(&m.context)
	}
}
