package core

import (
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/internal/codec"
	"github.com/understudy-mq/understudy/core/internal/ready"
	"github.com/understudy-mq/understudy/core/internal/route"
	"github.com/understudy-mq/understudy/core/internal/settings"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/internal/feature"
	"github.com/understudy-mq/understudy/internal/invariant"
)

// Four kinds of message wait before they are enqueued: one with an x-delay header at an
// x-delayed-message exchange, one that was requeued to a queue with delayed retry, a scheduled one
// (delayed_scheduled.go), and a pending dead letter (deadletter_pending.go). Each has its own row,
// usually with a deadline.

type delayedRow struct {
	Vhost  uint32
	ID     uint64
	Until  int64  // when the wait ends, Unix ms
	Queue  uint32 // the queue that it returns to or died in, which may be deleted; 0 at a delayed exchange
	Number uint64 // the message's number, if Queue is set
	Loc    message.Loc
	Size   uint32
	Flags  uint32 // the message's flags, if Queue is set
	// These fields are set for a delayed message that has yet to be routed.
	Exchange string
	TTL      int64
	Body     uint64
	// These fields are set for a message that waits at a delayed exchange.
	Parts       []message.Part
	Annotations annotationsRow // routing key, CC and BCC keys, headers, priority
	letterRow
	tracing           // for a message at a delayed exchange
	transit           // for a message in transit to another fragment
	Reports ReportSet // for a dead letter, the kinds of broker report that its queue held
	Skips   ReportSet // the message must not enter a queue that holds these reports

	Scheduled bool // it waits in Queue for its delivery time, and Body is set
	Late      bool // the broker has delayed it on its way to a delayed exchange

	// Overdue is the length of the broker's delay before Died, or before the wait at a delayed exchange. It is in
	// milliseconds, and only set in a vhost that deduplicates.
	Overdue int64

	Restored bool // a restore has put it at a delayed exchange, so it joins the restoredBacklog of its queues
}

type delayed struct {
	meta
	delayedRow
	timer   timer
	vhost   *vhost
	atQueue int // in queue.delayed
	// overBudget marks a dead letter whose last routing exceeded the work limit. Only listings read
	// it.
	overBudget bool
}

func (x *delayed) key(dst []byte) []byte { return codec.Key(dst, tableDelayed, uint64(x.Vhost), x.ID) }

func (x *delayedRow) code(c *codec.Coder) {
	x.codeBeforeLoc(c)
	if !c.Hashing {
		c.U64((*uint64)(&x.Loc))
	}
	x.codeAfterLoc(c)
}

func (x *delayedRow) codeBeforeLoc(c *codec.Coder) {
	c.U32(&x.Vhost)
	c.U64(&x.ID)
	c.I64(&x.Until)
	c.U32(&x.Queue)
	c.U64(&x.Number)
}

func (x *delayedRow) codeAfterLoc(c *codec.Coder) {
	c.U32(&x.Size)
	c.U32(&x.Flags)
	c.Text(&x.Exchange)
	c.I64(&x.TTL)
	c.U64(&x.Body)
	c.Parts(&x.Parts)
	x.Annotations.code(c)
	late := x.Late || x.Overdue != 0 || x.Restored
	reports := x.Reports|x.Skips != 0 || x.Scheduled || late
	pulled := x.transit != transit{} || reports
	traced := x.tracing != tracing{}
	if c.Tail(x.letterRow != letterRow{} || traced || pulled) {
		x.letterRow.code(c)
	}
	if c.Tail(traced || pulled) {
		x.tracing.code(c)
	}
	if c.Tail(pulled) {
		x.transit.code(c)
	}
	if c.Tail(reports) {
		c.U8((*uint8)(&x.Reports))
	}
	if c.Tail(x.Skips != 0 || x.Scheduled || late) {
		c.U8((*uint8)(&x.Skips))
	}
	if c.Tail(x.Scheduled || late) {
		c.Bool(&x.Scheduled)
	}
	if c.Tail(late) {
		c.Bool(&x.Late)
	}
	if c.Tail(x.Overdue != 0 || x.Restored) {
		c.I64(&x.Overdue)
	}
	if c.Tail(x.Restored) {
		c.Bool(&x.Restored)
	}
}

func (x *delayedRow) visit(visit func(message.Loc, uint32)) {
	visit(x.Loc, x.Size)
	visitParts(x.Parts, visit)
}

func (v *vhost) addDelayed(row delayedRow) *delayed {
	row.Annotations.Data = v.sharing.Shared(row.Annotations.Data)
	x := &delayed{delayedRow: row, vhost: v}
	x.initTimer()
	v.delayed.unpacked.add(x)
	if q := v.queue[row.Queue]; q != nil {
		q.listDelayed(x)
		q.inTransit += x.inTransit()
		q.delayed.scheduled.add(x, 1)
	}
	if peer := v.fragmentIndex(row.To); peer >= 0 {
		v.pulls.outgoing[peer] = append(v.pulls.outgoing[peer], x)
	}
	v.countLetter(x, 1)
	v.countDelayed(x, 1)
	return x
}

// initTimer orders messages that are due together by their numbers, because each is offered to consumers
// before the next.
func (x *delayed) initTimer() {
	x.timer = timer{Table: tableDelayed, Vhost: x.Vhost, Rank: x.Number, ID: x.ID, Owner: x}
}

// addDelay stores a delayed message. The caller must have counted its reference to the content.
func (m *Machine) addDelay(v *vhost, row delayedRow) *delayed {
	m.steps += stepsObject + row.Annotations.Data.Steps() + len(row.Parts)*stepsVisit
	v.Delayed++
	m.touch(v)
	row.Vhost = v.Vhost
	row.ID = v.Delayed
	x := v.addDelayed(row)
	x.delayGroup(&m.context)
	m.touch(x)
	if m.observer != nil {
		m.observer.delayed(m.group, x)
	}
	return x
}

// end ends a message's wait.
func (x *delayed) end(cx *context) {
	invariant.Check(!x.gone, "a delayed message ends twice")
	cx.steps += stepsObject
	x.vhost.countLetter(x, -1)
	x.vhost.countDelayed(x, -1)
	x.markOverBudget(false)
	x.resumeGroup(cx)
	if q := x.vhost.queue[x.Queue]; q != nil {
		q.unlistDelayed(x)
		q.inTransit -= x.inTransit()
		q.delayed.scheduled.add(x, -1)
	}
	x.gone = true
	x.vhost.delayed.remove(x)
	cx.touch(x)
}

func (x *delayed) timing() *timer { return &x.timer }
func (x *delayed) deadline() int64 {
	if x.isUnread() || x.To != 0 {
		return 0
	}
	return max(x.Until, 1)
}

// due ends a message's delay: it returns the message to its queue, or routes it.
func (x *delayed) due(m *Machine) {
	if x.gone {
		return
	}
	if x.Died != 0 {
		m.tryLetter(x, nil)
		return
	}
	v := x.vhost
	if x.Queue != 0 {
		x.end(&m.context)
		q, r := v.queue[x.Queue], x.ref()
		if x.isOwnScheduled() {
			r = m.renumber(q, &r)
		} else if m.excusesArrivals(q, false) {
			q.addSlack(&m.context, r.Number, q.bodyOf(&r))
		}
		q.enqueue(&m.context, r)
		return
	}
	p := x.Annotations.Data
	key := v.keyOfAnnotated(&m.context, &x.delayedRow, p)
	v.screen(key, true)
	v.router.Waited(true)
	routes := v.routeKeys(&m.context, x.Exchange, p.Key, p.TableOfHeaders, m.laterRoutes[:0], p.CC, p.BCC)
	m.laterRoutes = routes
	v.router.Waited(false)
	v.router.Screen(nil)
	if !v.routed(&m.context, weighCopies(len(routes), m.keptDue(p)), 0) || !v.keysFit(&m.context, key, routes) {
		m.holdBack(v, m.tooMuchRouting(v, x.Exchange))
		x.Until = v.nextTry()
		m.touch(x)
		return
	}
	x.end(&m.context)
	m.arrive(x, key, routes)
	m.live.Remove(uint64(x.Loc), x.Size)
	if x.Restored && v.delayedRestored == 0 { // the queues that awaited such messages can expire again
		m.passOver(v, passSpare, 0)
	}
}

// arrive enters a message whose delay is over into the queues that it is routed to.
func (m *Machine) arrive(x *delayed, key *messageKey, routes []uint32) {
	if m.observer != nil {
		m.observer.focus(x.content(x.vhost))
	}
	routes = m.skipDuplicates(x.vhost, key, m.skipReportQueues(x.vhost, routes, x.Skips))
	spread := x.Annotations.Spread
	if x.Annotations.Moved { // a dead letter loops if its queues dead-letter to this exchange again
		back := func(q *queue) bool { return q.diesAlone() && q.set.DeadExchange == x.Exchange }
		routes, spread = x.vhost.limitSpread(&m.context, x.Exchange, routes, spread, back)
	}
	if len(routes) == 0 {
		m.concludeKey(x.vhost, key, 0)
		if m.observer != nil && !key.absorbed() {
			m.observer.unroutable(x.vhost, x.Exchange, false)
		}
		x.strays(&m.context)
		m.live.RemoveParts(x.Parts)
		return
	}
	v := x.vhost
	meta := messageMeta{rank: rank{x.Annotations.Priority, x.Annotations.Lowest}, ttl: x.TTL, body: x.Body, key: key}
	meta.keys = v.keysOfRouted(x.Annotations.Key, x.Annotations.Data)
	meta.due = m.keptDue(x.Annotations.Data)
	with := sideData{parts: x.Parts, annotations: x.Annotations.Data}
	if x.Trace != "" {
		with.tracing = &x.tracing
	}
	if m.has(feature.DelaysAnywhereOnRoute) {
		with.annotations = x.Annotations.AfterDelay()
		with.annotations.Spread = spread
	}
	to := destinations{routes: routes}
	rejects := func(q *queue) bool { return !x.Restored && q.refuses(meta.body) && !m.excusesArrivals(q, x.Late) }
	if missed := v.splitOffFull(&m.context, &to, rejects); missed != nil {
		m.turnAwayCopy(v, missed, x.Loc, x.Size, &meta, with)
		routes = to.routes
	}
	v.freshen(&m.context)
	v.Messages++
	m.touch(v)
	r := ready.Ref{Number: v.Messages, Loc: uint64(x.Loc), Size: x.Size}
	if x.Restored {
		for _, id := range routes {
			v.queueByID(id).addRestored(&m.context, r.Number, meta.body)
		}
	} else if !m.makeRoom(v, routes, r.Number, meta.body, x.Late) {
		m.turnAway(v, routes, r, &meta, with)
		return
	}
	m.concludeKey(v, key, len(routes))
	m.enqueueAll(v, routes, r, &meta, &with)
	m.pauseDelays(v, m.piledCopies(v, routes))
}

func (x *delayedRow) ref() ready.Ref {
	return ready.Ref{Number: x.Number, Loc: uint64(x.Loc), Size: x.Size, Flags: x.Flags}
}

// heldBack returns the exchanges that delay a publish, usually none, and the delay in
// milliseconds.
func (v *vhost) heldBack(p *publication) (exchanges []string, wait int64) {
	if v.has(feature.DelaysAnywhereOnRoute) {
		if exchanges = v.router.Held(); len(exchanges) > 0 {
			wait = min(route.Wait(p.parseHeaders()), expiryMax)
		}
		return exchanges, wait
	}
	if x := v.exchange[string(p.record.Exchange)]; x == nil || !x.Delayed {
		return nil, 0
	}
	value, _ := p.parseHeaders().Get(route.HeaderDelay)
	if n, _ := message.Integer(value); n > 0 {
		return []string{string(p.record.Exchange)}, min(n, expiryMax)
	}
	return nil, 0
}

// delay stores a publish at a delayed exchange for p.wait milliseconds.
func (m *Machine) delay(s *session, exchange string, p *publication) {
	v := s.vhost
	row := delayedRow{
		Until:       m.header.Stamp + p.wait,
		Loc:         p.loc,
		Size:        uint32(len(p.cmd.Record)),
		Exchange:    exchange,
		TTL:         p.ttl,
		Body:        p.body,
		Parts:       p.parts,
		Skips:       v.carried(s.Barred),
		Annotations: annotationsRow{sideRow{Vhost: v.Vhost}, p.newAnnotations(&m.context, v, true)},
	}
	if p.traced != nil {
		row.tracing = *p.traced
	}
	m.live.Add(uint64(row.Loc), row.Size)
	m.live.AddParts(p.parts)
	m.addDelay(v, row)
}

// retryAfter returns how many milliseconds a requeued message waits before it is ready again.
func (q *queue) retryAfter(flags uint32, outcome entry.Outcome) int64 {
	s := q.set
	failed := outcome == entry.Modified
	exempt := (s.Retry == settings.RetryFailed && !failed) || (s.Retry == settings.RetryReturned && failed)
	if s.Retry == settings.RetryNone || exempt {
		return 0
	}
	wait := s.RetryMin * int64(max(flags>>countShift, 1))
	if s.RetryMax != none {
		wait = min(wait, s.RetryMax)
	}
	return min(wait, expiryMax)
}

// waitingRow returns the row of a message that waits in its queue.
func waitingRow(q *queue, r ready.Ref, until int64) delayedRow {
	return delayedRow{
		Until:  until,
		Queue:  q.ID,
		Number: r.Number,
		Loc:    message.Loc(r.Loc),
		Size:   r.Size,
		Flags:  r.Flags,
	}
}

// dropDelayed drops the delayed messages of a purged or deleted queue, and returns their number. It
// keeps dead letters that only wait to be read, and messages in transit to another fragment.
func (m *Machine) dropDelayed(q *queue) (n int) {
	for q.delayed != nil && q.delayed.packed.Len() > 0 {
		m.openDelayed(q.vhost, q.delayed.packed.Next(0))
	}
	for left := 0; q.delayed.len() > left; {
		x := q.delayed.list[left]
		if !x.droppable() {
			left++
			continue
		}
		m.dropOneDelayed(q, x) // this moves another message to the same index
		n++
	}
	return n
}

func (x *delayed) droppable() bool { return (!x.isUnread() && x.To == 0) || x.vhost.Deleted }

func (m *Machine) dropOneDelayed(q *queue, x *delayed) {
	x.end(&m.context)
	r := x.ref()
	if m.observer != nil {
		m.observer.removed(q, r)
	}
	m.dispose(q.vhost, q, &r)
}
